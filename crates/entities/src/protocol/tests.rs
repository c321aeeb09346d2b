//! Runs members against each other in every order that proptest finds, and leases against an in-memory record.

mod versions;

use std::assert_matches;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use proptest::prelude::*;
use rand::SeedableRng;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom;

use super::*;

const SECOND: Duration = Duration::from_secs(1);
const LEASE_TIME: Duration = Duration::from_secs(10);

/// Something that happens to a host later.
enum Input {
    Announced(Box<Announcement>),
    Disconnected(HostId),
    Stopped(Shard),
    Fetch(Shard, Token),
    Fetched(Shard, Token),
}

/// Hosts without a store, which are all connected.
struct Cluster {
    shards: u16,
    members: BTreeMap<HostId, Member>,
    /// The inputs on their way from one host to another, or to itself.
    queues: BTreeMap<(HostId, HostId), VecDeque<Input>>,
    announced: BTreeMap<HostId, Announcement>,
    /// The host that has each shard's entities, and the shard's last token.
    running: BTreeMap<Shard, HostId>,
    tokens: BTreeMap<Shard, Token>,
    /// The donor and the receiver of each hand-over.
    moves: Vec<(HostId, HostId)>,
    most_stopping: usize,
    random: StdRng,
    now: Duration,
}

impl Cluster {
    fn empty(shards: u16, seed: u64) -> Cluster {
        Cluster {
            shards,
            members: BTreeMap::new(),
            queues: BTreeMap::new(),
            announced: BTreeMap::new(),
            running: BTreeMap::new(),
            tokens: BTreeMap::new(),
            moves: Vec::new(),
            most_stopping: 0,
            random: StdRng::seed_from_u64(seed),
            now: Duration::ZERO,
        }
    }

    fn start(shards: u16, hosts: u64, seed: u64) -> Cluster {
        let mut cluster = Cluster::empty(shards, seed);
        for id in 0..hosts {
            cluster.add(id);
        }
        cluster.settle();
        cluster.moves.clear();
        cluster.most_stopping = 0;
        cluster
    }

    fn add(&mut self, id: u64) {
        self.add_version(id, None);
    }

    fn add_version(&mut self, id: u64, version: Option<u16>) {
        let id = HostId(id);
        let layout = Layout { shards: self.shards, is_leased: false, requirement: None, is_outdated: false };
        let join_timeout = if self.members.is_empty() { Duration::ZERO } else { Duration::MAX };
        for (peer, announcement) in &self.announced {
            self.queues.entry((*peer, id)).or_default().push_back(Input::Announced(announcement.clone().into()));
        }
        let mut member = Member::new(id, format!("n{}", id.0), 0, layout, join_timeout);
        member.set_version(version);
        self.members.insert(id, member);
        self.step(id);
    }

    fn crash(&mut self, id: HostId) {
        self.members.remove(&id);
        self.announced.remove(&id);
        self.running.retain(|_, host| *host != id);
        self.queues.retain(|(_, to), _| *to != id);
        for peer in self.members.keys() {
            self.queues.entry((id, *peer)).or_default().push_back(Input::Disconnected(id));
        }
    }

    fn drain(&mut self, id: u64) {
        self.members.get_mut(&HostId(id)).unwrap().leave(self.now, 1000 * SECOND, SECOND);
        self.step(HostId(id));
    }

