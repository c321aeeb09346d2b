//! Tests each reconciler rule on a simulated clock, then all of them together in a seeded simulation.

use std::assert_matches;
use std::collections::BTreeSet;

use beamline_proto::Creation;
use rand::{RngExt, SeedableRng, rngs::StdRng, seq::IndexedRandom};

use super::{
    planner::{Action, DialFailure, FailureClass, FailureKind, Incarnation, Planner, Pruning},
    *,
};
use crate::{Reports, reports::Answer};

const MS: Duration = Duration::from_millis(1);
const GRACE: Duration = Duration::from_secs(10);
const RESTART_DELAY: Duration = Duration::from_secs(30);

fn name(text: &str) -> NodeName {
    text.parse().unwrap()
}

fn names(alive: &[&str]) -> BTreeSet<NodeName> {
    alive.iter().map(|alive| name(&format!("{alive}@there"))).collect()
}

fn refused() -> DialFailure {
    DialFailure { reason: "refused".into(), code: "BL401", kind: FailureKind::Unreachable }
}

fn cookie_mismatch() -> DialFailure {
    DialFailure { reason: "the cookies differ".into(), code: "BL501", kind: FailureKind::Foreign }
}

fn restarted(creation: u32) -> DialFailure {
    let kind = FailureKind::Restarted(Creation::new(creation));
    DialFailure { reason: "it has restarted".into(), code: "BL605", kind }
}

fn own_alias() -> DialFailure {
    DialFailure { reason: "it is this node".into(), code: "BL101", kind: FailureKind::OwnAlias }
}

/// A planner with a simulated clock and simulated connections.
struct Simulation {
    planner: Planner,
    now: Duration,
    up: BTreeSet<NodeName>,
    dialing: Vec<NodeName>,
    /// The incarnations that the latest dial accepts.
    incarnation: Option<Incarnation>,
    disconnected: Vec<NodeName>,
    reported_connected: Vec<NodeName>,
}

impl Simulation {
    fn new(prune: bool) -> Self {
        Self {
            planner: Planner::new(
                name("me@here"),
                Pruning { enabled: prune, grace: GRACE },
                Restarts::new(RESTART_DELAY, Duration::ZERO),
                1,
            ),
            now: Duration::ZERO,
            up: BTreeSet::new(),
            dialing: Vec::new(),
            incarnation: None,
            disconnected: Vec::new(),
            reported_connected: Vec::new(),
        }
    }

    fn answer(&mut self, alive: &[&str]) -> usize {
        self.answer_with(alive, &[])
    }

    fn answer_with(&mut self, alive: &[&str], draining: &[&str]) -> usize {
        self.apply_answer(&Answer { nodes: names(alive), draining: names(draining), ..Answer::default() })
    }

    fn apply_answer(&mut self, answer: &Answer) -> usize {
        let discovered = self.planner.on_answer(self.now, answer).len();
        self.poll();
        discovered
    }

    fn announce(&mut self, node: &str) {
        let node = name(node);
        let is_new = self.planner.on_announcement(self.now, &node, self.up.contains(&node));
        let action = self.planner.poll_peer(self.now, &node, is_new);
        self.apply(action);
    }

    /// Polls the planner and returns the nodes whose connection was lost.
    fn poll(&mut self) -> Vec<NodeName> {
        let actions = self.planner.poll(self.now, |node| self.up.contains(node), |_| false);
        self.apply(actions)
    }

    fn apply(&mut self, actions: impl IntoIterator<Item = Action>) -> Vec<NodeName> {
        let mut lost = Vec::new();
        for action in actions {
            match action {
                Action::Dial(node, incarnation) => {
                    self.incarnation = Some(incarnation);
                    assert!(!self.dialing.contains(&node) && !self.up.contains(&node), "{node}");
                    self.dialing.push(node);
                }
                Action::Disconnect(node) => {
                    self.up.remove(&node);
                    self.disconnected.push(node);
                }
                Action::Lost(node) => lost.push(node),
                Action::Connected { node, .. } => self.reported_connected.push(node),
            }
        }
        lost
    }

    /// Finishes all running dials with `result`.
    fn finish_dials(&mut self, result: Result<(), DialFailure>) -> Vec<FailureClass> {
        let ended = std::mem::take(&mut self.dialing);
        let mut classes = Vec::new();
        for node in ended {
            if result.is_ok() {
                self.up.insert(node.clone());
            }
            classes.push(self.planner.on_dial_result(self.now, &node, result.clone(), self.up.contains(&node)));
        }
        self.poll();
        classes
    }

