//! Listens for SIGTERM and Ctrl-C, and ends a program that does not exit after them.
//!
//! It has its own thread and runtime, because the program's runtime may be blocked. Tokio also waits for all blocking
//! work when `main` returns.

use std::future::pending;
use std::sync::{Arc, mpsc};
use std::thread;
use std::time::{Duration, Instant};

use beamline_util::boxed;
use beamline_util::signal::shutdown_signal;
use tokio::runtime::Builder;
use tokio::sync::{oneshot, watch};
use tokio::time::{sleep, timeout};
use tracing::warn;

use crate::activity::watch_threads;
use crate::functions::blocking_jobs;

/// How long a program gets to exit by itself, after a second signal or the drain's limit.
const EXIT_TIME: Duration = Duration::from_secs(1);

/// How long the last log line can take. Standard error may be a full pipe.
const LOG_TIME: Duration = Duration::from_millis(100);

/// The signals that have arrived.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Signals {
    None,
    First(Instant),
    Second,
}

/// What the watchdog knows about the program.
#[derive(Clone, Copy, Debug)]
struct Program {
    limit: Duration,
    has_drained: bool,
    /// Whether the program has moved on to the code after its drain, which the limit does not cover.
    is_released: bool,
}

/// A handle to the watchdog's thread. Dropping all clones releases the program.
#[derive(Clone, Debug)]
pub struct Watchdog {
    signals: watch::Receiver<Signals>,
    program: watch::Sender<Program>,
    /// Keeps the thread running that looks for stalls. That is another one, because its log lines can block.
    _stalls: Arc<()>,
}

impl Watchdog {
    /// Listens from now on, for a drain that takes at most `limit`. Call it inside the program's runtime.
    pub fn start(limit: Duration) -> Watchdog {
        let (signals_tx, signals) = watch::channel(Signals::None);
        let (program, program_rx) = watch::channel(Program { limit, has_drained: false, is_released: false });
        let (mut runtime_tx, runtime_rx) = oneshot::channel::<()>();
        // The runtime drops this task when it begins to shut down.
        tokio::spawn(boxed(async move { runtime_tx.closed().await }));
        let (listening_tx, listening) = mpsc::channel::<()>();
        let run = move || {
            let Ok(runtime) = Builder::new_current_thread().enable_all().build() else { return };
            runtime.block_on(async {
                let first = shutdown_signal();
                drop(listening_tx);
                guard(first, signals_tx, program_rx, runtime_rx).await;
            });
        };
        // If the thread cannot start, the signals keep their default effect.
        let _ = thread::Builder::new().name("beamline-watchdog".to_owned()).spawn(run);
        let _ = listening.recv();
        let stalls = Arc::new(());
        watch_threads(Arc::downgrade(&stalls));
        Watchdog { signals, program, _stalls: stalls }
    }

    pub(crate) async fn first_signal(&self) {
        self.wait_for(|signals| *signals != Signals::None).await;
    }

    pub(crate) async fn second_signal(&self) {
        self.wait_for(|signals| *signals == Signals::Second).await;
    }

    async fn wait_for(&self, condition: impl FnMut(&Signals) -> bool) {
        let is_listening = self.signals.clone().wait_for(condition).await.is_ok();
        if !is_listening {
            pending().await
        }
    }

    pub(crate) fn set_limit(&self, limit: Duration) {
        self.program.send_modify(|program| program.limit = limit);
    }

    /// Returns the limit for a drain that starts now. It is shorter if the program was blocked when the signal arrived.
    pub(crate) fn time_left(&self) -> Duration {
        let limit = self.program.borrow().limit;
        match *self.signals.borrow() {
            Signals::None => limit,
            // `EXIT_TIME` covers the fraction.
            Signals::First(time) => limit.saturating_sub(Duration::from_secs(time.elapsed().as_secs())),
            Signals::Second => Duration::ZERO,
        }
    }

    /// Records that the node has stopped, so that a forced exit counts as a success.
    pub(crate) fn drained(&self) {
        self.program.send_modify(|program| program.has_drained = true);
    }

    /// Lets the program's own code run beyond the limit.
    pub(crate) fn release(&self) {
        self.program.send_modify(|program| program.is_released = true);
    }

    /// Lets a program whose node has stopped without a signal exit, although blocking calls are still running.
    pub fn abandon_blocking_calls(&self) {
        if *self.signals.borrow() == Signals::None && blocking_jobs() > 0 {
            let guard = ExitIfBlocked;
            tokio::spawn(boxed(async move {
                let _guard = guard;
                pending::<()>().await
            }));
        }
    }
}

async fn guard(
    first: impl Future<Output = ()>,
    signals: watch::Sender<Signals>,
    mut program: watch::Receiver<Program>,
    runtime_ended: oneshot::Receiver<()>,
) {
    tokio::select! {
        biased;
        () = first => {}
        _ = program.wait_for(|program| program.is_released) => return,
    }
    let second = shutdown_signal();
    let signalled = Instant::now();
    signals.send_replace(Signals::First(signalled));
    tokio::select! {
        () = second => {
            signals.send_replace(Signals::Second);
            sleep(EXIT_TIME).await;
        }
        () = deadline(signalled, program.clone(), runtime_ended) => {}
    }
    let has_drained = program.borrow().has_drained;
    exit(if has_drained { 0 } else { 1 })
}

/// Completes when the limit has passed, but not while a released program runs its own code.
async fn deadline(signalled: Instant, mut program: watch::Receiver<Program>, runtime_ended: oneshot::Receiver<()>) {
    let time_left = |limit: Duration| limit.saturating_add(EXIT_TIME).saturating_sub(signalled.elapsed());
    loop {
        let Program { limit, is_released, .. } = *program.borrow_and_update();
        if is_released {
            break;
        }
        match timeout(time_left(limit), program.changed()).await {
            Ok(Ok(())) => {}
            Ok(Err(_)) => break,
            Err(_) => return,
        }
    }
    let _ = runtime_ended.await;
    let limit = program.borrow().limit;
    sleep(time_left(limit).max(EXIT_TIME)).await;
}

/// Ends the program if blocking calls keep the runtime that drops this from shutting down.
struct ExitIfBlocked;

impl Drop for ExitIfBlocked {
    fn drop(&mut self) {
        let _ = thread::Builder::new().spawn(|| {
            thread::sleep(EXIT_TIME);
            if blocking_jobs() > 0 {
                exit(1)
            }
        });
    }
}

fn exit(status: i32) -> ! {
    let _ = thread::Builder::new().spawn(|| warn!("exiting without waiting for the code that is still running"));
    thread::sleep(LOG_TIME);
    std::process::exit(status)
}
