//! Checks discovery: runs each locally configured strategy once, then asks the node for its discovery status.

mod ask;
mod gossip;
mod told;

use beamline_cluster::Gossip;

use super::{Outcome, Visit};
use crate::Finding;

pub(crate) use gossip::Ear;

pub(crate) async fn check(visit: &mut Visit<'_>, ear: Option<&Ear>) -> Outcome {
    let mut outcome = Outcome::empty();
    let topologies = &visit.options.topologies;
    for topology in topologies.iter() {
        outcome.empty = false;
        let name = topology.name();
        let found = match (topology.strategy() as &dyn std::any::Any).downcast_ref::<Gossip>() {
            Some(_) => match ear {
                Some(ear) => ear.check(name, visit).await,
                None => Outcome::default(),
            },
            None => ask::once(topology, visit).await,
        };
        outcome.facts.extend(found.facts);
        outcome.findings.extend(found.findings);
    }
    let remote = told::check(visit, !outcome.findings.is_empty()).await;
    outcome.empty &= remote.empty;
    outcome.facts.extend(remote.facts);
    outcome.findings.extend(remote.findings);
    outcome
}

/// Builds the finding for a target that is missing from the discovery result.
fn not_named(topology: &str, visit: &Visit<'_>, discovered: &[String]) -> Finding {
    let message = format!("the topology {topology:?} did not find {}", visit.target);
    let finding = Finding::new("BL624", message);
    let finding = match discovered {
        [] => finding.evidence("names", "no nodes"),
        discovered => finding.evidence("names", discovered.join(", ")),
    };
    finding.fix("check the topology's basename, mode and host, and that its selector, if any, matches the labels")
}

const SHOWN: usize = 12;
