//! Names that are in use, snoozing, and jobs with threads of their own.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering::Relaxed};

use beamline::prelude::*;
use beamline::stored::{Job, JobError, Store};
use beamline::{Context, Outcome, testing};
use test_support::{DEADLINE, until, until_async};
use tokio::time::sleep;

use crate::valve::valve;

const SECOND: Duration = Duration::from_secs(1);
const HOUR: Duration = Duration::from_hours(1);

#[derive(Default)]
struct Outside {
    runs: AtomicU32,
    has_seen_cancellation: AtomicBool,
    may_end: AtomicBool,
}

#[derive(Default, serde::Deserialize, serde::Serialize)]
struct Feed(Vec<String>);

#[beamline::entity(kind = "feed", shared = Arc<Outside>, stored)]
impl Feed {
    pub async fn results(&self) -> Vec<String> {
        self.0.clone()
    }

    pub async fn has(&self, cx: &Context<Self>, name: String) -> bool {
        cx.job_exists(name).await
    }

    /// Returns whether the job exists before and after.
    pub async fn refresh(&mut self, cx: &mut Context<Self>) -> (bool, bool) {
        let before = cx.job_exists("job").await;
        cx.job_unless_exists("job").fetch(|feed| feed.ended());
        cx.job_unless_exists("job").fetch(|feed| feed.ended());
        (before, cx.job_exists("job").await)
    }

    pub async fn render(&mut self, cx: &mut Context<Self>) {
        cx.job("job").draw(|feed| feed.ended());
    }

    pub async fn cancel(&mut self, cx: &mut Context<Self>) -> bool {
        cx.cancel_job("job");
        cx.job_exists("job").await
    }

    #[job(attempts = 1, concurrency = 1)]
    async fn fetch(job: Job<Self>) -> Outcome<u32> {
        if job.shared().runs.fetch_add(1, Relaxed) < 3 { Err(job.snooze(HOUR)) } else { Ok(job.attempt()) }
    }

    #[job(concurrency = 1)]
    #[blocking]
    fn draw(job: Job<Self>) -> u32 {
        let outside = job.shared();
        outside.runs.fetch_add(1, Relaxed);
        while !outside.may_end.load(Relaxed) {
            outside.has_seen_cancellation.fetch_or(job.is_cancelled(), Relaxed);
            std::thread::sleep(SECOND / 100);
        }
        assert!(job.entity_id() != "panics" || job.attempt() > 1, "as scripted");
        job.attempt()
    }

    #[on_result]
    async fn ended(&mut self, cx: &mut Context<Self>, result: Result<u32, JobError>) {
        assert!(!cx.job_exists("job").await);
        self.0.push(format!("{:?}", result.map_err(|error| error.kind())));
    }
}

async fn start(store: &Store, outside: &Arc<Outside>) -> Outcome<(Node, beamline::EntitySet<FeedClient>)> {
    let node = testing::node().await?;
    let feeds = node.host_with::<Feed>(Arc::clone(outside)).store(store.clone()).start().await?;
    Ok((node, feeds))
}

#[tokio::test(start_paused = true)]
async fn snoozing_job_keeps_its_attempt_its_time_and_its_name_through_a_crash() -> Outcome {
    let store = Store::memory();
    let outside = Arc::default();
    let (node, feeds) = start(&store, &outside).await?;
    feeds.get("a").refresh().await?;
    store.skip_time(HOUR + HOUR / 2).await;
    node.stop().await;
    let (_node, feeds) = start(&store, &outside).await?;
    assert_eq!(feeds.get("a").refresh().timeout(HOUR).await?, (true, true));
    store.skip_time(HOUR).await;
    assert_eq!(outside.runs.load(Relaxed), 3);
    store.skip_time(HOUR).await;
    assert_eq!(feeds.get("a").results().await?, ["Ok(1)"]);
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn job_exists_from_before_its_commit_until_its_handler() -> Outcome {
    let (valve, store) = valve();
    let (_node, feeds) = start(&store, &Arc::default()).await?;
    let feed = feeds.get("a");
    valve.delay_answers(SECOND / 5);
    assert_eq!(tokio::try_join!(feed.refresh(), feed.refresh())?, ((false, true), (true, true)));
    assert!(!feed.has("\0".into()).await?);
    assert!(feed.cancel().await?);
    sleep(5 * SECOND).await;
    assert!(!feed.has("job".into()).await?);
    assert_eq!(feed.results().await?, ["Err(Cancelled)"]);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn cancelled_blocking_job_keeps_its_slot_until_its_thread_ends() -> Outcome {
    let outside = Arc::default();
    let (_node, feeds) = start(&Store::memory(), &outside).await?;
    let has_result = async |id, result| feeds.get(id).results().await.is_ok_and(|results| results == [result]);
    feeds.get("a").render().timeout(DEADLINE).await?;
    until("it runs", || outside.runs.load(Relaxed) == 1).await;
    feeds.get("b").render().timeout(DEADLINE).await?;
    assert!(!outside.has_seen_cancellation.load(Relaxed));
    feeds.get("a").cancel().timeout(DEADLINE).await?;
    until("it knows", || outside.has_seen_cancellation.load(Relaxed)).await;
    until_async("its entity knows", async || has_result("a", "Err(Cancelled)").await).await;
    sleep(SECOND / 2).await;
    assert_eq!(outside.runs.load(Relaxed), 1);
    outside.may_end.store(true, Relaxed);
    until_async("the next has run", async || has_result("b", "Ok(1)").await).await;
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn blocking_job_is_retried_after_a_panic_in_paused_time() -> Outcome {
    let store = Store::memory();
    let (_node, feeds) = start(&store, &Arc::new(Outside { may_end: true.into(), ..Outside::default() })).await?;
    feeds.get("panics").render().await?;
    store.skip_time(HOUR).await;
    assert_eq!(feeds.get("panics").results().await?, ["Ok(2)"]);
    Ok(())
}