    /// Advances the clock by `time`, polling at each of the planner's deadlines. Stops early if a dial is running.
    fn advance(&mut self, time: Duration) -> Vec<NodeName> {
        let end = self.now + time;
        let mut lost = self.poll();
        while let Some(next) = self.planner.next_deadline(self.now).filter(|next| *next <= end) {
            // Work that is due but blocked must not cause a busy loop.
            assert!(next > self.now, "{:?}", self.planner);
            self.now = next;
            lost.extend(self.poll());
            if !self.dialing.is_empty() {
                return lost;
            }
        }
        self.now = end;
        lost
    }
}

#[test]
fn dials_all_listed_nodes_at_once_except_itself() {
    let mut sim = Simulation::new(true);
    let mut answer = names(&["a", "b", "c"]);
    answer.insert(name("me@here"));
    assert_eq!(sim.planner.on_answer(sim.now, &Answer { nodes: answer, ..Answer::default() }).len(), 3);
    sim.poll();
    assert_eq!(sim.dialing.len(), 3);
    assert_eq!(sim.answer(&["a", "b", "c"]), 0, "no node is new");
    assert_eq!(sim.dialing.len(), 3);
    sim.finish_dials(Ok(()));
    assert_eq!(sim.planner.next_deadline(sim.now), None, "nothing to do");
    assert_eq!(sim.planner.peer_counts(), (3, 3));
}

#[test]
fn backoff_grows_with_jitter() {
    let mut sim = Simulation::new(true);
    sim.answer(&["a"]);
    let mut pauses = Vec::new();
    for _ in 0..7 {
        let before = sim.now;
        sim.finish_dials(Err(refused()));
        sim.advance(Duration::from_secs(20));
        pauses.push((sim.now - before).as_millis());
    }
    let longest = [500, 1000, 2000, 4000, 8000, 8000, 8000];
    assert!(pauses.iter().zip(longest).all(|(pause, longest)| (longest / 2..=longest).contains(pause)), "{pauses:?}");
    assert!(pauses[5] != pauses[6], "{pauses:?}");
    sim.finish_dials(Ok(()));
    // A successful connection resets the backoff.
    sim.up.clear();
    sim.advance(MS * 600);
    sim.finish_dials(Err(refused()));
    let before = sim.now;
    sim.advance(Duration::from_secs(20));
    assert!(sim.now - before <= INITIAL_BACKOFF);
}

#[test]
fn backoff_grows_when_connections_keep_dropping() {
    let mut sim = Simulation::new(true);
    sim.answer(&["a"]);
    let mut lose_and_dial = |after: Duration| {
        sim.finish_dials(Ok(()));
        sim.now += after;
        sim.up.clear();
        let before = sim.now;
        sim.advance(Duration::from_secs(20));
        (sim.now - before).as_millis()
    };
    let pauses = [(); 9].map(|()| lose_and_dial(MS));
    let longest = [600, 600, 600, 1200, 2400, 4800, 8000, 8000, 8000];
    assert!(pauses.iter().zip(longest).all(|(pause, longest)| (longest / 2..=longest).contains(pause)), "{pauses:?}");
    assert!(lose_and_dial(MAX_BACKOFF) <= 600, "a stable connection resets the backoff");
}

#[test]
fn redials_lost_connection_without_a_new_answer() {
    let mut sim = Simulation::new(true);
    sim.answer(&["a"]);
    sim.finish_dials(Ok(()));
    sim.now += Duration::from_secs(1000);
    sim.up.clear();
    assert_eq!(sim.advance(MS * 600), [name("a@there")]);
    assert_eq!(sim.dialing, [name("a@there")]);
}

#[test]
fn disconnects_only_removed_nodes_after_grace_period() {
    let mut sim = Simulation::new(true);
    sim.up.insert(name("other@there"));
    sim.answer(&["a", "b"]);
    sim.finish_dials(Ok(()));
    sim.answer(&["a"]);
    sim.advance(GRACE - MS);
    assert!(sim.disconnected.is_empty());
    assert!(
        sim.planner.wants_connected(sim.now, &name("b@there"))
            && sim.planner.wants_connected(sim.now, &name("a@there"))
    );
    sim.advance(MS);
    assert_eq!(sim.disconnected, [name("b@there")]);
    assert!(!sim.planner.wants_connected(sim.now, &name("b@there")));
    sim.advance(GRACE * 2);
    assert_eq!(sim.up, BTreeSet::from([name("a@there"), name("other@there")]));
    assert!(!sim.planner.peers.contains_key(&name("b@there")), "the peer is forgotten");
}

