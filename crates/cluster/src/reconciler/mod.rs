//! Turns a strategy's reports into connections.
//!
//! A strategy reports *answers* (complete node lists), *announcements* (single nodes) and failures. Only the reconciler
//! connects and disconnects, by these rules:
//!
//! - It dials every wanted node that is not connected. Dials run concurrently, one at a time per node, with a jittered
//!   backoff from 0.5 s to 8 s. A lost connection is redialed even if the answer has not
//!   changed.
//! - It dials likely nodes first: those that it has been connected to or that a host's epmd lists, then one node on each
//!   new host, then the other new nodes, and last those that were absent. While first dials find nobody, the rate rises
//!   to 2048 per second. Hosts that drop packets still take a timeout each, 64 at a time.
//! - It disconnects a node only if the topology prunes, a successful answer has dropped the node, the grace period has expired,
//!   and no other topology wants the node or still has a grace period running for it. With a polling strategy, the next answer
//!   must omit the node too. A failed query changes nothing. Nodes that were connected by other means are left alone.
//! - Even then, it keeps a node that answers while it [drains](beamline_node::Node::drain), or while a member that stays
//!   is connected to it and does not prune it. It also keeps the nodes that answer if the list has lost all its nodes at
//!   once, including this one.
//! - A single datagram can forge an announcement, so the work that announcements cause is limited to 64
//!   concurrent dials, a sustained rate of 64 per second, and 1024 tracked names. Repeating
//!   an announcement does not shorten the backoff. A node that has been connected stays wanted until
//!   60 s after it was last seen.
//! - It does not connect to a restarted node before that node's application is running. Otherwise `global` would
//!   connect the whole cluster to it, and calls would fail with `undef`. The handshake reveals the restart, and the
//!   dial stops there. The node is connected when it dials us, when it [announces](crate::Reports::announce) itself
//!   (for example with a heartbeat), or when it has been listed for the topology's
//!   [`restart_delay`](crate::Topology::restart_delay). A node with a new name is dialed immediately, even in a running
//!   cluster, because nothing shows whether it has just started. If names change on every start, make the strategy list
//!   only nodes that are ready.
//! - It delays the first dial until other nodes can reach this node by name
//!   ([`Node::wait_until_resolvable`](beamline_node::Node::wait_until_resolvable)), and skips names that lead back to
//!   this node.
//!
//! This module owns the tasks, the clock and the logging. The rules are in `planner` and `peer`, the order of dials is
//! in `dial_queue`, and the rate limits are in `dial_limits`. `actual_names` corrects names that a strategy has guessed.
//! `review` asks the other members about an unlisted node, and `disconnect` acts on the result.
//! `strangers` notices when a node with another cookie restarts. `omissions` explains a list without peers, and
//! `name_kinds` a mix of long and short names.

mod actual_names;
mod dial_limits;
mod dial_queue;
mod disconnect;
mod name_kinds;
mod omissions;
mod peer;
mod planner;
mod restarts;
mod review;
mod snapshot;
mod strangers;

use std::{
    collections::{HashMap, HashSet},
    net::IpAddr,
    sync::{Arc, Mutex, MutexGuard, Once, OnceLock},
    time::Duration,
};

use beamline_node::{ErrorChain, internal::discovery::in_background};
use beamline_proto::NodeName;
use beamline_term::escape_controls;
use beamline_util::lock;
use tokio::{
    sync::{Notify, mpsc},
    task::{Id, JoinSet},
    time::{Instant, sleep_until},
};
use tracing::{debug, info, warn};

#[doc(hidden)]
pub use self::dial_limits::{
    BURST, COOKIE_MISMATCH_BACKOFF, DIALS_PER_SECOND, INITIAL_BACKOFF, MAX_BACKOFF, SWEEP_DIALS_PER_SECOND,
};
#[doc(hidden)]
pub use self::planner::{MAX_DIALS, MAX_UNVERIFIED_PEERS, RECONNECT_WINDOW};

use self::actual_names::ActualNames;
use self::omissions::Omissions;
use self::planner::{Action, DialFailure, FailureClass, FailureKind, Incarnation, Planner, Pruning};
use self::restarts::Restarts;
pub(crate) use self::restarts::SEARCH_INTERVAL;
use self::review::Verdicts;
use crate::{
    Connector, Topology,
    events::{ClusterEvent, Publisher},
    metrics::TopologyMetrics,
    notice::print_if_unlogged,
    reports::Report,
    status::{LastAnswer, LastError},
};

