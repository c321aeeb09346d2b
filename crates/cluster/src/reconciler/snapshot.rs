//! Builds the status snapshot of a topology.

use tokio::time::Instant;

use beamline_node::internal::is_timeout_code;
use beamline_proto::NodeName;

use super::{State, TopologyState};
use crate::status::{PeerState, PeerStatus, TopologyStatus};

impl State {
    fn has_reported(&self) -> bool {
        self.answer.is_some() || self.last_announcement.is_some() || self.is_listening
    }
}

impl TopologyState {
    /// Returns whether the strategy has worked at least once.
    pub(crate) fn has_reported(&self) -> bool {
        self.lock().has_reported()
    }

    pub(crate) fn has_connected(&self) -> bool {
        self.lock().has_connected
    }

    /// Returns the listed nodes that have rejected the cookie in their latest dial.
    pub(crate) fn strangers(&self) -> Vec<NodeName> {
        let state = self.lock();
        state.planner.peers.iter().filter(|(_, peer)| peer.is_listed_stranger()).map(|(name, _)| name.clone()).collect()
    }

    pub(crate) fn has_visible_peer(&self) -> bool {
        let state = self.lock();
        state.planner.peers.values().any(|peer| peer.is_up() && !peer.is_hidden() && peer.disconnect_at().is_none())
    }

    /// Returns whether the first dial to any wanted node has yet to finish.
    pub(crate) fn has_untried_peer(&self) -> bool {
        let state = self.lock();
        state.planner.peers.values().any(|peer| peer.needs_dial() && !peer.is_unverified() && peer.failure.is_none())
    }

    /// Returns whether the strategy has reported a list of nodes, as opposed to single announcements.
    pub(crate) fn has_list(&self) -> bool {
        self.lock().answer.is_some()
    }

    pub(crate) fn lists_no_peer(&self) -> bool {
        let state = self.lock();
        state.answer.as_ref().is_some_and(|answer| answer.nodes.iter().all(|node| *node == state.planner.own))
    }

    /// Returns whether the strategy or any of its nodes has yet to respond.
    pub(crate) fn is_searching(&self) -> bool {
        let state = self.lock();
        let mut wanted = state.planner.peers.values().filter(|peer| peer.needs_dial());
        // Unlike a refusal, a timeout does not show that the node is down.
        !state.has_reported()
            || wanted.any(|peer| peer.failure.as_ref().is_none_or(|failure| is_timeout_code(failure.code)))
    }

    pub(crate) fn status(&self) -> TopologyStatus {
        let state = self.lock();
        let elapsed = self.now();
        let mut peers: Vec<PeerStatus> = state
            .planner
            .peers
            .iter()
            .map(|(node, peer)| PeerStatus {
                node: node.clone(),
                state: match peer.disconnect_at().filter(|_| !state.planner.has_vanished(node)) {
                    Some(at) => PeerState::Leaving { disconnect_in: at.saturating_sub(elapsed) },
                    None if peer.is_hidden() => PeerState::ConnectedHidden,
                    None if peer.is_up() => PeerState::Connected,
                    None if peer.is_unverified() => PeerState::Heard,
                    None if peer.dialing => PeerState::Connecting,
                    None if peer.needs_dial() => PeerState::Waiting { retry_in: peer.dial_at.saturating_sub(elapsed) },
                    None => PeerState::Heard,
                },
                kept_for: peer.keeper.clone().filter(|_| peer.is_disconnecting()),
                last_failure: peer.failure.as_ref().map(|failure| failure.reason.clone()),
            })
            .collect();
        peers.sort_by(|a, b| a.node.as_str().cmp(b.node.as_str()));
        let now = Instant::now();
        TopologyStatus {
            name: self.topology.name().into(),
            strategy: self.topology.strategy().name().into(),
            prune: self.topology.prunes(),
            grace_period: self.topology.grace_period(),
            last_answer: state.answer.as_ref().map(|answer| (answer.nodes.clone(), now - answer.at)),
            skipped: state.answer.as_ref().map(|answer| answer.skipped.clone()).unwrap_or_default(),
            last_error: state.error.as_ref().map(|error| (error.reason.clone(), now - error.at)),
            rejected: state.rejected.iter().map(|kind| (kind.reason.clone(), now - kind.at)).collect(),
            last_sighting: state.last_announcement.map(|at| now - at),
            peers,
        }
    }
}
