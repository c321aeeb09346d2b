//! The table of open connections and connection attempts, with at most one of each per node name.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use beamline_proto::NodeName;
use beamline_proto::handshake::Status;
use beamline_term::{Atom, Creation};
use tokio::sync::{Notify, Semaphore, SemaphorePermit, watch};
use tokio::time::timeout;

use super::Connection;
use super::blocklist::ReconnectBlocklist;
use super::incarnations::Incarnations;
use crate::auto_connect::AutoConnect;
use crate::cause::{Cause, Step};

/// How long an incoming handshake takes precedence over ours. Any client can claim a peer's name and then stall.
const INCOMING_PRECEDENCE: Duration = Duration::from_secs(1);

/// A permit to dial one peer.
pub(super) type DialPermit<'a> = SemaphorePermit<'a>;

/// The result of a connection attempt, or `None` while it is in progress.
pub(crate) type DialResult = Option<Result<(), Cause>>;

pub(crate) struct ConnectionTable {
    auto_connect: AutoConnect,
    attempts: Mutex<Attempts>,
    dial_permits: Semaphore,
    /// Notified when a connection is established, or an attempt in either direction fails.
    changed: Notify,
    up: papaya::HashMap<Atom, Arc<Connection>, foldhash::fast::RandomState>,
}

#[derive(Default)]
struct Attempts {
    /// The outgoing attempts.
    dials: HashMap<NodeName, Dial>,
    /// The number of accepted incoming handshakes for each peer.
    incoming: HashMap<NodeName, usize>,
    /// The peers that are only reconnected on request.
    blocklist: ReconnectBlocklist,
    incarnations: Incarnations,
}

struct Dial {
    outcome: watch::Receiver<DialResult>,
    /// Whether the peer may have seen this attempt. Until then it cannot conflict with an incoming one.
    has_sent_name: bool,
    /// Notified when a connection to the peer is established.
    arrived: Arc<Notify>,
    /// The current step.
    step: Step,
}

/// The reason for connecting.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ConnectIntent {
    /// An explicit request to connect.
    Explicit,
    /// A call, message or link needs the connection.
    Automatic,
    /// Discovery or `global` is restoring a lost connection. A restarted peer is only accepted if it has this creation.
    Reconnect(Option<Creation>),
    /// Discovery only wants the peer's creation, so every incarnation is refused as if it had restarted.
    Peek,
}

/// The result of [`ConnectionTable::begin_dial`].
pub(crate) enum DialDecision {
    /// The peer is already connected.
    Up,
    /// Another task is dialing. Wait for its result.
    Wait(watch::Receiver<DialResult>),
    /// The auto-connect policy forbids this attempt.
    Refused(Cause),
    /// The caller must dial and send the result, unless the peer connects first.
    Dial { sender: watch::Sender<DialResult>, outcome: watch::Receiver<DialResult>, arrived: Arc<Notify> },
}

impl ConnectionTable {
    pub(crate) fn new(auto_connect: AutoConnect, concurrent_dials: usize) -> ConnectionTable {
        ConnectionTable {
            auto_connect,
            attempts: Mutex::default(),
            dial_permits: Semaphore::new(concurrent_dials.clamp(1, Semaphore::MAX_PERMITS)),
            changed: Notify::default(),
            up: papaya::HashMap::default(),
        }
    }

    fn attempts(&self) -> MutexGuard<'_, Attempts> {
        self.attempts.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Waits for a peer's incoming handshakes to finish, and returns whether it is connected. Returns immediately if no
    /// handshake is in progress.
    pub(crate) async fn wait_for_incoming(&self, name: &NodeName) -> bool {
        self.wait_connected_unless(name, |table| !table.attempts().incoming.contains_key(name)).await
    }

    /// Waits until a node is connected.
    pub(crate) async fn wait_connected(&self, name: &NodeName) {
        self.wait_connected_unless(name, |_| false).await;
    }

