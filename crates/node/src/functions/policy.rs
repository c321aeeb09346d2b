//! What a module declares about a function: how many calls can run at once, and whether a call can be repeated.

use std::num::NonZero;
use std::sync::{Arc, LazyLock};
use std::thread::available_parallelism;

use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use super::blocking_pool::{PERMIT, call_deadline};
use super::waiting_calls::{TimedCall, WaitingCalls};
use super::{BlockingFunction, CallFuture, Module};
use crate::process::Mfa;

/// The number of CPU-bound calls that can wait for a core.
const CPU_QUEUE: usize = 1024;

/// The limit that all CPU-bound functions of the program share.
static CPU_LIMIT: LazyLock<ConcurrencyLimit> =
    LazyLock::new(|| ConcurrencyLimit::new(available_parallelism().map_or(1, NonZero::get), CPU_QUEUE));

/// The declarations about one function.
#[derive(Clone, Default)]
pub(super) struct Policy {
    pub(super) limit: Option<ConcurrencyLimit>,
    pub(super) is_idempotent: bool,
}

/// A limit on running calls, with a bounded queue in front of it. Clones share their counts.
#[derive(Clone)]
pub(super) struct ConcurrencyLimit {
    max_running: usize,
    max_queued: usize,
    running: Arc<Semaphore>,
    /// Counts the calls that are running or queued.
    admitted: Arc<Semaphore>,
    waiting: Arc<WaitingCalls>,
}

/// A call's place within its limit. A blocking call's thread holds it too.
struct Permit {
    /// This is dropped first, so that the rule knows how this call has ended when it decides about the next.
    timed: Option<TimedCall>,
    _places: [OwnedSemaphorePermit; 2],
}

impl ConcurrencyLimit {
    fn new(running: usize, queued: usize) -> ConcurrencyLimit {
        let max_running = running.clamp(1, Semaphore::MAX_PERMITS / 2);
        let max_queued = queued.min(Semaphore::MAX_PERMITS / 2);
        let running = Arc::new(Semaphore::new(max_running));
        let admitted = Arc::new(Semaphore::new(max_running + max_queued));
        ConcurrencyLimit { max_running, max_queued, running, admitted, waiting: WaitingCalls::new() }
    }

    /// Returns a call that waits for its turn, or `None` if the queue is full. The call can still be refused at its turn.
    pub(super) fn admit(&self, mfa: Mfa, call: CallFuture) -> Option<CallFuture> {
        let admitted = Arc::clone(&self.admitted).try_acquire_owned().ok()?;
        let running = Arc::clone(&self.running);
        let waiting = Arc::clone(&self.waiting);
        let slots = self.max_running;
        Some(Box::pin(async move {
            let deadline = if running.available_permits() == 0 { call_deadline() } else { None };
            let ticket = deadline.map(|deadline| waiting.join(mfa, deadline));
            let running = running.acquire_owned().await.expect("the semaphore is never closed");
            let timed = ticket.map(|ticket| ticket.start(|_| slots)).transpose()?.flatten();
            let permit = Arc::new(Permit { timed, _places: [admitted, running] });
            let outcome = PERMIT.scope(Arc::clone(&permit) as _, call).await;
            if let Some(timed) = &permit.timed {
                timed.finish();
            }
            outcome
        }))
    }

    /// Explains a refusal to the caller.
    pub(super) fn explain(&self) -> String {
        format!("the limit of {} running and {} queued calls is reached", self.max_running, self.max_queued)
    }
}

impl Module {
    /// Lets at most `running` calls of the most recently added function run at once, and `queued` more wait for their
    /// turn. If the module has no functions yet, all its functions share this limit. A `running` of zero counts as one.
    ///
    /// Further calls raise `:overloaded` without running, so they are [safe to retry](crate::CallError::is_safe_to_retry).
    /// So do waiting calls of a service or a port that cannot finish in time, once others have missed their deadlines.
    /// A [blocking](Module::blocking) call counts until its thread is done, even if it is cancelled.
    ///
    /// ```
    /// # use beamline::node::Module;
    /// let module = Module::new("Elixir.Files")
    ///     .blocking("read", |path: String| Ok(std::fs::read_to_string(path)?))
    ///     .limit(8, 100);
    /// ```
    pub fn limit(mut self, running: usize, queued: usize) -> Module {
        self.last_policy().limit = Some(ConcurrencyLimit::new(running, queued));
        self
    }

    /// Adds a function that computes for long. It is like [`blocking`](Module::blocking), but all such functions of the
    /// program together run one call per core, and queue up to 1024 more. [`limit`](Module::limit) replaces that limit
    /// for one function.
    ///
    /// ```
    /// # use beamline::node::Module;
    /// let module = Module::new("Elixir.Numbers")
    ///     .cpu_bound("divisors", |number: u64| Ok((1..=number).filter(|n| number % n == 0).count()));
    /// ```
    pub fn cpu_bound<Arguments, F: BlockingFunction<Arguments>>(self, name: &'static str, function: F) -> Module {
        let mut module = self.blocking(name, function);
        module.last_policy().limit = Some(CPU_LIMIT.clone());
        module
    }

    /// Marks the most recently added function as safe to repeat, or the whole module if it has no functions yet.
    ///
    /// If the replica of a service fails or freezes during such a call, the client sends the call to another replica.
    /// The call can then run twice, even at the same time. A call to a single node is never repeated.
    pub fn idempotent(mut self) -> Module {
        self.last_policy().is_idempotent = true;
        self
    }

    fn last_policy(&mut self) -> &mut Policy {
        match self.last.and_then(|name| self.functions.get_mut(&name)) {
            Some(entry) => &mut entry.policy,
            None => &mut self.policy,
        }
    }
}
