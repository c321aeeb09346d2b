//! Jobs next to crashes, moves, a slow store, and other jobs that compute.

use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering::Relaxed};
use std::sync::{Arc, Mutex};

use beamline::entities::Leases;
use beamline::prelude::*;
use beamline::stored::{Job, JobError, Store};
use beamline::testing::{self, LocalCluster};
use beamline::{Context, EntitySet, Outcome};
use beamline_stored::admin::{Operator, Selection, Verdict, WorkState, concerns_on, held_jobs_on};
use beamline_stored::internal::custom_store;
use serde::{Deserialize, Serialize};
use test_support::{DEADLINE, until, until_async};
use tokio::sync::{Notify, watch};
use tokio::time::{sleep, timeout};

use crate::valve::valve;

const SECOND: Duration = Duration::from_secs(1);
const MINUTE: Duration = Duration::from_secs(60);

#[derive(Clone, Copy, Deserialize, Serialize)]
enum Act {
    Sleep(u32),
    /// It fails once the gate is open.
    Wait,
    Kill,
    /// It keeps its thread until the gate is open.
    Compute,
    /// The same, after it has waited for a while.
    ComputeLater,
    /// All that it awaits is ready.
    Spin,
    Nothing,
    /// It never ends, and panics when it is dropped.
    PanicInDrop,
    /// It needs 16 MiB of stack.
    Recurse,
}

struct Bomb;

impl Drop for Bomb {
    fn drop(&mut self) {
        panic!("a planted panic");
    }
}

fn descend(depth: u32) -> u8 {
    let frame = std::hint::black_box([1_u8; 4096]);
    if depth == 0 { 0 } else { descend(depth - 1) ^ frame[7] }
}

#[derive(Default)]
struct Outside {
    starts: Mutex<Vec<String>>,
    gate: watch::Sender<bool>,
    kill: Notify,
    computing: AtomicUsize,
    has_starved_test: AtomicBool,
}

impl Outside {
    fn starts(&self) -> Vec<String> {
        self.starts.lock().expect("not poisoned").clone()
    }

    fn compute(&self) {
        let started = std::time::Instant::now();
        self.computing.fetch_add(1, Relaxed);
        while !*self.gate.borrow() && !self.has_starved_test.fetch_or(started.elapsed() > DEADLINE, Relaxed) {
            std::thread::sleep(SECOND / 100);
        }
    }

    fn running(&self) -> usize {
        self.gate.receiver_count()
    }
}

async fn perform(job: Job<Worker>, act: Act) -> Outcome {
    let outside = job.shared();
    outside.starts.lock().expect("not poisoned").push(job.entity_id().clone());
    let mut gate = outside.gate.subscribe();
    match act {
        Act::Sleep(seconds) => sleep(seconds * SECOND).await,
        Act::Wait => {
            gate.wait_for(|is_open| *is_open).await?;
            return Err("as scripted".into());
        }
        Act::Kill => {
            sleep(3 * SECOND).await;
            outside.kill.notify_one();
            std::future::pending::<()>().await;
        }
        Act::Compute => outside.compute(),
        Act::ComputeLater => {
            for _ in 0..20 {
                sleep(SECOND / 1000).await;
            }
            outside.compute();
        }
        Act::Nothing => {}
        Act::PanicInDrop => {
            let _bomb = Bomb;
            std::future::pending::<()>().await;
        }
        Act::Recurse => drop(std::hint::black_box(Box::new(descend(4096)))),
        Act::Spin => {
            while !*gate.borrow() {
                tokio::task::coop::consume_budget().await;
            }
        }
    }
    Ok(())
}

#[derive(Default, Deserialize, Serialize)]
struct Worker(Vec<String>);

#[beamline::entity(kind = "worker", shared = Arc<Outside>, stored)]
impl Worker {
    pub async fn results(&self) -> Vec<String> {
        self.0.clone()
    }

    pub async fn start(&mut self, cx: &mut Context<Self>, method: String, act: Act) {
        let job = cx.job("job");
        match method.as_str() {
            "once" => job.once(act, |worker| worker.ended()),
            "thrice" => job.thrice(act, |worker| worker.ended()),
            "narrow" => job.narrow(act, |worker| worker.ended()),
            "hasty" => job.hasty(act, |worker| worker.ended()),
            "brief" => job.brief(act, |worker| worker.ended()),
            "parse" => job.parse(act, |worker| worker.ended()),
            "render" => job.render(act, |worker| worker.ended()),
            _ => job.plain(act, |worker| worker.ended()),
        }
    }

    pub async fn cancel(&mut self, cx: &mut Context<Self>) {
        cx.cancel_job("job");
    }

