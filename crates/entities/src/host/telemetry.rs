//! The metrics and log lines of a host.

use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

use beamline_node::Node;
use beamline_term::escape_controls;
use metrics::{Counter, Gauge, counter, gauge};
use tracing::{error, info, warn};

use crate::protocol::{Layout, Notice};

pub(super) struct HostMetrics {
    kind: &'static str,
    labels: [(&'static str, String); 2],
    pub(super) entities: Gauge,
    pub(super) shards: Gauge,
    /// The failed and the successful starts.
    starts: [Counter; 2],
    pub(super) moves_in: AtomicU64,
    pub(super) moves_out: AtomicU64,
}

impl HostMetrics {
    pub(super) fn new(node: &Node, kind: &'static str) -> HostMetrics {
        let labels = [("node", node.name().to_string()), ("kind", kind.to_owned())];
        HostMetrics {
            kind,
            entities: gauge!("beamline_entities", &labels),
            shards: gauge!("beamline_entity_shards", &labels),
            starts: ["error", "ok"]
                .map(|outcome| labelled("beamline_entity_starts_total", &labels, "outcome", outcome)),
            moves_in: AtomicU64::new(0),
            moves_out: AtomicU64::new(0),
            labels,
        }
    }

    pub(super) fn record_start(&self, is_ok: bool) {
        self.starts[usize::from(is_ok)].increment(1);
    }

    pub(super) fn record_stop(&self, reason: &str) {
        labelled("beamline_entity_stops_total", &self.labels, "reason", reason).increment(1);
    }

    pub(super) fn report(&self, notice: Notice, own: Layout) {
        let kind = self.kind;
        match notice {
            Notice::MovedIn => self.record_move(&self.moves_in, "in"),
            Notice::MovedOut => self.record_move(&self.moves_out, "out"),
            Notice::Conflict { shards, winner } => {
                counter!("beamline_entity_conflicts_total", &self.labels).increment(shards as u64);
                warn!(
                    kind,
                    "{shards} shards ran both here and on {}, as they do during a partition; stopping the entities \
                     here, whose state is lost unless they save it",
                    escape_controls(&winner)
                );
            }
            Notice::OtherLayout { layout, node } => error!(
                kind,
                "this node hosts no entities, because it has {own} and {} has {layout}; use the same settings on all \
                 nodes",
                escape_controls(&node)
            ),
            Notice::LeaseLapsed => error!(kind, "stopping all entities, because the lease was not renewed in time"),
            Notice::CutOff => {
                warn!(kind, "giving up all shards, because this node cannot reach some of the other hosts")
            }
            Notice::Recovered => info!(kind, "this node can host entities again"),
        }
    }

    fn record_move(&self, total: &AtomicU64, direction: &str) {
        total.fetch_add(1, Relaxed);
        labelled("beamline_entity_moves_total", &self.labels, "direction", direction).increment(1);
    }
}

fn labelled(name: &'static str, labels: &[(&'static str, String)], label: &'static str, value: &str) -> Counter {
    let mut labels = labels.to_vec();
    labels.push((label, value.to_owned()));
    counter!(name, &labels)
}
