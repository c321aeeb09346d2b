//! Notices that the runtime is *saturated*: its workers make progress, but so many tasks are ready that each waits long for its turn.
//!
//! This is a part of the watcher in [`stalls`](super::stalls). While no worker sleeps, it keeps one probe on the runtime, which
//! waits for two turns. A stall or a pause holds up a single probe, so only several slow ones in a row count.

use std::sync::{Mutex, mpsc};
use std::time::{Duration, Instant};

use beamline_util::warning_limit::WarningLimit;
use beamline_util::{boxed, lock};
use tokio::runtime::Handle;
use tokio::task::yield_now;
use tracing::{info, warn};

use super::report::Saturation;

/// A probe is slow if one of its turns takes this long. A call takes several turns, so its caller then notices the wait.
const SLOW_TURN: Duration = Duration::from_millis(250);

/// The runtime is saturated once this many probes in a row have been slow, over at least this time.
const MIN_PROBES: u32 = 2;
const MIN_TIME: Duration = Duration::from_secs(2);

static CURRENT: Mutex<Option<Saturation>> = Mutex::new(None);

/// Returns the saturation of the watched runtime, while it lasts.
pub(super) fn current() -> Option<Saturation> {
    *lock(&CURRENT)
}

/// The probes of one watcher. It counts time in the watcher's ticks, so a pause of the process counts as one tick.
#[derive(Default)]
pub(super) struct Probes {
    running: Option<Probe>,
    streak: Streak,
    warnings: WarningLimit,
    has_warned: bool,
}

struct Probe {
    /// Gets the longer of its two waits.
    result: mpsc::Receiver<Duration>,
    age: Duration,
}

/// The slow probes since the last quick one.
#[derive(Default)]
struct Streak {
    probes: u32,
    time: Duration,
    last_wait: Duration,
}

impl Streak {
    fn add(&mut self, wait: Duration, age: Duration) {
        let wait = wait.min(age);
        *self = if wait < SLOW_TURN {
            Streak::default()
        } else {
            Streak { probes: self.probes.saturating_add(1), time: self.time + age, last_wait: wait }
        };
    }

    fn saturation(&self) -> Option<Saturation> {
        let saturation =
            Saturation { wait_ms: self.last_wait.as_millis() as u64, lasted_ms: self.time.as_millis() as u64 };
        (self.probes >= MIN_PROBES && self.time >= MIN_TIME).then_some(saturation)
    }
}

impl Probes {
    /// Collects the running probe and starts the next. Call it once per `tick`.
    pub(super) fn look(&mut self, runtime: &Handle, tick: Duration, is_any_worker_idle: bool) {
        if let Some(probe) = &mut self.running {
            probe.age += tick;
            match probe.result.try_recv() {
                Err(mpsc::TryRecvError::Empty) => return,
                // A runtime that has shut down drops the probe.
                result => self.streak.add(result.unwrap_or_default(), probe.age),
            }
        }
        if is_any_worker_idle {
            self.streak = Streak::default();
        }
        self.running = (!is_any_worker_idle).then(|| Probe::start(runtime));
        self.publish();
    }

    fn publish(&mut self) {
        let saturation = self.streak.saturation();
        *lock(&CURRENT) = saturation;
        match saturation {
            Some(_) if !self.has_warned && self.warnings.admit(Instant::now()).is_some() => {
                self.has_warned = true;
                warn!(
                    "this node is saturated: each task waits {:.1} s for a worker, so all calls are slow; give it less work or \
                     more cores, or move long computations to `spawn_blocking`",
                    self.streak.last_wait.as_secs_f64()
                );
            }
            None if self.has_warned => {
                self.has_warned = false;
                info!("this node is no longer saturated");
            }
            _ => {}
        }
    }
}

impl Drop for Probes {
    fn drop(&mut self) {
        *lock(&CURRENT) = None;
    }
}

impl Probe {
    /// Its first turn comes through the runtime's shared queue, and its second through a worker's own. Either can be the longer one.
    fn start(runtime: &Handle) -> Probe {
        let (result_tx, result) = mpsc::channel();
        let spawned = Instant::now();
        runtime.spawn(boxed(async move {
            let started = Instant::now();
            yield_now().await;
            let _ = result_tx.send(started.elapsed().max(started - spawned));
        }));
        Probe { result, age: Duration::ZERO }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the saturation after probes with these waits and ages, in milliseconds.
    fn after(probes: &[(u64, u64)]) -> Option<(u64, u64)> {
        let mut streak = Streak::default();
        for (wait, age) in probes {
            streak.add(Duration::from_millis(*wait), Duration::from_millis(*age));
        }
        streak.saturation().map(|saturation| (saturation.wait_ms, saturation.lasted_ms))
    }

    #[test]
    fn slow_probes_in_a_row_are_saturation() {
        assert_eq!(after(&[(900, 1000), (950, 1000)]), Some((950, 2000)));
        assert_eq!(after(&[(900, 1000), (950, 1000), (10, 250)]), None);
    }

    #[test]
    fn stall_pause_and_short_peak_are_no_saturation() {
        assert_eq!(after(&[(30_000, 30_000)]), None);
        assert_eq!(after(&[(30_000, 250), (30_000, 250)]), None);
        assert_eq!(after(&[(400, 500), (400, 500), (400, 500)]), None);
    }
}
