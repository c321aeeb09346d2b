//! Shutting a node down without losing calls: see [`Node::drain`].

use std::collections::HashSet;
use std::future::pending;
use std::sync::Arc;
use std::time::Duration;

use beamline_term::{Pid, Term};
use beamline_util::boxed;
use beamline_util::signal::shutdown_signal;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout};
use tracing::{info, warn};

use super::participants::{Activity, Participant, Participants};
use super::{Node, early_drain};
use crate::actor::gen_server::wait_for_exit;
use crate::process::{EntryPoint, MIN_SWEPT_TIMEOUT, ProcessState};
use crate::shutdown::stopped::StopReason;
use crate::shutdown::watchdog::Watchdog;

/// How long a draining node keeps accepting calls while its peers learn that it has released its names. Capped at a
/// quarter of the limit passed to [`Node::drain`].
const GRACE_PERIOD: Duration = Duration::from_millis(500);

/// How often the node checks whether its calls and processes have finished.
const POLL_INTERVAL: Duration = Duration::from_millis(5);

/// Stops the node when dropped.
struct StopOnDrop<'a>(&'a Node);

impl Drop for StopOnDrop<'_> {
    fn drop(&mut self) {
        for participant in participants(self.0) {
            participant.drain_ended();
        }
        self.0.handle.running.stop(StopReason::Asked);
    }
}

impl Node {
    /// Shuts the node down without losing calls, taking at most `limit`. Returns whether all work finished in time,
    /// and no entity lost its state.
    ///
    /// Most programs call [`drain_on_signal`](Node::drain_on_signal) instead. Draining has four steps:
    ///
    /// 1. Discovery stops dialing and sending heartbeats. The node releases its NodeRegistry entries and the `global`
    ///    names of plain processes, and its processes leave their `pg` groups. While its peers learn of this, it keeps
    ///    accepting calls for 500 ms, or a quarter of `limit` if that is shorter. A server, a supervisor or a
    ///    [singleton](crate::ChildSpec::singleton) keeps its global name until it has stopped in step 3, so its
    ///    successor cannot start before `terminate` has saved its state.
    /// 2. The node rejects new calls. They have not run, so they can safely be retried on another node. Elixir gets the
    ///    error `{:erpc, :draining}` from `:erpc.call`, `{:badrpc, {:EXIT, :draining}}` from `:rpc.call`, and an exit
    ///    with `:noproc` from `GenServer.call`. Rust gets an error for which
    ///    [`is_safe_to_retry`](crate::CallError::is_safe_to_retry) is true. Casts and messages are still accepted,
    ///    because their senders would not notice a rejection.
    /// 3. Running calls and HTTP requests finish, and can still use the node's own services. Processes handle their
    ///    queued messages. A process that has never received a message is treated as a background task and is not waited
    ///    for. Then the entities that no other node has taken stop, and then servers and supervisors, in reverse start
    ///    order. Each server runs `terminate`, even if it does not trap exits. A call whose caller has left delays
    ///    them for up to three quarters of `limit`.
    /// 4. Once its own calls have their replies, and the peers have received theirs, the node [stops](Node::stop).
    ///
    /// Until the last step, connections stay open, new peers can connect and the node can make calls. Otherwise
    /// `global` would report a network partition.
    ///
    /// To stop immediately, call this a second time, call [`stop`](Node::stop), or drop the future.
    ///
    /// ```no_run
    /// # use std::time::Duration;
    /// # async fn example(node: beamline::node::Node) {
    /// if !node.drain(Duration::from_secs(5)).await {
    ///     eprintln!("some calls did not finish");
    /// }
    /// # }
    /// ```
    pub async fn drain(&self, limit: Duration) -> bool {
        if self.context().start_draining() {
            return self.run_drain(limit).await;
        }
        let finished = {
            let _stop = StopOnDrop(self);
            // A program with its own signal handler does not know that the signal has already started a drain.
            match early_drain::take_outcome(self) {
                Some(outcome) => outcome.await.unwrap_or(false),
                None => false,
            }
        };
        self.context().wait_until_released().await;
        finished
    }

    /// Runs the drain that the caller has marked as started.
    pub(super) async fn run_drain(&self, limit: Duration) -> bool {
        let context = self.context();
        let finished = {
            let _stop = StopOnDrop(self);
            if !context.is_stopping() {
                info!(node = %self.name(), ?limit, "draining");
                tokio::select! {
                    biased;
                    _ = self.stopped() => false,
                    finished = timeout(limit, drain(self, limit)) => {
                        if finished.is_err() {
                            warn!(
                                node = %self.name(),
                                "calls or processes did not finish within {limit:?}, stopping anyway"
                            );
                        }
                        finished.is_ok() && !context.has_drain_failed()
                    }
                }
            } else {
                false
            }
        };
        context.wait_until_released().await;
        finished
    }

