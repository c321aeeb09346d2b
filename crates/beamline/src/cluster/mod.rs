//! Find the other nodes of a cluster, and keep this node connected to them.
//!
//! A [`Topology`] is a named [`Strategy`]. The strategy reports which nodes belong to the cluster. The [`reconciler`]
//! connects to the missing ones, with one attempt at a time per node and exponential backoff, and can disconnect
//! nodes that have left.
//!
//! The built-in strategies in [`strategy`] use libcluster's names, keys and log lines. You can also write your own
//! strategy, or change how connections are made by implementing [`Connector`].
//!
//! ```no_run
//! # async fn example(node: beamline::node::Node) -> Result<(), beamline::cluster::ClusterError> {
//! use beamline::cluster::Cluster;
//!
//! // Reads LIBCLUSTER_STRATEGY (for example `gossip`) or beamline.toml.
//! let cluster = Cluster::from_env(&node).start().await?;
//! # drop(cluster);
//! # Ok(())
//! # }
//! ```
//!
//! You can define topologies in code, in environment variables or in a file: see [`config`]. To see what they are
//! doing, use the log, [`Cluster::events`], [`metrics`] or [`Cluster::status`]. Other nodes can fetch the status by
//! calling `Beamline.Cluster.status()`.

pub mod strategy;

pub use beamline_cluster::{
    Cluster, ClusterBuilder, ClusterError, ClusterEvent, ClusterEvents, PeerState, PeerStatus, Reports, Running,
    Secret, StartFailure, Status, Strategy, Topologies, Topology, TopologyStatus, config, connector, metrics,
    reconciler,
};

#[doc(no_inline)]
pub use self::connector::Connector;
#[cfg(feature = "consul")]
#[doc(no_inline)]
pub use self::strategy::consul::Consul;
#[cfg(feature = "ec2")]
#[doc(no_inline)]
pub use self::strategy::ec2::Ec2;
#[cfg(feature = "ecs")]
#[doc(no_inline)]
pub use self::strategy::ecs::Ecs;
#[cfg(feature = "kubernetes")]
#[doc(no_inline)]
pub use self::strategy::kubernetes::Kubernetes;
#[cfg(feature = "postgres")]
#[doc(no_inline)]
pub use self::strategy::postgres::Postgres;
#[doc(no_inline)]
pub use self::strategy::{
    authenticated_gossip::AuthenticatedGossip, epmd::Epmd, erlang_hosts::ErlangHosts, gossip::Gossip,
    local_epmd::LocalEpmd,
};
#[cfg(feature = "dns")]
#[doc(no_inline)]
pub use self::strategy::{
    dns_cluster::DnsCluster, dns_poll::DnsPoll, kubernetes_dns::KubernetesDns, kubernetes_dns_srv::KubernetesDnsSrv,
};
