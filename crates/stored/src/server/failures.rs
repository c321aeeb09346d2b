//! Stores and logs what follows a task's failure, and carries out an operator's decision about it.

use std::sync::Arc;

use tracing::{error, warn};

use super::{Obstacle, Session};
use crate::entity::{AlarmMethod, StoredEntity};
use crate::protocol::columns::{Content, Stage};
use crate::protocol::queries::ask;
use crate::protocol::task::{Failure, Fate, Form, Policy, Task, Work, after_failure, after_verdict};
use crate::protocol::wire::Verdict;

/// Returns the options of a task. They are the defaults unless it runs an `#[alarm]` method as an alarm.
pub(super) fn options<E: StoredEntity>(task: &Task, form: &Form) -> AlarmMethod {
    let applies = task.work.is_alarm() && !matches!(form, Form::GivenUp(_));
    E::ALARMS.iter().find(|alarm| applies && alarm.names.contains(&&*task.method)).copied().unwrap_or_default()
}

/// Stores what follows a failure.
pub(super) fn record(session: &mut Session, task: &Task, failure: &Failure, policy: Policy) -> Fate {
    let (fate, steps) = after_failure(task, failure, policy, session.host.now(), &mut rand::rng());
    log(session, task, &fate);
    session.write_steps(steps);
    fate
}

fn log(Session { host, id, .. }: &Session, Task { work, method, delivery_id, .. }: &Task, fate: &Fate) {
    let kind = host.kind;
    let what = match work {
        Work::Alarm { .. } => "an alarm",
        Work::Message { .. } | Work::Outbox { .. } => "a message",
        Work::Job(_) => "a job",
        Work::JobResult { .. } => "the handler of a job's result",
        Work::Unknown { .. } => "a task",
    };
    match fate {
        Fate::Marked => return,
        Fate::Retried { error, attempts } => {
            warn!(kind, ?id, method, attempts, "{what} has failed, and will be retried: {error}")
        }
        Fate::GivenUp { error } => {
            host.telemetry.given_up.increment(1);
            match work {
                Work::Job(_) => error!(kind, ?id, method, job_id = delivery_id, "{what} is given up: {error}"),
                _ => error!(kind, ?id, method, delivery_id, "{what} is given up: {error}"),
            }
        }
        Fate::Parked { error } => {
            error!(kind, ?id, method, delivery_id, "{what} is parked: {error}; see `beamline stored`")
        }
    }
    host.telemetry.failed_tasks.increment(1);
}

/// Retries or discards a task that has failed. Returns whether there is such a task.
pub(super) async fn settle(session: &mut Session, delivery_id: String, verdict: Verdict) -> Result<bool, Obstacle> {
    let Some(task) = find_failed(session, delivery_id).await? else { return Ok(false) };
    warn!(kind = session.host.kind, id = ?session.id, method = task.method, delivery_id = task.delivery_id, ?verdict, "an operator has decided");
    // Without its record, a job could get no result.
    if let Work::Unknown { queue, .. } = &task.work
        && matches!(queue.content(), Content::Job(Stage::Waiting | Stage::Running))
    {
        return Ok(false);
    }
    session.write_steps(after_verdict(task, verdict, session.host.now(), &mut rand::rng()));
    Ok(true)
}

async fn find_failed(session: &Session, delivery_id: String) -> Result<Option<Task>, Obstacle> {
    let Session { host, id, .. } = session;
    session.committed().await?;
    for kind in [host.kind, host.jobs.lists.waiting, host.jobs.lists.running] {
        // An operator's text must not fail the queries of other entities, so this one goes alone.
        let query = ask::FailedTask { delivery_id: delivery_id.clone() };
        if let Some(row) = host.store.read(kind, query).await.map_err(Arc::new)?.pop() {
            let task = row.decode();
            return Ok((task.owner.id == *id && task.has_failed()).then_some(task));
        }
    }
    Ok(None)
}
