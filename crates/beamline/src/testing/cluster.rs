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
use tempfile::TempDir;

use super::builder::Builder;
use super::error::{Error, database_advice};
use super::lifecycle::FLUSH_TIMEOUT;
use super::member::{Member, Runtime};
use super::network::{CLIENT, Mode, Network};
use super::program::Program;
use super::selector::NodeSelector;

/// A cluster of local nodes for use in a test. See the [module documentation](super) for an overview.
///
/// Dropping the cluster stops all of its nodes, even if the test panics.
pub struct LocalCluster {
    pub(super) members: Vec<Member>,
    pub(super) client: Node,
    pub(super) network: Network,
    pub(super) cookie: String,
    pub(super) discovery: bool,
    pub(super) timeout: Duration,
    /// The folder of the programs' default store.
    pub(super) folder: TempDir,
    /// Whether any method has returned an error.
    had_error: AtomicBool,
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
        client: Node,
        cookie: String,
        discovery: bool,
        timeout: Duration,
        folder: TempDir,
    ) -> LocalCluster {
        LocalCluster { members, client, network, cookie, discovery, timeout, folder, had_error: AtomicBool::new(false) }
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
    pub fn name(&self, selector: impl Into<NodeSelector>) -> Result<NodeName, Error> {
        self.member(selector).map(|member| member.name.clone())
    }

    /// Returns the cluster's randomly generated cookie.
    pub fn cookie(&self) -> &str {
        &self.cookie
    }

    /// Returns the port of an epmd that lists all nodes. Use it to run tools against the cluster:
    /// `ERL_EPMD_PORT=.. beamline nodes app_a1@127.0.0.1`.
    pub fn epmd_port(&self) -> u16 {
        self.network.epmd_port(CLIENT)
    }

    /// Returns the hidden client node that [`call`](Self::call) uses. Partitions do not affect it.
    pub fn client(&self) -> &Node {
        &self.client
    }

    /// Returns a handle to an in-process node.
    ///
    /// # Errors
    /// Fails if the node is not running or is a child process.
    pub fn node(&self, selector: impl Into<NodeSelector>) -> Result<Node, Error> {
        let member = self.member(selector)?;
        let is_running = member.instance().is_some();
        let error = if is_running { Error::NotInProcess } else { Error::NotRunning };
        member.node().ok_or_else(|| self.record_error(error(member.name.clone())))
    }

    /// Returns a program's stdout and stderr so far. At least the last 256 KiB are kept. In-process nodes have no
    /// output.
    ///
    /// # Errors
    /// Fails if the node is not in the cluster.
    pub fn output(&self, selector: impl Into<NodeSelector>) -> Result<String, Error> {
        Ok(self.member(selector)?.output.text())
    }

    /// Calls a function on a node from the hidden client node, like `:rpc.call`, with a timeout of 5 seconds. For more
    /// options, use [`client`](Self::client) directly.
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
        selector: impl Into<NodeSelector>,
        function: impl Into<FunctionName>,
        arguments: impl Serialize,
    ) -> Result<T, Error> {
        let member = self.member(selector)?;
        self.client.call(&member.name, function, arguments).await.map_err(|error| self.record_error(error.into()))
    }

    /// Partitions two groups of nodes. Connections between the groups close, and new ones fail until the partition is
    /// [healed](Self::heal). Nodes within a group can still reach each other.
    ///
    /// Both sides notice immediately. Most real network faults are silent: see
    /// [`partition_silently`](Self::partition_silently).
    ///
    /// # Errors
    /// Fails if a node is not in the cluster.
    pub fn partition<A: Into<NodeSelector>, B: Into<NodeSelector>>(
        &self,
        one: impl IntoIterator<Item = A>,
        other: impl IntoIterator<Item = B>,
    ) -> Result<(), Error> {
        self.set_mode(one, other, Mode::Cut)
    }

    /// Partitions two groups of nodes like a network that drops their packets. No connection closes, so the nodes only
    /// notice after their `net_ticktime`, and new connection attempts time out.
    ///
    /// If the partition is [healed](Self::heal) before that, the delayed data arrives, as TCP would retransmit it.
    ///
    /// # Errors
    /// Fails if a node is not in the cluster.
    pub fn partition_silently<A: Into<NodeSelector>, B: Into<NodeSelector>>(
        &self,
        one: impl IntoIterator<Item = A>,
        other: impl IntoIterator<Item = B>,
    ) -> Result<(), Error> {
        self.set_mode(one, other, Mode::Held)
    }

    /// Removes the partition between two groups of nodes. Discovery reconnects them after its usual retry delay.
    ///
    /// # Errors
    /// Fails if a node is not in the cluster.
    pub fn heal<A: Into<NodeSelector>, B: Into<NodeSelector>>(
        &self,
        one: impl IntoIterator<Item = A>,
        other: impl IntoIterator<Item = B>,
    ) -> Result<(), Error> {
        self.set_mode(one, other, Mode::Open)
    }

    /// Removes all partitions.
    pub fn heal_all(&self) {
        self.network.heal();
    }

    fn set_mode<A: Into<NodeSelector>, B: Into<NodeSelector>>(
        &self,
        one: impl IntoIterator<Item = A>,
        other: impl IntoIterator<Item = B>,
        mode: Mode,
    ) -> Result<(), Error> {
        let one = one.into_iter().map(|selector| self.member(selector)).collect::<Result<Vec<_>, _>>()?;
        let other = other.into_iter().map(|selector| self.member(selector)).collect::<Result<Vec<_>, _>>()?;
        let pairs = one.iter().flat_map(|a| other.iter().map(move |b| (a.endpoint, b.endpoint)));
        for (a, b) in pairs.filter(|(a, b)| a != b) {
            self.network.set_mode(a, b, mode);
        }
        Ok(())
    }

    pub(super) fn member(&self, selector: impl Into<NodeSelector>) -> Result<&Member, Error> {
        let selector = selector.into();
        let mut members = self.members.iter().enumerate();
        let found = members.find(|(index, member)| selector.matches(*index, &member.name));
        found
            .map(|(_, member)| member)
            .ok_or_else(|| self.record_error(Error::NoNode { wanted: selector.to_string(), there: self.names() }))
    }

    /// Records that an error occurred, so that program output is printed on drop.
    pub(super) fn record_error(&self, error: Error) -> Error {
        self.had_error.store(true, Ordering::Relaxed);
        error
    }
}

impl Drop for LocalCluster {
    fn drop(&mut self) {
        let show = thread::panicking() || self.had_error.load(Ordering::Relaxed);
        for member in &self.members {
            let instance = member.instance().take();
            let is_program = matches!(&instance, Some(instance) if matches!(instance.runtime, Runtime::Program(_)));
            drop(instance);
            if show && is_program {
                member.output.wait_until_complete(FLUSH_TIMEOUT);
            }
            let output = member.output.text();
            if show && (is_program || !output.is_empty()) {
                eprintln!("---- output of {}:\n{output}{}", member.name, database_advice());
            }
        }
    }
}