#[test]
fn polled_removal_needs_a_second_answer() {
    let mut sim = Simulation::new(true);
    let answer = |alive: &[&str]| Answer { nodes: names(alive), is_polled: true, ..Answer::default() };
    sim.apply_answer(&answer(&["a", "b"]));
    sim.finish_dials(Ok(()));
    sim.apply_answer(&answer(&["a"]));
    sim.advance(GRACE * 3);
    sim.apply_answer(&answer(&["a", "b"]));
    sim.advance(GRACE * 3);
    assert!(sim.disconnected.is_empty(), "one omission must not disconnect a node");
    sim.apply_answer(&answer(&["a"]));
    sim.advance(GRACE / 2);
    sim.apply_answer(&answer(&["a"]));
    sim.advance(GRACE / 2 - MS);
    assert!(sim.disconnected.is_empty());
    sim.advance(MS);
    assert_eq!(sim.disconnected, [name("b@there")]);
}

#[test]
fn draining_node_is_neither_disconnected_nor_dialed() {
    let mut sim = Simulation::new(true);
    sim.answer(&["a", "b", "c"]);
    sim.finish_dials(Ok(()));
    sim.answer_with(&["a"], &["b", "c", "stranger"]);
    sim.advance(GRACE * 2);
    sim.up.remove(&name("c@there"));
    sim.advance(GRACE * 2);
    assert!(sim.disconnected.is_empty() && sim.dialing.is_empty(), "{:?}", sim.planner);
    // The node should have stopped by now, but it is still connected.
    sim.answer(&["a"]);
    sim.advance(GRACE);
    assert_eq!(sim.disconnected, [name("b@there")]);
}

#[test]
fn node_relisted_within_grace_period_stays_connected() {
    let mut sim = Simulation::new(true);
    sim.answer(&["a", "b"]);
    sim.finish_dials(Ok(()));
    sim.answer(&[]);
    sim.advance(GRACE / 2);
    sim.answer(&["a", "b"]);
    sim.advance(GRACE * 2);
    assert!(sim.disconnected.is_empty());
}

#[test]
fn removed_node_is_not_redialed() {
    let mut sim = Simulation::new(true);
    sim.answer(&["a", "b"]);
    sim.finish_dials(Ok(()));
    sim.answer(&["a"]);
    sim.up.remove(&name("b@there"));
    assert!(sim.advance(GRACE).is_empty());
    assert!(sim.dialing.is_empty());
}

#[test]
fn without_pruning_removed_node_is_neither_disconnected_nor_redialed() {
    let mut sim = Simulation::new(false);
    sim.answer(&["a", "b"]);
    sim.finish_dials(Ok(()));
    sim.answer(&["a"]);
    sim.advance(GRACE * 3);
    assert!(sim.disconnected.is_empty());
    sim.up.clear();
    sim.advance(Duration::from_secs(1));
    assert_eq!(sim.dialing, [name("a@there")]);
}

#[test]
fn node_removed_during_dial_is_disconnected() {
    let mut sim = Simulation::new(true);
    sim.answer(&["a"]);
    sim.answer(&[]);
    sim.finish_dials(Ok(()));
    sim.advance(GRACE);
    assert_eq!(sim.disconnected, [name("a@there")]);
}

#[test]
fn retries_failed_disconnect() {
    let mut sim = Simulation::new(true);
    sim.answer(&["a"]);
    sim.finish_dials(Ok(()));
    sim.answer(&[]);
    sim.advance(GRACE);
    sim.up.insert(name("a@there"));
    sim.advance(INITIAL_BACKOFF * 2);
    assert_eq!(sim.disconnected.len(), 2);
}

#[test]
fn repeated_announcements_cause_one_dial() {
    let mut sim = Simulation::new(true);
    for _ in 0..100 {
        sim.announce("a@there");
        sim.announce("me@here");
    }
    assert_eq!(sim.dialing, [name("a@there")]);
    sim.finish_dials(Err(refused()));
    // Without another announcement, the node is not dialed again.
    sim.advance(Duration::from_secs(100));
    assert!(sim.dialing.is_empty());
    for _ in 0..100 {
        sim.announce("a@there");
    }
    assert_eq!(sim.dialing.len(), 1);
    // Announcements replayed during the backoff have no effect.
    sim.finish_dials(Err(refused()));
    for _ in 0..249 {
        sim.now += MS;
        sim.announce("a@there");
    }
    assert!(sim.dialing.is_empty());
}

#[test]
fn verified_node_is_redialed_within_reconnect_window() {
    let mut sim = Simulation::new(true);
    sim.announce("a@there");
    sim.finish_dials(Ok(()));
    sim.announce("b@there");
    sim.finish_dials(Err(refused()));
    sim.now += Duration::from_secs(1000);
    sim.up.clear();
    let started_at = sim.now;
    sim.advance(MS * 600);
    let mut dials = 0;
    while !sim.dialing.is_empty() {
        assert_eq!(sim.dialing, [name("a@there")]);
        dials += 1;
        sim.finish_dials(Err(refused()));
        sim.advance(MAX_BACKOFF);
    }
    assert!(dials > 8, "{dials}");
    assert!(sim.now - started_at < RECONNECT_WINDOW + MAX_BACKOFF * 2);
    assert!(!sim.planner.peers.contains_key(&name("a@there")), "the peer is forgotten");
}

