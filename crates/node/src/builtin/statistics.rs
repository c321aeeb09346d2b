//! `erlang:statistics/1`: the node's activity since it started.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use beamline_term::{Atom, Term, atom};

use super::badarg;
use crate::functions::Raise;
use crate::inner::Inner;

/// The values returned by the previous call, in milliseconds.
#[derive(Debug, Default)]
pub(super) struct Clocks {
    wall: AtomicU64,
    busy: AtomicU64,
}

impl Clocks {
    /// Implements `statistics(Item)`.
    pub(super) fn item(&self, node: &Inner, item: &Atom) -> Result<Term, Raise> {
        Ok(match item.as_str() {
            "io" => io(node),
            "run_queue" | "total_run_queue_lengths" | "total_run_queue_lengths_all" => run_queue(node).into(),
            "wall_clock" => since_last(&self.wall, uptime(node)),
            "runtime" => since_last(&self.busy, busy(node).iter().sum()),
            "scheduler_wall_time" | "scheduler_wall_time_all" => scheduler_wall_time(node),
            _ => return Err(badarg()),
        })
    }
}

/// Returns `{Total, SinceLast}` in milliseconds.
fn since_last(last: &AtomicU64, now: Duration) -> Term {
    let now = now.as_millis() as u64;
    (now, now.saturating_sub(last.swap(now, Ordering::Relaxed))).into()
}

pub(super) fn uptime(node: &Inner) -> Duration {
    node.started.elapsed()
}

/// Returns the number of tasks in the runtime's global queue. The runtime does not report per-worker queues.
pub(super) fn run_queue(node: &Inner) -> usize {
    node.runtime().metrics().global_queue_depth()
}

/// Returns the bytes read and written on all connections, including closed ones.
pub(super) fn io_bytes(node: &Inner) -> (u64, u64) {
    let past = node.metrics.closed_bytes();
    node.connections.all().iter().fold(past, |(read, written), connection| {
        let metrics = &connection.metrics;
        (read + metrics.read.total().bytes, written + metrics.written.total().bytes)
    })
}

/// Returns `{{input, Bytes}, {output, Bytes}}`.
pub(super) fn io(node: &Inner) -> Term {
    let (read, written) = io_bytes(node);
    ((atom("input"), read), (atom("output"), written)).into()
}

/// Returns how long each runtime worker has been busy.
fn busy(node: &Inner) -> Vec<Duration> {
    let metrics = node.runtime().metrics();
    #[cfg(target_has_atomic = "64")]
    return (0..metrics.num_workers()).map(|worker| metrics.worker_total_busy_duration(worker)).collect();
    #[cfg(not(target_has_atomic = "64"))]
    return vec![Duration::ZERO; metrics.num_workers()];
}

/// Returns `[{Worker, BusyTime, TotalTime}]` in nanoseconds. Tools compute utilisation from two samples.
pub(super) fn scheduler_wall_time(node: &Inner) -> Term {
    let total = uptime(node).as_nanos() as u64;
    let workers = busy(node).into_iter().zip(1u64..);
    Term::list(workers.map(|(busy, worker)| (worker, busy.as_nanos() as u64, total).into()))
}

/// Returns the busy time and the total time, summed over all workers.
pub(super) fn load(node: &Inner) -> (Duration, Duration) {
    let busy = busy(node);
    (busy.iter().sum(), uptime(node) * busy.len() as u32)
}