    fn step(&mut self, id: HostId) {
        // The clock alone makes a token grow if its previous owner crashed before anyone heard of it.
        self.now += Duration::from_micros(10);
        let living: Vec<String> = self.members.keys().map(|id| format!("n{}", id.0)).collect();
        let member = self.members.get_mut(&id).unwrap();
        member.step(self.now);
        while let Some(effect) = member.next_effect() {
            let later = self.queues.entry((id, id)).or_default();
            match effect {
                Effect::Open(shard, token) => {
                    let other = self.running.insert(shard, id).filter(|other| *other != id);
                    assert_eq!(other, None, "shard {shard} also runs on {id:?}");
                    assert!(self.tokens.insert(shard, token) < Some(token), "the token of shard {shard} did not grow");
                }
                Effect::Close(shard, _) => later.push_back(Input::Stopped(shard)),
                Effect::Fetch { from, shard, token } => {
                    self.moves.push((from, id));
                    self.queues.entry((id, from)).or_default().push_back(Input::Fetch(shard, token));
                }
                // The last announcement of a crashed host can arrive after its shards have started again.
                Effect::Report(Notice::Conflict { winner, .. }) => assert!(!living.contains(&winner), "{winner}"),
                Effect::Report(notice) => assert_matches!(notice, Notice::MovedIn | Notice::MovedOut),
                Effect::Sample(_) => panic!("these hosts exchange no samples"),
                Effect::Store(..) | Effect::Discard(..) | Effect::Suspend(_) | Effect::Kill(_) | Effect::Extend(_) => {}
            }
        }
        let announcement = member.announcement().clone();
        let has_left = member.has_left();
        if self.announced.insert(id, announcement.clone()).as_ref() != Some(&announcement) {
            for peer in self.members.keys().filter(|peer| **peer != id) {
                self.queues.entry((id, *peer)).or_default().push_back(Input::Announced(announcement.clone().into()));
            }
        }
        let kept: usize = self.announced.values().map(|host| host.running().count()).sum();
        self.most_stopping = self.most_stopping.max(usize::from(self.shards) - kept);
        if has_left {
            self.crash(id);
        }
    }

    /// Delivers up to this many inputs, and returns whether none is left.
    fn run(&mut self, count: usize) -> bool {
        for _ in 0..count {
            self.queues.retain(|(_, to), queue| !queue.is_empty() && self.members.contains_key(to));
            let links: Vec<(HostId, HostId)> = self.queues.keys().copied().collect();
            let Some(link) = links.choose(&mut self.random) else { return true };
            let member = self.members.get_mut(&link.1).unwrap();
            match self.queues.get_mut(link).unwrap().pop_front().unwrap() {
                Input::Announced(announcement) => member.observe(*announcement, self.now),
                Input::Disconnected(peer) => member.disconnected(peer, self.now),
                Input::Fetch(shard, token) if member.is_offered_to(&format!("n{}", link.0.0), shard, token) => {
                    member.served(shard, self.now);
                    self.queues.entry((link.0, link.0)).or_default().push_back(Input::Fetched(shard, token));
                }
                Input::Fetch(..) => {}
                Input::Fetched(shard, token) => member.fetched(shard, token, States::new()),
                Input::Stopped(shard) => {
                    self.running.remove(&shard);
                    member.stopped(shard, self.now);
                }
            }
            self.step(link.1);
        }
        false
    }

    /// Delivers everything, and checks that all shards run and are spread evenly.
    fn settle(&mut self) {
        let counts = self.come_to_rest();
        assert!(counts.iter().max().unwrap() - counts.iter().min().unwrap() <= 1, "{counts:?}");
    }