    /// Waits for SIGTERM or Ctrl-C, then [drains](Node::drain) the node for at most `limit`. Returns whether all work
    /// finished in time.
    ///
    /// End your `main` with this. Docker, Kubernetes and systemd stop a program with SIGTERM, so keep `limit` below the
    /// time that they wait before they kill it. A second signal stops the node at once.
    ///
    /// A program that has not exited 1 s after a second signal or after `limit` is ended with [`std::process::exit`],
    /// whatever blocks it. The limit does not apply to your own code between this call and the end of `main`.
    ///
    /// ```no_run
    /// # use std::time::Duration;
    /// # async fn example(node: beamline::Node) {
    /// node.drain_on_signal(Duration::from_secs(5)).await;
    /// # }
    /// ```
    ///
    /// If the node stops for another reason, this returns `false`, and [`stopped`](Node::stopped) has the reason. The
    /// signal handlers stay installed until the program exits, so the signals no longer end it by themselves.
    pub async fn drain_on_signal(&self, limit: Duration) -> bool {
        self.drain_on_signal_or(limit, pending::<()>()).await
    }

    /// Like [`drain_on_signal`](Node::drain_on_signal), but also starts to drain when `event` completes.
    ///
    /// Use this instead of a `select!`, which would drop a running drain when its other branch completes.
    ///
    /// ```no_run
    /// # use std::time::Duration;
    /// # async fn example(node: beamline::Node, supervisor: beamline::supervisors::SupervisorHandle) {
    /// node.drain_on_signal_or(Duration::from_secs(5), supervisor.stopped()).await;
    /// # }
    /// ```
    pub async fn drain_on_signal_or(&self, limit: Duration, event: impl Future) -> bool {
        let watchdog = early_drain::take_watchdog(self).unwrap_or_else(|| Watchdog::start(limit));
        watchdog.set_limit(limit);
        tokio::select! {
            biased;
            () = watchdog.first_signal() => {}
            // A second drain would stop the node at once, so let the first one finish.
            () = self.draining() => {}
            _ = event => {}
        }
        let is_elsewhere = self.is_draining();
        let finished = tokio::select! {
            biased;
            // The watchdog has missed the first signal if the program has handled that itself.
            () = shutdown_signal() => false,
            () = watchdog.second_signal() => false,
            finished = self.drain(watchdog.time_left()), if !is_elsewhere => finished,
            _ = self.stopped(), if is_elsewhere => false,
        };
        self.clone().stop().await;
        watchdog.drained();
        watchdog.release();
        finished
    }

    /// Returns whether the node has started to [drain](Node::drain) or has stopped.
    pub fn is_draining(&self) -> bool {
        self.context().is_draining() || self.context().is_stopping()
    }

    /// Waits until the node starts to [drain](Node::drain) or stops. Use it to make a health check report that the
    /// program accepts no more work.
    pub fn draining(&self) -> impl Future<Output = ()> + Send + use<> {
        let mut started = self.context().draining();
        let mut stopping = self.context().stop_reason();
        async move {
            // An error means that the node was dropped, which also counts.
            tokio::select! {
                _ = started.wait_for(|started| *started) => {}
                _ = stopping.wait_for(Option::is_some) => {}
            }
        }
    }
}

async fn drain(node: &Node, limit: Duration) {
    let started = Instant::now();
    let quarter = limit / 4;
    let is_within = |quarters: u32| started.elapsed() < quarter * quarters;
    for participant in participants(node) {
        participant.drain_started(limit);
    }
    let this = node.weak();
    // Use a separate task: this can outlast the grace period if another node holds the `global` lock.
    node.context().spawn(async move { release_names(&this).await });
    sleep(GRACE_PERIOD.min(quarter)).await;

    node.calls().start_rejecting();
    if activity(node) == Activity::Listening {
        // An HTTP server answers while the drain has to wait anyway.
        wait_while(|| is_within(1) && !node.calls().is_idle()).await;
        wait_while(|| is_within(3) && participants(node).iter().any(|host| host.is_handing_over())).await;
    }
    for participant in participants(node) {
        participant.stop_listening();
    }
    // A stream or a WebSocket may never end, so it leaves half of the time to the entities and servers.
    wait_while(|| match activity(node) {
        Activity::Listening | Activity::Handling => is_within(3),
        Activity::Responding | Activity::Upgraded => is_within(2),
        Activity::Idle => false,
    })
    .await;
    // An abandoned call may hang, so it leaves time to the entities and servers. The last step waits for it again.
    wait_while(|| !node.calls().is_idle() || (is_within(3) && node.calls().has_abandoned_calls())).await;
    // A task that calls the node's own services in a loop could keep its processes busy for ever.
    let _ = timeout(quarter, wait_until_idle(node)).await;
    node.calls().start_rejecting_own();
    wait_until_idle(node).await;
    // A slow peer must not use up the time that `terminate` needs. The last step waits for it again.
    if !node.calls().has_abandoned_calls() {
        let _ = timeout(quarter, wait_for_outgoing_calls(node)).await;
    }
    for participant in participants(node) {
        participant.calls_finished();
    }
    wait_while(|| participants(node).iter().any(|participant| participant.is_busy())).await;
    wait_while(|| is_within(3) && activity(node) >= Activity::Responding).await;
    wait_until_idle(node).await;
    shut_servers_down(node).await;
    wait_while(|| activity(node) > Activity::Idle || node.calls().has_abandoned_calls()).await;
    // Let other processes handle the servers' last messages.
    wait_until_idle(node).await;
    wait_for_outgoing_calls(node).await;
    wait_until_received(node).await;
}

