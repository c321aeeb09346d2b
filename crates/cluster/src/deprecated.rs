//! Old method names that forward to the current ones.

#[cfg(feature = "kubernetes")]
use std::collections::BTreeSet;
use std::net::IpAddr;

use beamline_proto::NodeName;

#[cfg(feature = "kubernetes")]
use crate::strategy::kubernetes::{Kubernetes, KubernetesError};
use crate::{
    Cluster, ClusterBuilder, ClusterEvent, ClusterEvents, Connector, Reports, Topologies,
    strategy::gossip::{Gossip, GossipError, HeartbeatStream},
};

impl Cluster {
    /// The old name of [`builder`](Cluster::builder).
    #[deprecated(since = "0.1.1", note = "use `builder`")]
    pub fn of<C: Connector>(node: &C, topologies: Topologies) -> ClusterBuilder<C> {
        Self::builder(node, topologies)
    }
}

impl ClusterEvents {
    /// The old name of [`next`](ClusterEvents::next).
    #[deprecated(since = "0.1.1", note = "use `next`")]
    pub async fn recv(&mut self) -> Option<ClusterEvent> {
        self.next().await
    }
}

impl Topologies {
    /// The old name of [`from_strategy`](Topologies::from_strategy).
    #[deprecated(since = "0.1.1", note = "use `from_strategy`")]
    pub fn from_choice(strategy: &str, epmd_port: Option<u16>) -> Self {
        Self::from_strategy(strategy, epmd_port)
    }
}

impl Reports {
    /// The old name of [`announce`](Reports::announce).
    #[deprecated(since = "0.1.1", note = "use `announce`")]
    pub fn sighting(&self, node: NodeName) {
        self.announce(node);
    }

    /// The old name of [`announce_at`](Reports::announce_at).
    #[deprecated(since = "0.1.1", note = "use `announce_at`")]
    pub fn sighting_at(&self, node: NodeName, address: IpAddr) {
        self.announce_at(node, address);
    }
}

impl Gossip {
    /// The old name of [`listen`](Gossip::listen).
    #[deprecated(since = "0.1.1", note = "use `listen`")]
    pub fn overhear(&self) -> Result<HeartbeatStream, GossipError> {
        self.listen()
    }
}

#[cfg(feature = "kubernetes")]
impl Kubernetes {
    /// The old name of [`list_nodes`](Kubernetes::list_nodes).
    #[deprecated(since = "0.1.1", note = "use `list_nodes`")]
    pub async fn ask(&self, own: &NodeName) -> Result<BTreeSet<NodeName>, KubernetesError> {
        self.list_nodes(own).await
    }
}
