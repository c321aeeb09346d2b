//! Snapshots of the state of running topologies.

use std::{sync::Arc, time::Duration};

use beamline_proto::NodeName;
use tokio::time::Instant;

use crate::status_report::{ReportedState, Skipped};

/// A snapshot of all topologies, returned by [`Cluster::status`](crate::Cluster::status).
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Status {
    /// The topologies, in the order they were configured.
    pub topologies: Vec<TopologyStatus>,
}

/// A snapshot of one topology. Ages and remaining times are relative to when the snapshot was taken.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct TopologyStatus {
    /// The topology's name.
    pub name: Arc<str>,
    /// The strategy's name.
    pub strategy: Arc<str>,
    /// Whether nodes are disconnected when the strategy no longer lists them.
    pub prune: bool,
    /// How long such a node stays connected.
    pub grace_period: Duration,
    /// The strategy's latest node list and its age. `None` for strategies that only report announcements.
    pub last_answer: Option<(Vec<NodeName>, Duration)>,
    /// The strategy's latest error and its age. A successful answer clears it.
    pub last_error: Option<(Arc<str>, Duration)>,
    /// Reports of traffic from nodes that do not share our secret, one for each kind of mismatch, with their ages.
    pub rejected: Vec<(Arc<str>, Duration)>,
    /// The time since the latest announcement.
    pub last_sighting: Option<Duration>,
    /// All nodes that the topology tracks, sorted by name.
    pub peers: Vec<PeerStatus>,
    /// What the latest answer left out.
    #[doc(hidden)]
    pub skipped: Vec<Skipped>,
}

/// A snapshot of one node that a topology tracks.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct PeerStatus {
    /// The node's name.
    pub node: NodeName,
    /// The connection state.
    pub state: PeerState,
    /// The error from the latest dial. A successful connection clears it.
    pub last_failure: Option<Arc<str>>,
    /// The member for which an unlisted node stays connected.
    pub(crate) kept_for: Option<NodeName>,
}

/// The connection state of a node that a topology tracks.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum PeerState {
    /// The node is connected.
    Connected,
    /// The node is connected as a hidden node.
    ConnectedHidden,
    /// A dial is in progress.
    Connecting,
    /// The node is wanted, and a dial is scheduled.
    Waiting {
        /// The time until the next dial.
        retry_in: Duration,
    },
    /// The node has announced itself but is not connected. Its next announcement triggers another dial.
    Heard,
    /// The strategy no longer lists the node.
    Leaving {
        /// The time until the node is disconnected. It starts again while the node drains, or another member keeps it.
        disconnect_in: Duration,
    },
}

impl PeerState {
    /// Returns `connected`, `connected_hidden`, `connecting`, `waiting`, `heard` or `leaving`.
    pub fn as_str(&self) -> &'static str {
        self.reported().as_str()
    }

    pub(crate) fn reported(self) -> ReportedState {
        match self {
            Self::Connected => ReportedState::Connected,
            Self::ConnectedHidden => ReportedState::ConnectedHidden,
            Self::Connecting => ReportedState::Connecting,
            Self::Waiting { .. } => ReportedState::Waiting,
            Self::Heard => ReportedState::Heard,
            Self::Leaving { .. } => ReportedState::Leaving,
        }
    }
}

#[derive(Debug)]
pub(crate) struct LastAnswer {
    pub(crate) nodes: Vec<NodeName>,
    pub(crate) skipped: Vec<Skipped>,
    pub(crate) at: Instant,
}

#[derive(Debug)]
pub(crate) struct LastError {
    pub(crate) reason: Arc<str>,
    pub(crate) at: Instant,
}
