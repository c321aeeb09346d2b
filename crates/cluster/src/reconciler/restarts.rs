//! How soon a lost node is looked for, and connected once it has restarted.
//!
//! A visible connection pulls a node into the whole cluster, so its application gets time to start. A hidden one does not, and
//! is often the only way to the services of this node, which the other end does not know how to dial.

use std::collections::HashMap;
use std::time::Duration;

use beamline_proto::NodeName;

/// How often a lost hidden peer is looked for, and for how long.
pub(crate) const SEARCH_INTERVAL: Duration = Duration::from_millis(500);
const SEARCH_TIME: Duration = Duration::from_secs(120);

/// Beyond this many lost hidden peers, the oldest is forgotten.
const MAX_LOST: usize = 1024;

#[derive(Debug)]
pub(crate) struct Restarts {
    visible_delay: Duration,
    hidden_delay: Duration,
    /// The missing hidden peers, with the time at which each disconnected.
    lost: HashMap<NodeName, Duration>,
}

impl Restarts {
    pub(crate) fn new(visible_delay: Duration, hidden_delay: Duration) -> Self {
        Self { visible_delay, hidden_delay, lost: HashMap::new() }
    }

    pub(super) fn hidden_peer_lost(&mut self, name: &NodeName, now: Duration) {
        if self.lost.len() >= MAX_LOST {
            let oldest = self.lost.values().min().copied();
            self.lost.retain(|_, at| Some(*at) != oldest);
        }
        self.lost.insert(name.clone(), now);
    }

    pub(super) fn connected(&mut self, name: &NodeName) {
        self.lost.remove(name);
    }

    /// Returns how long a restarted node must be listed before it is dialed.
    pub(super) fn delay(&self, name: &NodeName) -> Duration {
        if self.lost.contains_key(name) { self.hidden_delay } else { self.visible_delay }
    }

    pub(super) fn is_searching_for(&self, name: &NodeName, now: Duration) -> bool {
        self.lost.get(name).is_some_and(|at| now < *at + SEARCH_TIME)
    }

    pub(super) fn is_searching(&self, now: Duration) -> bool {
        self.lost.values().any(|at| now < *at + SEARCH_TIME)
    }
}
