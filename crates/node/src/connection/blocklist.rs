//! The peers that are not reconnected automatically after their connection was lost
//! ([`AutoConnect::Once`](crate::AutoConnect)).

use std::collections::HashMap;

use beamline_proto::NodeName;

/// The size limit, beyond which the oldest entries are dropped. Only authenticated peers are added, but a cluster that
/// never reuses node names would still grow the list forever.
const MAX_PEERS: usize = 1 << 16;

#[derive(Default)]
pub(super) struct ReconnectBlocklist {
    /// The sequence number of each peer's last disconnect.
    lost: HashMap<NodeName, u64>,
    losses: u64,
}

impl ReconnectBlocklist {
    pub(super) fn add(&mut self, peer: &NodeName) {
        self.losses += 1;
        self.lost.insert(peer.clone(), self.losses);
        if self.lost.len() > MAX_PEERS {
            // Drop half at a time, to avoid a full scan on every insert.
            let oldest = self.losses - MAX_PEERS as u64 / 2;
            self.lost.retain(|_, loss| *loss > oldest);
        }
    }

    pub(super) fn remove(&mut self, peer: &NodeName) {
        self.lost.remove(peer);
    }

    pub(super) fn contains(&self, peer: &NodeName) -> bool {
        self.lost.contains_key(peer)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn evicts_oldest_entries() {
        let name = |number: usize| format!("n{number}@h").parse().unwrap();
        let mut blocklist = ReconnectBlocklist::default();
        for number in 0..=MAX_PEERS {
            blocklist.add(&name(number));
        }
        assert!(!blocklist.contains(&name(0)) && blocklist.contains(&name(MAX_PEERS)));
        assert_eq!(blocklist.lost.len(), MAX_PEERS / 2);
        blocklist.remove(&name(MAX_PEERS));
        assert!(!blocklist.contains(&name(MAX_PEERS)));
    }
}
