//! Scripts that check when a host is evicted: soon after it has failed, and never while it can answer.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use beamline::NodeName;
use beamline::stored::StoredSet;
use beamline_util::lock;
use tokio::sync::mpsc;

use super::clients::{operate, tallies, write};
use super::{DEFAULT_TICK_TIME, IDS, Shared, any_host, finish, start_world};
use crate::app::Discovery;
use crate::chaos::random_configs;
use crate::entities::SECOND;
use crate::entities::stored::database::Database;
use crate::entities::stored::delays::{Delay, Traffic};
use crate::fault::{Fault, Faults};
use crate::network::Host;
use crate::trace::now;
use crate::world::World;
use crate::{Violation, random_millis};

/// A cluster with default settings, on a database that loses no request.
struct Cluster {
    world: World,
    shared: Shared,
    faults: Faults,
}

impl Cluster {
    fn start(nodes: u16, exempt: BTreeSet<Host>) -> Result<Cluster, Violation> {
        let mut database = Database::new(false, None);
        database.is_flaky = false;
        let shared = Shared::new(database, exempt);
        let mut configs = random_configs(nodes, 0);
        if let [lone] = &mut configs[..] {
            // With gossip, a host first listens for others for 3 s.
            lone.discovery = Discovery::List(vec![Host(0)]);
        }
        let world = start_world(configs, &shared, DEFAULT_TICK_TIME, BTreeMap::new())?;
        let mut cluster = Cluster { world, shared, faults: Faults::default() };
        cluster.serve(4 * SECOND)?;
        cluster.time_to_write(Host(0))?;
        Ok(cluster)
    }

    fn inject(&mut self, fault: Fault) {
        self.faults.inject(&mut self.world, fault, 3600 * SECOND);
    }

    fn delay_each_way(&self, millis: RangeInclusive<u64>) {
        self.shared.database.delays.add(Delay { host: None, traffic: Traffic::All, millis }, 3600 * SECOND);
    }

    fn heal(&mut self) {
        self.faults.expire(&mut self.world, Duration::MAX);
        self.shared.database.heal();
    }

    /// Runs clients on all machines.
    fn serve(&mut self, duration: Duration) -> Result<(), Violation> {
        let end = now() + duration;
        while now() < end {
            let shared = self.shared.clone();
            self.world.spawn(any_host(&self.world), |app| operate(app, shared, rand::random_range(0..IDS), 0.3));
            self.world.run_for(random_millis(1..=200))?;
        }
        Ok(())
    }

    fn tokens(&self) -> Vec<u64> {
        self.shared.database.lease_watch.tokens()
    }

    fn owner(&self, id: u8) -> Host {
        let name: Option<NodeName> = self.world.app(Host(0)).and_then(|app| tallies(app).owner(id));
        self.world.hosts().find(|host| Some(host.node_name()) == name).expect("the entity has an owner")
    }

    /// Returns the owner of an entity, and another machine.
    fn owner_and_other(&self) -> (Host, Host) {
        let owner = self.owner(0);
        (owner, Host((owner.0 + 1) % self.world.hosts().len() as u16))
    }

    /// Returns how long it takes until every entity has acknowledged a write from this machine.
    fn time_to_write(&mut self, client: Host) -> Result<Duration, Violation> {
        let started = now();
        let (acknowledge, mut acknowledged) = mpsc::unbounded_channel();
        let mut missing = BTreeSet::from_iter(0..IDS);
        let mut last = started;
        while !missing.is_empty() {
            if now() > started + 60 * SECOND {
                return Err(format!("{client} cannot write to {missing:?}"));
            }
            for id in missing.iter().copied() {
                let shared = self.shared.clone();
                let acknowledge = acknowledge.clone();
                self.world.spawn(client, |app| async move {
                    if write(&app, &shared, id, 5 * SECOND).await == Ok(true) {
                        let _ = acknowledge.send((id, now()));
                    }
                });
            }
            self.world.run_for(SECOND / 20)?;
            while let Ok((id, time)) = acknowledged.try_recv() {
                if missing.remove(&id) {
                    last = time;
                }
            }
        }
        Ok(last - started)
    }

