//! Seeded simulations of `pg` on a virtual network. Once the network is quiet, every node must see exactly its local
//! memberships and those of the nodes it is connected to.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, BinaryHeap, HashSet};

use beamline_proto::NodeName;
use beamline_proto::pg::{Effect, Scope};
use beamline_term::{Creation, Pid, Term, atom};

#[derive(Debug, Clone)]
enum Event {
    Message { connection: u64, to: usize, message: Term },
    Down { to: usize, incarnation: u32, pid: Pid },
}

struct Node {
    scope: Scope,
    incarnation: u32,
    processes: Vec<Pid>,
    /// The local and remote processes that the scope monitors.
    monitored: HashSet<Pid>,
    /// The memberships that the application requested.
    joined: BTreeMap<(Term, Pid), usize>,
}

struct Simulation {
    seed: u64,
    now: u64,
    order: u64,
    incarnations: u32,
    nodes: Vec<Node>,
    connections: BTreeMap<(usize, usize), u64>,
    events: BinaryHeap<Reverse<(u64, u64)>>,
    contents: BTreeMap<u64, Event>,
    /// The arrival time of the last message on each path, used to keep messages in order.
    last_arrival: BTreeMap<(usize, usize), u64>,
}

fn name(index: usize) -> NodeName {
    format!("n{index}@host").parse().expect("a name")
}

fn node_of(pid: &Pid) -> usize {
    pid.node().as_str()[1..2].parse().expect("a number")
}

impl Simulation {
    fn new(seed: u64, size: usize) -> Simulation {
        let mut sim = Simulation {
            seed: seed.wrapping_mul(0x9E37_79B9_7F4A_7C15) | 1,
            now: 0,
            order: 0,
            incarnations: 0,
            nodes: Vec::new(),
            connections: BTreeMap::new(),
            events: BinaryHeap::new(),
            contents: BTreeMap::new(),
            last_arrival: BTreeMap::new(),
        };
        for index in 0..size {
            let node = sim.new_node(index);
            sim.nodes.push(node);
        }
        sim
    }

    fn new_node(&mut self, index: usize) -> Node {
        self.incarnations += 1;
        let pid = |id| Pid::new(name(index).to_atom(), id, 0, Creation::new(self.incarnations));
        Node {
            scope: Scope::new(pid(1)),
            incarnation: self.incarnations,
            processes: (2..6).map(pid).collect(),
            monitored: HashSet::new(),
            joined: BTreeMap::new(),
        }
    }

    fn random(&mut self, bound: u64) -> u64 {
        self.seed ^= self.seed << 13;
        self.seed ^= self.seed >> 7;
        self.seed ^= self.seed << 17;
        self.seed % bound
    }

    fn schedule(&mut self, at: u64, event: Event) {
        self.order += 1;
        self.events.push(Reverse((at, self.order)));
        self.contents.insert(self.order, event);
    }

    fn run_effects(&mut self, me: usize) {
        while let Some(effect) = self.nodes[me].scope.next_effect() {
            match effect {
                Effect::SendName { node, message } => {
                    let to = (0..self.nodes.len()).find(|index| name(*index) == node).expect("a node");
                    self.send(me, to, message);
                }
                Effect::Send { pid, message } => self.send(me, node_of(&pid), message),
                Effect::Monitor(pid) => {
                    let to = node_of(&pid);
                    let is_reachable = to == me || self.connections.contains_key(&(me.min(to), me.max(to)));
                    if is_reachable && pid.creation().get() == self.nodes[to].incarnation {
                        self.nodes[me].monitored.insert(pid);
                    } else {
                        let now = self.now;
                        let incarnation = self.nodes[me].incarnation;
                        self.schedule(now, Event::Down { to: me, incarnation, pid });
                    }
                }
                Effect::Demonitor(pid) => drop(self.nodes[me].monitored.remove(&pid)),
                _ => {}
            }
        }
    }

    fn send(&mut self, from: usize, to: usize, message: Term) {
        if let Some(connection) = self.connections.get(&(from.min(to), from.max(to))).copied() {
            let after = self.now + 1 + self.random(50);
            let last_arrival = self.last_arrival.entry((from, to)).or_default();
            *last_arrival = after.max(*last_arrival + 1);
            let at = *last_arrival;
            self.schedule(at, Event::Message { connection, to, message });
        }
    }

