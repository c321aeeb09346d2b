//! What work costs while commits are slow, and that an evicted host gains nothing from that.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

use beamline::prelude::*;
use beamline::stored::{Job, JobError};
use beamline::{Context, EntitySet, Outcome, testing};
use beamline_stored::internal::{Backend, Claim};
use futures_util::future::try_join_all;
use tokio::time::{Instant, advance, sleep};

use crate::valve::{Valve, valve};

const MILLISECOND: Duration = Duration::from_millis(1);
const SLOW: Duration = Duration::from_millis(600);
const MINUTE: Duration = Duration::from_secs(60);
const COUNT: u64 = 60;

#[derive(Clone, Copy, Debug, serde::Deserialize, serde::Serialize)]
enum Work {
    Messages,
    Alarms,
    Jobs,
    /// Calls that pass `cx.committed()`.
    Calls,
}

const ALL_WORK: [Work; 4] = [Work::Messages, Work::Alarms, Work::Jobs, Work::Calls];

/// Its shared value counts the effects outside the store.
#[derive(Default, serde::Deserialize, serde::Serialize)]
struct Shop(u64);

#[beamline::entity(kind = "shop", id = u8, shared = Arc<AtomicU64>, stored)]
impl Shop {
    pub async fn write(&mut self) {
        self.0 += 1;
    }

    pub async fn order(&mut self, cx: &mut Context<Self>, work: Work) {
        for number in 0..COUNT {
            match work {
                Work::Messages => cx.send::<Shop>(0).receive(),
                Work::Alarms => cx.alarm(number, Duration::ZERO).ring(),
                Work::Jobs => cx.job(number).fetch(|shop| shop.fetched()),
                Work::Calls => {}
            }
        }
    }

    pub async fn act(&self, cx: &Context<Self>) {
        cx.committed().await;
        cx.shared().fetch_add(1, Relaxed);
    }

    pub async fn receive(&mut self, cx: &mut Context<Self>) {
        cx.shared().fetch_add(1, Relaxed);
    }

    #[alarm]
    async fn ring(&mut self, cx: &mut Context<Self>) {
        self.receive(cx).await;
    }

    #[job]
    async fn fetch(_job: Job<Self>) -> Outcome {
        Ok(())
    }

    #[on_result]
    async fn fetched(&mut self, cx: &mut Context<Self>, _result: Result<(), JobError>) {
        self.receive(cx).await;
    }
}

struct Rig {
    _node: Node,
    valve: Valve,
    shops: EntitySet<ShopClient>,
    effects: Arc<AtomicU64>,
}

impl Rig {
    /// Starts an idle host, whose last commits have taken this long.
    async fn start(commit_time: Duration) -> Outcome<Rig> {
        let (valve, store) = valve();
        let node = testing::node().await?;
        let effects = Arc::new(AtomicU64::new(0));
        let shops = node.host_with::<Shop>(Arc::clone(&effects)).store(store).start().await?;
        valve.delay_answers(commit_time);
        for _ in 0..2 {
            shops.get(0).write().await?;
        }
        sleep(SLOW).await;
        Ok(Rig { _node: node, valve, shops, effects })
    }

    fn order(&self, work: Work) {
        let shop = self.shops.get(0);
        match work {
            Work::Calls => drop(tokio::spawn(try_join_all((0..COUNT).map(|_| shop.act().timeout(10 * MINUTE))))),
            _ => drop(tokio::spawn(shop.order(work))),
        }
    }

    /// Replaces the stamps, as an evictor does.
    async fn evict(&self) -> Outcome {
        let claims = Vec::from_iter((0..256).map(|shard| Claim { shard, token: u64::MAX }));
        self.valve.memory.take("shop", &claims).await?;
        Ok(())
    }
}

#[tokio::test(start_paused = true)]
async fn work_shares_its_commits_however_slow_they_are() -> Outcome {
    for work in ALL_WORK {
        for commit_time in [100, 450, 600, 2000].map(Duration::from_millis) {
            let rig = Rig::start(commit_time).await?;
            let started = Instant::now();
            rig.order(work);
            while rig.effects.load(Relaxed) < COUNT {
                assert!(started.elapsed() < 6 * commit_time, "{work:?} at {commit_time:?}: {:?}", rig.effects);
                sleep(10 * MILLISECOND).await;
            }
        }
    }
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn work_shares_its_commits_if_queries_are_slow_too() -> Outcome {
    for work in ALL_WORK {
        for time in [100, 600, 2000].map(Duration::from_millis) {
            let rig = Rig::start(time).await?;
            rig.valve.delay_queries(time);
            let started = Instant::now();
            rig.order(work);
            while rig.effects.load(Relaxed) < COUNT {
                assert!(started.elapsed() < 20 * time, "{work:?} at {time:?}: {:?}", rig.effects);
                sleep(10 * MILLISECOND).await;
            }
            println!("{work:?} at {time:?}: {:?}", started.elapsed());
        }
    }
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn host_that_is_evicted_during_a_slow_commit_does_not_act() -> Outcome {
    for (work, commits) in ALL_WORK.into_iter().zip([1, 1, 3, 1]) {
        for is_frozen in [false, true] {
            let rig = Rig::start(SLOW).await?;
            rig.order(work);
            // The last commit before the effects has applied, and its answer is on the way.
            sleep(commits * SLOW - 20 * MILLISECOND).await;
            rig.evict().await?;
            if is_frozen {
                advance(2 * SLOW).await;
            }
            sleep(10 * SLOW).await;
            assert_eq!(rig.effects.load(Relaxed), 0, "{work:?}, frozen: {is_frozen}");
        }
    }
    Ok(())
}

/// A deposed primary still has the host's stamps and answers queries, but finishes no commit.
#[tokio::test(start_paused = true)]
async fn late_answer_and_a_deposed_primary_let_no_host_act() -> Outcome {
    for work in [Work::Messages, Work::Alarms, Work::Calls] {
        for (usual_time, freeze) in [(SLOW, 2 * SLOW), (Duration::ZERO, Duration::ZERO)] {
            let rig = Rig::start(usual_time).await?;
            rig.valve.delay_answers(SLOW);
            rig.order(work);
            sleep(SLOW / 2).await;
            let _commits = rig.valve.commits.lock().await;
            advance(freeze).await;
            sleep(10 * SLOW).await;
            assert_eq!(rig.effects.load(Relaxed), 0, "{work:?}, frozen for {freeze:?}");
        }
    }
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn slow_commit_confirms_no_reply_and_no_later_action() -> Outcome {
    for query_time in [Duration::ZERO, SLOW] {
        let rig = Rig::start(SLOW).await?;
        rig.valve.delay_queries(query_time);
        let shop = rig.shops.get(0);
        let acting = tokio::spawn(shop.act());
        while rig.effects.load(Relaxed) == 0 {
            sleep(MILLISECOND).await;
        }
        rig.evict().await?;
        let read = tokio::spawn(shop.order(Work::Calls));
        sleep(100 * MILLISECOND).await;
        shop.act().await.expect_err("a method that acts");
        read.await?.expect_err("a read");
        acting.await??;
        assert_eq!(rig.effects.load(Relaxed), 1);
    }
    Ok(())
}
