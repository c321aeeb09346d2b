//! What an `#[entity]` keeps when it is idle and when it moves.

mod exact;
mod idle;
mod releases;
mod renames;
mod timers;

use beamline::prelude::*;
use beamline::{EntitySet, Outcome};
use metrics::LocalRecorderGuard;
use metrics_util::debugging::{DebugValue, DebuggingRecorder};
use serde::{Deserialize, Serialize};
use tokio::time::sleep;

use crate::common::{Cluster, SECOND, SHARDS};

const MINUTE: Duration = Duration::from_secs(60);

#[derive(Default, Deserialize, Serialize)]
struct Cart {
    euros: u64,
}

#[beamline::entity(kind = "cart", id = u64)]
impl Cart {
    pub async fn add(&mut self, euros: u64) -> u64 {
        self.euros += euros;
        self.euros
    }
}

async fn add_carts(cluster: &mut Cluster, number: u8) -> EntitySet<CartClient> {
    cluster.add_node(number).await.host::<Cart>().shards(SHARDS).start().await.unwrap()
}

/// Adds to the carts with these ids, and returns their totals.
async fn add(carts: &EntitySet<CartClient>, ids: impl IntoIterator<Item = u64>, euros: u64) -> Vec<u64> {
    let mut totals = Vec::new();
    for id in ids {
        totals.push(carts.get(id).add(euros).await.unwrap());
    }
    totals
}

/// The metrics of all nodes in a test.
struct Metrics {
    recorder: &'static DebuggingRecorder,
    _guard: LocalRecorderGuard<'static>,
}

impl Metrics {
    fn new() -> Metrics {
        let recorder = &*Box::leak(Box::new(DebuggingRecorder::new()));
        Metrics { recorder, _guard: metrics::set_default_local_recorder(recorder) }
    }

    /// Returns the losses since the last call, each as its reason and its count.
    fn losses(&self) -> Vec<String> {
        let mut counts = std::collections::BTreeMap::<String, u64>::new();
        for (key, _, _, value) in self.recorder.snapshotter().snapshot().into_vec() {
            if let ("beamline_entity_losses_total", DebugValue::Counter(count @ 1..)) = (key.key().name(), value) {
                *counts.entry(key.key().labels().last().unwrap().value().to_owned()).or_default() += count;
            }
        }
        counts.iter().map(|(reason, count)| format!("{reason} {count}")).collect()
    }

    #[track_caller]
    fn assert_no_loss(&self) {
        assert_eq!(self.losses(), [""; 0]);
    }
}

#[tokio::test(start_paused = true)]
async fn running_and_idle_states_move_without_a_setting() -> Outcome {
    let metrics = Metrics::new();
    let mut cluster = Cluster::new();
    let first = add_carts(&mut cluster, 1).await;
    add(&first, 0..20, 3).await;
    sleep(10 * MINUTE).await;
    add(&first, 20..40, 3).await;
    let second = add_carts(&mut cluster, 2).await;
    sleep(10 * SECOND).await;
    cluster.drain(1).await;
    sleep(60 * MINUTE).await;
    assert_eq!(add(&second, 0..40, 0).await, [3; 40]);
    metrics.assert_no_loss();
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn kind_with_leases_keeps_its_states_only_if_it_asks_to() -> Outcome {
    for (hands_over, expected) in [(false, 0), (true, 3)] {
        let mut cluster = Cluster::new();
        let mut hosts = Vec::new();
        for number in [1, 2] {
            let builder = cluster.add_node(number).await.host::<Cart>().shards(SHARDS).leases(cluster.leases(number));
            hosts.push(if hands_over { builder.hand_over() } else { builder }.start().await?);
        }
        sleep(10 * SECOND).await;
        add(&hosts[0], 0..20, 3).await;
        sleep(10 * MINUTE).await;
        assert_eq!(add(&hosts[0], 0..20, 0).await, [expected; 20]);
    }
    Ok(())
}
