//! Discovery strategies. Each module explains when to use its strategy and lists its configuration keys.
//!
//! A [`Strategy`](super::Strategy) only reports which nodes belong to the cluster. The [`reconciler`](super::reconciler) handles
//! connecting, disconnecting and retries, for custom strategies as well as built-in ones. This strategy reads one node
//! name per line from a file, every 5 seconds:
//!
//! ```
//! use std::{io, path::PathBuf, time::Duration};
//!
//! use beamline::cluster::{Reports, Running, StartFailure, Strategy, Topology};
//! use beamline::node::NodeName;
//!
//! #[derive(Debug)]
//! struct NamesFile(PathBuf);
//!
//! async fn read(path: PathBuf) -> io::Result<Vec<NodeName>> {
//!     let text = std::fs::read_to_string(path)?;
//!     let names = text.lines().map(|line| line.trim().parse().map_err(io::Error::other));
//!     names.collect()
//! }
//!
//! impl Strategy for NamesFile {
//!     fn name(&self) -> &str {
//!         "NamesFile"
//!     }
//!
//!     fn start(&self, reports: Reports) -> Result<Running, StartFailure> {
//!         let path = self.0.clone();
//!         // If the file cannot be read, the last list stays in effect.
//!         Ok(Box::pin(async move { reports.poll(Duration::from_secs(5), || read(path.clone())).await }))
//!     }
//! }
//!
//! let topology = Topology::new("ours", NamesFile("nodes.txt".into())).grace(Duration::from_secs(30));
//! ```
//!
//! The DNS strategies require the cargo feature `dns`. `consul`, `ec2`, `ecs`, `kubernetes` and `postgres` each
//! require the feature with their name.

#[cfg(any(feature = "ec2", feature = "ecs"))]
pub use beamline_cluster::strategy::aws;
#[cfg(feature = "consul")]
pub use beamline_cluster::strategy::consul;
#[cfg(feature = "ec2")]
pub use beamline_cluster::strategy::ec2;
#[cfg(feature = "ecs")]
pub use beamline_cluster::strategy::ecs;
#[cfg(feature = "kubernetes")]
pub use beamline_cluster::strategy::kubernetes;
#[cfg(feature = "postgres")]
pub use beamline_cluster::strategy::postgres;
pub use beamline_cluster::strategy::{authenticated_gossip, epmd, erlang_hosts, gossip, local_epmd};
#[cfg(feature = "dns")]
pub use beamline_cluster::strategy::{dns_cluster, dns_poll, kubernetes_dns, kubernetes_dns_srv};

/// The settings that the strategies for Consul and PostgreSQL share.
///
/// ```
/// use beamline::cluster::strategy::service::SslOptions;
///
/// let mut options = SslOptions::default();
/// options.cacertfile = Some("ca.pem".into());
/// ```
#[cfg(any(feature = "consul", feature = "postgres"))]
pub mod service {
    pub use beamline_cluster::strategy::service::{SecretText, SslOptions};
}
