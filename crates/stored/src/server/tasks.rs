//! Runs an entity's due alarms and messages. Each is removed in the commit that has its effects, so it takes effect once.
//!
//! The entity reads them itself, after its own commits, so it never sees one that it has already run or cancelled.

use std::panic::AssertUnwindSafe;
use std::time::Duration;

use beamline_methods::internal::{Handled, Incoming};
use beamline_node::internal::hosting;
use beamline_node::internal::hosting::describe_panic;
use beamline_term::Term;
use beamline_term::serde::from_term;
use futures_util::FutureExt;
use tokio::time::{Instant, timeout};
use tracing::Instrument;

use super::inbox::Page;
use super::loaded::{Invocation, Loaded, message};
use super::{LazyEntity, Obstacle, Session, alarms, failures};
use crate::entity::StoredEntity;
use crate::lock;
use crate::protocol::MAX_ITEM_SIZE;
use crate::protocol::agenda::Turn;
use crate::protocol::rows::{Change, Encoded, MAX_PAGE, TaskStep, Time};
use crate::protocol::task::{Failure, Fate, Form, Isolation, Policy, Task, Work};
use crate::protocol::wire::{method_of, with_refusal};
use crate::stored_call::{StoredCall, encode};

/// After this long, the entity takes its waiting calls before it starts another task.
const TIME_SLICE: Duration = Duration::from_millis(100);

/// A task has no caller who would give up, so by default it fails after this long.
pub(crate) const TASK_TIMEOUT: Duration = Duration::from_secs(60);

/// A task that became due this long after its shard was taken from a dead host may still have run there, by that host's clock.
const CLOCK_SKEW: Duration = Duration::from_secs(5);

enum Attempt {
    Done,
    Failed(String),
    /// No sender can be told.
    Refused(String),
}

/// What has become of a due task.
pub(super) enum Step {
    Ran,
    Failed,
    /// It has not started, because it needs more isolation.
    Needs(Isolation),
}

/// Runs one turn. Returns whether more tasks may be due, and has then asked for another.
pub(super) async fn run_due<E: StoredEntity>(
    entity: &mut LazyEntity<E>,
    session: &mut Session,
) -> Result<bool, Obstacle> {
    let turn = session.host.take_turn(&session.id);
    let granted = turn.isolation;
    session.committed().await?;
    let now = session.host.now();
    let (page, next_alarm) =
        tokio::try_join!(biased; entity.inbox.read(session, turn, now), alarms::next_time::<E>(session))?;
    session.next_alarm = Some(next_alarm);
    let Some(page) = page else { return Ok(false) };
    if page.tasks.iter().any(|task| !task.work.is_alarm()) {
        // A message can be visible before a standby has it, and a failover would then take it back.
        session.host.depend_on_next_commit(&mut session.position, &session.id);
    }
    let next = run_page(entity, session, &page, granted, now).await?;
    if let Some(isolation) = next {
        session.host.request_turn(&session.id, Turn { isolation, ..Turn::since(page.since()) });
    }
    Ok(next.is_some())
}

/// Returns the isolation for the next turn, if one is needed.
async fn run_page<E: StoredEntity>(
    entity: &mut LazyEntity<E>,
    session: &mut Session,
    page: &Page,
    granted: Isolation,
    now: Time,
) -> Result<Option<Isolation>, Obstacle> {
    let started = Instant::now();
    let mut has_more = page.is_full;
    entity.inbox.keeps_up = false;
    entity.inbox.working_since = None;
    let mut blocked = None;
    let mut are_alarms_stale = false;
    for task in &page.tasks {
        let queue = task.queue();
        if blocked.as_ref() == Some(&queue) {
            // The next turn clears its time.
            has_more = true;
            continue;
        }
        let worked = entity.inbox.working_since.unwrap_or(started).elapsed();
        if worked >= TIME_SLICE || (are_alarms_stale && task.work.is_alarm()) {
            return Ok(Some(Isolation::Shared));
        }
        let Some(due) = page.due_part_of(&queue) else { continue };
        if task.progress.holds_up_queue(now) {
            session.write_steps(vec![TaskStep::Block { queue: queue.clone(), number: due.number }]);
            blocked = Some(queue);
            continue;
        }
        // The sender's clock can be ahead.
        let sent = task.progress.time().unwrap_or(due.since).min(now);
        if !task.work.is_alarm() && session.next_alarm.is_some_and(|next| next < sent) {
            alarms::run_until(entity, session, sent.before(Duration::from_millis(1))).await?;
            are_alarms_stale = true;
        }
        // Without a grant, a task that needs isolation does not start.
        let is_isolated = granted != Isolation::Shared
            && task.isolation(may_have_killed(entity, session, task, due.since)) != Isolation::Shared;
        match step(entity, session, task, due.since, granted).await? {
            Step::Ran => {}
            Step::Failed => blocked = Some(queue),
            Step::Needs(needed) => return Ok(Some(needed)),
        }
        are_alarms_stale |= !session.changed_alarms.is_empty();
        if is_isolated {
            return Ok(Some(Isolation::Shared));
        }
    }
    entity.inbox.keeps_up = blocked.is_none();
    Ok(has_more.then_some(Isolation::Shared))
}

