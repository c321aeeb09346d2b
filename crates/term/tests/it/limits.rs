//! Boundary tests for each limit. Input at the limit decodes, and input just over it fails without panicking or
//! allocating the memory that it claims.

use std::assert_matches;

use beamline_term::codec::{Decoder, encode, tag};
use beamline_term::{BigInt, DecodeError, Limits, Term, atom};
use bytes::Bytes;

fn decode(bytes: &Bytes, limits: Limits) -> Result<Term, DecodeError> {
    let mut decoder = Decoder::with_limits(bytes, limits);
    decoder.version()?;
    let term = decoder.term()?;
    decoder.finish()?;
    Ok(term)
}

/// Asserts that `term` decodes under `fits`, and exceeds the limit called `name` under `too_low`.
fn assert_boundary(term: &Term, fits: Limits, too_low: Limits, name: &str) {
    let bytes = Bytes::from(term.encode());
    assert_eq!(decode(&bytes, fits).as_ref(), Ok(term), "{name}");
    assert_matches!(decode(&bytes, too_low), Err(DecodeError::Limit { what, .. }) if what == name, "{name}");
}

const TERM: usize = size_of::<Term>();

#[test]
fn enforces_depth_limit() {
    let limits = Limits::default();
    for (term, depth) in [
        (Term::tuple([]), 1),
        (Term::list([Term::list([atom("a").into()])]), 2),
        (Term::map([(1.into(), Term::tuple([Term::list([1.5.into()])]))]), 3),
        (Term::improper([1.into()], Term::tuple([2.into()])), 2),
    ] {
        assert_boundary(&term, limits.with_depth(depth), limits.with_depth(depth - 1), "depth");
    }
}

#[test]
fn depth_limit_is_independent_of_stack_size() {
    let limits = Limits::default().with_depth(u32::MAX);
    let levels = 200_000;
    for opening in [&[tag::SMALL_TUPLE, 1][..], &[tag::LIST, 0, 0, 0, 1], &[tag::MAP, 0, 0, 0, 1, tag::NIL]] {
        let end: &[u8] = if opening[0] == tag::LIST { &[tag::NIL] } else { &[] };
        let mut bytes = vec![tag::VERSION];
        bytes.extend(opening.repeat(levels));
        bytes.extend([tag::SMALL_INTEGER, 1]);
        bytes.extend(end.repeat(levels));
        let bytes = Bytes::from(bytes);
        let term = decode(&bytes, limits).expect("within the depth limit");
        if opening[0] != tag::LIST {
            assert!(term.encode() == bytes);
        }
        let deep = u32::try_from(levels).expect("fits in u32");
        assert!(decode(&bytes, limits.with_depth(deep)).is_ok());
        assert_matches!(decode(&bytes, limits.with_depth(deep - 1)), Err(DecodeError::Limit { what: "depth", .. }));
    }
}

#[test]
fn default_limits_allow_deeply_nested_iodata() {
    // lists:foldl(fun(I, A) -> [A, integer_to_binary(I)] end, [], lists:seq(1, 100000))
    let text = (1..=100_000).fold(Term::nil(), |before, piece: i32| Term::list([before, piece.to_string().into()]));
    let bytes = Bytes::from(text.encode());
    assert!(Term::decode(&bytes).as_ref() == Ok(&text));
    assert!(beamline_term::serde::from_bytes::<Term>(&bytes).as_ref() == Ok(&text));
}

#[test]
fn open_containers_count_towards_memory() {
    let levels = 100_000;
    let bytes: Bytes = [&[tag::VERSION][..], &[tag::SMALL_TUPLE, 1].repeat(levels), &[tag::NIL]].concat().into();
    let limits = Limits::default().with_memory_bytes(2 * levels * TERM);
    assert_matches!(decode(&bytes, limits), Err(DecodeError::Limit { what: "memory", .. }));
    // The memory is refunded when a container is complete.
    let row: Bytes = [&[tag::SMALL_TUPLE, 1].repeat(20)[..], &[tag::NIL]].concat().repeat(1000).into();
    let mut decoder = Decoder::with_limits(&row, Limits::default().with_memory_bytes((1000 * 20 + 100) * TERM));
    for _ in 0..1000 {
        assert!(decoder.term().is_ok());
    }
}

#[test]
fn enforces_input_limit() {
    let limits = Limits::default();
    for term in [Term::from("some bytes that are read"), Term::list([1.into(), 300.into()]), Term::from(1)] {
        let length = term.encode().len();
        assert_boundary(&term, limits.with_input_bytes(length), limits.with_input_bytes(length - 1), "input");
    }
    // Input after the limit does not affect a term that ends before it.
    let bytes = Bytes::from_static(&[97, 1, 97, 2]);
    let mut decoder = Decoder::with_limits(&bytes, limits.with_input_bytes(2));
    assert_eq!(decoder.term(), Ok(1.into()));
    assert_eq!((decoder.position(), &decoder.rest()[..]), (2, &[97, 2][..]));
    assert_eq!(decoder.finish(), Err(DecodeError::Trailing { count: 2 }));
    assert_eq!(decoder.term(), Err(DecodeError::Limit { what: "input", at: 2 }));
    assert!(Decoder::with_limits(&bytes, limits.with_input_bytes(1)).skip().is_err());
}

