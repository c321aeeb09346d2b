//! An epmd server that runs as a task in this program.
//!
//! `beamline_proto::epmd::Registry` implements the rules, and this module handles the sockets. Clients are untrusted:
//! each request has a timeout, and only one request is read per connection. The number of unregistered connections is
//! limited, and the oldest is dropped first, so that silent clients cannot lock out a node.

use std::{
    collections::{BTreeMap, HashMap},
    io,
    net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr},
    sync::{Arc, Mutex, MutexGuard},
    time::Duration,
};

use beamline_proto::epmd::{
    ConnectionId, DEFAULT_PORT, NextAction, NodeInfo, Registry, Request, RequestError, RequestParser,
};
use beamline_util::{boxed, lock};
use socket2::{Domain, Protocol, Socket, Type};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::{TcpListener, TcpStream},
    sync::watch,
    task::{AbortHandle, JoinSet},
    time::{sleep, timeout},
};
use tracing::debug;

use super::EpmdError;

/// The addresses and limits of an epmd [`Server`].
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct ServerOptions {
    /// The port. Use 0 to pick a free port, for example in tests.
    pub port: u16,
    /// The addresses to listen on, in addition to loopback. `None` means all of the host's addresses.
    pub addresses: Option<Vec<IpAddr>>,
    /// Whether clients can unregister any node, and stop the daemon while nodes are registered.
    pub relaxed: bool,
    /// The maximum number of connections that have not registered a node. At the limit, the oldest is closed.
    pub max_pending: usize,
    /// The maximum number of registered nodes.
    pub(crate) max_nodes: usize,
    /// The timeout for a client to send its request, and to read the reply.
    pub idle: Duration,
}

impl Default for ServerOptions {
    /// Returns port 4369 on all addresses, strict checks, 512 pending connections, 4096 nodes and a 60 s timeout.
    fn default() -> Self {
        Self {
            port: DEFAULT_PORT,
            addresses: None,
            relaxed: false,
            max_pending: 512,
            max_nodes: 4096,
            idle: Duration::from_secs(60),
        }
    }
}

/// A running epmd server. Dropping it closes its sockets, and the registered nodes then look for another daemon.
#[derive(Debug)]
pub struct Server {
    addresses: Vec<SocketAddr>,
    killed: watch::Receiver<bool>,
    _listeners: JoinSet<()>,
}

impl Server {
    /// Starts the server. Fails unless all requested addresses can be bound, except that unavailable IPv6 addresses are
    /// skipped.
    pub async fn bind(options: ServerOptions) -> Result<Self, EpmdError> {
        // A second server could hide the nodes of the first. A node that serves epmd has already tried to register.
        for ip in addresses_to_bind(options.addresses.as_deref()) {
            let address = SocketAddr::new(ip, options.port);
            beamline_util::listener::check_free(address)
                .await
                .map_err(|error| EpmdError::Bind { address, source: Arc::new(error) })?;
        }
        Self::bind_for(options, None)
    }

    /// Starts the server inside a node, which gets its name before any other that asks for it. If it lost that race, its start
    /// would fail and end the server, and the name would be free again while the winner runs.
    pub(super) fn bind_for(options: ServerOptions, owner: Option<NodeInfo>) -> Result<Self, EpmdError> {
        let mut port = options.port;
        let mut listeners = Vec::new();
        for ip in addresses_to_bind(options.addresses.as_deref()) {
            let address = SocketAddr::new(ip, port);
            match listen(address) {
                Ok(listener) => {
                    port = listener.local_addr().map_or(port, |address| address.port());
                    listeners.push(listener);
                }
                Err(error) if ip.is_ipv6() && no_such_address(&error) => {
                    debug!(%address, %error, "skipping unavailable IPv6 address")
                }
                Err(error) => {
                    return Err(EpmdError::Bind { address, source: Arc::new(error) });
                }
            }
        }
        let (kill, killed) = watch::channel(false);
        let shared = Arc::new(Shared {
            state: Mutex::new(State {
                registry: Registry::new(port, options.relaxed),
                next: 0,
                pending: BTreeMap::new(),
                registered: HashMap::new(),
            }),
            options,
            kill,
            reserved: watch::Sender::new(owner),
        });
        let addresses = listeners.iter().filter_map(|listener| listener.local_addr().ok()).collect();
        let mut tasks = JoinSet::new();
        for listener in listeners {
            tasks.spawn(boxed(accept(listener, shared.clone())));
        }
        Ok(Self { addresses, killed, _listeners: tasks })
    }

