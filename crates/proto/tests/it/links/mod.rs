//! Seeded simulations of links, monitors, aliases and linked spawns across three nodes.
//!
//! Signals are delayed, each side notices a broken connection at a different time, processes exit, names change owners
//! and nodes restart.
//!
//! Signals between a pair of processes stay in order, while different pairs interleave freely. The node crate's
//! `connection::protocol_tests` check that real connections give this guarantee. [`Simulation`] also serves as a compact
//! example of using [`LinkTable`]. See `Simulation::handle_signal`.

mod actions;
mod check;
mod signals;

use std::collections::{BTreeMap, HashMap, HashSet, VecDeque};

use beamline_proto::control::{Control, SpawnOptions, SpawnRequest, Target};
use beamline_proto::links::{Alias, LinkTable, Watch, Watcher};
use beamline_term::{Atom, Creation, Pid, Reference, atom};

type ConnectionId = u64;

/// A record of a process's actions and the signals it received, which the checks compare against.
#[derive(Default)]
struct Journal {
    /// The number of links that were established and removed, by peer.
    established: HashMap<Pid, u32>,
    ended: HashMap<Pid, u32>,
    /// The peers whose exit signals the process can receive: linked, and not unlinked since.
    open: HashSet<Pid>,
    /// The monitors that the process has set, and that have neither fired nor been removed.
    watching: HashMap<Reference, Monitored>,
}

/// The target of a monitor.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Monitored {
    Pid(Pid),
    /// The process that holds the registered name on this node.
    Name(usize),
}

impl Monitored {
    fn node(&self) -> usize {
        match self {
            Monitored::Pid(pid) => node_of(pid),
            Monitored::Name(node) => *node,
        }
    }

    fn target(&self) -> Target {
        match self {
            Monitored::Pid(pid) => Target::Pid(pid.clone()),
            Monitored::Name(_) => Target::Name(NAME),
        }
    }
}

struct Process {
    table: LinkTable<ConnectionId>,
    traps: bool,
    journal: Journal,
}

struct Simulation {
    seed: u64,
    numbers: u64,
    /// The initial number of processes per node. With one, signals between the same pair cross frequently.
    processes_per_node: usize,
    creations: [u32; NODES],
    /// Ordered by pid, so that a seed always gives the same schedule.
    processes: BTreeMap<Pid, Process>,
    /// Every process ever spawned, including those that exited or whose node restarted.
    known: Vec<Pid>,
    /// The owner of each node's single registered name.
    names: [Option<Pid>; NODES],
    /// The requester and the connection of each pending spawn request.
    pending_spawns: BTreeMap<Reference, (Pid, ConnectionId)>,
    /// The connection that each side considers open.
    up: BTreeMap<(usize, usize), ConnectionId>,
    /// The signals in flight, queued per connection and pair of processes.
    wire: BTreeMap<(ConnectionId, usize, String), VecDeque<Control>>,
    /// The owner of each alias.
    aliases: BTreeMap<Reference, Pid>,
}

const NODES: usize = 3;
const NAME: Atom = atom("server");

fn name(node: usize) -> Atom {
    [atom("a@h"), atom("b@h"), atom("c@h")][node].clone()
}

fn node_of(pid: &Pid) -> usize {
    (0..NODES).find(|node| name(*node) == *pid.node()).expect("a simulated node")
}

impl Simulation {
    fn new(seed: u64) -> Simulation {
        Simulation {
            seed: seed.wrapping_mul(0x9e37_79b9_7f4a_7c15) | 1,
            numbers: 0,
            processes_per_node: if seed.is_multiple_of(2) { 1 } else { 3 },
            creations: [1; NODES],
            processes: BTreeMap::new(),
            known: Vec::new(),
            names: [const { None }; NODES],
            pending_spawns: BTreeMap::new(),
            up: BTreeMap::new(),
            wire: BTreeMap::new(),
            aliases: BTreeMap::new(),
        }
    }

    fn random(&mut self, bound: usize) -> usize {
        self.seed ^= self.seed << 13;
        self.seed ^= self.seed >> 7;
        self.seed ^= self.seed << 17;
        (self.seed % bound as u64) as usize
    }

    fn number(&mut self) -> u64 {
        self.numbers += 1;
        self.numbers
    }

    fn spawn(&mut self, node: usize) -> Pid {
        let pid = Pid::new(name(node), self.number() as u32, 0, Creation::new(self.creations[node]));
        let traps = self.random(4) > 0;
        self.processes.insert(pid.clone(), Process { table: LinkTable::default(), traps, journal: Journal::default() });
        self.known.push(pid.clone());
        pid
    }

    fn reference(&mut self, me: &Pid) -> Reference {
        Reference::at(me.origin(), &[self.number() as u32, 0, 0]).expect("three words")
    }

    fn any(&mut self) -> Option<Pid> {
        let count = self.processes.len();
        let index = self.random(count.max(1));
        self.processes.keys().nth(index).cloned()
    }

