//! The error of a call to a service.

use std::error::Error;
use std::fmt;
use std::time::Duration;

use beamline_node::internal::{FaultCause, TooLarge};
use beamline_node::{CallError, CallFailure, FailureKind, NodeName, PgError, Raise};
use beamline_term::{Atom, Term, atom, serde};

/// The error returned when a call to a service fails, after any retries.
///
/// [`failure_kind`](CallFailure::failure_kind) says why. It is `Fault` if the function raised, threw or exited, if a stream's function
/// returned `{:error, reason}`, or if the items that you stream to a method fail.
///
/// In an exported function, `?` passes an exception on unchanged, and turns any other failure into a `RuntimeError`.
#[derive(Debug)]
pub struct ServiceError(Box<Failure>);

impl fmt::Display for ServiceError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(&self.0, f)
    }
}

impl Error for ServiceError {
    fn source(&self) -> Option<&(dyn Error + 'static)> {
        self.0.source().or_else(|| FaultCause::of_call(self).map(FaultCause::as_source))
    }
}

/// The details of an error. `callee` is the function, as in `Pricing.quote/1`.
#[derive(Debug, thiserror::Error)]
pub(super) enum Failure {
    #[error(
        "cannot call {callee}: no replica was available within {after:?}; check that a connected node serves the module"
    )]
    NoReplica { callee: String, after: Duration },
    #[error("cannot call {callee}: the replica on {node} has left")]
    Left { callee: String, node: NodeName },
    #[error("cannot call {callee}: this node has stopped")]
    Stopped { callee: String },
    #[error("cannot look for the replicas of {callee}")]
    Scope { callee: String, source: PgError },
    #[error("{callee} on {node} is overloaded, so the call did not run; retry later")]
    Overloaded { callee: String, node: NodeName },
    #[error("{}", exception.to_call_error(callee, node))]
    NotUnderstood { callee: String, node: NodeName, exception: Exception },
    #[error("cannot encode the arguments of {function}")]
    Arguments { function: String, source: serde::Error },
    #[error("cannot call {function}: the arguments exceed 512 MiB")]
    TooLarge { function: String },
    #[error("cannot call {callee}: {node} dropped the request, because {too_large}")]
    OversizedRequest { callee: String, node: NodeName, too_large: TooLarge },
    #[error("cannot receive the reply from {callee} on {node}: {too_large}")]
    OversizedReply { callee: String, node: NodeName, too_large: TooLarge },
    #[error("cannot call {function}: its name exceeds the 255 characters of an atom")]
    LongName { function: String },
    #[error("cannot send a request for {module}.{function} to the service {service}")]
    OtherModule { module: &'static str, function: &'static str, service: &'static str },
    #[error("no reply from {callee} on {node} within {after:?}")]
    Timeout { callee: String, node: NodeName, after: Duration },
    #[error("the replica on {node} was lost during the call to {callee}")]
    ReplicaDown { callee: String, node: NodeName },
    #[error("this node stopped during the call to {callee}")]
    Interrupted { callee: String },
    #[error("{}", exception.to_call_error(callee, node))]
    Raised { callee: String, node: NodeName, exception: Exception, is_idempotent: bool },
    #[error("cannot send the next item to {callee}")]
    Source { callee: String, source: Box<dyn Error + Send + Sync> },
    #[error("cannot send a stream of items to all replicas of {callee}")]
    SharedSource { callee: String },
    #[error("cannot decode the reply from {callee} on {node}")]
    InvalidReply { callee: String, node: NodeName, source: serde::Error },
}

/// `{Class, Reason, Stack}`.
#[derive(Debug, ::serde::Deserialize)]
pub(super) struct Exception(Atom, Term, Term);

impl Exception {
    pub(super) fn error(reason: Term) -> Exception {
        Exception(atom("error"), reason, Term::nil())
    }

    pub(super) fn too_large(&self) -> Option<TooLarge> {
        TooLarge::from_reason(&self.1)
    }

    fn to_call_error(&self, callee: &str, node: &NodeName) -> CallError {
        let Exception(class, reason, stack) = self;
        let node = node.clone();
        let error = match class.as_str() {
            "throw" => CallError::thrown(node, reason.clone()),
            "exit" => CallError::exited(node, reason.clone()),
            _ => CallError::raised(node, reason.clone(), stack.clone()),
        };
        error.with_callee(callee.to_owned())
    }
}

impl ServiceError {
    /// Returns whether a replica could still run the call without harm. The client has already tried the replicas that
    /// it knows, so wait before you retry.
    pub fn is_safe_to_retry(&self) -> bool {
        CallFailure::is_safe_to_retry(self)
    }

    /// Returns the exception, if the function raised, threw or exited.
    pub fn raised(&self) -> Option<Raise> {
        match &*self.0 {
            Failure::Raised { callee, node, exception, .. } => {
                Some(Raise::from(exception.to_call_error(callee, node)).with_cause_of(self))
            }
            _ => None,
        }
    }
}

impl CallFailure for ServiceError {
    fn failure_kind(&self) -> FailureKind {
        match &*self.0 {
            Failure::NoReplica { .. } | Failure::Left { .. } | Failure::Stopped { .. } | Failure::Scope { .. } => {
                FailureKind::Unavailable
            }
            Failure::Overloaded { .. } => FailureKind::Overloaded,
            Failure::NotUnderstood { .. } => FailureKind::NotUnderstood,
            Failure::Arguments { .. }
            | Failure::TooLarge { .. }
            | Failure::OversizedRequest { .. }
            | Failure::LongName { .. }
            | Failure::SharedSource { .. }
            | Failure::OtherModule { .. } => FailureKind::InvalidRequest,
            Failure::Timeout { .. } => FailureKind::Timeout,
            Failure::ReplicaDown { .. } | Failure::Interrupted { .. } => FailureKind::NodeDown,
            Failure::Raised { .. } | Failure::Source { .. } => FailureKind::Fault,
            Failure::InvalidReply { .. } | Failure::OversizedReply { .. } => FailureKind::InvalidReply,
        }
    }

    fn failure_cause(&self) -> Option<FailureKind> {
        let Failure::Raised { exception: Exception(_, reason, stack), .. } = &*self.0 else { return None };
        FaultCause::of_exception(reason, stack).map(FaultCause::kind)
    }

    fn is_idempotent_fault(&self) -> bool {
        matches!(*self.0, Failure::Raised { is_idempotent: true, .. })
    }
}

impl From<Failure> for ServiceError {
    fn from(failure: Failure) -> ServiceError {
        ServiceError(Box::new(failure))
    }
}

impl From<ServiceError> for Raise {
    fn from(error: ServiceError) -> Raise {
        error.raised().unwrap_or_else(|| Raise::from_error(error))
    }
}