#[test]
fn reports_cookie_mismatch_once_per_foreign_cluster_and_listed_node() {
    let mut sim = Simulation::new(true);
    sim.announce("x@there");
    assert_eq!(sim.finish_dials(Err(cookie_mismatch())), [FailureClass::New]);
    sim.announce("y@there");
    assert_eq!(sim.finish_dials(Err(cookie_mismatch())), [FailureClass::Suppressed]);
    sim.now += INITIAL_BACKOFF;
    sim.announce("x@there");
    assert_eq!(sim.finish_dials(Err(cookie_mismatch())), [FailureClass::Suppressed]);
    sim.now += COOKIE_MISMATCH_BACKOFF / 2 - MS;
    sim.announce("x@there");
    assert!(sim.dialing.is_empty());
    sim.now += COOKIE_MISMATCH_BACKOFF;
    sim.announce("x@there");
    assert_eq!(sim.finish_dials(Err(cookie_mismatch())), [FailureClass::Suppressed]);
    sim.answer(&["a", "b"]);
    assert_eq!(sim.finish_dials(Err(cookie_mismatch())), [FailureClass::New, FailureClass::New]);
    sim.now += INITIAL_BACKOFF;
    sim.poll();
    assert_eq!(sim.finish_dials(Err(cookie_mismatch())), [FailureClass::Expected, FailureClass::Expected]);
    // A different error is reported again.
    sim.now += COOKIE_MISMATCH_BACKOFF;
    sim.poll();
    assert_eq!(sim.finish_dials(Err(refused())), [FailureClass::New, FailureClass::New]);
}

#[test]
fn retries_soon_after_a_single_cookie_mismatch() {
    let mut sim = Simulation::new(true);
    sim.apply_answer(&registered_at(4000));
    // A node that stops during the handshake also looks like a cookie mismatch.
    sim.finish_dials(Err(cookie_mismatch()));
    sim.advance(INITIAL_BACKOFF);
    assert_eq!(sim.dialing, [name("a@there")]);
    sim.finish_dials(Err(cookie_mismatch()));
    sim.advance(COOKIE_MISMATCH_BACKOFF / 2 - MS);
    assert!(sim.dialing.is_empty(), "a second mismatch starts the long backoff");
}

/// Returns the answer of an epmd that has one node.
fn registered_at(port: u16) -> Answer {
    Answer { nodes: names(&["a"]), ports: [(name("a@there"), port)].into(), ..Answer::default() }
}

#[test]
fn node_with_another_cookie_is_redialed_when_its_port_changes() {
    let mut sim = Simulation::new(false);
    for port in [4000, 4001] {
        sim.apply_answer(&registered_at(port));
        for _ in 0..2 {
            assert_eq!(sim.dialing, [name("a@there")]);
            sim.finish_dials(Err(cookie_mismatch()));
            sim.advance(MAX_BACKOFF);
        }
        sim.apply_answer(&registered_at(port));
        assert!(sim.dialing.is_empty());
    }
}

#[test]
fn named_member_with_a_wrong_cookie_has_the_usual_backoff() {
    let mut sim = Simulation::new(true);
    sim.answer(&["a"]);
    for _ in 0..10 {
        sim.finish_dials(Err(cookie_mismatch()));
        sim.advance(MAX_BACKOFF);
        assert_eq!(sim.dialing, [name("a@there")]);
    }
}

/// Connects to a node, drops the connection, and advances to the first redial.
fn lose_connection(sim: &mut Simulation) {
    sim.finish_dials(Ok(()));
    sim.now += Duration::from_secs(1000);
    sim.up.clear();
    sim.advance(MS * 600);
    assert_eq!(sim.dialing, [name("a@there")], "a lost connection is redialed promptly");
    assert_eq!(sim.incarnation, Some(Incarnation::Known(None)));
}

