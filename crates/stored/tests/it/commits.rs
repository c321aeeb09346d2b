//! What waits for a commit, and what happens if that is lost.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

use beamline::prelude::*;
use beamline::pubsub::PubSub;
use beamline::stored::Store;
use beamline::{Context, EntitySet, FailureKind, Outcome, Ran, testing};
use beamline_stored::internal::{Backend, Claim, Query};
use futures_util::FutureExt;
use tokio::time::sleep;

use crate::valve::valve;

const SECOND: Duration = Duration::from_secs(1);

struct World {
    pubsub: PubSub,
    /// The number of effects outside the store.
    leaks: Arc<AtomicU64>,
}

#[derive(Default, serde::Deserialize, serde::Serialize)]
struct Counter(u64);

#[beamline::entity(kind = "counter", id = u8, shared = World, stored)]
impl Counter {
    pub async fn add(&mut self, number: u64) -> u64 {
        self.0 += number;
        self.0
    }

    pub async fn echo(&self, text: String) -> String {
        text
    }

    pub async fn schedule(&mut self, cx: &mut Context<Self>, days: u64) {
        cx.alarm("tick", Duration::from_hours(24 * days)).tick();
    }

    #[alarm]
    async fn tick(&mut self, cx: &mut Context<Self>) {
        self.0 += 1;
        self.schedule(cx, 30).await;
    }

    pub async fn ask_to_act(&mut self, cx: &mut Context<Self>, receiver: u8) {
        cx.send::<Counter>(receiver).leak(7);
    }

    #[pipelined]
    pub async fn leak_later(&self, cx: &mut Context<Self>, way: u8) -> Outcome {
        sleep(SECOND).await;
        self.leak(cx, way).await
    }

    #[pipelined]
    pub async fn leak(&self, cx: &mut Context<Self>, way: u8) -> Outcome {
        let node = cx.node();
        match way {
            0 => node.call(node.name(), ("world", "leak"), ()).await?,
            1 => node.service("world").call("leak", ()).await?,
            2 => drop(node.service("world").call::<()>("leak", ()).all().await?),
            3 => drop(node.service("world").stream::<()>("leak", ()).next().await),
            4 => node.entity_set::<CounterClient>()?.get(99).leak(0).await?,
            5 => node.send("world", &1).await?,
            6 => cx.shared().pubsub.broadcast("world", &1).await?,
            _ => {
                cx.committed().await;
                cx.shared().leaks.fetch_add(1, Relaxed);
            }
        }
        Ok(())
    }
}

async fn start(store: Store) -> Outcome<(Node, EntitySet<CounterClient>, Arc<AtomicU64>)> {
    let node = testing::node().await?;
    let pubsub = PubSub::new(&node, "World").await?;
    let leaks = Arc::new(AtomicU64::new(0));
    let [call, stream, message, broadcast] = [(); 4].map(|()| {
        let leaks = Arc::clone(&leaks);
        move || {
            leaks.fetch_add(1, Relaxed);
            std::future::ready(Ok::<_, Raise>(()))
        }
    });
    node.serve(Module::new("world").function("leak", call).function("leak", move |_: Term| stream())).await?;
    node.register("world", &node.spawn(async move |mut me| drop(me.receive().await.map(|_| message()))))?;
    let mut subscription = pubsub.subscribe("world");
    tokio::spawn(async move { subscription.next().await.map(|_| broadcast()) });
    let counters = node.host_with::<Counter>(World { pubsub, leaks: Arc::clone(&leaks) }).store(store).start().await?;
    for id in 0..100 {
        counters.get(id).add(0).await?;
    }
    Ok((node, counters, leaks))
}