    /// Returns the addresses that the server listens on.
    pub fn addresses(&self) -> &[SocketAddr] {
        &self.addresses
    }

    /// Returns the port that the server listens on.
    pub fn port(&self) -> u16 {
        self.addresses.first().map_or(0, SocketAddr::port)
    }

    /// Waits until a client stops the server with a KILL request. Without one, the server runs until it is dropped.
    pub async fn killed(&mut self) {
        // An error means that all tasks have exited, which also counts.
        let _ = self.killed.wait_for(|killed| *killed).await;
    }
}

/// Returns the addresses to bind. Loopback is always first, so that two servers that start together cannot each get
/// some of the addresses.
fn addresses_to_bind(given: Option<&[IpAddr]>) -> Vec<IpAddr> {
    let Some(given) = given else {
        return vec![Ipv4Addr::UNSPECIFIED.into(), Ipv6Addr::UNSPECIFIED.into()];
    };
    if given.iter().any(IpAddr::is_unspecified) {
        return addresses_to_bind(None);
    }
    let mut addresses: Vec<IpAddr> = vec![Ipv4Addr::LOCALHOST.into(), Ipv6Addr::LOCALHOST.into()];
    for address in given {
        if !addresses.contains(address) {
            addresses.push(*address);
        }
    }
    addresses
}

fn listen(address: SocketAddr) -> io::Result<TcpListener> {
    let socket = Socket::new(Domain::for_address(address), Type::STREAM, Some(Protocol::TCP))?;
    // On Windows, this would let a second epmd take the port.
    socket.set_reuse_address(cfg!(unix))?;
    if address.is_ipv6() {
        // IPv4 has a separate listener.
        socket.set_only_v6(true)?;
    }
    socket.set_nonblocking(true)?;
    socket.bind(&address.into())?;
    socket.listen(128)?;
    TcpListener::from_std(socket.into())
}

/// The standard library has no stable kind for this error.
const EAFNOSUPPORT: i32 = if cfg!(target_os = "linux") {
    97
} else if cfg!(windows) {
    10047
} else {
    47
};

fn no_such_address(error: &io::Error) -> bool {
    error.kind() == io::ErrorKind::AddrNotAvailable
        || error.kind() == io::ErrorKind::Unsupported
        || error.raw_os_error() == Some(EAFNOSUPPORT)
}

#[derive(Debug)]
struct Shared {
    state: Mutex<State>,
    options: ServerOptions,
    kill: watch::Sender<bool>,
    /// The node that runs this server, until it has registered.
    reserved: watch::Sender<Option<NodeInfo>>,
}

#[derive(Debug)]
struct State {
    registry: Registry,
    next: ConnectionId,
    /// The connections that have not registered a node, oldest first.
    pending: BTreeMap<ConnectionId, AbortHandle>,
    registered: HashMap<ConnectionId, AbortHandle>,
}

impl Shared {
    fn state(&self) -> MutexGuard<'_, State> {
        lock(&self.state)
    }
}

async fn accept(listener: TcpListener, shared: Arc<Shared>) {
    let mut killed = shared.kill.subscribe();
    let mut connections = JoinSet::new();
    loop {
        tokio::select! {
            accepted = listener.accept() => match accepted {
                Ok((stream, _)) => admit(stream, &shared, &mut connections),
                Err(error) => {
                    // Most likely out of file descriptors. Wait for some to be closed.
                    debug!(%error, "epmd cannot accept a connection");
                    sleep(Duration::from_millis(50)).await;
                }
            },
            Some(_) = connections.join_next() => {}
            () = async { drop(killed.wait_for(|killed| *killed).await) } => return,
        }
    }
}

