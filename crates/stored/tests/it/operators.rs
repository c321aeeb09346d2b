//! What an operator sees of a kind's work, and what a retry or a discard does to it.

use std::cell::Cell;
use std::collections::BTreeMap;

use beamline::prelude::*;
use beamline::stored::{Job, JobError, Statement, Store};
use beamline::{Context, EntitySet, Outcome, testing};
use beamline_stored::admin::Decision::*;
use beamline_stored::admin::Verdict::{Discard, Retry};
use beamline_stored::admin::{MODULE, Operator, Selection, Tally, TaskReport, WALK, WorkState, concerns_on};
use beamline_stored::internal::{Backend, Query};
use serde::{Deserialize, Serialize};
use test_support::DEADLINE;
use tokio::sync::{Notify, watch};
use tokio::time::sleep;

use crate::valve::valve;

const SECOND: Duration = Duration::from_secs(1);

thread_local! {
    static IS_BROKEN: Cell<bool> = const { Cell::new(false) };
    /// Each attempt that hangs has a receiver.
    static HANGING: watch::Sender<()> = watch::Sender::new(());
}

#[derive(Default, Deserialize, Serialize)]
struct Desk(Vec<String>);

#[beamline::entity(kind = "desk", id = u16, stored)]
impl Desk {
    pub async fn lines(&self) -> Vec<String> {
        self.0.clone()
    }

    pub async fn note(&mut self, line: String) -> Outcome {
        self.0.push(line);
        if IS_BROKEN.get() { Err("it is broken".into()) } else { Ok(()) }
    }

    pub async fn send(&mut self, cx: &mut Context<Self>, to: u16) {
        cx.send::<Desk>(to).note("mail".to_owned());
    }

    pub async fn send_many(&mut self, cx: &mut Context<Self>, to: u16, count: u16) {
        for _ in 0..count {
            cx.send::<Desk>(to).note("mail".to_owned());
        }
    }

    pub async fn dawdle(&self, seconds: u32) {
        sleep(seconds * SECOND).await;
    }

    pub async fn memo(&mut self) {
        self.0.push("memo".to_owned());
    }

    pub async fn send_memo(&mut self, cx: &mut Context<Self>, to: u16) {
        cx.send::<Desk>(to).memo();
    }

    pub async fn start_polling(&mut self, cx: &mut Context<Self>) {
        cx.job("poll").poll(|desk| desk.worked());
    }

    #[job]
    async fn poll(job: Job<Self>) -> Outcome {
        sleep(Duration::from_millis(70)).await;
        Err(job.snooze(Duration::from_millis(30)))
    }

    pub async fn put_off(&mut self, cx: &mut Context<Self>) {
        cx.job("nap").nap(|desk| desk.worked());
    }

    #[job]
    async fn nap(job: Job<Self>) -> Outcome {
        if IS_BROKEN.get() { Err(job.snooze(Duration::from_hours(24))) } else { Ok(()) }
    }

    pub async fn repeat(&mut self, cx: &mut Context<Self>) {
        cx.repeating_alarm("series", cx.now(), 10 * SECOND).tick();
    }

    #[alarm(attempts = 9)]
    async fn tick(&mut self) -> Outcome {
        self.note("tick".to_owned()).await
    }

    pub async fn order(&mut self, cx: &mut Context<Self>, first: u16, count: u16, hangs: bool) {
        for name in first..first + count {
            cx.job(name).work(hangs, |desk| desk.worked());
        }
    }

    #[job(concurrency = 1, attempts = 5)]
    async fn work(_job: Job<Self>, hangs: bool) {
        if hangs {
            let _ = HANGING.with(watch::Sender::subscribe).changed().await;
        }
    }

    #[on_result]
    async fn worked(&mut self, result: Result<(), JobError>) -> Outcome {
        match result {
            Ok(()) => self.note("done".to_owned()).await,
            Err(error) => self.note(format!("{:?} {}", error.kind(), error.may_have_taken_effect())).await,
        }
    }
}

#[derive(Default, Deserialize, Serialize)]
struct DeskWithoutJobs(Vec<String>);

