//! Tests for error messages and paths.

use std::assert_matches;
use std::collections::BTreeMap;

use beamline_term::serde::{ErrorKind, Segment, from_bytes, to_bytes};
use beamline_term::{BigInt, Term, atom, term};
use serde::{Deserialize, Serialize, Serializer};

use super::common::read;

#[derive(Deserialize, Debug)]
#[expect(dead_code, reason = "only deserialization is tested")]
struct Config {
    users: Vec<User>,
}

#[derive(Deserialize, Debug)]
#[expect(dead_code, reason = "only deserialization is tested")]
struct User {
    name: f64,
}

#[derive(Serialize, Deserialize, Debug)]
#[serde(rename_all = "snake_case")]
enum Shape {
    Circle(f64),
    Box { size: (u8, u8) },
    Dot,
}

type ByName = BTreeMap<String, Vec<(u8, Shape)>>;

#[test]
fn deserialization_errors_include_path_and_offset() {
    fn message<T: for<'a> Deserialize<'a>>(term: Term) -> String {
        read::<T>(term).map(drop).unwrap_err().to_string()
    }
    let user = || term!(%{name: 1.5});
    let users = Term::list([user(), user(), user(), term!(%{name: :x})]);
    assert_eq!(
        message::<Config>(term!(%{users: users})),
        ".users[3].name: expected a float, found the atom :x at byte 89"
    );
    assert_eq!(
        message::<ByName>(term!(%{"a" => [{1, :dot}, {300, :dot}]})),
        "[\"a\"][1].0: expected u8, found an integer that does not fit at byte 28"
    );
    assert_eq!(
        message::<ByName>(term!(%{"a" => [{1, {:circle, "r"}}]})),
        "[\"a\"][0].1:circle: expected a float, found a binary at byte 31"
    );
    assert_eq!(
        message::<ByName>(term!(%{"a" => [{1, {:box, %{size: {1, nil}}}}]})),
        "[\"a\"][0].1:box.size.1: expected u8, found the atom nil at byte 43"
    );
    assert_eq!(
        message::<Shape>(term!(:ring)),
        "unknown variant `ring`, expected one of `circle`, `box`, `dot` at byte 1"
    );
    assert_eq!(message::<Shape>(term!({})), "expected an atom or a tagged tuple, found the tuple {} at byte 1");
    assert_eq!(message::<Config>(term!(%{})), "the field users is missing at byte 1");
    assert_eq!(message::<Config>(term!(%{users: [%{}]})), ".users[0]: the field name is missing at byte 18");
    assert_eq!(
        message::<Vec<bool>>(term!([true, :maybe])),
        "[1]: expected a boolean, found the atom :maybe at byte 12"
    );
    assert_eq!(message::<(i64, i64)>(term!({1, 2, 3})), "too many elements (1 more than expected) at byte 1");
    assert_eq!(message::<(i64, i64)>(term!({ 1 })), "invalid length 1, expected a tuple of size 2 at byte 1");
    assert_eq!(message::<Vec<i64>>(term!([1 | 2])), "expected the end of the list, found an integer at byte 8");
    assert_eq!(message::<String>(term!(%{a: 1})), "expected a string, found a map with the keys :a at byte 1");
    assert_eq!(message::<i64>(u64::MAX.into()), "expected i64, found an integer that does not fit at byte 1");
    assert_eq!(message::<()>(term!(:x)), "expected nil, found the atom :x at byte 1");
    let long = message::<i64>(Term::list((0..50).map(Term::from)));
    assert!(long.len() < 200 && long.starts_with("expected i64, found a list"), "{long}");
    let longer = message::<i64>(Term::from(vec![0; 10_000]));
    assert_eq!(longer, "expected i64, found a long binary at byte 1");
}

#[test]
fn errors_expose_path_offset_and_kind() {
    let error = read::<ByName>(term!(%{"a" => [{1, {:circle, "r"}}]})).unwrap_err();
    let path: Vec<Segment> = error.path().cloned().collect();
    assert_eq!(
        path,
        [Segment::Key("a".into()), Segment::Index(0), Segment::Element(1), Segment::Variant("circle".into())]
    );
    assert_eq!(error.at(), Some(31));
    assert_matches!(error.kind(), ErrorKind::Mismatch { expected, found } if expected == "a float" && found == "a binary");
}

#[test]
fn truncated_input_is_a_decode_error() {
    let mut bytes = to_bytes(&vec![("ab", 1), ("cd", 2)]).unwrap();
    bytes.truncate(bytes.len() - 3);
    let error = from_bytes::<Vec<(String, i64)>>(&bytes.into()).unwrap_err();
    assert_eq!(error.to_string(), "[1].1: unexpected end of input at byte 26: at least 1 more byte(s) needed");
    assert_matches!(error.kind(), ErrorKind::Decode(_));
}

#[test]
fn serialization_errors_include_path() {
    #[derive(Serialize)]
    struct Reading {
        values: Vec<(i64, f64)>,
    }
    let error = to_bytes(&Reading { values: vec![(1, 1.0), (2, f64::NAN)] }).unwrap_err();
    assert_eq!(error.to_string(), ".values[1].1: cannot serialize NaN: Erlang floats must be finite");
    let map = BTreeMap::from([("k", Shape::Box { size: (1, 2) }), ("l", Shape::Circle(f64::INFINITY))]);
    assert_eq!(
        to_bytes(&map).unwrap_err().to_string(),
        "[\"l\"]:circle: cannot serialize inf: Erlang floats must be finite"
    );

    struct Fails;
    impl Serialize for Fails {
        fn serialize<S: Serializer>(&self, _: S) -> Result<S::Ok, S::Error> {
            Err(serde::ser::Error::custom("no"))
        }
    }
    assert_eq!(to_bytes(&(1, [Fails])).unwrap_err().to_string(), ".1.0: no");
    assert_eq!(to_bytes(&(atom("x"), Fails)).unwrap_err().at(), None);

    #[derive(Serialize)]
    struct Long(#[serde(with = "beamline_term::serde::atom")] String);
    let error = to_bytes(&[Long("x".repeat(256))][..]).unwrap_err();
    assert_eq!(error.to_string(), "[0]: atom is too long: 256 characters (the maximum is 255)");
    assert!(to_bytes(&Long("é".repeat(255))).is_ok());
}

#[test]
fn rejects_floats_that_overflow_f32() {
    assert_eq!(read::<f32>(1.5).unwrap(), 1.5);
    let error = read::<f32>(-1.0e300).unwrap_err().to_string();
    assert_eq!(error, "expected a 32-bit float, found a float outside its range at byte 1");
}

#[test]
fn integers_deserialize_as_floats_within_range() {
    let ten = |exponent| Term::from(BigInt::from(10).pow(exponent));
    for exponent in [0, 9, 18, 19, 20, 38] {
        let text = format!("1e{exponent}");
        assert_eq!(read::<f64>(ten(exponent)).unwrap(), text.parse::<f64>().unwrap());
        assert_eq!(read::<f32>(ten(exponent)).unwrap(), text.parse::<f32>().unwrap());
    }
    assert_eq!(read::<f64>(Term::from(-BigInt::from(10).pow(308))).unwrap(), -1e308);
    assert!(
        read::<f32>(ten(39)).unwrap_err().to_string().starts_with("expected an integer within the range of a float")
    );
    assert!(read::<f64>(ten(309)).is_err());
    assert!(read::<f64>(Term::from(BigInt::from(1) << 10_000_000)).is_err());
}