    fn process(&mut self, pid: &Pid) -> &mut Process {
        self.processes.get_mut(pid).expect("the process is alive")
    }

    /// Opens a new connection unless one is open. A side that had not noticed the previous one closing does so first.
    fn connect(&mut self, a: usize, b: usize) {
        if self.up.contains_key(&(a, b)) && self.up.contains_key(&(b, a)) {
            return;
        }
        self.notice_disconnect(a, b);
        self.notice_disconnect(b, a);
        let line = self.number();
        self.up.insert((a, b), line);
        self.up.insert((b, a), line);
    }

    /// Makes one side notice that its connection has closed. Signals in flight to it are lost, but those it sent can
    /// still arrive.
    fn notice_disconnect(&mut self, me: usize, peer: usize) {
        let Some(line) = self.up.remove(&(me, peer)) else { return };
        self.wire.retain(|(over, to, _), _| (*over, *to) != (line, me));
        self.pending_spawns.retain(|_, (pid, over)| node_of(pid) != me || *over != line);
        let pids: Vec<Pid> = self.processes.keys().filter(|pid| node_of(pid) == me).cloned().collect();
        for pid in pids {
            let Some(process) = self.processes.get_mut(&pid) else { continue };
            let lost = process.table.lost(&line);
            for (reference, _) in lost.watches {
                self.deliver_down(&pid, &reference);
            }
            for peer in lost.links {
                self.deliver_exit(&pid, &peer);
            }
        }
    }

    fn send(&mut self, line: ConnectionId, to: &Pid, from: &Pid, control: Control) {
        self.send_in_order(line, (node_of(from), node_of(to)), format!("{from:?} {to:?}"), control);
    }

    /// Sends a signal. Signals with the same `order` key stay in order.
    fn send_in_order(&mut self, line: ConnectionId, (local, remote): (usize, usize), order: String, control: Control) {
        // The signal is lost unless both sides consider the connection open.
        if self.up.get(&(local, remote)) == Some(&line) && self.up.get(&(remote, local)) == Some(&line) {
            self.wire.entry((line, remote, order)).or_default().push_back(control);
        }
    }

    /// Sends a signal to the registered name on a node.
    fn send_to_name(&mut self, line: ConnectionId, remote: usize, from: &Pid, control: Control) {
        self.send_in_order(line, (node_of(from), remote), format!("{from:?} name"), control);
    }

    fn deliver_one(&mut self) -> bool {
        let count = self.wire.len();
        if count == 0 {
            return false;
        }
        let index = self.random(count);
        let Some((key, mut queue)) = self.wire.keys().nth(index).cloned().and_then(|key| self.wire.remove_entry(&key))
        else {
            return false;
        };
        let signal = queue.pop_front();
        let (line, to, _) = key;
        if !queue.is_empty() {
            self.wire.insert(key, queue);
        }
        if let Some(control) = signal {
            // A side that has noticed the disconnect no longer reads from the connection.
            if (0..NODES).any(|from| self.up.get(&(to, from)) == Some(&line)) {
                self.handle_signal(line, to, control);
            }
        }
        true
    }
}

impl Process {
    /// Handles a link that the peer created.
    fn linked(&mut self, peer: &Pid, line: ConnectionId) {
        let before = self.table.links().any(|other| other == peer);
        let replaced = self.table.linked(peer, Some(line));
        assert!(!replaced, "a lost connection is noticed before a new one is used");
        if !before && self.table.links().any(|other| other == peer) {
            *self.journal.established.entry(peer.clone()).or_default() += 1;
            self.journal.open.insert(peer.clone());
        }
    }

    fn watch(&mut self, reference: Reference, object: Monitored, line: Option<ConnectionId>) {
        let watch = Watch { target: object.target(), node: name(object.node()), line, tag: None };
        self.table.watch(reference.clone(), watch);
        self.journal.watching.insert(reference, object);
    }
}

fn run_seed(seed: u64) {
    let mut sim = Simulation::new(seed);
    for node in 0..NODES {
        for _ in 0..sim.processes_per_node {
            sim.spawn(node);
        }
    }
    for _ in 0..3 {
        for _ in 0..120 {
            sim.random_action();
            // Deliver in bursts, so that several signals between a pair are in flight at once.
            if sim.random(4) == 0 {
                for _ in 0..sim.random(8) {
                    sim.deliver_one();
                }
            }
        }
        sim.settle();
        sim.check();
    }
    sim.remove_everything();
}

#[test]
fn signals_are_delivered_once_and_nothing_leaks() {
    let count = std::env::var("LINKS_SEEDS").ok().and_then(|text| text.parse().ok()).unwrap_or(1000);
    let first = std::env::var("LINKS_FIRST_SEED").ok().and_then(|text| text.parse().ok()).unwrap_or(1);
    let failed: Vec<u64> =
        (first..first + count).filter(|seed| std::panic::catch_unwind(|| run_seed(*seed)).is_err()).collect();
    assert!(failed.is_empty(), "{} of {count} seeds failed: {failed:?}", failed.len());
}
