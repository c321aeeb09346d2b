//! The metrics and log lines of a host.

use std::collections::BTreeMap;
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};

use beamline_node::Node;
use beamline_term::escape_controls;
use beamline_util::lock;
use metrics::{Counter, Gauge, counter, gauge};
use tracing::{error, info, warn};

use super::trouble;
use crate::protocol::{Layout, Loss, Notice};

pub(super) struct HostMetrics {
    node: Node,
    kind: &'static str,
    pub(super) labels: [(&'static str, String); 2],
    pub(super) entities: Gauge,
    pub(super) shards: Gauge,
    conflicts: Counter,
    /// The failed and the successful starts.
    starts: [Counter; 2],
    pub(super) moves_in: AtomicU64,
    pub(super) moves_out: AtomicU64,
    /// Whether the log already says that the states end with the program, which is no fault on a developer's machine.
    stops_alone: AtomicBool,
    /// The losses that are not in the log yet. Many shards then share one line.
    unlogged: Mutex<BTreeMap<Loss, usize>>,
}

impl HostMetrics {
    pub(super) fn new(node: &Node, kind: &'static str) -> HostMetrics {
        let labels = [("node", node.name().to_string()), ("kind", kind.to_owned())];
        // Prometheus sees no increase in a counter that first appears with 1, so an alert would miss the first loss.
        for loss in Loss::ALL {
            loss_counter(&labels, loss).increment(0);
        }
        HostMetrics {
            node: node.weak(),
            kind,
            entities: gauge!("beamline_entities", &labels),
            shards: gauge!("beamline_entity_shards", &labels),
            conflicts: counter!("beamline_entity_conflicts_total", &labels),
            starts: ["error", "ok"]
                .map(|outcome| labelled("beamline_entity_starts_total", &labels, "outcome", outcome)),
            moves_in: AtomicU64::new(0),
            moves_out: AtomicU64::new(0),
            stops_alone: AtomicBool::new(false),
            unlogged: Mutex::default(),
            labels,
        }
    }

    pub(super) fn record_start(&self, is_ok: bool) {
        self.starts[usize::from(is_ok)].increment(1);
    }

    pub(super) fn record_stop(&self, reason: &str) {
        labelled("beamline_entity_stops_total", &self.labels, "reason", reason).increment(1);
    }

    pub(super) fn record_loss(&self, loss: Loss, count: usize) {
        if count > 0 {
            loss_counter(&self.labels, loss).increment(count as u64);
            if loss == Loss::NoHost && self.stops_alone.load(Relaxed) {
                return;
            }
            *lock(&self.unlogged).entry(loss).or_default() += count;
            self.node.fail_drain();
        }
    }

    /// Like [`record_loss`](HostMetrics::record_loss), and logs the first entity of those that share a line.
    pub(super) fn explain_loss(&self, loss: Loss, count: usize, id: &str, cause: &str) {
        if count > 0 && !lock(&self.unlogged).contains_key(&loss) {
            error!(kind = self.kind, ?id, "{}", escape_controls(cause));
        }
        self.record_loss(loss, count);
    }

    pub(super) fn log_losses(&self) {
        let losses = std::mem::take(&mut *lock(&self.unlogged));
        for (loss, count) in losses {
            let noun = match loss {
                Loss::Timers => "timer",
                Loss::Casts => "confirmed cast",
                _ => "entity state",
            };
            let plural = if count == 1 { "" } else { "s" };
            error!(kind = self.kind, "lost {count} {noun}{plural}{}", describe(loss).1);
        }
    }

    pub(super) fn report(&self, notice: Notice, own: Layout) {
        let kind = self.kind;
        let trouble = || trouble::describe(&notice, own).map(|(_, message)| message).unwrap_or_default();
        match &notice {
            Notice::MovedIn => self.record_move(&self.moves_in, "in"),
            Notice::MovedOut => self.record_move(&self.moves_out, "out"),
            Notice::Conflict { shards, winner } => {
                self.conflicts.increment(*shards as u64);
                if own.requirement.is_some() {
                    return warn!(kind, "{} has taken over {shards} shards", escape_controls(winner));
                }
                warn!(
                    kind,
                    "{shards} shards ran both here and on {}, as they do during a partition; stopping the entities \
                     here, whose state is lost unless they save it",
                    escape_controls(winner)
                );
            }
            Notice::OtherLayout { .. }
            | Notice::OtherStore(_)
            | Notice::Unreadable { .. }
            | Notice::LeaseLapsed
            | Notice::Strangers(_) => {
                error!(kind, "{}", escape_controls(&trouble()))
            }
            Notice::CutOff | Notice::Namesake => warn!(kind, "{}", trouble()),
            Notice::Probation(time) => {
                warn!(kind, "this node crashed recently, so it takes no shards for the first {time:.0?}")
            }
            Notice::Thawed => warn!(kind, "this node was paused, so it checks whether others have taken its shards"),
            Notice::TakingOverWithLoss(cause) => {
                error!(kind, "no other host stays, so this node takes over and loses data: {}", escape_controls(cause))
            }
            Notice::AwaitingSuccessor => info!(
                kind,
                "waiting for a host that can take the entities' states; without one, they are lost in a few seconds"
            ),
            Notice::StoppingAlone => {
                self.stops_alone.store(true, Relaxed);
                info!(kind, "no other copy of this program runs, so the entities' states end with it");
            }
            Notice::Recovered => info!(kind, "this node can host entities again"),
        }
    }

    fn record_move(&self, total: &AtomicU64, direction: &str) {
        total.fetch_add(1, Relaxed);
        labelled("beamline_entity_moves_total", &self.labels, "direction", direction).increment(1);
    }
}

/// Returns the metric's label, and the end of the log line.
fn describe(loss: Loss) -> (&'static str, &'static str) {
    match loss {
        Loss::Conflict => ("conflict", ", because another host has run the shard"),
        Loss::NoHost => ("no_host", ", because no host could take over"),
        Loss::Limit => ("limit", ", because the drain ended before a host had confirmed the move"),
        Loss::Killed => ("killed", ", because the entity was killed"),
        Loss::Crashed => ("crashed", ", because the entity crashed"),
        Loss::Encoding => ("encoding", ", because the state cannot be encoded"),
        Loss::StartFailed => ("start_failed", ", because the entity could not start within its idle timeout"),
        Loss::Unreadable => ("unreadable", ", because this release cannot read the state"),
        Loss::Evicted => (
            "evicted",
            ", the longest idle first, because this host has reached `max_entities` or its budget \
             for idle states; add hosts, or set `idle_timeout` to let states expire",
        ),
        Loss::Timers => ("timers", ""),
        Loss::Casts => ("casts", ""),
    }
}

fn loss_counter(labels: &[(&'static str, String)], loss: Loss) -> Counter {
    labelled("beamline_entity_losses_total", labels, "reason", describe(loss).0)
}

fn labelled(name: &'static str, labels: &[(&'static str, String)], label: &'static str, value: &str) -> Counter {
    let mut labels = labels.to_vec();
    labels.push((label, value.to_owned()));
    counter!(name, &labels)
}