    /// Ends the faults, and checks the history and the number of evictions.
    fn finish(mut self, evictions: usize) -> Result<(), Violation> {
        self.heal();
        finish(self.world, &self.shared)?;
        let found = self.shared.database.lease_watch.evictions();
        assert_eq!(found.len(), evictions, "{found:?}");
        Ok(())
    }
}

pub(crate) fn reset_connection_evicts_no_host() -> Result<(), Violation> {
    for nodes in [2, 3] {
        let mut cluster = Cluster::start(nodes, BTreeSet::new())?;
        let (owner, other) = cluster.owner_and_other();
        cluster.inject(Fault::Reset(owner, other));
        cluster.serve(10 * SECOND)?;
        let tokens = cluster.tokens();
        cluster.serve(10 * SECOND)?;
        assert_eq!(cluster.tokens(), tokens);
        cluster.finish(0)?;
    }
    Ok(())
}

pub(crate) fn slow_database_moves_no_shard() -> Result<(), Violation> {
    for (nodes, millis) in [(3, 50..=250), (3, 150..=700), (6, 150..=500)] {
        let mut cluster = Cluster::start(nodes, BTreeSet::new())?;
        let tokens = cluster.tokens();
        cluster.delay_each_way(millis);
        cluster.serve(20 * SECOND)?;
        assert_eq!(cluster.tokens(), tokens, "{nodes} nodes");
        cluster.finish(0)?;
    }
    Ok(())
}

pub(crate) fn busy_hosts_move_no_shard() -> Result<(), Violation> {
    let mut cluster = Cluster::start(3, BTreeSet::new())?;
    let tokens = cluster.tokens();
    for host in cluster.world.hosts() {
        cluster.inject(Fault::Starve(host, SECOND / 3));
    }
    cluster.serve(20 * SECOND)?;
    assert_eq!(cluster.tokens(), tokens);
    cluster.finish(0)
}

pub(crate) fn starved_host_leaves_its_shards_to_the_others() -> Result<(), Violation> {
    let mut cluster = Cluster::start(3, BTreeSet::new())?;
    // A host only relieves another once it has been well for longer than a lease.
    cluster.serve(15 * SECOND)?;
    let (owner, other) = cluster.owner_and_other();
    cluster.inject(Fault::Starve(owner, 3 * SECOND));
    cluster.serve(20 * SECOND)?;
    cluster.time_to_write(other)?;
    let evictions = cluster.shared.database.lease_watch.evictions();
    assert!(!evictions.is_empty());
    assert!(evictions.iter().all(|eviction| eviction.victim == owner), "{evictions:?}");
    cluster.heal();
    finish(cluster.world, &cluster.shared)
}

pub(crate) fn crash_next_to_a_slow_database_moves_shards_once() -> Result<(), Violation> {
    let mut cluster = Cluster::start(4, BTreeSet::new())?;
    let (owner, other) = cluster.owner_and_other();
    cluster.delay_each_way(100..=300);
    cluster.inject(Fault::Crash(owner));
    cluster.time_to_write(other)?;
    cluster.serve(20 * SECOND)?;
    let tokens = cluster.tokens();
    cluster.serve(15 * SECOND)?;
    assert_eq!(cluster.tokens(), tokens);
    // Its lease may have ended before a peer could evict it.
    let evictions = cluster.shared.database.lease_watch.evictions();
    assert!(evictions.iter().all(|eviction| eviction.victim == owner), "{evictions:?}");
    cluster.finish(evictions.len())
}

pub(crate) fn heavy_hosts_that_reach_only_the_database_settle_without_an_eviction() -> Result<(), Violation> {
    for (nodes, closes) in [(2, false), (2, true), (3, false), (3, true)] {
        let mut cluster = Cluster::start(nodes, BTreeSet::new())?;
        let (owner, _) = cluster.owner_and_other();
        cluster.inject(Fault::Partition { side: vec![owner], one_way: false });
        for other in cluster.world.hosts().filter(|other| closes && *other != owner) {
            cluster.inject(Fault::Reset(owner, other));
        }
        cluster.serve(20 * SECOND)?;
        let tokens = cluster.tokens();
        cluster.serve(20 * SECOND)?;
        assert_eq!(cluster.tokens(), tokens);
        cluster.finish(0)?;
    }
    Ok(())
}

