//! What `Beamline.Entities.list/0` and `locate/2` report on a node that hosts entities. The tools show it.

use std::time::Duration;

use beamline_node::{CallError, Node, NodeName};
use beamline_service::status::empty_if_missing;
use serde::{Deserialize, Serialize};

pub(crate) const MODULE: &str = "Elixir.Beamline.Entities";

/// One kind of entity on one node.
#[derive(Clone, Debug, Deserialize, Serialize)]
pub struct HostStatus {
    /// The kind's name.
    pub kind: String,
    /// The host's node.
    pub node: String,
    /// `joining`, `up`, `leaving` or `standby`.
    pub status: String,
    /// Whether the host uses a lease store.
    pub is_leased: bool,
    /// The kind's number of shards, according to this host.
    pub total_shards: u16,
    /// The shards that run here.
    pub shards: u64,
    /// The shards that are leaving or arriving now.
    pub moving: u64,
    /// The entities that run here.
    pub entities: u64,
    /// The shards that other hosts have handed over since this one started.
    pub moves_in: u64,
    /// The shards that it has handed over.
    pub moves_out: u64,
    /// Why the host cannot run entities or commit their changes, as a sentence.
    #[serde(default)]
    pub trouble: Option<String>,
    /// The calls and casts that its entities have taken.
    #[serde(default)]
    pub requests: Option<u64>,
    /// The requests that have timed out or found a queue full.
    #[serde(default)]
    pub timeouts: Option<u64>,
}

/// Where the requests for an id go.
#[derive(Clone, Debug, Deserialize, Serialize)]
pub struct Location {
    /// The id's shard.
    pub shard: u16,
    /// The node that runs the shard, if any does.
    pub node: Option<String>,
    /// The token under which it runs.
    pub token: Option<u64>,
}

/// Returns the kinds that `peer` hosts.
#[inline]
pub fn hosts_on(
    node: &Node,
    peer: &NodeName,
    timeout: Duration,
) -> impl Future<Output = Result<Vec<HostStatus>, CallError>> {
    empty_if_missing(node.call(peer, (MODULE, "list"), ()).timeout(timeout))
}

/// Asks `peer` where an entity runs. Returns `None` if `peer` does not host that kind.
#[inline]
pub fn locate_on(
    node: &Node,
    peer: &NodeName,
    (kind, id): (&str, &str),
    timeout: Duration,
) -> impl Future<Output = Result<Option<Location>, CallError>> {
    empty_if_missing(node.call(peer, (MODULE, "locate"), (kind, id)).timeout(timeout))
}
