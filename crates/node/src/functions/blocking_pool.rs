//! Runs code that blocks on Tokio's blocking pool.
//!
//! A separate task is not enough for such code. On a quiet runtime, the worker that read a request also runs the task
//! that it spawns, and the other workers stay asleep. While that worker blocks, no thread polls the sockets or timers.

use std::sync::{Arc, Weak};
use std::task::{Context, Poll, Wake, Waker};

use tokio::sync::Notify;
use tokio::task::JoinSet;
use tracing::Span;

use super::{CallFuture, Raise};
use crate::process::CaughtPanic;

tokio::task_local! {
    /// Alive while a caller waits for the work on this thread.
    static WAITER: Weak<()>;
}

/// Returns whether the call that runs on this thread was cancelled, because its caller timed out or exited.
///
/// A thread cannot be interrupted, so a long function that is exported with `Module::blocking` should check this and
/// return early. An async function needs no check: it is dropped at its next `.await`.
pub fn is_cancelled() -> bool {
    WAITER.try_with(|waiter| waiter.strong_count() == 0).unwrap_or(false)
}

/// Runs `work` in the caller's span, and passes on its panic. Dropping the future cancels work that has not started.
pub(super) async fn run<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> Result<T, Raise> {
    let mut task = JoinSet::new();
    let span = Span::current();
    let waiter = Arc::new(());
    let weak = Arc::downgrade(&waiter);
    task.spawn_blocking(move || WAITER.sync_scope(weak, || CaughtPanic::catch(|| span.in_scope(work))));
    match task.join_next().await {
        Some(Ok(Ok(value))) => Ok(value),
        Some(Ok(Err(panic))) => panic.resume(),
        _ => Err(Raise::exit("shutdown")),
    }
}

/// Runs each poll of a call on the pool. The call holds no thread while it waits.
pub(super) async fn drive(mut call: CallFuture) -> Result<Vec<u8>, Raise> {
    let wakeup = Arc::new(Wakeup(Notify::new()));
    loop {
        let waker = Waker::from(Arc::clone(&wakeup));
        match run(move || (call.as_mut().poll(&mut Context::from_waker(&waker)), call)).await? {
            (Poll::Ready(outcome), _) => return outcome,
            (Poll::Pending, pending) => call = pending,
        }
        wakeup.0.notified().await;
    }
}

/// A waker that remembers a wake-up that arrives during a poll.
struct Wakeup(Notify);

impl Wake for Wakeup {
    fn wake(self: Arc<Self>) {
        self.0.notify_one();
    }
}