#[test]
fn dials_restarted_node_after_restart_delay() {
    let mut sim = Simulation::new(true);
    sim.answer(&["a"]);
    lose_connection(&mut sim);
    assert_eq!(sim.finish_dials(Err(restarted(2))), [FailureClass::Restarted]);
    sim.advance(RESTART_DELAY / 2);
    assert!(sim.dialing.is_empty());
    sim.answer(&["a"]);
    sim.advance(RESTART_DELAY / 2 - MS);
    assert!(sim.dialing.is_empty(), "another answer changes nothing");
    sim.advance(MS);
    assert_eq!(sim.dialing, [name("a@there")]);
    assert_eq!(sim.incarnation, Some(Incarnation::Known(Some(Creation::new(2)))));
    // The node has restarted a second time, so the delay starts over.
    assert_eq!(sim.finish_dials(Err(restarted(3))), [FailureClass::Restarted]);
    sim.advance(RESTART_DELAY - MS);
    assert!(sim.dialing.is_empty());
    sim.advance(MS);
    assert_eq!(sim.incarnation, Some(Incarnation::Known(Some(Creation::new(3)))));
    sim.finish_dials(Ok(()));
    assert_eq!(sim.planner.peer_counts(), (1, 1));
}

/// Returns a simulation that has lost a listed or an announced peer, and is dialing it again.
fn redialing_lost_peer(is_listed: bool) -> Simulation {
    let mut sim = Simulation::new(true);
    if is_listed {
        sim.answer(&["a"]);
    } else {
        sim.announce("a@there");
    }
    lose_connection(&mut sim);
    sim
}

#[test]
fn restarted_node_is_dialed_when_it_announces_itself() {
    for is_listed in [true, false] {
        let mut sim = redialing_lost_peer(is_listed);
        assert_eq!(sim.finish_dials(Err(restarted(2))), [FailureClass::Restarted]);
        sim.advance(Duration::from_secs(20));
        assert!(sim.dialing.is_empty());
        sim.announce("a@there");
        assert_eq!(sim.dialing, [name("a@there")]);
        assert_eq!(sim.incarnation, Some(Incarnation::Any));
        // An announcement only covers one dial, because the node may stop again.
        sim.finish_dials(Err(refused()));
        sim.advance(INITIAL_BACKOFF);
        if is_listed {
            assert_eq!(sim.incarnation, Some(Incarnation::Known(None)));
        } else {
            assert!(sim.dialing.is_empty());
        }
    }
}

#[test]
fn announcement_during_the_dial_that_finds_a_restart_is_kept() {
    for is_listed in [true, false] {
        let mut sim = redialing_lost_peer(is_listed);
        sim.announce("a@there");
        sim.finish_dials(Err(restarted(2)));
        assert_eq!(sim.dialing, [name("a@there")], "listed: {is_listed}");
        assert_eq!(sim.incarnation, Some(Incarnation::Any));
    }
}

#[test]
fn announcement_from_before_the_loss_does_not_admit_a_restarted_node() {
    let mut sim = Simulation::new(true);
    sim.announce("a@there");
    sim.finish_dials(Ok(()));
    sim.now += Duration::from_secs(1000);
    sim.up.clear();
    sim.poll();
    sim.now += MS;
    sim.announce("a@there");
    sim.advance(MS * 600);
    assert_eq!(sim.incarnation, Some(Incarnation::Known(None)));
}

#[test]
fn accepts_incoming_connection_from_restarted_node() {
    let mut sim = Simulation::new(true);
    sim.answer(&["a"]);
    lose_connection(&mut sim);
    sim.finish_dials(Err(restarted(2)));
    sim.up.insert(name("a@there"));
    sim.poll();
    assert_eq!(sim.reported_connected, [name("a@there"), name("a@there")]);
    assert_eq!(sim.planner.next_deadline(sim.now), None);
}

#[test]
fn alias_of_local_node_is_dialed_only_once() {
    let mut sim = Simulation::new(true);
    sim.answer(&["a"]);
    assert_eq!(sim.finish_dials(Err(own_alias())), [FailureClass::Suppressed]);
    sim.answer(&["a"]);
    sim.announce("a@there");
    sim.advance(Duration::from_secs(100));
    assert!(sim.dialing.is_empty());
    assert_eq!(sim.planner.peer_counts(), (0, 0));
}

#[test]
fn short_named_node_skips_fully_qualified_peers() {
    let mut sim = Simulation::new(true);
    let nodes = BTreeSet::from([name("a@there"), name("b@10.0.0.1"), name("c@host.example")]);
    sim.apply_answer(&Answer { nodes, ..Answer::default() });
    sim.announce("d@fd00::1");
    assert_eq!(sim.dialing, [name("a@there")]);
    assert_eq!(sim.planner.take_skipped(), ["b@10.0.0.1", "c@host.example", "d@fd00::1"].map(name));
    assert_eq!(sim.planner.take_skipped(), []);
}

