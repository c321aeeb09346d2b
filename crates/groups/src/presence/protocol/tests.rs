//! Runs replicas against each other, over a network that loses, repeats and reorders messages.

use beamline_term::{Creation, atom, term};
use proptest::prelude::*;

use super::*;

const TIMEOUTS: Timeouts = Timeouts { down: 20, forget: 100 };
const NODES: [&str; 3] = ["a@host", "b@host", "c@host"];

struct Member {
    tracker: Tracker,
    /// The entries that the outputs have listed.
    listed: BTreeMap<u64, Entry>,
}

struct Cluster {
    members: Vec<Member>,
    /// The encoded messages, with their recipients.
    in_flight: Vec<(usize, Term)>,
    sent_bytes: usize,
    keys: i64,
}

impl Member {
    fn new(index: usize, version: i64) -> Member {
        Member {
            tracker: Tracker::new(Replica { node: atom(NODES[index]), version }, TIMEOUTS),
            listed: BTreeMap::new(),
        }
    }

    fn view(&self) -> BTreeSet<(Term, Term)> {
        self.listed.values().map(|entry| (entry.key().clone(), entry.meta_term())).collect()
    }
}

impl Cluster {
    fn new() -> Cluster {
        Cluster {
            members: (0..3).map(|index| Member::new(index, 1)).collect(),
            in_flight: Vec::new(),
            sent_bytes: 0,
            keys: 0,
        }
    }

    fn act<T>(&mut self, index: usize, act: impl FnOnce(&mut Tracker) -> T) -> T {
        let member = &mut self.members[index];
        let result = act(&mut member.tracker);
        for output in member.tracker.take_outputs() {
            let (only, message) = match output {
                Output::Joined(entry) => {
                    assert!(member.listed.insert(entry.serial(), entry).is_none(), "an entry joined twice");
                    continue;
                }
                Output::Left(entry) => {
                    assert!(member.listed.remove(&entry.serial()).is_some(), "an entry left twice");
                    continue;
                }
                Output::Ignored(_) => continue,
                Output::Broadcast(message) => (None, message),
                Output::Send(node, message) => (Some(node), message),
            };
            let encoded = wire::encode(member.tracker.replica(), message);
            for to in (0..3).filter(|to| *to != index && only.as_ref().is_none_or(|node| *node == NODES[*to])) {
                self.sent_bytes += encoded.encode().len();
                self.in_flight.push((to, encoded.clone()));
            }
        }
        result
    }

    fn join(&mut self, index: usize, previous: Option<Tag>) -> Tag {
        self.keys += 1;
        let key = Term::from(self.keys);
        let pid = Pid::new(atom(NODES[index]), 1, 0, Creation::new(1));
        self.act(index, |tracker| tracker.join((&pid, "room", &key), &Map::new([]), previous)).expect("room for it")
    }

    fn deliver(&mut self, (to, encoded): (usize, Term)) {
        let (sender, message) = wire::parse(&encoded).expect("a valid message");
        self.act(to, |tracker| tracker.receive(sender, message));
    }

    fn run(&mut self, ticks: u64) {
        for _ in 0..ticks {
            for index in 0..3 {
                self.act(index, Tracker::tick);
            }
            while !self.in_flight.is_empty() {
                let message = self.in_flight.remove(0);
                self.deliver(message);
            }
        }
    }

    fn counts(&self) -> Vec<usize> {
        self.members.iter().map(|member| member.listed.len()).collect()
    }
}

