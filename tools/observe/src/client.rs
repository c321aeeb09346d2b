//! Remote calls that stop on the node when they time out or are dropped. Only exported functions are called; no code is
//! loaded into the node.

use std::time::Duration;

use beamline_node::{Node, NodeName};
use beamline_scripts::erlang::Source;
use beamline_scripts::{Evaluated, Script};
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
    kills_on_drop: bool,
}

impl<'a> NodeClient<'a> {
    /// Creates a client that calls `peer` through `node`. Each call times out after [`DEFAULT_TIMEOUT`].
    pub fn new(node: &'a Node, peer: &'a NodeName) -> NodeClient<'a> {
        NodeClient { node, peer, timeout: DEFAULT_TIMEOUT, kills_on_drop: true }
    }

    /// Sets the timeout of each call. The default is [`DEFAULT_TIMEOUT`].
    pub fn with_timeout(self, timeout: Duration) -> NodeClient<'a> {
        NodeClient { timeout, ..self }
    }

    /// Makes plain calls, for functions that return at once. A call that can be stopped needs a local process, which
    /// would distort the process count of a node that embeds the dashboard.
    pub(crate) fn for_counters(self) -> NodeClient<'a> {
        NodeClient { kills_on_drop: false, ..self }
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
    ///
    /// The function is killed if the call times out, the future is dropped or the connection closes.
    pub async fn call(
        &self,
        module: &'static str,
        function: &'static str,
        arguments: impl Serialize,
    ) -> Result<Term, QueryError> {
        let call = self.node.call::<Term>(self.peer, (module, function), arguments).timeout(self.timeout);
        let call = if self.kills_on_drop { call.kill_on_drop() } else { call };
        call.await.map_err(|error| QueryError::of(self.peer, &format!("{module}:{function}"), error))
    }

    /// Parses a script on the peer. Fails with [`QueryError::Missing`] on a Rust node.
    pub(crate) async fn parse(&self, source: &Source) -> Result<Script, QueryError> {
        let parsed = Script::parse(self.node, self.peer, source, self.timeout).await;
        parsed.map_err(|error| QueryError::of(self.peer, "erl_scan:string", error))
    }

    /// Returns the script in `slot`, and parses it first if that is empty.
    pub(crate) async fn parse_once<'s>(
        &self,
        slot: &'s mut Option<Script>,
        source: fn() -> Source,
    ) -> Result<&'s Script, QueryError> {
        let script = match slot.take() {
            Some(script) => script,
            None => self.parse(&source()).await?,
        };
        Ok(slot.insert(script))
    }

    /// Returns the value of a script. Its process is killed if the call times out or is dropped.
    pub(crate) async fn evaluate(
        &self,
        script: &Script,
        variables: Vec<(&'static str, Term)>,
    ) -> Result<Term, QueryError> {
        let reply = script.evaluate(self.node, variables).timeout(self.timeout).kill_on_drop().await;
        reply.map(Evaluated::value).map_err(|error| QueryError::of(self.peer, "erl_eval:expr", error))
    }

    /// Calls `erlang:system_info(Item)`.
    pub async fn system_info(&self, item: &'static str) -> Result<Term, QueryError> {
        self.call("erlang", "system_info", (Atom::from_static(item),)).await
    }

    /// Fails if `system_info(item)` exceeds `limit`. Use it before a query that returns all `what` in one reply.
    pub(crate) async fn check_count(&self, item: &'static str, what: &str, limit: u64) -> Result<(), QueryError> {
        match optional(self.system_info(item).await)?.and_then(|count| count.as_u64()) {
            Some(count) if count > limit => Err(QueryError::Absent {
                what: format!("cannot list the {what} of {}: it has {count}, and the limit is {limit}", self.peer),
            }),
            _ => Ok(()),
        }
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
