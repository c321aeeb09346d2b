//! Shards that change their owner, without a lease store.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

use beamline::cluster::{Reports, Running, StartFailure, Topology};
use beamline::prelude::*;
use beamline::term::Binary;
use beamline_entities::status::hosts_on;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use tokio::task::JoinSet;
use tokio::time::sleep;

use crate::common::{
    Cluster, Command, Event, Lists, SECOND, assert_filled, assert_start_failed, call, eventually, fill, id_on, ids,
    owner, settled,
};

/// Sends bursts of numbered calls and casts without waiting in between, and checks that each entity has them in order.
fn start_load(lists: &Lists, is_done: &Arc<AtomicBool>) -> JoinSet<()> {
    let mut load = JoinSet::new();
    let mut seeds = StdRng::seed_from_u64(test_support::seed());
    for id in ids().take(20) {
        let list = lists.get(id);
        let mut random = StdRng::from_rng(&mut seeds);
        let is_done = Arc::clone(is_done);
        load.spawn(async move {
            let push = |number| list.call_server::<Vec<u64>>(Command::Push(number));
            let mut next = 0;
            while !is_done.load(Relaxed) {
                let late = async {
                    sleep(Duration::from_millis(random.random_range(0..60))).await;
                    push(next + 3).await
                };
                let slow = list.call_server::<Vec<u64>>(Command::Sleep(50));
                let replies = tokio::join!(biased; slow, push(next), list.cast(next + 1), push(next + 2), late);
                next += 4;
                assert_eq!(replies.4.unwrap(), Vec::from_iter(0..next));
                replies.0.and(replies.1).and(replies.2).and(replies.3).unwrap();
                sleep(Duration::from_millis(100)).await;
            }
        });
    }
    load
}

pub(crate) async fn restart_and_grow_under_load(add: impl AsyncFn(&mut Cluster, u8) -> Lists) {
    let mut cluster = Cluster::new();
    let lists = cluster.add_client(0).await;
    for number in 1..=2 {
        add(&mut cluster, number).await;
    }
    settled(&lists, &[1, 2]).await;
    let is_done = Arc::new(AtomicBool::new(false));
    let load = start_load(&lists, &is_done);
    for number in 1..=2 {
        cluster.drain(number).await;
        add(&mut cluster, number).await;
        settled(&lists, &[1, 2]).await;
    }
    for number in 3..=4 {
        add(&mut cluster, number).await;
    }
    settled(&lists, &[1, 2, 3, 4]).await;
    is_done.store(true, Relaxed);
    load.join_all().await;
    cluster.journal.assert_exclusive();
    assert!(cluster.journal.reasons("list0").iter().all(|reason| reason == "{:shutdown, :moved}"));
    for number in 1..=4 {
        let status = hosts_on(&cluster.nodes[&0], cluster.nodes[&number].name(), SECOND).await.unwrap();
        assert_eq!((status[0].shards, status[0].moving), (3, 0));
    }
}

#[tokio::test(start_paused = true)]
async fn requests_stay_in_order_through_a_rolling_restart_and_growth() {
    restart_and_grow_under_load(Cluster::add).await;
}

#[tokio::test(start_paused = true)]
async fn large_states_move_in_pages_even_if_nobody_calls_in_between() {
    let mut cluster = Cluster::new();
    let lists = cluster.add_client(0).await;
    cluster.add_with(1, |builder| builder.shards(1)).await;
    for id in ids().take(5) {
        call(&lists, &id, Command::Pad(Binary::from(vec![0; 700_000]))).await.unwrap();
    }
    for number in 2..=3 {
        let successor = cluster.add_with(number, |builder| builder.shards(1)).await;
        eventually("the successor has joined", || successor.is_ready()).await;
        cluster.drain(number - 1).await;
    }
    for id in ids().take(5) {
        assert_eq!(call(&lists, &id, Command::Pad(Binary::from(vec![]))).await.unwrap(), [0, 700_000]);
    }
}

#[tokio::test(start_paused = true)]
async fn state_survives_a_successor_that_cannot_start() {
    let mut cluster = Cluster::new();
    let lists = cluster.add_client(0).await;
    cluster.add(1).await;
    call(&lists, "picky", Command::Push(1)).await.unwrap();
    cluster.add(2).await;
    settled(&lists, &[1, 2]).await;
    cluster.drain(1).await;
    assert_start_failed(&call(&lists, "picky", Command::Get).await.unwrap_err());
    cluster.add(3).await;
    settled(&lists, &[2, 3]).await;
    cluster.drain(2).await;
    assert_eq!(call(&lists, "picky", Command::Get).await.unwrap(), [1]);
}

#[tokio::test(start_paused = true)]
async fn expired_state_counts_as_lost_only_if_its_entity_could_not_start() {
    let mut cluster = Cluster::new();
    let lists = cluster.add_client(0).await;
    cluster.add(1).await;
    for id in ["picky", "idle"] {
        call(&lists, id, Command::Push(1)).await.unwrap();
    }
    cluster.add_with(2, |builder| builder.idle_timeout(60 * SECOND)).await;
    settled(&lists, &[1, 2]).await;
    cluster.drain(1).await;
    assert_start_failed(&call(&lists, "picky", Command::Get).await.unwrap_err());
    sleep(90 * SECOND).await;
    assert!(call(&lists, "idle", Command::Get).await.unwrap().is_empty());
    assert_eq!(cluster.log().matches("lost 1 entity state, because the entity could not start").count(), 1);
}

