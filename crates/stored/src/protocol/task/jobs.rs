//! The stages of a job.
//!
//! ```text
//!            start              value, refusal, last failure
//! waiting ----------> running --------------------------------> finished ---> removed with its handler's effects
//!    ^ |                 |                                         ^
//!    | +-----------------|------- cancelled, or a late result -----+
//!    +-------------------+ fault, crash, drain
//! ```
//!
//! A job has one row at any time, and only its entity changes that. So one result becomes a message to the entity, and later
//! ones find nothing. The first two stages have kinds of their own, where no search for alarms and messages looks.

use std::time::Duration;

use beamline_term::Term;
use beamline_term::serde::to_term;

use super::{Failure, Task, Work};
use crate::protocol::jobs::{Assignment, Ending, Report, Runner};
use crate::protocol::rows::{Encoded, Time};
use crate::protocol::wire::{method_of, with_refusal};

/// A job that is waiting or running. Its methods take its task, and return that of its next stage.
#[derive(Clone, Debug)]
pub(crate) struct Job {
    pub(crate) name: String,
    pub(crate) on_result: Term,
    pub(crate) starts: u32,
    /// The attempts that are used up. Its task also counts the hosts that did not understand it.
    pub(crate) failures: u32,
    /// `None` while it waits.
    pub(crate) runner: Option<Runner>,
}

/// What a report means for a job.
pub(crate) enum JobEnd {
    Outdated,
    Becomes(Box<Task>),
    Failed(Failure),
}

impl Task {
    pub(crate) fn job(&self) -> Option<&Job> {
        match &self.work {
            Work::Job(job) => Some(job),
            _ => None,
        }
    }

    /// Returns the runner of a running job, and the number of its start.
    pub(crate) fn run(&self) -> Option<(Runner, u32)> {
        let job = self.job()?;
        Some((job.runner.clone()?, job.starts))
    }

    pub(crate) fn assignment(self) -> Option<Assignment> {
        let Task { work: Work::Job(job), delivery_id: id, request, trace, .. } = self else { return None };
        Some(Assignment { id, start: job.starts, attempt: job.failures + 1, request, trace })
    }
}

impl Job {
    pub(crate) fn new(name: String, on_result: Term) -> Job {
        Job { name, on_result, starts: 0, failures: 0, runner: None }
    }

    pub(crate) fn start(&self, task: &Task, runner: &Runner, now: Time) -> Task {
        let job = Job { starts: self.starts + 1, runner: Some(runner.clone()), ..self.clone() };
        Task { work: Work::Job(job), ..task.clone().at(now) }
    }

    /// A result counts whichever start it comes from.
    pub(crate) fn end(&self, task: &Task, start: u32, report: Report, now: Time) -> JobEnd {
        let is_current = self.runner.is_some() && self.starts == start;
        let becomes = |next| JobEnd::Becomes(Box::new(next));
        match report {
            Report::Value(value) => becomes(self.finish(task, &Ending::Value { value }, now)),
            Report::Refused(reply) => {
                // A restore can take back the count of starts.
                let had_other_start = start > 1 || self.starts > 1;
                becomes(self.finish(task, &Ending::Refused(reply, had_other_start), now))
            }
            Report::Unstorable(error) => JobEnd::Failed(Failure::Hopeless(error)),
            _ if !is_current => JobEnd::Outdated,
            Report::Interrupted => {
                becomes(Task { work: Work::Job(Job { runner: None, ..self.clone() }), ..task.clone().at(now) })
            }
            Report::NotUnderstood(error) => JobEnd::Failed(Failure::NotUnderstood(error)),
            Report::Crashed => JobEnd::Failed(Failure::Crash),
            Report::Fault(error, pause) => JobEnd::Failed(Failure::Fault(error, pause.map(Duration::from_millis))),
        }
    }

    pub(crate) fn cancel(&self, task: &Task, now: Time) -> Task {
        self.finish(task, &Ending::Cancelled(self.starts > 0), now)
    }

    pub(super) fn finish(&self, task: &Task, ending: &Ending<Term, Term>, now: Time) -> Task {
        let request = to_term(ending).ok().and_then(|ending| with_refusal(&self.on_result, ending));
        // Without its result, a damaged handler is not understood, and an operator sees that.
        let request = request.as_ref().unwrap_or(&self.on_result);
        Task {
            work: Work::JobResult { name: self.name.clone() },
            method: method_of(request).to_owned(),
            request: Encoded::of(request),
            ..task.clone().afresh(now)
        }
    }
}