#[test]
fn stopped_node_is_only_reported_if_it_stays_listed() {
    let mut sim = Simulation::new(true);
    sim.answer(&["listed"]);
    sim.announce("met@there");
    sim.finish_dials(Ok(()));
    sim.now += Duration::from_secs(1000);
    sim.up.clear();
    let started_at = sim.now;
    let mut failures = Vec::new();
    while sim.now < started_at + RECONNECT_WINDOW * 2 {
        sim.advance(MAX_BACKOFF);
        let dialed = sim.dialing.clone();
        failures.extend(
            dialed
                .into_iter()
                .zip(sim.finish_dials(Err(refused())))
                .map(|(node, class)| (sim.now - started_at, node, class)),
        );
    }
    // A listed node is expected to be running, so its absence is eventually reported.
    let reported: Vec<_> = failures.iter().filter(|(_, _, class)| *class != FailureClass::Expected).collect();
    assert_matches!(&reported[..], [(after, node, FailureClass::New)] if *after >= RECONNECT_WINDOW && *node == name("listed@there"),
        "{failures:?}");
}

#[test]
fn reports_incoming_connections() {
    let mut sim = Simulation::new(true);
    sim.answer(&["a", "b"]);
    sim.finish_dials(Err(refused()));
    sim.up.insert(name("a@there"));
    sim.poll();
    assert_eq!(sim.reported_connected, [name("a@there")]);
    sim.up.insert(name("announced@there"));
    sim.announce("announced@there");
    sim.announce("announced@there");
    sim.poll();
    assert_eq!(sim.reported_connected, [name("a@there"), name("announced@there")]);
    sim.up.clear();
    assert_eq!(sim.poll().len(), 2);
    sim.up.insert(name("a@there"));
    sim.poll();
    assert_eq!(sim.reported_connected.len(), 3);
}

#[test]
fn reports_one_unverified_node_failure_per_minute() {
    let mut sim = Simulation::new(true);
    let mut reported = Vec::new();
    for second in 0..120 {
        for number in 0..2 {
            sim.announce(&format!("n{second}-{number}@nowhere"));
        }
        reported
            .extend(sim.finish_dials(Err(refused())).into_iter().filter(|class| *class != FailureClass::Suppressed));
        sim.now += Duration::from_secs(1);
    }
    assert_eq!(reported, [FailureClass::Sampled { suppressed: 0 }, FailureClass::Sampled { suppressed: 119 }]);
    // A real node that keeps announcing itself is still reported, once.
    let mut reported = 0;
    for _ in 0..20 {
        sim.announce("real@there");
        reported += sim.finish_dials(Err(refused())).iter().filter(|class| **class != FailureClass::Suppressed).count();
        sim.now += Duration::from_secs(20);
    }
    assert_eq!(reported, 1);
}

#[test]
fn heavy_forged_announcements_cause_bounded_work() {
    let mut sim = Simulation::new(true);
    for i in 0..10_000 {
        sim.announce(&format!("n{i}@nowhere"));
    }
    assert_eq!(sim.dialing.len(), MAX_DIALS);
    assert_eq!(sim.planner.peers.len(), MAX_DIALS);

    let mut sim = Simulation::new(true);
    let mut dials = 0;
    let seconds = 20;
    for i in 0..seconds * 1000 {
        sim.announce(&format!("n{i}@nowhere"));
        dials += sim.dialing.len() as u32;
        sim.finish_dials(Err(refused()));
        sim.now += MS;
    }
    assert!(dials <= BURST + seconds * DIALS_PER_SECOND + 1, "{dials}");
    assert!(sim.planner.peers.len() <= MAX_UNVERIFIED_PEERS);
    // A real node is still dialed, and is not evicted afterwards.
    sim.now += Duration::from_secs(1);
    sim.announce("a@there");
    assert_eq!(sim.dialing, [name("a@there")]);
    sim.finish_dials(Ok(()));
    for i in 0..20_000 {
        sim.now += MS;
        sim.announce(&format!("m{i}@nowhere"));
        sim.finish_dials(Err(refused()));
    }
    assert!(sim.planner.peers.contains_key(&name("a@there")));
}

#[test]
fn large_answer_is_fully_dialed_within_budget() {
    let mut sim = Simulation::new(true);
    let all: Vec<String> = (0..1000).map(|i| format!("n{i}")).collect();
    let all: Vec<&str> = all.iter().map(String::as_str).collect();
    sim.answer(&all);
    assert_eq!(sim.dialing.len(), MAX_DIALS);
    // While all dials are pending there is no deadline, so the reconciler sleeps.
    sim.now += Duration::from_secs(5);
    sim.poll();
    assert_eq!((sim.dialing.len(), sim.planner.next_deadline(sim.now)), (MAX_DIALS, None));
    let started_at = sim.now;
    while sim.up.len() < 1000 {
        assert!(!sim.dialing.is_empty() || sim.planner.next_deadline(sim.now).is_some());
        sim.finish_dials(Ok(()));
        sim.advance(Duration::from_secs(1));
    }
    let took = sim.now - started_at;
    assert!(took < Duration::from_secs(1000 / u64::from(DIALS_PER_SECOND) + 2), "{took:?}");
}

