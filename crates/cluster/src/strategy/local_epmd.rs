//! Finds all nodes registered with the local epmd, like `Cluster.Strategy.LocalEpmd`.
//!
//! Use it to run several nodes on one machine, in development or in tests. No configuration is required:
//!
//! ```sh
//! LIBCLUSTER_STRATEGY=local_epmd app_a --name app_a@127.0.0.1 --cookie secret
//! ```
//!
//! ```toml
//! [topologies.here]
//! strategy = "local_epmd"
//! config.polling_interval = 500
//! ```
//!
//! | key | default | meaning |
//! | --- | --- | --- |
//! | `port` | the program's setting, else `ERL_EPMD_PORT`, else 4369 | the epmd port on 127.0.0.1 |
//! | `polling_interval` | 2000 | ms between queries |
//!
//! libcluster has neither key, and only queries epmd once at start-up. Beamline keeps polling, so it also finds nodes
//! that start later. A node that disappears from epmd stays connected, because a restarted epmd begins with an empty
//! list.
//!
//! Like libcluster, the strategy also connects to hidden nodes. epmd cannot distinguish them, because all Erlang nodes
//! register as visible. The cluster status marks them as hidden once they are connected. A node with a different cookie
//! is logged once and redialed once a minute, or as soon as it restarts. To notice a restart on the same port, the
//! strategy starts a handshake with up to 128 such nodes every 2 s, and stops before the cookies are compared.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use beamline_node::{ErrorChain, epmd::Client};
use beamline_proto::NodeName;

use super::{Running, SHORT_RESTART_DELAY, StartFailure, Strategy};
use crate::{
    Reports,
    reports::{Answer, clamp_interval},
    toml_file::Section,
};

/// The `local_epmd` strategy. See the [module documentation](self) for details.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct LocalEpmd {
    /// The epmd port on 127.0.0.1. `None` uses the same port as this program's nodes.
    pub port: Option<u16>,
    /// The delay between queries.
    pub polling_interval: Duration,
}

impl Default for LocalEpmd {
    fn default() -> Self {
        Self { port: None, polling_interval: Duration::from_secs(2) }
    }
}

impl LocalEpmd {
    pub(crate) const MODULE: &str = "Cluster.Strategy.LocalEpmd";

    pub(super) fn read(section: &mut Section<'_>) -> Option<Arc<dyn Strategy>> {
        let port = section.port("port");
        let polling_interval = section.milliseconds("polling_interval").unwrap_or(Self::default().polling_interval);
        Some(Arc::new(Self { port, polling_interval }))
    }
}

impl Strategy for LocalEpmd {
    fn name(&self) -> &str {
        Self::MODULE
    }

    fn start(&self, reports: Reports) -> Result<Running, StartFailure> {
        let client = Client::local(self.port.unwrap_or(reports.epmd_port()));
        let interval = self.polling_interval;
        Ok(Box::pin(async move {
            let host = reports.own_name().host().to_owned();
            loop {
                match names_of(client.clone(), host.clone()).await {
                    Ok(ports) => {
                        let nodes = ports.keys().cloned().collect();
                        reports.answer_with(Answer { nodes, ports, is_polled: true, ..Answer::default() }).await;
                    }
                    Err(error) => reports.failed(error).await,
                }
                reports.pause(clamp_interval(interval)).await;
            }
        }))
    }

    fn prunes(&self) -> bool {
        false
    }

    fn restart_delay(&self) -> Duration {
        SHORT_RESTART_DELAY
    }
}

async fn names_of(client: Client, host: String) -> Result<BTreeMap<NodeName, u16>, String> {
    let listed = client.names().await.map_err(|error| ErrorChain(&error).to_string())?;
    // Skip registrations that do not form a valid node name.
    Ok(listed.iter().filter_map(|node| Some((format!("{}@{host}", node.name).parse().ok()?, node.port))).collect())
}
