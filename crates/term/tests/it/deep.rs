//! Tests every kind of nesting at 200 000 levels, on a thread with a small stack. No operation is allowed to recurse at
//! each level or take quadratic time.

use std::hash::{BuildHasher, RandomState};

use beamline_term::codec::{Decoder, Rope};
use beamline_term::print::Erlang;
use beamline_term::{Inspect, Map, Term, Tuple, serde};
use bytes::Bytes;

const LEVELS: usize = 200_000;
/// Stack frames are larger in unoptimised builds.
const STACK: usize = if cfg!(debug_assertions) { 512 << 10 } else { 256 << 10 };

fn with_small_stack(run: impl FnOnce() + Send + 'static) {
    let thread = std::thread::Builder::new().stack_size(STACK).spawn(run).expect("a thread");
    if let Err(panic) = thread.join() {
        std::panic::resume_unwind(panic);
    }
}

type Wrap = fn(Term) -> Term;

/// Every way to nest one term in another. Maps with two keys force a sort.
const WRAPS: [(&str, Wrap); 9] = [
    ("tuples", |inner| Term::tuple([inner])),
    ("lists", |inner| Term::list([inner])),
    ("lists of two", |inner| Term::list([inner, Term::nil()])),
    ("elements of improper lists", |inner| Term::improper([inner], 1.into())),
    ("improper tails", |inner| Term::improper([1.into()], Term::tuple([inner]))),
    ("values", |inner| Term::map([(1.into(), inner), (2.into(), Term::nil())])),
    ("keys", |inner| Term::map([(inner, 1.into())])),
    ("multiple compound keys", |inner| {
        Term::map([
            (Term::map([(Term::tuple([1.into()]), 1.into()), (1.into(), 1.into())]), 3.into()),
            (inner, 1.into()),
        ])
    }),
    ("records", record),
];

/// Builds a record by decoding one. There is no constructor, because only OTP 29 nodes define records.
fn record(inner: Term) -> Term {
    let mut record = match Term::decode(&Bytes::from_static(&[
        131, 67, 0, 0, 0, 1, 1, 119, 1, 109, 119, 1, 114, 119, 1, 102, 106,
    ])) {
        Ok(Term::Record(record)) => record,
        other => panic!("expected a record, found {other:?}"),
    };
    record.fields[0].1 = inner;
    Term::Record(record)
}

fn nested(wrap: Wrap, innermost: i64) -> Term {
    (0..LEVELS).fold(Term::from(innermost), |inner, _| wrap(inner))
}

/// Runs every operation on one term, on two equal terms, and on two terms that differ only at the innermost level.
fn all_operations(name: &str, wrap: Wrap) {
    let one = nested(wrap, 300);
    let greater = nested(wrap, 301);
    let copy = one.clone();
    assert!(copy == one && one != greater, "{name}: equality");
    assert!(one.cmp(&copy).is_eq() && one.cmp(&greater).is_lt() && greater.cmp(&one).is_gt(), "{name}: order");
    assert!(one.loosely_equals(&copy) && !one.loosely_equals(&greater), "{name}: loose equality");
    let state = RandomState::new();
    assert_eq!(state.hash_one(&one), state.hash_one(&copy), "{name}: hash");
    assert_ne!(state.hash_one(&one), state.hash_one(&greater), "{name}: hash");
    let bytes = Bytes::from(one.encode());
    let mut rope = Rope::new();
    rope.term(&one);
    assert!(rope.into_pieces().concat() == bytes[1..], "{name}: pieces");
    assert!(serde::to_bytes(&one).is_ok_and(|written| written == bytes), "{name}: serde");
    // Terms that JSON cannot represent become truncated strings.
    assert!(serde_json::to_string(&one).map_or(true, |json| json.contains("...")), "{name}: JSON");
    let mut decoder = Decoder::new(&bytes);
    decoder.version().expect("a version");
    assert_eq!(decoder.skip().map(|bytes| bytes.len()), Ok(bytes.len() - 1), "{name}: skipping");
    assert!(Term::decode(&bytes).is_ok_and(|term| term == one), "{name}: within the limits");
    assert!(serde::from_term::<Term>(&one).is_ok_and(|term| term == one), "{name}: within the limits");
    for text in [
        one.to_string(),
        format!("{one:#?}"),
        Inspect::new(&one).limit(usize::MAX).to_string(),
        Inspect::new(&one).limit(usize::MAX).width(40).to_string(),
        Erlang::new(&one).to_string(),
        Erlang::raw(&one).width(40).to_string(),
    ] {
        assert!(text.contains("..."), "{name}: {text}");
    }
    match (one, copy) {
        (Term::Tuple(one), Term::Tuple(two)) => {
            let copy: Tuple = one.clone();
            assert!(copy == two);
        }
        (Term::Map(one), Term::Map(two)) => {
            let copy: Map = one.clone();
            assert!(copy == two);
        }
        _ => {}
    }
}

#[test]
#[ignore = "long"]
fn long_deep_terms_do_not_overflow_the_stack() {
    for (name, wrap) in WRAPS {
        println!("{name}");
        with_small_stack(move || all_operations(name, wrap));
    }
}

#[test]
fn mixed_nesting_does_not_overflow_the_stack() {
    with_small_stack(|| {
        let mixed = |innermost: i64| {
            (0..LEVELS).fold(Term::from(innermost), |inner, level| WRAPS[level % WRAPS.len()].1(inner))
        };
        let one = mixed(1);
        let two = mixed(2);
        assert!(one.clone() == one && one != two && one < two);
        let bytes = Bytes::from(one.encode());
        let mut decoder = Decoder::new(&bytes);
        decoder.version().expect("a version");
        assert!(decoder.term().is_ok_and(|term| term == one));
    });
}

#[test]
fn comparing_proper_and_improper_lists_does_not_overflow_the_stack() {
    with_small_stack(|| {
        let one = (0..LEVELS).fold(Term::from(1), |inner, _| Term::list([inner, 1.into()]));
        let two = (0..LEVELS).fold(Term::from(2), |inner, _| Term::improper([inner], 1.into()));
        assert!(one.cmp(&two).is_lt() && two.cmp(&one).is_gt() && !one.loosely_equals(&two));
    });
}

#[test]
fn heavy_partially_decoded_terms_are_dropped_safely() {
    with_small_stack(|| {
        for (_, wrap) in WRAPS {
            let bytes = Bytes::from(nested(wrap, 1).encode());
            let half = bytes.slice(..bytes.len() / 2);
            let mut decoder = Decoder::new(&half);
            decoder.version().expect("a version");
            assert!(decoder.term().is_err());
        }
    });
}