/// Lists `nodes`, of which only the last exists, and returns the dials and the time that it takes to reach it.
fn find_last(nodes: BTreeSet<NodeName>) -> (usize, Duration) {
    let mut sim = Simulation::new(false);
    let live = nodes.last().unwrap().clone();
    let mut dials = 0;
    sim.apply_answer(&Answer { nodes, ..Answer::default() });
    while !sim.dialing.contains(&live) {
        for node in std::mem::take(&mut sim.dialing) {
            dials += 1;
            if node.host() == live.host() {
                sim.planner.on_registered(sim.now, &node, &[live.alive().to_owned()]);
            }
            sim.planner.on_dial_result(sim.now, &node, Err(refused()), false);
        }
        sim.now += MS;
        assert!(!sim.planner.needs_poll(sim.now), "a failed dial must not cause a visit to every peer");
        let actions = sim.planner.start_dials(sim.now);
        sim.apply(actions);
    }
    (dials, sim.now)
}

#[test]
fn finds_a_live_node_behind_thousands_of_absent_ones() {
    let on_hosts = |hosts: usize| (0..10_000).map(|i| name(&format!("n{i}@host{}", i % hosts))).collect();
    for (hosts, most_dials, most_seconds) in [(1, MAX_DIALS, 1), (100, 2 * MAX_DIALS, 1), (10_000, 10_000, 6)] {
        let (dials, took) = find_last(on_hosts(hosts));
        assert!(dials <= most_dials && took.as_secs() < most_seconds, "{hosts} hosts: {dials} dials in {took:?}");
    }
}

#[test]
fn redials_a_lost_node_before_absent_ones() {
    let mut sim = Simulation::new(false);
    sim.answer(&["z"]);
    sim.finish_dials(Ok(()));
    let nodes = (0..5000).map(|i| name(&format!("n{i}@there"))).chain(names(&["z"])).collect();
    sim.apply_answer(&Answer { nodes, ..Answer::default() });
    sim.up.clear();
    sim.poll();
    sim.now += Duration::from_secs(1);
    sim.finish_dials(Err(refused()));
    assert_eq!(sim.dialing[0], name("z@there"));
}

/// Simulates random connections, answers and dial results, and checks that:
///
/// - at most one dial runs per node;
/// - no node is disconnected while it is listed or within its grace period;
/// - once the changes stop, all listed nodes are connected and all removed nodes are not.
#[test]
fn invariants_hold_in_random_simulation() {
    for seed in 0..300 {
        let mut random = StdRng::seed_from_u64(seed);
        let mut sim = Simulation::new(true);
        let all = ["a", "b", "c", "d", "e", "f", "g", "h"];
        let mut last_listed: HashMap<NodeName, Duration> = HashMap::new();
        let mut listed = BTreeSet::new();
        for _ in 0..400 {
            sim.now += MS * random.random_range(0..3000);
            match random.random_range(0..6) {
                0 => {
                    let answer: Vec<&str> = all.iter().copied().filter(|_| random.random_bool(0.7)).collect();
                    listed = names(&answer);
                    sim.answer(&answer);
                }
                1 => sim.announce(&format!("{}@there", all.choose(&mut random).unwrap())),
                2 => {
                    let node = name(&format!("{}@there", all.choose(&mut random).unwrap()));
                    sim.up.remove(&node);
                }
                3 => {
                    // An incoming connection.
                    let node = name(&format!("{}@there", all.choose(&mut random).unwrap()));
                    sim.up.insert(node);
                }
                _ => {
                    let result = if random.random_bool(0.5) { Ok(()) } else { Err(refused()) };
                    sim.finish_dials(result);
                }
            }
            for node in &listed {
                last_listed.insert(node.clone(), sim.now);
            }
            sim.poll();
            for node in sim.disconnected.drain(..) {
                let since = sim.now - last_listed[&node];
                assert!(!listed.contains(&node) && since >= GRACE, "seed {seed}: {node} after {since:?}");
            }
        }
        for _ in 0..200 {
            sim.finish_dials(Ok(()));
            sim.advance(Duration::from_secs(1));
        }
        assert!(listed.is_subset(&sim.up), "seed {seed}");
        let left: Vec<_> = sim.up.iter().filter(|node| !sim.planner.wants_connected(sim.now, node)).collect();
        let known = left.iter().filter(|node| sim.planner.peers.contains_key(node));
        assert_eq!(known.count(), 0, "seed {seed}: {left:?}");
    }
}