/// The state of a topology, written by its reconciler and read by status queries.
#[derive(Debug)]
pub(crate) struct TopologyState {
    pub(crate) topology: Topology,
    started_at: Instant,
    state: Mutex<State>,
    /// Notified when a dial fails.
    pub(crate) unreachable: Notify,
}

/// The number of secret mismatch reports kept for the status.
const MAX_REJECTED: usize = 8;

/// The time between polls grows by one [`SEARCH_INTERVAL`] for each group of this many peers.
const PEERS_PER_SEARCH: usize = 20;

/// A visit of all peers is followed by a pause for each group of this many. A visit for each new connection would take quadratic time.
const PEERS_PER_PAUSE: usize = 32;
const VISIT_PAUSE: Duration = Duration::from_millis(25);
const MAX_VISIT_PAUSE: Duration = Duration::from_millis(200);

#[derive(Debug)]
struct State {
    planner: Planner,
    answer: Option<LastAnswer>,
    error: Option<LastError>,
    rejected: Vec<LastError>,
    last_announcement: Option<Instant>,
    /// Whether a strategy without lists has reported that it works.
    is_listening: bool,
    /// Whether any of the topology's nodes has ever been connected.
    has_connected: bool,
}

impl TopologyState {
    pub(crate) fn new(topology: Topology, own: NodeName) -> Self {
        let pruning = Pruning { enabled: topology.prunes(), grace: topology.grace_period() };
        let restarts = Restarts::new(topology.effective_restart_delay(), topology.restart_delay.unwrap_or_default());
        let planner = Planner::new(own, pruning, restarts, rand::random());
        let state = State {
            planner,
            answer: None,
            error: None,
            rejected: Vec::new(),
            last_announcement: None,
            is_listening: false,
            has_connected: false,
        };
        Self { topology, started_at: Instant::now(), state: Mutex::new(state), unreachable: Notify::new() }
    }

    /// Returns the time between polls while a hidden peer is missing. It grows with the cluster, since a poll can ask each host.
    pub(crate) fn search_interval(&self) -> Option<Duration> {
        let planner = &self.lock().planner;
        let rounds = 1 + planner.peers.len() / PEERS_PER_SEARCH;
        planner.restarts.is_searching(self.now()).then(|| SEARCH_INTERVAL * rounds as u32)
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        lock(&self.state)
    }

    fn now(&self) -> Duration {
        self.started_at.elapsed()
    }
}

type DialOutcome<E> = (NodeName, Result<(), E>);
type DisconnectOutcome<E> = (NodeName, Result<bool, E>);

/// The task that manages one topology's connections.
pub(crate) struct Reconciler<C: Connector> {
    shared: Arc<TopologyState>,
    /// All topologies of the cluster, including this one.
    all: Arc<OnceLock<Vec<Arc<TopologyState>>>>,
    connector: C,
    name: Arc<str>,
    dials: JoinSet<DialOutcome<C::Error>>,
    dial_targets: HashMap<Id, NodeName>,
    actual_names: ActualNames,
    omissions: Omissions,
    disconnects: JoinSet<DisconnectOutcome<C::Error>>,
    /// The running review of unlisted nodes. There is at most one.
    reviews: JoinSet<Verdicts>,
    last_verdicts: Verdicts,
    /// The nodes that have a task in `stranger_watches`.
    strangers: HashSet<NodeName>,
    stranger_watches: JoinSet<NodeName>,
    metrics: TopologyMetrics,
    publisher: Publisher,
    first_problem: Once,
    first_skip: Once,
    /// The earliest time for the next visit of all peers, and whether that is needed.
    next_visit: Duration,
    needs_visit: bool,
}

impl<C: Connector> Reconciler<C> {
    pub(crate) fn new(
        shared: Arc<TopologyState>,
        all: Arc<OnceLock<Vec<Arc<TopologyState>>>>,
        connector: C,
        publisher: Publisher,
    ) -> Self {
        let name: Arc<str> = shared.topology.name().into();
        Self {
            metrics: TopologyMetrics::new(connector.name(), &name),
            shared,
            all,
            connector,
            name,
            dials: JoinSet::new(),
            dial_targets: HashMap::new(),
            actual_names: ActualNames::default(),
            omissions: Omissions::default(),
            disconnects: JoinSet::new(),
            reviews: JoinSet::new(),
            last_verdicts: Verdicts::new(),
            strangers: HashSet::new(),
            stranger_watches: JoinSet::new(),
            publisher,
            first_problem: Once::new(),
            first_skip: Once::new(),
            next_visit: Duration::ZERO,
            needs_visit: false,
        }
    }

