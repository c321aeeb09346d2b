//! Unwraps calls to functions that only call another function: `erlang:apply/2,3`, Elixir's `Kernel.apply/2,3`,
//! [`Beamline.Trace.apply/4`](crate::trace), and `proc_lib:init_p/3,5`, which `proc_lib:spawn` starts.
//!
//! They are not in the function table, so the target function sees the original caller and the same access rules as in
//! a direct call. An external fun (`&M.f/0`) is only a name. A closure is the peer's code and never runs. Unwrapping
//! happens in the connection's reader task, so the target's arguments stay encoded.

use beamline_term::codec::{Decoder, tag};
use beamline_term::{DecodeError, ExportFun, Term, atom};
use bytes::{Buf, Bytes};
use tracing::Instrument;

use super::{FunctionNameRef, Raise, RunningCall};
use crate::message::function_name::FunctionName;
use crate::process::Mfa;
use crate::trace::{self, Carrier};

/// The maximum nesting of `apply` calls. Deeper calls fail with `undef`, and real ones need at most two levels.
pub(super) const MAX_DEPTH: usize = 8;

/// The explanation that the sender of a closure gets.
pub(super) const CLOSURE_ADVICE: &str = "cannot run an anonymous function: a Rust node does not run code from its \
                                         peers; pass an exported function, such as &Module.function/0";

/// The reason why a call has no target.
pub(super) enum ApplyError {
    Closure,
    /// The encoded term that is not a function.
    BadFun(Bytes),
    /// The function and its encoded arguments.
    BadArity(ExportFun, Bytes),
    BadArgument,
}

impl From<DecodeError> for ApplyError {
    fn from(_: DecodeError) -> ApplyError {
        ApplyError::BadArgument
    }
}

impl ApplyError {
    /// Builds the exception. This decodes the peer's terms, so it must not run in the reader task.
    pub(super) fn into_raise(self) -> Raise {
        let reason = match self {
            ApplyError::Closure => Some(closure_reason()),
            ApplyError::BadFun(term) => Decoder::new(&term).term().ok().map(|term| (atom("badfun"), term).into()),
            ApplyError::BadArity(fun, list) => {
                Decoder::new(&list).term().ok().map(|list| (atom("badarity"), (Term::from(fun), list)).into())
            }
            ApplyError::BadArgument => None,
        };
        let Some(reason) = reason else { return Raise::error(atom("badarg")) };
        Raise::error(reason).with_frame(Mfa { module: "erlang", function: "apply", arity: 2 }, Bytes::new())
    }
}

/// Returns the error reason for a call to a closure.
pub(super) fn closure_reason() -> Term {
    (atom("notsup"), CLOSURE_ADVICE).into()
}

/// Returns the function and arguments that `named` would call, or `None` if it is not a form of `apply`.
pub(super) fn unwrap(named: FunctionNameRef<'_>, list: &Bytes) -> Result<Option<(FunctionName, Bytes)>, ApplyError> {
    // `init_p` takes the parent and its ancestors first.
    let (skipped, remaining) = match (named.module, named.function, length(list)) {
        ("erlang" | "Elixir.Kernel", "apply", Ok(arity @ (2 | 3))) => (0, arity),
        ("proc_lib", "init_p", Ok(arity @ (3 | 5))) => (2, arity - 2),
        (trace::MODULE, "apply", Ok(4)) => (1, 3),
        _ => return Ok(None),
    };
    let mut decoder = Decoder::new(list);
    decoder.list_header()?;
    for _ in 0..skipped {
        decoder.skip()?;
    }
    if remaining == 3 {
        let name = FunctionName { module: decoder.atom()?, function: decoder.atom()? };
        let arguments = last_element(list.clone(), decoder.position())?;
        length(&arguments)?;
        return Ok(Some((name, arguments)));
    }
    let fun = external_fun(&mut decoder)?;
    let arguments = match remaining {
        1 => Bytes::from_static(&[tag::NIL]),
        _ => last_element(list.clone(), decoder.position())?,
    };
    if length(&arguments)? != usize::from(fun.arity) {
        return Err(ApplyError::BadArity(fun, arguments));
    }
    Ok(Some((FunctionName { module: fun.module, function: fun.function }, arguments)))
}

/// Runs `call` in the caller's trace if `wrapper`, whose arguments are `list`, carries one.
pub(super) fn continue_trace(wrapper: FunctionNameRef<'_>, list: &Bytes, call: RunningCall) -> RunningCall {
    let mut decoder = Decoder::new(list);
    if wrapper.module == trace::MODULE
        && decoder.list_header().is_ok()
        && let Some(carrier) = Carrier::read(&mut decoder)
    {
        return in_trace(call, &carrier);
    }
    call
}

/// Runs `call` in a span that continues the carrier's trace.
pub(crate) fn in_trace(mut call: RunningCall, carrier: &Carrier) -> RunningCall {
    if let Some(exported) = call.function.clone() {
        let Mfa { module, function, arity } = exported.mfa;
        let span = carrier.server_span(|| FunctionName::from((module, function)).with_arity(arity));
        let future = call.future;
        let logged = async move { future.await.map_err(|raise| exported.log_in_span(raise)) };
        call.future = Box::pin(logged.instrument(span));
    }
    call
}

fn external_fun(decoder: &mut Decoder<'_>) -> Result<ExportFun, ApplyError> {
    match decoder.peek_tag()? {
        tag::EXPORT => match &decoder.term()? {
            Term::Export(fun) => Ok(ExportFun::clone(fun)),
            _ => Err(ApplyError::BadArgument),
        },
        tag::NEW_FUN => Err(ApplyError::Closure),
        _ => Err(ApplyError::BadFun(decoder.rest())),
    }
}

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
pub(crate) fn length(list: &Bytes) -> Result<usize, DecodeError> {
    match **list {
        // A list of bytes.
        [tag::STRING, high, low, ref bytes @ ..] if bytes.len() == usize::from(u16::from_be_bytes([high, low])) => {
            Ok(bytes.len())
        }
        // Each element takes at least a byte.
        [tag::LIST, 0, 0, 0, count @ 1..=u8::MAX, ref elements @ ..] if elements.len() >= usize::from(count) => {
            Ok(count.into())
        }
        _ => Decoder::new(list).list_header(),
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use beamline_term::codec::encode;

    use super::super::{FunctionTable, Module};
    use super::*;

    /// Encodes `m:f(x)` wrapped in `depth` calls of `erlang:apply/3`.
    fn nested(depth: usize) -> Bytes {
        let mut out = Vec::new();
        let open = |out: &mut Vec<u8>, module: &'static str, function: &'static str| {
            encode::list_header(out, 3);
            encode::atom(out, &atom(module));
            encode::atom(out, &atom(function));
        };
        for _ in 1..depth {
            open(&mut out, "erlang", "apply");
        }
        open(&mut out, "m", "f");
        encode::term(&mut out, &Term::list([Term::atom("x")]));
        for _ in 0..depth {
            encode::nil(&mut out);
        }
        out.into()
    }

    async fn call(arguments: Bytes) -> Result<Vec<u8>, Raise> {
        let table = FunctionTable::new([Module::new("m").function("f", |value: Term| async move { Ok(value) })]);
        table
            .call(&("erlang", "apply").into(), arguments, &atom("a@h"), &atom("a@h"))
            .await
            .map(|value| value.into_vec())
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
        let started = test_support::CpuTime::now();
        let deep = call(nest).await;
        started.assert_within("rejecting nested applies", Duration::from_secs(1));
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
