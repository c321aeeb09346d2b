//! The state that all of a node's tasks share: its identity, connections, processes and pending calls.

use std::future::{Future, poll_fn};
use std::pin::pin;
use std::sync::atomic::AtomicUsize;
use std::sync::{Arc, Mutex};
use std::task::Poll;
use std::time::Instant;

use arc_swap::ArcSwapOption;
use beamline_proto::NodeName;
use beamline_proto::control::Caller;
use beamline_proto::flags::Flags;
use beamline_proto::handshake::Local;
use beamline_term::{Creation, Origin, Pid};
use tokio::sync::{OnceCell, broadcast, watch};
use tokio::task::{AbortHandle, JoinHandle};
use tracing::{info, warn};

use crate::cause::{Cause, ConnectError};
use crate::config::Settings;
use crate::connection::guests::GuestNames;
use crate::connection::hints::AddressHints;
use crate::connection::table::{ConnectIntent, ConnectionTable};
use crate::connection::{Connection, dial};
use crate::cookies::Cookies;
use crate::drain::Drain;
use crate::epmd::{Directory, Registration};
use crate::events::{DownReason, NodeEvent};
use crate::functions::FunctionTable;
use crate::ids::IdAllocator;
use crate::metrics::NodeMetrics;
use crate::node::NodeSet;
use crate::pending_calls::PendingCalls;
use crate::process::{EntryPoint, ProcessState, ProcessTable, SpawnInfo};
use crate::remote_spawn::PendingSpawns;
use crate::service::{global, pg};
use crate::stopped::StopReason;
use crate::tick_time::TickState;

/// The name, creation and port of a started node.
pub(crate) struct NodeIdentity {
    pub(crate) name: NodeName,
    pub(crate) creation: Creation,
    /// The node that assigned the name, if this is a guest.
    pub(crate) host: Option<NodeName>,
    /// The listening port, if any.
    pub(crate) port: Option<u16>,
}

/// The state that all of a node's tasks share.
pub(crate) struct Inner {
    pub(crate) name: NodeName,
    pub(crate) cookies: Cookies,
    pub(crate) settings: Settings,
    pub(crate) ticks: Mutex<TickState>,
    pub(crate) metrics: NodeMetrics,
    pub(crate) guests: GuestNames,
    /// The node that assigned our name, if this is a guest.
    pub(crate) host: Option<NodeName>,
    pub(crate) port: Option<u16>,
    pub(crate) ids: IdAllocator,
    pub(crate) connections: ConnectionTable,
    pub(crate) directory: Directory,
    pub(crate) hints: AddressHints,
    /// Set once the node's host name resolves to this machine, or the wait for that has timed out.
    pub(crate) own_name: OnceCell<()>,
    pub(crate) processes: ProcessTable,
    pub(crate) functions: FunctionTable,
    pub(crate) pending_calls: Arc<PendingCalls>,
    pub(crate) spawns: PendingSpawns,
    pub(crate) running_calls: AtomicUsize,
    pub(crate) running_bytes: AtomicUsize,
    pub(crate) drain: Drain,
    pub(crate) global: global::Shared,
    pub(crate) scopes: pg::Scopes,
    /// The process that calls are sent from by default. It also receives the output of called functions.
    pub(crate) caller: Pid,
    /// The encoder for calls from that process.
    pub(crate) calls: Caller,
    /// The sender of the node's own messages, which works even after that process has exited. It is not in the process
    /// table and has no links or monitors.
    pub(crate) caller_process: Arc<ProcessState>,
    pub(crate) started: Instant,
    pub(crate) registration: ArcSwapOption<Registration>,
    /// Has receivers for as long as the node still holds its name or port.
    pub(crate) released: watch::Sender<()>,
    pub(crate) events: broadcast::Sender<NodeEvent>,
    pub(crate) stopping: watch::Sender<Option<StopReason>>,
    /// The runtime for the node's tasks, so that they can also be spawned from outside it.
    runtime: tokio::runtime::Handle,
}

