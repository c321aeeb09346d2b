//! Tests that deeply nested input for a recursive type hits the depth limit instead of overflowing the stack.

use std::assert_matches;
use std::collections::BTreeMap;

use beamline_term::codec::tag;
use beamline_term::serde::from_bytes;
use beamline_term::{DecodeError, Term, serde::ErrorKind};
use bytes::Bytes;
use serde::Deserialize;

#[derive(Deserialize, Debug)]
struct List(#[expect(dead_code, reason = "only its depth matters")] Vec<List>);

#[derive(Deserialize, Debug)]
struct Map(#[expect(dead_code, reason = "only its depth matters")] BTreeMap<String, Map>);

#[derive(Deserialize, Debug)]
struct Struct {
    #[expect(dead_code, reason = "only its depth matters")]
    x: Option<Box<Struct>>,
}

#[derive(Deserialize, Debug)]
struct Flat {
    #[serde(flatten)]
    #[expect(dead_code, reason = "only its depth matters")]
    all: BTreeMap<String, Flat>,
}

#[derive(Deserialize, Debug)]
struct Rest {
    #[serde(rename = "$rest")]
    #[expect(dead_code, reason = "only its depth matters")]
    all: BTreeMap<String, Rest>,
}

#[derive(Deserialize, Debug)]
#[expect(dead_code, reason = "only its depth matters")]
enum Chain {
    #[serde(rename = "x")]
    Link(Box<Chain>),
    #[serde(rename = "%A")]
    Same(Box<Chain>),
}

#[derive(Deserialize, Debug)]
#[serde(untagged)]
#[expect(dead_code, reason = "only its depth matters")]
enum Untagged {
    List(Vec<Untagged>),
    Map(BTreeMap<String, Untagged>),
    Term(Term),
}

#[derive(Deserialize, Debug)]
#[serde(tag = "t")]
#[expect(dead_code, reason = "only its depth matters")]
enum Tagged {
    A { x: Option<Box<Tagged>> },
}

#[derive(Deserialize, Debug)]
struct Keywords {
    #[serde(with = "beamline_term::serde::proplist", default)]
    #[expect(dead_code, reason = "only its depth matters")]
    x: Option<Box<Keywords>>,
}

fn nested(opening: &[u8], inner: &[u8]) -> Bytes {
    levels(200_000, opening, inner)
}

fn levels(levels: usize, opening: &[u8], inner: &[u8]) -> Bytes {
    let mut bytes = vec![tag::VERSION];
    bytes.extend(opening.repeat(levels));
    bytes.extend_from_slice(inner);
    bytes.into()
}

#[track_caller]
fn assert_too_deep<T: for<'a> Deserialize<'a> + std::fmt::Debug>(bytes: &Bytes) {
    let error = from_bytes::<T>(bytes).map(drop).expect_err("too deep");
    assert_matches!(error.kind(), ErrorKind::Decode(DecodeError::Limit { what: "depth", .. }), "{error:.200}");
    assert!(error.path().count() <= 1024);
}

#[test]
fn recursive_types_hit_the_depth_limit() {
    let list = nested(&[tag::LIST, 0, 0, 0, 1], &[tag::NIL]);
    let map = nested(&[tag::MAP, 0, 0, 0, 1, tag::SMALL_ATOM_UTF8, 1, b'x'], &[tag::NIL]);
    let tuple = nested(&[tag::SMALL_TUPLE, 2, tag::SMALL_ATOM_UTF8, 1, b'x'], &[tag::NIL]);
    assert_too_deep::<List>(&list);
    assert_too_deep::<Map>(&map);
    assert_too_deep::<Struct>(&map);
    assert_too_deep::<Flat>(&map);
    // `$rest` entries are skipped before they are read, once per level up to the limit, so use a smaller input.
    assert_too_deep::<Rest>(&levels(2_000, &[tag::MAP, 0, 0, 0, 1, tag::SMALL_ATOM_UTF8, 1, b'x'], &[tag::NIL]));
    assert_too_deep::<Chain>(&tuple);
    assert_too_deep::<Untagged>(&list);
    assert_too_deep::<Untagged>(&map);
    assert_too_deep::<serde_json::Value>(&map);
    let tagged = [
        &[tag::MAP, 0, 0, 0, 2, tag::SMALL_ATOM_UTF8, 1, b't', tag::SMALL_ATOM_UTF8, 1, b'A'][..],
        &[tag::SMALL_ATOM_UTF8, 1, b'x'],
    ];
    assert_too_deep::<Tagged>(&nested(&tagged.concat(), &[tag::NIL]));
    let keywords = [tag::LIST, 0, 0, 0, 1, tag::SMALL_TUPLE, 2, tag::SMALL_ATOM_UTF8, 1, b'x'];
    assert_too_deep::<Keywords>(&nested(&keywords, &[tag::NIL]));
    // This variant recurses without consuming any input.
    let recursive = term_with_struct();
    assert_too_deep::<Chain>(&recursive);
}

fn term_with_struct() -> Bytes {
    beamline_term::term!(%{__struct__: :"Elixir.A"}).encode().into()
}

#[test]
fn nested_lists_cannot_claim_the_same_input() {
    let size = 1_u32 << 20;
    let mut bytes = vec![tag::VERSION];
    for level in 0..500 {
        bytes.push(tag::LIST);
        bytes.extend_from_slice(&(size - 5 * (level + 1)).to_be_bytes());
    }
    bytes.resize(size as usize + 1, tag::NIL);
    let error = from_bytes::<List>(&bytes.into()).map(drop).unwrap_err();
    assert_matches!(error.kind(), ErrorKind::Decode(DecodeError::Truncated { .. }), "{error:.200}");
}

#[test]
fn heavy_elements_count_towards_memory() {
    #[derive(Deserialize, Default)]
    #[serde(default)]
    struct Wide {
        fields: [Option<String>; 16],
    }
    #[derive(Deserialize)]
    #[serde(untagged)]
    #[expect(dead_code, clippy::large_enum_variant, reason = "only its size matters")]
    enum Number {
        Small(u8),
        Wide([u64; 32]),
    }
    let assert_memory_limit = |error: beamline_term::serde::Error| {
        assert_matches!(error.kind(), ErrorKind::Decode(DecodeError::Limit { what: "memory", .. }), "{error:.200}");
    };
    let count = 2_000_000_u32;
    let mut bytes = [&[tag::VERSION, tag::LIST][..], &count.to_be_bytes()].concat();
    bytes.resize(bytes.len() + count as usize + 1, tag::NIL);
    assert_memory_limit(from_bytes::<Vec<Wide>>(&bytes.into()).map(drop).unwrap_err());
    let row = [&[tag::STRING, 0xff, 0xff][..], &[7; 0xffff]].concat();
    let rows = [&[tag::VERSION, tag::LIST, 0, 0, 0, 50][..], &row.repeat(50), &[tag::NIL]].concat();
    assert_memory_limit(from_bytes::<Vec<Vec<Number>>>(&rows.into()).map(drop).unwrap_err());
}

#[test]
fn error_path_handles_deeply_nested_keys() {
    // The value has the wrong type, and its key is nested almost to the limit.
    let mut bytes = vec![tag::VERSION, tag::MAP, 0, 0, 0, 1];
    bytes.extend([tag::SMALL_TUPLE, 1].repeat(500));
    bytes.extend([tag::NIL, tag::NIL]);
    let error = from_bytes::<BTreeMap<Key, i64>>(&bytes.into()).unwrap_err();
    assert!(error.to_string().contains("expected i64, found a list"));
}

#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Key;

impl<'de> Deserialize<'de> for Key {
    fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Key, D::Error> {
        serde::de::IgnoredAny::deserialize(deserializer).map(|_| Key)
    }
}
