//! Checks the discovery status that a node returns from `Beamline.Cluster.status()`. Only Beamline nodes export it.

use beamline_cluster::status_report::{ReportedState, SkipKind, TopologyReport};
use beamline_node::NodeName;

use super::super::{Context, Outcome};
use super::{FIX_SHORT_NAME, FIX_SKIPPED, MAX_SHOWN, with_skipped};
use crate::{Finding, Severity};

/// Queries the target's status. `explained` is true if an earlier finding already explains why it has no peers.
pub(super) async fn run(context: &Context<'_>, explained: bool) -> Outcome {
    let Some(guest) = &context.guest else { return Outcome::empty() };
    match TopologyReport::fetch(guest, context.target, context.options.step_timeout()).await {
        Ok(topologies) if !topologies.is_empty() => diagnose(context, &topologies, explained),
        // A BEAM node, or one without discovery.
        _ => Outcome::empty(),
    }
}

fn diagnose(context: &Context<'_>, topologies: &[TopologyReport], explained: bool) -> Outcome {
    let mut outcome = Outcome::default();
    for topology in topologies {
        let name = &topology.topology;
        if let Some(error) = &topology.last_error {
            let message = format!("discovery is failing on {} for the topology {name:?}", context.target);
            outcome.findings.push(
                Finding::new("BL627", message)
                    .evidence("says", &error.reason)
                    .fix(format!("beamline cluster status {}", context.target)),
            );
        }
        for query in topology.skipped.iter().filter(|skipped| skipped.kind == SkipKind::FailedQuery) {
            let message = format!("{} cannot resolve {}", context.target, query.name);
            let fix = "check that the name is spelt correctly, and that its nodes are running";
            outcome.findings.push(Finding::new("BL627", message).warning().fix(fix));
        }
        for peer in &topology.peers {
            let node = &peer.node;
            // A node that has only announced itself may belong to another cluster.
            let should_connect = matches!(peer.state, ReportedState::Connecting | ReportedState::Waiting);
            let Some(failure) = peer.last_failure.as_ref().filter(|_| should_connect) else { continue };
            outcome.findings.push(
                Finding::new("BL628", format!("{} discovered {node}, but cannot connect to it", context.target))
                    .evidence("says", failure)
                    .fix(format!("run `beamline doctor {node}` on the machine of {}", context.target)),
            );
        }
        outcome.facts.push(format!("{name} ({})", topology.strategy));
    }
    // A hidden node has only hidden peers, which the count of peers can miss.
    let mut states = topologies.iter().flat_map(|topology| &topology.peers).map(|peer| peer.state);
    let is_connected = states.any(|state| matches!(state, ReportedState::Connected | ReportedState::ConnectedHidden));
    if context.peer_count == 0 && !is_connected && !explained && outcome.findings.is_empty() {
        outcome.findings.push(no_peers_finding(context, topologies));
    }
    outcome
}

/// Builds the finding for a node that has no peers when no other finding explains why.
fn no_peers_finding(context: &Context<'_>, topologies: &[TopologyReport]) -> Finding {
    let mut finding =
        Finding::new("BL629", format!("{} runs discovery, but is not connected to any other node", context.target));
    for topology in topologies {
        for rejected in &topology.rejected {
            finding = finding.evidence("heard", &rejected.reason);
        }
        for failure in topology.peers.iter().filter_map(|peer| peer.last_failure.as_ref()) {
            finding = finding.evidence("failed", failure);
        }
    }
    if finding.evidence.is_empty() {
        let mut fix = "check that other nodes are running with the same strategy and settings";
        let skipped: Vec<_> = topologies.iter().flat_map(|topology| &topology.skipped).collect();
        let is_long = |name: &str| name.parse::<NodeName>().is_ok_and(|peer| peer.is_long());
        if !context.target.is_long() && skipped.iter().any(|skipped| is_long(&skipped.name)) {
            fix = FIX_SHORT_NAME;
        } else if skipped.iter().any(|skipped| skipped.name != context.target.as_str()) {
            fix = FIX_SKIPPED;
        }
        return with_skipped(finding, skipped).fix(fix);
    }
    finding.evidence.truncate(MAX_SHOWN);
    finding.severity = Severity::Error;
    finding.fix("use the same strategy, secret and cookie on every node in the cluster, and keep their clocks in step")
}
