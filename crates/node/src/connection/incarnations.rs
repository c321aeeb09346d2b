//! Tracks the creation that each peer had when it was last connected. This distinguishes a lost connection from a
//! restarted peer, whose application may still be starting.

use std::collections::HashMap;
use std::time::Duration;

use beamline_proto::{Creation, NodeName};
use tokio::time::Instant;

/// The size limit. When it is exceeded, the older half is dropped and treated as never connected.
const MAX_PEERS: usize = 1 << 16;

#[derive(Default)]
pub(super) struct Incarnations {
    peers: HashMap<NodeName, Incarnation>,
    connections: u64,
}

struct Incarnation {
    creation: Creation,
    /// The sequence number of the peer's last connection.
    order: u64,
    lost: Option<Instant>,
}

impl Incarnations {
    pub(super) fn connected(&mut self, peer: &NodeName, creation: Creation) {
        self.connections += 1;
        self.peers.insert(peer.clone(), Incarnation { creation, order: self.connections, lost: None });
        if self.peers.len() > MAX_PEERS {
            let oldest = self.connections - MAX_PEERS as u64 / 2;
            self.peers.retain(|_, incarnation| incarnation.order > oldest);
        }
    }

    pub(super) fn lost(&mut self, peer: &NodeName) {
        if let Some(incarnation) = self.peers.get_mut(peer) {
            incarnation.lost = Some(Instant::now());
        }
    }

    /// Returns the peer's creation at its last connection, or `None` if it was never connected.
    pub(super) fn last(&self, peer: &NodeName) -> Option<Creation> {
        self.peers.get(peer).map(|incarnation| incarnation.creation)
    }

    /// Returns whether the connection to the peer was lost less than `age` ago.
    pub(super) fn lost_within(&self, peer: &NodeName, age: Duration) -> bool {
        self.peers.get(peer).and_then(|incarnation| incarnation.lost).is_some_and(|lost| lost.elapsed() < age)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn forgets_the_peers_connected_longest_ago() {
        let name = |number: usize| format!("n{number}@h").parse().unwrap();
        let mut incarnations = Incarnations::default();
        for number in 0..=MAX_PEERS {
            incarnations.connected(&name(number), Creation::new(7));
        }
        assert_eq!(incarnations.last(&name(0)), None);
        assert_eq!(incarnations.last(&name(MAX_PEERS)), Some(Creation::new(7)));
        assert_eq!(incarnations.peers.len(), MAX_PEERS / 2);
    }

    #[test]
    fn remembers_the_creation_after_the_connection_is_lost() {
        let mut incarnations = Incarnations::default();
        let peer = "a@h".parse().unwrap();
        incarnations.connected(&peer, Creation::new(7));
        assert!(!incarnations.lost_within(&peer, Duration::MAX));
        incarnations.lost(&peer);
        assert!(incarnations.lost_within(&peer, Duration::MAX) && !incarnations.lost_within(&peer, Duration::ZERO));
        assert_eq!(incarnations.last(&peer), Some(Creation::new(7)));
    }
}
