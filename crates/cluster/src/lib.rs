//! Cluster discovery: finds the other nodes of a cluster and keeps this node connected to them.
//!
//! The guide for users is the documentation of `beamline::cluster`. This crate contains no wire formats: gossip datagrams and
//! epmd messages are implemented in `beamline_proto`.

#![cfg_attr(docsrs, feature(doc_cfg))]

mod admission;
pub mod config;
pub mod connector;
mod error;
mod events;
mod join;
pub mod metrics;
mod module;
mod notice;
pub mod reconciler;
mod reports;
mod status;
pub mod status_report;
pub mod strategy;
mod supervisor;
mod toml_file;
mod topology;

use std::{
    collections::HashSet,
    fmt,
    sync::{Arc, OnceLock},
    time::Duration,
};

use beamline_node::epmd;
use beamline_util::boxed;
use tokio::task::JoinSet;
pub(crate) use topology::DEFAULT_GRACE;
use tracing::{info, warn};

pub use beamline_proto::gossip::Secret;
pub use config::{CONFIG_VARIABLE, ConfigError, Problem, QUERY_VARIABLE, STRATEGY_VARIABLE, StrategyNotice};
pub use connector::Connector;
pub use error::ClusterError;
pub use events::{ClusterEvent, ClusterEvents};
pub use reports::Reports;
pub use status::{PeerState, PeerStatus, Status, TopologyStatus};
pub use status_report::MODULE;
#[cfg(feature = "consul")]
pub use strategy::Consul;
#[cfg(feature = "ec2")]
pub use strategy::Ec2;
#[cfg(feature = "ecs")]
pub use strategy::Ecs;
#[cfg(feature = "kubernetes")]
pub use strategy::Kubernetes;
#[cfg(feature = "postgres")]
pub use strategy::Postgres;
pub use strategy::{AuthenticatedGossip, Epmd, ErlangHosts, Gossip, LocalEpmd, Running, StartFailure, Strategy};
#[cfg(feature = "dns")]
pub use strategy::{DnsCluster, DnsPoll, KubernetesDns, KubernetesDnsSrv};
pub use topology::{Topologies, Topology};

use admission::Admission;
use events::Publisher;
use join::JoinProgress;
use reconciler::{Reconciler, TopologyState};

/// Items for Beamline's other crates. They are not part of the API, and can change in any release.
#[doc(hidden)]
pub mod internal {
    pub use crate::admission::{is_admitted, is_shut_out};
    #[cfg(feature = "kubernetes")]
    pub use crate::strategy::kubernetes::{namespaced::KubernetesApi, user_login::UserLogin};

    use beamline_node::internal::precedence::IgnoredSetting;

    use crate::{ConfigError, Topologies, Topology};

    /// Loads the file in `--config`, and notes the sources that lose to it.
    pub fn topologies_from_flag(file: &std::path::Path) -> Result<Topologies, ConfigError> {
        crate::config::from_flag(file)
    }

    /// Returns the sources that lost to the one that these topologies come from.
    pub fn ignored_sources(topologies: &Topologies) -> &[IgnoredSetting] {
        &topologies.ignored
    }

    /// Returns a check for whether each topology's latest list has no other node.
    pub fn solitude_check(cluster: &crate::Cluster) -> impl Fn() -> bool + Send + Sync + use<> {
        let topologies: Vec<_> = cluster.shared.iter().map(std::sync::Arc::downgrade).collect();
        move || topologies.iter().all(|topology| topology.upgrade().is_some_and(|topology| topology.lists_no_peer()))
    }

    /// Marks a topology that the user has not asked for. It does not log its connections.
    pub fn implicit(mut topology: Topology) -> Topology {
        topology.is_implicit = true;
        topology
    }
}

/// Runs the two tasks of a topology until the node leaves its cluster.
async fn run_until(
    leaving: impl Future<Output = ()>,
    reconciler: impl Future<Output = ()> + Send + 'static,
    strategy: impl Future<Output = ()> + Send + 'static,
) {
    let mut strategies = JoinSet::new();
    let mut reconcilers = JoinSet::new();
    strategies.spawn(strategy);
    reconcilers.spawn(reconciler);
    leaving.await;
    // Stop the reconciler first, or it would log that its strategy has stopped.
    reconcilers.shutdown().await;
    strategies.shutdown().await;
}

/// A handle to a node's running topologies.
///
/// Discovery stops when the handle is dropped or the node starts to [drain](beamline_node::Node::drain). Existing
/// connections stay open.
#[must_use = "discovery stops when the cluster is dropped"]
pub struct Cluster {
    topologies: Topologies,
    shared: Vec<Arc<TopologyState>>,
    publisher: Publisher,
    progress: JoinProgress,
    _tasks: JoinSet<()>,
}

impl Cluster {
    /// Returns a builder with the topologies that the environment selects. See [`Topologies::from_env`].
    pub fn from_env<C: Connector>(node: &C) -> ClusterBuilder<C> {
        Self::builder(node, Topologies::from_env())
    }

    /// Returns a builder with the given topologies.
    pub fn builder<C: Connector>(node: &C, topologies: Topologies) -> ClusterBuilder<C> {
        ClusterBuilder { node: node.clone(), topologies, publisher: Publisher::default() }
    }