    async fn wait_connected_unless(&self, name: &NodeName, is_finished: impl Fn(&ConnectionTable) -> bool) -> bool {
        loop {
            let mut change = std::pin::pin!(self.changed.notified());
            // Register before checking, so that no notification is missed.
            change.as_mut().enable();
            // The order matters: an attempt finishes after its connection is installed.
            let is_finished = is_finished(self);
            let is_up = self.get(name.as_atom()).is_some();
            if is_up || is_finished {
                return is_up;
            }
            change.await;
        }
    }

    /// Records that an accepted incoming handshake has finished, successfully or not.
    pub(crate) fn end_incoming(&self, name: &NodeName) {
        let mut attempts = self.attempts();
        if let Some(count) = attempts.incoming.get_mut(name) {
            *count -= 1;
            if *count == 0 {
                attempts.incoming.remove(name);
            }
        }
        drop(attempts);
        self.changed.notify_waiters();
    }

    /// Returns the connection to a node, without taking a lock.
    pub(crate) fn get(&self, name: &Atom) -> Option<Arc<Connection>> {
        self.up.pin().get(name).cloned()
    }

    pub(crate) fn with<T>(&self, name: &Atom, work: impl FnOnce(&Connection) -> Option<T>) -> Option<T> {
        work(self.up.pin().get(name)?)
    }

    /// Returns all connections, oldest first. The table's own order would differ between replays of a simulation.
    pub(crate) fn all(&self) -> Vec<Arc<Connection>> {
        let mut connections: Vec<_> = self.up.pin().values().cloned().collect();
        connections.sort_unstable_by_key(|connection| connection.number());
        connections
    }

    pub(crate) fn begin_dial(&self, name: &NodeName, intent: ConnectIntent) -> DialDecision {
        let Attempts { dials, blocklist, .. } = &mut *self.attempts();
        if self.get(name.as_atom()).is_some() {
            return DialDecision::Up;
        }
        if let Some(dial) = dials.get(name) {
            return DialDecision::Wait(dial.outcome.clone());
        }
        match (intent, self.auto_connect) {
            // Unblock even if the attempt fails: `net_kernel` does not block a connection that was never established.
            (ConnectIntent::Explicit | ConnectIntent::Reconnect(_), _) => blocklist.remove(name),
            (ConnectIntent::Automatic, AutoConnect::Never) => return DialDecision::Refused(Cause::NotConnected),
            (ConnectIntent::Automatic, _) if blocklist.contains(name) => return DialDecision::Refused(Cause::Barred),
            (ConnectIntent::Automatic | ConnectIntent::Peek, _) => {}
        }
        let (sender, outcome) = watch::channel(None);
        let arrived = Arc::new(Notify::new());
        let dial = Dial {
            outcome: outcome.clone(),
            has_sent_name: false,
            arrived: Arc::clone(&arrived),
            step: Step::Resolving,
        };
        dials.insert(name.clone(), dial);
        DialDecision::Dial { sender, outcome, arrived }
    }

    /// Returns whether a dial stops once it has learned that the peer has this creation.
    pub(super) fn refuses(&self, name: &NodeName, intent: ConnectIntent, creation: Creation) -> bool {
        match intent {
            ConnectIntent::Explicit | ConnectIntent::Automatic => false,
            ConnectIntent::Reconnect(accepted) => accepted != Some(creation) && self.has_restarted(name, creation),
            ConnectIntent::Peek => true,
        }
    }

    /// Returns whether a peer with this creation has restarted since it was last connected.
    fn has_restarted(&self, name: &NodeName, creation: Creation) -> bool {
        self.attempts().incarnations.last(name).is_some_and(|last| last != creation)
    }

    /// Returns whether the connection to a peer was lost less than `age` ago.
    pub(crate) fn lost_within(&self, name: &NodeName, age: Duration) -> bool {
        self.attempts().incarnations.lost_within(name, age)
    }

    /// Records the current step of an attempt, so that a call that times out can report it.
    pub(super) fn set_step(&self, name: &NodeName, step: Step) {
        if let Some(dial) = self.attempts().dials.get_mut(name) {
            dial.step = step;
        }
    }