    /// Runs until cancelled. If the strategy stops, its last answer stays in effect.
    pub(crate) async fn run(mut self, mut reports: mpsc::Receiver<Report>) {
        let mut listening = true;
        let mut changes = Box::pin(self.connector.changes());
        let mut next = self.poll(true);
        loop {
            let mut connections_changed = false;
            let needs_poll = tokio::select! {
                report = reports.recv(), if listening => match report {
                    Some(Report::Announcement(node, address)) => self.on_announcement(&node, address),
                    Some(report) => self.on_report(report),
                    // The cluster is being dropped, or the strategy has stopped.
                    None => {
                        listening = false;
                        false
                    }
                },
                Some(joined) = self.dials.join_next_with_id() => {
                    let joined = joined.map_err(|panicked| panicked.id());
                    self.on_dial_result(joined)
                }
                Some(joined) = self.disconnects.join_next() => match joined {
                    Ok((node, result)) => self.on_disconnect_result(node, result),
                    Err(_) => false,
                },
                Some(joined) = self.reviews.join_next() => self.on_review(joined.unwrap_or_default()),
                Some(Ok(peer)) = self.stranger_watches.join_next() => self.on_watch_ended(&peer),
                () = &mut changes => {
                    changes = Box::pin(self.connector.changes());
                    connections_changed = true;
                    true
                }
                () = sleep_until_deadline(next) => true,
            };
            if needs_poll {
                next = self.poll(connections_changed);
            }
        }
    }

    fn publish(&self, event: impl FnOnce(Arc<str>) -> ClusterEvent) {
        self.publisher.publish(event(self.name.clone()));
    }

    /// Logs a problem that keeps discovery from working. Without a log, a node that is alone prints the first one.
    fn report_problem(&self, problem: &str) {
        let line = format!("[libcluster:{}] {}", self.name, escape_controls(problem));
        warn!("{line}");
        let is_alone = self.connector.as_node().is_some_and(|node| node.list().is_empty());
        if is_alone && !self.shared.lock().planner.peers.values().any(|peer| peer.is_up()) {
            self.first_problem.call_once(|| print_if_unlogged(&line));
        }
    }

    /// Handles an announcement. Like the other handlers, returns whether other actions may have become due.
    fn on_announcement(&mut self, node: &NodeName, address: Option<IpAddr>) -> bool {
        if let Some(address) = address {
            self.connector.add_address_hint(node, address);
        }
        let is_connected = self.connector.is_connected(node);
        let (action, skipped) = {
            let now = self.shared.now();
            let mut state = self.shared.lock();
            state.last_announcement = Some(Instant::now());
            let is_new = state.planner.on_announcement(now, node, is_connected);
            (state.planner.poll_peer(now, node, is_new), state.planner.take_skipped())
        };
        self.report_skipped(&skipped, name_kinds::announced);
        self.metrics.announcements.increment(1);
        if let Some(action) = action {
            self.execute(action);
        }
        false
    }

    /// Warns, once, that nodes with long names and nodes with short names cannot connect.
    fn report_skipped(&self, skipped: &[NodeName], explain: fn(&NodeName, &NodeName) -> String) {
        let Some(node) = skipped.first() else { return };
        self.first_skip.call_once(|| {
            let reason = explain(node, self.connector.name());
            self.report_problem(&format!("skipping {node:?}: {reason} (further such names are skipped silently)"));
        });
    }

