//! What a module declares about a function: how many calls can run at once, and whether a call can be repeated.

use std::num::NonZero;
use std::sync::{Arc, LazyLock};
use std::thread::available_parallelism;

use tokio::sync::Semaphore;

use super::blocking_pool::PERMIT;
use super::{BlockingFunction, CallFuture, Module};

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
}

impl ConcurrencyLimit {
    fn new(running: usize, queued: usize) -> ConcurrencyLimit {
        let max_running = running.clamp(1, Semaphore::MAX_PERMITS / 2);
        let max_queued = queued.min(Semaphore::MAX_PERMITS / 2);
        let running = Arc::new(Semaphore::new(max_running));
        let admitted = Arc::new(Semaphore::new(max_running + max_queued));
        ConcurrencyLimit { max_running, max_queued, running, admitted }
    }

    /// Returns a call that waits for its turn, or `None` if the queue is full.
    pub(super) fn admit(&self, call: CallFuture) -> Option<CallFuture> {
        let admitted = Arc::clone(&self.admitted).try_acquire_owned().ok()?;
        let running = Arc::clone(&self.running);
        Some(Box::pin(async move {
            let running = running.acquire_owned().await;
            PERMIT.scope(Arc::new((admitted, running)), call).await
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