/// Runs a task that became due at this time, with the precautions that it needs.
pub(super) async fn step<E: StoredEntity>(
    entity: &mut LazyEntity<E>,
    session: &mut Session,
    task: &Task,
    due: Time,
    granted: Isolation,
) -> Result<Step, Obstacle> {
    session.changed_alarms.clear();
    let is_suspect = may_have_killed(entity, session, task, due);
    let needed = task.isolation(is_suspect);
    if needed > granted {
        return Ok(Step::Needs(needed));
    }
    if !is_suspect {
        return run_task(entity, session, task).await;
    }
    // It may have been unblocked since it was read. Without a time, no poll would find it again after an interruption.
    let with_time = || task.clone().at(task.progress.time().unwrap_or(due));
    if fail::<E>(session, &with_time(), &Failure::Crash) != Fate::Marked {
        return Ok(Step::Failed);
    }
    // A mark rewrites an alarm's row, but does not set it again.
    session.changed_alarms.clear();
    session.host.remember_mark(entity.token, &task.delivery_id);
    session.committed().await?;
    let attempt = run_task(entity, session, task).await;
    if matches!(attempt, Err(Obstacle::Store(_))) {
        // Its entity has not loaded, so another task that kills the host now must not count against it.
        session.write_steps(task.replace(with_time()));
    }
    attempt
}

/// Returns whether a task that was due at this time may have been running when its shard's last host died.
fn may_have_killed<E: StoredEntity>(entity: &LazyEntity<E>, session: &Session, task: &Task, due: Time) -> bool {
    let host = &session.host;
    // An entity commits before it reads another page, so the last host cannot have come any further.
    if entity.inbox.started >= 2 * MAX_PAGE {
        return false;
    }
    let taken = host.placement.taken_from_dead_host(host.shard_of(&session.id), Some(entity.token));
    taken.is_some_and(|ago| host.now().since(due) + CLOCK_SKEW >= ago)
        && !host.has_marked(entity.token, &task.delivery_id)
}

/// Runs a task, and postpones it if it fails.
async fn run_task<E: StoredEntity>(
    entity: &mut LazyEntity<E>,
    session: &mut Session,
    task: &Task,
) -> Result<Step, Obstacle> {
    entity.inbox.started += 1;
    let span = hosting::continue_trace(task.trace.as_ref().and_then(Encoded::bytes), || {
        format!("{}.{}", task.owner.kind, task.method)
    });
    let failure = match isolated_attempt(entity, session, task).instrument(span).await {
        Ok(Attempt::Done) => {
            entity.inbox.finished(task);
            return Ok(Step::Ran);
        }
        Ok(Attempt::Failed(error)) | Err(Obstacle::Import(error)) => Failure::Fault(error, None),
        Ok(Attempt::Refused(error)) => Failure::Hopeless(error),
        Err(Obstacle::NotUnderstood(error)) => Failure::NotUnderstood(error),
        Err(obstacle) => return Err(obstacle),
    };
    fail::<E>(session, task, &failure);
    Ok(Step::Failed)
}

/// Runs a task, and also counts as its failure what goes wrong outside its method.
async fn isolated_attempt<E: StoredEntity>(
    entity: &mut LazyEntity<E>,
    session: &mut Session,
    task: &Task,
) -> Result<Attempt, Obstacle> {
    if let Some(rejection) = lock(&session.host.rejected).remove(&task.delivery_id) {
        return Ok(Attempt::Failed(rejection));
    }
    // The store may have rejected another task of the same commit, so a retry shares none with the entity's others.
    if task.has_failed() {
        session.committed().await?;
    }
    let result = AssertUnwindSafe(attempt(entity, session, task)).catch_unwind().await;
    if task.has_failed() || result.is_err() {
        session.committed().await?;
    }
    result.unwrap_or_else(|panic| {
        entity.loaded = None;
        Ok(Attempt::Failed(describe_panic(panic.as_ref())))
    })
}

