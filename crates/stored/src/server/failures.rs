//! Retries, gives up or parks an alarm or a message that has failed, and carries out an operator's decision about it.

use std::sync::Arc;
use std::time::Duration;

use beamline_term::Term;
use tracing::{error, warn};

use super::{Obstacle, Session, jobs};
use crate::entity::{AlarmMethod, StoredEntity};
use crate::protocol::alarm_forms::{Form, Series};
use crate::protocol::jobs::{PendingJob, entity_id};
use crate::protocol::queries::ask;
use crate::protocol::retry;
use crate::protocol::rows::{Origin, Task, TaskStep, Time, new_delivery_id};
use crate::protocol::wire::Verdict;

/// What a failure says about the next attempt.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Outlook {
    /// It may succeed, and this one counts.
    Fault,
    /// The next deployment may understand the task, however long that takes.
    NotUnderstood,
    /// There must be none, because the task has killed its hosts or was refused.
    Hopeless,
}

/// Returns the options of a task. They are the defaults unless it runs an `#[alarm]` method as an alarm.
pub(super) fn options<E: StoredEntity>(task: &Task, form: &Form) -> AlarmMethod {
    let applies = task.queue.is_alarm() && !matches!(form, Form::GivenUp(_));
    E::ALARMS.iter().find(|alarm| applies && alarm.names.contains(&&*task.method)).copied().unwrap_or_default()
}

/// Returns the steps that follow a failure.
pub(super) fn postpone<E: StoredEntity>(
    session: &Session,
    task: &Task,
    error: &str,
    outlook: Outlook,
) -> Vec<TaskStep> {
    let host = &session.host;
    let now = host.now();
    let (form, request) = Form::of(task).unwrap_or((Form::Once, Term::atom("nil")));
    let AlarmMethod { limits, has_handler, .. } = options::<E>(task, &form);
    let mut failed = task.clone();
    let mut failures = task.attempts;
    if let Form::Series(series) = form
        && outlook == Outlook::Fault
    {
        // An operator's retry only resets the column.
        failures = failures.min(series.failures);
        failed.request = Form::Series(Series { failures: failures + 1, ..series }).wrap(&request);
    }
    let is_retried = match outlook {
        Outlook::Fault => failures.saturating_add(1) < limits.attempts.unwrap_or(host.settings.max_attempts),
        Outlook::NotUnderstood => true,
        Outlook::Hopeless => false,
    };
    // Jitter keeps tasks that failed together from retrying in the same commit.
    let pause = retry::backoff(failures) + Duration::from_millis(rand::random_range(0..500));
    retry::fail(&mut failed, error, is_retried.then(|| now.after(pause)));
    log(session, &failed, has_handler);

    let mut rows = Vec::new();
    match form {
        _ if task.queue.origin() == Origin::Transaction => {
            // All transactions share a queue, so this message leaves it instead of holding up the others.
            failed.queue.name.clone_from(&failed.delivery_id);
            rows.push(failed);
        }
        _ if is_retried => return retry::replace(failed),
        Form::Series(series) => {
            let name = &task.queue.name;
            if has_handler {
                rows.push(renamed(give_up(&failed, &request, now), format!("{name} ({})", task.delivery_id)));
            }
            if outlook == Outlook::Hopeless {
                // Each further run would kill more hosts.
                rows.push(failed);
            } else {
                rows.push(series.next_run(task, &request, now));
                let single = Task { request: Form::Once.wrap(&request), ..failed };
                rows.extend((!has_handler).then(|| renamed(single, format!("{name} (given up)"))));
            }
        }
        Form::Once if has_handler => rows.push(give_up(&failed, &request, now)),
        Form::Once | Form::GivenUp(_) => return retry::replace(failed),
    }
    retry::finish(task, now).into_iter().chain(rows.into_iter().map(TaskStep::Put)).collect()
}

/// Returns the alarm that runs the `on_give_up` method of one that has failed.
fn give_up(failed: &Task, request: &Term, now: Time) -> Task {
    let request = Form::GivenUp(failed.error.clone().unwrap_or_default()).wrap(request);
    Task { delivery_id: new_delivery_id(), request, due: Some(now), attempts: 0, error: None, ..failed.clone() }
}

fn renamed(mut alarm: Task, name: String) -> Task {
    alarm.queue.name = name;
    alarm
}

fn log(session: &Session, Task { queue, method, attempts, delivery_id, due, error, .. }: &Task, has_handler: bool) {
    let telemetry = &session.host.telemetry;
    telemetry.failed_tasks.increment(1);
    let what = match queue.origin() {
        Origin::Alarm => "an alarm",
        Origin::Job => "the handler of a job's result",
        Origin::Entity | Origin::Transaction => "a message",
    };
    let error = error.as_deref().unwrap_or_default();
    if due.is_some() {
        warn!(kind = queue.kind, id = ?queue.id, method, attempts, "{what} has failed, and will be retried: {error}");
    } else if has_handler {
        telemetry.given_up.increment(1);
        error!(kind = queue.kind, id = ?queue.id, method, delivery_id, "{what} is given up: {error}");
    } else {
        error!(kind = queue.kind, id = ?queue.id, method, delivery_id, "{what} is parked: {error}; see `beamline stored`");
    }
}

/// Retries or discards a task that has failed. Returns whether there is such a task.
pub(super) async fn settle(session: &mut Session, delivery_id: String, verdict: Verdict) -> Result<bool, Obstacle> {
    let Some(task) = find_failed(session, delivery_id).await? else { return Ok(false) };
    warn!(kind = session.host.kind, id = ?session.id, method = task.method, delivery_id = task.delivery_id, ?verdict, "an operator has decided");
    if task.queue.kind != session.host.kind {
        let Some(job) = PendingJob::read(task) else { return Ok(false) };
        session.write_steps(jobs::settle(session, job, verdict));
        return Ok(true);
    }
    let now = session.host.now();
    let mut steps = retry::finish(&task, now);
    match (verdict, Form::of(&task)) {
        (Verdict::Retry, _) => steps.push(TaskStep::Put(Task { due: Some(now), attempts: 0, error: None, ..task })),
        (Verdict::Discard, Some((Form::Series(series), request))) => {
            steps.push(TaskStep::Put(series.next_run(&task, &request, now)))
        }
        (Verdict::Discard, _) => {}
    }
    session.write_steps(steps);
    Ok(true)
}

async fn find_failed(session: &Session, delivery_id: String) -> Result<Option<Task>, Obstacle> {
    let Session { host, id, .. } = session;
    session.committed().await?;
    for kind in [host.kind, host.jobs.lists.waiting, host.jobs.lists.running] {
        // An operator's text must not fail the queries of other entities, so this one goes alone.
        let query = ask::FailedTask { delivery_id: delivery_id.clone() };
        if let Some(task) = host.store.read(kind, query).await.map_err(Arc::new)?.pop() {
            let is_own = entity_id(&task.queue.sender_kind).unwrap_or(&task.queue.id) == &**id;
            return Ok((is_own && task.attempts > 0).then_some(task));
        }
    }
    Ok(None)
}
