//! Discovery metrics, recorded through the [`metrics`] facade. Installing an exporter is up to your program.
//!
//! | name | kind | unit | labels | meaning |
//! | --- | --- | --- | --- | --- |
//! | `beamline_cluster_wanted` | gauge | nodes | `node`, `topology` | nodes that should be connected: those in the last answer, and announced nodes that have connected |
//! | `beamline_cluster_connected` | gauge | nodes | `node`, `topology` | wanted nodes that are connected |
//! | `beamline_cluster_answers_total` | counter | answers | `node`, `topology`, `outcome` | node lists from the strategy (`ok`) and failed queries (`error`) |
//! | `beamline_cluster_sightings_total` | counter | names | `node`, `topology` | announcements received, such as gossip heartbeats |
//! | `beamline_cluster_dials_total` | counter | dials | `node`, `topology`, `outcome` | completed dials; the outcome is `ok` or the error code |
//! | `beamline_cluster_disconnects_total` | counter | nodes | `node`, `topology` | nodes disconnected because the strategy no longer lists them |
//!
//! `node` is this node's name. A recorder must be installed before the cluster starts.

use beamline_proto::NodeName;
use metrics::{Counter, Gauge, counter, gauge};

/// The metric handles of one topology.
pub(crate) struct TopologyMetrics {
    node: String,
    topology: String,
    wanted: Gauge,
    connected: Gauge,
    pub(crate) answers_ok: Counter,
    pub(crate) answers_error: Counter,
    pub(crate) announcements: Counter,
    pub(crate) disconnects: Counter,
}

impl TopologyMetrics {
    pub(crate) fn new(node: &NodeName, topology: &str) -> Self {
        let node = node.to_string();
        let topology = topology.to_owned();
        let labels = [("node", node.clone()), ("topology", topology.clone())];
        let answers = |outcome: &'static str| {
            let node = node.clone();
            let topology = topology.clone();
            counter!("beamline_cluster_answers_total", "node" => node, "topology" => topology, "outcome" => outcome)
        };
        Self {
            wanted: gauge!("beamline_cluster_wanted", &labels),
            connected: gauge!("beamline_cluster_connected", &labels),
            answers_ok: answers("ok"),
            answers_error: answers("error"),
            announcements: counter!("beamline_cluster_sightings_total", &labels),
            disconnects: counter!("beamline_cluster_disconnects_total", &labels),
            node,
            topology,
        }
    }

    pub(crate) fn set_peer_counts(&self, wanted: usize, connected: usize) {
        self.wanted.set(wanted as f64);
        self.connected.set(connected as f64);
    }

    pub(crate) fn record_dial(&self, outcome: &'static str) {
        let node = self.node.clone();
        let topology = self.topology.clone();
        counter!("beamline_cluster_dials_total", "node" => node, "topology" => topology, "outcome" => outcome)
            .increment(1);
    }
}
