//! The name of the running method, for its log lines.
//!
//! A span would cost each call an allocation and the subscriber's locks, and would appear in traces.

use std::fmt;

use tokio::task::futures::TaskLocalFuture;

tokio::task_local! {
    pub(super) static CURRENT: Option<MethodName>;
}

/// A method of a service or an entity, or a job.
#[derive(Clone, Copy, Debug)]
pub struct MethodName {
    owner: &'static str,
    method: &'static str,
}

impl MethodName {
    /// Names a method. `owner` is the name of its service or the kind of its entity.
    #[inline]
    pub fn new(owner: &'static str, method: &'static str) -> MethodName {
        MethodName { owner, method }
    }

    /// Returns the method that this thread is running.
    pub fn current() -> Option<MethodName> {
        CURRENT.try_with(|name| *name).ok()?
    }

    /// Makes this the current method during each poll of `future`.
    pub fn scope<F: Future>(self, future: F) -> TaskLocalFuture<Option<MethodName>, F> {
        CURRENT.scope(Some(self), future)
    }
}

impl fmt::Display for MethodName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}", self.owner, self.method)
    }
}
