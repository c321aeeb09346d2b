//! The table of open connections and connection attempts, by node name. It lets tasks act on the decisions of each peer's [`Arbiter`].

use std::collections::HashMap;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use beamline_proto::{Cookie, NodeName};
use beamline_term::{Atom, Creation};
use beamline_util::lock;
use tokio::sync::{Notify, watch};
use tokio::time::Instant;

use super::arbiter::{Arbiter, Completion, Established};
use super::blocklist::ReconnectBlocklist;
use super::incarnations::Incarnations;
use super::{Connection, Priority};
use crate::failure::cause::{Cause, Step};
use crate::settings::auto_connect::AutoConnect;

/// The result of a connection attempt, or `None` while it is in progress.
pub(crate) type DialResult = Option<Result<(), Cause>>;

pub(crate) struct ConnectionTable {
    local: NodeName,
    auto_connect: AutoConnect,
    attempts: Mutex<Attempts>,
    up: papaya::HashMap<Atom, Arc<Connection>, foldhash::fast::RandomState>,
}

#[derive(Default)]
struct Attempts {
    /// The outgoing attempts.
    dials: HashMap<NodeName, Dial>,
    /// The peers that are connected, in a handshake or being dialed. Each change only wakes the tasks that wait for that peer.
    arbiters: HashMap<NodeName, watch::Sender<Arbiter>>,
    /// The peers that are only reconnected on request.
    blocklist: ReconnectBlocklist,
    incarnations: Incarnations,
    last_arrival: Option<Instant>,
}

struct Dial {
    outcome: watch::Receiver<DialResult>,
    /// Notified when a connection to the peer is established.
    arrived: Arc<Notify>,
    /// The highest priority among the callers so far.
    priority: watch::Sender<Priority>,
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
    /// Discovery only wants the peer's creation, so every incarnation is rejected as if it had restarted.
    Peek,
}

/// The result of [`ConnectionTable::begin_dial`].
pub(crate) enum DialDecision {
    /// The peer is already connected.
    Up,
    /// Another task is dialing. Wait for its result.
    Wait(watch::Receiver<DialResult>),
    /// The auto-connect policy forbids this attempt.
    Rejected(Cause),
    /// The caller must dial and send the result, unless the peer connects first.
    Dial(NewDial),
}

/// The channels of the task that runs a dial.
pub(crate) struct NewDial {
    pub(crate) outcome: watch::Sender<DialResult>,
    pub(super) arrived: Arc<Notify>,
    pub(super) priority: watch::Receiver<Priority>,
}

impl ConnectionTable {
    pub(crate) fn new(local: NodeName, auto_connect: AutoConnect) -> ConnectionTable {
        ConnectionTable { local, auto_connect, attempts: Mutex::default(), up: papaya::HashMap::default() }
    }