fn participants(node: &Node) -> Vec<Arc<dyn Participant>> {
    node.extensions().get::<Participants>().all()
}

fn activity(node: &Node) -> Activity {
    participants(node).iter().map(|server| server.activity()).max().unwrap_or(Activity::Idle)
}

async fn wait_while(condition: impl Fn() -> bool) {
    while condition() {
        sleep(POLL_INTERVAL).await;
    }
}

/// Waits for the calls that are pending now. A task that calls in a loop would otherwise keep the node running.
async fn wait_for_outgoing_calls(node: &Node) {
    let started = Instant::now();
    let clients: Vec<_> =
        participants(node).into_iter().map(|client| (client.pending_calls().into_iter().max(), client)).collect();
    let table = node.processes().pending_calls();
    for (number, is_swept) in table.open_calls() {
        // The other calls either have a shorter timeout, or none and may never end.
        while table.is_open(number) && (is_swept || started.elapsed() < MIN_SWEPT_TIMEOUT) {
            sleep(POLL_INTERVAL).await;
        }
    }
    for (last, client) in clients {
        while client.pending_calls().into_iter().any(|number| Some(number) <= last) {
            sleep(POLL_INTERVAL).await;
        }
    }
}

async fn release_names(node: &Node) {
    node.services().scopes().leave_all().await;
    let global = node.global();
    loop {
        let names: Vec<Term> = global
            .names()
            .into_iter()
            .filter(|(_, pid)| pid.node() == node.name().as_atom())
            // A singleton keeps its name until it has stopped, or it would run on two nodes.
            .filter(|(_, pid)| !global.is_elected(pid))
            .filter(|(name, pid)| is_registry_entry(name) || !is_server(node, pid))
            .map(|(name, _)| name)
            .collect();
        if names.is_empty() || node.context().is_stopping() {
            return;
        }
        // Loop, because a registration in progress may still add a name.
        for name in names {
            global.unregister(name).await;
        }
    }
}

/// Returns whether a name is a key of NodeRegistry, which only directs calls to this node.
fn is_registry_entry(name: &Term) -> bool {
    matches!(name.as_tuple(), Some([tag, _]) if tag.is_atom("node_registry"))
}

/// Returns whether the drain shuts this process down. Its exit releases its names, after `terminate` has finished.
fn is_server(node: &Node, pid: &Pid) -> bool {
    node.processes().get(pid).is_some_and(|process| process.entry_point.is_server())
}

/// Waits until no call is running and no process has a message to handle.
async fn wait_until_idle(node: &Node) {
    // An idle process may receive a message from one that is checked later, so two passes must agree.
    while idle(node).is_none_or(|received| idle(node) != Some(received)) {
        sleep(POLL_INTERVAL).await;
    }
}

/// Returns the total number of messages received, if all processes are idle.
fn idle(node: &Node) -> Option<u64> {
    if !node.calls().is_idle() {
        return None;
    }
    node.processes().table().try_sum(|process| {
        if process.entry_point.is_service() {
            return Some(0);
        }
        process.is_idle().then(|| process.message_counts().received)
    })
}

/// Shuts down servers and supervisors like a stopping Elixir application. Supervisors shut down their own children.
async fn shut_servers_down(node: &Node) {
    let servers: Vec<Arc<ProcessState>> =
        node.processes().table().in_order().into_iter().filter(|process| process.entry_point.is_server()).collect();
    let all = node.processes().table().all();
    let singletons = all.iter().filter(|process| process.entry_point == EntryPoint::SINGLETON);
    let pids: HashSet<&Pid> = servers.iter().chain(singletons).map(|process| &process.pid).collect();
    let (children, roots): (Vec<_>, Vec<_>) = servers.iter().rev().partition(|process| pids.contains(&process.parent));
    for child in &children {
        // A server that another server has started would exit with it, and skip `terminate`.
        if node.processes().get(&child.parent).is_some_and(|parent| matches!(parent.entry_point, EntryPoint::Server(_)))
        {
            child.trap_exit(true);
        }
    }
    for process in roots.into_iter().chain(children).filter(|process| process.is_alive()) {
        wait_for_exit(node.calls(), (&process.pid).into(), Some("shutdown".into())).await;
    }
}

/// Waits until the peers have received all replies. After the first ping, this node has handled all requests that were
/// in transit. After the second, the peer has received their replies.
async fn wait_until_received(node: &Node) {
    let mut pings = JoinSet::new();
    for connection in node.connections().all() {
        let node = node.weak();
        pings.spawn(boxed(async move {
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
        }));
    }
    while pings.join_next().await.is_some() {}
}
