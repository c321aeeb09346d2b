//! Runs the pool with its real threads, also through random sequences of starts, wake-ups, cancellations and timeouts.

use std::assert_matches;
use std::collections::HashSet;

use futures_util::future::join_all;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use test_support::{DEADLINE, until};

use super::*;

#[tokio::test(start_paused = true)]
async fn wait_for_a_thread_does_not_count_against_the_limit() {
    let pool = Pool::new();
    // This stands for a worker that is busy.
    lock(&pool.state).workers = 1;
    let release = async {
        sleep(100 * LONG_STEP).await;
        pool.add_worker(&mut lock(&pool.state));
    };
    let (report, ()) = tokio::join!(pool.run(Box::pin(async { Report::Crashed }), LONG_STEP), release);
    assert_matches!(report, Some(Report::Crashed));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn jobs_that_wait_share_threads_and_stay_off_the_runtime() {
    let pool = Pool::new();
    let worker = tokio::spawn(async { std::thread::current().id() }).await.unwrap();
    let threads = Arc::new(Mutex::new(HashSet::new()));
    let stream = |_| {
        let threads = Arc::clone(&threads);
        let work = async move {
            for _ in 0..20 {
                lock(&threads).insert(std::thread::current().id());
                sleep(Duration::from_millis(1)).await;
            }
            assert_eq!(tokio::spawn(async { std::thread::current().id() }).await.unwrap(), worker);
            Report::Interrupted
        };
        pool.run(Box::pin(work), DEADLINE)
    };
    assert!(join_all((0..50).map(stream)).await.iter().all(Option::is_some));
    let threads = lock(&threads);
    assert!(!threads.contains(&worker));
    assert!(threads.len() < 10, "{threads:?}");
}

#[tokio::test(start_paused = true)]
async fn paused_time_keeps_the_limit_exact() {
    let pool = Pool::new();
    for (time, has_report) in [(LONG_STEP / 4, true), (LONG_STEP, false)] {
        let work = async move {
            sleep(time).await;
            Report::Interrupted
        };
        assert_eq!(pool.run(Box::pin(work), LONG_STEP / 2).await.is_some(), has_report);
    }
}

#[derive(Clone, Copy, Debug)]
enum Step {
    /// Keeps its thread, as if it computed.
    Hold(Duration),
    /// Is woken by the runtime.
    Sleep(Duration),
    /// Is woken during its own poll.
    WakeItself,
    /// Is woken by a thread outside the runtime.
    AwaitThread(Duration),
    Hang,
}

#[derive(Debug)]
struct Plan {
    start: Duration,
    steps: Vec<Step>,
    limit: Duration,
    /// The time after its start at which the job is cancelled.
    cancellation: Option<Duration>,
}

impl Plan {
    /// A runtime with one thread has a paused clock here, and so gets no step that takes real time.
    fn random(random: &mut StdRng, has_threads: bool) -> Plan {
        let mut steps = Vec::new();
        for _ in 0..random.random_range(1..=3) {
            let time = random_time(random);
            steps.push(match random.random_range(0..10) {
                0..5 if has_threads => Step::Hold(time),
                5 if has_threads => Step::AwaitThread(time),
                6 => Step::Hang,
                7 => Step::WakeItself,
                _ => Step::Sleep(time),
            });
        }
        let hangs = steps.iter().any(|step| matches!(step, Step::Hang));
        let limit = if hangs || random.random_bool(0.2) { random_time(random) } else { DEADLINE };
        let cancellation = random.random_bool(0.4).then(|| random_time(random));
        Plan { start: random_time(random) / 8, steps, limit, cancellation }
    }

    async fn follow(&self, pool: &Arc<Pool>) {
        sleep(self.start).await;
        let attempt = pool.run(Box::pin(perform(self.steps.clone())), self.limit);
        match self.cancellation {
            Some(time) => drop(timeout(time, attempt).await),
            None => assert!(attempt.await.is_some() || self.limit < DEADLINE, "{self:?}"),
        }
    }
}

/// Returns a time on either side of each of the pool's own.
fn random_time(random: &mut StdRng) -> Duration {
    let scale = [SHORT_STEP, SHORT_WAIT, LONG_STEP, 2 * LONG_STEP][random.random_range(0..4)];
    scale.mul_f64(random.random_range(0.1..2.0))
}

async fn perform(steps: Vec<Step>) -> Report {
    for step in steps {
        match step {
            Step::Hold(time) => std::thread::sleep(time),
            Step::Sleep(time) => sleep(time).await,
            Step::WakeItself => {
                let mut is_woken = false;
                std::future::poll_fn(|context| {
                    context.waker().wake_by_ref();
                    if std::mem::replace(&mut is_woken, true) { Poll::Ready(()) } else { Poll::Pending }
                })
                .await;
            }
            Step::AwaitThread(time) => {
                let (done, has_ended) = oneshot::channel();
                std::thread::spawn(move || {
                    std::thread::sleep(time);
                    done.send(())
                });
                has_ended.await.expect("the thread should answer");
            }
            Step::Hang => std::future::pending().await,
        }
    }
    Report::Interrupted
}

/// Each seed has its own pool, so that no later job comes to the help of a stranded one.
async fn check_seed(seed: u64, has_threads: bool) {
    let mut random = StdRng::seed_from_u64(seed);
    let plans = Vec::from_iter((0..random.random_range(2..=6)).map(|_| Plan::random(&mut random, has_threads)));
    let pool = Pool::new();
    let ended = timeout(DEADLINE, join_all(plans.iter().map(|plan| plan.follow(&pool)))).await;
    assert!(ended.is_ok(), "seed {seed} has stranded a job: {plans:#?}");
    until("no worker or job is left", || Arc::strong_count(&pool) == 1).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_job_ends_on_one_thread_at_a_time() {
    join_all((0..100).map(|seed| check_seed(seed, true))).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 3)]
async fn every_job_ends_on_several_threads() {
    join_all((100..200).map(|seed| check_seed(seed, true))).await;
}

#[tokio::test(start_paused = true)]
async fn every_job_ends_without_threads() {
    join_all((200..500).map(|seed| check_seed(seed, false))).await;
}
