//! The *cause* of a fault: an inner call was overloaded, unavailable or timed out, and the method passed that error on.
//!
//! Within a program, the cause is the last [`source`](Error::source) of the inner call's error. A downcast to that error would
//! miss it behind `anyhow` or `#[error(transparent)]`, which only forward `source`. `crates/service/protocol.md` describes how
//! the cause travels between nodes, and `Beamline.Cause` is this module's twin.

use std::error::Error;
use std::iter::successors;

use beamline_term::{Atom, Map, Term, atom};

use super::{CallFailure, FailureKind};

const CAUSE_KEY: &str = "beamline_cause";
const IDEMPOTENT_KEY: &str = "beamline_idempotent";

/// The failure of a call, as the method that made the call passes it on.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum FaultCause {
    /// See [`FailureKind::Overloaded`].
    #[error("a callee was overloaded")]
    Overloaded,
    /// See [`FailureKind::Unavailable`].
    #[error("a callee was unavailable")]
    Unavailable,
    /// See [`FailureKind::Timeout`].
    #[error("a call timed out")]
    Timeout,
}

impl FaultCause {
    /// Returns the kind of the inner call's failure.
    pub fn kind(self) -> FailureKind {
        match self {
            FaultCause::Overloaded => FailureKind::Overloaded,
            FaultCause::Unavailable => FailureKind::Unavailable,
            FaultCause::Timeout => FailureKind::Timeout,
        }
    }

    /// Returns its name on the wire.
    pub fn name(self) -> &'static str {
        match self {
            FaultCause::Overloaded => "overloaded",
            FaultCause::Unavailable => "unavailable",
            FaultCause::Timeout => "timeout",
        }
    }

    /// Parses a name. One from a later release is no cause.
    pub fn from_name(name: &str) -> Option<FaultCause> {
        [FaultCause::Overloaded, FaultCause::Unavailable, FaultCause::Timeout]
            .into_iter()
            .find(|cause| cause.name() == name)
    }

    /// Returns the cause that a method has if it fails with this call's error.
    pub fn of_call(error: &impl CallFailure) -> Option<FaultCause> {
        match error.failure_cause().unwrap_or_else(|| error.failure_kind()) {
            FailureKind::Overloaded => Some(FaultCause::Overloaded),
            FailureKind::Unavailable => Some(FaultCause::Unavailable),
            FailureKind::Timeout => Some(FaultCause::Timeout),
            _ => None,
        }
    }

    /// Returns the `source` of an error that has no other.
    pub fn as_source(self) -> &'static (dyn Error + 'static) {
        match self {
            FaultCause::Overloaded => &FaultCause::Overloaded,
            FaultCause::Unavailable => &FaultCause::Unavailable,
            FaultCause::Timeout => &FaultCause::Timeout,
        }
    }

    /// Finds the cause among an error's sources.
    pub fn of_chain(error: &dyn Error) -> Option<FaultCause> {
        successors(error.source(), |&source| source.source()).find_map(|source| source.downcast_ref().copied())
    }

    /// Reads the cause of another node's exception.
    pub fn of_exception(reason: &Term, stack: &Term) -> Option<FaultCause> {
        FaultCause::of_stack(stack).or_else(|| FaultCause::of_reason(reason))
    }

    fn of_stack(stack: &Term) -> Option<FaultCause> {
        let frame = stack.as_list()?.get(0)?;
        frame.as_tuple()?.get(3)?.as_list()?.iter().find_map(|entry| match entry.as_tuple()? {
            [key, Term::Atom(name)] if key.is_atom(CAUSE_KEY) => FaultCause::from_name(name.as_str()),
            _ => None,
        })
    }

    /// Recognises the three forms in which a call of the Mix package fails.
    pub(crate) fn of_reason(reason: &Term) -> Option<FaultCause> {
        // Elixir wraps an error that is no exception when it rescues it, and so does a program's callback.
        let wrapper = as_struct(reason, "Elixir.ErlangError");
        let reason = wrapper.and_then(|error| error.get_atom("original")).unwrap_or(reason);
        if let Some(error) = as_struct(reason, "Elixir.Beamline.Error") {
            return ["cause", "kind"].into_iter().find_map(|key| FaultCause::from_name(name_of(error.get_atom(key)?)?));
        }
        if let [tag, kind, _] = reason.as_tuple()?
            && tag.is_atom("entity")
        {
            let name = name_of(kind)?;
            return if name == "start_failed" { Some(FaultCause::Unavailable) } else { FaultCause::from_name(name) };
        }
        // Each Elixir function that passes an exit on adds its own name.
        let why = successors(exit_of_call(reason), |&why| exit_of_call(why)).last()?;
        match name_of(why.as_tuple().and_then(<[Term]>::first).unwrap_or(why))? {
            "no_replica" | "noproc" | "program_down" => Some(FaultCause::Unavailable),
            name => FaultCause::from_name(name),
        }
    }

    /// Notes the cause in a stack frame, where other callers ignore it. An `idempotent` function is named, because
    /// code that raises the exception again passes the frame on unchanged.
    pub(crate) fn mark(self, frame: &Term, idempotent: Option<(&'static str, &'static str)>) -> Option<Term> {
        let [module, function, arguments, location] = frame.as_tuple()? else { return None };
        let mut location = location.as_list()?.to_vec();
        location.retain(|entry| {
            !matches!(entry.as_tuple(), Some([key, _]) if key.is_atom(CAUSE_KEY) || key.is_atom(IDEMPOTENT_KEY))
        });
        location.push((atom(CAUSE_KEY), atom(self.name())).into());
        if let Some((module, function)) = idempotent {
            location.push((atom(IDEMPOTENT_KEY), Term::from((atom(module), atom(function)))).into());
        }
        Some((module.clone(), function.clone(), arguments.clone(), Term::list(location)).into())
    }
}

