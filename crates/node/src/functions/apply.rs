//! Unwraps calls to `erlang:apply/3`.
//!
//! It is not in the function table, so the target function sees the original caller and the same access rules as in a
//! direct call. This runs in the connection's reader task, so the arguments stay encoded and the cost does not depend
//! on their size.

use beamline_term::codec::{Decoder, tag};
use beamline_term::{DecodeError, atom};
use bytes::{Buf, Bytes};

use super::FunctionName;

/// The maximum nesting of `apply` calls. Deeper calls fail, and real ones need at most two levels.
const MAX_DEPTH: usize = 8;

/// Returns the function and arguments that `erlang:apply/3` would call.
pub(super) fn unwrap(mut arguments: Bytes) -> Result<(FunctionName, Bytes), DecodeError> {
    let mut name = FunctionName { module: atom("erlang"), function: atom("apply") };
    for _ in 0..MAX_DEPTH {
        let mut decoder = Decoder::new(&arguments);
        if name.module != "erlang" || name.function != "apply" || !decoder.skip_prefix(LIST_OF_THREE) {
            break;
        }
        name = FunctionName { module: decoder.atom()?, function: decoder.atom()? };
        let start = decoder.position();
        arguments = last_element(arguments, start)?;
    }
    length(&arguments)?;
    Ok((name, arguments))
}

/// The header of a list with three elements.
const LIST_OF_THREE: &[u8] = &[tag::LIST, 0, 0, 0, 3];

/// Returns the last element of an encoded list, given the offset at which it starts.
pub(crate) fn last_element(mut list: Bytes, start: usize) -> Result<Bytes, DecodeError> {
    list.advance(start);
    match list.split_last() {
        Some((&tag::NIL, element)) => list.truncate(element.len()),
        _ => return Err(DecodeError::Invalid { what: "argument list", at: start }),
    }
    Ok(list)
}

/// Returns the length of an encoded list, in any of its encodings.
pub(super) fn length(list: &Bytes) -> Result<usize, DecodeError> {
    match **list {
        // A list of bytes.
        [tag::STRING, high, low, ref bytes @ ..] if bytes.len() == usize::from(u16::from_be_bytes([high, low])) => {
            Ok(bytes.len())
        }
        _ => Decoder::new(list).list_header(),
    }
}

#[cfg(test)]
mod tests {
    use std::time::{Duration, Instant};

    use beamline_term::Term;
    use beamline_term::codec::encode;

    use super::super::{FunctionTable, Module, Raise};
    use super::*;

    /// Encodes `m:f(x)` wrapped in `depth` calls of `erlang:apply/3`.
    fn nested(depth: usize) -> Bytes {
        let mut out = Vec::new();
        let open = |out: &mut Vec<u8>, module: &'static str, function: &'static str| {
            encode::list_header(out, 3);
            encode::atom(out, &atom(module));
            encode::atom(out, &atom(function));
        };
        (1..depth).for_each(|_| open(&mut out, "erlang", "apply"));
        open(&mut out, "m", "f");
        encode::term(&mut out, &Term::list([Term::atom("x")]));
        (0..depth).for_each(|_| encode::nil(&mut out));
        out.into()
    }

    async fn call(arguments: Bytes) -> Result<Vec<u8>, Raise> {
        let table = FunctionTable::new([Module::new("m").function("f", |value: Term| async move { Ok(value) })]);
        table.call(&("erlang", "apply").into(), arguments, &atom("a@h"), &atom("a@h")).await
    }

    #[tokio::test]
    async fn unwraps_nested_applies_up_to_limit() {
        let mut expected = Vec::new();
        encode::atom(&mut expected, &atom("x"));
        for depth in [1, 2, MAX_DEPTH] {
            assert_eq!(call(nested(depth)).await.as_ref(), Ok(&expected), "{depth}");
        }
        let undefined = call(nested(MAX_DEPTH + 1)).await.unwrap_err().exit_reason().to_string();
        assert!(undefined.starts_with("{:undef, [{:erlang, :apply, [:m, :f, [:x]], "), "{undefined}");
    }

    #[tokio::test]
    async fn rejects_deep_nesting_quickly() {
        let nest = nested(100_000);
        let started = Instant::now();
        let deep = call(nest).await;
        assert!(started.elapsed() < Duration::from_secs(1), "{:?}", started.elapsed());
        deep.unwrap_err();
    }

    #[test]
    fn reads_length_from_list_header() {
        let length_of = |term: Term| {
            let mut out = Vec::new();
            encode::term(&mut out, &term);
            length(&out.into()).ok()
        };
        assert_eq!(length_of(Term::nil()), Some(0));
        assert_eq!(length_of(Term::charlist("ab")), Some(2));
        assert_eq!(length_of(Term::list([Term::atom("x"), 1.into(), 2.into()])), Some(3));
        assert_eq!(length_of(Term::tuple([1.into(), 2.into()])), None);
    }
}