#[test]
fn enforces_memory_limit() {
    let limits = Limits::default();
    let row = |count: i64| Term::list((0..count).map(Term::from));
    for (term, terms) in [
        (Term::tuple([1.into(), 2.into(), atom("c").into()]), 3),
        (Term::list([Term::nil(), Term::nil()]), 2),
        (row(1000), 1000),
        (Term::list((0..9).map(|_| row(300))), 9 + 9 * 300),
        (Term::map([(1.into(), 2.into()), (3.into(), 4.into())]), 4),
        (Term::improper([atom("alias").into()], 1.5.into()), 2),
        (Term::from("a binary is a slice of the input, so it uses no memory"), 0),
    ] {
        let bytes = Bytes::from(term.encode());
        assert_eq!(decode(&bytes, limits.with_memory_bytes(terms * TERM)).as_ref(), Ok(&term));
        if terms > 0 {
            assert_boundary(
                &term,
                limits.with_memory_bytes(terms * TERM),
                limits.with_memory_bytes(terms * TERM - 1),
                "memory",
            );
        }
    }
}

#[test]
fn memory_budget_spans_all_terms_of_a_decoder() {
    let mut bytes = Vec::new();
    for _ in 0..3 {
        encode::term(&mut bytes, &Term::tuple([1.into(), 2.into()]));
    }
    let bytes = Bytes::from(bytes);
    let mut decoder = Decoder::with_limits(&bytes, Limits::default().with_memory_bytes(4 * TERM));
    assert!(decoder.term().is_ok() && decoder.term().is_ok());
    assert_matches!(decoder.term(), Err(DecodeError::Limit { what: "memory", .. }));
}

#[test]
fn memory_limit_bounds_amplification() {
    // Empty lists are the worst case at one byte each: 3 MB of them decode to 96 MB.
    let count = 3 << 20;
    let mut bytes = vec![tag::VERSION];
    encode::list_header(&mut bytes, count);
    bytes.resize(bytes.len() + count + 1, tag::NIL);
    let bytes = Bytes::from(bytes);
    let limits = Limits::default().with_memory_bytes(64 << 20);
    assert_matches!(decode(&bytes, limits), Err(DecodeError::Limit { what: "memory", .. }));
    assert!(Term::decode(&bytes).is_ok());
    // Lists nested in list tails are joined, and each element is charged every time it is moved.
    let mut bytes = vec![tag::VERSION];
    for _ in 0..400 {
        bytes.extend_from_slice(&[tag::LIST, 0, 0, 0, 2, tag::NIL, tag::NIL]);
    }
    bytes.push(tag::NIL);
    let bytes = Bytes::from(bytes);
    let limits = Limits::default().with_memory_bytes(400 * 400 * TERM);
    assert_matches!(decode(&bytes, limits), Err(DecodeError::Limit { what: "memory", .. }));
    assert_eq!(Term::decode(&bytes).map(|term| term.as_list().map(beamline_term::List::len)), Ok(Some(800)));
}

#[test]
fn enforces_inflated_size_limit() {
    let limits = Limits::default();
    let term = Term::from("again and ".repeat(100));
    let bytes = Bytes::from(term.encode_compressed());
    let size = term.encode().len() - 1;
    assert_eq!(decode(&bytes, limits.with_inflated_bytes(size)).as_ref(), Ok(&term));
    let too_low = decode(&bytes, limits.with_inflated_bytes(size - 1));
    assert_matches!(too_low, Err(DecodeError::Limit { what: "inflated size", .. }));
    // Decompressed data also counts towards the memory limit.
    assert!(decode(&bytes, limits.with_memory_bytes(size)).is_ok());
    assert_matches!(decode(&bytes, limits.with_memory_bytes(size - 1)), Err(DecodeError::Limit { what: "memory", .. }));
}

#[test]
fn all_limits_apply_to_decompressed_data() {
    let limits = Limits::default();
    let list = |count| Term::list(std::iter::repeat_n(Term::nil(), count));
    let deep = (0..100).fold(Term::nil(), |inner, _| Term::tuple([inner]));
    let long: Term = (BigInt::from(1) << 8000_u32).into();
    for (term, limits, name) in [
        (list(10_000), limits.with_memory_bytes(10_000 * TERM + 10_000), "memory"),
        (list(10_000), limits.with_input_bytes(10_000), "input"),
        (deep, limits.with_depth(99), "depth"),
        (Term::tuple([long.clone(), long]), limits.with_integer_bytes(1000), "integer"),
    ] {
        let bytes = Bytes::from(term.encode_compressed());
        assert_eq!(bytes[1], tag::COMPRESSED);
        assert_matches!(decode(&bytes, limits), Err(DecodeError::Limit { what, .. }) if what == name, "{name}");
        assert_eq!(Term::decode(&bytes).as_ref(), Ok(&term), "{name}");
    }
}

#[test]
fn enforces_integer_size_limit() {
    let limits = Limits::default();
    for bytes in [9_u32, 255, 256, 5000] {
        let number: Term = (BigInt::from(1) << (8 * bytes - 1)).into();
        let edge = bytes as usize;
        assert_boundary(&number, limits.with_integer_bytes(edge), limits.with_integer_bytes(edge - 1), "integer");
    }
}