fn as_struct<'a>(term: &'a Term, module: &str) -> Option<&'a Map> {
    term.as_map().filter(|map| map.struct_name().is_some_and(|name| name.as_str() == module))
}

fn name_of(term: &Term) -> Option<&str> {
    term.as_atom().map(Atom::as_str)
}

/// Returns `Why` from `{Why, {Module, Function, Arity}}`.
fn exit_of_call(reason: &Term) -> Option<&Term> {
    let [why, function] = reason.as_tuple()? else { return None };
    matches!(function.as_tuple()?, [Term::Atom(_), Term::Atom(_), Term::Integer(_)]).then_some(why)
}

/// The fault of an entity's method.
#[derive(Debug, PartialEq, Eq)]
pub struct Fault {
    /// The error's message, with its sources.
    pub message: String,
    /// The inner call's failure that the method has passed on.
    pub cause: Option<FaultCause>,
}

impl Fault {
    /// Returns the reason with which its request fails.
    pub fn into_reason(self) -> Term {
        match self.cause {
            Some(cause) => (atom(CAUSE_KEY), atom(cause.name()), self.message).into(),
            None => self.message.into(),
        }
    }

    /// Describes any reason. A message stays unquoted, or each entity that passes it on would escape its quotes again.
    pub fn from_reason(reason: &Term) -> Fault {
        let (cause, reason) = match reason.as_tuple() {
            Some([key, cause, message]) if key.is_atom(CAUSE_KEY) => (name_of(cause), message),
            _ => (None, reason),
        };
        let message = reason.as_str().map_or_else(|| reason.to_string(), str::to_owned);
        Fault { message, cause: cause.and_then(FaultCause::from_name) }
    }
}

impl From<String> for Fault {
    fn from(message: String) -> Fault {
        Fault { message, cause: None }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn exit(why: impl Into<Term>) -> Term {
        (why.into(), Term::from((atom("m"), atom("f"), 1))).into()
    }

    fn error(kind: &'static str, cause: &'static str) -> Term {
        let fields = [("__struct__", "Elixir.Beamline.Error"), ("kind", kind), ("cause", cause)];
        Term::map(fields.map(|(key, value)| (Term::atom(key), Term::atom(value))))
    }

    #[test]
    fn reads_the_failures_of_elixir_calls() {
        let entity = |kind| Term::from((atom("entity"), atom(kind), "text"));
        let of_a_server = Term::from((atom("timeout"), Term::from((atom("m"), atom("call"), Term::nil()))));
        let rescued = [("__struct__", Term::atom("Elixir.ErlangError")), ("original", entity("overloaded"))];
        for (reason, expected) in [
            (Term::map(rescued.map(|(key, value)| (Term::atom(key), value))), Some(FaultCause::Overloaded)),
            (error("overloaded", "nil"), Some(FaultCause::Overloaded)),
            (error("fault", "timeout"), Some(FaultCause::Timeout)),
            (error("fault", "nil"), None),
            (error("not_understood", "nil"), None),
            (exit(atom("timeout")), Some(FaultCause::Timeout)),
            (exit(exit(atom("no_replica"))), Some(FaultCause::Unavailable)),
            (exit((atom("program_down"), 1)), Some(FaultCause::Unavailable)),
            (exit((atom("replica_down"), atom("a@h"))), None),
            (entity("start_failed"), Some(FaultCause::Unavailable)),
            (entity("exited"), None),
            (of_a_server, None),
            (Term::atom("timeout"), None),
        ] {
            assert_eq!(FaultCause::of_exception(&reason, &Term::nil()), expected, "{reason}");
        }
    }

    #[test]
    fn mark_replaces_that_of_an_inner_function() {
        let frame = Term::from((atom("m"), atom("f"), 0, Term::list([Term::from((atom("line"), 7))])));
        let inner = FaultCause::Timeout.mark(&frame, Some(("m", "f"))).unwrap();
        assert_eq!(
            inner.to_string(),
            "{:m, :f, 0, [line: 7, beamline_cause: :timeout, beamline_idempotent: {:m, :f}]}"
        );
        let outer = FaultCause::Overloaded.mark(&inner, None).unwrap();
        assert_eq!(outer.to_string(), "{:m, :f, 0, [line: 7, beamline_cause: :overloaded]}");
        assert_eq!(FaultCause::of_exception(&Term::nil(), &Term::list([outer])), Some(FaultCause::Overloaded));
    }
}
