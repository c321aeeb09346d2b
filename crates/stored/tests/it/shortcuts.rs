//! The work that a host saves itself, and that this changes no result.

use std::assert_matches;
use std::cell::Cell;
use std::sync::Mutex;

use beamline::prelude::*;
use beamline::stored::{EventError, EventStream, Job, JobError, Store};
use beamline::{Context, EntitySet, Outcome, testing};
use beamline_stored::internal::{Backend, Claim, Fence, Query, Question};
use futures_util::future::{join_all, try_join_all};
use serde::{Deserialize, Serialize, Serializer};
use tokio::time::{Instant, sleep, timeout};

use crate::valve::{Valve, valve};

const SECOND: Duration = Duration::from_secs(1);

thread_local! {
    static ENCODINGS: Cell<u64> = const { Cell::new(0) };
}

fn count_encoding<S: Serializer>(_: &(), serializer: S) -> Result<S::Ok, S::Error> {
    ENCODINGS.set(ENCODINGS.get() + 1);
    serializer.serialize_unit()
}

#[derive(Default, Deserialize, Serialize)]
struct Ledger {
    total: u64,
    visits: Mutex<u64>,
    #[serde(serialize_with = "count_encoding")]
    witness: (),
}

#[derive(Debug, Deserialize, Serialize)]
struct OutOfOrder;

#[beamline::entity(kind = "ledger", id = u16, stored, immutable_reads)]
impl Ledger {
    pub async fn add(&mut self, cx: &mut Context<Self>, number: u64) -> u64 {
        self.total += number;
        cx.emit(self.total);
        self.total
    }

    #[idempotent]
    pub async fn total(&self) -> u64 {
        self.total
    }

    pub async fn note(&self, cx: &mut Context<Self>, refuses: bool) -> Result<(), OutOfOrder> {
        cx.emit(0);
        if refuses { Err(OutOfOrder) } else { Ok(()) }
    }

    pub async fn visit(&self) {
        *self.visits.lock().expect("not poisoned") += 1;
    }

    pub async fn send(&mut self, cx: &mut Context<Self>, to: u16, first: u64, count: u64) {
        for number in first..first + count {
            cx.send::<Ledger>(to).receive(number);
        }
    }

    pub async fn order(&mut self, cx: &mut Context<Self>, name: u64, time: Duration) {
        cx.job(name).work(time, |ledger| ledger.worked());
    }

    #[job]
    async fn work(_job: Job<Self>, time: Duration) {
        sleep(time).await;
    }

    #[on_result]
    async fn worked(&mut self, result: Result<(), JobError>) {
        self.total += u64::from(result.is_ok());
    }

    /// Only counts the numbers that arrive in order.
    pub async fn receive(&mut self, number: u64) {
        self.total += u64::from(number == self.total);
    }
}

#[derive(Default, Deserialize, Serialize)]
struct Undeclared(Mutex<u64>);

#[beamline::entity(kind = "undeclared", id = u16, stored)]
impl Undeclared {
    pub async fn visit(&self) -> u64 {
        let mut visits = self.0.lock().expect("not poisoned");
        *visits += 1;
        *visits
    }
}

async fn start(store: Store) -> Outcome<(Node, EntitySet<LedgerClient>)> {
    let node = testing::node().await?;
    let ledgers = node.host::<Ledger>().store(store).start().await?;
    Ok((node, ledgers))
}

/// Returns a new host, on a store in which ledger 0 has used the keys 0 to 199.
async fn start_aged() -> Outcome<(Valve, Node, EntitySet<LedgerClient>)> {
    let (valve, store) = valve();
    let (node, ledgers) = start(store.clone()).await?;
    for key in 0..200 {
        ledgers.get(0).add(1).idempotency_key(key).await?;
    }
    node.drain(10 * SECOND).await;
    let (node, ledgers) = start(store).await?;
    Ok((valve, node, ledgers))
}

