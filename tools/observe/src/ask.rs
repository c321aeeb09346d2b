//! Remote calls with a timeout. Only exported functions are called; no code is loaded into the node.

use std::time::Duration;

use beamline_node::{Node, NodeName};
use beamline_term::{Atom, Term};
use serde::Serialize;

use super::trouble::Trouble;

/// The default time to wait for a reply.
pub const PATIENCE: Duration = Duration::from_secs(5);

/// A client that calls functions on one peer through the local node.
#[derive(Debug, Clone)]
pub struct Ask<'a> {
    node: &'a Node,
    peer: &'a NodeName,
    within: Duration,
}

impl<'a> Ask<'a> {
    /// Creates a client that calls `peer` through `node`. Each call times out after [`PATIENCE`].
    pub fn new(node: &'a Node, peer: &'a NodeName) -> Ask<'a> {
        Ask { node, peer, within: PATIENCE }
    }

    /// Sets the timeout of each call. The default is [`PATIENCE`].
    pub fn within(self, within: Duration) -> Ask<'a> {
        Ask { within, ..self }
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
    ) -> Result<Term, Trouble> {
        let call = self.node.call::<Term>(self.peer, (module, function), arguments).timeout(self.within);
        call.await.map_err(|error| Trouble::of(self.peer, &format!("{module}:{function}"), error))
    }

    /// Calls `erlang:system_info(Item)`.
    pub async fn system_info(&self, item: &'static str) -> Result<Term, Trouble> {
        self.call("erlang", "system_info", (Atom::from_static(item),)).await
    }

    /// Returns the error for a reply to `question` that has an unexpected shape.
    pub fn strange(&self, question: &str) -> Trouble {
        Trouble::Strange { node: self.peer.clone(), question: question.to_owned() }
    }
}

/// Returns `None` if the node does not support a query. Other errors, such as timeouts, are passed on.
pub fn optional<T>(reply: Result<T, Trouble>) -> Result<Option<T>, Trouble> {
    match reply {
        Ok(value) => Ok(Some(value)),
        Err(Trouble::Missing { .. } | Trouble::Failed { .. } | Trouble::Strange { .. }) => Ok(None),
        Err(trouble) => Err(trouble),
    }
}
