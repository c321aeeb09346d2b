//! The test cluster handle: node lookup, calls and partitions.

use std::fmt;
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::Duration;

use beamline_node::{FunctionName, Node, NodeBuilder};
use beamline_proto::NodeName;
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::builder::Builder;
use super::error::Error;
use super::life::FLUSH;
use super::member::{Body, Member};
use super::network::{Network, OUTSIDE};
use super::program::Program;
use super::which::Which;

/// A cluster of local nodes for use in a test. See the [module documentation](super) for an overview.
///
/// Dropping the cluster stops all of its nodes, even if the test panics.
pub struct LocalCluster {
    pub(super) members: Vec<Member>,
    pub(super) outside: Node,
    pub(super) network: Network,
    pub(super) cookie: String,
    pub(super) discovery: bool,
    pub(super) patience: Duration,
    /// Whether any method has returned an error.
    troubled: AtomicBool,
}

impl fmt::Debug for LocalCluster {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("LocalCluster").field("nodes", &self.names()).finish_non_exhaustive()
    }
}

impl LocalCluster {
    pub(super) fn new(
        members: Vec<Member>,
        network: Network,
        outside: Node,
        cookie: String,
        discovery: bool,
        patience: Duration,
    ) -> LocalCluster {
        LocalCluster { members, outside, network, cookie, discovery, patience, troubled: AtomicBool::new(false) }
    }

    /// Starts `count` in-process nodes that discover each other, named `BASE1@127.0.0.1` and so on.
    ///
    /// To configure the nodes or export functions, use [`Builder::nodes`].
    ///
    /// # Errors
    /// Fails if any node fails to start.
    pub async fn start(base: &str, count: usize) -> Result<LocalCluster, Error> {
        let plain = |builder: NodeBuilder| builder.start();
        LocalCluster::builder().nodes(base, count, plain).start().await
    }

    /// Starts `count` child processes of `program`, which is a path or the name of a binary built by cargo.
    ///
    /// The nodes are named after the program: `app_a1@127.0.0.1` and so on. To pass arguments or combine several
    /// programs, use [`Builder::programs`].
    ///
    /// # Errors
    /// Fails if any program fails to start or exits during startup.
    pub async fn programs(program: impl Into<PathBuf>, count: usize) -> Result<LocalCluster, Error> {
        let program = Program::new(program);
        LocalCluster::builder().programs(&program.stem(), count, program).start().await
    }

    /// Returns a builder for a cluster with several groups of nodes.
    pub fn builder() -> Builder {
        Builder::new()
    }

    /// Returns the names of all nodes in order, including stopped nodes.
    pub fn names(&self) -> Vec<NodeName> {
        self.members.iter().map(|member| member.name.clone()).collect()
    }

    /// Returns a node's full name.
    ///
    /// # Errors
    /// Fails if the node is not in the cluster.
    pub fn name(&self, which: impl Into<Which>) -> Result<NodeName, Error> {
        self.member(which).map(|member| member.name.clone())
    }

    /// Returns the cluster's randomly generated cookie.
    pub fn cookie(&self) -> &str {
        &self.cookie
    }

    /// Returns the port of an epmd that lists all nodes. Use it to run tools against the cluster:
    /// `ERL_EPMD_PORT=.. beamline nodes app_a1@127.0.0.1`.
    pub fn epmd_port(&self) -> u16 {
        self.network.epmd_port(OUTSIDE)
    }

    /// Returns the hidden client node that [`call`](Self::call) uses. Partitions do not affect it.
    pub fn outside(&self) -> &Node {
        &self.outside
    }

    /// Returns a handle to an in-process node.
    ///
    /// # Errors
    /// Fails if the node is not running or is a child process.
    pub fn node(&self, which: impl Into<Which>) -> Result<Node, Error> {
        let member = self.member(which)?;
        let runs = member.life().is_some();
        let error = if runs { Error::NotInProcess } else { Error::NotRunning };
        member.node().ok_or_else(|| self.trouble(error(member.name.clone())))
    }

    /// Returns a program's stdout and stderr so far. At least the last 256 KiB are kept. In-process nodes have no
    /// output.
    ///
    /// # Errors
    /// Fails if the node is not in the cluster.
    pub fn output(&self, which: impl Into<Which>) -> Result<String, Error> {
        Ok(self.member(which)?.output.text())
    }