proptest! {
    #[test]
    fn replicas_agree_once_the_network_works(steps in prop::collection::vec((0..12, 0..3_usize, any::<usize>()), 0..300)) {
        let mut cluster = Cluster::new();
        for (version, (step, index, choice)) in (2..).zip(steps) {
            let tags = cluster.members[index].tracker.own.tags();
            let tag = choice.checked_rem(tags.len()).map(|position| tags[position]);
            match (step, choice.checked_rem(cluster.in_flight.len())) {
                (0 | 1, _) => drop(cluster.join(index, None)),
                (2, _) => drop(cluster.join(index, tag)),
                (3, _) => cluster.act(index, |tracker| tracker.leave(tag.unwrap_or(0))),
                (4, _) if choice % 5 == 0 => cluster.members[index] = Member::new(index, version),
                (5, Some(position)) => drop(cluster.in_flight.remove(position)),
                (6, Some(position)) => cluster.deliver(cluster.in_flight[position].clone()),
                (7..=9, Some(position)) => {
                    let message = cluster.in_flight.remove(position);
                    cluster.deliver(message);
                }
                _ => cluster.act(index, Tracker::tick),
            }
        }
        cluster.run(30);
        let live: usize = cluster.members.iter().map(|member| member.tracker.own.tags().len()).sum();
        prop_assert_eq!(cluster.counts(), [live; 3]);
        prop_assert_eq!(cluster.members[0].view(), cluster.members[1].view());
        prop_assert_eq!(cluster.members[0].view(), cluster.members[2].view());
    }

    #[test]
    fn damaged_messages_cause_no_panic(changes in prop::collection::vec((any::<usize>(), any::<u8>()), 1..4)) {
        let mut cluster = Cluster::new();
        let tag = cluster.join(0, None);
        cluster.join(0, Some(tag));
        cluster.act(0, Tracker::tick);
        let mut bytes = cluster.in_flight[0].1.encode();
        for (position, byte) in changes {
            let position = position % bytes.len();
            bytes[position] = byte;
        }
        if let Some((sender, message)) = Term::decode(&bytes.into()).ok().as_ref().and_then(wire::parse) {
            cluster.act(1, |tracker| tracker.receive(sender, message));
        }
        cluster.run(25);
        prop_assert!(cluster.counts()[1] <= 1);
    }
}

#[test]
fn silent_replica_is_hidden_until_its_next_heartbeat() {
    let mut cluster = Cluster::new();
    cluster.join(0, None);
    cluster.run(1);
    for expected in [[1; 20].as_slice(), &[0]].concat() {
        cluster.act(1, Tracker::tick);
        assert_eq!(cluster.counts()[1], expected);
    }
    cluster.run(TIMEOUTS.down / 2);
    assert_eq!(cluster.counts(), [1; 3]);
    for _ in 0..=TIMEOUTS.forget {
        cluster.act(1, Tracker::tick);
    }
    assert!(cluster.members[1].tracker.remotes.is_empty());
    assert_eq!(cluster.members[1].tracker.remote_bytes, 0);
}

#[test]
fn closed_replica_leaves_at_once_and_stays_away() {
    let mut cluster = Cluster::new();
    cluster.join(0, None);
    cluster.join(1, None);
    cluster.run(1);
    cluster.act(0, Tracker::close);
    cluster.act(2, |tracker| tracker.greet(atom(NODES[0])));
    cluster.run(1);
    assert_eq!(cluster.counts(), [1; 3]);
    cluster.run(TIMEOUTS.down);
    assert!(!cluster.members[2].tracker.remotes.contains_key(&Place::Node(atom(NODES[0]))));
}

#[test]
fn replicas_that_started_before_their_nodes_had_names_are_followed() {
    for unnamed in 1..=2 {
        let mut cluster = Cluster::new();
        for (version, member) in (1..).zip(&mut cluster.members[1..=unnamed]) {
            member.tracker = Tracker::new(Replica { node: atom("nonode@nohost"), version }, TIMEOUTS);
        }
        // Nobody hears of the first entries, so only a transfer brings them.
        for index in 0..3 {
            cluster.join(index, None);
            cluster.act(index, Tracker::tick);
        }
        cluster.in_flight.clear();
        cluster.join(1, None);
        cluster.run(TIMEOUTS.down);
        for _ in 0..TIMEOUTS.down {
            cluster.run(1);
            assert_eq!(cluster.counts()[0], 4);
        }
        let keys: BTreeSet<Term> = cluster.members[1].view().into_iter().map(|(key, _)| key).collect();
        assert!(keys.contains(&1.into()), "an unnamed replica should get its reply");
    }
}

