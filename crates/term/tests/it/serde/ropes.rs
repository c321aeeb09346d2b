//! Tests that `to_rope` produces the same bytes as `write` and shares large binaries.

use std::assert_matches;

use beamline_term::serde::{Error, to_bytes, to_rope, write};
use beamline_term::{Binary, Term, atom};
use bytes::Bytes;
use proptest::prelude::*;
use serde::{Serialize, Serializer};

const THRESHOLD: usize = 1000;

fn binary(size: usize) -> Binary {
    Bytes::from((0..size).map(|index| index as u8).collect::<Vec<u8>>()).into()
}

fn serialized(value: &impl Serialize) -> Vec<u8> {
    let mut out = Vec::new();
    write(value, &mut out).expect("the value serializes");
    out
}

/// Checks the rope's bytes and returns its number of pieces.
fn pieces(value: &impl Serialize) -> usize {
    let rope = to_rope(value, THRESHOLD).expect("the value serializes");
    assert_eq!(rope.len(), serialized(value).len());
    assert_eq!(rope.pieces().collect::<Vec<_>>().concat(), serialized(value));
    rope.pieces().count()
}

#[derive(Serialize)]
struct Upload {
    name: String,
    content: Binary,
    more: Vec<Term>,
    #[serde(with = "beamline_term::serde::keyword")]
    options: Options,
    #[serde(flatten)]
    rest: Options,
    copied: Reentrant,
    last: Option<Binary>,
}

#[derive(Serialize, Clone)]
struct Options {
    preview: Binary,
    icon: (u8, Binary),
}

/// A value that runs nested serializations, which must not disturb the enclosing one.
struct Reentrant(Binary);

impl Serialize for Reentrant {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        assert_eq!(to_rope(&self.0, THRESHOLD).expect("the value serializes").pieces().count(), 2);
        assert!(to_rope(&(1, f64::NAN), THRESHOLD).is_err());
        serializer.serialize_bytes(&to_bytes(&(7, &self.0)).expect("the value serializes"))
    }
}

#[test]
fn large_binaries_are_shared_at_any_position() {
    let options = Options { preview: binary(3000), icon: (1, binary(THRESHOLD)) };
    let upload = Upload {
        name: "x".repeat(5000),
        content: binary(4000),
        more: vec![binary(999).into(), Term::tuple([binary(2000).into(), atom("a").into()])],
        options: options.clone(),
        rest: options,
        copied: Reentrant(binary(6000)),
        last: Some(binary(1001)),
    };
    // Seven shared binaries, each preceded by a buffer segment.
    assert_eq!(pieces(&upload), 14);
    assert_eq!(pieces(&binary(THRESHOLD - 1)), 1);
    let content = binary(THRESHOLD);
    let rope = to_rope(&content, THRESHOLD).expect("the value serializes");
    assert_eq!(rope.pieces().last().map(<[u8]>::as_ptr), Some(content.as_ptr()));
}

#[test]
fn failed_serialization_leaves_no_state() {
    let broken = (binary(2000), f64::NAN);
    assert_matches!(to_rope(&broken, THRESHOLD), Err(Error { .. }));
    assert_eq!(pieces(&(1, 2)), 1);
    assert_eq!(serialized(&binary(2000)).len(), 2005);
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(256))]

    #[test]
    fn rope_matches_contiguous_encoding(value in prop::collection::vec((any::<i64>(), 0..3000usize, ".{0,8}"), 0..12)) {
        let value: Vec<(i64, Term, String)> =
            value.into_iter().map(|(number, size, text)| (number, binary(size).into(), text)).collect();
        let large = value.iter().filter(|(_, term, _)| term.as_binary().is_some_and(|bytes| bytes.len() >= THRESHOLD)).count();
        // Every shared binary has a buffer segment on both sides.
        prop_assert_eq!(pieces(&value), 2 * large + 1);
    }
}
