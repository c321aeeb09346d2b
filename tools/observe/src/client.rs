//! Remote calls with a timeout. Only exported functions are called; no code is loaded into the node.

use std::time::Duration;

use beamline_node::{Node, NodeName};
use beamline_term::{Atom, Term};
use serde::Serialize;

use super::error::QueryError;

/// The default time to wait for a reply.
pub const DEFAULT_TIMEOUT: Duration = Duration::from_secs(5);

/// A client that calls functions on one peer through the local node.
#[derive(Debug, Clone)]
pub struct NodeClient<'a> {
    node: &'a Node,
    peer: &'a NodeName,
    timeout: Duration,
}

impl<'a> NodeClient<'a> {
    /// Creates a client that calls `peer` through `node`. Each call times out after [`DEFAULT_TIMEOUT`].
    pub fn new(node: &'a Node, peer: &'a NodeName) -> NodeClient<'a> {
        NodeClient { node, peer, timeout: DEFAULT_TIMEOUT }
    }

    /// Sets the timeout of each call. The default is [`DEFAULT_TIMEOUT`].
    pub fn with_timeout(self, timeout: Duration) -> NodeClient<'a> {
        NodeClient { timeout, ..self }
    }

    /// Returns the name of the node being queried.
    pub fn peer(&self) -> &'a NodeName {
        self.peer
    }

    /// Returns the local node.
    pub fn node(&self) -> &'a Node {
        self.node
    }

    /// Calls a function on the peer and returns its result.
    pub async fn call(
        &self,
        module: &'static str,
        function: &'static str,
        arguments: impl Serialize,
    ) -> Result<Term, QueryError> {
        let call = self.node.call::<Term>(self.peer, (module, function), arguments).timeout(self.timeout);
        call.await.map_err(|error| QueryError::of(self.peer, &format!("{module}:{function}"), error))
    }

    /// Calls `erlang:system_info(Item)`.
    pub async fn system_info(&self, item: &'static str) -> Result<Term, QueryError> {
        self.call("erlang", "system_info", (Atom::from_static(item),)).await
    }

    /// Returns the error for a reply to `question` that has an unexpected shape.
    pub fn unexpected_reply(&self, question: &str) -> QueryError {
        QueryError::Strange { node: self.peer.clone(), question: question.to_owned() }
    }
}

/// Returns `None` if the node does not support a query. Other errors, such as timeouts, are passed on.
pub fn optional<T>(reply: Result<T, QueryError>) -> Result<Option<T>, QueryError> {
    match reply {
        Ok(value) => Ok(Some(value)),
        Err(QueryError::Missing { .. } | QueryError::Failed { .. } | QueryError::Strange { .. }) => Ok(None),
        Err(error) => Err(error),
    }
}