    fn connect(&mut self, a: usize, b: usize) {
        let key = (a.min(b), a.max(b));
        if a != b && !self.connections.contains_key(&key) {
            self.order += 1;
            self.connections.insert(key, self.order);
            for (local, remote) in [(a, b), (b, a)] {
                self.nodes[local].scope.node_up(&name(remote));
                self.run_effects(local);
            }
        }
    }

    fn disconnect(&mut self, a: usize, b: usize) {
        if self.connections.remove(&(a.min(b), a.max(b))).is_some() {
            for (local, remote) in [(a, b), (b, a)] {
                let gone: Vec<Pid> =
                    self.nodes[local].monitored.iter().filter(|pid| node_of(pid) == remote).cloned().collect();
                for pid in gone {
                    self.down(local, &pid);
                }
            }
        }
    }

    fn down(&mut self, at: usize, pid: &Pid) {
        if self.nodes[at].monitored.remove(pid) {
            self.nodes[at].scope.process_down(pid);
            self.run_effects(at);
        }
    }

    fn random_action(&mut self) {
        let size = self.nodes.len() as u64;
        let a = self.random(size) as usize;
        let b = self.random(size) as usize;
        let group = Term::from(self.random(3) as i64);
        let index = self.random(4) as usize;
        let pid = self.nodes[a].processes[index].clone();
        match self.random(12) {
            0..=4 => {
                *self.nodes[a].joined.entry((group.clone(), pid.clone())).or_default() += 1;
                self.nodes[a].scope.join(&group, &[pid]);
            }
            5..=6 => {
                let key = (group.clone(), pid.clone());
                let count = self.nodes[a].joined.remove(&key).unwrap_or(0);
                assert_eq!(self.nodes[a].scope.leave(&group, &[pid]), count > 0);
                if count > 1 {
                    self.nodes[a].joined.insert(key, count - 1);
                }
            }
            7 => {
                let number = 100 + self.order;
                let fresh = Pid::new(pid.node().clone(), number as u32, 0, pid.creation());
                self.nodes[a].processes[index] = fresh;
                self.nodes[a].joined.retain(|(_, member), _| *member != pid);
                self.down(a, &pid);
            }
            8..=9 => self.connect(a, b),
            10 => self.disconnect(a, b),
            _ => {
                for other in 0..self.nodes.len() {
                    self.disconnect(a, other);
                }
                self.nodes[a] = self.new_node(a);
            }
        }
        self.run_effects(a);
    }

    fn run(&mut self, until: u64) {
        while let Some(Reverse((at, order))) = self.events.peek().copied() {
            if at > until {
                break;
            }
            self.events.pop();
            self.now = at;
            match self.contents.remove(&order).expect("the event was scheduled") {
                Event::Message { connection, to, message }
                    if self.connections.values().any(|live| *live == connection) =>
                {
                    self.nodes[to].scope.message(&message);
                    self.run_effects(to);
                }
                Event::Down { to, incarnation, pid } if self.nodes[to].incarnation == incarnation => {
                    self.nodes[to].scope.process_down(&pid);
                    self.run_effects(to);
                }
                _ => {}
            }
        }
        self.now = until;
    }

    fn check(&self, label: &str) {
        for (local, node) in self.nodes.iter().enumerate() {
            let mut expected: BTreeMap<(Term, Pid), usize> = BTreeMap::new();
            for (remote, other) in self.nodes.iter().enumerate() {
                if local == remote || self.connections.contains_key(&(local.min(remote), local.max(remote))) {
                    expected.extend(other.joined.clone());
                }
            }
            let mut found: BTreeMap<(Term, Pid), usize> = BTreeMap::new();
            for group in node.scope.groups() {
                for pid in node.scope.members(group).expect("a group").iter() {
                    *found.entry((group.clone(), pid.clone())).or_default() += 1;
                }
            }
            assert_eq!(found, expected, "{label}: memberships on node {local}");
            let peers: BTreeSet<usize> = node.scope.peers().map(node_of).collect();
            assert_eq!(peers.len(), node.scope.peers().count(), "{label}: one scope per node");
        }
    }
}

#[test]
fn memberships_converge_after_random_faults() {
    for seed in 1..=500 {
        let size = 2 + (seed % 4) as usize;
        let mut sim = Simulation::new(seed, size);
        for phase in 0..4 {
            for _ in 0..30 {
                sim.random_action();
                let pause = [0, 1, 10, 100][sim.random(4) as usize];
                let until = sim.now + pause;
                sim.run(until);
            }
            let until = sim.now + 10_000;
            sim.run(until);
            sim.check(&format!("seed {seed}, phase {phase}"));
        }
    }
}