#[beamline::entity(kind = "desk", id = u16, stored)]
impl DeskWithoutJobs {
    pub async fn ping(&self) {}
}

#[derive(Default, Deserialize, Serialize)]
struct Shelf;

#[beamline::entity(kind = "shelf", id = u16, stored)]
impl Shelf {
    pub async fn ping(&self) {}
}

async fn new_operator() -> Outcome<Operator> {
    let node = testing::node().await?;
    Ok(Operator { peer: node.name().clone(), node, kind: "desk".to_owned(), timeout: DEADLINE })
}

async fn start(store: Store) -> Outcome<(Operator, EntitySet<DeskClient>)> {
    let operator = new_operator().await?;
    let desks = operator.node.host::<Desk>().store(store).max_attempts(1).start().await?;
    Ok((operator, desks))
}

/// Returns the groups of work after a second.
async fn summary(operator: &Operator) -> Outcome<Vec<String>> {
    sleep(SECOND).await;
    let groups = operator.count(Duration::MAX).await?.groups;
    Ok(groups.iter().map(|group| format!("{} {} {}", group.count, group.state.as_str(), group.method)).collect())
}

async fn listed(operator: &Operator) -> Outcome<Vec<TaskReport>> {
    Ok(operator.node.call(&operator.peer, (MODULE, "parked"), ("desk",)).await?)
}

fn select(method: &str, state: WorkState) -> Selection {
    Selection { method: method.to_owned(), states: vec![state], ..Selection::default() }
}