    fn on_report(&mut self, report: Report) -> bool {
        match report {
            Report::Answer(mut answer) => {
                if answer.names_are_guessed {
                    self.actual_names.apply(&mut answer, &self.connector.peer_addresses());
                }
                let now = self.shared.now();
                for (node, address) in answer.addresses.iter() {
                    self.connector.add_address_hint(node, *address);
                }
                let mut state = self.shared.lock();
                let discovered = state.planner.on_answer(now, &answer);
                let omitted = if state.planner.peers.values().any(|peer| peer.is_listed() || peer.is_up()) {
                    self.omissions = Omissions::default();
                    None
                } else {
                    self.omissions.explain(&answer.skipped, self.connector.name())
                };
                let skipped = state.planner.take_skipped();
                for node in &skipped {
                    answer.skipped.insert(node.to_string(), name_kinds::listed(node, self.connector.name()));
                }
                let nodes = answer.nodes.iter().cloned().collect();
                state.answer = Some(LastAnswer { nodes, skipped: answer.omissions(), at: Instant::now() });
                state.error = None;
                drop(state);
                if let Some(problem) = omitted {
                    self.report_problem(&problem);
                }
                self.report_skipped(&skipped, name_kinds::listed);
                self.metrics.answers_ok.increment(1);
                for node in discovered {
                    debug!("[libcluster:{}] discovered {node:?}", self.name);
                    self.publish(|topology| ClusterEvent::Discovered { topology, node });
                }
                true
            }
            Report::Failed(reason) => {
                let is_repeat = {
                    let mut state = self.shared.lock();
                    let is_repeat = state.error.as_ref().is_some_and(|last| last.reason == reason);
                    state.error = Some(LastError { reason: reason.clone(), at: Instant::now() });
                    is_repeat
                };
                self.metrics.answers_error.increment(1);
                if is_repeat {
                    debug!("[libcluster:{}] {}", self.name, escape_controls(&reason));
                } else {
                    self.report_problem(&reason);
                    self.publish(|topology| ClusterEvent::AnswerKept { topology, reason });
                }
                false
            }
            Report::Recovered => {
                let mut state = self.shared.lock();
                state.error = None;
                state.is_listening = true;
                false
            }
            Report::Foreign(what) => {
                self.report_problem(&what);
                let mut state = self.shared.lock();
                // Built-in strategies report each kind once, but a custom strategy might repeat itself.
                if state.rejected.len() >= MAX_REJECTED {
                    state.rejected.remove(0);
                }
                state.rejected.push(LastError { reason: what.clone(), at: Instant::now() });
                drop(state);
                self.publish(|topology| ClusterEvent::Foreign { topology, what });
                false
            }
            Report::Stopped => {
                warn!("[libcluster:{}] the strategy has stopped, so its last node list stays in effect", self.name);
                false
            }
            Report::Announcement(node, address) => self.on_announcement(&node, address),
        }
    }

    /// Carries out all due actions and returns when to poll next.
    fn poll(&mut self, connections_changed: bool) -> Option<Instant> {
        let now = self.shared.now();
        let (actions, next) = {
            let mut state = self.shared.lock();
            let connector = &self.connector;
            self.needs_visit |= connections_changed || state.planner.needs_poll(now);
            let actions = if self.needs_visit && now >= self.next_visit {
                self.needs_visit = false;
                let groups = u32::try_from(state.planner.peers.len() / PEERS_PER_PAUSE).unwrap_or(u32::MAX);
                self.next_visit = now + VISIT_PAUSE.saturating_mul(groups).min(MAX_VISIT_PAUSE);
                let actions =
                    state.planner.poll(now, |node| connector.is_connected(node), |node| connector.is_hidden(node));
                let (wanted, connected) = state.planner.peer_counts();
                self.metrics.set_peer_counts(wanted, connected);
                actions
            } else {
                state.planner.start_dials(now)
            };
            let next = match self.needs_visit {
                true => state.planner.next_dial(now).into_iter().chain([self.next_visit]).min(),
                false => state.planner.next_deadline(now),
            };
            (actions, next)
        };
        for action in actions {
            self.execute(action);
        }
        // A deadline that overflows the clock never expires.
        next.and_then(|next| self.shared.started_at.checked_add(next))
    }

    fn execute(&mut self, action: Action) {
        match action {
            Action::Dial(node, incarnation) => {
                let connector = self.connector.clone();
                let name = node.clone();
                let dial = self.dials.spawn(in_background(async move {
                    connector.wait_until_resolvable().await;
                    let result = match incarnation {
                        Incarnation::Any => connector.connect(&name).await,
                        Incarnation::Known(accepted) => connector.reconnect(&name, accepted).await,
                    };
                    (name, result)
                }));
                self.dial_targets.insert(dial.id(), node);
            }
            Action::Disconnect(node) => self.on_disconnect_due(node),
            Action::Connected { node, is_new } => {
                self.shared.lock().has_connected = true;
                if is_new {
                    self.publish(|topology| ClusterEvent::Discovered { topology, node: node.clone() });
                }
                self.publish(|topology| ClusterEvent::Connected { topology, node });
            }
            Action::Lost(node) => {
                debug!("[libcluster:{}] lost the connection to {node:?}, reconnecting", self.name);
                self.publish(|topology| ClusterEvent::Lost { topology, node });
            }
        }
    }

