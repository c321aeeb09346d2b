//! The metrics of a client.

use beamline_node::Node;
use beamline_node::internal::hosting::elapsed_since;
use metrics::{Counter, Gauge, Histogram, counter, gauge, histogram};
use tokio::time::Instant;

/// Why a call was sent to another replica.
#[derive(Clone, Copy)]
pub(super) enum RetryReason {
    Draining,
    NotUnderstood,
    Overloaded,
    /// The function is idempotent, and its replica was lost or froze.
    Repeated,
}

/// The label of each [`RetryReason`].
const REASONS: [&str; 4] = ["draining", "not_understood", "overloaded", "repeated"];

pub(super) struct ClientMetrics {
    labels: [(&'static str, String); 2],
    pub(super) replicas: Gauge,
    retries: [Counter; 4],
    /// The durations of each function's failed and successful calls.
    durations: papaya::HashMap<(&'static str, usize), [Histogram; 2], foldhash::fast::RandomState>,
}

impl ClientMetrics {
    pub(super) fn new(node: &Node, service: &'static str) -> ClientMetrics {
        let labels = [("node", node.name().to_string()), ("service", service.to_owned())];
        let retries = REASONS.map(|reason| {
            let mut labels = labels.to_vec();
            labels.push(("reason", reason.to_owned()));
            counter!("beamline_service_retries_total", &labels)
        });
        let replicas = gauge!("beamline_service_replicas", &labels);
        ClientMetrics { labels, replicas, retries, durations: papaya::HashMap::default() }
    }

    pub(super) fn record_retry(&self, reason: RetryReason) {
        self.retries[reason as usize].increment(1);
    }

    pub(super) fn record_call(&self, function: &'static str, arity: usize, is_ok: bool, started: Instant) {
        let register = || {
            ["error", "ok"].map(|outcome| {
                let mut labels = self.labels.to_vec();
                labels.push(("function", format!("{function}/{arity}")));
                labels.extend([("side", "made".to_owned()), ("outcome", outcome.to_owned())]);
                histogram!("beamline_service_call_seconds", &labels)
            })
        };
        let durations = self.durations.pin();
        durations.get_or_insert_with((function, arity), register)[usize::from(is_ok)].record(elapsed_since(started));
    }
}