impl Inner {
    pub(crate) fn new(
        identity: NodeIdentity,
        cookies: Cookies,
        settings: Settings,
        functions: FunctionTable,
        global: global::Shared,
    ) -> Inner {
        let NodeIdentity { name, creation, host, port } = identity;
        let ids = IdAllocator::new(Origin::new(name.to_atom(), creation));
        let caller = ids.pid();
        let spawn_info = SpawnInfo {
            parent: caller.clone(),
            group_leader: caller.clone(),
            entry_point: EntryPoint::service("user"),
        };
        Inner {
            cookies,
            metrics: NodeMetrics::new(&name),
            guests: GuestNames::default(),
            name,
            host,
            port,
            caller_process: Arc::new(ProcessState::new(caller.clone(), u64::MAX, spawn_info, 0)),
            started: Instant::now(),
            calls: Caller::new(caller.clone(), caller.clone()),
            caller,
            ids,
            connections: ConnectionTable::new(settings.auto_connect),
            directory: Directory::over(&settings.transport),
            hints: AddressHints::default(),
            own_name: OnceCell::new(),
            ticks: Mutex::new(TickState::new(&settings)),
            settings,
            processes: ProcessTable::default(),
            functions,
            pending_calls: Arc::default(),
            spawns: PendingSpawns::default(),
            running_calls: AtomicUsize::new(0),
            running_bytes: AtomicUsize::new(0),
            drain: Drain::default(),
            global,
            scopes: pg::Scopes::default(),
            registration: ArcSwapOption::empty(),
            released: watch::Sender::new(()),
            events: broadcast::Sender::new(1024),
            stopping: watch::Sender::new(None),
            runtime: tokio::runtime::Handle::current(),
        }
    }

    /// Returns our side's details for a handshake.
    pub(crate) fn local(&self) -> Local {
        let visible = if self.settings.hidden { Flags::NONE } else { Flags::PUBLISHED };
        Local { name: self.name.clone(), flags: Flags::OFFERED | visible, creation: self.ids.origin().creation() }
    }

    /// Spawns a task that is cancelled when the node stops.
    pub(crate) fn spawn(&self, task: impl Future<Output = ()> + Send + 'static) -> AbortHandle {
        self.spawn_joined(task).abort_handle()
    }

    /// Like [`Inner::spawn`], for a task that holds a resource such as the listening port. `Node::stop` waits for it to
    /// finish.
    pub(crate) fn spawn_awaited(&self, task: impl Future<Output = ()> + Send + 'static) {
        let (task, guard) = (self.spawn_joined(task), self.released.subscribe());
        self.runtime.spawn(async move {
            // A cancelled task has released its resources too.
            let _ = task.await;
            drop(guard);
        });
    }

    fn spawn_joined(&self, task: impl Future<Output = ()> + Send + 'static) -> JoinHandle<()> {
        let mut stopping = self.stopping.subscribe();
        let stop_flag = self.stopping.subscribe();
        self.runtime.spawn(async move {
            let mut stopped = pin!(stopping.wait_for(Option::is_some));
            let mut task = pin!(task);
            let mut is_first = true;
            poll_fn(|context| {
                // A task's waker never changes, so register it once and only check the flag after that.
                if std::mem::take(&mut is_first) || stop_flag.has_changed().unwrap_or(true) {
                    // Check this first: a stopping node must not send anything, especially not reports of lost peers.
                    let is_stopped = stopped.as_mut().poll(context).is_ready();
                    if is_stopped {
                        return Poll::Ready(());
                    }
                }
                task.as_mut().poll(context)
            })
            .await;
        })
    }

    pub(crate) fn is_stopping(&self) -> bool {
        self.stopping.borrow().is_some()
    }

    /// Returns the runtime that processes run on.
    pub(crate) fn runtime(&self) -> &tokio::runtime::Handle {
        &self.runtime
    }

    /// Stops the node. Only the first reason is kept.
    pub(crate) fn stop(&self, reason: StopReason) {
        self.stopping.send_modify(|stopping| {
            stopping.get_or_insert(reason);
        });
        for connection in self.connections.all() {
            connection.close(DownReason::Stopped);
            if self.connections.remove(&connection, || ()) {
                self.fail_pending_requests(&connection);
            }
        }
        self.kill_all_processes();
        // Subscribe first, so that a concurrent `stop` sees either the registration or this guard.
        let guard = self.released.subscribe();
        if let Some(registration) = self.registration.swap(None).and_then(Arc::into_inner) {
            self.runtime.spawn(async move {
                registration.unregister().await;
                drop(guard);
            });
        }
        // Exported functions may hold references to the node.
        self.functions.clear();
    }

    /// Waits until a stopped node has closed its connections and released its name in epmd.
    pub(crate) async fn wait_until_released(&self) {
        self.released.closed().await;
        // The sockets are closed by their own tasks.
        tokio::task::yield_now().await;
    }

