//! `global`: a cluster-wide name table and cluster-wide locks.
//!
//! [`Global`] fully implements versions 6 to 8 of OTP's `global` protocol as a deterministic state machine. It does not
//! open sockets, read the clock or spawn processes, and all its randomness comes from a seed.
//!
//! | module | purpose |
//! | --- | --- |
//! | `message` | parsing and building messages |
//! | `names`, `lock` | the name table and the lock table |
//! | `session`, `resolve` | exchanging names with a new peer, and resolving conflicts |
//! | `locker` | locking both partitions for a session |
//! | `registrar`, `claim` | registrations and lock requests from the local application |
//! | `call` | sending a request to many nodes and combining the replies |
//! | `member` | membership, syncing, and preventing overlapping partitions |
//! | `loss_history` | deduplicating reports of lost connections |
//! | `repair` | restoring names that a BEAM node dropped by mistake |
//! | [`audit`] | comparing and repairing the state of all members |
//!
//! # Driving the state machine
//! The driver is a process registered as `global_name_server`. It passes in:
//!
//! - [`Global::node_up`] and [`Global::node_down`] for *visible* peers, before the peer's first message and after its
//!   last;
//! - every message in its mailbox ([`Global::message`]);
//! - the exits of monitored processes ([`Global::process_down`]);
//! - the outcomes of effects ([`Global::reply`], [`Global::rpc_reply`], [`Global::connect_failed`],
//!   [`Global::connected_hidden`]).
//!
//! After each input, the driver performs every effect from [`Global::next_effect`] in order. It calls [`Global::tick`]
//! when [`Global::next_deadline`] is reached. `now` is the time since any fixed instant. See `tests/it/global.rs` in
//! this crate for a driver on a simulated network.
//!
//! The driver owns two processes for its whole lifetime, the name server and the locker. Peers monitor both. Peers also
//! call `global:resolve_it/4` by RPC, which the driver implements with [`resolve()`].

pub mod audit;
mod call;
mod claim;
mod effect;
mod lock;
mod locker;
mod loss_history;
mod member;
mod message;
mod names;
mod random;
mod registrar;
mod repair;
mod resolve;
mod session;

use std::collections::{BTreeMap, BTreeSet, HashMap, VecDeque};
use std::time::Duration;

use beamline_term::{Atom, Pid, Term, atom};

pub use effect::{CallFailure, CallId, Completion, Effect, LockId, Method, RequestId};
pub use resolve::{Resolution, describe_conflict, resolve};

use crate::NodeName;
use call::Calls;
use claim::Claim;
use lock::{LockResult, Locks};
use locker::Locker;
use loss_history::LossHistory;
use member::{Mismatch, PendingConnect, PendingSync, Waiter};
use message::{Entry, Message, Request};
use names::Names;
use random::Random;
use registrar::Registrar;
use session::Session;

/// The resource that is locked while names change.
const GLOBAL: Atom = atom("global");

/// The maximum number of names in the table. Further names are ignored.
pub(crate) const MAX_NAMES: usize = 1 << 20;
/// The maximum number of locks that one node's processes can hold. The limit is doubled for the `global` lock itself.
pub(crate) const MAX_LOCKS_PER_NODE: usize = 10_000;
/// The maximum number of members, of sessions and of connection attempts. Further nodes are ignored.
pub const MAX_NODES: usize = 4096;
/// The maximum number of pending local requests, and of pending lookups from peers.
pub(crate) const MAX_WAITING: usize = 10_000;

/// The configuration of a [`Global`].
#[derive(Debug, Clone)]
pub struct Config {
    /// The name of this node.
    pub node: NodeName,
    /// The process registered as `global_name_server`, which holds the lock during registrations.
    pub name_server: Pid,
    /// The process that holds the lock during sessions.
    pub locker: Pid,
    /// Whether to take part in `global` and connect to every node that other members know. If false, the node only
    /// replies to requests, as in OTP.
    pub connect_all: bool,
    /// Whether to disconnect from nodes that any member has lost, so that partitions never overlap. This must be the
    /// same on all nodes.
    pub prevent_overlapping_partitions: bool,
    /// The seed for delays and tags. It must be different on every start.
    pub seed: u64,
}

