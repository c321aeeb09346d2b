//! Finds the jobs that came with a shard or a restore: all running ones, and the oldest that waits for each method.

use std::time::Duration;

use super::{View, rest_after};
use crate::protocol::rows::Time;

/// A host also searches without a reason, since a restore need not change any stamp that it knows.
const INTERVAL: Duration = Duration::from_secs(30);

/// How far a search goes back after a query that took too long.
const SHORT_PERIOD: Duration = Duration::from_mins(10);

#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum List {
    Running,
    /// The jobs that wait in the lane with this number.
    Waiting(usize),
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct JobPage {
    pub(crate) list: List,
    pub(crate) since: Time,
    pub(crate) until: Time,
}

pub(crate) struct JobSearch {
    lanes: usize,
    phase: Phase,
}

#[derive(Clone, Copy)]
enum Phase {
    Resting { until: Duration },
    Reading { list: List, since: Time, started: Duration },
}

impl JobSearch {
    pub(super) fn new(lanes: usize) -> JobSearch {
        JobSearch { lanes, phase: Phase::Resting { until: Duration::ZERO } }
    }

    pub(super) fn restart(&mut self) {
        self.phase = Phase::Resting { until: Duration::ZERO };
    }

    pub(crate) fn next_page(&mut self, view: &View) -> Option<JobPage> {
        if self.lanes > 0 && matches!(self.phase, Phase::Resting { until } if view.now >= until) {
            self.phase = Phase::Reading { list: List::Running, since: Time::MIN, started: view.now };
        }
        let Phase::Reading { list, since, started } = self.phase else { return None };
        if view.shards.is_empty() || list == List::Waiting(self.lanes) {
            let rest = INTERVAL.max(rest_after(view.now.saturating_sub(started)));
            self.phase = Phase::Resting { until: view.now + rest };
            return None;
        }
        Some(JobPage { list, since, until: if list == List::Running { Time::MAX } else { view.time } })
    }

    /// Records whether a page has jobs, and the time from which its list goes on. Returns whether that list is done.
    pub(crate) fn answered(&mut self, page: JobPage, has_jobs: bool, rest: Time) -> bool {
        let is_done = rest >= page.until || (page.list != List::Running && has_jobs);
        if let Phase::Reading { list, since, .. } = &mut self.phase {
            *since = if is_done { Time::MIN } else { rest.max(Time(page.since.0 + 1)) };
            *list = match page.list {
                List::Running if is_done => List::Waiting(0),
                List::Waiting(lane) if is_done => List::Waiting(lane + 1),
                unfinished => unfinished,
            };
        }
        is_done
    }

    /// Next to an old transaction, the deleted rows can be too many. The next search tries all of them again.
    pub(crate) fn got_stuck(&mut self, time: Time) {
        if let Phase::Reading { since, .. } = &mut self.phase {
            *since = time.before(SHORT_PERIOD).max(*since);
        }
    }
}
