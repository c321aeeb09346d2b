//! Releases that rename a field or a timer's method under the same version.

use beamline::Context;
use beamline::methods::Json;
use beamline_entities::internal::unready_kinds;

use super::*;

/// Declares a release of the kind "order". Each sets its timer `$timer` on request, and its loop `$tick` when it starts.
macro_rules! release {
    ($name:ident { $($fields:tt)* } $(#[$attribute:meta])* $timer:ident, $tick:ident $(, $($options:tt)*)?) => {
        #[derive(Default, Deserialize, Serialize)]
        struct $name {
            count: u64,
            $($fields)*
        }

        #[beamline::entity(kind = "order" $(, $($options)*)?)]
        impl $name {
            #[on_start]
            async fn begin(&mut self, cx: &mut Context<Self>) {
                cx.after(MINUTE).$tick();
            }

            pub async fn add(&mut self) -> u64 {
                self.count += 1;
                self.count
            }

            pub async fn add_later(&mut self, cx: &mut Context<Self>) {
                cx.after(10 * MINUTE).$timer();
            }

            #[timer]
            $(#[$attribute])*
            async fn $timer(&mut self) {
                self.count += 100;
            }

            #[timer]
            async fn $tick(&mut self, cx: &mut Context<Self>) {
                self.begin(cx).await;
            }
        }
    };
}

#[derive(Deserialize, Serialize)]
struct Line {
    #[serde(default, skip_serializing_if = "Option::is_none")]
    note: Option<String>,
}

#[derive(Deserialize, Serialize)]
struct RenamedLine {
    #[serde(default, skip_serializing_if = "Option::is_none")]
    remark: Option<String>,
}

fn rename_coupon(_: u16, state: &mut Json) -> Outcome {
    state["voucher"] = state["coupon"].take();
    Ok(())
}

fn fail(_: u16, _: &mut Json) -> Outcome {
    Err("no coupon".into())
}

release!(Order { coupon: Option<String>, lines: Vec<Line> } expire, tick);
release!(RenamedField { voucher: Option<String>, lines: Vec<Line> } expire, tick);
release!(RenamedInnerField { coupon: Option<String>, lines: Vec<RenamedLine> } expire, tick);
release!(RenamedTimer { coupon: Option<String>, lines: Vec<Line> } lapse, tick);
release!(RenamedLoop { coupon: Option<String>, lines: Vec<Line> } expire, beat);
release!(TimerWithAlias { coupon: Option<String>, lines: Vec<Line> } #[alias = "expire"] lapse, tick);
release!(KeptName { #[serde(rename = "coupon")] voucher: Option<String>, lines: Vec<Line> } expire, tick);
release!(WithoutCoupon { #[serde(default)] lines: Vec<Line> } expire, tick);
release!(WithGift { coupon: Option<String>, gift: Option<String>, lines: Vec<Line> } expire, tick);
release!(Migrated { voucher: Option<String>, lines: Vec<Line> } expire, tick, version = 2, migrate = rename_coupon);
release!(Unmigrated { voucher: Option<String> } expire, tick, version = 2, migrate = fail);

/// The release before any timer was added.
#[derive(Default, Deserialize, Serialize)]
struct WithoutTimers {
    count: u64,
}

#[beamline::entity(kind = "order")]
impl WithoutTimers {
    pub async fn add(&mut self) -> u64 {
        self.count += 1;
        self.count
    }
}

/// Starts a host with one order, whose timer is pending.
async fn start() -> Outcome<Cluster> {
    let mut cluster = Cluster::new();
    let order = cluster.add_node(1).await.host::<Order>().shards(SHARDS).start().await?.get("1");
    order.add().await?;
    order.add_later().await?;
    Ok(cluster)
}

/// Adds a host of a release, and returns whether it becomes ready.
macro_rules! is_admitted {
    ($cluster:expr, $release:ty) => {{
        let cluster = &mut $cluster;
        let node = cluster.add_node(2).await;
        node.host::<$release>().shards(SHARDS).start().await?;
        sleep(10 * SECOND).await;
        unready_kinds(&node).is_empty()
    }};
}

#[tokio::test(start_paused = true)]
async fn renamed_field_stops_its_rollout() -> Outcome {
    let mut cluster = start().await?;
    assert!(!is_admitted!(cluster, RenamedField));
    assert!(cluster.log().contains("drops `coupon` from the state and adds `voucher`"));
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn host_that_takes_over_in_spite_of_a_rename_reports_the_loss() -> Outcome {
    let mut cluster = start().await?;
    assert!(!is_admitted!(cluster, RenamedField));
    assert!(!cluster.log().contains("loses data"));
    cluster.drain(1).await;
    assert_eq!(cluster.log().matches("takes over and loses data: this release drops `coupon`").count(), 1);
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn failed_migration_is_not_told_to_raise_its_version() -> Outcome {
    let mut cluster = start().await?;
    assert!(!is_admitted!(cluster, Unmigrated));
    assert!(cluster.log().contains("failed: no coupon; mend the `migrate` function"));
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn renamed_field_that_no_sample_has_stops_its_rollout() -> Outcome {
    let mut cluster = start().await?;
    assert!(!is_admitted!(cluster, RenamedInnerField));
    assert!(cluster.log().contains("drops `lines[].note` from the state and adds `lines[].remark`"));
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn renamed_timer_stops_its_rollout() -> Outcome {
    let mut cluster = start().await?;
    assert!(!is_admitted!(cluster, RenamedTimer));
    assert!(cluster.log().contains("#[alias = \"expire\"]"));
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn timer_with_an_alias_fires_after_its_rollout() -> Outcome {
    let mut cluster = start().await?;
    assert!(is_admitted!(cluster, TimerWithAlias));
    cluster.drain(1).await;
    sleep(15 * MINUTE).await;
    assert_eq!(cluster.nodes[&2].entity_set::<OrderClient>()?.get("1").add().await?, 102);
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn other_changes_and_rollbacks_go_on() -> Outcome {
    assert!(is_admitted!(start().await?, KeptName));
    assert!(is_admitted!(start().await?, WithoutCoupon));
    assert!(is_admitted!(start().await?, WithGift));
    assert!(is_admitted!(start().await?, Migrated));
    assert!(is_admitted!(start().await?, RenamedLoop));
    assert!(is_admitted!(start().await?, WithoutTimers));
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn rename_goes_on_if_there_is_nothing_to_lose() -> Outcome {
    let mut cluster = Cluster::new();
    cluster.add_node(1).await.host::<Order>().shards(SHARDS).start().await?;
    sleep(10 * SECOND).await;
    assert!(is_admitted!(cluster, RenamedField));
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn state_that_has_rested_since_an_earlier_release_stops_no_rollout() -> Outcome {
    let mut cluster = Cluster::new();
    cluster.add_node(0).await.host::<Order>().shards(SHARDS).start().await?.get("1").add().await?;
    sleep(10 * MINUTE).await;
    cluster.add_node(1).await.host::<WithoutCoupon>().shards(SHARDS).start().await?;
    sleep(10 * SECOND).await;
    cluster.drain(0).await;
    assert!(is_admitted!(cluster, RenamedField));
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn release_that_has_run_before_comes_back() -> Outcome {
    let mut cluster = Cluster::new();
    cluster.add_node(0).await.host::<RenamedField>().shards(SHARDS).start().await?.get("1").add().await?;
    cluster.add_node(3).await.host::<WithoutCoupon>().shards(SHARDS).start().await?;
    sleep(10 * SECOND).await;
    cluster.drain(0).await;
    cluster.add_node(1).await.host::<RenamedTimer>().shards(SHARDS).start().await?;
    sleep(10 * SECOND).await;
    cluster.drain(3).await;
    cluster.nodes[&1].entity_set::<OrderClient>()?.get("1").add_later().await?;
    assert!(is_admitted!(cluster, RenamedField));
    Ok(())
}

/// Declares a release whose timer has these parameters.
macro_rules! reminder {
    ($(#[$attribute:meta])* $name:ident($($parameters:tt)*) with ($($arguments:tt)*)) => {
        #[derive(Default, Deserialize, Serialize)]
        struct $name;

        #[beamline::entity(kind = "reminder")]
        impl $name {
            pub async fn set(&mut self, cx: &mut Context<Self>) {
                cx.after(10 * MINUTE).ring($($arguments)*);
            }

            #[timer]
            $(#[$attribute])*
            async fn ring(&mut self, $($parameters)*) {}
        }
    };
}

reminder!(Reminder(_seat: u8, #[default(0)] _row: u8) with (1, 2));
reminder!(WithLine(_seat: u8, #[default(0)] _line: u8) with (1, 2));
reminder!(#[positional] Positional(_seat: u8) with (1));
reminder!(#[positional] PositionalFlag(_seat: bool) with (true));
reminder!(WithoutRow(_seat: u8) with (1));
reminder!(WithPlace(_place: u8, #[default(0)] _row: u8) with (1, 2));

#[tokio::test(start_paused = true)]
async fn renamed_parameter_of_a_timer_stops_its_rollout_and_a_dropped_one_does_not() -> Outcome {
    let start = async || {
        let mut cluster = Cluster::new();
        cluster.add_node(1).await.host::<Reminder>().shards(SHARDS).start().await?.get("1").set().await?;
        Outcome::<Cluster>::Ok(cluster)
    };
    assert!(!is_admitted!(start().await?, WithPlace));
    assert!(!is_admitted!(start().await?, WithLine));
    assert!(is_admitted!(start().await?, WithoutRow));
    let mut cluster = Cluster::new();
    cluster.add_node(1).await.host::<Positional>().shards(SHARDS).start().await?.get("1").set().await?;
    assert!(!is_admitted!(cluster, PositionalFlag));
    Ok(())
}