async fn attempt<E: StoredEntity>(
    entity: &mut LazyEntity<E>,
    session: &mut Session,
    task: &Task,
) -> Result<Attempt, Obstacle> {
    let (form, request) = Form::of(task).ok_or_else(|| Obstacle::NotUnderstood("its request is damaged".to_owned()))?;
    let work = match &form {
        Form::GivenUp(error) => Invocation::GiveUp(decode::<E>(task, &request)?, error.clone()),
        Form::Once | Form::Series(_) => Invocation::Method(decode::<E>(task, &request)?),
    };
    let limit = failures::options::<E>(task, &form).limits.timeout.unwrap_or(TASK_TIMEOUT);
    entity.get(session).await?;
    session.confirmed().await?;
    entity.inbox.working_since.get_or_insert_with(Instant::now);
    let loaded = entity.get(session).await?;
    if let Some(due) = task.progress.time().filter(|_| task.work.is_alarm()) {
        session.host.telemetry.record_alarm(session.host.now().since(due));
    }
    let handled = timeout(limit, loaded.run(session, work, Some(task))).await;
    let attempt = match handled.unwrap_or_else(|_| Ok(Handled::Fault(format!("it did not finish within {limit:?}"))))? {
        Handled::Done(_) => {
            let now = session.host.now();
            // These go first, so that the method can set its own alarm again, or end its series.
            let mut steps = task.finish(now);
            if let Form::Series(series) = form {
                steps.push(series.next_run(task, &request, now, &mut rand::rng()).put());
            }
            match loaded.save(session, Change { steps, ..Change::default() }) {
                Ok(()) => return Ok(Attempt::Done),
                Err(error) => Attempt::Failed(error.to_string()),
            }
        }
        Handled::Refused(reply) if matches!(task.work, Work::Outbox { .. }) => {
            Attempt::Refused(describe_refusal(&reply))
        }
        Handled::Refused(reply) => {
            return_refusal(loaded, session, task, &reply).map_or_else(Attempt::Failed, |()| Attempt::Done)
        }
        Handled::Fault(error) => Attempt::Failed(error),
    };
    loaded.roll_back()?;
    Ok(attempt)
}

fn decode<E: StoredEntity>(task: &Task, request: &Term) -> Result<E::Request, Obstacle> {
    // Like a call, a message from the outbox cannot run the methods in `TIMERS`.
    let decoded = match !matches!(task.work, Work::Outbox { .. }) && E::TIMERS.contains(&method_of(request)) {
        true => from_term::<Incoming<E, true>>(request).map(|incoming| incoming.request),
        false => from_term::<Incoming<E, false>>(request).map(|incoming| incoming.request),
    };
    decoded.map_err(Obstacle::not_understood)
}

/// Names a refusal without its contents, which operators do not see.
fn describe_refusal(reply: &[u8]) -> String {
    match Encoded::new(reply).term().as_ref().and_then(Term::as_tuple) {
        Some([_, reason]) if !method_of(reason).is_empty() => format!("it was refused with {}", method_of(reason)),
        _ => "it was refused".to_owned(),
    }
}

/// Replaces a refused message with one to its sender's `#[on_refusal]` method.
fn return_refusal<E: StoredEntity>(
    loaded: &mut Loaded<E>,
    session: &mut Session,
    task: &Task,
    reply: &[u8],
) -> Result<(), String> {
    const UNEXPECTED: &str = "it was refused, and its sender's release expected no refusal";
    let Work::Message { sender, on_refusal: Some(handler) } = &task.work else { return Err(UNEXPECTED.to_owned()) };
    let request =
        handler.term().and_then(|handler| with_refusal(&handler, Encoded::new(reply).term()?)).ok_or(UNEXPECTED)?;
    let encoded = encode("a refusal", &request, 2 * MAX_ITEM_SIZE).map_err(|error| error.to_string())?;
    let call = StoredCall::new(method_of(&request), encoded);
    let answer = message(session, &mut loaded.row, sender.clone(), call, None);
    let mut steps = task.finish(session.host.now());
    steps.push(answer.put());
    session.write(Change { state: Some(loaded.row.clone()), steps, ..Change::default() });
    Ok(())
}

fn fail<E: StoredEntity>(session: &mut Session, task: &Task, failure: &Failure) -> Fate {
    let options = Form::of(task).map(|(form, _)| failures::options::<E>(task, &form)).unwrap_or_default();
    let max_attempts = options.limits.attempts.unwrap_or(session.host.settings.max_attempts);
    failures::record(session, task, failure, Policy { max_attempts, has_handler: options.has_handler })
}
