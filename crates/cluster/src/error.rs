//! The error from starting a cluster.

use std::{error::Error, sync::Arc};

use crate::config::ConfigError;

/// An error from starting a [`Cluster`](crate::Cluster). When it occurs, no topology is left running.
#[derive(Debug, Clone, thiserror::Error)]
#[non_exhaustive]
pub enum ClusterError {
    /// A strategy could not start.
    #[error("[libcluster:{topology}] cannot start the strategy")]
    Strategy {
        /// The topology's name.
        topology: String,
        /// The strategy's error, such as a [`GossipError`](crate::strategy::gossip::GossipError).
        source: Arc<dyn Error + Send + Sync>,
    },
    /// Two topologies have the same name.
    #[error("two topologies are named {topology:?}; rename one of them")]
    SameName {
        /// The duplicate name.
        topology: String,
    },
    /// The configuration file is unreadable or invalid.
    #[error(transparent)]
    Config(#[from] ConfigError),
}

beamline_node::__raise_from! { ClusterError }