/// The state of `global` on one node.
#[derive(Debug)]
pub struct Global {
    config: Config,
    now: Duration,
    random: Random,
    effects: VecDeque<Effect>,
    /// Connected visible nodes.
    up: BTreeSet<NodeName>,
    /// Connected nodes that share no names with us, but on which we set the application's locks.
    lock_peers: BTreeSet<NodeName>,
    /// The other members of our partition, with their protocol versions. Some might not be connected yet.
    known: BTreeMap<NodeName, u32>,
    /// Nodes that are known to have the same name table.
    synced: BTreeSet<NodeName>,
    /// Connected nodes that we have asked to disconnect.
    removing: BTreeSet<NodeName>,
    dialing: BTreeMap<NodeName, PendingConnect>,
    sessions: BTreeMap<NodeName, Session>,
    /// The restart times of sessions that got out of step.
    restarts: BTreeMap<NodeName, Duration>,
    /// Connected nodes that may have dropped our names after a cancelled session, with the time of the check for those
    /// that are members.
    cancelled: BTreeMap<NodeName, Option<Duration>>,
    mismatches: BTreeMap<NodeName, Mismatch>,
    lost: LossHistory,
    /// The latest report of a lost connection, until the driver takes it.
    last_loss: Option<(NodeName, NodeName)>,
    /// The nodes whose loss we have passed on to every current member.
    reported: BTreeSet<NodeName>,
    syncs: Vec<PendingSync>,
    names: Names,
    locks: Locks,
    /// Whether the last holder of the `global` lock exited while holding it. Names sent under that lock are stale.
    lock_broken: bool,
    /// The number of times that the `global` lock has become free.
    lock_generation: i64,
    monitors: HashMap<Pid, Monitor>,
    calls: Calls,
    locker: Locker,
    registrar: Registrar,
    claims: BTreeMap<RequestId, Claim>,
    lookups: Vec<(Term, Term)>,
    last_id: u64,
}

#[derive(Debug, Default)]
struct Monitor {
    uses: usize,
    /// Whether the driver has a monitor set. False while we are still connecting to the process's node.
    is_active: bool,
}

