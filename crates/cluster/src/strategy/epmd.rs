//! Connects to a fixed list of nodes, like `Cluster.Strategy.Epmd`.
//!
//! Use it when you know all node names in advance.
//!
//! ```toml
//! [topologies.fixed]
//! strategy = "epmd"
//! config.hosts = ["app_a@10.0.0.1", "app_b@10.0.0.2"]
//! ```
//!
//! | key | default | meaning |
//! | --- | --- | --- |
//! | `hosts` | none, required | the node names; the list may include the local node |
//! | `timeout` | infinity | libcluster's reconnect interval in ms; accepted for compatibility but ignored, because Beamline always reconnects |
//!
//! In Rust: `Epmd::new(["app_a@10.0.0.1".parse()?])`.

use std::{sync::Arc, time::Duration};

use beamline_proto::NodeName;

use super::{Running, SHORT_RESTART_DELAY, StartFailure, Strategy};
use crate::{Reports, toml_file::Section};

/// The `epmd` strategy. See the [module documentation](self) for details.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
#[non_exhaustive]
pub struct Epmd {
    /// The nodes to connect to.
    pub hosts: Vec<NodeName>,
}

impl Epmd {
    pub(crate) const MODULE: &str = "Cluster.Strategy.Epmd";

    /// Creates a strategy that connects to the given nodes.
    pub fn new(hosts: impl IntoIterator<Item = NodeName>) -> Self {
        Self { hosts: hosts.into_iter().collect() }
    }

    pub(super) fn read(section: &mut Section<'_>) -> Option<Arc<dyn Strategy>> {
        let hosts = section.node_names("hosts");
        section.milliseconds("timeout");
        Some(Arc::new(Self { hosts: hosts? }))
    }
}

impl Strategy for Epmd {
    fn name(&self) -> &str {
        Self::MODULE
    }

    fn start(&self, reports: Reports) -> Result<Running, StartFailure> {
        let hosts = self.hosts.clone();
        Ok(Box::pin(async move {
            reports.answer(hosts).await;
            // The list never changes, but returning would be logged as a stopped strategy.
            std::future::pending().await
        }))
    }

    fn prunes(&self) -> bool {
        false
    }

    fn restart_delay(&self) -> Duration {
        SHORT_RESTART_DELAY
    }
}