    /// Returns the current step of the attempt, or `None` if the peer is not being dialed.
    pub(crate) fn step(&self, name: &NodeName) -> Option<Step> {
        self.attempts().dials.get(name).map(|dial| dial.step)
    }

    /// Waits for a permit to dial.
    pub(super) async fn dial_permit(&self) -> Option<DialPermit<'_>> {
        self.dial_permits.acquire().await.ok()
    }

    /// Waits briefly for an incoming handshake from the peer, which is further along than ours, and returns whether it
    /// produced a connection. Must be called before we send our name.
    pub(super) async fn yield_to_incoming(&self, name: &NodeName) -> bool {
        let wait = async {
            while !self.try_start_handshake(name, false) {
                if self.wait_for_incoming(name).await {
                    return true;
                }
            }
            false
        };
        timeout(INCOMING_PRECEDENCE, wait).await.unwrap_or_else(|_| !self.try_start_handshake(name, true))
    }

    /// Marks our attempt as visible to the peer. Returns `false` instead if the peer is connected, or if it is
    /// connecting to us and `force` is not set.
    fn try_start_handshake(&self, name: &NodeName, force: bool) -> bool {
        let Attempts { dials, incoming, .. } = &mut *self.attempts();
        let may_send = self.get(name.as_atom()).is_none() && (force || !incoming.contains_key(name));
        if let Some(dial) = dials.get_mut(name) {
            dial.has_sent_name |= may_send;
        }
        may_send
    }

    /// Records that an attempt that the peer may have seen has failed.
    pub(super) fn handshake_failed(&self, name: &NodeName) {
        if let Some(dial) = self.attempts().dials.get_mut(name) {
            dial.has_sent_name = false;
        }
        self.changed.notify_waiters();
    }

    /// Waits until an outgoing attempt that the peer may have seen succeeds or fails.
    pub(super) async fn wait_for_outgoing(&self, name: &NodeName) {
        let is_finished =
            |table: &ConnectionTable| table.attempts().dials.get(name).is_none_or(|dial| !dial.has_sent_name);
        self.wait_connected_unless(name, is_finished).await;
    }

    pub(crate) fn end_dial(&self, name: &NodeName) {
        self.attempts().dials.remove(name);
        self.changed.notify_waiters();
    }

    /// Returns the handshake status for an incoming attempt. Of two simultaneous attempts, the one from the greater
    /// name wins. If the attempt is accepted, the caller must call [`ConnectionTable::end_incoming`] afterwards.
    pub(crate) fn accept_incoming(&self, local: &NodeName, peer: &NodeName) -> Status {
        let mut attempts = self.attempts();
        if local == peer {
            return Status::Nok;
        }
        if self.get(peer.as_atom()).is_some() {
            return Status::Alive;
        }
        let status = match attempts.dials.get(peer) {
            Some(dial) if dial.has_sent_name && local > peer => return Status::Nok,
            // Our attempt continues until the client has authenticated. If the client really is the peer, ours gets no
            // further.
            Some(dial) if dial.has_sent_name => Status::OkSimultaneous,
            _ => Status::Ok,
        };
        *attempts.incoming.entry(peer.clone()).or_default() += 1;
        status
    }

    /// Installs a connection, and returns the one that it replaced. Without `replace`, an existing connection is kept
    /// and this fails.
    ///
    /// `notify` is called with the replaced connection while the table is locked, so that a peer's up and down events
    /// stay in order.
    pub(crate) fn install(
        &self,
        connection: &Arc<Connection>,
        replace: bool,
        notify: impl FnOnce(Option<&Arc<Connection>>),
    ) -> Result<Option<Arc<Connection>>, ()> {
        let mut attempts = self.attempts();
        let up = self.up.pin();
        let name = connection.peer.name.as_atom();
        let earlier = up.get(name).cloned();
        // A connection with a different creation belongs to a dead incarnation, and is always replaced.
        if earlier.as_ref().is_some_and(|earlier| !replace && earlier.peer.creation == connection.peer.creation) {
            return Err(());
        }
        up.insert(name.clone(), Arc::clone(connection));
        notify(earlier.as_ref());
        attempts.blocklist.remove(&connection.peer.name);
        attempts.incarnations.connected(&connection.peer.name, connection.peer.creation);
        // A peer with a lesser name that has seen our attempt abandons its own, so ours must continue in that case.
        if let Some(dial) = attempts.dials.get(&connection.peer.name).filter(|dial| replace || !dial.has_sent_name) {
            dial.arrived.notify_one();
        }
        self.changed.notify_waiters();
        Ok(earlier)
    }

    /// Removes a connection and calls `notify` while the table is locked. Returns `false` if the connection was already
    /// replaced.
    pub(crate) fn remove(&self, connection: &Arc<Connection>, notify: impl FnOnce()) -> bool {
        let mut attempts = self.attempts();
        let up = self.up.pin();
        let name = connection.peer.name.as_atom();
        let is_current = up.get(name).is_some_and(|current| Arc::ptr_eq(current, connection));
        if is_current && self.auto_connect == AutoConnect::Once {
            attempts.blocklist.add(&connection.peer.name);
        }
        if is_current {
            up.remove(name);
            attempts.incarnations.lost(&connection.peer.name);
            notify();
        }
        is_current
    }
}

