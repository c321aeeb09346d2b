//! Runs a job's code where it cannot hold up the runtime's other tasks, such as the renewal of the lease.

use std::future::poll_fn;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll};
use std::time::Duration;

use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use tokio::runtime::{Handle, RuntimeFlavor};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, oneshot};
use tokio::task::block_in_place;
use tokio::time::{Instant, sleep_until, timeout};

use crate::lock;
use crate::protocol::jobs::Report;

/// A shorter step needs no rest after it, because Tokio looks for I/O after some dozens of polls.
const SHORT_STEP: Duration = Duration::from_millis(1);
const MAX_REST: Duration = Duration::from_millis(50);

/// Steps that take longer lose their turns. They may be waiting for the next job, or never end. The time grows with
/// the steps that still run, so that jobs which only compute do not gain ever more threads.
const LONG_STEP: Duration = Duration::from_millis(250);

/// How long a job that has ended waits for those in line. Reports that leave together share their reads and commits.
const GATHER_TIME: Duration = Duration::from_millis(20);

type Work = BoxFuture<'static, Report>;

/// Where the jobs of one method run.
pub(crate) enum Threads {
    /// Each has a thread until it ends.
    Blocking,
    /// They take turns on the runtime.
    Shared(Turns),
}

#[derive(Default)]
pub(crate) struct Turns {
    /// The next job in line holds this lock.
    permits: tokio::sync::Mutex<Option<Arc<Semaphore>>>,
    running_steps: AtomicUsize,
    /// With a single thread, no job runs before this.
    rest_until: Mutex<Option<Instant>>,
}

impl Threads {
    pub(crate) fn new(is_blocking: bool) -> Threads {
        if is_blocking { Threads::Blocking } else { Threads::Shared(Turns::default()) }
    }

    /// A hundred threads that compute would leave the runtime too little of the cores.
    pub(super) fn default_concurrency(&self) -> u32 {
        match self {
            Threads::Blocking => 10,
            Threads::Shared(_) => 100,
        }
    }

    /// Returns `None` if `work` exceeds its limit. That or dropping this future drops it, unless a thread has it.
    pub(super) async fn run(&self, work: Work, limit: Duration) -> Option<Report> {
        match self {
            Threads::Blocking => timeout(limit, run_on_thread(work)).await.ok(),
            Threads::Shared(turns) => turns.run(work, limit).await,
        }
    }
}

impl Turns {
    /// The waits for a turn do not count against the time.
    async fn run(&self, mut work: Work, mut time_left: Duration) -> Option<Report> {
        let runtime = Handle::current();
        loop {
            let turn = self.next_turn(&runtime).await;
            let started = Instant::now();
            self.running_steps.fetch_add(1, Relaxed);
            let step = poll_fn(|context| Poll::Ready(self.step(&runtime, &mut work, context))).await;
            self.running_steps.fetch_sub(1, Relaxed);
            drop(turn);
            if let Poll::Ready(report) = step {
                let _ = timeout(GATHER_TIME, self.permits.lock()).await;
                return Some(report);
            }
            let wait = time_left.checked_sub(started.elapsed()).filter(|wait| !wait.is_zero())?;
            let _ = timeout(wait, next_poll()).await;
            time_left = time_left.saturating_sub(started.elapsed());
        }
    }

    async fn next_turn(&self, runtime: &Handle) -> OwnedSemaphorePermit {
        let mut permits = self.permits.lock().await;
        let turn = loop {
            let count = runtime.metrics().num_workers().max(2) - 1;
            let current = permits.get_or_insert_with(|| Arc::new(Semaphore::new(count)));
            let rounds = (self.running_steps.load(Relaxed) / count).max(1);
            match timeout(LONG_STEP * rounds as u32, Arc::clone(current).acquire_owned()).await {
                Ok(Ok(turn)) => break turn,
                _ => *permits = None,
            }
        };
        let rest_until = lock(&self.rest_until).take();
        if let Some(time) = rest_until {
            sleep_until(time).await;
        }
        turn
    }

    fn step(&self, runtime: &Handle, work: &mut Work, context: &mut Context<'_>) -> Poll<Report> {
        if runtime.runtime_flavor() == RuntimeFlavor::MultiThread {
            // Leaving a worker free is not enough: there may be only one, and an idle one does not take over the I/O.
            // `block_on` restores the budget that makes a job yield while all that it awaits is ready.
            return block_in_place(|| runtime.block_on(async { work.poll_unpin(context) }));
        }
        let started = Instant::now();
        let step = work.poll_unpin(context);
        let time = started.elapsed();
        if time > SHORT_STEP {
            *lock(&self.rest_until) = Some(Instant::now() + MAX_REST.min(time / 2));
        }
        step
    }
}

/// Waits until something else wakes this task.
async fn next_poll() {
    let mut answer = Poll::Pending;
    poll_fn(|_| std::mem::replace(&mut answer, Poll::Ready(()))).await;
}

async fn run_on_thread(work: Work) -> Report {
    let (done, result) = oneshot::channel();
    let runtime = Handle::current();
    let is_alone = runtime.runtime_flavor() == RuntimeFlavor::CurrentThread;
    let run = move || {
        let _context = runtime.enter();
        let _ = done.send(work.now_or_never());
    };
    // Jobs must not fill Tokio's pool, or keep a drained program from ending. But a test's paused clock only waits for that pool.
    if is_alone {
        tokio::task::spawn_blocking(run);
    } else if let Err(error) = std::thread::Builder::new().name("beamline-job".to_owned()).spawn(run) {
        return Report::Fault(format!("cannot start its thread: {error}"), None);
    }
    result.await.ok().flatten().unwrap_or_else(|| Report::Fault("its thread has ended early".to_owned(), None))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn wait_for_a_turn_does_not_count_against_the_limit() {
        let turns = Turns::default();
        for (time, has_report) in [(LONG_STEP / 4, true), (LONG_STEP, false)] {
            let _other = turns.next_turn(&Handle::current()).await;
            let work = async move {
                tokio::time::sleep(time).await;
                Report::Interrupted
            };
            assert_eq!(turns.run(Box::pin(work), LONG_STEP / 2).await.is_some(), has_report);
        }
    }
}