/// A connector whose dials never complete.
#[derive(Clone)]
struct PendingConnector(NodeName);

impl Connector for PendingConnector {
    type Error = std::convert::Infallible;

    fn name(&self) -> &NodeName {
        &self.0
    }

    fn is_connected(&self, _: &NodeName) -> bool {
        false
    }

    fn changes(&self) -> impl Future<Output = ()> + Send + 'static {
        std::future::pending()
    }

    async fn connect(&self, _: &NodeName) -> Result<(), Self::Error> {
        std::future::pending().await
    }

    async fn disconnect(&self, _: &NodeName) -> Result<bool, Self::Error> {
        Ok(false)
    }
}

/// Runs `strategy`, drops its `Reports`, and returns the reconciler's log output.
async fn log_of(strategy: impl AsyncFnOnce(&Reports)) -> String {
    #[derive(Clone, Default)]
    struct Log(Arc<Mutex<Vec<u8>>>);
    impl std::io::Write for Log {
        fn write(&mut self, bytes: &[u8]) -> std::io::Result<usize> {
            self.0.lock().unwrap().write(bytes)
        }

        fn flush(&mut self) -> std::io::Result<()> {
            Ok(())
        }
    }

    let log = Log::default();
    let writer = log.clone();
    let subscriber = tracing_subscriber::fmt().with_writer(move || writer.clone()).finish();
    // A thread-local subscriber is enough, because the whole test runs on this thread.
    let _subscribed = test_support::subscribe(subscriber);
    let own = name("me@here");
    let shared = Arc::new(TopologyState::new(Topology::new("ours", crate::Epmd::default()), own.clone()));
    let (reports, receiver) = Reports::new(own.clone(), None, 4369, shared.clone());
    let reconciler = Reconciler::new(shared, Arc::default(), PendingConnector(own), Publisher::default());
    let running = tokio::spawn(reconciler.run(receiver));
    strategy(&reports).await;
    drop(reports);
    // With a paused clock, this sleep completes once all tasks are idle.
    tokio::time::sleep(MS).await;
    running.abort();
    let log = log.0.lock().unwrap().clone();
    String::from_utf8(log).unwrap()
}

#[tokio::test(start_paused = true)]
async fn logs_stopped_strategy_but_not_shutdown() {
    assert_eq!(log_of(async |_| ()).await, "");
    let log = log_of(async |reports| reports.stopped().await).await;
    assert!(log.contains("[libcluster:ours] the strategy has stopped"), "{log}");
}

#[tokio::test(start_paused = true)]
async fn skipped_names_are_logged_once() {
    let log = log_of(async |reports| {
        reports.answer([name("a@10.0.0.1"), name("b@10.0.0.2")]).await;
        reports.announce(name("c@10.0.0.3"));
    });
    let log = log.await;
    assert_eq!(log.matches("skipping").count(), 1, "{log}");
    assert!(log.contains("this node (me@here) has a short name, and the strategy lists a long one"), "{log}");
    assert!(log.contains("RELEASE_DISTRIBUTION=name"), "{log}");
}

#[tokio::test(start_paused = true)]
async fn announced_name_is_reported_as_the_peers_own() {
    let log = log_of(async |reports| reports.announce(name("c@10.0.0.3"))).await;
    assert!(log.contains("it has a long name but this node (me@here) has a short name"), "{log}");
}

#[tokio::test(start_paused = true)]
async fn list_without_peers_says_once_what_it_left_out() {
    let answer = |nodes: &[&str], skipped: &[&str]| Answer {
        nodes: nodes.iter().map(|node| name(node)).collect(),
        skipped: skipped.iter().map(|name| ((*name).to_owned(), "it is not Ready".to_owned())).collect(),
        ..Answer::default()
    };
    let log = log_of(async |reports| {
        reports.answer_with(answer(&[], &["me@here"])).await;
        reports.answer_with(answer(&["me@here"], &["shop-1", "shop-2"])).await;
        reports.answer_with(answer(&["me@here"], &["shop-3"])).await;
        reports.answer_with(answer(&["a@there"], &["shop-4"])).await;
        reports.answer_with(answer(&[], &["shop-5"])).await;
    });
    let log = log.await;
    let said: Vec<_> = log.lines().filter_map(|line| line.split_once("found no node to connect to. ")).collect();
    let said: Vec<_> = said.into_iter().map(|(_, reasons)| reasons).collect();
    assert_eq!(said, ["Skipped shop-1 (and 1 more): it is not Ready", "Skipped shop-5: it is not Ready"]);
}