    /// Calls a function on a node from the hidden client node, like `:rpc.call`, with a timeout of 5 seconds. For more
    /// options, use [`outside`](Self::outside) directly.
    ///
    /// ```
    /// # use beamline::testing::{Error, LocalCluster};
    /// # #[tokio::main]
    /// # async fn main() -> Result<(), Error> {
    /// let cluster = LocalCluster::start("app_a", 1).await?;
    /// let alive: bool = cluster.call("app_a1", ("erlang", "is_alive"), ()).await?;
    /// assert!(alive);
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// Fails if the node is not in the cluster, the call fails, or the reply cannot be decoded as `T`.
    pub async fn call<T: DeserializeOwned + Send + 'static>(
        &self,
        which: impl Into<Which>,
        function: impl Into<FunctionName>,
        arguments: impl Serialize,
    ) -> Result<T, Error> {
        let member = self.member(which)?;
        self.outside.call(&member.name, function, arguments).await.map_err(|error| self.trouble(error.into()))
    }

    /// Partitions two groups of nodes. Connections between the groups close, and new ones fail until the partition is
    /// [healed](Self::heal). Nodes within a group can still reach each other.
    ///
    /// Both sides notice immediately. To simulate a silent failure that is only detected after `net_ticktime`,
    /// [pause](Self::pause) a node instead.
    ///
    /// # Errors
    /// Fails if a node is not in the cluster.
    pub fn partition<A: Into<Which>, B: Into<Which>>(
        &self,
        one: impl IntoIterator<Item = A>,
        other: impl IntoIterator<Item = B>,
    ) -> Result<(), Error> {
        self.cut(one, other, true)
    }

    /// Removes the partition between two groups of nodes. Discovery reconnects them after its usual retry delay.
    ///
    /// # Errors
    /// Fails if a node is not in the cluster.
    pub fn heal<A: Into<Which>, B: Into<Which>>(
        &self,
        one: impl IntoIterator<Item = A>,
        other: impl IntoIterator<Item = B>,
    ) -> Result<(), Error> {
        self.cut(one, other, false)
    }

    /// Removes all partitions.
    pub fn heal_all(&self) {
        self.network.heal();
    }

    fn cut<A: Into<Which>, B: Into<Which>>(
        &self,
        one: impl IntoIterator<Item = A>,
        other: impl IntoIterator<Item = B>,
        cut: bool,
    ) -> Result<(), Error> {
        let one = one.into_iter().map(|which| self.member(which)).collect::<Result<Vec<_>, _>>()?;
        let other = other.into_iter().map(|which| self.member(which)).collect::<Result<Vec<_>, _>>()?;
        let pairs = one.iter().flat_map(|a| other.iter().map(move |b| (a.place, b.place)));
        pairs.filter(|(a, b)| a != b).for_each(|(a, b)| self.network.cut(a, b, cut));
        Ok(())
    }

    pub(super) fn member(&self, which: impl Into<Which>) -> Result<&Member, Error> {
        let which = which.into();
        let mut members = self.members.iter().enumerate();
        let found = members.find(|(index, member)| which.is(*index, &member.name));
        found
            .map(|(_, member)| member)
            .ok_or_else(|| self.trouble(Error::NoNode { wanted: which.to_string(), there: self.names() }))
    }

    /// Records that an error occurred, so that program output is printed on drop.
    pub(super) fn trouble(&self, error: Error) -> Error {
        self.troubled.store(true, Ordering::Relaxed);
        error
    }
}

impl Drop for LocalCluster {
    fn drop(&mut self) {
        let show = thread::panicking() || self.troubled.load(Ordering::Relaxed);
        for member in &self.members {
            let life = member.life().take();
            let is_program = matches!(&life, Some(life) if matches!(life.body, Body::Program(_)));
            drop(life);
            if show && is_program {
                member.output.settle(FLUSH);
            }
            let output = member.output.text();
            if show && (is_program || !output.is_empty()) {
                eprintln!("---- output of {}:\n{output}", member.name);
            }
        }
    }
}
