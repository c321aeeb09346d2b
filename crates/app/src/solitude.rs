//! Finds out whether a program that is confined to this machine is the only one, so that its hosts wait for no others.
//!
//! Each copy registers before it looks for the others. So of two that start together, at least one sees the other.

use std::time::Duration;

use beamline_cluster::internal::solitude_check;
use beamline_cluster::{Cluster, Topologies};
use beamline_entities::internal::set_solitude_check;
use beamline_node::Node;
use beamline_node::epmd::Client;
use tokio::time::Instant;

use crate::checkout::Checkout;

/// How long a copy can be missing from discovery after the copy that served epmd has stopped.
const TAKEOVER_TIME: Duration = Duration::from_secs(3);

pub(crate) struct Solitude {
    /// From when an empty list means that there is no other node.
    trusts_discovery_from: Instant,
}

impl Solitude {
    /// Looks at epmd, after the node has registered and before its discovery starts. Returns `None` if discovery cannot tell.
    pub(crate) async fn look(node: &Node, topologies: &Topologies, epmd_port: u16) -> Option<Solitude> {
        let own = node.name().alive();
        let running = Client::local(epmd_port).names().await.ok()?;
        let is_registered = running.iter().any(|listed| listed.name.as_str() == own);
        // A program without discovery may be about to connect to any other node itself.
        if !is_registered || (topologies.is_empty() && running.len() > 1) {
            return None;
        }
        let is_one_missing = Checkout::find(epmd_port).is_some_and(|checkout| checkout.has_unlisted_copy(&running));
        let delay = if is_one_missing { TAKEOVER_TIME } else { Duration::ZERO };
        Some(Solitude { trusts_discovery_from: Instant::now() + delay })
    }

    pub(crate) fn tell_hosts(self, node: &Node, cluster: &Cluster) {
        let lists_no_peer = solitude_check(cluster);
        set_solitude_check(node, move || Instant::now() >= self.trusts_discovery_from && lists_no_peer());
    }
}
