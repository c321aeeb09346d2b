//! Keeps a node registered with epmd for as long as it runs.
//!
//! Like in Erlang, nothing is written to the connection after registering. If it closes, the node registers the same
//! name and port again, retries every 2 s, and keeps its creation. With [`Epmd::Auto`], each attempt also starts a
//! daemon if none is running. This is how another node takes over when the serving node exits: all nodes lose their
//! connection together, one binds the port, and the others register with it.
//!
//! A newly started daemon listens on all addresses like one started by Erlang, even if the node only uses loopback. It
//! may outlive the node, and other nodes that register with it must be reachable by the host's name.

use std::{
    future::pending,
    io,
    net::{IpAddr, SocketAddr},
    path::Path,
    process::Stdio,
    sync::Arc,
    time::Duration,
};

use beamline_proto::{
    NodeName,
    epmd::{Name, NodeInfo},
};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    sync::watch,
    task::JoinHandle,
    time::{Instant, sleep, timeout},
};
use tracing::{debug, info, warn};

use crate::failure::error_chain::ErrorChain;
use crate::net::resolver::Family;
use crate::net::transport::{Channel, Tcp, Transport};

use super::{Auto, Client, Daemon, Epmd, EpmdError, Server, ServerOptions, client};

/// The delay between attempts to register again.
const RETRY_INTERVAL: Duration = Duration::from_secs(2);

/// How many of these attempts can fail before the node warns. A takeover or a restart of epmd needs no more.
const QUIET_FAILURES: u64 = 2;

/// How long to wait for epmd to release the name.
const UNREGISTER_TIMEOUT: Duration = Duration::from_secs(1);

/// The minimum time that a new daemon gets to start listening. A node that gives up too early becomes the host's epmd
/// instead.
const DAEMON_START_TIMEOUT: Duration = Duration::from_secs(5);

/// A node that starts waits this many times its deadline for a daemon that is slow. On a busy host, all nodes start at once.
const START_PATIENCE: u32 = 10;

/// A daemon that takes this long for a request has fallen behind. It gets as long again to catch up.
const CATCH_UP_TIME: Duration = Duration::from_millis(250);

/// The details of the node to register.
#[derive(Debug, Clone)]
pub struct Registrant {
    /// The node's name.
    pub name: NodeName,
    /// The port on which the node listens.
    pub port: u16,
    /// Whether the node is hidden.
    pub hidden: bool,
    /// The family that the node listens on. epmd is contacted on that family's loopback address.
    pub family: Family,
    /// The timeout for each epmd request. A newly started daemon also gets this long to listen, but at least 5 s.
    /// The first registration with a daemon that the node needs logs a warning instead, and waits ten times as long.
    /// Defaults to 10 s.
    pub deadline: Duration,
}

impl Registrant {
    /// Describes a visible node, with the default timeout.
    pub fn new(name: NodeName, port: u16) -> Self {
        Self { family: Family::of(name.host()), name, port, hidden: false, deadline: client::DEFAULT_DEADLINE }
    }
}

/// A handle that keeps a node registered. Dropping it unregisters the node, and stops the daemon if this node is
/// serving it.
#[derive(Debug)]
pub struct Registration {
    creation: Option<u32>,
    /// The task exits when this receiver is dropped.
    state: watch::Receiver<State>,
    task: Option<JoinHandle<()>>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct State {
    registered: bool,
    serving: bool,
}

impl Registration {
    /// Returns the creation that epmd assigned at the first registration. Returns `None` if the node did not register,
    /// in which case it picks a random creation.
    pub fn creation(&self) -> Option<u32> {
        self.creation
    }

    /// Returns whether the node is currently registered.
    pub fn is_registered(&self) -> bool {
        self.state.borrow().registered
    }

    /// Returns whether this program is currently serving epmd for the host.
    pub fn is_serving(&self) -> bool {
        self.state.borrow().serving
    }

