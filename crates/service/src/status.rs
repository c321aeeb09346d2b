//! What `Beamline.Replica.list/0` reports about a node's replicas, on Rust and on Elixir nodes. The tools show it.

use std::time::Duration;

use beamline_node::internal::activity::none_if_missing;
use beamline_node::{Call, CallError, Node, NodeName};
use beamline_term::Atom;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

pub(crate) const MODULE: &str = "Elixir.Beamline.Replica";

/// One replica, with its counts since it started.
#[derive(Clone, Debug, Deserialize, Serialize)]
pub struct ReplicaStatus {
    /// The module's name.
    pub service: Atom,
    /// The number of clients that have a session.
    pub clients: u64,
    /// The functions, by name and arity.
    pub functions: Vec<FunctionStatus>,
    /// The number of calls to functions that the replica does not have.
    pub undefined: u64,
}

/// The calls of one function on one replica.
#[derive(Clone, Debug, Deserialize, Serialize)]
pub struct FunctionStatus {
    /// The function's name.
    pub name: String,
    /// The number of arguments.
    pub arity: usize,
    /// The calls that are running or queued.
    pub running: u64,
    /// The calls that have ended, in any way.
    pub calls: u64,
    /// The calls that raised, timed out or were cancelled. A stream that its reader halts is not an error.
    pub errors: u64,
    /// The calls that did not run. The key is part of the protocol, and of the tools' JSON.
    #[serde(rename = "refused")]
    pub rejected: u64,
}

/// A replica as the tools list it, with the totals of its functions.
#[derive(Clone, Debug, Serialize)]
#[expect(missing_docs, reason = "the fields are those of the two statuses")]
pub struct ReplicaRow {
    pub service: String,
    pub node: String,
    pub clients: u64,
    pub running: u64,
    pub calls: u64,
    pub errors: u64,
    #[serde(rename = "refused")]
    pub rejected: u64,
    pub functions: Vec<FunctionStatus>,
}

impl ReplicaRow {
    /// Describes a replica on `node`.
    pub fn new(node: &NodeName, status: ReplicaStatus) -> ReplicaRow {
        let total = |count: fn(&FunctionStatus) -> u64| status.functions.iter().map(count).fold(0, u64::saturating_add);
        ReplicaRow {
            service: format!("{:?}", status.service),
            node: node.to_string(),
            clients: status.clients,
            running: total(|function| function.running),
            calls: total(|function| function.calls).saturating_add(status.undefined),
            errors: total(|function| function.errors),
            rejected: total(|function| function.rejected).saturating_add(status.undefined),
            functions: status.functions,
        }
    }
}

/// Returns the replicas that run on `peer`.
#[inline]
pub fn replicas_on(
    node: &Node,
    peer: &NodeName,
    timeout: Duration,
) -> impl Future<Output = Result<Vec<ReplicaStatus>, CallError>> {
    empty_if_missing(node.call(peer, (MODULE, "list"), ()).timeout(timeout))
}

/// Turns the failure of a node that lacks a status function into an empty result.
pub async fn empty_if_missing<T: Default + DeserializeOwned + Send + 'static>(call: Call<T>) -> Result<T, CallError> {
    Ok(none_if_missing(call).await?.unwrap_or_default())
}