#[test]
fn traffic_grows_with_the_changes_and_not_with_the_entries() {
    let traffic = |entries| {
        let mut cluster = Cluster::new();
        for _ in 0..entries {
            cluster.join(0, None);
        }
        cluster.run(2);
        let joining = std::mem::take(&mut cluster.sent_bytes);
        cluster.join(0, Some(1));
        cluster.run(TIMEOUTS.down);
        assert_eq!(cluster.counts(), [entries; 3]);
        (joining, cluster.sent_bytes)
    };
    let (joining_few, updating_few) = traffic(500);
    let (joining_many, updating_many) = traffic(5000);
    assert!(joining_many < 11 * joining_few, "{joining_many} bytes, against {joining_few}");
    assert!(updating_many < updating_few + 100, "{updating_many} bytes, against {updating_few}");
}

#[test]
fn entries_beyond_the_limit_are_ignored() {
    let mut cluster = Cluster::new();
    cluster.members[1].tracker.max_remote_bytes = 1000;
    for _ in 0..10 {
        cluster.join(0, None);
    }
    cluster.run(1);
    assert_eq!(cluster.counts(), [10, 3, 10]);
}

#[test]
fn busy_replica_keeps_up_its_heartbeats_and_suspects_nobody() {
    let mut cluster = Cluster::new();
    cluster.join(0, None);
    cluster.join(1, None);
    cluster.run(2);
    // The first replica only gets every fifth tick, and later misses more than the others' timeout at once.
    for period in 1..=5 * TIMEOUTS.down {
        if period % 5 == 0 {
            cluster.act(0, |tracker| tracker.miss_ticks(4));
            cluster.act(0, Tracker::tick);
        }
        cluster.act(1, Tracker::tick);
        cluster.act(2, Tracker::tick);
        for message in std::mem::take(&mut cluster.in_flight) {
            cluster.deliver(message);
        }
        assert_eq!(cluster.counts(), [2, 2, 2], "in period {period}");
    }
    cluster.act(0, |tracker| tracker.miss_ticks(2 * TIMEOUTS.down));
    cluster.act(0, Tracker::tick);
    assert_eq!(cluster.counts(), [2, 2, 2]);
}

#[test]
fn repeated_requests_get_one_reply_per_tick() {
    let mut cluster = Cluster::new();
    for _ in 0..3 {
        cluster.deliver((0, term!({:pub, :transfer_req, 1, {:"b@host", 1}, :any})));
    }
    assert_eq!(cluster.in_flight.len(), 1);
}

/// The messages of phoenix_pubsub 2.4.1 and 2.2.0.
const RECORDINGS: [&str; 2] = [include_str!("recorded.txt"), include_str!("recorded_2_2.txt")];

fn recorded(recording: &str, name: &str) -> Term {
    let mut lines = recording.lines();
    let hex = lines.find_map(|line| line.strip_prefix(name)?.strip_prefix(' ')).expect("a recorded message");
    let byte = |start| u8::from_str_radix(&hex[start..start + 2], 16).expect("two digits");
    Term::decode(&(0..hex.len()).step_by(2).map(byte).collect()).expect("a term")
}

#[test]
fn follows_the_messages_of_phoenix() {
    for (messages, expected) in [
        ("join", vec![0]),
        ("join update empty", vec![1]),
        ("update", vec![1]),
        ("empty", vec![]),
        ("update delta_reply", vec![1]),
        ("join empty full_reply", vec![1]),
        ("join shutdown", vec![]),
    ] {
        for recording in RECORDINGS {
            let mut cluster = Cluster::new();
            for name in messages.split(' ') {
                cluster.deliver((0, recorded(recording, name)));
            }
            let version = |entry: &Entry| entry.meta_term().as_map()?.get_atom("version")?.as_i64();
            let versions: Vec<i64> = cluster.members[0].listed.values().filter_map(version).collect();
            assert_eq!(versions, expected, "{messages}");
        }
    }
}

#[test]
fn writes_messages_like_phoenix() {
    for recording in RECORDINGS {
        for name in ["join", "update", "empty", "shutdown"] {
            let (sender, message) = wire::parse(&recorded(recording, name)).expect("a valid message");
            // Printing leaves out the `version` that Elixir 1.14 has in a `MapSet`.
            assert_eq!(wire::encode(&sender, message).to_string(), recorded(recording, name).to_string());
        }
    }
}
