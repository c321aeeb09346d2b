//! Polls a test cluster until a condition holds or a deadline passes.

use std::collections::BTreeSet;
use std::fmt::Display;
use std::time::Duration;

use beamline_node::{CallError, ErrorChain};
use beamline_proto::NodeName;
use beamline_term::{Atom, atom};
use tokio::time::{Instant, sleep, timeout_at};

use super::cluster::LocalCluster;
use super::error::Error;
use super::member::Member;
use super::selector::NodeSelector;

pub(super) const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// The time that a node has to reply to one poll.
const POLL_TIMEOUT: Duration = Duration::from_secs(2);

impl LocalCluster {
    /// Calls `poll` repeatedly until it returns `Ok`, and returns that value. A call that hangs is cancelled at the
    /// deadline.
    ///
    /// ```
    /// # use std::time::Duration;
    /// # use beamline::testing::{Error, LocalCluster};
    /// # #[tokio::main]
    /// # async fn main() -> Result<(), Error> {
    /// let cluster = LocalCluster::start("app_a", 2).await?;
    /// cluster
    ///     .wait_for("app_a1 has a peer", Duration::from_secs(20), async || {
    ///         let reply = cluster.call(0, ("erlang", "nodes"), ()).await;
    ///         let peers: Vec<String> = reply.map_err(|error| beamline::node::ErrorChain(&error).to_string())?;
    ///         if peers.is_empty() { Err("none yet".to_owned()) } else { Ok(peers) }
    ///     })
    ///     .await?;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// Returns [`Error::Deadline`] with the description `what` and the last error from `poll`.
    pub async fn wait_for<T, E: Display>(
        &self,
        what: &str,
        deadline: Duration,
        mut poll: impl AsyncFnMut() -> Result<T, E>,
    ) -> Result<T, Error> {
        let end = Instant::now() + deadline;
        let mut last = None;
        loop {
            match timeout_at(end, poll()).await {
                Ok(Ok(found)) => return Ok(found),
                Ok(Err(error)) => last = Some(error.to_string()),
                Err(_) => {}
            }
            if Instant::now() >= end {
                let last = last.unwrap_or_else(|| "the first poll did not finish".to_owned());
                return Err(self.record_error(Error::Deadline { what: what.to_owned(), after: deadline, last }));
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Waits until every running, unpaused node is connected to exactly the other such nodes.
    ///
    /// # Errors
    /// Returns [`Error::Deadline`] with the last peer list of each node that did not match.
    pub async fn wait_until_connected(&self, deadline: Duration) -> Result<(), Error> {
        let what = "all running nodes are connected";
        self.wait_for(what, deadline, async || {
            let active: Vec<&Member> = self.members.iter().filter(|member| member.is_active()).collect();
            let mut mismatches = Vec::new();
            for member in &active {
                let others = active.iter().map(|other| &other.name).filter(|name| **name != member.name);
                mismatches.extend(self.mismatch(member, &others.cloned().collect()).await);
            }
            if mismatches.is_empty() { Ok(()) } else { Err(mismatches.join("; ")) }
        })
        .await
    }

    /// Waits until a node is connected to exactly the given nodes.
    ///
    /// # Errors
    /// Fails if a node is not in the cluster. On timeout, returns [`Error::Deadline`] with the node's last peer list.
    pub async fn wait_until_lists<W: Into<NodeSelector>>(
        &self,
        selector: impl Into<NodeSelector>,
        others: impl IntoIterator<Item = W>,
        deadline: Duration,
    ) -> Result<(), Error> {
        let member = self.member(selector)?;
        let others = others.into_iter().map(|other| self.name(other)).collect::<Result<BTreeSet<_>, _>>()?;
        let what = format!("{} lists {}", member.name, format_names(&others));
        self.wait_for(&what, deadline, async || match self.mismatch(member, &others).await {
            None => Ok(()),
            Some(mismatch) => Err(mismatch),
        })
        .await
    }

    /// Returns the sorted list of a node's visible peers, from `erlang:nodes/0`.
    ///
    /// # Errors
    /// Fails if the node is not in the cluster or does not reply.
    pub async fn list(&self, selector: impl Into<NodeSelector>) -> Result<Vec<NodeName>, Error> {
        let peers = self.peers(self.member(selector)?, "visible").await;
        Ok(peers.map_err(|error| self.record_error(error.into()))?.into_iter().collect())
    }

    async fn peers(&self, member: &Member, kind: &'static str) -> Result<BTreeSet<NodeName>, CallError> {
        let call = self.client.call(&member.name, ("erlang", "nodes"), (atom(kind),));
        let nodes: Vec<Atom> = call.timeout(POLL_TIMEOUT).await?;
        Ok(nodes.iter().filter_map(|node| NodeName::from_atom(node).ok()).collect())
    }

    /// Returns the visible peers, and the hidden ones from this cluster. A rust-only node and a BEAM node are hidden from
    /// each other.
    async fn connected_peers(&self, member: &Member) -> Result<BTreeSet<NodeName>, CallError> {
        let mut peers = self.peers(member, "hidden").await?;
        peers.retain(|peer| self.members.iter().any(|other| other.name == *peer));
        peers.extend(self.peers(member, "visible").await?);
        Ok(peers)
    }

    /// Describes the node's peer list if it differs from `expected`.
    async fn mismatch(&self, member: &Member, expected: &BTreeSet<NodeName>) -> Option<String> {
        match self.connected_peers(member).await {
            Ok(peers) if peers == *expected => None,
            Ok(peers) => Some(format!("{} lists {}", member.name, format_names(&peers))),
            Err(error) => Some(format!("cannot list the peers of {}: {}", member.name, ErrorChain(&error))),
        }
    }
}

fn format_names(nodes: &BTreeSet<NodeName>) -> String {
    let names: Vec<&str> = nodes.iter().map(NodeName::as_str).collect();
    if names.is_empty() { "no nodes".to_owned() } else { names.join(", ") }
}