/// Compares two sizes, because an emulator exceeds any fixed limit that suits a real machine.
#[test]
fn bulk_leave_is_not_quadratic() {
    let few = bulk_leave_time(10_000);
    let many = bulk_leave_time(200_000);
    println!("CPU time: {few:.1?} for 10 000 leaves, {many:.1?} for 200 000");
    assert!(many <= 80 * few, "20 times as many leaves took {many:?} instead of {few:?}");
}

fn bulk_leave_time(count: u32) -> std::time::Duration {
    let peer = Pid::new(atom("b@h"), 0, 0, Creation::new(4));
    let pids: Vec<Pid> = (1..=count).map(|id| Pid::at(peer.origin(), id, 0)).collect();
    let list = |pids: &[Pid]| Term::list(pids.iter().cloned().map(Term::from));
    let mut scope = Scope::new(Pid::new(atom("a@h"), 1, 0, Creation::new(4)));
    scope.message(&(atom("discover"), peer.clone()).into());
    scope.message(&(atom("join"), peer.clone(), 1, list(&pids)).into());
    scope.message(&(atom("join"), peer.clone(), 1, list(&pids[..2])).into());
    let leaving: Vec<Pid> = pids.into_iter().rev().collect();
    let start = test_support::CpuTime::now();
    scope.message(&(atom("leave"), peer, list(&leaving), Term::list([1.into()])).into());
    let took = start.elapsed();
    assert_eq!(scope.members(&1.into()).expect("two joined twice").remote().len(), 2);
    took
}

#[test]
fn messages_match_otp() {
    let pid = |node: &str, id| {
        Pid::new(format!("{node}@h").parse::<NodeName>().expect("a name").to_atom(), id, 0, Creation::new(4))
    };
    let mut scope = Scope::new(pid("a", 1));
    let peer = pid("b", 1);
    let sent = |scope: &mut Scope| -> Vec<String> {
        std::iter::from_fn(|| scope.next_effect())
            .filter_map(|effect| match effect {
                Effect::Send { message, .. } | Effect::SendName { message, .. } => Some(message.to_string()),
                _ => None,
            })
            .collect()
    };
    scope.join(&atom("g").into(), &[pid("a", 7)]);
    scope.node_up(&"b@h".parse().expect("a name"));
    assert_eq!(sent(&mut scope), ["{:discover, #PID<a@h.1.0>}"]);
    scope.message(&(atom("discover"), peer.clone(), 1).into());
    let sync = "{:\"$gen_cast\", {:sync, #PID<a@h.1.0>, [g: [#PID<a@h.7.0>]]}}";
    assert_eq!(sent(&mut scope), [sync, "{:discover, #PID<a@h.1.0>}"]);
    scope.join(&"x".into(), &[pid("a", 8), pid("a", 8)]);
    scope.leave(&"x".into(), &[pid("a", 8)]);
    scope.process_down(&pid("a", 8));
    let expected = [
        "{:join, #PID<a@h.1.0>, \"x\", [#PID<a@h.8.0>, #PID<a@h.8.0>]}",
        "{:leave, #PID<a@h.1.0>, #PID<a@h.8.0>, [\"x\"]}",
        "{:leave, #PID<a@h.1.0>, #PID<a@h.8.0>, [\"x\"]}",
    ];
    assert_eq!(sent(&mut scope), expected);
    // A scope can only announce processes on its node, and messages outside the protocol are ignored.
    for ignored in [
        Term::from((atom("join"), peer.clone(), 1, pid("c", 1))),
        (atom("join"), pid("c", 1), 1, pid("c", 2)).into(),
        (atom("leave"), peer.clone(), pid("b", 9), Term::list([1.into()])).into(),
        (atom("sync"), peer.clone(), Term::nil()).into(),
        atom("junk").into(),
    ] {
        scope.message(&ignored);
    }
    assert!(sent(&mut scope).is_empty());
    assert_eq!(scope.groups().count(), 1);
    scope.message(&(atom("join"), peer.clone(), 1, pid("b", 2)).into());
    assert_eq!(scope.members(&1.into()).expect("members").remote(), [pid("b", 2)]);
    scope.process_down(&peer);
    assert!(scope.members(&1.into()).is_none());
}