#[tokio::test(start_paused = true)]
async fn waiting_writes_share_a_commit_and_reads_wait_for_it() -> Outcome {
    let (valve, store) = valve();
    let (_node, counters, _) = start(store).await?;
    let before = *valve.commits.lock().await;
    counters.get(0).add(0).await?;
    let commits = valve.commits.lock().await;
    assert_eq!(*commits, before, "a request that changes nothing writes nothing");
    let mut calls: Vec<_> = (0..200).map(|index| tokio::spawn(counters.get(index % 50).add(1))).collect();
    calls.push(tokio::spawn(counters.get(0).add(0)));
    // After half a second without a commit, any read would wait for one.
    sleep(SECOND / 5).await;
    assert!(!calls.iter().any(|call| call.is_finished()));
    assert_eq!(counters.get(60).add(0).await?, 0);
    drop(commits);
    assert_eq!(futures_util::future::try_join_all(calls).await?.pop().transpose()?, Some(4));
    assert!(*valve.commits.lock().await <= before + 2);
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn nothing_leaves_before_a_commit_or_after_a_lost_one() -> Outcome {
    for is_lost in [false, true] {
        let (valve, store) = valve();
        let (_node, counters, leaks) = start(store).await?;
        let restore = valve.memory.back_up();
        for way in 0..8 {
            counters.get(way).add(1).await?;
        }
        let commits = valve.commits.lock().await;
        let writes: Vec<_> = (0..8).map(|way| tokio::spawn(counters.get(way).add(1))).collect();
        let calls: Vec<_> = (0..8).map(|way| tokio::spawn(counters.get(way).leak(way))).collect();
        sleep(SECOND).await;
        assert_eq!(leaks.load(Relaxed), 0);
        if is_lost {
            restore();
        }
        drop(commits);
        for (write, call) in writes.into_iter().zip(calls) {
            assert_eq!(write.await?.map_err(|error| error.did_run()), if is_lost { Err(Ran::Maybe) } else { Ok(2) });
            assert_eq!(call.await?.is_err(), is_lost);
        }
        sleep(SECOND).await;
        assert_eq!(leaks.load(Relaxed), if is_lost { 0 } else { 8 });
        assert_eq!(counters.get(0).add(0).await?, if is_lost { 0 } else { 2 });
    }
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn no_method_acts_on_a_message_that_a_failover_has_lost() -> Outcome {
    for is_lost in [false, true] {
        let (valve, store) = valve();
        let (_node, counters, leaks) = start(store).await?;
        let restore = valve.memory.back_up();
        let commits = valve.commits.lock().await;
        let sent = tokio::spawn(counters.get(0).ask_to_act(1));
        sleep(SECOND / 10).await;
        // The lock is fair, so only the sender's commit passes.
        drop(commits);
        let commits = valve.commits.lock().await;
        sent.await??;
        sleep(SECOND / 10).await;
        assert_eq!(leaks.load(Relaxed), 0);
        if is_lost {
            restore();
        }
        drop(commits);
        sleep(5 * SECOND).await;
        assert_eq!(leaks.load(Relaxed), u64::from(!is_lost));
    }
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn key_outlasts_timeouts_of_an_uncommitted_request() -> Outcome {
    let (valve, store) = valve();
    let (_node, counters, _) = start(store).await?;
    let commits = valve.commits.lock().await;
    let error = counters.get(0).add(1).idempotency_key("a").timeout(3 * SECOND).await.expect_err("no commit");
    assert_eq!(error.did_run(), Ran::Maybe);
    assert!(error.is_safe_to_retry());
    let repeat = tokio::spawn(counters.get(0).add(1).idempotency_key("a"));
    sleep(15 * SECOND).await;
    drop(commits);
    assert_eq!(repeat.await??, 1);
    assert_eq!(counters.get(0).add(0).await?, 1);
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn held_output_is_bounded() -> Outcome {
    let (valve, store) = valve();
    let (_node, counters, _) = start(store).await?;
    let commits = valve.commits.lock().await;
    counters.get(0).add(1).now_or_never();
    for _ in 0..17 {
        tokio::spawn(counters.get(0).echo("a".repeat(4 << 20)));
        sleep(SECOND / 10).await;
    }
    assert_eq!(counters.get(0).add(1).await.expect_err("too much waits").failure_kind(), FailureKind::Overloaded);
    drop(commits);
    sleep(SECOND).await;
    assert_eq!(counters.get(0).add(0).await?, 1);
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn test_clock_fires_alarms_and_expires_keys() -> Outcome {
    let store = Store::memory();
    let (_node, counters, _) = start(store.clone()).await?;
    counters.get(0).schedule(30).idempotency_key("a").await?;
    for (days, ticks) in [(29, 0), (1, 1), (30, 2)] {
        store.advance_clock(Duration::from_hours(24 * days));
        sleep(SECOND).await;
        assert_eq!(counters.get(0).add(0).idempotency_key("a").await?, ticks);
    }
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn calls_do_not_ask_for_alarms() -> Outcome {
    let (valve, store) = valve();
    let (_node, counters, _) = start(store).await?;
    let alarm_queries = || valve.count(|query| matches!(query, Query::NextAlarms { .. }));
    let after_loading = alarm_queries();
    assert_eq!(after_loading, 100);
    for _ in 0..10 {
        counters.get(1).schedule(1).await?;
        counters.get(1).add(1).await?;
    }
    assert_eq!(alarm_queries(), after_loading);
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn idle_host_writes_nothing_and_a_busy_one_reads_from_memory() -> Outcome {
    let (valve, store) = valve();
    let (_node, counters, _) = start(store).await?;
    *valve.commits.lock().await = 0;
    let mut reader = counters.events(0, 0);
    let reading = tokio::spawn(async move { reader.next().await });
    sleep(60 * SECOND).await;
    assert_eq!(*valve.commits.lock().await, 0);
    reading.abort();

    counters.get(0).add(0).await?;
    for id in (0..100).cycle().take(1000) {
        sleep(SECOND / 100).await;
        let held = valve.commits.lock().await;
        assert_eq!(counters.get(id).add(0).await?, 0);
        drop(held);
    }
    let commits = *valve.commits.lock().await;
    assert!((20..=45).contains(&commits), "{commits} commits in ten seconds");
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn host_whose_stamps_were_replaced_neither_answers_nor_acts() -> Outcome {
    let (valve, store) = valve();
    let (_node, counters, leaks) = start(store).await?;
    counters.get(10).add(1).idempotency_key("a").await?;
    let calls: Vec<_> = (0..8).map(|way| tokio::spawn(counters.get(way).leak_later(way))).collect();
    sleep(SECOND / 10).await;
    // The host's own queries must not show it what has happened.
    let reads = valve.fence_queries.lock().await;
    let claims = Vec::from_iter((0..256).map(|shard| Claim { shard, token: u64::MAX }));
    valve.memory.take("counter", &claims).await?;
    sleep(SECOND / 2).await;

    counters.get(9).add(0).await.expect_err("a read");
    counters.get(10).add(1).idempotency_key("a").timeout(SECOND).await.expect_err("a remembered reply");
    for call in calls {
        call.await?.expect_err("a method that acts");
    }
    assert_eq!(leaks.load(Relaxed), 0);
    drop(reads);
    Ok(())
}
