//! The interface between the reconciler and a node, like libcluster's `connect`, `disconnect` and `list_nodes`.
//!
//! [`Node`] implements [`Connector`]. To customise any of these operations, wrap the node. This connector never
//! disconnects, so a draining peer keeps its connections until it stops:
//!
//! ```
//! use beamline::cluster::Connector;
//! use beamline::node::{ConnectError, Creation, Node, NodeName};
//!
//! #[derive(Clone)]
//! struct Draining(Node);
//!
//! impl Connector for Draining {
//!     type Error = ConnectError;
//!
//!     fn name(&self) -> &NodeName {
//!         self.0.name()
//!     }
//!
//!     fn as_node(&self) -> Option<&Node> {
//!         Some(&self.0)
//!     }
//!
//!     fn is_connected(&self, node: &NodeName) -> bool {
//!         self.0.is_connected(node)
//!     }
//!
//!     fn changes(&self) -> impl Future<Output = ()> + Send + 'static {
//!         Connector::changes(&self.0)
//!     }
//!
//!     async fn connect(&self, node: &NodeName) -> Result<(), ConnectError> {
//!         self.0.connect(node).await
//!     }
//!
//!     async fn reconnect(&self, node: &NodeName, accepted: Option<Creation>) -> Result<(), ConnectError> {
//!         self.0.reconnect(node, accepted).await
//!     }
//!
//!     fn new_creation(error: &ConnectError) -> Option<Creation> {
//!         <Node as Connector>::new_creation(error)
//!     }
//!
//!     async fn disconnect(&self, node: &NodeName) -> Result<bool, ConnectError> {
//!         println!("{node} left; it may close the connection itself");
//!         Ok(false)
//!     }
//! }
//! ```

use std::{error::Error, net::IpAddr};

use beamline_node::{Cause, ConnectError, Module, Node, NodeSet};
use beamline_proto::{Cookie, Creation, NodeName};

/// The node operations that the reconciler uses. See the [module documentation](self) for an example.
#[diagnostic::on_unimplemented(
    message = "`{Self}` cannot connect a cluster",
    note = "pass a reference to a `Node`, or to a type that implements `Connector`: `Cluster::from_env(&node)`"
)]
pub trait Connector: Clone + Send + Sync + 'static {
    /// The error for a failed connect or disconnect. It is written to the log.
    type Error: Error + Send + Sync + 'static;

    /// Returns the local node's name.
    fn name(&self) -> &NodeName;

    /// Returns the node, if this connector is or wraps one. Its entities then wait for discovery before they start.
    /// Without it, an unlisted node is disconnected even if it drains, or other members keep it.
    fn as_node(&self) -> Option<&Node> {
        None
    }

    /// Returns the local node's cookie. `postgres` needs it without a `channel_name`, and `authenticated_gossip` without
    /// a `secret`.
    fn cookie(&self) -> Option<Cookie> {
        None
    }

    /// Returns whether `node` is connected, as either a visible or a hidden node.
    fn is_connected(&self, node: &NodeName) -> bool;

    /// Returns whether a connected node is hidden. Only used for the cluster status.
    fn is_hidden(&self, _node: &NodeName) -> bool {
        false
    }

    /// Completes once a connection has opened or closed since this call. Spurious wake-ups are harmless.
    fn changes(&self) -> impl Future<Output = ()> + Send + 'static;

    /// Completes once any visible node is connected, or a rust-only node has joined a BEAM cluster. By default,
    /// [`Cluster::joined`](crate::Cluster::joined) only notices nodes that a topology has discovered.
    fn first_peer(&self) -> impl Future<Output = ()> + Send + 'static {
        std::future::pending()
    }

    /// Completes when the node starts to leave its cluster. Its topologies then stop, and its connections stay open.
    fn leaving(&self) -> impl Future<Output = ()> + Send + 'static {
        std::future::pending()
    }

    /// Connects to `node`, or succeeds if it is already connected. Must complete within the node's connection set-up
    /// timeout.
    fn connect(&self, node: &NodeName) -> impl Future<Output = Result<(), Self::Error>> + Send;

    /// Connects like [`connect`](Connector::connect), but fails if `node` has restarted since it was last connected,
    /// because its application may still be starting. A node that has restarted with the accepted creation is allowed.
    ///
    /// The default implementation connects to restarted nodes immediately.
    fn reconnect(
        &self,
        node: &NodeName,
        _accepted: Option<Creation>,
    ) -> impl Future<Output = Result<(), Self::Error>> + Send {
        self.connect(node)
    }

    /// Returns the node's new creation if [`reconnect`](Connector::reconnect) failed because the node has restarted.
    fn new_creation(_error: &Self::Error) -> Option<Creation> {
        None
    }

    /// If a dial failed because the host's epmd does not list the node, returns the names that it does list.
    fn registered_names(_error: &Self::Error) -> Option<&[String]> {
        None
    }

    /// Records the address where a node was found, so that it can be tried before resolving the node's host name.
    fn add_address_hint(&self, _node: &NodeName, _address: IpAddr) {}

    /// Returns the connected nodes and their addresses. `dns_cluster` uses them to recognise nodes that are named by
    /// host, because dialing a connected node under another name closes its connection.
    fn peer_addresses(&self) -> Vec<(NodeName, IpAddr)> {
        Vec::new()
    }

    /// Waits, for a limited time, until other nodes can reach this node by name. No dial starts before this completes.
    fn wait_until_resolvable(&self) -> impl Future<Output = ()> + Send {
        std::future::ready(())
    }

    /// Disconnects from `node`. Returns `false` if it was not connected. The reconciler retries after an error.
    fn disconnect(&self, node: &NodeName) -> impl Future<Output = Result<bool, Self::Error>> + Send;

    /// Exports the module that lets other nodes query the cluster status. The default implementation does nothing.
    fn export(&self, _module: Module) {}

    /// Returns a short, stable code for an error. It is used in metrics and to recognise repeated failures.
    fn code(_error: &Self::Error) -> &'static str {
        "error"
    }

    /// Returns whether the error means that the node belongs to another cluster.
    fn is_foreign(_error: &Self::Error) -> bool {
        false
    }

    /// Returns whether the error means that the dialed name is an alias of the local node.
    fn is_own_name(_error: &Self::Error) -> bool {
        false
    }
}