/// The lock holder that authorises a name change.
#[derive(Debug, Clone, Copy)]
enum Authority<'a> {
    /// A process that should hold the lock.
    Caller(&'a Pid),
    /// The requester of the lock under which two partitions merged.
    Session(Option<&'a Term>),
}

impl Global {
    /// Creates the state for a node with no peers.
    pub fn new(config: Config) -> Global {
        Global {
            now: Duration::ZERO,
            random: Random::new(config.seed),
            effects: VecDeque::new(),
            up: BTreeSet::new(),
            lock_peers: BTreeSet::new(),
            known: BTreeMap::new(),
            synced: BTreeSet::new(),
            removing: BTreeSet::new(),
            dialing: BTreeMap::new(),
            sessions: BTreeMap::new(),
            restarts: BTreeMap::new(),
            cancelled: BTreeMap::new(),
            mismatches: BTreeMap::new(),
            lost: LossHistory::default(),
            last_loss: None,
            reported: BTreeSet::new(),
            syncs: Vec::new(),
            names: Names::default(),
            locks: Locks::default(),
            lock_broken: false,
            lock_generation: 0,
            monitors: HashMap::new(),
            calls: Calls::default(),
            locker: Locker::default(),
            registrar: Registrar::default(),
            claims: BTreeMap::new(),
            lookups: Vec::new(),
            last_id: 0,
            config,
        }
    }

    /// Returns the next effect to perform, if any.
    pub fn next_effect(&mut self) -> Option<Effect> {
        self.effects.pop_front()
    }

    /// Returns the time at which to call [`Global::tick`], on the same clock as `now`.
    pub fn next_deadline(&self) -> Option<Duration> {
        let claims = self.claims.values().filter_map(Claim::deadline).min();
        let sessions =
            [self.locker_deadline(), self.restart_deadline(), self.mismatch_deadline(), self.names_deadline()];
        sessions.into_iter().chain([self.registrar.deadline(), claims]).flatten().min()
    }

    /// Runs the timers that are due.
    pub fn tick(&mut self, now: Duration) {
        self.now = now;
        self.tick_mismatches();
        self.tick_restarts();
        self.tick_locker();
        self.tick_registrar();
        self.tick_claims();
        self.tick_names();
        self.run_pending();
    }

    /// Handles a message sent to `global_name_server`. Unrecognised messages are ignored.
    pub fn message(&mut self, message: &Term, now: Duration) {
        self.now = now;
        if let Some((sender, message)) = Message::parse(message) {
            self.dispatch(&sender, message);
            self.run_pending();
        }
    }

    /// Handles a monitored process that exited or could not be monitored.
    pub fn process_down(&mut self, pid: &Pid, now: Duration) {
        self.now = now;
        if let Some(monitor) = self.monitors.get_mut(pid) {
            // The driver has already dropped the monitor.
            monitor.is_active = false;
        }
        self.purge_process(pid);
        self.run_pending();
    }

    /// Returns the process registered under `name`.
    pub fn whereis(&self, name: &Term) -> Option<&Pid> {
        self.names.get(name).map(|named| &named.pid)
    }

    /// Returns all registered names with their processes.
    pub fn registered(&self) -> impl Iterator<Item = (&Term, &Pid)> {
        self.names.iter()
    }

    /// Returns the resource, requester and holders of each lock on this node.
    pub fn locks(&self) -> impl Iterator<Item = (&Term, &Term, &[Pid])> {
        self.locks.iter()
    }

    /// Returns the other members of this node's partition.
    pub fn known(&self) -> impl Iterator<Item = &NodeName> {
        self.known.keys()
    }

    /// Returns the connected visible nodes.
    pub fn visible(&self) -> impl Iterator<Item = &NodeName> {
        self.up.iter()
    }

    fn dispatch(&mut self, sender: &NodeName, message: Message) {
        match message {
            Message::InitConnect { version, tag, locker } => self.init_connect(sender, version, tag, locker),
            Message::InitConnectAck { mine, theirs } => self.init_connect_ack(sender, &mine, &theirs),
            Message::CancelConnect { tag } => self.cancel_connect(sender, &tag),
            Message::LockSet { locker, set, tag } => self.lock_set(sender, &locker, set, tag.as_ref()),
            Message::Exchange { names, tag } => self.exchange(sender, names, &tag),
            Message::Resolved { ops, known, externals, tag } => {
                self.resolved(sender, session::Outcome { ops, known, externals }, &tag);
            }
            Message::NewNodes { ops, externals, nodes, requester } => {
                self.new_nodes(sender, ops, &externals, nodes, requester.as_ref());
            }
            Message::InSync { known } => self.in_sync(sender, known),
            Message::LostConnection(lost) => self.lost_connection(lost),
            Message::RemoveConnection => self.remove_connection(sender),
            Message::Whereis { name, from } => {
                if self.lookups.len() < MAX_WAITING {
                    self.lookups.push((name, from));
                }
            }
            Message::Found { is_registered } => self.names_checked(sender, is_registered),
            Message::Call { from, caller, request } => self.handle_call(from, &caller, request),
        }
    }

    fn handle_call(&mut self, from: Term, caller: &Pid, request: Request) {
        let reply = match request {
            Request::SetLock(lock) => self.set_local(&lock, caller).into(),
            Request::DelLock(lock) => {
                self.release_local(&lock, caller, false);
                true.into()
            }
            Request::Register(entry, external) => {
                self.insert_name(entry, external, Authority::Caller(caller));
                Term::atom("yes")
            }
            Request::Unregister(name) => {
                self.remove_name(&name);
                Term::atom("ok")
            }
            Request::GetKnown => self.known_terms(message::VERSION).into(),
            Request::GetSynced => self.synced.iter().map(Term::from).collect::<Vec<_>>().into(),
            Request::GetNamesExt => self.external_terms().into(),
            Request::GetProtocolVersion => i64::from(message::VERSION).into(),
            Request::Info => self.info(),
            Request::Sync(nodes) => return self.start_sync(nodes, Waiter::Caller(from)),
        };
        self.effects.push_back(Effect::Reply { to: from, reply });
    }

    /// Builds the reply to `global:info/0`. OTP returns its internal state, which callers cannot rely on, so we return
    /// a map.
    pub fn info(&self) -> Term {
        let pairs: [(Term, Term); 4] = [
            (Term::atom("node"), (&self.config.node).into()),
            (Term::atom("known"), self.known_terms(message::VERSION).into()),
            (Term::atom("synced"), self.synced.iter().map(Term::from).collect::<Vec<_>>().into()),
            (Term::atom("the_locker"), self.config.locker.clone().into()),
        ];
        let snapshot = self.config.connect_all.then(|| (Term::atom("snapshot"), self.snapshot_term()));
        Term::map(pairs.into_iter().chain(snapshot))
    }

    fn known_terms(&self, version: u32) -> Vec<Term> {
        message::members_term(self.known.iter().map(|(node, version)| (node, *version)), version)
    }

    fn external_terms(&self) -> Vec<Term> {
        self.names.externals().iter().map(message::external_term).collect()
    }

    fn fresh_id(&mut self) -> u64 {
        self.last_id += 1;
        self.last_id
    }

    fn complete(&mut self, request: RequestId, completion: Completion) {
        self.effects.push_back(Effect::Complete { request, completion });
    }

    // The name and lock tables, and the monitors on their processes.

    fn set_local(&mut self, lock: &LockId, pid: &Pid) -> bool {
        // Application locks must not use up the capacity that `global` itself needs.
        let limit = if lock.resource == Term::Atom(GLOBAL) { 2 * MAX_LOCKS_PER_NODE } else { MAX_LOCKS_PER_NODE };
        if self.locks.count_on(pid.node()) >= limit {
            return false;
        }
        let result = self.locks.set(lock, pid);
        if result == LockResult::Set {
            self.monitor(pid);
        }
        result != LockResult::Rejected
    }

    fn release_local(&mut self, lock: &LockId, pid: &Pid, died: bool) {
        if !self.locks.release(lock, pid) {
            return;
        }
        self.demonitor(pid);
        let global = Term::Atom(GLOBAL);
        if lock.resource == global && !self.locks.is_set(&global) {
            self.lock_broken = died;
            self.lock_generation += 1;
            self.lock_was_freed();
        }
    }

    /// Returns true if the lock that `authority` refers to is still valid.
    fn is_authorised(&self, authority: Authority<'_>) -> bool {
        let global = Term::Atom(GLOBAL);
        match (self.locks.requester(&global), authority) {
            (Some(_), Authority::Caller(pid)) => self.locks.is_holder(&global, pid),
            (Some(holder), Authority::Session(requester)) => Some(holder) == requester,
            (None, _) => !self.lock_broken,
        }
    }

    /// Registers a name. If its lock is gone, the name was sent before the sender was lost, so it is unregistered
    /// instead.
    fn insert_name(&mut self, entry: Entry, external: Option<NodeName>, authority: Authority<'_>) {
        if !self.is_authorised(authority) {
            return self.remove_name(&entry.name);
        }
        if self.names.get(&entry.name).is_none() && self.names.len() >= MAX_NAMES {
            return;
        }
        let name = entry.name.clone();
        let pid = entry.pid.clone();
        self.monitor(&pid);
        let previous = self.names.insert(entry, external);
        if let Some(previous) = &previous {
            self.demonitor(previous);
        }
        if previous.as_ref() != Some(&pid) {
            self.locker.futile_releases = 0;
            self.effects.push_back(Effect::Name { name, pid: Some(pid) });
        }
    }

    fn remove_name(&mut self, name: &Term) {
        if let Some(pid) = self.names.remove(name) {
            self.demonitor(&pid);
            self.locker.futile_releases = 0;
            self.effects.push_back(Effect::Name { name: name.clone(), pid: None });
        }
    }

    fn monitor(&mut self, pid: &Pid) {
        let dialing = self.is_dialing(pid.node());
        let monitor = self.monitors.entry(pid.clone()).or_default();
        monitor.uses += 1;
        if !monitor.is_active && !dialing {
            monitor.is_active = true;
            self.effects.push_back(Effect::Monitor(pid.clone()));
        }
    }

    fn demonitor(&mut self, pid: &Pid) {
        let Some(monitor) = self.monitors.get_mut(pid) else { return };
        monitor.uses -= 1;
        if monitor.uses == 0 {
            let is_active = monitor.is_active;
            self.monitors.remove(pid);
            if is_active {
                self.effects.push_back(Effect::Demonitor(pid.clone()));
            }
        }
    }

    /// Sets the monitors that were deferred while we were connecting to `node`.
    fn set_deferred_monitors(&mut self, node: &NodeName) {
        for (pid, monitor) in &mut self.monitors {
            if pid.node() == node.as_atom() && !monitor.is_active {
                monitor.is_active = true;
                self.effects.push_back(Effect::Monitor(pid.clone()));
            }
        }
    }

    /// Removes the locks and names of a process that has exited.
    fn purge_process(&mut self, pid: &Pid) {
        for lock in self.locks.held_by(pid) {
            self.release_local(&lock, pid, true);
        }
        for name in self.names.held_by(pid).cloned().collect::<Vec<_>>() {
            self.remove_name(&name);
        }
    }

    /// Removes the locks and names of all processes on a node that is down.
    fn purge_node(&mut self, node: &NodeName) {
        let atom = node.as_atom();
        let pids: BTreeSet<Pid> = self.locks.pids_on(atom).chain(self.names.pids_on(atom)).cloned().collect();
        for pid in pids {
            self.purge_process(&pid);
        }
    }

    /// Replies to peers' pending lookups, unless the `global` lock is held and names might be changing.
    fn reply_to_lookups(&mut self) {
        if self.lookups.is_empty() || self.locks.is_set(&Term::Atom(GLOBAL)) {
            return;
        }
        for (name, to) in std::mem::take(&mut self.lookups) {
            let reply = self.whereis(&name).map_or(Term::atom("undefined"), |pid| pid.clone().into());
            self.effects.push_back(Effect::Reply { to, reply });
        }
    }

    /// Runs all the work that the last input made ready.
    fn run_pending(&mut self) {
        loop {
            if let Some((owner, granted)) = self.calls.next_done() {
                self.step_done(owner, granted);
            } else if !self.next_invitation() {
                break;
            }
        }
        self.reply_to_lookups();
    }
}
