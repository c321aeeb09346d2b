//! Idle states, and the limits on them.

use std::sync::atomic::{AtomicBool, Ordering::SeqCst};
use std::sync::{Arc, Mutex};
use std::thread::{self, ThreadId};

use beamline::term::Binary;
use beamline_entities::status::hosts_on;
use serde::{Deserializer, Serializer};

use super::*;
use crate::common::lock;

#[derive(Default)]
struct Cache(u64);

#[beamline::entity(kind = "cache", ephemeral)]
impl Cache {
    pub async fn hit(&mut self) -> u64 {
        self.0 += 1;
        self.0
    }
}

#[tokio::test(start_paused = true)]
async fn forgetting_is_a_choice_and_no_loss() -> Outcome {
    let metrics = Metrics::new();
    let mut cluster = Cluster::new();
    let node = cluster.add_node(1).await;
    let cache = node.host::<Cache>().shards(SHARDS).start().await?.get("a");
    let carts = node.host::<Cart>().shards(SHARDS).idle_timeout(20 * MINUTE).start().await?;
    cache.hit().await?;
    add(&carts, [1], 3).await;
    sleep(19 * MINUTE).await;
    assert_eq!(cache.hit().await?, 1);
    assert_eq!(add(&carts, [1], 0).await, [3]);
    sleep(21 * MINUTE).await;
    assert_eq!(add(&carts, [1], 0).await, [0]);
    cache.hit().await?;
    cluster.drain(1).await;
    metrics.assert_no_loss();
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn scanner_pushes_out_no_state() -> Outcome {
    let metrics = Metrics::new();
    let mut cluster = Cluster::new();
    let carts = cluster.add_node(1).await.host::<Cart>().shards(SHARDS).max_entities(10).start().await?;
    add(&carts, 0..10, 3).await;
    for id in 100..400 {
        add(&carts, [id], 0).await;
        sleep(SECOND / 50).await;
    }
    sleep(10 * MINUTE).await;
    assert_eq!(add(&carts, 0..10, 0).await, [3; 10]);
    metrics.assert_no_loss();
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn heavy_burst_of_new_or_returning_entities_rests_early() -> Outcome {
    let mut cluster = Cluster::new();
    let carts = cluster.add_node(1).await.host::<Cart>().shards(SHARDS).max_entities(100_000).start().await?;
    add(&carts, 0..50_100, 3).await;
    sleep(SECOND).await;
    let node = &cluster.nodes[&1];
    let running = async || hosts_on(node, node.name(), SECOND).await.unwrap()[0].entities;
    assert_eq!(running().await, 50_000);
    assert_eq!(add(&carts, 0..100, 0).await, [3; 100]);
    sleep(SECOND).await;
    assert_eq!(running().await, 50_100);
    sleep(10 * MINUTE).await;
    assert_eq!(running().await, 0);
    assert_eq!(add(&carts, 0..50_100, 0).await, vec![3; 50_100]);
    sleep(SECOND).await;
    assert_eq!(running().await, 50_000);
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn heavy_new_entities_keep_running_until_saved_states_need_their_memory() -> Outcome {
    let mut cluster = Cluster::new();
    let carts = cluster.add_node(1).await.host::<Cart>().shards(SHARDS).max_entities(340_000).start().await?;
    let node = &cluster.nodes[&1];
    let running = async || hosts_on(node, node.name(), SECOND).await.unwrap()[0].entities;
    add(&carts, 0..51_000, 3).await;
    sleep(SECOND).await;
    assert_eq!(running().await, 51_000);
    for ids in [51_000..57_000, 57_000..58_000] {
        add(&carts, ids, 3).await;
        sleep(SECOND).await;
    }
    assert_eq!(running().await, 50_000);
    assert_eq!(add(&carts, 0..100, 0).await, [3; 100]);
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn inherited_default_states_are_forgotten_too() -> Outcome {
    let mut cluster = Cluster::new();
    let first = add_carts(&mut cluster, 1).await;
    add(&first, 0..20, 0).await;
    add_carts(&mut cluster, 2).await;
    cluster.drain(1).await;
    sleep(10 * MINUTE).await;
    // The last host would report the loss of any state.
    cluster.drain(2).await;
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn inherited_default_states_push_out_no_state() -> Outcome {
    let metrics = Metrics::new();
    let mut cluster = Cluster::new();
    let first = add_carts(&mut cluster, 1).await;
    add(&first, 0..20, 3).await;
    add(&first, 100..300, 0).await;
    let second = cluster.add_node(2).await.host::<Cart>().shards(SHARDS).max_entities(20).start().await?;
    cluster.drain(1).await;
    sleep(10 * MINUTE).await;
    metrics.assert_no_loss();
    assert_eq!(add(&second, 0..20, 0).await, [3; 20]);
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn longest_idle_states_go_first_at_max_entities() -> Outcome {
    for idle_timeout in [None, Some(Duration::MAX)] {
        let metrics = Metrics::new();
        let mut cluster = Cluster::new();
        let builder = cluster.add_node(1).await.host::<Cart>().shards(SHARDS).max_entities(10);
        let carts =
            if let Some(timeout) = idle_timeout { builder.idle_timeout(timeout) } else { builder }.start().await?;
        for id in 0..15 {
            add(&carts, [id], 3).await;
            sleep(SECOND).await;
        }
        assert_eq!(metrics.losses(), ["evicted 5"]);
        assert!(cluster.log().contains("has reached `max_entities`"));
        assert_eq!(add(&carts, 0..15, 0).await, [[0; 5], [3; 5], [3; 5]].concat());
    }
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn rolling_restart_can_exceed_max_entities_for_a_while() -> Outcome {
    let metrics = Metrics::new();
    let mut cluster = Cluster::new();
    cluster.add_node(1).await.host::<Cart>().shards(SHARDS).max_entities(80).start().await?;
    let second = cluster.add_node(2).await.host::<Cart>().shards(SHARDS).max_entities(80).start().await?;
    sleep(10 * SECOND).await;
    add(&second, 0..100, 3).await;
    sleep(10 * MINUTE).await;
    cluster.drain(1).await;
    sleep(MINUTE).await;
    cluster.add_node(3).await.host::<Cart>().shards(SHARDS).max_entities(80).start().await?;
    sleep(10 * MINUTE).await;
    metrics.assert_no_loss();
    cluster.drain(2).await;
    sleep(6 * MINUTE).await;
    assert_eq!(metrics.losses(), ["evicted 20"]);
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn server_that_hands_over_reports_its_eviction() {
    use crate::common::{Command, call};

    let metrics = Metrics::new();
    let mut cluster = Cluster::new();
    let lists = cluster.add_with(1, |builder| builder.max_entities(2)).await;
    for id in ["a", "b", "c"] {
        call(&lists, id, Command::Push(1)).await.unwrap();
        sleep(SECOND).await;
    }
    assert_eq!(metrics.losses(), ["evicted 1"]);
}

#[derive(Default, Deserialize, Serialize)]
struct Auction {
    is_over: bool,
}

#[beamline::entity(kind = "auction")]
impl Auction {
    #[on_start]
    async fn resume(&mut self, cx: &mut beamline::Context<Self>) {
        if self.is_over {
            cx.stop();
        }
    }

    pub async fn end(&mut self) -> bool {
        std::mem::replace(&mut self.is_over, true)
    }
}

#[tokio::test(start_paused = true)]
async fn stop_in_on_start_discards_the_saved_state() -> Outcome {
    let metrics = Metrics::new();
    let mut cluster = Cluster::new();
    let auctions = cluster.add_node(1).await.host::<Auction>().shards(SHARDS).start().await?;
    assert!(!auctions.get("a").end().await?);
    sleep(10 * MINUTE).await;
    assert!(!auctions.get("a").end().await?);
    metrics.assert_no_loss();
    Ok(())
}

#[derive(Default, Deserialize, Serialize)]
struct Order {
    is_placed: bool,
}

/// Its starts fail for a placed order while the flag is set.
#[beamline::entity(kind = "order", shared = Arc<AtomicBool>)]
impl Order {
    #[on_start]
    async fn resume(&mut self, cx: &mut beamline::Context<Self>) -> Outcome {
        if self.is_placed && cx.shared().load(SeqCst) {
            assert_ne!(cx.id(), "panics");
            return Err("the warehouse is down".into());
        }
        Ok(())
    }

    pub async fn place(&mut self) -> bool {
        std::mem::replace(&mut self.is_placed, true)
    }
}

#[tokio::test(start_paused = true)]
async fn state_outlasts_errors_in_on_start_but_not_five_minutes_of_panics() -> Outcome {
    let metrics = Metrics::new();
    let mut cluster = Cluster::new();
    let is_broken = Arc::new(AtomicBool::new(true));
    let orders = cluster.add_node(1).await.host_with::<Order>(Arc::clone(&is_broken)).shards(SHARDS).start().await?;
    for id in ["panics", "fails"] {
        orders.get(id).place().await?;
    }
    sleep(10 * MINUTE).await;
    for _ in 0..3 {
        for id in ["panics", "fails"] {
            orders.get(id).place().await.expect_err("it cannot start");
        }
        sleep(2 * MINUTE).await;
    }
    metrics.assert_no_loss();
    assert!(!orders.get("panics").place().await?);
    orders.get("fails").place().await.expect_err("it cannot start");
    assert_eq!(metrics.losses(), ["start_failed 1"]);
    is_broken.store(false, SeqCst);
    sleep(MINUTE).await;
    assert!(orders.get("fails").place().await?);
    Ok(())
}

#[derive(Default, Deserialize, Serialize)]
struct File(Option<Binary>);

#[beamline::entity(kind = "file", id = u64, shared = Binary)]
impl File {
    pub async fn fill(&mut self, cx: &mut beamline::Context<Self>) -> bool {
        self.0.replace(cx.shared().clone()).is_some()
    }
}

#[tokio::test(start_paused = true)]
async fn budget_limits_idle_states_that_never_expire() -> Outcome {
    let metrics = Metrics::new();
    let mut cluster = Cluster::new();
    let files = cluster.add_node(1).await.host_with::<File>(vec![7; 50 << 20].into()).shards(SHARDS).start().await?;
    for id in 0..11 {
        files.get(id).fill().await?;
        sleep(SECOND).await;
    }
    sleep(6 * MINUTE).await;
    assert_eq!(metrics.losses(), ["evicted 1"]);
    assert!(!files.get(0).fill().await?);
    assert!(files.get(1).fill().await?);
    Ok(())
}

#[derive(Default, Deserialize, Serialize)]
struct Gauge {
    #[serde(serialize_with = "only_finite")]
    mean: f64,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    samples: Vec<u8>,
}

fn only_finite<S: Serializer>(number: &f64, output: S) -> Result<S::Ok, S::Error> {
    if number.is_finite() { output.serialize_f64(*number) } else { Err(serde::ser::Error::custom("not finite")) }
}

#[beamline::entity(kind = "gauge")]
impl Gauge {
    pub async fn divide(&mut self, by: f64) -> String {
        self.mean = (self.mean + 1.0) / by;
        self.mean.to_string()
    }
}

#[tokio::test(start_paused = true)]
async fn state_that_cannot_be_saved_keeps_running() -> Outcome {
    let metrics = Metrics::new();
    let mut cluster = Cluster::new();
    let gauges = cluster.add_node(1).await.host::<Gauge>().shards(SHARDS).start().await?;
    assert_eq!(gauges.get("cannot be encoded").divide(0.0).await?, "inf");
    assert_eq!(gauges.get("cannot be read").divide(1.0).await?, "1");
    sleep(60 * MINUTE).await;
    assert_eq!(gauges.get("cannot be encoded").divide(1.0).await?, "inf");
    assert_eq!(gauges.get("cannot be read").divide(1.0).await?, "2");
    assert_eq!(cluster.log().matches("an idle entity keeps running").count(), 1);
    metrics.assert_no_loss();
    Ok(())
}

/// The threads that have encoded or decoded an index to its end.
static THREADS: Mutex<Vec<ThreadId>> = Mutex::new(Vec::new());

#[derive(Default)]
struct Index(Vec<u64>);

impl Serialize for Index {
    fn serialize<S: Serializer>(&self, output: S) -> Result<S::Ok, S::Error> {
        let result = self.0.serialize(output)?;
        lock(&THREADS).extend((!self.0.is_empty()).then(|| thread::current().id()));
        Ok(result)
    }
}

impl<'de> Deserialize<'de> for Index {
    fn deserialize<D: Deserializer<'de>>(input: D) -> Result<Index, D::Error> {
        lock(&THREADS).push(thread::current().id());
        Vec::deserialize(input).map(Index)
    }
}

#[beamline::entity(kind = "index")]
impl Index {
    pub async fn grow(&mut self, count: u64) -> usize {
        self.0.extend(0..count);
        self.0.len()
    }
}

#[tokio::test(start_paused = true)]
async fn large_state_moves_without_holding_a_worker() -> Outcome {
    let mut cluster = Cluster::new();
    cluster.add_node(1).await.host::<Index>().shards(SHARDS).start().await?.get("a").grow(50_000).await?;
    let second = cluster.add_node(2).await.host::<Index>().shards(SHARDS).start().await?;
    cluster.drain(1).await;
    assert_eq!(second.get("a").grow(0).await?, 50_000);
    assert!(lock(&THREADS).len() >= 2);
    assert!(!lock(&THREADS).contains(&thread::current().id()));
    Ok(())
}
