//! Runs code that blocks on Tokio's blocking pool.
//!
//! A separate task is not enough for such code. On a quiet runtime, the worker that read a request also runs the task
//! that it spawns, and the other workers stay asleep. While that worker blocks, no thread polls the sockets or timers.

use std::any::Any;
use std::sync::{Arc, LazyLock, Weak};
use std::task::{Context, Poll, Wake, Waker};

use tokio::sync::{Notify, oneshot};
use tokio::task::JoinSet;
use tracing::Span;

use super::{CallFuture, MethodName, Raise, method_name};
use crate::process::CaughtPanic;

/// A value that follows a call to the thread that runs it.
pub type CallContext = Arc<dyn Any + Send + Sync>;

/// With this many jobs, half of Tokio's default pool, any thread counts as one that other calls need.
const MANY_JOBS: usize = 256;

/// Each job on the pool holds a clone.
static JOBS: LazyLock<Arc<()>> = LazyLock::new(Arc::default);

tokio::task_local! {
    /// Held by each thread of the current call that keeps other calls from running, even after the call is cancelled.
    pub static THREAD_GUARD: Option<Arc<oneshot::Sender<()>>>;
    /// What the service or port that started the current call knows about it.
    pub static CALL_CONTEXT: Option<CallContext>;
    /// The current call's place within its concurrency limit.
    pub(super) static PERMIT: CallContext;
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

/// Returns whether any node of this program has work on the pool.
pub(crate) fn has_blocking_jobs() -> bool {
    Arc::strong_count(&JOBS) > 1
}

/// Runs `work` in the caller's span, and passes on its panic. Dropping the future cancels work that has not started.
pub(super) async fn run<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> Result<T, Raise> {
    let mut task = JoinSet::new();
    let span = Span::current();
    let method = MethodName::current();
    let work = move || method_name::CURRENT.sync_scope(method, work);
    let waiter = Arc::new(());
    let weak = Arc::downgrade(&waiter);
    let context = CALL_CONTEXT.try_with(Option::clone).unwrap_or_default();
    let permit = PERMIT.try_with(Arc::clone).ok();
    let job = Arc::clone(&JOBS);
    let is_scarce = permit.is_some() || Arc::strong_count(&job) > MANY_JOBS;
    let guard = is_scarce.then(|| THREAD_GUARD.try_with(Option::clone));
    task.spawn_blocking(move || {
        // A cancelled call still occupies this thread, so it keeps its permit.
        let _held = (permit, job, guard);
        CALL_CONTEXT.sync_scope(context, || WAITER.sync_scope(weak, || CaughtPanic::catch(|| span.in_scope(work))))
    });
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
        let poll = run(move || (call.as_mut().poll(&mut Context::from_waker(&waker)), call));
        // The call's real permit is inside its future.
        match PERMIT.scope(Arc::new(()), poll).await? {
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