fn admit(stream: TcpStream, shared: &Arc<Shared>, connections: &mut JoinSet<()>) {
    let mut state = shared.state();
    if state.pending.len() >= shared.options.max_pending
        && let Some((_, oldest)) = state.pending.pop_first()
    {
        oldest.abort();
    }
    state.next += 1;
    let id = state.next;
    let shared = Arc::clone(shared);
    // The task needs the lock, so it cannot run before the entry is inserted. `Connection` takes the lock on drop and
    // must be created inside the task, because a runtime that is shutting down drops the future right here.
    let task = connections.spawn(boxed(async move { Connection { id, shared }.serve(stream).await }));
    state.pending.insert(id, task);
}

/// A client connection. Dropping it, on close or abort, releases its name.
struct Connection {
    id: ConnectionId,
    shared: Arc<Shared>,
}

impl Drop for Connection {
    fn drop(&mut self) {
        let mut state = self.shared.state();
        state.pending.remove(&self.id);
        state.registered.remove(&self.id);
        if let Some(name) = state.registry.closed(self.id) {
            debug!(?name, "unregistered from epmd");
        }
    }
}

impl Connection {
    async fn serve(self, mut stream: TcpStream) {
        let idle = self.shared.options.idle;
        let Ok(Some(request)) = timeout(idle, read_request(&mut stream)).await else {
            return;
        };
        if !is_from_this_host(&stream) && !request.as_ref().is_ok_and(Request::is_for_all_hosts) {
            return;
        }
        let mut is_owner = false;
        if let Ok(Request::Alive2(node)) = &request {
            let is_rival = |owner: &NodeInfo| owner.name == node.name && owner.port != node.port;
            let mut reserved = self.shared.reserved.subscribe();
            let Ok(owner) = reserved.wait_for(|owner| !owner.as_ref().is_some_and(is_rival)).await else { return };
            is_owner = owner.as_ref().is_some_and(|owner| owner.name == node.name);
        }
        let reply = {
            let mut state = self.shared.state();
            if state.registered.len() >= self.shared.options.max_nodes && is_registration(&request) {
                return;
            }
            let reply = state.registry.handle(self.id, request, rand::random());
            if reply.as_ref().is_some_and(|reply| reply.then == NextAction::Registered)
                && let Some(task) = state.pending.remove(&self.id)
            {
                state.registered.insert(self.id, task);
            }
            reply
        };
        if is_owner {
            self.shared.reserved.send_replace(None);
        }
        let Some(reply) = reply else { return };
        if !matches!(timeout(idle, stream.write_all(&reply.bytes)).await, Ok(Ok(()))) {
            return;
        }
        match reply.then {
            NextAction::Registered => {
                // Any byte or EOF ends the registration. Release the name before closing, because the node may be
                // waiting for the close.
                let _ = stream.read_u8().await;
                drop(self);
            }
            NextAction::Linger => drop(timeout(idle, stream.read_u8()).await),
            NextAction::Close => drop(stream.shutdown().await),
            NextAction::CloseBoth(other) => {
                if let Some(task) = self.shared.state().registered.remove(&other) {
                    task.abort();
                }
                drop(stream.shutdown().await);
            }
            NextAction::Exit => {
                drop(stream.shutdown().await);
                self.shared.kill.send_replace(true);
            }
        }
    }
}

type Parsed = Result<Request, RequestError>;

fn is_registration(request: &Parsed) -> bool {
    matches!(request, Ok(Request::Alive2(_)))
}

/// Returns whether the client is local, by the same rule as Erlang's epmd: its address is loopback, or equals the
/// address that it connected to.
fn is_from_this_host(stream: &TcpStream) -> bool {
    let ips = stream.peer_addr().and_then(|peer| Ok((peer.ip(), stream.local_addr()?.ip())));
    ips.is_ok_and(|(peer, own)| peer.is_loopback() || peer == own)
}

/// Reads one request. Returns `None` if the connection closes first.
async fn read_request(stream: &mut TcpStream) -> Option<Parsed> {
    let mut parser = RequestParser::default();
    let mut buffer = [0; 512];
    loop {
        match stream.read(&mut buffer).await {
            Ok(0) | Err(_) => return None,
            Ok(read) => {
                if let Some(request) = parser.push(&buffer[..read]) {
                    return Some(request);
                }
            }
        }
    }
}
