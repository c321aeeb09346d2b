//! Structs that are Erlang records.

use std::assert_matches;

use beamline_term::internal::{Rule, record_shape};
use beamline_term::serde::shape::Shape;
use beamline_term::serde::{from_bytes, to_term};
use beamline_term::{Atom, Term, atom, term};
use proptest::collection::vec;
use proptest::option;
use proptest::prelude::*;
use serde::{Deserialize, Serialize};
use test_support::Otp;

use super::common::{assert_term, read};
use super::oracle::Oracle;

#[derive(Serialize, Deserialize, PartialEq, Debug, Clone, Default)]
#[serde(rename = "#address{}", default)]
struct Address {
    street: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    floor: Option<i64>,
}

#[derive(Serialize, Deserialize, PartialEq, Debug, Clone)]
#[serde(rename = "#user{}")]
struct User {
    #[serde(with = "beamline_term::serde::charlist")]
    name: String,
    age: Option<u64>,
    tags: Vec<Atom>,
    home: Option<Address>,
    old_homes: Vec<Address>,
}

/// A user as a map and plain tuples, from which Erlang builds the record by the names of its fields.
#[derive(Serialize)]
struct Fields<'a> {
    name: &'a str,
    age: Option<u64>,
    tags: &'a [Atom],
    home: Option<(&'a str, Option<i64>)>,
    old_homes: Vec<(&'a str, Option<i64>)>,
}

fn fields(user: &User) -> Fields<'_> {
    fn pair(address: &Address) -> (&str, Option<i64>) {
        (&address.street, address.floor)
    }
    let old_homes = user.old_homes.iter().map(pair).collect();
    Fields { name: &user.name, age: user.age, tags: &user.tags, home: user.home.as_ref().map(pair), old_homes }
}

fn users() -> impl Strategy<Value = User> {
    let address = || (".{0,8}", option::of(any::<i64>())).prop_map(|(street, floor)| Address { street, floor });
    let tag = "null|nil|user|error|[a-zé]{0,5}".prop_map(|name| Atom::new(&name).expect("an atom"));
    let name = vec(any::<char>(), 0..8).prop_map(String::from_iter);
    (name, option::of(any::<u64>()), vec(tag, 0..3), option::of(address()), vec(address(), 0..3))
        .prop_map(|(name, age, tags, home, old_homes)| User { name, age, tags, home, old_homes })
}

fn compare_with(otp: Otp, test: &str) {
    let Some(erlang) = Oracle::start(otp, test) else { return };
    proptest!(|(user in users())| {
        let built = erlang.ask(&(atom("user"), fields(&user)));
        prop_assert_eq!(from_bytes::<User>(&built), Ok(user.clone()));
        let is_same = erlang.ask(&(atom("is_user"), &user, fields(&user)));
        prop_assert_eq!(from_bytes::<bool>(&is_same), Ok(true));
    });
}

#[test]
fn records_match_system_erlang() {
    compare_with(Otp::Host, "records::records_match_system_erlang");
}

#[test]
fn heavy_otp29_records_match_erlang() {
    compare_with(Otp::Sid, "records::heavy_otp29_records_match_erlang");
}

proptest! {
    #[test]
    fn other_size_is_an_error_that_names_both(user in users(), index in 1..6_usize, is_longer: bool) {
        let mut elements = to_term(&user)?.as_tuple().expect("a tuple").to_vec();
        if is_longer {
            elements.insert(index, term!(:undefined));
        } else {
            elements.remove(index);
        }
        let size = elements.len();
        let error = read::<User>(Term::tuple(elements)).expect_err("another size").to_string();
        prop_assert!(error.starts_with("expected the record #user{} of size 6, found the tuple {:user, "), "{}", error);
        let ending = format!(" of size {size} at byte 1");
        prop_assert!(error.ends_with(&ending), "{}", error);
    }
}

#[test]
fn errors_name_the_tags_and_the_field() {
    for (input, found) in [
        (term!({:office, "a", 1}), "the tuple {:office, _, _} of size 3"),
        (term!({:error, :timeout}), "the tuple {:error, :timeout} of size 2"),
        (term!({"address", "a", 1}), "the tuple {_, _, _} of size 3"),
        (term!({"a", 1}), "the tuple {_, _} of size 2"),
        // The struct has defaults, which must not hide a missing field.
        (term!({:address, "a"}), "the tuple {:address, _} of size 2"),
        (Term::tuple([]), "the tuple {} of size 0"),
        (term!(:address), "the atom :address"),
        ((atom("office"), "a".repeat(5000)).into(), "a large tuple with the tag :office of size 2"),
    ] {
        let error = read::<Address>(input).unwrap_err().to_string();
        assert_eq!(error, format!("expected the record #address{{}} of size 3, found {found} at byte 1"));
    }
    let error = read::<Vec<Address>>(term!([{:address, "a", :top}])).unwrap_err().to_string();
    assert!(error.starts_with("[0].floor: expected i64, found the atom :top"), "{error}");
    assert!(read::<Result<Address, Atom>>(term!({:ok, "a", 1})).is_err());
}