    /// Delivers everything, checks that all shards run, and returns how many each host has.
    fn come_to_rest(&mut self) -> Vec<usize> {
        // Crashed hosts keep their shards for a while, and offers stand for a while.
        for _ in 0..4 {
            assert!(self.run(100_000), "the hosts never settle");
            self.now += 4 * SECOND;
            for id in self.members.keys().copied().collect::<Vec<_>>() {
                self.step(id);
            }
        }
        assert!(self.run(100_000), "the hosts never settle");
        let counts: Vec<usize> = self.announced.values().map(|host| host.running().count()).collect();
        assert_eq!(counts.iter().sum::<usize>(), usize::from(self.shards), "{:#?}", self.announced);
        counts
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(48))]

    #[test]
    fn new_host_takes_its_share_and_no_more(shards in 1..40_u16, hosts in 1..5_u64, seed: u64) {
        let mut cluster = Cluster::start(shards, hosts, seed);
        cluster.add(hosts);
        cluster.settle();
        let to_new = cluster.moves.iter().filter(|(_, to)| *to == HostId(hosts)).count();
        assert!(to_new <= usize::from(shards).div_ceil(hosts as usize + 1), "{to_new}");
        // Outdated views can disagree on who gets the remainder.
        let remainder = usize::from(shards) % (hosts as usize + 1);
        assert!(cluster.moves.len() - to_new <= remainder, "shards moved between the old hosts");
        // The host asks for four. An owner may also act on a request that has just been replaced.
        assert!(cluster.most_stopping <= 8, "{} shards moved at once", cluster.most_stopping);
    }

    #[test]
    fn draining_host_hands_over_every_shard(shards in 1..40_u16, hosts in 2..5_u64, seed: u64) {
        let mut cluster = Cluster::start(shards, hosts, seed);
        let owned = cluster.announced[&HostId(0)].holdings.len();
        cluster.drain(0);
        cluster.settle();
        assert!(!cluster.members.contains_key(&HostId(0)));
        assert_eq!(cluster.moves.iter().filter(|(from, _)| *from == HostId(0)).count(), owned);
    }

    #[test]
    fn no_shard_runs_twice_through_joins_drains_and_crashes(
        shards in 1..20_u16,
        events in proptest::collection::vec((0..3_u8, 0..60_usize), 1..8),
        seed: u64,
    ) {
        let mut cluster = Cluster::start(shards, 3, seed);
        for (next_id, (event, pause)) in (3..).zip(events) {
            // The first host stays, so that new ones always find the cluster.
            let others: Vec<HostId> = cluster.members.keys().copied().skip(1).collect();
            match (event, others.choose(&mut cluster.random)) {
                (0, Some(id)) => cluster.crash(*id),
                (1, Some(id)) => cluster.drain(id.0),
                _ => cluster.add(next_id),
            }
            cluster.run(pause);
        }
        cluster.settle();
    }

    #[test]
    fn arbitrary_records_do_not_panic(text in r#"\{"version":[12],("revision":[0-9]{1,21},)?"hosts":\{\},"tokens":\[[0-9,]{0,25}\]\}|.*"#) {
        if let Ok(record) = Record::parse(&text) {
            let _ = tenancy(1).plan(Some(record), &wanting(0), SECOND);
        }
    }
}

#[test]
fn new_host_does_not_take_over_when_the_only_host_that_it_has_met_crashes() {
    let mut cluster = Cluster::start(3, 2, 0);
    cluster.add(2);
    let is_from_second = |link: &(HostId, HostId)| *link == (HostId(1), HostId(2));
    cluster.queues.retain(|link, _| is_from_second(link));
    cluster.run(1);
    cluster.crash(HostId(1));
    cluster.queues.retain(|link, _| is_from_second(link));
    cluster.run(1);
    assert!(cluster.announced[&HostId(2)].holdings.is_empty());
}

#[test]
fn ids_keep_their_shards_in_every_release() {
    let shards = ["", "lobby", "42", "größe"].map(|id| shard_of(hash(id), 256));
    assert_eq!(shards, [155, 125, 2, 232]);
}

#[test]
fn similar_ids_spread_over_the_shards() {
    let mut counts = [0; 256];
    for number in 0..256_000 {
        counts[usize::from(shard_of(hash(&format!("room:{number}")), 256))] += 1;
    }
    assert!(counts.iter().all(|count| (850..1150).contains(count)), "{counts:?}");
}

fn tenancy(id: u64) -> Tenancy {
    Tenancy::new(HostId(id), format!("n{id}"), 0, 2, LEASE_TIME)
}

fn wanting(shard: Shard) -> Needs {
    Needs { wanted: [shard].into(), ..Needs::default() }
}

fn exchange(store: &mut Option<Record>, tenancy: &mut Tenancy, needs: &Needs, now: Duration) -> Outcome {
    let plan = tenancy.plan(store.clone(), needs, now).unwrap();
    if let Some(record) = plan.write {
        *store = Some(Record::parse(&record.to_text()).unwrap());
        tenancy.written(now);
    }
    plan.outcome
}