    pub(crate) async fn connect(self: &Arc<Self>, peer: &NodeName, intent: ConnectIntent) -> Result<(), ConnectError> {
        let failed = |cause| ConnectError::new(peer.clone(), cause);
        dial::connect(self, peer, intent).await.map_err(failed)
    }

    /// Returns the connection to a node, connecting first if necessary and if the auto-connect policy allows it.
    pub(crate) async fn get_or_connect(self: &Arc<Self>, peer: &NodeName) -> Result<Arc<Connection>, ConnectError> {
        if let Some(connection) = self.connections.get(peer.as_atom()) {
            return Ok(connection);
        }
        let dialed = dial::connect(self, peer, ConnectIntent::Automatic).await;
        // The peer may have connected to us even if our attempt failed.
        let connection = self.connections.get(peer.as_atom());
        connection.ok_or_else(|| ConnectError::new(peer.clone(), dialed.err().unwrap_or(Cause::NameClash)))
    }

    pub(crate) fn disconnect(&self, peer: &NodeName, reason: &DownReason) -> bool {
        let Some(connection) = self.connections.get(peer.as_atom()) else { return false };
        connection.close(reason.clone());
        // Do not leave this to the reader: the peer must be off the node list when this returns.
        if self.connections.remove(&connection, || self.notify_down(&connection, reason)) {
            self.connection_lost(&connection);
        }
        true
    }

    pub(crate) fn nodes(&self, set: NodeSet) -> Vec<NodeName> {
        let own = matches!(set, NodeSet::This | NodeSet::Known).then(|| self.name.clone());
        let peers = self.connections.all().into_iter().filter(|connection| match set {
            NodeSet::Visible => !connection.is_hidden(),
            NodeSet::Hidden => connection.is_hidden(),
            NodeSet::Connected | NodeSet::Known => true,
            NodeSet::This => false,
        });
        let mut nodes: Vec<NodeName> = own.into_iter().chain(peers.map(|c| c.peer.name.clone())).collect();
        nodes.sort();
        nodes
    }

    /// Announces a new connection. Called before its first message is read.
    pub(crate) fn notify_up(&self, connection: &Connection) {
        let (node, hidden) = (connection.peer.name.clone(), connection.is_hidden());
        info!(%node, hidden, "node up");
        self.metrics.connections.increment(1.0);
        if !hidden {
            self.global.node_up(&node);
        }
        self.scopes.node_up(&node, hidden, self.settings.hidden);
        let _ = self.events.send(NodeEvent::Up { node, hidden });
    }

    /// Announces a closed connection. Called before the peer can reconnect.
    pub(crate) fn notify_down(&self, connection: &Connection, reason: &DownReason) {
        let (node, hidden) = (connection.peer.name.clone(), connection.is_hidden());
        match reason {
            DownReason::Protocol(_) => warn!(%node, hidden, %reason, "node down"),
            DownReason::Flooded => warn!(
                %node,
                hidden,
                %reason,
                "node down: the signals waiting for it exceeded `Limits::queue_reserve` ({} bytes) or \
                 `Limits::backlog_bytes` ({} bytes)",
                self.settings.limits.queue_reserve,
                self.settings.limits.max_backlog()
            ),
            _ => info!(%node, hidden, %reason, "node down"),
        }
        if !hidden {
            self.global.node_down(&node, *reason == DownReason::Disconnect);
        }
        let _ = self.events.send(NodeEvent::Down { node, hidden, reason: reason.clone() });
    }

    /// Breaks the links and monitors of a closed connection, and fails its pending calls.
    pub(crate) fn connection_lost(&self, connection: &Arc<Connection>) {
        self.fail_pending_requests(connection);
        self.break_links(connection);
        if self.host.as_ref() == Some(&connection.peer.name) {
            self.stop(StopReason::HostLost);
        }
    }

    /// Fails the pending calls and spawn requests of a closed connection, and updates the metrics.
    pub(crate) fn fail_pending_requests(&self, connection: &Arc<Connection>) {
        self.metrics.connections.decrement(1.0);
        self.metrics.record_closed(&connection.metrics);
        self.pending_calls.fail_for(connection);
        self.spawns.fail_for(connection);
    }

    /// Returns the process with this pid, if it is local and alive.
    pub(crate) fn process(&self, pid: &Pid) -> Option<Arc<ProcessState>> {
        self.processes.get(self.ids.number_of_pid(pid)?)
    }
}
