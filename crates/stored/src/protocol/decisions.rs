//! Which work an operator can retry or discard, and what that does to a job's result.

use beamline_term::Term;
use beamline_term::serde::to_term;
use rand::Rng;

use super::columns::{Content, Stage};
use super::jobs::Ending;
use super::rows::{Encoded, TaskStep, Time};
use super::task::{Form, Task, Work, after_verdict};
use super::wire::{Verdict, with_refusal};
use super::work::{Decision, Selection, WorkState};

/// Returns what a verdict would do to a task. A bulk command leaves it alone if it has left the selection.
pub(crate) fn judge(task: &Task, verdict: Verdict, selection: Option<&Selection>) -> Decision {
    let content = task.queue().content();
    let is_running = content == Content::Job(Stage::Running);
    let state = WorkState::of(is_running, task.has_failed(), task.progress.time().is_some());
    if selection.is_some_and(|selection| !selection.has(&task.method, state)) {
        return Decision::Gone;
    }
    match (&task.work, verdict) {
        // Without its record, a job could get no result.
        (Work::Unknown { .. }, _) if is_running || content == Content::Job(Stage::Waiting) => Decision::Unreadable,
        (Work::Job(_), Verdict::Discard) => Decision::Cancelled,
        _ if is_running => Decision::Running,
        (Work::JobResult { .. }, _) if !task.has_failed() => Decision::Finished,
        _ if !task.has_failed() => Decision::NotFailed,
        (_, Verdict::Retry) => Decision::Retried,
        (Work::JobResult { .. }, _) if cancellation(task).is_some() => Decision::ResultReplaced,
        _ if content == Content::Job(Stage::Finished) => Decision::ResultDropped,
        _ if matches!(Form::of(task), Some((Form::Series(_), _))) => Decision::RunSkipped,
        _ => Decision::Discarded,
    }
}

/// Returns the steps of a verdict that takes effect.
pub(crate) fn carry_out(task: Task, verdict: Verdict, now: Time, random: &mut impl Rng) -> Vec<TaskStep> {
    if let (Work::JobResult { .. }, Verdict::Discard) = (&task.work, verdict)
        && let Some(request) = cancellation(&task)
    {
        // Otherwise the entity would wait for its job for ever.
        return after_verdict(Task { request, ..task }, Verdict::Retry, now, random);
    }
    after_verdict(task, verdict, now, random)
}

/// Returns a result's request with `Cancelled` in the place of its value, unless it already has that.
fn cancellation(result: &Task) -> Option<Encoded> {
    let request = result.request.term()?;
    let cancelled = |has_run| with_refusal(&request, to_term(&Ending::<Term, Term>::Cancelled(has_run)).ok()?);
    let replacement = cancelled(true)?;
    (request != replacement && request != cancelled(false)?).then(|| Encoded::of(&replacement))
}