    /// Unregisters the node and waits until its name is free.
    pub async fn unregister(self) {
        let Registration { state, task, .. } = self;
        drop(state);
        if let Some(task) = task {
            let _ = task.await;
        }
    }
}

/// Registers a node according to the `epmd` setting, and keeps it registered.
pub async fn register(epmd: &Epmd, node: &Registrant) -> Result<Registration, EpmdError> {
    register_over(Arc::new(Tcp), epmd, node).await
}

/// Like [`register`], but reaches epmd through [`Transport::connect_epmd`].
pub(crate) async fn register_over(
    transport: Arc<dyn Transport>,
    epmd: &Epmd,
    node: &Registrant,
) -> Result<Registration, EpmdError> {
    let mut task = RegistrationTask {
        transport: client::EpmdTransport::new(transport),
        epmd: epmd.clone(),
        deadline: node.deadline,
        patience: 1,
        family: node.family,
        info: NodeInfo::new(Name::from(&node.name), node.port, node.hidden),
        server: None,
    };
    let registered = match epmd {
        Epmd::None => None,
        Epmd::IfRunning { .. } => task
            .try_once()
            .await
            .inspect_err(|error| debug!(error = %ErrorChain(error), "continuing without epmd"))
            .ok(),
        Epmd::Auto(_) | Epmd::External(_) => Some(task.register_patiently().await?),
    };
    let (state, receiver) = watch::channel(State { registered: registered.is_some(), serving: task.server.is_some() });
    let creation = registered.as_ref().map(|(_, creation)| *creation);
    let task = registered.map(|(stream, _)| tokio::spawn(task.run(stream, state)));
    Ok(Registration { creation, state: receiver, task })
}

struct RegistrationTask {
    transport: client::EpmdTransport,
    epmd: Epmd,
    deadline: Duration,
    /// How many deadlines a request can take.
    patience: u32,
    info: NodeInfo,
    family: Family,
    /// The daemon, if this program is serving it.
    server: Option<Server>,
}

impl RegistrationTask {
    /// Returns the address of the local daemon.
    fn local(&self, port: u16) -> SocketAddr {
        SocketAddr::new(self.family.loopback(), port)
    }

    fn client(&self) -> Client {
        let address = match &self.epmd {
            Epmd::Auto(auto) => self.local(auto.port),
            Epmd::External(address) => *address,
            Epmd::IfRunning { port } => self.local(*port),
            Epmd::None => self.local(super::DEFAULT_PORT),
        };
        Client::over(&self.transport, address).deadline(self.deadline.saturating_mul(self.patience))
    }

    async fn try_once(&self) -> Result<(Channel, u32), EpmdError> {
        self.client().alive(&self.info).await
    }

    /// Waits for a slow daemon. Another request would not help, because the daemon gives the name to the first.
    async fn register_patiently(&mut self) -> Result<(Channel, u32), EpmdError> {
        let deadline = self.deadline;
        let address = self.client().address();
        let warn_of_delay = async {
            sleep(deadline).await;
            warn!("epmd at {address} has not answered for {deadline:?}; the node waits for it before it starts");
            pending().await
        };
        self.patience = START_PATIENCE;
        let result = tokio::select! {
            biased;
            result = self.register_after_predecessor() => result,
            never = warn_of_delay => never,
        };
        self.patience = 1;
        result
    }

    /// A daemon that has fallen behind can handle our request before it notices that the last holder of the name has exited.
    async fn register_after_predecessor(&mut self) -> Result<(Channel, u32), EpmdError> {
        let started = Instant::now();
        match self.register_first().await {
            Err(EpmdError::NameTaken { port, .. }) if port.is_none() || started.elapsed() >= CATCH_UP_TIME => {
                sleep(CATCH_UP_TIME).await;
                self.register_first().await
            }
            result => result,
        }
    }

    /// Registers for the first time. Starts a daemon if none is running and the settings allow it.
    async fn register_first(&mut self) -> Result<(Channel, u32), EpmdError> {
        let missing = match self.try_once().await {
            Err(error) if is_missing(&error) => error,
            result => return result,
        };
        let Epmd::Auto(auto) = self.epmd.clone() else {
            return Err(missing);
        };
        if self.start_daemon(&auto).await {
            let since = Instant::now();
            while since.elapsed() < self.deadline.max(DAEMON_START_TIMEOUT) {
                match self.try_once().await {
                    Err(EpmdError::Unreachable { .. }) => sleep(Duration::from_millis(20)).await,
                    result => return result,
                }
            }
            warn!(port = auto.port, "started epmd, but it is not listening");
        }
        self.serve_or_register(&auto).await
    }

    /// Registers with the running daemon, or starts serving epmd.
    async fn serve_or_register(&mut self, auto: &Auto) -> Result<(Channel, u32), EpmdError> {
        let options = ServerOptions { port: auto.port, addresses: addresses(auto), ..ServerOptions::default() };
        // Another node can bind or release the port between these steps, so retry a few times.
        let mut last = None;
        for _ in 0..5 {
            match self.try_once().await {
                Err(error) if is_missing(&error) => {}
                result => return result,
            }
            match Server::bind_for(options.clone(), Some(self.info.clone())) {
                Ok(server) => {
                    info!(port = auto.port, "no epmd is running on this host, starting the built-in one");
                    self.server = Some(server);
                    return self.try_once().await;
                }
                Err(EpmdError::Bind { source, .. }) if source.kind() == io::ErrorKind::AddrInUse => {
                    sleep(Duration::from_millis(20)).await;
                    last = Some(EpmdError::Bind { address: self.local(auto.port), source });
                }
                Err(error) => return Err(error),
            }
        }
        match self.try_once().await {
            Err(error @ EpmdError::Unreachable { .. }) => Err(last.unwrap_or(error)),
            result => result,
        }
    }

