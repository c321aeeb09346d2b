//! The public handle to a node.

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use beamline_proto::control::Target;
use beamline_proto::{Cookie, NodeName};
use beamline_term::{Atom, Creation, Pid, atom};
use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::time::timeout;

use crate::builder::{Identity, NodeBuilder};
use crate::call::Call;
use crate::cause::ConnectError;
use crate::connection;
use crate::connection::table::ConnectIntent;
use crate::destination::Destination;
use crate::error::{CallError, SendError};
use crate::events::{DownReason, Events};
use crate::functions::{FunctionName, Module};
use crate::inner::Inner;
use crate::own_name;
use crate::service::global::Global;
use crate::stopped::StopReason;

/// A handle to a running node.
///
/// Clones refer to the same node. It stops when the last handle is dropped, not counting [weak](Node::weak) ones.
#[derive(Clone)]
#[must_use = "the node stops when its last handle is dropped"]
pub struct Node {
    handle: Arc<Handle>,
}

struct Handle {
    inner: Arc<Inner>,
    /// A weak handle does not keep the node running.
    is_weak: bool,
}

impl Drop for Handle {
    fn drop(&mut self) {
        if !self.is_weak {
            self.inner.stop(StopReason::Asked);
        }
    }
}

/// The set of nodes that [`Node::nodes`] returns.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum NodeSet {
    /// Visible peers.
    Visible,
    /// Hidden peers.
    Hidden,
    /// All peers.
    Connected,
    /// Only this node.
    This,
    /// This node and all peers.
    Known,
}

impl std::fmt::Debug for Node {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Node({})", self.name())
    }
}

impl Node {
    /// Creates a builder for a node with this name, such as `app_a@127.0.0.1`. Peers connect to the host after the `@`.
    pub fn builder(name: impl Into<String>) -> NodeBuilder {
        NodeBuilder::new(Identity::Named(name.into()))
    }

    /// Creates a builder for a guest: a node with a dynamic name, like `erl -sname undefined`. This suits tools that
    /// attach to a cluster.
    ///
    /// On start, the guest connects to `host`, which assigns it a unique name. If the host cannot, the guest picks a
    /// random one; see [`NodeBuilder::guest_name`]. It is hidden, does not listen, needs no local epmd, and can also
    /// connect to other nodes. When the connection to its host closes, it loses its name and [stops](Node::stopped).
    ///
    /// ```no_run
    /// # use beamline::node::Node;
    /// # async fn example() -> Result<(), Box<dyn std::error::Error>> {
    /// let host = "app_b@127.0.0.1".parse()?;
    /// let guest = Node::guest(&host).cookie("secret").start().await?;
    /// println!("{} sees {:?}", host, guest.call::<Vec<String>>(&host, ("erlang", "nodes"), ()).await?);
    /// # Ok(())
    /// # }
    /// ```
    pub fn guest(host: &NodeName) -> NodeBuilder {
        NodeBuilder::new(Identity::GuestOf(host.clone()))
    }

    pub(crate) fn new(inner: Arc<Inner>) -> Node {
        Node { handle: Arc::new(Handle { inner, is_weak: false }) }
    }

    /// Returns a handle that does not keep the node running. Its clones are weak too.
    ///
    /// Use it in anything that the node owns, such as exported functions and processes. A normal handle there would
    /// form a cycle, and dropping your handles would never stop the node. Once the node has stopped, calls fail as they
    /// do through any handle.
    ///
    /// ```
    /// # use beamline::node::{Module, Node};
    /// # fn example(node: &Node) {
    /// let weak = node.weak();
    /// node.export(Module::new("Elixir.AppA").function("peers", move || {
    ///     let node = weak.clone();
    ///     async move { Ok(node.list().len()) }
    /// }));
    /// # }
    /// ```
    pub fn weak(&self) -> Node {
        Node { handle: Arc::new(Handle { inner: Arc::clone(self.inner()), is_weak: true }) }
    }

    pub(crate) fn inner(&self) -> &Arc<Inner> {
        &self.handle.inner
    }

    /// Returns the node's name.
    pub fn name(&self) -> &NodeName {
        &self.inner().name
    }

    /// Returns the port that the node listens on, or `None` if it does not listen.
    pub fn port(&self) -> Option<u16> {
        self.inner().port
    }

    /// Returns the node's creation, which distinguishes it from earlier nodes with the same name.
    pub fn creation(&self) -> Creation {
        self.inner().ids.origin().creation()
    }

    /// Connects to a node. Returns immediately if it is already connected.
    ///
    /// Each step is limited by [`Limits::setup_time`](crate::Limits::setup_time). If you drop the future, the attempt
    /// continues for other callers.
    ///
    /// # Errors
    /// Fails if the connection cannot be established. The error contains the [`Cause`](crate::Cause).
    pub async fn connect(&self, peer: &NodeName) -> Result<(), ConnectError> {
        self.inner().connect(peer, ConnectIntent::Explicit).await
    }

