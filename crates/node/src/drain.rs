//! Shutting a node down without losing calls: see [`Node::drain`].

use std::collections::HashSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::Duration;

use beamline_proto::control::{Control, Target};
use beamline_term::codec::{Decoder, encode};
use beamline_term::{Pid, Reference, Term};
use bytes::Bytes;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};
use tracing::{info, warn};

use crate::connection::Connection;
use crate::gen_server::wait_for_exit;
use crate::inner::Inner;
use crate::node::Node;
use crate::process::{ConnectionRef, ProcessState, alias};
use crate::service::global::Global;
use crate::stopped::StopReason;

/// How long a draining node keeps accepting calls while its peers learn that it has released its names. Capped at a
/// quarter of the limit passed to [`Node::drain`].
const GRACE_PERIOD: Duration = Duration::from_millis(500);

/// How often the node checks whether its calls and processes have finished.
const POLL_INTERVAL: Duration = Duration::from_millis(5);

/// The reason with which a draining node refuses calls.
pub(crate) const DRAINING: &str = "draining";

/// The progress of draining.
pub(crate) struct Drain {
    started: watch::Sender<bool>,
    refuses_calls: AtomicBool,
    /// The number of calls from peers that have not been replied to.
    in_flight: AtomicUsize,
}

impl Default for Drain {
    fn default() -> Drain {
        Drain {
            started: watch::Sender::new(false),
            refuses_calls: AtomicBool::new(false),
            in_flight: AtomicUsize::new(0),
        }
    }
}

impl Drain {
    /// Marks the node as draining. Returns `false` if it already was.
    fn start(&self) -> bool {
        !self.started.send_replace(true)
    }

    pub(crate) fn has_started(&self) -> bool {
        *self.started.borrow()
    }

    pub(crate) fn refuses_calls(&self) -> bool {
        self.refuses_calls.load(Ordering::Relaxed)
    }
}

/// A guard that keeps a draining node running until a peer's call has been replied to.
pub(crate) struct InFlightCall(Arc<Inner>);

impl InFlightCall {
    pub(crate) fn new(node: &Arc<Inner>) -> InFlightCall {
        node.drain.in_flight.fetch_add(1, Ordering::Relaxed);
        InFlightCall(Arc::clone(node))
    }
}

impl Drop for InFlightCall {
    fn drop(&mut self) {
        self.0.drain.in_flight.fetch_sub(1, Ordering::Relaxed);
    }
}

/// Stops the node when dropped.
struct StopOnDrop<'a>(&'a Inner);

impl Drop for StopOnDrop<'_> {
    fn drop(&mut self) {
        self.0.stop(StopReason::Asked);
    }
}

impl Node {
    /// Shuts the node down without losing calls, taking at most `limit`. Returns whether all work finished in time.
    ///
    /// Call this when the program is asked to terminate. Draining has four steps:
    ///
    /// 1. Discovery stops dialing and sending heartbeats. The node releases its `global` names, which NodeRegistry
    ///    uses, and its processes leave their `pg` groups. While its peers learn of this, it keeps accepting calls for
    ///    500 ms, or a quarter of `limit` if that is shorter.
    /// 2. The node refuses new calls. They have not run, so they can safely be retried on another node. Elixir gets the
    ///    error `{:erpc, :draining}` from `:erpc.call`, `{:badrpc, {:EXIT, :draining}}` from `:rpc.call`, and an exit
    ///    with `:noproc` from `GenServer.call`. Rust gets an error for which
    ///    [`is_safe_to_retry`](crate::CallError::is_safe_to_retry) is true. Casts and messages are still accepted,
    ///    because their senders would not notice a refusal.
    /// 3. Running calls finish, and processes handle their queued messages. A process that has never received a message
    ///    is treated as a background task and is not waited for. Then servers and supervisors shut down, in reverse
    ///    start order.
    /// 4. Once the peers have received all replies, the node [stops](Node::stop).
    ///
    /// Until the last step, connections stay open, new peers can connect and the node can make calls. Otherwise
    /// `global` would report a network partition.
    ///
    /// To stop immediately, call this a second time, call [`stop`](Node::stop), or drop the future.
    ///
    /// ```no_run
    /// # use std::time::Duration;
    /// # async fn example(node: beamline::node::Node) -> std::io::Result<()> {
    /// tokio::signal::ctrl_c().await?;
    /// if !node.drain(Duration::from_secs(5)).await {
    ///     eprintln!("some calls did not finish");
    /// }
    /// # Ok(())
    /// # }
    /// ```
    pub async fn drain(&self, limit: Duration) -> bool {
        let node = self.inner();
        let finished = {
            let _stop = StopOnDrop(node);
            if node.drain.start() && !node.is_stopping() {
                info!(node = %node.name, ?limit, "draining");
                tokio::select! {
                    biased;
                    _ = self.stopped() => false,
                    finished = timeout(limit, drain(self, limit)) => {
                        if finished.is_err() {
                            warn!(node = %node.name, "calls or processes did not finish within {limit:?}, stopping anyway");
                        }
                        finished.is_ok()
                    }
                }
            } else {
                false
            }
        };
        node.wait_until_released().await;
        finished
    }