impl Connector for Node {
    type Error = ConnectError;

    fn name(&self) -> &NodeName {
        self.name()
    }

    fn as_node(&self) -> Option<&Node> {
        Some(self)
    }

    fn cookie(&self) -> Option<Cookie> {
        Some(self.default_cookie())
    }

    fn is_connected(&self, node: &NodeName) -> bool {
        self.is_connected(node)
    }

    fn is_hidden(&self, node: &NodeName) -> bool {
        self.nodes(NodeSet::Hidden).contains(node)
    }

    fn changes(&self) -> impl Future<Output = ()> + Send + 'static {
        let mut events = self.events();
        async move {
            if events.next().await.is_none() {
                // The node has stopped.
                std::future::pending().await
            }
        }
    }

    fn leaving(&self) -> impl Future<Output = ()> + Send + 'static {
        self.draining()
    }

    fn first_peer(&self) -> impl Future<Output = ()> + Send + 'static {
        let node = self.weak();
        let joined = beamline_node::internal::joined_as_rust_only(&node);
        let visible_peer = async move {
            loop {
                let changed = Connector::changes(&node);
                if !node.list().is_empty() {
                    return;
                }
                changed.await;
            }
        };
        async move {
            tokio::select! {
                biased;
                () = visible_peer => {}
                () = joined => {}
            }
        }
    }

    async fn connect(&self, node: &NodeName) -> Result<(), ConnectError> {
        self.connect(node).await
    }

    async fn reconnect(&self, node: &NodeName, accepted: Option<Creation>) -> Result<(), ConnectError> {
        self.reconnect(node, accepted).await
    }

    fn new_creation(error: &ConnectError) -> Option<Creation> {
        match error.cause() {
            Cause::Restarted { creation } => Some(*creation),
            _ => None,
        }
    }

    fn registered_names(error: &ConnectError) -> Option<&[String]> {
        match error.cause() {
            Cause::NotRegistered { registered } => Some(registered),
            _ => None,
        }
    }

    fn add_address_hint(&self, node: &NodeName, address: IpAddr) {
        self.add_address_hint(node, address);
    }

    fn peer_addresses(&self) -> Vec<(NodeName, IpAddr)> {
        beamline_node::internal::peer_addresses(self)
    }

    async fn wait_until_resolvable(&self) {
        self.wait_until_resolvable().await;
    }

    async fn disconnect(&self, node: &NodeName) -> Result<bool, ConnectError> {
        // The peer keeps running, so other nodes must not treat this as a lost connection.
        Ok(self.disconnect_cleanly(node).await)
    }

    fn export(&self, module: Module) {
        self.export(module);
    }

    fn code(error: &ConnectError) -> &'static str {
        error.cause().code()
    }

    fn is_foreign(error: &ConnectError) -> bool {
        matches!(error.cause(), Cause::Cookie { .. })
    }

    fn is_own_name(error: &ConnectError) -> bool {
        matches!(error.cause(), Cause::Itself)
    }
}