    /// Starts the system's epmd, and returns whether that succeeded.
    async fn start_daemon(&self, auto: &Auto) -> bool {
        let program = match &auto.daemon {
            Daemon::OnPath => Path::new("epmd"),
            Daemon::Program(path) => path,
            Daemon::Never => return false,
        };
        let mut command = std::process::Command::new(program);
        command.args(["-daemon", "-port", &auto.port.to_string()]);
        if let Some(addresses) = addresses(auto) {
            let mut list: Vec<_> = addresses.iter().map(IpAddr::to_string).collect();
            if list.is_empty() {
                list.push("127.0.0.1".to_owned());
            }
            command.args(["-address", &list.join(",")]);
        }
        // To epmd, even an empty value would turn this on.
        if std::env::var_os("ERL_EPMD_RELAXED_COMMAND_CHECK").is_some_and(|value| value.is_empty()) {
            command.env_remove("ERL_EPMD_RELAXED_COMMAND_CHECK");
        }
        command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null());
        // epmd forks into the background and returns quickly. The timeout covers a program that does not.
        let started = beamline_util::threads::spawn_blocking(move || command.status());
        let started = timeout(self.deadline.max(DAEMON_START_TIMEOUT), started).await;
        match started {
            Ok(Ok(Ok(status))) => status.success(),
            Ok(Ok(Err(error))) => {
                debug!(%error, "cannot run the system's epmd");
                false
            }
            Ok(Err(_)) | Err(_) => false,
        }
    }

    /// Holds the registration, and restores it when it is lost, until the handle is dropped.
    async fn run(mut self, mut stream: Channel, state: watch::Sender<State>) {
        let name = self.info.name.clone();
        let mut brief_registrations = 0;
        loop {
            let since = Instant::now();
            tokio::select! {
                // epmd sends nothing after the reply, so any result means that the connection has closed.
                _ = stream.read.read_u8() => drop(stream),
                () = state.closed() => return unregister(stream).await,
            }
            state.send_modify(|state| state.registered = false);
            brief_registrations = if since.elapsed() < RETRY_INTERVAL { brief_registrations + 1 } else { 0 };
            if brief_registrations == QUIET_FAILURES + 1 {
                warn!(%name, "lost the connection to epmd, which keeps closing it, so new peers may not find this node");
            } else {
                // This is routine: the node that served epmd has stopped, and another one takes over.
                debug!(%name, "lost the connection to epmd, registering again");
            }
            let reregister = async {
                // While this node is not registered, a program that starts can take its name.
                if brief_registrations > QUIET_FAILURES {
                    sleep(RETRY_INTERVAL.saturating_sub(since.elapsed())).await;
                }
                self.reregister().await
            };
            stream = tokio::select! {
                stream = reregister => stream,
                () = state.closed() => return,
            };
            let serving = self.server.is_some();
            state.send_replace(State { registered: true, serving });
        }
    }

    async fn reregister(&mut self) -> Channel {
        // Drop our own daemon, which a client may have killed.
        self.server = None;
        let name = self.info.name.clone();
        let mut failures = 0;
        loop {
            let result = match self.epmd.clone() {
                Epmd::Auto(auto) => self.serve_or_register(&auto).await,
                _ => self.try_once().await,
            };
            match result {
                // Ignore the new creation, because the node has not restarted.
                Ok((stream, _)) => {
                    if failures > QUIET_FAILURES {
                        info!(%name, "registered with epmd again");
                    }
                    return stream;
                }
                Err(error) if failures == QUIET_FAILURES => warn!(
                    %name,
                    "lost the connection to epmd, so new peers cannot find this node until it has registered again: {}",
                    ErrorChain(&error)
                ),
                Err(error) => debug!(error = %ErrorChain(&error), "cannot register with epmd yet"),
            }
            failures += 1;
            sleep(RETRY_INTERVAL).await;
        }
    }
}

/// Returns the addresses that a new daemon should listen on.
fn addresses(auto: &Auto) -> Option<Vec<IpAddr>> {
    auto.addresses.clone().or_else(super::addresses_from_env)
}

/// Closes a registration. epmd closes its side once the name is free, and rejects other nodes with that name until
/// then.
async fn unregister(mut stream: Channel) {
    let end = async {
        stream.write.shutdown().await?;
        stream.read.read_u8().await
    };
    let _ = timeout(UNREGISTER_TIMEOUT, end).await;
}

/// Returns whether no daemon is running. That includes one that exited during the request.
fn is_missing(error: &EpmdError) -> bool {
    matches!(error, EpmdError::Unreachable { .. } | EpmdError::Closed { .. })
}