#[cfg(test)]
mod tests {
    use beamline_proto::Creation;
    use beamline_proto::flags::Flags;
    use beamline_proto::handshake::Peer;
    use beamline_term::{Origin, Port, atom};
    use std::net::SocketAddr;
    use tokio::time::Instant;

    use super::super::SocketAddresses;
    use super::*;
    use crate::config::Limits;
    use crate::metrics::NodeMetrics;

    fn name(text: &str) -> NodeName {
        text.parse().unwrap()
    }

    fn connection() -> Arc<Connection> {
        let peer = Peer { name: name("b@h"), flags: Flags::OFFERED, creation: Creation::new(9) };
        let metrics = NodeMetrics::new(&name("a@h")).connection(&peer);
        let anywhere = SocketAddr::from(([127, 0, 0, 1], 0));
        let port = Port::at(&Origin::new(atom("a@h"), Creation::new(1)), 1);
        let addresses = SocketAddresses { port, local: anywhere, remote: anywhere };
        Arc::new(Connection::new(peer, addresses, &Limits::default(), metrics))
    }

    /// Starts waiting for an incoming handshake, runs `action`, and returns the result of the wait.
    async fn wait_during(table: &ConnectionTable, action: impl FnOnce(&ConnectionTable)) -> bool {
        let peer = name("b@h");
        let mut change = std::pin::pin!(table.wait_for_incoming(&peer));
        assert!(timeout(Duration::ZERO, &mut change).await.is_err());
        action(table);
        timeout(Duration::from_secs(5), change).await.unwrap()
    }

    #[tokio::test]
    async fn reports_result_of_incoming_handshake_to_waiters() {
        let table = ConnectionTable::new(AutoConnect::default(), 1);
        let local = name("a@h");
        let peer = name("b@h");
        assert!(!table.wait_for_incoming(&peer).await, "no handshake is in progress");
        assert_eq!(table.accept_incoming(&local, &peer), Status::Ok);
        assert!(!wait_during(&table, |table| table.end_incoming(&peer)).await);
        assert_eq!(table.accept_incoming(&local, &peer), Status::Ok);
        assert!(wait_during(&table, |table| drop(table.install(&connection(), false, |_| ()))).await);
        assert!(table.wait_for_incoming(&peer).await, "already connected");
    }