    fn on_dial_result(&mut self, joined: Result<(Id, DialOutcome<C::Error>), Id>) -> bool {
        let (id, dial) = match joined {
            Ok((id, dial)) => (id, Some(dial)),
            Err(id) => (id, None),
        };
        let Some(node) = self.dial_targets.remove(&id) else { return false };
        let result = match dial {
            Some((_, Ok(()))) => Ok(()),
            Some((_, Err(error))) => {
                if let Some((actual, address)) = self.actual_names.learn(&node, &error) {
                    self.follow(&node, actual, address);
                    return true;
                }
                let registered = C::registered_names(&error);
                self.shared.lock().planner.on_registered(self.shared.now(), &node, registered.unwrap_or_default());
                let kind = match C::new_creation(&error) {
                    Some(creation) => FailureKind::Restarted(creation),
                    None if registered.is_some() => FailureKind::Unregistered,
                    None if C::is_own_name(&error) => FailureKind::OwnAlias,
                    None if C::is_foreign(&error) => FailureKind::Foreign,
                    None => FailureKind::Unreachable,
                };
                if matches!(kind, FailureKind::Unreachable | FailureKind::Unregistered) {
                    self.actual_names.forget(&node);
                }
                let reason = name_kinds::dialed(&error).unwrap_or_else(|| ErrorChain(&error).to_string());
                Err(DialFailure { reason: reason.into(), code: C::code(&error), kind })
            }
            // Treat a panic as a failure, or the peer would stay in the dialing state forever.
            None => {
                let kind = FailureKind::Unreachable;
                Err(DialFailure { reason: "the connector panicked".into(), code: "panic", kind })
            }
        };
        let is_connected = self.connector.is_connected(&node);
        let class = self.shared.lock().planner.on_dial_result(self.shared.now(), &node, result.clone(), is_connected);
        self.watch_if_stranger(&node);
        self.metrics.record_dial(result.as_ref().map_or_else(|failure| failure.code, |()| "ok"));
        match result {
            Ok(()) if self.shared.topology.is_implicit => debug!("[libcluster:{}] connected to {node:?}", self.name),
            Ok(()) => info!("[libcluster:{}] connected to {node:?}", self.name),
            // Both sides dialed at the same moment, and the peer's connection won.
            Err(_) if is_connected => {}
            Err(DialFailure { kind: FailureKind::OwnAlias, .. }) => {
                debug!("[libcluster:{}] {node:?} is an alias of this node", self.name);
            }
            Err(DialFailure { kind: FailureKind::Restarted(_), .. }) => {
                if class == FailureClass::Restarted {
                    info!("[libcluster:{}] {node:?} has restarted, waiting for its application to start", self.name);
                }
            }
            Err(DialFailure { reason, code, kind }) => {
                match class {
                    FailureClass::New if kind == FailureKind::Foreign => {
                        self.report_problem(&format!("unable to connect to {node:?}: {reason}"));
                    }
                    FailureClass::New | FailureClass::Sampled { suppressed: 0 } => {
                        warn!("[libcluster:{}] unable to connect to {node:?}: {reason}", self.name);
                    }
                    FailureClass::Sampled { suppressed } => warn!(
                        "[libcluster:{}] unable to connect to {node:?}: {reason} ({suppressed} more failed dials to \
                         announced nodes were not logged)",
                        self.name
                    ),
                    FailureClass::Expected | FailureClass::Suppressed | FailureClass::Restarted => {
                        debug!("[libcluster:{}] unable to connect to {node:?}: {reason}", self.name);
                    }
                }
                self.shared.unreachable.notify_one();
                if class != FailureClass::Suppressed {
                    self.publish(|topology| ClusterEvent::Unreachable { topology, node, code, reason });
                }
            }
        }
        true
    }

    /// Replaces a guessed name with the name of the node that answered at its address.
    fn follow(&self, guess: &NodeName, actual: NodeName, address: IpAddr) {
        debug!("[libcluster:{}] the node at {guess:?} is named {actual:?}", self.name);
        self.connector.add_address_hint(&actual, address);
        let is_new = self.shared.lock().planner.rename(self.shared.now(), guess, &actual);
        if is_new {
            self.publish(|topology| ClusterEvent::Discovered { topology, node: actual });
        }
    }

    fn on_disconnect_result(&mut self, node: NodeName, result: Result<bool, C::Error>) -> bool {
        match result {
            Ok(true) => {
                info!("[libcluster:{}] disconnected from {node:?}", self.name);
                self.metrics.disconnects.increment(1);
                self.publish(|topology| ClusterEvent::Disconnected { topology, node });
            }
            Ok(false) => {
                debug!("[libcluster:{}] disconnect from {node:?} failed because we're already disconnected", self.name);
            }
            Err(error) => {
                warn!("[libcluster:{}] disconnect from {node:?} failed with: {}", self.name, ErrorChain(&error))
            }
        }
        true
    }
}

async fn sleep_until_deadline(time: Option<Instant>) {
    match time {
        Some(time) => sleep_until(time).await,
        None => std::future::pending().await,
    }
}

#[cfg(test)]
mod tests;