    /// Like [`connect`](Node::connect), but fails if the peer has restarted since it was last connected.
    ///
    /// The application on a restarted peer may still be starting, and connecting would make the whole cluster send it
    /// calls. The peer does not notice the rejected attempt. Pass its new creation as `accepted` to connect anyway. A
    /// peer that was never connected is always accepted.
    ///
    /// # Errors
    /// Fails if the connection cannot be established. After a restart, the cause is
    /// [`Cause::Restarted`](crate::Cause::Restarted).
    pub async fn reconnect(&self, peer: &NodeName, accepted: Option<Creation>) -> Result<(), ConnectError> {
        self.inner().connect(peer, ConnectIntent::Reconnect(accepted)).await
    }

    /// Records the address at which a peer was discovered.
    ///
    /// Connection attempts try this address for up to one second, then fall back to the resolver. A node with a custom
    /// [`Resolver`](crate::Resolver) ignores hints.
    pub fn add_address_hint(&self, peer: &NodeName, address: IpAddr) {
        self.inner().hints.insert(peer, address);
    }

    /// Waits until the host in the node's name resolves to this machine, so that peers can connect to it.
    ///
    /// The wait is limited by [`Limits::own_name`](crate::Limits::own_name), and is skipped if the host is an IP
    /// address. Discovery calls this before it dials.
    pub async fn wait_until_resolvable(&self) {
        self.inner().own_name.get_or_init(|| own_name::wait_until_resolvable(self.inner())).await;
    }

    /// Closes the connection to a node. Returns `false` if it was not connected.
    ///
    /// Other nodes treat this as a lost connection. To prevent overlapping partitions, they disconnect from one of the
    /// two sides until they are reconnected. Use [`disconnect_cleanly`](Node::disconnect_cleanly) to avoid that.
    pub fn disconnect(&self, peer: &NodeName) -> bool {
        self.inner().disconnect(peer, &DownReason::Disconnect)
    }

    /// Closes the connection to a running node without affecting the rest of the cluster, for example when discovery no
    /// longer lists it. Returns `false` if it was not connected.
    ///
    /// The peer is asked to close the connection. After one second, this node closes it.
    pub async fn disconnect_cleanly(&self, peer: &NodeName) -> bool {
        if !self.is_connected(peer) {
            return false;
        }
        let mut events = self.events();
        self.inner().global.disconnect_cleanly(peer);
        let disconnected = async { while self.is_connected(peer) && events.next().await.is_some() {} };
        if timeout(Duration::from_secs(1), disconnected).await.is_err() {
            self.disconnect(peer);
        }
        true
    }

    /// The old name of [`disconnect_cleanly`](Node::disconnect_cleanly).
    #[deprecated(since = "0.2.0", note = "use `disconnect_cleanly`")]
    pub async fn part(&self, peer: &NodeName) -> bool {
        self.disconnect_cleanly(peer).await
    }

    /// Returns the connected visible nodes, like `Node.list()`.
    pub fn list(&self) -> Vec<NodeName> {
        self.nodes(NodeSet::Visible)
    }

    /// Returns the nodes in a set, like `Node.list(kind)`.
    pub fn nodes(&self, set: NodeSet) -> Vec<NodeName> {
        self.inner().nodes(set)
    }

    /// Returns whether this node is connected to `peer`.
    pub fn is_connected(&self, peer: &NodeName) -> bool {
        self.inner().connections.get(peer.as_atom()).is_some()
    }

    /// Sets the cookie for future connections to and from a peer, like `Node.set_cookie(peer, cookie)`. Open
    /// connections are not affected.
    ///
    /// Pass this node's own name to change the default cookie. An empty cookie removes a peer's override, and is
    /// ignored for the default.
    pub fn set_cookie(&self, peer: &NodeName, cookie: impl Into<Cookie>) {
        if peer == self.name() {
            self.inner().cookies.set_default(cookie.into());
        } else {
            self.inner().cookies.set(peer, cookie.into());
        }
    }

    /// Checks that a node is reachable and accepts this one, like `Node.ping`. Connects first if necessary.
    ///
    /// # Errors
    /// Fails if the peer cannot be reached, rejects this node or does not reply.
    pub async fn ping(&self, peer: &NodeName) -> Result<(), CallError> {
        if peer == self.name() {
            return Ok(());
        }
        let request = (atom("is_auth"), self.name().to_atom());
        let server = Target::Name(atom("net_kernel"));
        let reply: Atom = Call::server(self.inner(), peer, server, &request).await?;
        if reply == "yes" {
            return Ok(());
        }
        Err(CallError::Exited { node: peer.clone(), reason: reply.into() })
    }

