//! Judges a strategy's list. Its names are often built from addresses, so the target can be in it under another name.

use std::net::IpAddr;

use beamline_cluster::{Topology, strategy::service::Listing};
use beamline_node::{Family, HostResolver, NodeName};
use tokio::time::timeout;

use super::super::{Context, Outcome};
use super::{FIX_SHORT_NAME, FIX_SKIPPED, MAX_SHOWN, not_discovered, with_skipped};
use crate::Finding;

pub(super) async fn check(topology: &Topology, context: &Context<'_>, listing: &Listing) -> Outcome {
    let name = topology.name();
    let target = context.target;
    let nodes = &listing.nodes;
    let plural = if nodes.len() == 1 { "" } else { "s" };
    let found = Outcome::default().fact(format!("{name}: found {} node{plural}, including this one", nodes.len()));
    if nodes.contains(target) {
        return found;
    }
    let shown: Vec<String> = nodes.iter().take(MAX_SHOWN).map(ToString::to_string).collect();
    if !target.is_long() && !nodes.is_empty() && nodes.iter().all(NodeName::is_long) {
        let message = format!("the topology {name:?} only lists long names, and {target} has a short one");
        return Finding::new("BL624", message).evidence("lists", shown.join(", ")).fix(FIX_SHORT_NAME).into();
    }
    if let Some(built) = name_at_same_address(context, nodes).await {
        // This strategy learns a node's own name from the handshake.
        if topology.strategy().name() == "DNSCluster" {
            return found;
        }
        let message =
            format!("the topology {name:?} lists the address of {target}, but builds the name {built} from it");
        let finding = Finding::new("BL624", message).fix(format!("name the node {built}"));
        return finding.fix("make the topology build names from host names").into();
    }
    let is_skipped = listing.skipped.iter().any(|skipped| skipped.name == target.as_str());
    let finding = if is_skipped || (nodes.is_empty() && !listing.skipped.is_empty()) {
        let what = if is_skipped { target.as_str() } else { "all that it has found" };
        Finding::new("BL624", format!("the topology {name:?} skips {what}")).fix(FIX_SKIPPED)
    } else {
        not_discovered(name, context, &shown)
    };
    let (own, others): (Vec<_>, Vec<_>) = listing.skipped.iter().partition(|skipped| skipped.name == target.as_str());
    with_skipped(finding, own.into_iter().chain(others)).into()
}

/// Returns the listed name that has the target's base name, and an address of the target's host.
async fn name_at_same_address<'a>(context: &Context<'_>, nodes: &'a [NodeName]) -> Option<&'a NodeName> {
    let namesakes = nodes.iter().filter(|node| node.alive() == context.target.alive());
    let candidates: Vec<(_, IpAddr)> = namesakes.filter_map(|node| Some((node, node.host().parse().ok()?))).collect();
    for family in [Family::V4, Family::V6] {
        if !candidates.iter().any(|(_, address)| address.is_ipv6() == (family == Family::V6)) {
            continue;
        }
        // The check `dns` may not have run, and only asks for one family.
        let resolver = HostResolver::new(family);
        let lookup = timeout(context.options.step_timeout(), resolver.addresses(context.target.host()));
        if let Ok(Ok(addresses)) = lookup.await
            && let Some((node, _)) = candidates.iter().find(|(_, address)| addresses.contains(address))
        {
            return Some(node);
        }
    }
    None
}
