//! Checks discovery: runs each locally configured strategy once, then asks the node for its discovery status.

mod dry_run;
mod gossip;
mod listing;
mod status;

use beamline_cluster::{AuthenticatedGossip, Gossip, status_report::Skipped};

use super::{Context, Outcome};
use crate::Finding;

pub(crate) use gossip::GossipListener;

pub(crate) async fn run(context: &mut Context<'_>, listener: Option<&GossipListener>) -> Outcome {
    let mut outcome = Outcome::empty();
    let topologies = &context.options.topologies;
    for topology in topologies.iter() {
        outcome.empty = false;
        let name = topology.name();
        let strategy: &dyn std::any::Any = topology.strategy();
        let found = match (strategy.is::<Gossip>() || strategy.is::<AuthenticatedGossip>(), listener) {
            (true, Some(listener)) => listener.check(name, context).await,
            (true, None) => Outcome::default(),
            (false, _) => dry_run::run(topology, context).await,
        };
        outcome.facts.extend(found.facts);
        outcome.findings.extend(found.findings);
    }
    let remote = status::run(context, !outcome.findings.is_empty()).await;
    outcome.empty &= remote.empty;
    outcome.facts.extend(remote.facts);
    outcome.findings.extend(remote.findings);
    outcome
}

/// Builds the finding for a target that is missing from the discovery result.
fn not_discovered(topology: &str, context: &Context<'_>, discovered: &[String]) -> Finding {
    let message = format!("the topology {topology:?} did not find {}", context.target);
    let finding = Finding::new("BL624", message);
    let finding = match discovered {
        [] => finding.evidence("names", "no nodes"),
        discovered => finding.evidence("names", discovered.join(", ")),
    };
    finding.fix("check the topology's basename, mode and host, and that its selector, if any, matches the labels")
}

/// Adds what a strategy has left out, and why, to a finding.
fn with_skipped<'a>(mut finding: Finding, skipped: impl IntoIterator<Item = &'a Skipped>) -> Finding {
    for skipped in skipped.into_iter().take(MAX_SHOWN) {
        finding = finding.evidence("skipped", format!("{}: {}", skipped.name, skipped.reason));
    }
    finding
}

const FIX_SHORT_NAME: &str = "give every node a long name, with --name or RELEASE_DISTRIBUTION=name";
const FIX_SKIPPED: &str = "remove the cause that is shown for each skipped entry";
const MAX_SHOWN: usize = 12;