    /// Calls a function on a node, like `:erpc.call`. Pass the arguments as a tuple or a sequence, or `()` for none.
    ///
    /// The arguments are encoded before this returns. Tens of megabytes block a runtime worker for milliseconds, so
    /// make such calls on a separate thread, for example with [`tokio::task::spawn_blocking`].
    ///
    /// ```no_run
    /// # async fn example(node: beamline::node::Node, peer: beamline::proto::NodeName) -> Result<(), beamline::node::CallError> {
    /// let sum: i64 = node.call(&peer, ("Elixir.Kernel", "+"), (1, 2)).await?;
    /// # Ok(())
    /// # }
    /// ```
    pub fn call<T: DeserializeOwned + Send + 'static>(
        &self,
        peer: &NodeName,
        function: impl Into<FunctionName>,
        arguments: impl Serialize,
    ) -> Call<T> {
        Call::function(self.inner(), peer, function.into(), &arguments)
    }

    /// Calls a local or remote `GenServer`, like `GenServer.call(server, request)`. The server is a pid, a local name,
    /// or a name with its node.
    ///
    /// ```no_run
    /// # use beamline::node::{CallError, Node, NodeName};
    /// # async fn example(node: Node, peer: NodeName) -> Result<(), CallError> {
    /// let count: i64 = node.call_server(("counter", &peer), "get").await?;
    /// # Ok(())
    /// # }
    /// ```
    pub fn call_server<T: DeserializeOwned + Send + 'static>(
        &self,
        server: impl Into<Destination>,
        request: impl Serialize,
    ) -> Call<T> {
        Call::to(self.inner(), server.into(), &request)
    }

    /// Calls a `GenServer` by its registered name.
    #[deprecated(since = "0.2.0", note = "use `call_server((name, peer), request)`")]
    pub fn server_call<T: DeserializeOwned + Send + 'static>(
        &self,
        name: Atom,
        peer: &NodeName,
        request: impl Serialize,
    ) -> Call<T> {
        self.call_server((name, peer), request)
    }

    /// Calls a `GenServer` by its pid.
    #[deprecated(since = "0.2.0", note = "use `call_server`")]
    pub fn server_call_pid<T: DeserializeOwned + Send + 'static>(&self, pid: &Pid, request: impl Serialize) -> Call<T> {
        self.call_server(pid, request)
    }

    /// Sends a message, connecting first if necessary.
    ///
    /// On return the message is queued, and will arrive unless the connection closes. Like in Erlang, a message to a
    /// process that does not exist is dropped.
    ///
    /// This waits for the connection and for space in the send queue, so use [`tokio::time::timeout`] to limit it. If
    /// the future is dropped while waiting, nothing is sent. Large binaries are sent without copying, whether they are
    /// in a [`Term`](beamline_term::Term) or in a [`Binary`](beamline_term::Binary) field of your own type.
    ///
    /// # Errors
    /// Fails if the message cannot be encoded or the recipient's node cannot be reached.
    pub async fn send(&self, to: impl Into<Destination>, message: &(impl Serialize + ?Sized)) -> Result<(), SendError> {
        self.inner().send_from(&self.inner().caller_process, to.into(), connection::payload(message)?).await
    }

    /// Exports a module's functions, replacing any with the same name and arity.
    ///
    /// The module's other functions keep their access rules. To restrict a function, export it again. A function that
    /// needs the node should capture a [weak](Node::weak) handle.
    pub fn export(&self, module: Module) {
        self.inner().functions.add(module);
        // A concurrent stop may have cleared the table already.
        if self.inner().is_stopping() {
            self.inner().functions.clear();
        }
    }

    /// Subscribes to the events of peers connecting and disconnecting.
    pub fn events(&self) -> Events {
        Events::new(self.inner().events.subscribe(), self.inner().stopping.subscribe())
    }

    /// Returns a handle to `global`, the cluster-wide name registry.
    pub fn global(&self) -> Global {
        Global::new(self.inner())
    }

    /// Waits until the node has stopped and returns the reason.
    ///
    /// A node stops when you call [`stop`](Node::stop), when it is a [guest](Node::guest) and loses its host, or when
    /// one of its essential services exits.
    pub async fn stopped(&self) -> StopReason {
        let mut stopping = self.inner().stopping.subscribe();
        // The node owns the sender, so this always returns a reason.
        let reason = stopping.wait_for(Option::is_some).await.ok().and_then(|reason| reason.clone());
        reason.unwrap_or(StopReason::Asked)
    }

    /// Stops the node. Peers see it disconnect immediately, and its name is free in epmd when this returns.
    ///
    /// Running calls are lost. Use [`drain`](Node::drain) to finish them first.
    pub async fn stop(self) {
        let inner = Arc::clone(self.inner());
        drop(self);
        inner.stop(StopReason::Asked);
        // Wait even if the node had stopped by itself, because its cleanup may still be running.
        inner.wait_until_released().await;
    }
}
