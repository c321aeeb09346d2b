//! What happens to an alarm or a message that has run, or has failed.

use std::time::Duration;

use beamline_term::escape_controls;

use super::rows::{Task, TaskStep, Time};

const FIRST_DELAY: Duration = Duration::from_secs(1);
const MAX_DELAY: Duration = Duration::from_secs(60);
const MAX_ERROR_LENGTH: usize = 1000;

pub(crate) fn finish(task: &Task) -> TaskStep {
    TaskStep::Finish { queue: task.queue.clone(), number: task.number, delivery_id: task.delivery_id.clone() }
}

/// Counts a failure. The task is parked after `max_attempts`, if there is such a limit.
pub(crate) fn fail(task: &mut Task, error: &str, now: Time, max_attempts: Option<u32>) {
    let delay = MAX_DELAY.min(FIRST_DELAY * 2_u32.pow(task.attempts.min(16)));
    task.attempts = task.attempts.saturating_add(1);
    task.due = max_attempts.is_none_or(|limit| task.attempts < limit).then(|| now.after(delay));
    task.error = Some(escape_controls(error).chars().take(MAX_ERROR_LENGTH).collect());
}

/// Stores a task's new time. The tasks behind it get the same, so that no poll finds them before.
pub(crate) fn reschedule(task: Task) -> Vec<TaskStep> {
    vec![finish(&task), TaskStep::Postpone { queue: task.queue.clone(), due: task.due }, TaskStep::Put(task)]
}
