//! The replicas of services that run on a node.

pub use beamline_service::internal::ReplicaRow;
use beamline_service::internal::replicas_on;

use super::client::{DEFAULT_TIMEOUT, NodeClient};
use super::error::QueryError;

/// Returns the node's replicas, with their counts.
pub async fn replicas(client: &NodeClient<'_>) -> Result<Vec<ReplicaRow>, QueryError> {
    let peer = client.peer();
    match replicas_on(client.node(), peer, DEFAULT_TIMEOUT).await {
        Ok(replicas) => Ok(replicas.into_iter().map(|status| ReplicaRow::new(peer, status)).collect()),
        Err(error) => Err(QueryError::of(peer, "Beamline.Replica.list", error)),
    }
}
