//! Runs attempts at one `#[job]` method, within its limits.

use std::panic::AssertUnwindSafe;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Duration;

use beamline_node::Node;
use beamline_node::internal::hosting::{MethodName, continue_trace, describe_panic};
use futures_util::FutureExt;
use metrics::{Gauge, Histogram, gauge, histogram};
use tokio::sync::{Notify, Semaphore};
use tokio::time::{Instant, timeout};
use tracing::Instrument;

use super::Function;
use crate::protocol::jobs::{Assignment, Report};
use crate::protocol::rows::Encoded;
use crate::protocol::task::Limits;

const DEFAULT_TIMEOUT: Duration = Duration::from_hours(1);
const DEFAULT_CONCURRENCY: u32 = 100;

/// How many jobs can wait for their entities, in addition to those that run.
const MAX_UNSETTLED: usize = 1000;

pub(crate) struct Executor {
    kind: &'static str,
    /// The method's aliases and its name.
    pub(super) names: &'static [&'static str],
    pub(super) limits: Limits,
    function: Function,
    /// One for each job that runs or is about to.
    pub(super) slots: Arc<Semaphore>,
    /// One for each job that the host has taken.
    pub(super) room: Arc<Semaphore>,
    running: AtomicU64,
    running_gauge: Gauge,
    durations: Histogram,
}

impl Executor {
    pub(crate) fn new(
        node: &Node,
        (kind, names): (&'static str, &'static [&'static str]),
        limits: Limits,
        concurrency: Option<u32>,
        function: Function,
    ) -> Arc<Executor> {
        let concurrency = concurrency.unwrap_or(DEFAULT_CONCURRENCY) as usize;
        let labels = [("node", node.name().to_string()), ("kind", kind.to_owned()), ("method", names[0].to_owned())];
        Arc::new(Executor {
            kind,
            names,
            limits,
            function,
            slots: Arc::new(Semaphore::new(concurrency)),
            room: Arc::new(Semaphore::new(concurrency + MAX_UNSETTLED)),
            running: AtomicU64::new(0),
            running_gauge: gauge!("beamline_stored_jobs_running", &labels),
            durations: histogram!("beamline_stored_job_seconds", &labels),
        })
    }

    pub(super) fn running(&self) -> u64 {
        self.running.load(Relaxed)
    }

    /// Runs one attempt, unless it is stopped first. The caller has a slot.
    pub(super) async fn attempt(&self, entity_id: &str, assignment: &Assignment, stop: &Notify) -> Report {
        let carrier = assignment.trace.as_ref().and_then(Encoded::bytes);
        let span = continue_trace(carrier, || format!("{}.{}", self.kind, self.names[0]));
        let limit = self.limits.timeout.unwrap_or(DEFAULT_TIMEOUT);
        let work = AssertUnwindSafe(async { (self.function)(entity_id, assignment).await }).catch_unwind();
        let work = MethodName::new(self.kind, self.names[self.names.len() - 1]).scope(work);
        let started = Instant::now();
        self.running.fetch_add(1, Relaxed);
        self.running_gauge.increment(1);
        let report = tokio::select! {
            biased;
            () = stop.notified() => Report::Interrupted,
            result = timeout(limit, work).instrument(span) => match result {
                Ok(Ok(report)) => report,
                Ok(Err(panic)) => Report::Fault(describe_panic(panic.as_ref()), None),
                Err(_) => Report::Fault(format!("it did not finish within {limit:?}"), None),
            },
        };
        self.running.fetch_sub(1, Relaxed);
        self.running_gauge.decrement(1);
        self.durations.record(started.elapsed());
        report
    }
}
