//! Differential tests against two other codecs, `eetf` and `erltf`. Every term must round-trip through them, and
//! corrupted input that both sides accept must decode to the same value.
//!
//! Their known bugs are excluded and documented below. Inputs that crash them are in `hostile.rs`.

use crate::common::term;
use beamline_term::{Atom, Term};
use bytes::Bytes;
use proptest::prelude::*;

/// Decodes and re-encodes `bytes` with `eetf`.
fn eetf(bytes: &[u8]) -> Option<Bytes> {
    let term = eetf::Term::decode(bytes).ok()?;
    let mut round_tripped = Vec::new();
    term.encode(&mut round_tripped).ok()?;
    Some(round_tripped.into())
}

/// Decodes and re-encodes `bytes` with `erltf`.
fn erltf(bytes: &[u8]) -> Option<Bytes> {
    let term = erltf::decode(bytes).ok()?;
    Some(erltf::encode(&term).ok()?.into())
}

/// Returns `true` if the term or any subterm satisfies `predicate`.
fn any_subterm(term: &Term, predicate: &dyn Fn(&Term) -> bool) -> bool {
    predicate(term)
        || match term {
            Term::Tuple(elements) => elements.iter().any(|part| any_subterm(part, predicate)),
            Term::List(list) => list.iter().any(|part| any_subterm(&part, predicate)),
            Term::ImproperList(list) => {
                list.elements().iter().chain([list.tail()]).any(|part| any_subterm(part, predicate))
            }
            Term::Map(map) => {
                map.iter().any(|(key, value)| any_subterm(key, predicate) || any_subterm(value, predicate))
            }
            Term::Record(record) => record.fields.iter().any(|(_, value)| any_subterm(value, predicate)),
            _ => false,
        }
}

/// Generates a term that both codecs support.
fn supported_term() -> impl Strategy<Value = Term> {
    // Both codecs predate the native records of OTP 29.
    term().prop_filter("no records", |term| !any_subterm(term, &|part| matches!(part, Term::Record(_))))
}

/// Detects the bugs in `eetf`. It encodes any list of integers below 256 as bytes, so `[-1]` becomes `[255]`. It also
/// treats 0.0 and -0.0 as the same key.
fn eetf_is_wrong(part: &Term) -> bool {
    let small = |number: &Term| number.as_i64().is_some_and(|number| number < 256);
    let zero = |key: &Term| any_subterm(key, &|part| part.as_f64() == Some(0.0));
    match part {
        Term::List(list) => {
            list.iter().all(|number| small(&number)) && list.iter().any(|number| number.as_i64() < Some(0))
        }
        Term::Map(map) => map.iter().filter(|(key, _)| zero(key)).count() > 1,
        _ => is_misread(part),
    }
}

/// Detects the bugs in `erltf`. It loses map entries because it treats some distinct keys as equal: 1 and 1.0, `<<>>`
/// and `<<0:1>>`, `[]` and `[a|b]`. Atom, integer and binary keys are not affected.
fn erltf_is_wrong(part: &Term) -> bool {
    let plain = |key: &Term| matches!(key, Term::Atom(_) | Term::Integer(_) | Term::Binary(_));
    matches!(part, Term::Map(map) if map.len() > 1 && !map.iter().all(|(key, _)| plain(key))) || is_misread(part)
}

/// Detects atoms that both codecs can misread, because they decode legacy Latin-1 atoms as UTF-8. A decoded atom does
/// not record its encoding, so this matches any atom whose Latin-1 bytes are a different atom in UTF-8.
fn is_misread(part: &Term) -> bool {
    let misread = |atom: &Atom| {
        let latin: Option<Vec<u8>> = atom.as_str().chars().map(|char| u8::try_from(char).ok()).collect();
        !atom.as_str().is_ascii() && latin.is_some_and(|bytes| std::str::from_utf8(&bytes).is_ok())
    };
    match part {
        Term::Atom(atom) => misread(atom),
        Term::Pid(pid) => misread(pid.node()),
        Term::Port(port) => misread(port.origin().node()),
        Term::Reference(reference) => misread(reference.node()),
        Term::Export(fun) => misread(&fun.module) || misread(&fun.function),
        _ => false,
    }
}

/// Generates an encoded term with one byte changed.
fn corrupted() -> impl Strategy<Value = Vec<u8>> {
    (term(), any::<prop::sample::Index>(), any::<u8>()).prop_map(|(term, index, byte)| {
        let mut bytes = term.encode();
        let index = index.index(bytes.len());
        bytes[index] = byte;
        bytes
    })
}

proptest! {
    #![proptest_config(ProptestConfig { failure_persistence: None, ..ProptestConfig::with_cases(512) })]

    #[test]
    fn terms_round_trip_through_eetf(one in supported_term()) {
        let round_tripped = eetf(&one.encode()).map(|bytes| Term::decode(&bytes));
        prop_assert!(round_tripped == Some(Ok(one.clone())) || any_subterm(&one, &eetf_is_wrong), "{:?}", round_tripped);
    }

    #[test]
    fn terms_round_trip_through_erltf(one in supported_term()) {
        let round_tripped = erltf(&one.encode()).map(|bytes| Term::decode(&bytes));
        prop_assert!(round_tripped == Some(Ok(one.clone())) || any_subterm(&one, &erltf_is_wrong), "{:?}", round_tripped);
    }

    // Only pass on input that we accept. Anything else could make the other codecs panic or run out of memory.
    #[test]
    fn codecs_agree_on_corrupted_input(bytes in corrupted()) {
        let bytes = Bytes::from(bytes);
        if let Ok(ours) = Term::decode(&bytes) {
            if let Some(theirs) = eetf(&bytes).filter(|_| !any_subterm(&ours, &eetf_is_wrong)) {
                prop_assert_eq!(Term::decode(&theirs), Ok(ours.clone()), "eetf");
            }
            if let Some(theirs) = erltf(&bytes).filter(|_| !any_subterm(&ours, &erltf_is_wrong)) {
                prop_assert_eq!(Term::decode(&theirs), Ok(ours), "erltf");
            }
        }
    }
}

#[test]
fn decodes_latin_1_atoms_like_erlang() {
    let bytes = Bytes::from_static(b"\x83s\x02\xc3\xa9");
    // `atom_to_list(binary_to_term(<<131, 115, 2, 195, 169>>))` is `[195, 169]`.
    let ours = Term::atom("\u{c3}\u{a9}");
    assert_eq!(Term::decode(&bytes), Ok(ours.clone()));
    assert!(is_misread(&ours) && !is_misread(&Term::atom("\u{e9}")));
    for theirs in [eetf(&bytes), erltf(&bytes)] {
        assert_eq!(theirs.map(|bytes| Term::decode(&bytes)), Some(Ok(Term::atom("\u{e9}"))));
    }
}
