//! Tests the search for a type's fields, and the comparison of releases.

use std::collections::HashMap;
use std::net::IpAddr;

use beamline_term::Term;
use serde::de::DeserializeOwned;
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

fn release(version: u16, fields: Value) -> Release {
    Release { version, fields: serde_json::from_value(fields).expect("fields") }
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
    let former = release(1, json!({"": ["gone", "note"]})).fields;
    assert_eq!(json!(fields::<Flat>(&former))[""], json!(["note", "own"]));
}

#[test]
fn only_a_dropped_field_next_to_an_added_one_is_a_rename() {
    let mut record = Record::parse(None).expect("an empty record");
    let first = release(1, json!({"": ["a", "b"], "b": ["x"], "b.Old": ["y"]}));
    assert_eq!(record.find_rename(&first), None);
    assert!(record.add(&first));
    assert!(!record.add(&first));
    for (version, fields, is_rename) in [
        (1, json!({"": ["a", "b", "c"]}), false),
        (1, json!({"": ["b"]}), false),
        (1, json!({"": ["a", "b"], "b.New": ["z"]}), false),
        (2, json!({"": ["c", "b"]}), false),
        (1, json!({"": ["c", "b"]}), true),
        (1, json!({"": ["b"], "b": ["a", "x"]}), true),
    ] {
        assert_eq!(record.find_rename(&release(version, fields.clone())).is_some(), is_rename, "{fields}");
    }
}

#[test]
fn record_keeps_its_form_and_the_latest_releases() {
    let text = r#"{"format":1,"releases":[{"version":1,"fields":{"":["a"]}}]}"#;
    let mut record = Record::parse(Some(text)).expect("a record");
    assert_eq!(record.to_json(), text);
    for version in 2..=20 {
        record.add(&release(version, json!({})));
    }
    assert_eq!(record.releases.len(), MAX_RELEASES);
    assert!(record.latest(20).is_some());
    for unreadable in ["", "[]", &text[..30], &text.replace(r#""format":1"#, r#""format":2"#)] {
        assert!(Record::parse(Some(unreadable)).is_none(), "{unreadable}");
    }
}