    /// Waits until the node starts to [drain](Node::drain) or stops. Use it to make a health check report that the
    /// program accepts no more work.
    pub fn draining(&self) -> impl Future<Output = ()> + Send + 'static {
        let (mut started, mut stopping) = (self.inner().drain.started.subscribe(), self.inner().stopping.subscribe());
        async move {
            // An error means that the node was dropped, which also counts.
            tokio::select! {
                _ = started.wait_for(|started| *started) => {}
                _ = stopping.wait_for(Option::is_some) => {}
            }
        }
    }
}

async fn drain(handle: &Node, limit: Duration) {
    let node = handle.inner();
    let this = Arc::clone(node);
    // Use a separate task: this can outlast the grace period if another node holds the `global` lock.
    node.spawn(async move { release_names(&this).await });
    sleep(GRACE_PERIOD.min(limit / 4)).await;

    node.drain.refuses_calls.store(true, Ordering::Relaxed);
    wait_until_idle(node).await;
    shut_servers_down(node).await;
    // Let other processes handle the servers' last messages.
    wait_until_idle(node).await;
    wait_until_received(handle).await;
}

async fn release_names(node: &Arc<Inner>) {
    node.scopes.leave_all().await;
    let global = Global::new(node);
    loop {
        let names: Vec<Term> = global
            .names()
            .into_iter()
            .filter(|(_, pid)| pid.node() == node.name.as_atom())
            .map(|(name, _)| name)
            .collect();
        if names.is_empty() || node.is_stopping() {
            return;
        }
        // Loop, because a registration in progress may still add a name.
        for name in names {
            global.unregister(name).await;
        }
    }
}

/// Waits until no call is running and no process has a message to handle.
async fn wait_until_idle(node: &Inner) {
    // An idle process may receive a message from one that is checked later, so two passes must agree.
    while idle(node).is_none_or(|received| idle(node) != Some(received)) {
        sleep(POLL_INTERVAL).await;
    }
}

/// Returns the total number of messages received, if all processes are idle.
fn idle(node: &Inner) -> Option<u64> {
    if node.drain.in_flight.load(Ordering::Relaxed) > 0 {
        return None;
    }
    let processes = node.processes.all();
    let mut users = processes.iter().filter(|process| !process.entry_point.is_service());
    users.try_fold(0, |received, process| process.is_idle().then(|| received + process.message_counts().received))
}

/// Shuts down servers and supervisors like a stopping Elixir application. Supervisors shut down their own children.
async fn shut_servers_down(node: &Arc<Inner>) {
    let servers: Vec<Arc<ProcessState>> =
        node.processes.in_order().into_iter().filter(|process| process.entry_point.is_server()).collect();
    let pids: HashSet<&Pid> = servers.iter().map(|process| &process.pid).collect();
    for process in servers.iter().rev().filter(|process| !pids.contains(&process.parent)) {
        wait_for_exit(node, (&process.pid).into(), Some("shutdown".into())).await;
    }
}

/// Waits until the peers have received all replies. After the first ping, this node has handled all requests that were
/// in transit. After the second, the peer has received their replies.
async fn wait_until_received(node: &Node) {
    let mut pings = JoinSet::new();
    for connection in node.inner().connections.all() {
        let node = node.weak();
        pings.spawn(async move {
            for _ in 0..2 {
                // Small messages such as a ping can overtake large ones.
                while connection.queued() > 0 && !connection.is_closed() {
                    sleep(POLL_INTERVAL).await;
                }
                // A C node may have no `net_kernel`. Without a monitor, the ping would then wait for its timeout.
                if !connection.peer.flags.supports_monitors() {
                    return;
                }
                // There is nothing to wait for if the peer is down.
                if connection.is_closed() || node.ping(&connection.peer.name).await.is_err() {
                    return;
                }
            }
        });
    }
    while pings.join_next().await.is_some() {}
}

/// Refuses a server call on a draining node, as if the server did not exist. `to` is the message's recipient.
///
/// Returns `false` for other messages, and if the caller does not monitor the server and so would not notice.
pub(crate) fn refuse_server_call(
    connection: &Arc<Connection>,
    process: &ProcessState,
    to: Target,
    message: &Bytes,
) -> bool {
    if process.entry_point.is_service() {
        return false;
    }
    let Some((from, reference)) = server_call(message) else { return false };
    let line = ConnectionRef(Arc::clone(connection));
    if process.with(|state| state.links.unwatched(&reference, Some(&line))) != Some(true) {
        return false;
    }
    let down = Control::MonitorExit { from: to, to: from, reference };
    let _ = connection.send(&down, |out| encode::atom_str(out, "noproc"));
    true
}

/// Extracts the caller and its monitor from `{'$gen_call', {From, Tag}, Request}`.
fn server_call(message: &Bytes) -> Option<(Pid, Reference)> {
    let mut decoder = Decoder::new(message);
    if decoder.tuple_header().ok()? != 3 || decoder.atom().ok()? != "$gen_call" || decoder.tuple_header().ok()? != 2 {
        return None;
    }
    let (from, tag) = (decoder.pid().ok()?, decoder.term().ok()?);
    let reference = alias(&tag).or_else(|| tag.as_reference())?;
    Some((from, reference.clone()))
}