    pub async fn dawdle(&self, seconds: u32) {
        sleep(seconds * SECOND).await;
    }

    #[job]
    async fn plain(job: Job<Self>, act: Act) -> Outcome {
        perform(job, act).await
    }

    #[job(attempts = 1)]
    async fn once(job: Job<Self>, act: Act) -> Outcome {
        perform(job, act).await
    }

    #[job(attempts = 3)]
    async fn thrice(job: Job<Self>, act: Act) -> Outcome {
        perform(job, act).await
    }

    #[job(concurrency = 2)]
    async fn narrow(job: Job<Self>, act: Act) -> Outcome {
        perform(job, act).await
    }

    #[job(concurrency = 2, timeout = "1s")]
    async fn hasty(job: Job<Self>, act: Act) -> Outcome {
        perform(job, act).await
    }

    #[job(attempts = 2, timeout = "5s")]
    async fn brief(job: Job<Self>, act: Act) -> Outcome {
        perform(job, act).await
    }

    #[job]
    #[blocking]
    fn parse(job: Job<Self>, act: Act) -> Outcome {
        futures_util::FutureExt::now_or_never(perform(job, act)).expect("it does not wait")
    }

    #[job(concurrency = 2, timeout = "1s")]
    #[blocking]
    fn render(job: Job<Self>, act: Act) -> Outcome {
        futures_util::FutureExt::now_or_never(perform(job, act)).expect("it does not wait")
    }

    #[on_result]
    async fn ended(&mut self, result: Result<(), JobError>) {
        self.0.push(format!("{:?}", result.map_err(|error| error.kind())));
    }
}

/// A release without the jobs.
#[derive(Default, Deserialize, Serialize)]
struct Bare(Vec<String>);

#[beamline::entity(kind = "worker", stored)]
impl Bare {
    pub async fn results(&self) -> Vec<String> {
        self.0.clone()
    }

    #[on_result]
    async fn ended(&mut self, result: Result<(), JobError>) {
        self.0.push(format!("{:?}", result.map_err(|error| error.kind())));
    }
}

struct Host {
    node: Node,
    store: Store,
    outside: Arc<Outside>,
    workers: EntitySet<WorkerClient>,
}

impl Host {
    async fn on(node: Node, store: Store, outside: Arc<Outside>) -> Outcome<Host> {
        let workers = node.host_with::<Worker>(Arc::clone(&outside)).store(store.clone()).start().await?;
        Ok(Host { node, store, outside, workers })
    }

    async fn alone(store: Store) -> Outcome<Host> {
        Host::on(testing::node().await?, store, Arc::default()).await
    }

    async fn crash(self) -> Outcome<Host> {
        self.node.stop().await;
        Host::on(testing::node().await?, self.store, self.outside).await
    }

    async fn start(&self, id: &str, method: &str, act: Act) -> Outcome {
        Ok(self.workers.get(id).start(method.into(), act).timeout(DEADLINE).await?)
    }

    async fn start_all(&self, method: &str, act: Act) -> Outcome {
        for id in ids() {
            self.start(&id, method, act).await?;
        }
        Ok(())
    }

    async fn results(&self, id: &str) -> Vec<String> {
        self.workers.get(id).results().timeout(DEADLINE).await.expect("an answer")
    }

    async fn concerns(&self) -> String {
        let (_, concerns) = concerns_on(&self.node, self.node.name(), DEADLINE).await.expect("an answer");
        concerns.iter().map(ToString::to_string).collect()
    }

    fn operator(&self) -> Operator {
        Operator {
            node: self.node.clone(),
            peer: self.node.name().clone(),
            kind: "worker".to_owned(),
            timeout: DEADLINE,
        }
    }

    /// Waits until an entity has moved away, and returns its id.
    async fn moved_entity(&self) -> String {
        let moved = || ids().find(|id| self.workers.owner(id).is_some_and(|owner| owner != *self.node.name()));
        until("an entity has moved", || moved().is_some()).await;
        moved().expect("it should stay there")
    }
}

fn ids() -> impl Iterator<Item = String> {
    (0..20).map(|number| number.to_string())
}

