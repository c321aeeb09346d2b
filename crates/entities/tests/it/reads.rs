//! An `#[idempotent]` read is repeated through a failover. Its own failure is not, and neither is any other method.

use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering::Relaxed};

use beamline::prelude::*;
use beamline::{Context, FailureKind, Outcome};
use beamline_stored::internal::{Memory, custom_store};
use serde::{Deserialize, Serialize};
use tokio::time::{Instant, sleep};

use crate::common::{Cluster, SECOND, eventually};

type Runs = Arc<AtomicU32>;

/// Declares the same entity and tests with and without a store.
macro_rules! reads {
    ($module:ident, $($stored:ident)?, |$builder:ident, $cluster:ident, $number:ident, $store:ident| $configure:expr) => {
        mod $module {
            use super::*;

            #[derive(Default, Deserialize, Serialize)]
            struct Gauge {
                #[serde(skip)]
                runs: Runs,
            }

            #[beamline::entity(kind = "gauge", id = u8, shared = Runs, $($stored)?)]
            impl Gauge {
                /// Lets the methods without a context count their runs.
                pub async fn attach(&mut self, cx: &mut Context<Self>) {
                    self.runs = Arc::clone(cx.shared());
                }

                #[idempotent]
                pub async fn marked(&self, seconds: u32) -> u8 {
                    self.runs.fetch_add(1, Relaxed);
                    sleep(seconds * SECOND).await;
                    7
                }

                pub async fn unmarked(&self, cx: &Context<Self>) {
                    cx.shared().fetch_add(1, Relaxed);
                    sleep(SECOND).await;
                }

                #[idempotent]
                pub async fn broken(&self) -> Outcome {
                    self.runs.fetch_add(1, Relaxed);
                    Err("it is broken".into())
                }
            }

            /// Returns a client, and the id of an entity on node 2.
            async fn start($cluster: &mut Cluster, runs: &Runs) -> (beamline::EntitySet<GaugeClient>, u8) {
                let $store = Memory::default();
                for $number in [1, 2] {
                    let $builder = $cluster.add_node($number).await.host_with::<Gauge>(Arc::clone(runs));
                    $configure.start().await.unwrap();
                }
                let gauges = $cluster.add_node(0).await.entity_set::<GaugeClient>().unwrap();
                let find = || (0..50).find(|id| gauges.owner(*id).is_some_and(|owner| owner.alive() == "n2"));
                eventually("node 2 has shards", || find().is_some()).await;
                sleep(5 * SECOND).await;
                let id = find().unwrap();
                gauges.get(id).attach().await.unwrap();
                (gauges, id)
            }

            #[tokio::test(start_paused = true)]
            async fn only_a_marked_read_outlasts_its_host() {
                for is_frozen in [false, true] {
                    let mut cluster = Cluster::slow();
                    let runs = Runs::default();
                    let (gauges, id) = start(&mut cluster, &runs).await;
                    let unmarked = tokio::spawn(gauges.get(id).unmarked().timeout(60 * SECOND));
                    sleep(SECOND / 4).await;
                    let marked = tokio::spawn(gauges.get(id).marked(1).timeout(60 * SECOND));
                    sleep(SECOND / 4).await;
                    assert_eq!(runs.load(Relaxed), 1);
                    if is_frozen {
                        cluster.freeze_host(2);
                    } else {
                        cluster.crash(2).await;
                    }
                    assert_eq!(marked.await.unwrap().unwrap(), 7);
                    unmarked.await.unwrap().unwrap_err();
                    // The marked read has also run on the host that cannot answer. Its successor is not attached.
                    assert_eq!(runs.load(Relaxed), 1 + u32::from(is_frozen));
                }
            }

            #[tokio::test(start_paused = true)]
            async fn slow_or_failing_read_runs_once_and_keeps_its_timeout() {
                let mut cluster = Cluster::new();
                let runs = Runs::default();
                let (gauges, id) = start(&mut cluster, &runs).await;
                assert_eq!(gauges.get(id).marked(4).await.unwrap(), 7);
                let started = Instant::now();
                assert_eq!(gauges.get(id).broken().await.unwrap_err().failure_kind(), FailureKind::Fault);
                assert!(started.elapsed() < SECOND);
                assert_eq!(runs.load(Relaxed), 2);

                cluster.crash(1).await;
                cluster.crash(2).await;
                let started = Instant::now();
                gauges.get(id).marked(0).await.unwrap_err();
                assert_eq!(started.elapsed().as_secs(), 5);
            }
        }
    };
}

reads!(with_a_store, stored, |builder, cluster, number, store| {
    builder.store(custom_store(store.clone(), cluster.leases(number))).with_shards(8)
});
reads!(with_leases, , |builder, cluster, number, _store| builder.shards(8).leases(cluster.leases(number)));
