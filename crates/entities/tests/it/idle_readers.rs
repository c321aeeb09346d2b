//! An idle reader of events costs next to nothing, and still gets the next event at once, whatever has happened in between.

use beamline::prelude::*;
use beamline::stored::{EventStream, Store};
use beamline::term::{Atom, term};
use beamline::{Context, EntitySet};
use beamline_stored::internal::{Memory, custom_store};
use futures_util::FutureExt;
use futures_util::future::join_all;
use serde::{Deserialize, Serialize};
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep, timeout};

use crate::common::{Cluster, SECOND, eventually};

/// Enough for an entity in each shard.
const READERS: u8 = 22;

#[derive(Default, Deserialize, Serialize)]
struct Bell;

#[beamline::entity(kind = "bell", id = u8, stored)]
impl Bell {
    pub async fn ring(&mut self, cx: &mut Context<Self>) {
        cx.emit(1);
    }
}

type Bells = EntitySet<BellClient>;

async fn add_host(cluster: &mut Cluster, number: u8, store: &Memory) -> Bells {
    add_host_for(1000, cluster, number, store).await
}

async fn add_host_for(max_entities: usize, cluster: &mut Cluster, number: u8, store: &Memory) -> Bells {
    let store = custom_store(store.clone(), cluster.leases(number));
    cluster
        .add_node(number)
        .await
        .host::<Bell>()
        .store(store)
        .max_entities(max_entities)
        .with_shards(8)
        .start()
        .await
        .unwrap()
}

async fn add_client(cluster: &mut Cluster) -> Bells {
    cluster.add_node(0).await.entity_set().unwrap()
}

/// Returns when the stream's next event has arrived.
fn follow(mut events: EventStream) -> JoinHandle<Instant> {
    tokio::spawn(async move {
        events.next().await.unwrap().unwrap();
        Instant::now()
    })
}

async fn follow_all(bells: &Bells) -> Vec<JoinHandle<Instant>> {
    let readers = Vec::from_iter((0..READERS).map(|id| follow(bells.events(id, 0))));
    sleep(10 * SECOND).await;
    readers
}

async fn assert_prompt(bells: &Bells, readers: Vec<JoinHandle<Instant>>, fault: &str) {
    let mut rings = Vec::new();
    for id in 0..READERS {
        let ring = bells.get(id).ring().idempotency_key(1);
        rings.push(tokio::spawn(async move { ring.await.map(|()| Instant::now()) }));
    }
    for (ring, reader) in rings.into_iter().zip(readers) {
        let committed = ring.await.unwrap().unwrap();
        let delay = reader.await.unwrap().saturating_duration_since(committed);
        assert!(delay <= SECOND, "{delay:?} after {fault}");
    }
}

#[tokio::test(start_paused = true)]
async fn idle_reader_sends_next_to_nothing_and_never_times_out() {
    let mut cluster = Cluster::new();
    add_host(&mut cluster, 1, &Memory::default()).await;
    let bells = add_client(&mut cluster).await;
    assert_cheap(&cluster, &bells, 250).await;
}

#[tokio::test(start_paused = true)]
async fn idle_readers_stay_cheap_if_their_entities_do_not_fit_into_memory() {
    let mut cluster = Cluster::slow();
    add_host_for(3, &mut cluster, 1, &Memory::default()).await;
    let bells = add_client(&mut cluster).await;
    assert_cheap(&cluster, &bells, 250).await;
}

#[tokio::test(start_paused = true)]
async fn idle_reader_stays_cheap_next_to_a_frozen_host_that_has_lost_its_shards() {
    let mut cluster = Cluster::slow();
    let store = Memory::default();
    for number in 1..=3 {
        add_host(&mut cluster, number, &store).await;
    }
    let bells = add_client(&mut cluster).await;
    let owns = || (0..READERS).any(|id| bells.owner(id).is_none_or(|owner| owner.alive() == "n3"));
    sleep(5 * SECOND).await;
    assert!(owns());
    cluster.freeze_host(3);
    eventually("its shards have moved", || !owns()).await;
    assert_cheap(&cluster, &bells, 10).await;
    assert!(cluster.nodes[&0].is_connected(cluster.nodes[&3].name()));
}

/// A request in each second would take well over 100 bytes.
async fn assert_cheap(cluster: &Cluster, bells: &Bells, seconds: u32) {
    let traffic = async || {
        let client = &cluster.nodes[&0];
        let io = || client.call::<((Atom, u64), (Atom, u64))>(client.name(), ("erlang", "statistics"), (term!(:io),));
        let bytes = async || io().await.map(|(input, output)| input.1 + output.1).unwrap();
        let before = bytes().await;
        sleep(seconds * SECOND).await;
        bytes().await - before
    };
    let without = traffic().await;
    let readers = follow_all(bells).await;
    let each = traffic().await.saturating_sub(without) / u64::from(READERS);
    assert!(each < 10 * u64::from(seconds), "{each} bytes");
    assert_prompt(bells, readers, "a quiet time").await;
}

#[tokio::test(start_paused = true)]
async fn idle_readers_follow_their_entities_to_other_hosts() {
    follow_to_other_hosts(1000).await;
}

