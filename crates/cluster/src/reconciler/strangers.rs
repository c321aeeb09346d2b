//! Notices when a node with another cookie restarts on the same port, which its epmd does not show.
//!
//! Such a node logs an error for each dial, so it is rarely dialed. A handshake that stops before the cookies are
//! compared logs no error, and still reveals the node's creation.

use std::{sync::Arc, time::Duration};

use beamline_node::{Node, internal::peek_creation};
use beamline_proto::NodeName;
use tokio::time::sleep;

use super::{Reconciler, TopologyState, peer::Peer};
use crate::Connector;

/// The time between two handshakes with one node.
const PEEK_INTERVAL: Duration = Duration::from_secs(2);

/// The most nodes that a topology watches. Any others wait for their next dial.
const MAX_WATCHED: usize = 128;

impl<C: Connector> Reconciler<C> {
    /// Starts to watch a node if an epmd lists it and its cookie differs.
    pub(super) fn watch_if_stranger(&mut self, peer: &NodeName) {
        let Some(node) = self.connector.as_node() else { return };
        if is_stranger(&self.shared, peer) && self.strangers.len() < MAX_WATCHED && self.strangers.insert(peer.clone())
        {
            self.stranger_watches.spawn(watch(self.shared.clone(), node.clone(), peer.clone()));
        }
    }

    pub(super) fn on_watch_ended(&mut self, peer: &NodeName) -> bool {
        self.strangers.remove(peer);
        self.shared.lock().planner.on_restarted(self.shared.now(), peer);
        true
    }
}

fn is_stranger(topology: &TopologyState, peer: &NodeName) -> bool {
    topology.lock().planner.peers.get(peer).is_some_and(Peer::is_registered_stranger)
}

/// Returns `peer` once it may have restarted, or no longer needs watching.
async fn watch(topology: Arc<TopologyState>, node: Node, peer: NodeName) -> NodeName {
    // The watch starts after the first mismatch, so this precedes the dial that starts the long backoff.
    let first = peek_creation(&node, &peer).await;
    loop {
        sleep(PEEK_INTERVAL).await;
        if !is_stranger(&topology, &peer) {
            return peer;
        }
        let current = peek_creation(&node, &peer).await;
        if current.is_some() && current != first {
            return peer;
        }
    }
}
