//! A seeded simulation of the I/O-free protocol code: handshakes, queues, readers, links and monitors between two
//! nodes.
//!
//! Bytes arrive late and in pieces, the stream can break at any byte, and nodes restart with a new creation but reuse
//! pid numbers. Processes on both sides send, link, monitor, unlink, demonitor and exit.
//!
//! The test checks these invariants:
//!
//! - Signals between two processes arrive intact, in order and without gaps until the stream breaks
//!   (`World::check_order`).
//! - Each link and monitor that is not removed fires once, with the right reason (`World::deliver_exit`,
//!   `World::deliver_down`).
//! - Nothing from an earlier incarnation affects the next one.
//! - No state is left at the end (`World::check`).
//!
//! `PROTOCOL_FIRST_SEED=7 PROTOCOL_SEEDS=1` replays one schedule. `PROTOCOL_TRACE=1` prints its steps.

mod actions;
mod channel;
mod check;
mod handshake;
mod signals;

use std::collections::{BTreeMap, BTreeSet};
use std::panic::catch_unwind;

use beamline_proto::control::Target;
use beamline_proto::flags::Flags;
use beamline_proto::links::LinkTable;
use beamline_term::codec::encode;
use beamline_term::{Atom, Creation, Pid, Reference, atom};
use bytes::Bytes;

use self::channel::Channel;

/// A connection's id, shared by both sides.
type ConnectionId = u64;

/// The index of one of the two nodes.
type Side = usize;

const NODES: [Atom; 2] = [atom("a@h"), atom("b@h")];
/// A name that one process on each node can register.
const NAME: Atom = atom("server");

struct Process {
    links: LinkTable<ConnectionId>,
    traps: bool,
    alias: Reference,
    /// The processes whose exit signal must arrive, unless either side unlinks.
    linked: BTreeSet<Pid>,
    /// The monitors whose DOWN must arrive, unless they are removed.
    watching: BTreeMap<Reference, Target>,
}

/// An incarnation of a node.
struct Node {
    creation: Creation,
    flags: Flags,
    processes: BTreeMap<Pid, Process>,
    /// The process registered as [`NAME`].
    named: Option<Pid>,
    /// The counter for pids and references. It is reset on restart.
    numbers: u32,
    /// The established connection, and the outgoing attempt.
    up: Option<ConnectionId>,
    dials: Option<ConnectionId>,
}

/// An event that must occur often for the test to be meaningful.
#[derive(Clone, Copy)]
enum Event {
    /// A signal overtook one between another pair of processes.
    Overtaken,
    /// A connection broke during the handshake.
    BrokenHandshake,
    /// A connection closed in the middle of a message.
    BrokenMessage,
    /// A new connection replaced a stale one.
    Replaced,
    /// An initiator with the wrong cookie was rejected.
    Refused,
}

/// The count of each [`Event`].
type Events = [u32; 5];

struct World {
    seed: u64,
    numbers: u64,
    /// The minimum number of processes per node. With one, signals between the same pair race constantly.
    min_processes: usize,
    nodes: [Node; 2],
    channels: BTreeMap<ConnectionId, Channel>,
    /// Every pid that was ever spawned.
    known: Vec<Pid>,
    /// The exit reasons of processes.
    exit_reasons: BTreeMap<Pid, Bytes>,
    events: Events,
    is_traced: bool,
}

fn side_of(pid: &Pid) -> Side {
    usize::from(*pid.node() == NODES[1])
}

/// Encodes an atom as an exit reason.
fn reason(text: &str) -> Bytes {
    let mut out = Vec::new();
    encode::atom_str(&mut out, text);
    out.into()
}

impl World {
    fn new(seed: u64) -> World {
        let node = |creation| Node {
            creation: Creation::new(creation),
            flags: Flags::OFFERED,
            processes: BTreeMap::new(),
            named: None,
            numbers: 0,
            up: None,
            dials: None,
        };
        World {
            seed: seed.wrapping_mul(0x9e37_79b9_7f4a_7c15) | 1,
            numbers: 0,
            min_processes: if seed.is_multiple_of(2) { 1 } else { 3 },
            nodes: [node(1), node(1)],
            channels: BTreeMap::new(),
            known: Vec::new(),
            exit_reasons: BTreeMap::new(),
            events: Events::default(),
            is_traced: std::env::var_os("PROTOCOL_TRACE").is_some(),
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

    fn trace(&self, what: impl FnOnce() -> String) {
        if self.is_traced {
            eprintln!("{}", what());
        }
    }

    fn count(&mut self, event: Event, happened: bool) {
        self.events[event as usize] += u32::from(happened);
    }

    fn process(&mut self, pid: &Pid) -> Option<&mut Process> {
        self.nodes[side_of(pid)].processes.get_mut(pid)
    }

    fn is_alive(&self, pid: &Pid) -> bool {
        self.nodes[side_of(pid)].processes.contains_key(pid)
    }
}

fn schedule(seed: u64) -> Events {
    let mut world = World::new(seed);
    for side in 0..2 {
        world.restart(side);
    }
    for _ in 0..3 {
        for _ in 0..200 {
            match world.random(3) {
                0 => world.random_action(),
                _ => world.transfer_bytes(),
            }
        }
        world.settle();
        world.check();
        world.connect();
    }
    world.tear_down();
    world.events
}

#[test]
fn preserves_order_notifies_once_and_leaks_nothing() {
    let number = |name, default| std::env::var(name).ok().and_then(|text| text.parse().ok()).unwrap_or(default);
    let first = number("PROTOCOL_FIRST_SEED", 1);
    let count = number("PROTOCOL_SEEDS", 1000);
    let mut failed = Vec::new();
    let mut events = Events::default();
    for seed in first..first + count {
        match catch_unwind(|| schedule(seed)) {
            Ok(seen) => {
                for (all, seen) in events.iter_mut().zip(seen) {
                    *all += seen;
                }
            }
            Err(_) => failed.push(seed),
        }
    }
    assert!(failed.is_empty(), "{} of {count} seeds failed: {failed:?}", failed.len());
    assert!(count < 1000 || events.iter().all(|times| *times >= 100), "some events were too rare: {events:?}");
}
