//! Tests each reconciler rule on a simulated clock, then all of them together in a seeded simulation.

use std::collections::BTreeSet;

use beamline_proto::Creation;
use rand::{RngExt, SeedableRng, rngs::StdRng, seq::IndexedRandom};

use super::{
    core::{Action, Core, Failure, FailureKind, Incarnation, News, Pruning},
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

fn refused() -> Failure {
    Failure { reason: "refused".into(), code: "BL401", kind: FailureKind::Unreachable }
}

fn foreign() -> Failure {
    Failure { reason: "the cookies differ".into(), code: "BL501", kind: FailureKind::Foreign }
}

fn restarted(creation: u32) -> Failure {
    let kind = FailureKind::Restarted(Creation::new(creation));
    Failure { reason: "it has restarted".into(), code: "BL605", kind }
}

fn itself() -> Failure {
    Failure { reason: "it is this node".into(), code: "BL101", kind: FailureKind::Itself }
}

/// A planner with a simulated clock and simulated connections.
struct World {
    core: Core,
    now: Duration,
    up: BTreeSet<NodeName>,
    dialing: Vec<NodeName>,
    /// The incarnations that the latest dial accepts.
    incarnation: Option<Incarnation>,
    disconnected: Vec<NodeName>,
    came: Vec<NodeName>,
}

impl World {
    fn new(prune: bool) -> Self {
        Self {
            core: Core::new(name("me@here"), Pruning { enabled: prune, grace: GRACE }, RESTART_DELAY, 1),
            now: Duration::ZERO,
            up: BTreeSet::new(),
            dialing: Vec::new(),
            incarnation: None,
            disconnected: Vec::new(),
            came: Vec::new(),
        }
    }

    fn answer(&mut self, alive: &[&str]) -> usize {
        self.answer_with(alive, &[])
    }

    fn answer_with(&mut self, alive: &[&str], going: &[&str]) -> usize {
        self.take_answer(&Answer { here: names(alive), going: names(going), ..Answer::default() })
    }

    fn take_answer(&mut self, answer: &Answer) -> usize {
        let discovered = self.core.answer(self.now, answer).len();
        self.act();
        discovered
    }

    fn said(&mut self, node: &str) {
        let node = name(node);
        let is_new = self.core.said(self.now, &node, self.up.contains(&node));
        let action = self.core.act_on(self.now, &node, is_new);
        self.take(action);
    }

    /// Polls the planner and returns the nodes whose connection was lost.
    fn act(&mut self) -> Vec<NodeName> {
        let actions = self.core.act(self.now, |node| self.up.contains(node), |_| false);
        self.take(actions)
    }

    fn take(&mut self, actions: impl IntoIterator<Item = Action>) -> Vec<NodeName> {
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
                Action::Came { node, .. } => self.came.push(node),
            }
        }
        lost
    }

    /// Finishes all running dials with `result`.
    fn end_dials(&mut self, result: Result<(), Failure>) -> Vec<News> {
        let ended: Vec<_> = self.dialing.drain(..).collect();
        let mut news = Vec::new();
        for node in ended {
            if result.is_ok() {
                self.up.insert(node.clone());
            }
            news.push(self.core.dialed(self.now, &node, result.clone(), self.up.contains(&node)));
        }
        self.act();
        news
    }

    /// Advances the clock by `time`, polling at each of the planner's deadlines. Stops early if a dial is running.
    fn pass(&mut self, time: Duration) -> Vec<NodeName> {
        let end = self.now + time;
        let mut lost = self.act();
        while let Some(next) = self.core.next(self.now).filter(|next| *next <= end) {
            // Work that is due but blocked must not cause a busy loop.
            assert!(next > self.now, "{:?}", self.core);
            self.now = next;
            lost.extend(self.act());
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
    let mut world = World::new(true);
    let mut answer = names(&["a", "b", "c"]);
    answer.insert(name("me@here"));
    assert_eq!(world.core.answer(world.now, &Answer { here: answer, ..Answer::default() }).len(), 3);
    world.act();
    assert_eq!(world.dialing.len(), 3);
    assert_eq!(world.answer(&["a", "b", "c"]), 0, "no node is new");
    assert_eq!(world.dialing.len(), 3);
    world.end_dials(Ok(()));
    assert_eq!(world.core.next(world.now), None, "nothing to do");
    assert_eq!(world.core.figures(), (3, 3));
}

#[test]
fn backoff_grows_with_jitter() {
    let mut world = World::new(true);
    world.answer(&["a"]);
    let mut pauses = Vec::new();
    for _ in 0..7 {
        let before = world.now;
        world.end_dials(Err(refused()));
        world.pass(Duration::from_secs(20));
        pauses.push((world.now - before).as_millis());
    }
    let longest = [500, 1000, 2000, 4000, 8000, 8000, 8000];
    assert!(pauses.iter().zip(longest).all(|(pause, longest)| (longest / 2..=longest).contains(pause)), "{pauses:?}");
    assert!(pauses[5] != pauses[6], "{pauses:?}");
    world.end_dials(Ok(()));
    // A successful connection resets the backoff.
    world.up.clear();
    world.pass(MS * 600);
    world.end_dials(Err(refused()));
    let before = world.now;
    world.pass(Duration::from_secs(20));
    assert!(world.now - before <= FIRST_PAUSE);
}

#[test]
fn backoff_grows_when_connections_keep_dropping() {
    let mut world = World::new(true);
    world.answer(&["a"]);
    let mut lose_and_dial = |after: Duration| {
        world.end_dials(Ok(()));
        world.now += after;
        world.up.clear();
        let before = world.now;
        world.pass(Duration::from_secs(20));
        (world.now - before).as_millis()
    };
    let pauses = [(); 9].map(|()| lose_and_dial(MS));
    let longest = [600, 600, 600, 1200, 2400, 4800, 8000, 8000, 8000];
    assert!(pauses.iter().zip(longest).all(|(pause, longest)| (longest / 2..=longest).contains(pause)), "{pauses:?}");
    assert!(lose_and_dial(LONGEST_PAUSE) <= 600, "a stable connection resets the backoff");
}

#[test]
fn redials_lost_connection_without_a_new_answer() {
    let mut world = World::new(true);
    world.answer(&["a"]);
    world.end_dials(Ok(()));
    world.now += Duration::from_secs(1000);
    world.up.clear();
    assert_eq!(world.pass(MS * 600), [name("a@there")]);
    assert_eq!(world.dialing, [name("a@there")]);
}

#[test]
fn disconnects_only_removed_nodes_after_grace_period() {
    let mut world = World::new(true);
    world.up.insert(name("other@there"));
    world.answer(&["a", "b"]);
    world.end_dials(Ok(()));
    world.answer(&["a"]);
    world.pass(GRACE - MS);
    assert!(world.disconnected.is_empty());
    assert!(world.core.holds(world.now, &name("b@there")) && world.core.holds(world.now, &name("a@there")));
    world.pass(MS);
    assert_eq!(world.disconnected, [name("b@there")]);
    assert!(!world.core.holds(world.now, &name("b@there")));
    world.pass(GRACE * 2);
    assert_eq!(world.up, BTreeSet::from([name("a@there"), name("other@there")]));
    assert!(!world.core.peers.contains_key(&name("b@there")), "the peer is forgotten");
}

#[test]
fn polled_removal_needs_a_second_answer() {
    let mut world = World::new(true);
    let answer = |alive: &[&str]| Answer { here: names(alive), repeats: true, ..Answer::default() };
    world.take_answer(&answer(&["a", "b"]));
    world.end_dials(Ok(()));
    world.take_answer(&answer(&["a"]));
    world.pass(GRACE * 3);
    world.take_answer(&answer(&["a", "b"]));
    world.pass(GRACE * 3);
    assert!(world.disconnected.is_empty(), "one omission must not disconnect a node");
    world.take_answer(&answer(&["a"]));
    world.pass(GRACE / 2);
    world.take_answer(&answer(&["a"]));
    world.pass(GRACE / 2 - MS);
    assert!(world.disconnected.is_empty());
    world.pass(MS);
    assert_eq!(world.disconnected, [name("b@there")]);
}

#[test]
fn draining_node_is_neither_disconnected_nor_dialed() {
    let mut world = World::new(true);
    world.answer(&["a", "b", "c"]);
    world.end_dials(Ok(()));
    world.answer_with(&["a"], &["b", "c", "stranger"]);
    world.pass(GRACE * 2);
    world.up.remove(&name("c@there"));
    world.pass(GRACE * 2);
    assert!(world.disconnected.is_empty() && world.dialing.is_empty(), "{:?}", world.core);
    // The node should have stopped by now, but it is still connected.
    world.answer(&["a"]);
    world.pass(GRACE);
    assert_eq!(world.disconnected, [name("b@there")]);
}

#[test]
fn node_relisted_within_grace_period_stays_connected() {
    let mut world = World::new(true);
    world.answer(&["a", "b"]);
    world.end_dials(Ok(()));
    world.answer(&[]);
    world.pass(GRACE / 2);
    world.answer(&["a", "b"]);
    world.pass(GRACE * 2);
    assert!(world.disconnected.is_empty());
}

#[test]
fn removed_node_is_not_redialed() {
    let mut world = World::new(true);
    world.answer(&["a", "b"]);
    world.end_dials(Ok(()));
    world.answer(&["a"]);
    world.up.remove(&name("b@there"));
    assert!(world.pass(GRACE).is_empty());
    assert!(world.dialing.is_empty());
}

#[test]
fn without_pruning_removed_node_is_neither_disconnected_nor_redialed() {
    let mut world = World::new(false);
    world.answer(&["a", "b"]);
    world.end_dials(Ok(()));
    world.answer(&["a"]);
    world.pass(GRACE * 3);
    assert!(world.disconnected.is_empty());
    world.up.clear();
    world.pass(Duration::from_secs(1));
    assert_eq!(world.dialing, [name("a@there")]);
}

#[test]
fn node_removed_during_dial_is_disconnected() {
    let mut world = World::new(true);
    world.answer(&["a"]);
    world.answer(&[]);
    world.end_dials(Ok(()));
    world.pass(GRACE);
    assert_eq!(world.disconnected, [name("a@there")]);
}

#[test]
fn retries_failed_disconnect() {
    let mut world = World::new(true);
    world.answer(&["a"]);
    world.end_dials(Ok(()));
    world.answer(&[]);
    world.pass(GRACE);
    world.up.insert(name("a@there"));
    world.pass(FIRST_PAUSE * 2);
    assert_eq!(world.disconnected.len(), 2);
}

#[test]
fn repeated_announcements_cause_one_dial() {
    let mut world = World::new(true);
    for _ in 0..100 {
        world.said("a@there");
        world.said("me@here");
    }
    assert_eq!(world.dialing, [name("a@there")]);
    world.end_dials(Err(refused()));
    // Without another announcement, the node is not dialed again.
    world.pass(Duration::from_secs(100));
    assert!(world.dialing.is_empty());
    for _ in 0..100 {
        world.said("a@there");
    }
    assert_eq!(world.dialing.len(), 1);
    // Announcements replayed during the backoff have no effect.
    world.end_dials(Err(refused()));
    for _ in 0..249 {
        world.now += MS;
        world.said("a@there");
    }
    assert!(world.dialing.is_empty());
}

#[test]
fn verified_node_is_redialed_within_reconnect_window() {
    let mut world = World::new(true);
    world.said("a@there");
    world.end_dials(Ok(()));
    world.said("b@there");
    world.end_dials(Err(refused()));
    world.now += Duration::from_secs(1000);
    world.up.clear();
    let begin = world.now;
    world.pass(MS * 600);
    let mut dials = 0;
    while !world.dialing.is_empty() {
        assert_eq!(world.dialing, [name("a@there")]);
        dials += 1;
        world.end_dials(Err(refused()));
        world.pass(LONGEST_PAUSE);
    }
    assert!(dials > 8, "{dials}");
    assert!(world.now - begin < KEEP + LONGEST_PAUSE * 2);
    assert!(!world.core.peers.contains_key(&name("a@there")), "the peer is forgotten");
}

#[test]
fn reports_cookie_mismatch_once_per_foreign_cluster_and_listed_node() {
    let mut world = World::new(true);
    world.said("x@there");
    assert_eq!(world.end_dials(Err(foreign())), [News::Fresh]);
    world.said("y@there");
    assert_eq!(world.end_dials(Err(foreign())), [News::Quiet]);
    world.now += FIRST_PAUSE;
    world.said("x@there");
    assert_eq!(world.end_dials(Err(foreign())), [News::Quiet]);
    world.now += FOREIGN_PAUSE / 2 - MS;
    world.said("x@there");
    assert!(world.dialing.is_empty());
    world.now += FOREIGN_PAUSE;
    world.said("x@there");
    assert_eq!(world.end_dials(Err(foreign())), [News::Quiet]);
    world.answer(&["a", "b"]);
    assert_eq!(world.end_dials(Err(foreign())), [News::Fresh, News::Fresh]);
    world.now += FIRST_PAUSE;
    world.act();
    assert_eq!(world.end_dials(Err(foreign())), [News::Stale, News::Stale]);
    // A different error is reported again.
    world.now += FOREIGN_PAUSE;
    world.act();
    assert_eq!(world.end_dials(Err(refused())), [News::Fresh, News::Fresh]);
}

#[test]
fn retries_soon_after_a_single_cookie_mismatch() {
    let mut world = World::new(true);
    world.answer(&["a"]);
    // A node that stops during the handshake also looks like a cookie mismatch.
    world.end_dials(Err(foreign()));
    world.pass(FIRST_PAUSE);
    assert_eq!(world.dialing, [name("a@there")]);
    world.end_dials(Err(foreign()));
    world.pass(FOREIGN_PAUSE / 2 - MS);
    assert!(world.dialing.is_empty(), "a second mismatch starts the long backoff");
}

/// Connects to a node, drops the connection, and advances to the first redial.
fn lose(world: &mut World) {
    world.end_dials(Ok(()));
    world.now += Duration::from_secs(1000);
    world.up.clear();
    world.pass(MS * 600);
    assert_eq!(world.dialing, [name("a@there")], "a lost connection is redialed promptly");
    assert_eq!(world.incarnation, Some(Incarnation::Known(None)));
}

#[test]
fn dials_restarted_node_after_restart_delay() {
    let mut world = World::new(true);
    world.answer(&["a"]);
    lose(&mut world);
    assert_eq!(world.end_dials(Err(restarted(2))), [News::Restarted]);
    world.pass(RESTART_DELAY / 2);
    assert!(world.dialing.is_empty());
    world.answer(&["a"]);
    world.pass(RESTART_DELAY / 2 - MS);
    assert!(world.dialing.is_empty(), "another answer changes nothing");
    world.pass(MS);
    assert_eq!(world.dialing, [name("a@there")]);
    assert_eq!(world.incarnation, Some(Incarnation::Known(Some(Creation::new(2)))));
    // The node has restarted a second time, so the delay starts over.
    assert_eq!(world.end_dials(Err(restarted(3))), [News::Restarted]);
    world.pass(RESTART_DELAY - MS);
    assert!(world.dialing.is_empty());
    world.pass(MS);
    assert_eq!(world.incarnation, Some(Incarnation::Known(Some(Creation::new(3)))));
    world.end_dials(Ok(()));
    assert_eq!(world.core.figures(), (1, 1));
}

#[test]
fn restarted_node_is_dialed_when_it_announces_itself() {
    for is_listed in [true, false] {
        let mut world = World::new(true);
        if is_listed {
            world.answer(&["a"]);
        } else {
            world.said("a@there");
        }
        lose(&mut world);
        assert_eq!(world.end_dials(Err(restarted(2))), [News::Restarted]);
        world.pass(Duration::from_secs(20));
        assert!(world.dialing.is_empty());
        world.said("a@there");
        assert_eq!(world.dialing, [name("a@there")]);
        assert_eq!(world.incarnation, Some(Incarnation::Any));
        // An announcement only covers one dial, because the node may stop again.
        world.end_dials(Err(refused()));
        world.pass(FIRST_PAUSE);
        if is_listed {
            assert_eq!(world.incarnation, Some(Incarnation::Known(None)));
        } else {
            assert!(world.dialing.is_empty());
        }
    }
}

#[test]
fn announcement_from_before_the_loss_does_not_admit_a_restarted_node() {
    let mut world = World::new(true);
    world.said("a@there");
    world.end_dials(Ok(()));
    world.now += Duration::from_secs(1000);
    world.up.clear();
    world.act();
    world.now += MS;
    world.said("a@there");
    world.pass(MS * 600);
    assert_eq!(world.incarnation, Some(Incarnation::Known(None)));
}

#[test]
fn accepts_incoming_connection_from_restarted_node() {
    let mut world = World::new(true);
    world.answer(&["a"]);
    lose(&mut world);
    world.end_dials(Err(restarted(2)));
    world.up.insert(name("a@there"));
    world.act();
    assert_eq!(world.came, [name("a@there"), name("a@there")]);
    assert_eq!(world.core.next(world.now), None);
}

#[test]
fn alias_of_local_node_is_dialed_only_once() {
    let mut world = World::new(true);
    world.answer(&["a"]);
    assert_eq!(world.end_dials(Err(itself())), [News::Quiet]);
    world.answer(&["a"]);
    world.said("a@there");
    world.pass(Duration::from_secs(100));
    assert!(world.dialing.is_empty());
    assert_eq!(world.core.figures(), (0, 0));
}

#[test]
fn long_names_are_skipped_by_short_named_node() {
    let mut world = World::new(true);
    let here = BTreeSet::from([name("a@there"), name("b@10.0.0.1"), name("c@host.example")]);
    world.take_answer(&Answer { here, ..Answer::default() });
    world.said("d@fd00::1");
    assert_eq!(world.dialing, [name("a@there")]);
    assert_eq!(world.core.skipped(), Some(name("b@10.0.0.1")));
    assert_eq!(world.core.skipped(), None, "the mismatch is only reported once");
}

#[test]
fn stopped_node_is_only_reported_if_it_stays_listed() {
    let mut world = World::new(true);
    world.answer(&["listed"]);
    world.said("met@there");
    world.end_dials(Ok(()));
    world.now += Duration::from_secs(1000);
    world.up.clear();
    let (begin, mut news) = (world.now, Vec::new());
    while world.now < begin + KEEP * 2 {
        world.pass(LONGEST_PAUSE);
        let dialed = world.dialing.clone();
        news.extend(
            dialed.into_iter().zip(world.end_dials(Err(refused()))).map(|(node, news)| (world.now - begin, node, news)),
        );
    }
    // A listed node is expected to be running, so its absence is eventually reported.
    let reported: Vec<_> = news.iter().filter(|(_, _, news)| *news != News::Stale).collect();
    assert!(
        matches!(&reported[..], [(after, node, News::Fresh)] if *after >= KEEP && *node == name("listed@there")),
        "{news:?}"
    );
}

#[test]
fn reports_incoming_connections() {
    let mut world = World::new(true);
    world.answer(&["a", "b"]);
    world.end_dials(Err(refused()));
    world.up.insert(name("a@there"));
    world.act();
    assert_eq!(world.came, [name("a@there")]);
    world.up.insert(name("heard@there"));
    world.said("heard@there");
    world.said("heard@there");
    world.act();
    assert_eq!(world.came, [name("a@there"), name("heard@there")]);
    world.up.clear();
    assert_eq!(world.act().len(), 2);
    world.up.insert(name("a@there"));
    world.act();
    assert_eq!(world.came.len(), 3);
}

#[test]
fn reports_one_unverified_node_failure_per_minute() {
    let mut world = World::new(true);
    let mut reported = Vec::new();
    for second in 0..120 {
        for number in 0..2 {
            world.said(&format!("n{second}-{number}@nowhere"));
        }
        reported.extend(world.end_dials(Err(refused())).into_iter().filter(|news| *news != News::Quiet));
        world.now += Duration::from_secs(1);
    }
    assert_eq!(reported, [News::Rumour { others: 0 }, News::Rumour { others: 119 }]);
    // A real node that keeps announcing itself is still reported, once.
    let mut reported = 0;
    for _ in 0..20 {
        world.said("real@there");
        reported += world.end_dials(Err(refused())).iter().filter(|news| **news != News::Quiet).count();
        world.now += Duration::from_secs(20);
    }
    assert_eq!(reported, 1);
}

#[test]
fn forged_announcements_cause_bounded_work() {
    let mut world = World::new(true);
    for i in 0..10_000 {
        world.said(&format!("n{i}@nowhere"));
    }
    assert_eq!(world.dialing.len(), MAX_DIALS);
    assert_eq!(world.core.peers.len(), MAX_DIALS);

    let mut world = World::new(true);
    let mut dials = 0;
    let seconds = 20;
    for i in 0..seconds * 1000 {
        world.said(&format!("n{i}@nowhere"));
        dials += world.dialing.len() as u32;
        world.end_dials(Err(refused()));
        world.now += MS;
    }
    assert!(dials <= BURST + seconds * DIALS_PER_SECOND + 1, "{dials}");
    assert!(world.core.peers.len() <= MAX_STRANGERS);
    // A real node is still dialed, and is not evicted afterwards.
    world.now += Duration::from_secs(1);
    world.said("a@there");
    assert_eq!(world.dialing, [name("a@there")]);
    world.end_dials(Ok(()));
    for i in 0..20_000 {
        world.now += MS;
        world.said(&format!("m{i}@nowhere"));
        world.end_dials(Err(refused()));
    }
    assert!(world.core.peers.contains_key(&name("a@there")));
}

#[test]
fn large_answer_is_fully_dialed_within_budget() {
    let mut world = World::new(true);
    let all: Vec<String> = (0..1000).map(|i| format!("n{i}")).collect();
    let all: Vec<&str> = all.iter().map(String::as_str).collect();
    world.answer(&all);
    assert_eq!(world.dialing.len(), MAX_DIALS);
    // While all dials are pending there is no deadline, so the reconciler sleeps.
    world.now += Duration::from_secs(5);
    world.act();
    assert_eq!((world.dialing.len(), world.core.next(world.now)), (MAX_DIALS, None));
    let begin = world.now;
    while world.up.len() < 1000 {
        assert!(!world.dialing.is_empty() || world.core.next(world.now).is_some());
        world.end_dials(Ok(()));
        world.pass(Duration::from_secs(1));
    }
    let took = world.now - begin;
    assert!(took < Duration::from_secs(1000 / u64::from(DIALS_PER_SECOND) + 2), "{took:?}");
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
        let mut world = World::new(true);
        let all = ["a", "b", "c", "d", "e", "f", "g", "h"];
        let mut last_listed: HashMap<NodeName, Duration> = HashMap::new();
        let mut listed = BTreeSet::new();
        for _ in 0..400 {
            world.now += MS * random.random_range(0..3000);
            match random.random_range(0..6) {
                0 => {
                    let answer: Vec<&str> = all.iter().copied().filter(|_| random.random_bool(0.7)).collect();
                    listed = names(&answer);
                    world.answer(&answer);
                }
                1 => world.said(&format!("{}@there", all.choose(&mut random).unwrap())),
                2 => {
                    let node = name(&format!("{}@there", all.choose(&mut random).unwrap()));
                    world.up.remove(&node);
                }
                3 => {
                    // An incoming connection.
                    let node = name(&format!("{}@there", all.choose(&mut random).unwrap()));
                    world.up.insert(node);
                }
                _ => {
                    let result = if random.random_bool(0.5) { Ok(()) } else { Err(refused()) };
                    world.end_dials(result);
                }
            }
            for node in &listed {
                last_listed.insert(node.clone(), world.now);
            }
            world.act();
            for node in world.disconnected.drain(..) {
                let since = world.now - last_listed[&node];
                assert!(!listed.contains(&node) && since >= GRACE, "seed {seed}: {node} after {since:?}");
            }
        }
        for _ in 0..200 {
            world.end_dials(Ok(()));
            world.pass(Duration::from_secs(1));
        }
        assert!(listed.is_subset(&world.up), "seed {seed}");
        let left: Vec<_> = world.up.iter().filter(|node| !world.core.holds(world.now, node)).collect();
        let known = left.iter().filter(|node| world.core.peers.contains_key(node));
        assert_eq!(known.count(), 0, "seed {seed}: {left:?}");
    }
}

/// A connector whose dials never complete.
#[derive(Clone)]
struct Alone(NodeName);

impl Connector for Alone {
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
    let _subscribed = tracing::subscriber::set_default(subscriber);
    let own = name("me@here");
    let shared = Arc::new(Shared::new(Topology::new("ours", crate::Epmd::default()), own.clone()));
    let (reports, receiver) = Reports::new(own.clone(), 4369, shared.clone());
    let reconciler = Reconciler::new(shared, Arc::default(), Alone(own), Publisher::default());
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
    let log = log_of(async |reports| reports.ended().await).await;
    assert!(log.contains("[libcluster:ours] the strategy has stopped"), "{log}");
}

#[tokio::test(start_paused = true)]
async fn skipped_names_are_logged_once() {
    let log = log_of(async |reports| {
        reports.answer([name("a@10.0.0.1"), name("b@10.0.0.2")]).await;
        reports.sighting(name("c@10.0.0.3"));
    });
    let log = log.await;
    assert_eq!(log.matches("skipping").count(), 1, "{log}");
    assert!(log.contains("a long name but this node (me@here) has a short name"), "{log}");
}