    #[tokio::test]
    async fn greater_name_wins_simultaneous_attempts() {
        let table = ConnectionTable::new(AutoConnect::default(), 1);
        let local = name("m@h");
        let less = name("a@h");
        let greater = name("z@h");
        assert!(
            [&less, &greater]
                .into_iter()
                .all(|peer| matches!(table.begin_dial(peer, ConnectIntent::Explicit), DialDecision::Dial { .. }))
        );
        assert!(matches!(table.begin_dial(&less, ConnectIntent::Automatic), DialDecision::Wait(_)));
        assert_eq!(table.accept_incoming(&local, &less), Status::Ok, "the peer has not seen our attempt");
        table.end_incoming(&less);
        assert!(!table.yield_to_incoming(&less).await && !table.yield_to_incoming(&greater).await);
        assert_eq!(table.accept_incoming(&local, &less), Status::Nok);
        assert_eq!(table.accept_incoming(&local, &greater), Status::OkSimultaneous);
        assert_eq!(table.accept_incoming(&local, &local), Status::Nok);
        table.install(&connection(), false, |_| ()).unwrap();
        assert_eq!(table.accept_incoming(&local, &name("b@h")), Status::Alive);
        assert!(table.install(&connection(), false, |_| ()).is_err());
        assert!(table.install(&connection(), true, |_| ()).unwrap().is_some());
    }

    #[tokio::test(start_paused = true)]
    async fn incoming_handshake_has_precedence_until_timeout() {
        let table = ConnectionTable::new(AutoConnect::default(), 1);
        let local = name("a@h");
        let peer = name("b@h");
        assert!(matches!(table.begin_dial(&peer, ConnectIntent::Explicit), DialDecision::Dial { .. }));
        assert_eq!(table.accept_incoming(&local, &peer), Status::Ok);
        let started = Instant::now();
        assert!(!table.yield_to_incoming(&peer).await, "the client stalled");
        assert_eq!(started.elapsed().as_secs(), INCOMING_PRECEDENCE.as_secs());
        assert_eq!(table.accept_incoming(&local, &peer), Status::OkSimultaneous, "our handshake has started");
        table.install(&connection(), false, |_| ()).unwrap();
        assert!(table.yield_to_incoming(&peer).await, "the peer is connected");
    }

    #[test]
    fn table_is_updated_before_notification() {
        let table = ConnectionTable::new(AutoConnect::default(), 1);
        let connection = connection();
        let is_up = || table.get(&atom("b@h")).is_some();
        table
            .install(&connection, false, |_| assert!(is_up(), "the connection must be usable from the callback"))
            .unwrap();
        assert!(table.remove(&connection, || assert!(!is_up())));
    }

    #[test]
    fn lost_peer_is_only_redialed_on_request() {
        let table = ConnectionTable::new(AutoConnect::Once, 1);
        let peer = name("b@h");
        let connection = connection();
        let needed = || table.begin_dial(&peer, ConnectIntent::Automatic);
        assert!(matches!(needed(), DialDecision::Dial { .. }));
        table.end_dial(&peer);
        assert!(matches!(needed(), DialDecision::Dial { .. }), "a peer that was never connected is not blocked");
        table.install(&connection, false, |_| ()).unwrap();
        table.end_dial(&peer);
        assert!(matches!(needed(), DialDecision::Up));
        assert!(table.remove(&connection, || ()));
        assert!(matches!(needed(), DialDecision::Refused(Cause::Barred)));
        assert!(matches!(table.begin_dial(&peer, ConnectIntent::Explicit), DialDecision::Dial { .. }));
        assert!(matches!(needed(), DialDecision::Wait(_)), "joins the explicit attempt");
        table.end_dial(&peer);
        assert!(matches!(needed(), DialDecision::Dial { .. }), "a failed explicit attempt also unblocks the peer");
        table.end_dial(&peer);
        table.install(&connection, false, |_| ()).unwrap();
        assert!(table.remove(&connection, || ()));
        assert!(matches!(needed(), DialDecision::Refused(Cause::Barred)));
        assert_eq!(table.accept_incoming(&name("a@h"), &peer), Status::Ok, "incoming connections are allowed");
        assert!(matches!(needed(), DialDecision::Refused(Cause::Barred)), "blocked until the handshake finishes");
        table.install(&connection, false, |_| ()).unwrap();
        assert!(matches!(needed(), DialDecision::Up));
    }

    #[test]
    fn dial_limit_is_clamped_to_a_usable_range() {
        let permits = |limit| ConnectionTable::new(AutoConnect::default(), limit).dial_permits.available_permits();
        assert_eq!([0, 3, usize::MAX].map(permits), [1, 3, Semaphore::MAX_PERMITS]);
    }
}
