//! Holds back the calls and messages of one future, such as a stored entity's method whose state is not committed yet.
//!
//! Everything that sends on behalf of its caller waits here first. Outside such a future, that only reads a task-local.

use std::future::poll_fn;
use std::sync::{Arc, Mutex, PoisonError};
use std::task::{Context, Poll, Waker};

tokio::task_local! {
    static GATE: Gate;
}

/// A gate that opens once. While it is closed, it has the wakers of what waits for it.
#[derive(Clone)]
pub struct Gate(Arc<Mutex<Option<Vec<Waker>>>>);

impl Gate {
    /// Creates a closed gate.
    pub fn closed() -> Gate {
        Gate(Arc::new(Mutex::new(Some(Vec::new()))))
    }

    /// Runs a future behind this gate.
    pub fn scope<F: Future>(&self, future: F) -> impl Future<Output = F::Output> + use<F> {
        GATE.scope(self.clone(), future)
    }

    /// Lets everything pass from now on.
    pub fn open(&self) {
        let wakers = self.0.lock().unwrap_or_else(PoisonError::into_inner).take();
        for waker in wakers.into_iter().flatten() {
            waker.wake();
        }
    }

    fn poll(&self, context: &Context<'_>) -> Poll<()> {
        let mut wakers = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let Some(wakers) = &mut *wakers else { return Poll::Ready(()) };
        if !wakers.last().is_some_and(|last| last.will_wake(context.waker())) {
            wakers.push(context.waker().clone());
        }
        Poll::Pending
    }
}

/// Polls the gate of the running future, if it has one.
#[inline]
pub fn poll_opened(context: &Context<'_>) -> Poll<()> {
    GATE.try_with(|gate| gate.poll(context)).unwrap_or(Poll::Ready(()))
}

/// Waits for the gate of the running future, if it has one.
pub fn opened() -> impl Future<Output = ()> + Send {
    poll_fn(|context| poll_opened(context))
}
