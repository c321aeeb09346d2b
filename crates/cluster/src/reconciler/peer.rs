//! The state that a topology keeps for each node.

use std::{mem, time::Duration};

use beamline_proto::{Creation, NodeName};

use super::core::{Action, Failure, Incarnation};

/// The reason a topology tracks a node, which decides whether the node is dialed or disconnected.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Wanted {
    /// The node is in the latest answer.
    Listed,
    /// The node has announced itself and needs a dial.
    Said,
    /// The node announced itself, but the dial failed. It is not dialed again until its next announcement.
    Heard,
    /// The node announced itself and has connected, which proves that it belongs to the cluster.
    Met,
    /// The node is shutting down. It is neither dialed nor disconnected.
    Going,
    /// An answer dropped the node. It is disconnected once `at` has passed and the removal is confirmed.
    Leaving { at: Duration, sure: bool },
    /// A disconnect was started. It is repeated at `again` if the node is still connected.
    Cut { again: Duration },
}

/// A new incarnation of a node that we were connected to.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Restart {
    pub(super) creation: Creation,
    /// When a dial first reached this incarnation.
    pub(super) seen: Duration,
}

#[derive(Debug)]
pub(super) struct Peer {
    pub(super) wanted: Wanted,
    /// When the node last announced itself or was connected, whichever is later.
    pub(super) said: Duration,
    pub(super) up: bool,
    pub(super) since: Duration,
    pub(super) lost: Option<Duration>,
    /// The node's new incarnation, if that is not connected yet.
    pub(super) restart: Option<Restart>,
    /// Whether the node has announced itself since both its last connection and its last dial.
    pub(super) announced: bool,
    /// Whether the node is hidden. `None` until that has been checked for the current connection.
    pub(super) hidden: Option<bool>,
    pub(super) dialing: bool,
    pub(super) due: Duration,
    /// The backoff after the last failed dial.
    pub(super) pause: Duration,
    /// The backoff after the last short-lived connection.
    pub(super) rest: Duration,
    pub(super) failure: Option<Failure>,
    /// The code of the last failure that was reported.
    pub(super) told: Option<&'static str>,
    pub(super) told_of: bool,
    pub(super) told_up: bool,
}

impl Peer {
    pub(super) fn new(wanted: Wanted, now: Duration) -> Self {
        Self {
            wanted,
            said: now,
            up: false,
            since: now,
            lost: None,
            restart: None,
            announced: false,
            hidden: None,
            dialing: false,
            due: now,
            pause: Duration::ZERO,
            rest: Duration::ZERO,
            failure: None,
            told: None,
            told_of: false,
            told_up: false,
        }
    }

    /// Marks the peer as being dialed and returns the incarnations to accept. A restarted node is accepted if it has
    /// announced itself or has been listed for `restart_delay`.
    pub(super) fn dial(&mut self, now: Duration, restart_delay: Duration) -> Incarnation {
        self.dialing = true;
        if mem::take(&mut self.announced) {
            return Incarnation::Any;
        }
        let is_ready = |restart: &Restart| self.is_listed() && now >= restart.seen.saturating_add(restart_delay);
        Incarnation::Known(self.restart.filter(is_ready).map(|restart| restart.creation))
    }

    /// Returns the action that reports the current connection, once per connection.
    pub(super) fn came(&mut self, name: &NodeName) -> Option<Action> {
        let is_unreported = self.up && !mem::replace(&mut self.told_up, self.up);
        is_unreported.then(|| Action::Came { node: name.clone(), is_new: !mem::replace(&mut self.told_of, true) })
    }

    /// Returns whether the node has announced itself but has not connected yet.
    pub(super) fn is_stranger(&self) -> bool {
        matches!(self.wanted, Wanted::Said | Wanted::Heard) && !self.up
    }

    /// Returns whether the node should be dialed once its backoff expires.
    pub(super) fn is_owed(&self) -> bool {
        !self.up && matches!(self.wanted, Wanted::Listed | Wanted::Said | Wanted::Met)
    }

    pub(super) fn set_up(&mut self, now: Duration) {
        if !self.up {
            self.since = now;
        }
        (self.up, self.said, self.failure, self.told) = (true, now, None, None);
        (self.restart, self.announced) = (None, false);
        if matches!(self.wanted, Wanted::Said | Wanted::Heard) {
            self.wanted = Wanted::Met;
        }
    }

    /// Returns when the node will be disconnected, if that is scheduled.
    pub(super) fn leaves_at(&self) -> Option<Duration> {
        match self.wanted {
            Wanted::Leaving { at, .. } | Wanted::Cut { again: at } => Some(at),
            _ => None,
        }
    }

    pub(super) fn is_listed(&self) -> bool {
        self.wanted == Wanted::Listed
    }
}
