//! Tracks the creation that each peer had when it was last connected. This distinguishes a lost connection from a
//! restarted peer, whose application may still be starting. The cookie is kept too, to explain a later handshake that fails.

use std::collections::BTreeMap;
use std::time::Duration;

use beamline_proto::{Cookie, Creation, NodeName};
use tokio::time::Instant;

/// The number of lost peers that are remembered. Earlier ones are treated as never connected.
const MAX_LOST: usize = 1024;

#[derive(Default)]
pub(super) struct Incarnations {
    peers: BTreeMap<NodeName, Incarnation>,
    /// The peers that are not connected, by the sequence number of their loss.
    lost: BTreeMap<u64, NodeName>,
    losses: u64,
}

struct Incarnation {
    creation: Creation,
    cookie: Cookie,
    /// The sequence number and the time of the loss.
    lost: Option<(u64, Instant)>,
}

impl Incarnations {
    pub(super) fn connected(&mut self, peer: &NodeName, creation: Creation, cookie: Cookie) {
        let earlier = self.peers.insert(peer.clone(), Incarnation { creation, cookie, lost: None });
        if let Some((number, _)) = earlier.and_then(|earlier| earlier.lost) {
            self.lost.remove(&number);
        }
    }

    pub(super) fn lost(&mut self, peer: &NodeName) {
        let Some(incarnation) = self.peers.get_mut(peer).filter(|known| known.lost.is_none()) else { return };
        self.losses += 1;
        incarnation.lost = Some((self.losses, Instant::now()));
        self.lost.insert(self.losses, peer.clone());
        if self.lost.len() > MAX_LOST
            && let Some((_, oldest)) = self.lost.pop_first()
        {
            self.peers.remove(&oldest);
        }
    }

    /// Returns the peer's creation at its last connection, or `None` if it was never connected.
    pub(super) fn last(&self, peer: &NodeName) -> Option<Creation> {
        self.peers.get(peer).map(|incarnation| incarnation.creation)
    }

    /// Returns whether the peer's last connection was made with this cookie.
    pub(super) fn has_accepted(&self, peer: &NodeName, cookie: &Cookie) -> bool {
        self.peers.get(peer).is_some_and(|incarnation| incarnation.cookie == *cookie)
    }

    /// Returns whether the connection to the peer was lost less than `age` ago.
    pub(super) fn lost_within(&self, peer: &NodeName, age: Duration) -> bool {
        self.peers.get(peer).and_then(|incarnation| incarnation.lost).is_some_and(|(_, at)| at.elapsed() < age)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn forgets_only_the_peers_lost_longest_ago() {
        let name = |number: usize| format!("n{number}@h").parse().unwrap();
        let mut incarnations = Incarnations::default();
        for number in 0..=2 * MAX_LOST {
            incarnations.connected(&name(number), Creation::new(7), "secret".into());
            incarnations.lost(&name(number));
            if number == 0 {
                incarnations.connected(&name(0), Creation::new(8), "secret".into());
            }
        }
        assert_eq!(incarnations.last(&name(0)), Some(Creation::new(8)));
        assert_eq!(incarnations.last(&name(MAX_LOST)), None);
        assert_eq!(incarnations.last(&name(MAX_LOST + 1)), Some(Creation::new(7)));
        assert_eq!(incarnations.peers.len(), MAX_LOST + 1);
    }

    #[test]
    fn remembers_the_creation_after_the_connection_is_lost() {
        let mut incarnations = Incarnations::default();
        let peer = "a@h".parse().unwrap();
        incarnations.connected(&peer, Creation::new(7), "secret".into());
        assert!(!incarnations.lost_within(&peer, Duration::MAX));
        incarnations.lost(&peer);
        assert!(incarnations.lost_within(&peer, Duration::MAX) && !incarnations.lost_within(&peer, Duration::ZERO));
        assert_eq!(incarnations.last(&peer), Some(Creation::new(7)));
    }
}