#[test]
fn map_and_keyword_list_still_fit() {
    let address = Address { street: "a".into(), floor: None };
    assert_eq!(read(term!(%{street: "a"})), Ok(address.clone()));
    assert_eq!(read(term!([{:street, "a"}])), Ok(address));
}

#[test]
fn only_a_field_itself_is_undefined() {
    #[derive(Serialize, Deserialize, PartialEq, Debug)]
    struct Note {
        text: Option<String>,
    }
    #[derive(Serialize, Deserialize, PartialEq, Debug)]
    #[serde(rename = "#'Row'{}")]
    struct Row {
        #[serde(alias = "old")]
        id: Option<u8>,
        #[serde(skip)]
        cached: u8,
        note: Note,
        #[serde(with = "beamline_term::serde::null")]
        json: Option<u8>,
    }
    let row = Row { id: None, cached: 0, note: Note { text: None }, json: None };
    assert_term(&row, "{:Row, :undefined, %{text: nil}, :null}");
    assert!(read::<Row>(term!({:Row, 1, %{}, 2, 3})).is_err());
}

#[test]
fn other_names_keep_their_meaning() {
    #[derive(Serialize, Deserialize, PartialEq, Debug)]
    #[serde(rename = "#user")]
    struct Hash {
        id: u8,
    }
    #[derive(Serialize, Deserialize, PartialEq, Debug)]
    enum Variant {
        #[serde(rename = "#user{}")]
        User { id: u8 },
    }
    assert_term(&Hash { id: 1 }, "%{id: 1}");
    assert_term(&Variant::User { id: 1 }, r##"{:"#user{}", %{id: 1}}"##);
    let Shape::Union(variants) = Shape::of::<Variant>().unnamed().clone() else { panic!("an enum is a union") };
    assert_matches!(&variants[..], [Shape::Tuple(parts)] if matches!(parts[1].unnamed(), Shape::Struct(..)));
}

#[test]
fn struct_without_field_names_is_not_written_without_its_tag() {
    #[derive(Serialize)]
    #[serde(rename = "#point{}")]
    struct Point(u8, u8);
    #[derive(Serialize, Deserialize, PartialEq, Debug)]
    #[serde(rename = "#ping{}")]
    struct Ping {}
    assert!(to_term(&Point(1, 2)).unwrap_err().to_string().ends_with("use a struct with named fields"));
    assert_term(&Ping {}, "{:ping}");
}

#[test]
fn shape_and_rule_describe_the_tuple() {
    let floor = Shape::Union(vec![Shape::Integer, Shape::Literal(atom("undefined"))]);
    let shape = record_shape(atom("address"), [("street", Shape::Text), ("floor", floor)]);
    assert_eq!(*Shape::of::<Address>().unnamed(), shape);
    let Rule::Enum { variants, .. } = Rule::of::<Address>() else { panic!("a record is one variant") };
    assert_eq!(variants[0].name, "address");
    assert_eq!(variants[0].values, Rule::Tuple(vec![Rule::Text, Rule::Option(Rule::Integer(Some("i64")).into())], 2));
}

/// `docs/guide/erlang.md` describes these forms.
#[test]
fn gleams_option_is_an_enum() {
    #[derive(Serialize, Deserialize, PartialEq, Debug)]
    #[serde(rename_all = "snake_case")]
    enum Maybe<T> {
        Some(T),
        None,
    }
    assert_term(&vec![Maybe::Some(5), Maybe::None], "[{:some, 5}, :none]");
    assert_eq!(read(term!(:none)), Ok(Some("none".to_owned())));
    assert_term(&Ok::<_, Atom>(atom("nil")), "{:ok, nil}");
}

#[test]
fn erlang_strings_name_fields() {
    #[derive(Deserialize, PartialEq, Debug)]
    struct Address {
        host: Option<String>,
        port: Option<u16>,
    }
    let string = |text: &str| Term::list(text.bytes().map(Term::from));
    let pairs = [(string("host"), string("a")), (string("other"), term!(1)), (string("port"), term!(80))];
    let expected = Ok(Address { host: Some("a".to_owned()), port: Some(80) });
    assert_eq!(read(Term::map(pairs.clone())), expected);
    let repeated = pairs.into_iter().chain([(string("port"), term!(81))]);
    assert_eq!(read(Term::list(repeated.map(Term::from))), expected);
}

#[test]
fn skipped_field_reads_back_as_its_default() {
    #[derive(Serialize, Deserialize, PartialEq, Debug)]
    #[serde(rename = "#item{}")]
    struct Item {
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        tags: Vec<String>,
        count: u8,
    }

    assert_term(&Item { tags: Vec::new(), count: 2 }, "{:item, :undefined, 2}");
    assert_eq!(read::<Item>(term!({:item, :undefined, 2})).unwrap(), Item { tags: Vec::new(), count: 2 });
    for input in [term!({:item, :undefined, :undefined}), term!({:item, :undefined, "two"})] {
        let error = read::<Item>(input).expect_err("the count has no default").to_string();
        assert!(error.contains("count"), "{error}");
    }
}