    /// Returns the running topologies.
    pub fn topologies(&self) -> &Topologies {
        &self.topologies
    }

    /// Subscribes to future events. To receive events from the very start, use [`ClusterBuilder::events`].
    pub fn events(&self) -> ClusterEvents {
        self.publisher.subscribe()
    }

    /// Waits until this node has joined its cluster, but at most for `limit`. Returns whether it has found a peer.
    ///
    /// The node has joined once a visible node has connected, and discovery has tried each node that it has listed so
    /// far. A node cannot know that it is the first, so a node that is alone waits for the whole `limit`.
    ///
    /// A [rust-only](beamline_node::Visibility::RustOnly) node has also joined once it has tried all members of a BEAM
    /// cluster, and all rust-only nodes that are connected to them.
    ///
    /// The future does not borrow the cluster, so you can pass it to
    /// [`ChildSpec::singleton`](beamline_node::ChildSpec::singleton).
    pub fn joined(&self, limit: Duration) -> impl Future<Output = bool> + Send + use<> {
        self.progress.clone().wait(limit)
    }

    /// Returns a snapshot of each topology: its strategy's latest result and the state of each peer.
    pub fn status(&self) -> Status {
        Status { topologies: self.shared.iter().map(|shared| shared.status()).collect() }
    }
}

impl fmt::Debug for Cluster {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Cluster").field("topologies", &self.topologies).finish_non_exhaustive()
    }
}

/// A builder for a [`Cluster`].
#[derive(Debug)]
#[must_use = "topologies do nothing until they are started"]
pub struct ClusterBuilder<C> {
    node: C,
    topologies: Topologies,
    publisher: Publisher,
}

impl<C: Connector> ClusterBuilder<C> {
    /// Adds a topology.
    pub fn topology(mut self, topology: Topology) -> Self {
        self.topologies.push(topology);
        self
    }

    /// Subscribes to events before the cluster starts, so that the first ones are not missed.
    pub fn events(&self) -> ClusterEvents {
        self.publisher.subscribe()
    }

    /// Starts all topologies, or none if one of them fails. Returns without waiting for connections or for other nodes.
    ///
    /// # Errors
    /// Fails if a strategy cannot start, two topologies have the same name, or the configuration file is invalid.
    pub async fn start(self) -> Result<Cluster, ClusterError> {
        let Self { node, topologies, publisher } = self;
        if let Some(error) = topologies.error() {
            return Err(error.clone().into());
        }
        for source in &topologies.ignored {
            source.log();
            if source.has_secret() && node.as_node().is_some() {
                notice::print_if_unlogged(&source.to_string());
            }
        }
        if let Some(notice) = topologies.notice() {
            warn!("{notice}");
            if node.as_node().is_some() {
                notice::print_if_unlogged(&notice.to_string());
            }
        } else if topologies.is_empty() {
            info!(
                "no discovery is configured, so this node will not look for other nodes; \
                 set {STRATEGY_VARIABLE}=local_epmd to join the nodes on this machine. \
                 To join other machines, give all nodes the same cookie, and add a topology to beamline.toml"
            );
        }
        let mut names = HashSet::new();
        if let Some(duplicate) = topologies.iter().find(|topology| !names.insert(topology.name())) {
            return Err(ClusterError::SameName { topology: duplicate.name().to_owned() });
        }
        let epmd_port = topologies.epmd_port().or_else(|| epmd::Epmd::from_env().lookup_port());
        let epmd_port = epmd_port.unwrap_or(epmd::DEFAULT_PORT);
        let all = Arc::new(OnceLock::new());
        // An early return drops this set, which stops the topologies that have already started.
        let mut tasks = JoinSet::new();
        let mut shared = Vec::new();
        for topology in topologies.iter() {
            let state = Arc::new(TopologyState::new(topology.clone(), node.name().clone()));
            let (reports, receiver) = Reports::new(node.name().clone(), node.cookie(), epmd_port, state.clone());
            let reports = reports.in_cluster(node.as_node(), &topologies);
            let strategy = topology.strategy().start(reports.clone()).map_err(|source| ClusterError::Strategy {
                topology: topology.name().to_owned(),
                source: source.into(),
            })?;
            let reconciler = Reconciler::new(state.clone(), all.clone(), node.clone(), publisher.clone());
            let strategy = supervisor::run(topology.clone(), reports, strategy);
            tasks.spawn(boxed(run_until(node.leaving(), reconciler.run(receiver), strategy)));
            shared.push(state);
        }
        // This is the only writer, so it cannot fail.
        let _ = all.set(shared.clone());
        node.export(module::module(shared.iter().map(Arc::downgrade).collect(), topologies.notice()));
        let progress = JoinProgress::new(shared.clone());
        tasks.spawn(boxed(progress.clone().record(node.first_peer())));
        if let Some(node) = node.as_node().filter(|_| !topologies.is_empty()) {
            tasks.spawn(boxed(progress.clone().hold_while_searching(beamline_node::internal::discovery::begin(node))));
            tasks.spawn(boxed(Admission::start(node, progress.clone())));
        }
        Ok(Cluster { topologies, shared, publisher, progress, _tasks: tasks })
    }
}