pub(crate) fn entities_are_back_within_a_second_of_a_kill() -> Result<(), Violation> {
    for nodes in [2, 3] {
        let mut cluster = Cluster::start(nodes, BTreeSet::new())?;
        let (owner, other) = cluster.owner_and_other();
        cluster.inject(Fault::Crash(owner));
        let gap = cluster.time_to_write(other)?;
        assert!(gap < SECOND, "{gap:?}");
        cluster.finish(1)?;
    }
    Ok(())
}

pub(crate) fn entities_are_back_within_three_seconds_of_a_freeze() -> Result<(), Violation> {
    for fault in [Fault::Pause, Fault::PowerLoss] {
        let mut cluster = Cluster::start(3, BTreeSet::new())?;
        let (owner, other) = cluster.owner_and_other();
        cluster.inject(fault(owner));
        let gap = cluster.time_to_write(other)?;
        assert!(gap < 3 * SECOND, "{gap:?}");
        cluster.finish(1)?;
    }
    Ok(())
}

pub(crate) fn task_that_blocks_for_less_than_a_lease_finishes() -> Result<(), Violation> {
    for (is_alarm, length) in [(true, 4 * SECOND), (false, 8 * SECOND)] {
        let mut cluster = Cluster::start(5, BTreeSet::new())?;
        cluster.world.spawn(Host(0), move |app| async move { drop(tallies(&app).get(0).order_block(is_alarm).await) });
        let mut runs = 0;
        let end = now() + 25 * SECOND;
        while now() < end {
            cluster.world.run_for(SECOND / 50)?;
            cluster.faults.expire(&mut cluster.world, now());
            let blocked = std::mem::take(&mut *lock(&cluster.shared.blocked));
            for host in blocked {
                runs += 1;
                cluster.faults.inject(&mut cluster.world, Fault::Pause(host), length);
            }
        }
        assert_eq!(runs, 3, "{length:?}");
        cluster.finish(2)?;
    }
    Ok(())
}

pub(crate) fn lone_host_is_back_within_a_second_of_its_restart() -> Result<(), Violation> {
    let mut cluster = Cluster::start(1, BTreeSet::new())?;
    cluster.inject(Fault::Crash(Host(0)));
    cluster.world.run_for(SECOND / 10)?;
    cluster.heal();
    let gap = cluster.time_to_write(Host(0))?;
    assert!(gap < SECOND, "{gap:?}");
    cluster.finish(1)
}

pub(crate) fn host_with_a_whole_lease_keeps_it_after_a_kill() -> Result<(), Violation> {
    let mut cluster = Cluster::start(3, (0..3).map(Host).collect())?;
    let (owner, other) = cluster.owner_and_other();
    cluster.inject(Fault::Crash(owner));
    let gap = cluster.time_to_write(other)?;
    // It has renewed its lease of 10 s at most 2 s before.
    assert!(gap > 7 * SECOND, "{gap:?}");
    cluster.finish(0)
}

pub(crate) fn reader_of_large_pages_goes_on_after_a_kill() -> Result<(), Violation> {
    const WRITES: usize = 400;
    let mut cluster = Cluster::start(2, BTreeSet::new())?;
    let (owner, other) = cluster.owner_and_other();
    let shared = cluster.shared.clone();
    cluster.world.spawn(other, |app| async move {
        let _operation = app.ledger.begin(app.host, "a reader");
        for _ in 0..WRITES {
            assert_eq!(write(&app, &shared, 0, 5 * SECOND).await, Ok(true));
        }
        let mut events = tallies(&app).events(0, 0);
        for number in 1..=WRITES {
            let event = events.next().await.expect("an item").expect("an event");
            assert_eq!(event.number(), number as u64);
            shared.history(0).show(number, event.decode().expect("an entry"));
        }
    });
    let large_pages = cluster.shared.database.large_pages.clone();
    while large_pages.load(Relaxed) == 0 && now() < 120 * SECOND {
        cluster.world.run_for(Duration::from_millis(1))?;
    }
    cluster.inject(Fault::Crash(owner));
    cluster.world.run_until(60 * SECOND, |world| world.ledger.all_finished())?;
    assert!(large_pages.load(Relaxed) > 1, "the next owner has read no large page");
    cluster.finish(1)
}