#[tokio::test(start_paused = true)]
async fn declared_read_is_only_encoded_to_check_it() -> Outcome {
    let (_node, ledgers) = start(Store::memory()).await?;
    ledgers.get(0).add(1).await?;
    let before = ENCODINGS.get();
    ledgers.get(0).total().await?;
    // Each check takes two fingerprints, and the first one after a change also takes the JSON.
    let (first_check, later_check) = if cfg!(debug_assertions) { (3, 2) } else { (0, 0) };
    assert_eq!(ENCODINGS.get() - before, first_check);
    ledgers.get(0).note(true).await.expect_err("a refusal");
    assert_eq!(ENCODINGS.get() - before, first_check + later_check);

    ledgers.get(0).note(false).await?;
    ledgers.get(0).add(1).await?;
    let mut events = ledgers.events(0, 0);
    for expected in ["1", "0", "2"] {
        assert_eq!(events.next().await.transpose()?.as_ref().map(|event| event.json()), Some(expected));
    }
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn read_that_changes_the_state_fails_if_declared_and_is_stored_otherwise() -> Outcome {
    let store = Store::memory();
    for expected in [1, 2] {
        let (node, ledgers) = start(store.clone()).await?;
        if cfg!(debug_assertions) {
            let error = ledgers.get(0).visit().await.expect_err("it breaks the declaration").to_string();
            assert!(error.contains("immutable_reads"), "{error}");
            assert_eq!(ledgers.get(0).total().await?, 0, "the change is undone");
        }
        let undeclared = node.host::<Undeclared>().store(store.clone()).start().await?;
        assert_eq!(undeclared.get(0).visit().await?, expected);
        node.drain(10 * SECOND).await;
    }
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn queued_keys_share_a_query_and_each_takes_effect_once() -> Outcome {
    let (valve, _node, ledgers) = start_aged().await?;
    let call = |key: u64| ledgers.get(0).add(1).idempotency_key(key);
    try_join_all((1000..1300).map(call)).await?;
    assert!(valve.count(|query| matches!(query, Query::Key { .. } | Query::UsedKeys { .. })) <= 3);

    // Stored keys and new ones, which are in the queue twice, next to one that no store takes.
    let invalid = ledgers.get(0).add(1).idempotency_key("a\0b");
    let keys = (2000..2050).chain(100..200).chain(2000..2050);
    let (replies, invalid) = tokio::join!(try_join_all(keys.map(call)), invalid);
    assert_eq!(replies?, Vec::from_iter((501..=550).chain(101..=200).chain(501..=550)));
    invalid.expect_err("a key with NUL");
    assert_eq!(ledgers.get(0).total().await?, 550);
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn missing_key_is_forgotten_when_a_restore_brings_it_back() -> Outcome {
    let (valve, store) = valve();
    let (_node, ledgers) = start(store).await?;
    let call = |key: u64| ledgers.get(0).add(1).idempotency_key(key);
    try_join_all((0..100).map(call)).await?;
    let before = valve.memory.back_up();
    try_join_all((100..150).map(call)).await?;
    let after = valve.memory.back_up();
    before();
    sleep(3 * SECOND).await;

    let commits = valve.commits.lock().await;
    let calls = tokio::spawn(try_join_all((100..200).map(call).collect::<Vec<_>>()));
    sleep(SECOND / 10).await;
    assert!(valve.count(|query| matches!(query, Query::UsedKeys { .. })) > 0);
    after();
    drop(commits);
    calls.await??;
    assert_eq!(ledgers.get(0).total().await?, 200);
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn lone_message_needs_one_query_and_no_poll() -> Outcome {
    let (valve, store) = valve();
    let (_node, ledgers) = start(store).await?;
    ledgers.get(1).total().await?;
    for number in 0..100 {
        ledgers.get(0).send(1, number, 1).await?;
        sleep(SECOND / 1000).await;
        assert_eq!(ledgers.get(1).total().await?, number + 1);
    }
    assert_eq!(valve.count(|query| matches!(query, Query::DueQueues { .. })), 0);
    assert_eq!(valve.count(|query| matches!(query, Query::NextTasks { .. })), 100);
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn backlog_arrives_in_order_in_large_pages() -> Outcome {
    let (valve, store) = valve();
    let (_node, ledgers) = start(store).await?;
    for first in [0, 1500] {
        ledgers.get(0).send(1, first, 1500).await?;
    }
    sleep(SECOND).await;
    assert_eq!(ledgers.get(1).total().await?, 3000);
    let pages = valve.count(|query| matches!(query, Query::NextTasks { .. }));
    assert!(pages <= 10, "{pages}");
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn readers_that_keep_up_get_events_without_a_query() -> Outcome {
    let (valve, store) = valve();
    let (_node, ledgers) = start(store).await?;
    let read = async |mut events: EventStream| -> Outcome {
        for number in 1..=200 {
            assert_eq!(events.next().await.transpose()?.map(|event| event.number()), Some(number));
        }
        Ok(())
    };
    let readers = Vec::from_iter((0..20).map(|_| tokio::spawn(read(ledgers.events(0, 0)))));
    sleep(SECOND * 15 / 2).await;
    let started = Instant::now();
    try_join_all((0..200).map(|_| ledgers.get(0).add(1))).await?;
    for reader in join_all(readers).await {
        reader??;
    }
    assert!(started.elapsed() < SECOND / 10);
    assert_eq!(valve.count(|query| matches!(query, Query::Events { .. })), 0);
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn reader_gets_no_event_from_memory_whose_commit_is_lost() -> Outcome {
    let (valve, store) = valve();
    let (_node, ledgers) = start(store).await?;
    let first_event = |mut events: EventStream| tokio::spawn(async move { events.next().await });
    let waiting = first_event(ledgers.events(0, 0));
    sleep(SECOND / 10).await;
    let commits = valve.commits.lock().await;
    let lost = tokio::spawn(ledgers.get(0).add(7));
    sleep(SECOND / 10).await;
    let late = first_event(ledgers.events(0, 0));
    sleep(SECOND / 10).await;
    assert!(!waiting.is_finished() && !late.is_finished());

    valve.memory.take("ledger", &own_claims(&valve).await?).await?;
    drop(commits);
    lost.await?.expect_err("its stamp was replaced");
    ledgers.get(0).add(1).await?;
    for reader in [waiting, late] {
        assert_eq!(reader.await?.transpose()?.as_ref().map(|event| event.json()), Some("1"));
    }
    Ok(())
}

/// Returns claims with the host's own tokens, so that it can take its shards again.
async fn own_claims(valve: &Valve) -> Outcome<Vec<Claim>> {
    let question = Question { kind: "ledger", query: Query::Fences {} };
    let fences = Backend::read(&valve.memory, &[question]).await?.pop().unwrap_or_default();
    let fences: Vec<Fence> = serde_json::from_value(fences)?;
    Ok(fences.iter().map(|fence| Claim { shard: fence.shard, token: fence.token }).collect())
}

#[tokio::test(start_paused = true)]
async fn idle_reader_needs_no_query_and_notices_a_restore_or_an_erasure() -> Outcome {
    let (valve, store) = valve();
    let (_node, ledgers) = start(store).await?;
    let mut events = ledgers.events(0, 0);
    for number in 1..=2 {
        timeout(200 * SECOND, events.next()).await.expect_err("there is no event");
        if number == 1 {
            ledgers.erase(0).await?;
        }
        ledgers.get(0).add(1).await?;
        let event = timeout(SECOND / 10, events.next()).await?.transpose()?;
        assert_eq!(event.map(|event| event.number()), Some(number));
    }
    // Only the erasure has emptied the memory.
    assert!(valve.count(|query| matches!(query, Query::Events { .. })) <= 1);

    // The backup has the host's current lease, so the restore stops no entity.
    let restore = valve.memory.back_up();
    ledgers.get(0).add(1).await?;
    events.next().await.transpose()?;
    timeout(SECOND * 3 / 2, events.next()).await.expect_err("there is no event");
    restore();
    assert_matches!(timeout(3 * SECOND, events.next()).await?, Some(Err(EventError::Restored)));
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn marked_read_outlasts_a_lost_commit_and_stores_no_key() -> Outcome {
    let (valve, store) = valve();
    let (_node, ledgers) = start(store).await?;
    ledgers.get(0).add(1).await?;
    let commits = valve.commits.lock().await;
    let lost = tokio::spawn(ledgers.get(0).add(7));
    let read = tokio::spawn(ledgers.get(0).total());
    sleep(SECOND / 10).await;
    valve.memory.take("ledger", &own_claims(&valve).await?).await?;
    drop(commits);
    assert!(!lost.await?.expect_err("its stamp was replaced").is_safe_to_retry());
    assert_eq!(read.await??, 1);
    assert_eq!(valve.count(|query| matches!(query, Query::Key { .. } | Query::UsedKeys { .. })), 0);
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn erased_events_are_gone_from_memory_too() -> Outcome {
    let (_node, ledgers) = start(Store::memory()).await?;
    timeout(SECOND / 10, ledgers.events(0, 0).next()).await.expect_err("there is no event yet");
    ledgers.get(0).add(1).await?;
    ledgers.erase(0).await?;
    assert_matches!(ledgers.events(0, 0).next().await, Some(Err(EventError::Expired)));
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn entity_with_few_jobs_starts_them_without_looking_them_up() -> Outcome {
    let (valve, store) = valve();
    let (_node, ledgers) = start(store).await?;
    for round in 1..=10 {
        try_join_all((0..20).map(|name| ledgers.get(0).order(name, Duration::ZERO))).await?;
        sleep(SECOND).await;
        assert_eq!(ledgers.get(0).total().await?, 20 * round);
    }
    assert_eq!(valve.count(|query| matches!(query, Query::Jobs { .. } | Query::NamedJobs { .. })), 1);
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn names_of_jobs_stay_in_use_through_a_reload_and_beyond_the_memory() -> Outcome {
    const TIME: Duration = Duration::from_secs(60);
    for (before, after) in [(3, 3), (60, 10), (70, 3)] {
        let (valve, store) = valve();
        let (_node, ledgers) = start(store).await?;
        let order = |name: u64| ledgers.get(0).order(name, TIME);
        try_join_all((0..before).map(order)).await?;
        sleep(SECOND).await;
        valve.memory.take("ledger", &own_claims(&valve).await?).await?;
        order(before).await.expect_err("its stamp was replaced");

        // The second order of each name arrives before the first is committed.
        let names = (before..before + after).chain(0..before + after);
        let replies = join_all(names.map(order)).await;
        for (place, reply) in (0..).zip(replies) {
            assert_eq!(reply.is_ok(), place < after, "{place} of {before} and {after}: {reply:?}");
        }
        sleep(2 * TIME).await;
        assert_eq!(ledgers.get(0).total().await?, before + after);
        try_join_all((0..before + after).map(order)).await?;
    }
    Ok(())
}