#[test]
fn shard_changes_hands_only_after_a_whole_lease_time_without_renewal() {
    let mut store = None;
    let mut holder = tenancy(1);
    let mut waiter = tenancy(2);
    let first = exchange(&mut store, &mut holder, &wanting(0), SECOND).grants[&0];
    assert!(exchange(&mut store, &mut waiter, &wanting(0), 2 * SECOND).grants.is_empty());
    let renewal = exchange(&mut store, &mut holder, &Needs { kept: [0].into(), ..Needs::default() }, 5 * SECOND);
    assert_eq!(renewal.validity, Validity { stop_at: 11 * SECOND, kill_at: 14 * SECOND });
    for now in [6 * SECOND, 11 * SECOND, 16 * SECOND - Duration::from_millis(1)] {
        assert!(exchange(&mut store, &mut waiter, &wanting(0), now).grants.is_empty());
    }
    let second = exchange(&mut store, &mut waiter, &wanting(0), 16 * SECOND).grants[&0];
    assert_eq!(second.previous, Some(first.token));
    assert!(second.token > first.token);
}

/// Returns the hosts that stay active when these links are broken.
fn active_after(hosts: u64, broken: &[(u64, u64)], silent: &[u64]) -> Vec<u64> {
    let mut store = None;
    let mut tenancies: Vec<Tenancy> = (0..hosts).map(tenancy).collect();
    let mut active = BTreeSet::new();
    for round in 0..5 {
        for (id, tenancy) in (0..).zip(&mut tenancies).filter(|(id, _)| round == 0 || !silent.contains(id)) {
            let hears = |other: &u64| !broken.contains(&(id, *other)) && !broken.contains(&(*other, id));
            let heard = (0..hosts).filter(hears).filter(|other| !silent.contains(other)).map(HostId).collect();
            // All hosts reach each other when they enter the record.
            let needs = Needs { heard: (round > 0).then_some(heard), ..Needs::default() };
            active = exchange(&mut store, tenancy, &needs, round * 3 * SECOND).active;
        }
    }
    active.into_iter().map(|id| id.0).collect()
}

#[test]
fn smaller_side_of_a_partition_stands_by() {
    assert_eq!(active_after(5, &[(0, 2), (0, 3), (0, 4), (1, 2), (1, 3), (1, 4)], &[]), [2, 3, 4]);
    assert_eq!(active_after(4, &[(0, 2), (0, 3), (1, 2), (1, 3)], &[]), [0, 1]);
    assert_eq!(active_after(3, &[(0, 1)], &[]), [0, 2]);
}

#[test]
fn survivor_stays_active_when_most_hosts_crash() {
    assert!(active_after(3, &[], &[0, 1]).contains(&2));
}

#[test]
fn reads_a_record_of_version_1() {
    let text = r#"{"version":1,"revision":9,"hosts":{"7":{"node":"a@h","renewed":9,"milliseconds":10000,"shards":[0],
        "unheard":[]}},"tokens":[30,40]}"#;
    let needs = Needs { wanted: [0, 1].into(), ..Needs::default() };
    let outcome = exchange(&mut Some(Record::parse(text).unwrap()), &mut tenancy(1), &needs, Duration::ZERO);
    assert_eq!(outcome.held, [1].into());
    assert_eq!(outcome.grants[&1].token.get(), 41);
    assert_matches!(Record::parse(r#"{"version":2}"#), Err(RecordError::Version(2)));
}

#[test]
fn number_of_shards_changes_only_once_the_other_hosts_are_gone() {
    let mut store = None;
    let old = exchange(&mut store, &mut tenancy(1), &wanting(1), 100 * SECOND).grants[&1];
    let mut newcomer = Tenancy::new(HostId(2), "n2".to_owned(), 0, 8, LEASE_TIME);
    for now in [SECOND, 6 * SECOND] {
        assert!(matches!(newcomer.plan(store.clone(), &wanting(5), now), Err(RecordError::Shards(2))));
    }
    assert!(exchange(&mut store, &mut newcomer, &wanting(5), 11 * SECOND).grants[&5].token > old.token);
}