#[tokio::test(start_paused = true)]
async fn heavy_fatal_job_costs_five_hosts_and_no_neighbour_with_three_attempts() -> Outcome {
    let mut host = Host::alone(Store::memory()).await?;
    host.start_all("thrice", Act::Sleep(5)).await?;
    host.start("once", "once", Act::Sleep(5)).await?;
    host.start("plain", "plain", Act::Sleep(5)).await?;
    host.start("fatal", "plain", Act::Kill).await?;
    let mut deaths = 0;
    while timeout(3 * MINUTE, host.outside.kill.notified()).await.is_ok() {
        deaths += 1;
        host = host.crash().await?;
    }
    assert_eq!(deaths, 5);
    for id in ids().chain(["plain".to_owned()]) {
        assert_eq!(host.results(&id).await, ["Ok(())"]);
    }
    assert_eq!(host.results("fatal").await, ["Err(Failed)"]);
    assert_eq!(host.results("once").await, ["Err(Failed)"]);
    assert_eq!(host.outside.starts().iter().filter(|id| *id == "once").count(), 1);
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn suspects_run_side_by_side_until_their_last_chance_and_after_a_retry() -> Outcome {
    let mut host = Host::alone(Store::memory()).await?;
    host.start_all("plain", Act::Wait).await?;
    for _ in 0..4 {
        until("all jobs run", || host.outside.running() == 20).await;
        assert_eq!(host.concerns().await, "");
        host = host.crash().await?;
    }
    sleep(MINUTE).await;
    assert_eq!(host.outside.running(), 1);
    assert!(host.concerns().await.starts_with("holds back 19 jobs of worker.plain"), "{}", host.concerns().await);
    let failing = Selection { method: "plain".to_owned(), states: vec![WorkState::Failing], ..Selection::default() };
    assert!(host.operator().decide_all(&failing, Verdict::Retry, 19, |_| {}).await?.is_success());
    sleep(SECOND).await;
    assert_eq!(host.outside.running(), 20);
    assert_eq!(host.concerns().await, "");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn hung_job_keeps_one_slot_through_retries_and_is_shown_by_every_host() -> Outcome {
    for method in ["render", "hasty"] {
        let cluster = LocalCluster::start("a", 2).await?;
        cluster.wait_until_connected(DEADLINE).await?;
        let host = Host::on(cluster.node("a1")?, Store::memory(), Arc::default()).await?;
        host.start("hung", method, Act::Compute).await?;
        until_async("the thread is shown", async || host.concerns().await.contains(r#""job" of "hung""#)).await;
        for id in ["first", "second"] {
            assert!(host.operator().decide("hung", "job", Verdict::Retry).await.is_ok());
            host.start(id, method, Act::Nothing).await?;
            until_async("the other job has ended", async || !host.results(id).await.is_empty()).await;
        }
        assert_eq!(host.outside.computing.load(Relaxed), 1);
        let other = Host::on(cluster.node("a2")?, host.store.clone(), Arc::clone(&host.outside)).await?;
        let is_shown = async || {
            let held = held_jobs_on(&other.node, other.node.name(), "worker", DEADLINE).await;
            held.is_ok_and(|held| held.iter().any(|(node, jobs)| node == host.node.name() && jobs.id == "hung"))
        };
        until_async("the other host shows it too", is_shown).await;
        host.outside.gate.send_replace(true);
        until_async("it has run again", async || host.results("hung").await == ["Ok(())"]).await;
    }
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn slow_store_and_slow_entities_mark_no_job_without_a_slot() -> Outcome {
    let (valve, store) = valve();
    let host = Host::alone(store).await?;
    host.start("first", "narrow", Act::Sleep(2)).await?;
    host.start("second", "narrow", Act::Sleep(2)).await?;
    sleep(SECOND).await;
    host.start_all("narrow", Act::Wait).await?;
    for id in ids().step_by(2) {
        tokio::spawn(host.workers.get(id).dawdle(20).timeout(MINUTE));
    }
    let outage = valve.commits.lock().await;
    sleep(8 * SECOND).await;
    drop(outage);
    sleep(MINUTE).await;
    assert_eq!(host.outside.running(), 2);
    assert_eq!(valve.memory.tasks().iter().filter(|task| task.kind == "worker running").count(), 2);
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn entity_that_is_always_slow_gets_a_slot_during_a_backlog() -> Outcome {
    let host = Host::alone(Store::memory()).await?;
    host.start("first", "narrow", Act::Sleep(2)).await?;
    host.start("second", "narrow", Act::Sleep(2)).await?;
    sleep(SECOND / 2).await;
    host.start("slow", "narrow", Act::Sleep(0)).await?;
    sleep(SECOND / 2).await;
    host.start_all("narrow", Act::Sleep(13)).await?;
    for _ in 0..8 {
        let slow = host.workers.get("slow");
        tokio::try_join!(slow.dawdle(5).timeout(MINUTE), slow.dawdle(5).timeout(MINUTE))?;
    }
    assert!(host.outside.starts().contains(&"slow".to_owned()));
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn job_keeps_its_place_through_a_drain_and_a_crash() -> Outcome {
    let mut host = Host::alone(Store::memory()).await?;
    host.start("oldest", "narrow", Act::Wait).await?;
    sleep(SECOND).await;
    host.start_all("narrow", Act::Sleep(10)).await?;
    host.node.drain(SECOND).await;
    for starts in [2, 3] {
        host = host.crash().await?;
        sleep(30 * SECOND).await;
        assert_eq!(host.outside.starts().iter().filter(|id| *id == "oldest").count(), starts);
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn jobs_that_compute_leave_the_only_worker_to_calls_and_other_jobs() -> Outcome {
    let host = Host::alone(Store::memory()).await?;
    host.start("late", "once", Act::ComputeLater).await?;
    for id in ids().take(2) {
        host.start(&id, "plain", Act::Compute).await?;
    }
    until("all compute", || host.outside.computing.load(Relaxed) == 3).await;
    host.start("spinner", "thrice", Act::Spin).await?;
    until("all run, although no step ends", || host.outside.running() == 4).await;
    host.workers.get("spinner").cancel().timeout(DEADLINE).await?;
    until("the spinner has stopped", || host.outside.running() == 3).await;
    host.outside.gate.send_replace(true);
    assert!(!host.outside.has_starved_test.load(Relaxed));
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn limit_on_attempts_moves_to_a_program_without_the_method() -> Outcome {
    let cluster = LocalCluster::start("a", 2).await?;
    cluster.wait_until_connected(DEADLINE).await?;
    let host = Host::on(cluster.node("a1")?, Store::memory(), Arc::default()).await?;
    host.start_all("once", Act::Wait).await?;
    until("all jobs run", || host.outside.running() == 20).await;
    cluster.node("a2")?.host::<Bare>().store(host.store.clone()).start().await?;
    let moved = host.moved_entity().await;
    host.outside.gate.send_replace(true);
    until_async("the job has failed", async || host.results(&moved).await == ["Err(Failed)"]).await;
    assert_eq!(host.outside.starts().len(), 20);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn cancelled_job_stops_on_a_draining_host_without_the_cluster_or_the_store() -> Outcome {
    for reaches_store in [true, false] {
        let (valve, store) = valve();
        let cluster = LocalCluster::start("a", 2).await?;
        cluster.wait_until_connected(DEADLINE).await?;
        let first = Host::on(cluster.node("a1")?, store, Arc::default()).await?;
        first.start_all("once", Act::Wait).await?;
        until("all jobs run", || first.outside.running() == 20).await;
        let direct = custom_store(valve.memory.clone(), Leases::new(valve.memory.clone()));
        let second = Host::on(cluster.node("a2")?, direct, Arc::default()).await?;
        let moved = first.moved_entity().await;
        let node = first.node.clone();
        tokio::spawn(async move { node.drain(60 * MINUTE).await });
        first.node.draining().await;
        if !reaches_store {
            valve.delay_queries(60 * MINUTE);
        }
        second.workers.get(moved).cancel().timeout(DEADLINE).await?;
        if reaches_store {
            cluster.kill("a2").await?;
        }
        until("it has stopped", || first.outside.running() == 19).await;
    }
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn panic_in_drop_uses_up_an_attempt_and_holds_up_no_other_job() -> Outcome {
    let host = Host::alone(Store::memory()).await?;
    for id in ["late", "cancelled"] {
        host.start(id, "brief", Act::PanicInDrop).await?;
    }
    sleep(SECOND).await;
    host.workers.get("cancelled").cancel().await?;
    host.start("healthy", "brief", Act::Sleep(2)).await?;
    sleep(2 * MINUTE).await;
    assert_eq!(host.results("late").await, ["Err(Failed)"]);
    assert_eq!(host.results("cancelled").await, ["Err(Cancelled)"]);
    assert_eq!(host.results("healthy").await, ["Ok(())"]);
    assert_eq!(host.outside.starts(), ["late", "cancelled", "healthy", "late"]);
    Ok(())
}

async fn recurse_in(method: &str) -> Outcome {
    let host = Host::alone(Store::memory()).await?;
    host.start("deep", method, Act::Recurse).await?;
    until_async("the job has ended", async || host.results("deep").await == ["Ok(())"]).await;
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn blocking_job_has_as_large_a_stack_as_an_async_one() -> Outcome {
    recurse_in("plain").await?;
    recurse_in("parse").await
}

#[tokio::test(start_paused = true)]
async fn blocking_job_has_that_stack_next_to_a_paused_clock() -> Outcome {
    recurse_in("parse").await
}