#[tokio::test(start_paused = true)]
async fn crash_moves_only_the_shards_of_that_node() {
    let mut cluster = Cluster::new();
    let lists = cluster.add(1).await;
    cluster.add(2).await;
    cluster.add(3).await;
    settled(&lists, &[1, 2, 3]).await;
    let before: Vec<Option<u8>> = ids().map(|id| owner(&lists, &id)).collect();
    cluster.nodes[&3].clone().stop().await;
    settled(&lists, &[1, 2]).await;
    for (id, before) in ids().zip(before).filter(|(_, before)| *before != Some(3)) {
        assert_eq!(owner(&lists, &id), before);
    }
}

#[tokio::test(start_paused = true)]
async fn each_side_of_a_partition_runs_a_copy_and_the_older_one_survives() {
    let mut cluster = Cluster::new();
    let one = cluster.add(1).await;
    let two = cluster.add(2).await;
    settled(&one, &[1, 2]).await;
    let id = id_on(&one, 1, "list");
    call(&one, &id, Command::Push(1)).await.unwrap();

    cluster.partition(&[2]);
    settled(&two, &[2]).await;
    assert_eq!(call(&one, &id, Command::Push(2)).await.unwrap(), [1, 2]);
    assert_eq!(call(&two, &id, Command::Push(3)).await.unwrap(), [3]);

    cluster.heal().await;
    settled(&two, &[1, 2]).await;
    assert_eq!(call(&two, &id, Command::Get).await.unwrap(), [1, 2]);
    assert_eq!(cluster.journal.of(&id)[2], Event::Terminated { node: 2, reason: "{:shutdown, :conflict}".into() });
    assert!(cluster.log().contains("6 shards ran both here and on n1@memory"));
}

#[tokio::test(start_paused = true)]
async fn node_with_another_number_of_shards_hosts_only_once_the_others_are_gone() {
    let mut cluster = Cluster::new();
    let old = cluster.add(1).await;
    call(&old, "a", Command::Push(1)).await.unwrap();
    let new = cluster.add_with(2, |builder| builder.shards(7)).await;
    sleep(10 * SECOND).await;
    assert!(cluster.log().contains("because it has 7 shards without a lease store and n1@memory has 12 shards"));
    assert!(new.is_ready(), "a rolling change must get past its readiness probe");
    settled(&new, &[1]).await;
    assert_eq!(call(&new, "a", Command::Get).await.unwrap(), [1]);

    cluster.drain_with_loss(1).await;
    assert_eq!(call(&new, "a", Command::Push(2)).await.unwrap(), [2]);
    cluster.journal.assert_exclusive();
}

#[tokio::test(start_paused = true)]
async fn short_interruption_during_a_join_runs_nothing_twice() {
    let mut cluster = Cluster::new();
    let one = cluster.add(1).await;
    let two = cluster.add(2).await;
    fill(&one).await;
    cluster.add(3).await;
    sleep(Duration::from_millis(25)).await;
    cluster.partition(&[2]);
    sleep(SECOND / 10).await;
    tokio::join!(assert_filled(&two), async {
        sleep(2 * SECOND).await;
        cluster.heal().await;
    });
    settled(&one, &[1, 2, 3]).await;
    assert_filled(&one).await;
    cluster.journal.assert_exclusive();
}

#[tokio::test(start_paused = true)]
async fn join_waits_for_a_backlog_and_lets_the_other_entities_work() {
    let mut cluster = Cluster::new();
    let lists = cluster.add_with(1, |builder| builder.shards(2)).await;
    fill(&lists).await;
    let slow = ["slow1", "slow2", "slow3", "slow4", "slow5"];
    for id in slow.repeat(30) {
        lists.get(id).cast(1).await.unwrap();
    }
    cluster.add_with(2, |builder| builder.shards(2)).await;
    sleep(SECOND).await;
    assert_filled(&lists).await;
    settled(&lists, &[1, 2]).await;
    for id in slow {
        assert_eq!(call(&lists, id, Command::Get).await.unwrap(), [1; 30]);
    }
}

#[tokio::test(start_paused = true)]
async fn node_that_keeps_crashing_gets_no_shards_until_it_stays_up() {
    let mut cluster = Cluster::new();
    let lists = cluster.add(1).await;
    cluster.add(2).await;
    settled(&lists, &[1, 2]).await;
    for _ in 0..3 {
        cluster.crash(2).await;
        let restarted = cluster.add(2).await;
        sleep(5 * SECOND).await;
        assert!(ids().all(|id| owner(&lists, &id) == Some(1)));
        assert!(restarted.is_ready());
    }
    settled(&lists, &[1, 2]).await;
}

/// A strategy that takes 10 s to find no nodes.
#[derive(Debug)]
struct SlowDirectory;

impl beamline::cluster::Strategy for SlowDirectory {
    fn name(&self) -> &str {
        "slow"
    }

    fn start(&self, reports: Reports) -> Result<Running, StartFailure> {
        Ok(Box::pin(async move {
            reports.failed("no answer yet").await;
            sleep(10 * SECOND).await;
            reports.recovered().await;
            std::future::pending().await
        }))
    }
}

#[tokio::test(start_paused = true)]
async fn host_claims_nothing_until_discovery_has_answered() {
    let mut cluster = Cluster::new();
    let lists = cluster.add(1).await;
    let topologies = [Topology::new("slow", SlowDirectory)].into_iter().collect();
    let _discovery = beamline::cluster::Cluster::builder(&cluster.nodes[&1], topologies).start().await.unwrap();
    let wait = eventually("the host is up", || lists.is_ready() || owner(&lists, "a").is_some()).await;
    assert_eq!(wait.as_secs(), 11);
}
