//! What tools, hosts and entities tell each other when an operator counts, retries or discards work.

use std::fmt;

use serde::{Deserialize, Serialize};

use super::queries::Place;
use super::rows::Time;

/// Where an alarm, a message or a job stands.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Deserialize, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum WorkState {
    /// It has not failed, and waits for its time, a slot or an earlier message.
    Waiting,
    /// It is a job that has started, whether or not an earlier attempt has failed.
    Running,
    /// It has failed, and will be retried.
    Failing,
    /// It waits for an operator.
    Parked,
}

impl WorkState {
    /// All states.
    pub const ALL: [WorkState; 4] = [WorkState::Waiting, WorkState::Running, WorkState::Failing, WorkState::Parked];

    pub(crate) fn of(is_running: bool, has_failed: bool, has_time: bool) -> WorkState {
        match (is_running, has_failed, has_time) {
            (true, _, _) => WorkState::Running,
            (false, false, _) => WorkState::Waiting,
            (false, true, true) => WorkState::Failing,
            (false, true, false) => WorkState::Parked,
        }
    }

    /// Returns whether work in this state can be retried.
    pub fn has_failed(self) -> bool {
        matches!(self, WorkState::Failing | WorkState::Parked)
    }

    /// Returns its name in lower case.
    pub fn as_str(self) -> &'static str {
        match self {
            WorkState::Waiting => "waiting",
            WorkState::Running => "running",
            WorkState::Failing => "failing",
            WorkState::Parked => "parked",
        }
    }
}

/// The work of one method that is in one state.
#[derive(Clone, Debug, Deserialize, Serialize)]
pub struct WorkGroup {
    /// The method's name, as it is stored.
    pub method: String,
    /// `alarm`, `message`, `job`, or `result` for that of a job.
    pub sort: String,
    /// The state.
    pub state: WorkState,
    /// The number of tasks.
    pub count: u64,
    /// How long ago the oldest became due, started, or first failed. It is `None` if none is due, or if all have failed on a
    /// release that did not record the time.
    pub age_seconds: Option<u64>,
    /// Whether these are jobs whose method the answering host lacks.
    pub lacks_method: bool,
}

impl WorkGroup {
    pub(crate) const JOB: &str = "job";

    /// Any job can be discarded, and other work once it has failed.
    pub fn can_be_discarded(&self) -> bool {
        self.state.has_failed() || self.sort == WorkGroup::JOB
    }
}

/// The work that one command retries or discards.
#[derive(Clone, Debug, Default, Deserialize, Serialize)]
pub struct Selection {
    /// Its method.
    pub method: String,
    /// Its states. Of the work that has not failed, they only select jobs, unless it purges.
    pub states: Vec<WorkState>,
    /// Whether a discard removes any work for good, including a series or a result.
    pub purges: bool,
}

impl Selection {
    /// Returns whether it selects the work of this group.
    pub fn covers(&self, group: &WorkGroup) -> bool {
        (self.purges || group.can_be_discarded()) && self.has(&group.method, group.state)
    }

    pub(crate) fn has(&self, method: &str, state: WorkState) -> bool {
        self.method == method && self.states.contains(&state)
    }
}

/// One task of an entity.
#[derive(Clone, Debug, Deserialize, Serialize)]
pub(crate) struct Target {
    pub(crate) sender_kind: String,
    pub(crate) name: String,
    pub(crate) number: u64,
    pub(crate) delivery_id: String,
    /// Its time when it was listed.
    #[serde(default)]
    pub(crate) due: Option<Time>,
}

/// The lists of a kind's work, in the order of a walk. A job that starts during the walk is found in the last one.
#[derive(Clone, Copy, Debug, Default, PartialEq, Deserialize, Serialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum WorkList {
    #[default]
    Inboxes,
    WaitingJobs,
    RunningJobs,
}

/// Where a walk through a kind's work goes on. It only moves forward, so work that fails again is not found twice.
#[derive(Clone, Debug, Default, Deserialize, Serialize)]
pub(crate) struct Bookmark {
    pub(crate) list: WorkList,
    pub(crate) start: Place,
}

/// What has become of a task that an operator wanted to retry or discard. It displays as an explanation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Deserialize, Serialize)]
#[serde(rename_all = "snake_case")]
#[allow(missing_docs, reason = "`Display` explains each variant")]
pub enum Decision {
    Retried,
    Discarded,
    RunSkipped,
    Cancelled,
    ResultReplaced,
    ResultDropped,
    Gone,
    Running,
    NotFailed,
    Finished,
    LacksMethod,
    Unreadable,
    Unanswered,
    Changed,
    /// Only a tool decides this.
    HeldBack,
}

impl Decision {
    /// Returns whether the task was retried or discarded.
    pub fn took_effect(self) -> bool {
        use Decision::*;
        matches!(self, Retried | Discarded | RunSkipped | Cancelled | ResultReplaced | ResultDropped)
    }

    /// Returns whether the task was changed, or no longer needed that.
    pub(crate) fn is_success(self) -> bool {
        self.took_effect() || self == Decision::Gone
    }
}

impl fmt::Display for Decision {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Decision::Retried => "retried",
            Decision::Discarded => "discarded",
            Decision::RunSkipped => "discarded: only this run is skipped, and the alarm goes on repeating",
            Decision::Cancelled => "cancelled: the job stops, and its entity gets the result Cancelled",
            Decision::ResultReplaced => "discarded: the finished job's result is lost, and its entity gets Cancelled",
            Decision::ResultDropped => "discarded: the handler cannot take Cancelled, so the entity gets no result",
            Decision::Gone => "skipped: the work has ended or changed its state",
            Decision::Running => "unchanged: the job is running",
            Decision::NotFailed => "unchanged: the work has not failed, and waits for its turn",
            Decision::Finished => "unchanged: the job has finished, and its result is on the way to its entity",
            Decision::LacksMethod => {
                "unchanged: the entity's host lacks the job's method; deploy it, or discard the job"
            }
            Decision::Unreadable => "unchanged: the job is damaged, or comes from a later release of Beamline",
            Decision::Changed => "unchanged: the work has changed its state since the count; run the command again",
            Decision::HeldBack => {
                "unchanged: selected work may still wait behind it, and would then run; run the command again"
            }
            Decision::Unanswered => "not confirmed: the entity did not answer; it is safe to try again",
        })
    }
}