#[tokio::test(start_paused = true)]
async fn idle_readers_follow_entities_that_are_not_in_memory() {
    follow_to_other_hosts(2).await;
}

async fn follow_to_other_hosts(max_entities: usize) {
    for fault in ["a crash", "a freeze", "a drain", "a new host", "a crash and a freeze"] {
        let mut cluster = Cluster::slow();
        let store = Memory::default();
        for number in 1..=3 {
            add_host_for(max_entities, &mut cluster, number, &store).await;
        }
        let bells = add_client(&mut cluster).await;
        let owns = |name: &str| (0..READERS).any(|id| bells.owner(id).is_some_and(|owner| owner.alive() == name));
        eventually("both victims have entities", || owns("n2") && owns("n3")).await;
        let readers = follow_all(&bells).await;
        if fault.contains("crash") {
            cluster.crash(3).await;
        }
        if fault.contains("freeze") {
            cluster.freeze_host(2);
        }
        if fault.contains("drain") {
            cluster.drain(2).await;
        }
        if fault.contains("new") {
            add_host(&mut cluster, 4, &store).await;
            eventually("it has entities", || owns("n4")).await;
        }
        assert_prompt(&bells, readers, fault).await;
    }
}

#[tokio::test(start_paused = true)]
async fn new_streams_that_nobody_polls_again_hold_up_no_other_reader() {
    let mut cluster = Cluster::new();
    add_host(&mut cluster, 1, &Memory::default()).await;
    let bells = add_client(&mut cluster).await;
    let mut set_aside = Vec::from_iter((0..READERS).map(|id| bells.events(id, 0)));
    for events in &mut set_aside {
        assert!(events.next().now_or_never().is_none());
    }
    let readers = follow_all(&bells).await;
    timeout(60 * SECOND, assert_prompt(&bells, readers, "one poll of other streams")).await.unwrap();
    for events in &mut set_aside {
        assert_eq!(events.next().await.unwrap().unwrap().number(), 1);
    }
}

#[tokio::test(start_paused = true)]
async fn streams_that_are_set_aside_during_a_failover_hold_up_no_other_reader() {
    let mut cluster = Cluster::new();
    let store = Memory::default();
    add_host(&mut cluster, 1, &store).await;
    let bells = add_client(&mut cluster).await;
    let mut set_aside = Vec::from_iter((0..READERS).map(|id| bells.events(id, 0)));
    let mut poll_for =
        async |time| timeout(time, join_all(set_aside.iter_mut().map(EventStream::next))).await.unwrap_err();
    let mut others = Vec::from_iter((0..READERS).map(|id| bells.events(id, 0)));
    let _ =
        tokio::join!(poll_for(10 * SECOND), timeout(10 * SECOND, join_all(others.iter_mut().map(EventStream::next))));
    cluster.drain(1).await;
    // These are the first to wait for a host.
    poll_for(SECOND).await;
    let readers = Vec::from_iter(others.into_iter().map(follow));
    sleep(SECOND).await;
    add_host(&mut cluster, 2, &store).await;
    assert_prompt(&bells, readers, "a pause of other streams").await;
    for events in &mut set_aside {
        assert_eq!(events.next().await.unwrap().unwrap().number(), 1);
    }
}

#[tokio::test(start_paused = true)]
async fn only_a_caller_that_asks_gets_a_long_wait() {
    for (idle_timeout, long_wait) in [(300, 119), (20, 9), (1, 1)] {
        let mut cluster = Cluster::new();
        let node = cluster.add_node(1).await;
        let bells =
            node.host::<Bell>().store(Store::memory()).idle_timeout(idle_timeout * SECOND).start().await.unwrap();
        bells.get(0).ring().await.unwrap();
        let bell = node.entity_client::<()>("bell").unwrap().get(0);
        let ask = || bell.call_server::<Term>(term!({:beamline_stored_v1, {:events, "1", :json}}));
        for (call, wait) in [(ask().timeout(600 * SECOND), 1), (ask().long_poll(), long_wait)] {
            let started = Instant::now();
            assert_eq!(call.await.unwrap(), term!({:ok, []}));
            assert!((wait * SECOND..=(wait + 1) * SECOND).contains(&started.elapsed()), "{:?}", started.elapsed());
        }
    }
}

#[tokio::test(start_paused = true)]
async fn idle_readers_delay_no_drain() {
    let mut cluster = Cluster::new();
    add_host(&mut cluster, 1, &Memory::default()).await;
    let bells = add_client(&mut cluster).await;
    let mut events = bells.events(0, 0);
    tokio::spawn(async move { events.next().await });
    let request = term!({:beamline_stored_v1, {:events, "0", :terms}});
    let service = cluster.add_node(2).await.service("bell");
    let forwarded = tokio::spawn(service.call::<Term>("beamline_poll", ("0", request)).timeout(150 * SECOND));
    sleep(5 * SECOND).await;
    assert!(!forwarded.is_finished());
    for number in [0, 1] {
        let started = Instant::now();
        cluster.drain(number).await;
        assert!(started.elapsed() < SECOND, "{:?} for node {number}", started.elapsed());
    }
    assert_eq!(forwarded.await.unwrap().unwrap(), term!(nil));
}