    fn attempts(&self) -> MutexGuard<'_, Attempts> {
        lock(&self.attempts)
    }

    /// Passes an event to a peer's arbiter, and returns its decision.
    pub(super) fn decide<T>(&self, name: &NodeName, event: impl FnOnce(&mut Arbiter) -> T) -> T {
        self.decide_in(&mut self.attempts(), name, event)
    }

    /// Asks a peer's arbiter without waking the tasks that wait for it. Returns `false` for a peer that has none.
    pub(super) fn holds(&self, name: &NodeName, condition: fn(&Arbiter) -> bool) -> bool {
        self.attempts().arbiters.get(name).is_some_and(|arbiter| condition(&arbiter.borrow()))
    }

    fn decide_in<T>(&self, attempts: &mut Attempts, name: &NodeName, event: impl FnOnce(&mut Arbiter) -> T) -> T {
        let new = || watch::Sender::new(Arbiter::new(self.local > *name));
        let sender = attempts.arbiters.entry(name.clone()).or_insert_with(new);
        let mut arbiter = sender.borrow().clone();
        let decision = event(&mut arbiter);
        let is_unused = arbiter.is_idle() && !attempts.dials.contains_key(name);
        sender.send_replace(arbiter);
        if is_unused {
            attempts.arbiters.remove(name);
        }
        decision
    }

    /// Waits until a peer is connected or its arbiter is `done`, and returns whether it is connected. Returns at once if the peer is neither
    /// in a handshake nor being dialed.
    pub(super) async fn wait_until(&self, name: &NodeName, done: impl Fn(&Arbiter) -> bool) -> bool {
        let changes = self.attempts().arbiters.get(name).map(watch::Sender::subscribe);
        if let Some(mut changes) = changes {
            let _ = changes.wait_for(|arbiter| arbiter.is_connected() || done(arbiter)).await;
        }
        // The lock waits for a connection that is being installed.
        let _attempts = self.attempts();
        self.get(name.as_atom()).is_some()
    }

    /// Waits for a peer's incoming handshakes to finish, and returns whether it is connected.
    pub(super) async fn wait_for_incoming(&self, name: &NodeName) -> bool {
        self.wait_until(name, |arbiter| !arbiter.has_incoming()).await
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

    /// Returns the names of some peers, in any order.
    pub(super) fn names(&self, is_wanted: impl Fn(&Connection) -> bool) -> Vec<NodeName> {
        self.up
            .pin()
            .values()
            .filter(|connection| is_wanted(connection))
            .map(|connection| connection.peer.name.clone())
            .collect()
    }

    pub(crate) fn begin_dial(&self, name: &NodeName, intent: ConnectIntent, priority: Priority) -> DialDecision {
        let mut attempts = self.attempts();
        let Attempts { dials, blocklist, .. } = &mut *attempts;
        if self.get(name.as_atom()).is_some() {
            return DialDecision::Up;
        }
        if let Some(dial) = dials.get(name) {
            if priority > *dial.priority.borrow() {
                dial.priority.send_replace(priority);
            }
            return DialDecision::Wait(dial.outcome.clone());
        }
        match (intent, self.auto_connect) {
            // Unblock even if the attempt fails: `net_kernel` does not block a connection that was never established.
            (ConnectIntent::Explicit | ConnectIntent::Reconnect(_), _) => blocklist.remove(name),
            (ConnectIntent::Automatic, AutoConnect::Never) => return DialDecision::Rejected(Cause::NotConnected),
            (ConnectIntent::Automatic, _) if blocklist.contains(name) => return DialDecision::Rejected(Cause::Barred),
            (ConnectIntent::Automatic | ConnectIntent::Peek, _) => {}
        }
        let (sender, outcome) = watch::channel(None);
        let dial =
            Dial { outcome, arrived: Arc::default(), priority: watch::Sender::new(priority), step: Step::Resolving };
        let new = NewDial { outcome: sender, arrived: Arc::clone(&dial.arrived), priority: dial.priority.subscribe() };
        dials.insert(name.clone(), dial);
        self.decide_in(&mut attempts, name, |_| ());
        DialDecision::Dial(new)
    }

    /// Returns whether a dial stops once it has learned that the peer has this creation.
    pub(super) fn rejects(&self, name: &NodeName, intent: ConnectIntent, creation: Creation) -> bool {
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

    /// Returns whether the last connection to a peer was made with this cookie.
    pub(super) fn has_accepted(&self, name: &NodeName, cookie: &Cookie) -> bool {
        self.attempts().incarnations.has_accepted(name, cookie)
    }

    /// Returns whether the connection to a peer was lost less than `age` ago.
    pub(crate) fn lost_within(&self, name: &NodeName, age: Duration) -> bool {
        self.attempts().incarnations.lost_within(name, age)
    }

    /// Returns whether any visible peer has connected less than `age` ago.
    pub(super) fn grew_within(&self, age: Duration) -> bool {
        self.attempts().last_arrival.is_some_and(|arrival| arrival.elapsed() < age)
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

    pub(crate) fn end_dial(&self, name: &NodeName) {
        let mut attempts = self.attempts();
        attempts.dials.remove(name);
        self.decide_in(&mut attempts, name, Arbiter::end_outgoing);
    }

    /// Installs a connection, and returns the one that it replaced. Fails if another handshake has won.
    ///
    /// `notify` is called with the replaced connection while the table is locked, so that a peer's up and down events
    /// stay in order.
    pub(crate) fn install(
        &self,
        connection: &Arc<Connection>,
        completion: Completion,
        cookie: Cookie,
        notify: impl FnOnce(Option<&Arc<Connection>>),
    ) -> Result<Option<Arc<Connection>>, ()> {
        let mut attempts = self.attempts();
        let new = Established { number: connection.number(), creation: connection.peer.creation };
        if !self.decide_in(&mut attempts, &connection.peer.name, |arbiter| arbiter.complete(completion, new)) {
            return Err(());
        }
        let earlier = self.up.pin().insert(connection.peer.name.to_atom(), Arc::clone(connection)).cloned();
        notify(earlier.as_ref());
        attempts.blocklist.remove(&connection.peer.name);
        if !connection.is_hidden() {
            attempts.last_arrival = Some(Instant::now());
        }
        attempts.incarnations.connected(&connection.peer.name, connection.peer.creation, cookie);
        if let Some(dial) = attempts.dials.get(&connection.peer.name) {
            dial.arrived.notify_one();
        }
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
            self.decide_in(&mut attempts, &connection.peer.name, Arbiter::disconnect);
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
    use tokio::time::timeout;

    use super::super::SocketAddresses;
    use super::super::arbiter::Admission;
    use super::*;
    use crate::metrics::NodeMetrics;
    use crate::settings::config::Limits;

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

    fn install(table: &ConnectionTable, connection: &Arc<Connection>, notify: impl FnOnce()) {
        table
            .install(connection, Completion::Authenticated(Admission::default()), "secret".into(), |_| notify())
            .unwrap();
    }

    fn admit(table: &ConnectionTable) -> Admission {
        table.decide(&name("b@h"), |arbiter| arbiter.admit(Creation::new(9))).expect("the client is admitted").1
    }

    /// Starts waiting for an incoming handshake, runs `action`, and returns the result of the wait.
    async fn wait_during(table: &ConnectionTable, action: impl FnOnce()) -> bool {
        let peer = name("b@h");
        let mut change = std::pin::pin!(table.wait_for_incoming(&peer));
        assert!(timeout(Duration::ZERO, &mut change).await.is_err());
        action();
        timeout(Duration::from_secs(5), change).await.unwrap()
    }

    #[tokio::test]
    async fn reports_result_of_incoming_handshake_to_waiters() {
        let table = ConnectionTable::new(name("a@h"), AutoConnect::default());
        let peer = name("b@h");
        assert!(!table.wait_for_incoming(&peer).await, "no handshake is in progress");
        let admission = admit(&table);
        assert!(!wait_during(&table, || table.decide(&peer, |arbiter| arbiter.end_incoming(admission))).await);
        assert!(table.attempts().arbiters.is_empty(), "a client that has left is forgotten");
        admit(&table);
        assert!(wait_during(&table, || install(&table, &connection(), || ())).await);
        assert!(table.wait_for_incoming(&peer).await, "already connected");
    }

    #[test]
    fn table_is_updated_before_notification() {
        let table = ConnectionTable::new(name("a@h"), AutoConnect::default());
        let connection = connection();
        let is_up = || table.get(&atom("b@h")).is_some();
        install(&table, &connection, || assert!(is_up(), "the connection must be usable from the callback"));
        assert!(table.remove(&connection, || assert!(!is_up())));
    }

    #[test]
    fn lost_peer_is_only_redialed_on_request() {
        let table = ConnectionTable::new(name("a@h"), AutoConnect::Once);
        let peer = name("b@h");
        let connection = connection();
        let needed = || table.begin_dial(&peer, ConnectIntent::Automatic, Priority::Needed);
        assert!(matches!(needed(), DialDecision::Dial(_)));
        table.end_dial(&peer);
        assert!(matches!(needed(), DialDecision::Dial(_)), "a peer that was never connected is not blocked");
        install(&table, &connection, || ());
        table.end_dial(&peer);
        assert!(matches!(needed(), DialDecision::Up));
        assert!(table.remove(&connection, || ()));
        assert!(matches!(needed(), DialDecision::Rejected(Cause::Barred)));
        assert!(matches!(table.begin_dial(&peer, ConnectIntent::Explicit, Priority::Requested), DialDecision::Dial(_)));
        assert!(matches!(needed(), DialDecision::Wait(_)), "joins the explicit attempt");
        table.end_dial(&peer);
        assert!(matches!(needed(), DialDecision::Dial(_)), "a failed explicit attempt also unblocks the peer");
        table.end_dial(&peer);
        install(&table, &connection, || ());
        assert!(table.remove(&connection, || ()));
        assert!(matches!(needed(), DialDecision::Rejected(Cause::Barred)));
        admit(&table);
        assert!(matches!(needed(), DialDecision::Rejected(Cause::Barred)), "blocked until the handshake finishes");
        install(&table, &connection, || ());
        assert!(matches!(needed(), DialDecision::Up));
    }
}
