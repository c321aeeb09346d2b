//! The pass over all due tasks of a kind. It finds those that the polls have missed, or that came with a shard.

use std::time::Duration;

use super::{SLOW, View, page_pause, rest_after};
use crate::protocol::agenda::Agenda;
use crate::protocol::queries::{DueGroup, ask};
use crate::protocol::rows::Time;
use crate::protocol::scan::Scan;

/// A routine pass only begins with a round, and only reads at a tick. So those of all kinds share their requests, and
/// each reads 2000 rows a second however many are due.
#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Beat {
    Between,
    Tick,
    /// A tick that also begins a round.
    Round,
}

pub(crate) struct Sweep {
    scan: Scan,
    phase: Phase,
    /// The time that this pass's queries have taken.
    work: Duration,
    was_slow: bool,
    /// The earliest time among the host's tasks, in this pass and in the last.
    oldest: [Option<Time>; 2],
}

#[derive(Clone, Copy, PartialEq)]
enum Phase {
    Resting {
        until: Duration,
    },
    Routine,
    /// An urgent pass begins with the next query, even if a page in flight completes the last pass.
    Restarting,
    /// The host may know none of the tasks, so it does not wait for ticks.
    Urgent,
}

impl Sweep {
    pub(super) fn new() -> Sweep {
        let phase = Phase::Resting { until: Duration::ZERO };
        Sweep { scan: Scan::new(Time::MIN), phase, work: Duration::ZERO, was_slow: false, oldest: [None; 2] }
    }

    pub(super) fn restart(&mut self) {
        self.phase = Phase::Restarting;
    }

    pub(crate) fn next_page(&mut self, view: &View, agenda: &Agenda, beat: Beat) -> Option<ask::DueEntities> {
        match self.phase {
            Phase::Restarting => self.begin(Phase::Urgent),
            Phase::Resting { until } if beat == Beat::Round && view.now >= until => self.begin(Phase::Routine),
            Phase::Resting { .. } => return None,
            Phase::Routine if beat == Beat::Between => return None,
            Phase::Routine | Phase::Urgent => {}
        }
        if view.shards.is_empty() {
            self.phase = Phase::Resting { until: view.now };
            return None;
        }
        (!agenda.is_full()).then(|| self.scan.query(view.numbers(), agenda, view.time))
    }

    fn begin(&mut self, phase: Phase) {
        if !std::mem::take(&mut self.was_slow) {
            self.scan.widen();
        }
        self.scan.move_to(Time::MIN);
        self.phase = phase;
        self.work = Duration::ZERO;
    }

    pub(crate) fn record_time(&mut self, time: Duration) {
        self.work += time;
        if time > SLOW {
            self.was_slow = true;
            self.scan.narrow();
        }
    }

    pub(crate) fn answered(&mut self, groups: Vec<DueGroup>, agenda: &mut Agenda, now: Duration) {
        let own = groups.iter().filter(|group| group.id.is_some()).map(|group| group.since);
        self.oldest[0] = own.chain(self.oldest[0]).min();
        if self.scan.advance(groups, agenda).is_some() {
            self.oldest = [None, self.oldest[0]];
            if self.phase != Phase::Restarting {
                self.phase = Phase::Resting { until: now + rest_after(self.work) };
            }
        }
    }

    /// Returns the pause until the next page, unless that waits for a tick.
    pub(crate) fn pause(&self, agenda: &Agenda) -> Option<Duration> {
        matches!(self.phase, Phase::Restarting | Phase::Urgent).then(|| page_pause(agenda))
    }

    /// Returns the earliest time at which the kind is known to have had a due task.
    pub(crate) fn oldest(&self) -> Option<Time> {
        self.oldest.into_iter().flatten().min()
    }
}
