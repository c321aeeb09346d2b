//! The name of the running method, for its log lines, its counts and its thread's beacon.
//!
//! A span would cost each call an allocation and the subscriber's locks, and would appear in traces.

use std::cell::Cell;
use std::fmt;
use std::pin::Pin;
use std::sync::atomic::Ordering::Relaxed;
use std::task::{Context, Poll};

use super::beacon::{self, Mark, Place};
use super::lock;
use super::methods::{self, Count};
use crate::call_failure::FailureKind;
use crate::process::last_panic_line;

thread_local! {
    static CURRENT: Cell<Option<MethodName>> = const { Cell::new(None) };
}

/// A method of a service or an entity, or a job.
#[derive(Clone, Copy, Debug)]
pub struct MethodName {
    owner: &'static str,
    method: &'static str,
}

/// The number under which a method is counted. The default stands for no method.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct MethodId(pub u16);

/// A method whose number has been looked up, and where it runs.
#[derive(Clone, Copy)]
pub(crate) struct Method {
    name: MethodName,
    id: MethodId,
    place: Place,
    entity: u64,
}

impl MethodName {
    /// Names a method. `owner` is the name of its service or the kind of its entity.
    #[inline]
    pub fn new(owner: &'static str, method: &'static str) -> MethodName {
        MethodName { owner, method }
    }

    /// Returns the method that this thread is running.
    pub fn current() -> Option<MethodName> {
        CURRENT.get()
    }

    /// Returns the name of its service or its kind, and its own.
    pub fn parts(self) -> (&'static str, &'static str) {
        (self.owner, self.method)
    }

    /// Returns its number.
    #[inline]
    pub fn id(self) -> MethodId {
        MethodId(methods::number(self.owner, self.method))
    }

    /// Makes this the current method during each poll of an entity's `future`. `begin` gets its number, and returns the token by
    /// which a [`Reporter`](super::Reporter) finds the entity.
    #[inline]
    pub fn scope<F: Future>(self, begin: impl FnOnce(MethodId) -> u64, future: F) -> Scoped<F> {
        let method = Method::new(self, Place::Worker);
        Scoped { method: Method { entity: begin(method.id), ..method }, future }
    }

    /// Does the same for a job, which has threads of its own.
    pub fn scope_job<F: Future>(self, future: F) -> Scoped<F> {
        let method = Method::new(self, Place::Own);
        if let Some(record) = methods::record(method.id.0) {
            record.is_job.store(true, Relaxed);
        }
        Scoped { method, future }
    }
}

impl MethodId {
    /// Counts one call.
    #[inline]
    pub fn count(self, count: Count) {
        if let Some(record) = methods::record(self.0) {
            record.add(count, 1);
        }
    }

    /// Returns the method's name without its owner.
    pub fn method(self) -> Option<&'static str> {
        methods::record(self.0).map(|record| record.method)
    }
}

impl Method {
    #[inline]
    pub(crate) fn new(name: MethodName, place: Place) -> Method {
        Method { name, id: name.id(), place, entity: 0 }
    }

    /// Returns a method that names its log lines, but is not counted.
    pub(crate) fn uncounted(name: MethodName) -> Method {
        Method { name, id: MethodId::default(), place: Place::Worker, entity: 0 }
    }

    pub(crate) fn id(self) -> MethodId {
        self.id
    }

    /// Runs a part of a call on this thread of the blocking pool. A plain function has no name.
    pub(crate) fn on_pool<T>(name: Option<MethodName>, work: impl FnOnce() -> T) -> T {
        let id = name.map(MethodName::id).unwrap_or_default();
        let _entered = Entered { name: CURRENT.replace(name), mark: beacon::show(id.0, 0, Place::BlockingPool) };
        work()
    }

    /// Runs one poll of a call, and counts the call if it returns or panics.
    #[inline]
    pub(crate) fn poll<T>(self, poll: impl FnOnce() -> Poll<T>) -> Poll<T> {
        let unwinding = Unwinding(self.id);
        let entered =
            Entered { name: CURRENT.replace(Some(self.name)), mark: beacon::show(self.id.0, self.entity, self.place) };
        let polled = poll();
        drop(entered);
        std::mem::forget(unwinding);
        if polled.is_ready() {
            self.id.count(Count::Ended);
        }
        polled
    }
}

/// Holds what the thread was running before.
struct Entered {
    name: Option<MethodName>,
    mark: Option<Mark>,
}

impl Drop for Entered {
    #[inline]
    fn drop(&mut self) {
        CURRENT.set(self.name);
        if let Some(mark) = self.mark {
            beacon::restore(mark);
        }
    }
}

/// It is only dropped by a panic.
struct Unwinding(MethodId);

impl Drop for Unwinding {
    #[cold]
    fn drop(&mut self) {
        let Some(record) = methods::record(self.0.0) else { return };
        record.add(Count::Ended, 1);
        record.add(Count::Panics, 1);
        *lock(&record.panicked_at) = last_panic_line().map(|(file, line)| format!("{file}:{line}"));
    }
}

pin_project_lite::pin_project! {
    /// The call of a method.
    pub struct Scoped<F> {
        method: Method,
        #[pin]
        future: F,
    }
}

impl<F: Future> Future for Scoped<F> {
    type Output = F::Output;

    #[inline]
    fn poll(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<F::Output> {
        let this = self.project();
        this.method.poll(|| this.future.poll(context))
    }
}

/// Records that a call from this thread has failed, so that the running method can be told from the one that makes it fail.
#[cold]
pub fn record_failed_call(callee: MethodName, failure: FailureKind) {
    let callee = callee.id();
    if failure == FailureKind::Unavailable {
        callee.count(Count::Unavailable);
    }
    if let Some(caller) = MethodName::current().and_then(|name| methods::record(name.id().0)) {
        caller.add(Count::FailedCalls, 1);
        caller.failed_callee.store(callee.0, Relaxed);
    }
}

impl fmt::Display for MethodName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}", self.owner, self.method)
    }
}
