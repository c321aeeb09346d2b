//! Moves an entity's jobs from one stage to the next. None of this needs its state.

use std::collections::BTreeMap;
use std::sync::Arc;

use tracing::{error, warn};

use super::known_jobs::{find, learn_names};
use super::loaded::task;
use super::{Obstacle, Session};
use crate::context::{Effect, Effects, JobEffect};
use crate::protocol::ValueError;
use crate::protocol::jobs::{Assignment, Circumstances, JobKey, PendingJob, Report, Runner, sender_kind};
use crate::protocol::rows::{Queue, Task, TaskStep, Time};
use crate::protocol::wire::Verdict;

fn take_pending(found: &mut BTreeMap<String, Task>, key: &JobKey) -> Option<PendingJob> {
    found.get(&key.name).filter(|task| task.delivery_id == key.id)?;
    PendingJob::read(found.remove(&key.name)?)
}

fn circumstances(session: &Session) -> Circumstances {
    Circumstances { lists: session.host.jobs.lists, now: session.host.now() }
}

/// Turns the jobs that a method has started or cancelled into an effect.
pub(super) async fn resolve(session: &mut Session, effects: &mut Effects) -> Result<(), Obstacle> {
    let wanted = std::mem::take(&mut effects.jobs);
    let names = wanted.iter().flatten().map(|(name, _)| name.clone()).collect();
    // The method has run, so its entity must load again.
    learn_names(session).await.map_err(|_| Obstacle::Lost)?;
    let mut found = find(session, names).await.map_err(|_| Obstacle::Lost)?;
    // The method that gets a job's result can use its name again.
    found.retain(|_, task| Some(&task.delivery_id) != effects.delivery_id.as_ref());
    match plan(session, wanted, found) {
        Ok(steps) if steps.is_empty() => {}
        steps => effects.list.push(steps.map(Effect::Jobs)),
    }
    Ok(())
}

fn plan(
    session: &Session,
    wanted: Vec<Result<(String, JobEffect), ValueError>>,
    mut rows: BTreeMap<String, Task>,
) -> Result<Vec<TaskStep>, ValueError> {
    let Session { host, id, .. } = session;
    let at = circumstances(session);
    let mut steps = Vec::new();
    for effect in wanted {
        let (name, effect) = effect?;
        let row = match effect {
            JobEffect::Start { .. } if rows.contains_key(&name) => return Err(ValueError::JobExists(name)),
            JobEffect::Start { call, on_result } => {
                let sender_kind = sender_kind(host.kind, id);
                let queue = Queue { kind: host.kind.to_owned(), id: Arc::clone(id), sender_kind, name: name.clone() };
                PendingJob::first_row(task(session, queue, call), on_result, at)
            }
            JobEffect::Cancel => {
                let Some(job) = rows.get(&name).cloned().and_then(PendingJob::read) else { continue };
                host.jobs.keep_in_reach(&job);
                steps.push(job.removal());
                job.cancel(at)
            }
        };
        steps.push(TaskStep::Put(row.clone()));
        rows.insert(name, row);
    }
    Ok(steps)
}

/// Marks jobs as running. The reply leaves after that commit, so a crash is never free.
pub(super) async fn start(
    session: &mut Session,
    runner: &Runner,
    wanted: &[(JobKey, Time)],
) -> Result<Vec<Assignment>, Obstacle> {
    let mut found = find(session, wanted.iter().map(|(key, _)| key.name.clone()).collect()).await?;
    let mut assignments = Vec::new();
    for (key, due) in wanted {
        let Some(mut job) = take_pending(&mut found, key) else { continue };
        match job.run() {
            // It has missed the reply to its last request.
            Some((current, _)) if current == runner => {}
            None if job.task.due == Some(*due) => {
                let removal = job.removal();
                job.start(runner, circumstances(session));
                session.write_steps(vec![removal, TaskStep::Put(job.task.clone())]);
            }
            _ => continue,
        }
        assignments.push(job.assignment());
    }
    Ok(assignments)
}

/// Stores how a start has ended. Returns whether that was news.
pub(super) async fn end(session: &mut Session, key: &JobKey, start: u32, report: Report) -> Result<bool, Obstacle> {
    let Some(job) = take_pending(&mut find(session, vec![key.name.clone()]).await?, key) else { return Ok(false) };
    let Session { host, id, .. } = &*session;
    let method = job.task.method.clone();
    let max_attempts = host.jobs.max_attempts(&method).unwrap_or(host.settings.max_attempts);
    let removal = job.removal();
    let error = report.error();
    let Some(next) = job.end(start, report, max_attempts, circumstances(session)) else { return Ok(false) };
    if let Some(error) = error {
        host.telemetry.failed_tasks.increment(1);
        if next.queue.kind == host.kind {
            host.telemetry.given_up.increment(1);
            error!(kind = host.kind, ?id, method, job_id = key.id, "a job is given up: {error}");
        } else {
            warn!(
                kind = host.kind,
                ?id,
                method,
                attempts = next.attempts,
                "a job has failed, and will be retried: {error}"
            );
        }
    }
    session.write_steps(vec![removal, TaskStep::Put(next)]);
    Ok(true)
}

/// Carries out an operator's decision. The entity gets a result in either case.
pub(super) fn settle(session: &Session, job: PendingJob, verdict: Verdict) -> Vec<TaskStep> {
    let removal = job.removal();
    let next = match verdict {
        Verdict::Retry => job.retry(circumstances(session)),
        Verdict::Discard => job.cancel(circumstances(session)),
    };
    vec![removal, TaskStep::Put(next)]
}