#[tokio::test(start_paused = true)]
async fn healthy_jobs_can_be_discarded_but_not_retried() -> Outcome {
    let (valve, store) = valve();
    let (operator, desks) = start(store).await?;
    desks.get(1).order(0, 1, true).await?;
    sleep(SECOND).await;
    desks.get(1).order(1, 1100, true).await?;
    assert_eq!(summary(&operator).await?, ["1100 waiting work", "1 running work"]);
    assert_eq!(operator.decide("1", "0", Retry).await?, Running);
    assert_eq!(operator.decide("1", "1", Retry).await?, NotFailed);

    let last = valve.memory.tasks().into_iter().find(|job| job.name == "999").expect("a job").delivery_id;
    assert_eq!(operator.decide("2", &last, Discard).await?, Gone);
    assert_eq!(operator.decide("1", &last, Discard).await?, Cancelled);
    let tally = operator.decide_all(&select("work", WorkState::Waiting), Discard, 2000, |_| {}).await?;
    assert_eq!(tally.decisions, BTreeMap::from([(Cancelled, 1099)]));
    assert_eq!(summary(&operator).await?, ["1 running work"]);
    assert_eq!(desks.get(1).lines().await?, ["Cancelled false"; 1100]);

    desks.erase(1).force().await?;
    assert_eq!(HANGING.with(watch::Sender::receiver_count), 1);
    assert_eq!(operator.decide("1", "0", Discard).await?, Cancelled);
    assert_eq!(summary(&operator).await?, [""; 0]);
    assert_eq!(HANGING.with(watch::Sender::receiver_count), 0);
    assert_eq!(desks.get(1).lines().await?, ["Cancelled true"]);
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn discarded_result_becomes_a_cancellation_before_it_is_dropped() -> Outcome {
    let (operator, desks) = start(Store::memory()).await?;
    IS_BROKEN.set(true);
    desks.get(1).order(0, 2, false).await?;
    for expected in [ResultReplaced, ResultDropped] {
        assert_eq!(summary(&operator).await?, ["2 parked worked"]);
        assert_eq!(operator.decide("1", "0", Discard).await?, expected);
    }
    IS_BROKEN.set(false);
    assert_eq!(operator.decide("1", "1", Discard).await?, ResultReplaced);
    assert_eq!(summary(&operator).await?, [""; 0]);
    assert_eq!(desks.get(1).lines().await?, ["Cancelled true"]);
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn failing_series_ages_from_its_first_failure_and_survives_a_discard() -> Outcome {
    let (operator, desks) = start(Store::memory()).await?;
    IS_BROKEN.set(true);
    desks.get(1).repeat().await?;
    sleep(SECOND * 13 / 2).await;
    assert_eq!(operator.count(Duration::MAX).await?.groups[0].age_seconds, Some(6));
    let alarm = listed(&operator).await?.remove(0);
    assert_eq!(alarm.error.as_deref(), Some("it is broken"));
    assert_eq!(operator.decide("1", &alarm.delivery_id, Discard).await?, RunSkipped);
    let tally = operator.decide_all(&select("tick", WorkState::Waiting), Discard, 1, |_| {}).await?;
    assert_eq!(tally.total(), 0);
    assert_eq!(summary(&operator).await?, ["1 waiting tick"]);
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn bulk_retry_ends_keeps_its_limit_and_can_be_interrupted() -> Outcome {
    let (valve, store) = valve();
    let (operator, desks) = start(store).await?;
    let parked = select("note", WorkState::Parked);
    IS_BROKEN.set(true);
    for sender in 0..300 {
        desks.get(sender).send(sender % 2).await?;
    }
    assert_eq!(summary(&operator).await?, ["300 parked note"]);
    assert_eq!(operator.decide_all(&parked, Retry, u64::MAX, |_| {}).await?.total(), 300);
    assert_eq!(summary(&operator).await?, ["300 parked note"]);

    IS_BROKEN.set(false);
    let limited = operator.decide_all(&parked, Retry, 10, |_| {}).await?;
    assert!(limited.has_more);
    assert!(!limited.is_success());
    assert_eq!(summary(&operator).await?, ["290 parked note"]);
    let has_begun = Notify::new();
    let report = |tally: &Tally| {
        assert_eq!(tally.total(), WALK as u64);
        has_begun.notify_one();
    };
    tokio::select! {
        biased;
        () = has_begun.notified() => {}
        _ = operator.decide_all(&parked, Retry, 290, report) => panic!("it should have been interrupted"),
    }
    assert!(operator.decide_all(&parked, Retry, 290, |_| {}).await?.is_success());
    assert_eq!(summary(&operator).await?, [""; 0]);
    for id in 0..2 {
        assert_eq!(desks.get(id).lines().await?.len(), 150);
    }
    assert_eq!(valve.count(|query| matches!(query, Query::FailedTask { .. })), 0);
    Ok(())
}

fn purge(method: &str) -> Selection {
    Selection { method: method.to_owned(), states: WorkState::ALL.into(), purges: true }
}

#[tokio::test(start_paused = true)]
async fn purge_removes_a_blocked_queue_but_not_later_messages() -> Outcome {
    let (operator, desks) = start(Store::memory()).await?;
    IS_BROKEN.set(true);
    for _ in 0..3 {
        desks.get(1).send_many(2, 200).await?;
    }
    assert_eq!(summary(&operator).await?, ["599 waiting note", "1 parked note"]);
    let selected = operator.select(&purge("note"), Discard).await?;
    desks.get(1).send(2).await?;
    sleep(SECOND).await;
    // Any message that a page sets free would now run.
    IS_BROKEN.set(false);
    let tally = operator.decide_selected(&selected, |_| {}).await?;
    assert_eq!(tally.decisions, BTreeMap::from([(Discarded, 600)]));
    assert_eq!(summary(&operator).await?, [""; 0]);
    assert_eq!(desks.get(2).lines().await?, ["mail"]);
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn purge_keeps_the_head_of_a_queue_after_a_page_that_was_not_confirmed() -> Outcome {
    let (operator, desks) = start(Store::memory()).await?;
    IS_BROKEN.set(true);
    for receiver in [2, 2, 2, 3] {
        desks.get(1).send_many(receiver, 200).await?;
    }
    assert_eq!(summary(&operator).await?, ["798 waiting note", "2 parked note"]);
    IS_BROKEN.set(false);
    let selected = operator.select(&purge("note"), Discard).await?;
    let is_busy = desks.get(2).dawdle(45).timeout(60 * SECOND);
    let first_purge = async {
        sleep(SECOND).await;
        operator.decide_selected(&selected, |_| {}).await
    };
    let (_, tally) = tokio::join!(is_busy, first_purge);
    let tally = tally?;
    assert!(tally.decisions.contains_key(&Unanswered), "{tally:?}");
    assert_eq!(tally.decisions[&Discarded], 200, "the other queue is purged, and this one is left");
    assert_eq!(tally.total(), 800);
    assert!(!tally.is_success());
    sleep(60 * SECOND).await;
    assert!(operator.decide_all(&purge("note"), Discard, 600, |_| {}).await?.is_success());
    assert_eq!(summary(&operator).await?, [""; 0]);
    for receiver in [2, 3] {
        assert_eq!(desks.get(receiver).lines().await?, [""; 0]);
    }
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn bulk_discard_frees_no_slot_for_a_job_that_it_has_selected() -> Outcome {
    for purges in [false, true] {
        let (valve, store) = valve();
        let (operator, desks) = start(store).await?;
        desks.get(9).order(0, 1, true).await?;
        sleep(SECOND).await;
        desks.get(2).order(0, 600, false).await?;
        assert_eq!(summary(&operator).await?, ["600 waiting work", "1 running work"]);
        valve.delay_queries(SECOND / 10);
        let all = Selection { purges, ..purge("work") };

        // The waiting jobs' entity does not answer at first.
        let selected = operator.select(&all, Discard).await?;
        let is_busy = desks.get(2).dawdle(45).timeout(60 * SECOND);
        let first_discard = async {
            sleep(SECOND).await;
            operator.decide_selected(&selected, |_| {}).await
        };
        let (_, tally) = tokio::join!(is_busy, first_discard);
        assert_eq!(tally?.decisions.get(&HeldBack), Some(&1));
        assert_eq!(HANGING.with(watch::Sender::receiver_count), 1);

        sleep(120 * SECOND).await;
        assert!(operator.decide_all(&all, Discard, 601, |_| {}).await?.is_success());
        sleep(120 * SECOND).await;
        assert_eq!(desks.get(2).lines().await?, ["Cancelled false"; 600]);
        assert_eq!(desks.get(9).lines().await?, ["Cancelled true"]);
    }
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn purge_keeps_the_other_messages_of_a_blocked_queue_in_order() -> Outcome {
    let (operator, desks) = start(Store::memory()).await?;
    IS_BROKEN.set(true);
    desks.get(1).send(2).await?;
    desks.get(1).send(2).await?;
    desks.get(1).send_memo(2).await?;
    sleep(SECOND).await;
    desks.get(1).send_memo(2).await?;
    desks.get(1).send(2).await?;
    desks.get(1).send_memo(2).await?;
    sleep(SECOND).await;
    IS_BROKEN.set(false);
    assert_eq!(operator.decide_all(&purge("memo"), Discard, 3, |_| {}).await?.total(), 3);
    sleep(60 * SECOND).await;
    assert_eq!(desks.get(2).lines().await?, [""; 0]);
    assert_eq!(summary(&operator).await?, ["2 waiting note", "1 parked note"]);
    operator.decide_all(&select("note", WorkState::Parked), Retry, 1, |_| {}).await?;
    assert_eq!(summary(&operator).await?, [""; 0]);
    assert_eq!(desks.get(2).lines().await?, ["mail"; 3]);
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn count_finds_jobs_that_change_their_state_all_the_time() -> Outcome {
    let (valve, store) = valve();
    let (operator, desks) = start(store).await?;
    for id in 0..20 {
        desks.get(id).start_polling().await?;
        sleep(Duration::from_millis(13)).await;
    }
    valve.delay_queries(Duration::from_millis(17));
    for _ in 0..30 {
        assert_eq!(operator.select(&purge("poll"), Discard).await?.count(), 20);
    }
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn discard_of_an_outdated_count_changes_nothing() -> Outcome {
    let (operator, desks) = start(Store::memory()).await?;
    IS_BROKEN.set(true);
    for sender in 0..3 {
        desks.get(sender).send(9).await?;
    }
    assert_eq!(summary(&operator).await?, ["3 parked note"]);
    let tally = operator.decide_all(&select("note", WorkState::Parked), Discard, 2, |_| {}).await?;
    assert!(tally.has_more);
    assert_eq!(summary(&operator).await?, ["3 parked note"]);
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn purge_ends_a_series_that_has_run_since_the_count() -> Outcome {
    let (operator, desks) = start(Store::memory()).await?;
    desks.get(1).repeat().await?;
    let selected = operator.select(&purge("tick"), Discard).await?;
    sleep(25 * SECOND).await;
    assert_eq!(operator.decide_selected(&selected, |_| {}).await?.decisions, BTreeMap::from([(Discarded, 1)]));
    assert_eq!(summary(&operator).await?, [""; 0]);
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn purge_leaves_a_series_that_was_set_after_the_count() -> Outcome {
    let (operator, desks) = start(Store::memory()).await?;
    desks.get(1).repeat().await?;
    sleep(SECOND).await;
    let selected = operator.select(&purge("tick"), Discard).await?;
    desks.get(1).repeat().await?;
    assert_eq!(operator.decide_selected(&selected, |_| {}).await?.decisions, BTreeMap::from([(Changed, 1)]));
    assert_eq!(summary(&operator).await?, ["1 waiting tick"]);
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn bulk_discard_fails_for_a_job_that_has_started_and_leaves_later_ones() -> Outcome {
    let (operator, desks) = start(Store::memory()).await?;
    desks.get(1).order(0, 1, true).await?;
    sleep(SECOND).await;
    desks.get(1).order(1, 2, true).await?;
    let selected = operator.select(&select("work", WorkState::Waiting), Discard).await?;
    assert_eq!(operator.decide("1", "0", Discard).await?, Cancelled);
    sleep(SECOND).await;
    desks.get(0).order(0, 1, true).await?;
    let tally = operator.decide_selected(&selected, |_| {}).await?;
    assert_eq!(tally.decisions, BTreeMap::from([(Cancelled, 1), (Changed, 1)]));
    assert!(!tally.is_success());
    assert_eq!(summary(&operator).await?, ["1 waiting work", "1 running work"]);
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn snoozed_job_only_wakes_by_name_or_as_waiting() -> Outcome {
    let (operator, desks) = start(Store::memory()).await?;
    IS_BROKEN.set(true);
    for id in 0..3 {
        desks.get(id).put_off().await?;
    }
    assert_eq!(summary(&operator).await?, ["3 waiting nap"]);
    IS_BROKEN.set(false);
    assert_eq!(operator.decide_all(&select("nap", WorkState::Failing), Retry, 3, |_| {}).await?.total(), 0);
    assert_eq!(operator.decide("0", "nap", Retry).await?, Retried);
    assert_eq!(summary(&operator).await?, ["2 waiting nap"]);
    assert!(operator.decide_all(&select("nap", WorkState::Waiting), Retry, 2, |_| {}).await?.is_success());
    assert_eq!(summary(&operator).await?, [""; 0]);
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn jobs_show_when_their_kind_or_their_method_is_gone() -> Outcome {
    let store = Store::memory();
    let (first, desks) = start(store.clone()).await?;
    desks.get(1).order(0, 3, true).await?;
    assert_eq!(summary(&first).await?, ["2 waiting work", "1 running work"]);
    assert!(listed(&first).await?.is_empty());
    first.node.stop().await;

    let operator = new_operator().await?;
    let concerns = async || -> Outcome<Vec<String>> {
        sleep(40 * SECOND).await;
        Ok(concerns_on(&operator.node, &operator.peer, DEADLINE).await?.1.iter().map(ToString::to_string).collect())
    };
    operator.node.host::<Shelf>().store(store.clone()).start().await?;
    assert_eq!(concerns().await?, ["sees 3 jobs of desk, which no node hosts"]);
    assert_eq!(summary(&operator).await?, ["2 waiting work", "1 running work"]);
    assert_eq!(listed(&operator).await?.len(), 3);

    operator.node.host::<DeskWithoutJobs>().store(store).start().await?;
    assert_eq!(concerns().await?, ["cannot run 3 jobs of desk, because it lacks the method work"]);
    assert_eq!(listed(&operator).await?.len(), 3);
    let all = Selection { method: "work".to_owned(), states: WorkState::ALL.into(), ..Selection::default() };
    assert_eq!(operator.decide_all(&all, Discard, 3, |_| {}).await?.decisions, BTreeMap::from([(Cancelled, 3)]));
    assert_eq!(concerns().await?, [""; 0]);
    Ok(())
}

#[beamline::entity(kind = "desk", stored)]
trait LooseDesk {
    async fn note(&mut self, line: Option<String>);
}

async fn concerns_after(operator: &Operator, time: Duration) -> Outcome<String> {
    sleep(time).await;
    Ok(concerns_on(&operator.node, &operator.peer, DEADLINE).await?.1.iter().map(ToString::to_string).collect())
}

#[tokio::test(start_paused = true)]
async fn unreadable_message_is_reported_at_once_and_stays_so() -> Outcome {
    for (id, line, cause) in [("007", Some("a".to_owned()), "the id is invalid"), ("7", None, "expected a string")] {
        let (valve, store) = valve();
        let (operator, _desks) = start(store).await?;
        assert_eq!(concerns_after(&operator, SECOND).await?, "");
        valve.memory.send(Statement::to::<LooseDeskClient>(id).note(line)?.parameter(), 1, valve.now(), 256)?;
        for seconds in [1, 120] {
            let concerns = concerns_after(&operator, seconds * SECOND).await?;
            assert!(concerns.contains(cause), "{concerns}");
        }
    }
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn message_for_a_newer_release_runs_after_the_deployment() -> Outcome {
    let (valve, store) = valve();
    let old = new_operator().await?;
    old.node.host::<DeskWithoutJobs>().store(store.clone()).max_attempts(1).start().await?;
    valve.memory.send(Statement::to::<Desk>(7).note("new".to_owned())?.parameter(), 1, valve.now(), 256)?;
    assert!(concerns_after(&old, 5 * SECOND).await?.starts_with("cannot read a message"));
    old.node.drain(DEADLINE).await;
    let (new, desks) = start(store).await?;
    assert_eq!(concerns_after(&new, 20 * SECOND).await?, "");
    assert_eq!(desks.get(7).lines().await?, ["new"]);
    Ok(())
}

#[derive(Default, Deserialize, Serialize)]
struct DeskWithNumber(u64);

#[beamline::entity(kind = "desk", id = u16, stored)]
impl DeskWithNumber {
    pub async fn ping(&self) {}
}

#[tokio::test(start_paused = true)]
async fn state_that_a_call_cannot_read_is_reported() -> Outcome {
    let (_valve, store) = valve();
    let (old, desks) = start(store.clone()).await?;
    desks.get(7).note("a".to_owned()).await?;
    old.node.drain(DEADLINE).await;
    let new = new_operator().await?;
    let desks = new.node.host::<DeskWithNumber>().store(store).start().await?;
    assert!(desks.get(7).ping().await.is_err());
    let concerns = concerns_after(&new, SECOND).await?;
    assert!(concerns.contains("cannot read the stored state"), "{concerns}");
    assert_eq!(concerns_after(&new, 120 * SECOND).await?, "");
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn unreadable_state_is_logged_once_while_a_message_fails_too() -> Outcome {
    let log = tempfile::NamedTempFile::new()?;
    let _subscriber = test_support::subscribe(tracing_subscriber::fmt().with_writer(log.reopen()?).finish());
    let (valve, store) = valve();
    let (old, desks) = start(store.clone()).await?;
    desks.get(7).note("a".to_owned()).await?;
    old.node.drain(DEADLINE).await;
    let new = new_operator().await?;
    let desks = new.node.host::<DeskWithNumber>().store(store).start().await?;
    valve.memory.send(Statement::to::<Desk>(8).note("b".to_owned())?.parameter(), 1, valve.now(), 256)?;
    assert!(concerns_after(&new, 5 * SECOND).await?.starts_with("cannot read a message"));
    for _ in 0..3 {
        assert!(desks.get(7).ping().await.is_err());
    }
    let log = std::fs::read_to_string(log.path())?;
    assert_eq!(log.matches("cannot read the stored state").count(), 1, "{log}");
    Ok(())
}
