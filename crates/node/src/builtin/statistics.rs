//! `erlang:statistics/1`: the node's activity since it started.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use beamline_term::{Atom, Term, atom};

use super::badarg;
use crate::functions::Raise;
use crate::process::Processes;

/// The values returned by the previous call, in milliseconds.
#[derive(Debug, Default)]
pub(super) struct Clocks {
    wall: AtomicU64,
    busy: AtomicU64,
}

impl Clocks {
    /// Implements `statistics(Item)`.
    pub(super) fn item(&self, processes: &Processes, item: &Atom) -> Result<Term, Raise> {
        Ok(match item.as_str() {
            "io" => io(processes),
            "run_queue" | "total_run_queue_lengths" | "total_run_queue_lengths_all" => run_queue(processes).into(),
            "wall_clock" => since_last(&self.wall, uptime(processes)),
            "runtime" => since_last(&self.busy, busy(processes).iter().sum()),
            "scheduler_wall_time" | "scheduler_wall_time_all" => scheduler_wall_time(processes),
            _ => return Err(badarg()),
        })
    }
}

/// Returns `{Total, SinceLast}` in milliseconds.
fn since_last(last: &AtomicU64, now: Duration) -> Term {
    let now = now.as_millis() as u64;
    (now, now.saturating_sub(last.swap(now, Ordering::Relaxed))).into()
}

pub(super) fn uptime(processes: &Processes) -> Duration {
    processes.context().started().elapsed()
}

/// Returns the number of tasks in the runtime's global queue. The runtime does not report per-worker queues.
pub(super) fn run_queue(processes: &Processes) -> usize {
    processes.context().runtime().metrics().global_queue_depth()
}

/// Returns the bytes read and written on all connections, including closed ones.
pub(super) fn io_bytes(processes: &Processes) -> (u64, u64) {
    let past = processes.context().metrics().closed_bytes();
    processes.connections().all().iter().fold(past, |(read, written), connection| {
        let metrics = &connection.metrics;
        (read + metrics.read.total().bytes, written + metrics.written.total().bytes)
    })
}

/// Returns `{{input, Bytes}, {output, Bytes}}`.
pub(super) fn io(processes: &Processes) -> Term {
    let (read, written) = io_bytes(processes);
    ((atom("input"), read), (atom("output"), written)).into()
}

/// Returns how long each runtime worker has been busy.
fn busy(processes: &Processes) -> Vec<Duration> {
    let metrics = processes.context().runtime().metrics();
    #[cfg(target_has_atomic = "64")]
    return (0..metrics.num_workers()).map(|worker| metrics.worker_total_busy_duration(worker)).collect();
    #[cfg(not(target_has_atomic = "64"))]
    return vec![Duration::ZERO; metrics.num_workers()];
}

/// Returns `[{Worker, BusyTime, TotalTime}]` in nanoseconds. Tools compute utilisation from two samples.
pub(super) fn scheduler_wall_time(processes: &Processes) -> Term {
    let total = uptime(processes).as_nanos() as u64;
    let workers = busy(processes).into_iter().zip(1u64..);
    Term::list(workers.map(|(busy, worker)| (worker, busy.as_nanos() as u64, total).into()))
}

/// Returns the busy time and the total time, summed over all workers.
pub(super) fn load(processes: &Processes) -> (Duration, Duration) {
    let busy = busy(processes);
    (busy.iter().sum(), uptime(processes) * busy.len() as u32)
}
