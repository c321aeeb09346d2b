//! Tests the search for a type's fields.

use std::collections::HashMap;
use std::net::IpAddr;

use beamline_term::Term;
use serde::de::{DeserializeOwned, Deserializer, SeqAccess, Visitor};
use serde_json::{Value, json};

use super::*;

#[derive(Default, Deserialize, Serialize)]
struct Item {
    #[serde(default, skip_serializing_if = "Option::is_none")]
    note: Option<String>,
}

#[derive(Deserialize, Serialize)]
enum Plain {
    Unit,
    Newtype(Item),
    Tuple(u8, Item),
    Struct { count: u8 },
}

#[derive(Deserialize, Serialize)]
#[serde(tag = "type")]
enum Tagged {
    Unit,
    Newtype(Item),
    Struct { count: u8, names: Vec<String> },
}

#[derive(Default, Deserialize, Serialize)]
struct Endless(Option<Box<Endless>>);

#[derive(Default, Deserialize, Serialize)]
struct State {
    /// No sample is an address.
    by_address: HashMap<IpAddr, Item>,
    #[serde(rename = "kids", alias = "children")]
    offspring: Vec<State>,
    pairs: Vec<(String, bool, Item)>,
    plain: Option<Plain>,
    tagged: Option<Tagged>,
    json: Value,
    term: Option<Term>,
    endless: Endless,
    #[serde(skip)]
    _cache: u8,
}

fn fields<T: Default + Serialize + DeserializeOwned>(former: &Fields) -> Fields {
    StateType::of(&T::default()).fields(former)
}

#[test]
fn fields_are_found_at_any_depth() {
    let expected = json!({
        "": ["by_address", "children", "endless", "json", "kids", "pairs", "plain", "tagged", "term"],
        "by_address[]": ["note"],
        "pairs[].2": ["note"],
        "plain.Newtype": ["note"],
        "plain.Struct": ["count"],
        "plain.Tuple.1": ["note"],
        "tagged.Newtype": ["note"],
        "tagged.Struct": ["count", "names"],
        "tagged.Unit": [],
    });
    assert_eq!(json!(fields::<State>(&Fields::default())), expected);
}

#[test]
fn flattened_struct_has_the_names_that_it_writes_or_confirms() {
    #[derive(Default, Deserialize, Serialize)]
    struct Flat {
        own: Item,
        #[serde(flatten)]
        item: Item,
    }
    assert_eq!(json!(fields::<Flat>(&Fields::default())), json!({"": ["own"], "own": ["note"]}));
    let former = serde_json::from_value(json!({"": ["gone", "note"]})).expect("fields");
    assert_eq!(json!(fields::<Flat>(&former))[""], json!(["note", "own"]));
}

#[test]
fn large_array_takes_a_bounded_search() {
    #[derive(Default, Serialize)]
    struct Board;

    impl<'de> Deserialize<'de> for Board {
        fn deserialize<D: Deserializer<'de>>(input: D) -> Result<Board, D::Error> {
            input.deserialize_tuple(1000, Board)
        }
    }

    impl<'de> Visitor<'de> for Board {
        type Value = Board;

        fn expecting(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
            f.write_str("a board")
        }

        fn visit_seq<A: SeqAccess<'de>>(self, mut cells: A) -> Result<Board, A::Error> {
            while cells.next_element::<Item>()?.is_some() {}
            Ok(Board)
        }
    }

    assert_eq!(fields::<Board>(&Fields::default()).0.len(), 32);
}
