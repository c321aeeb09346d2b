//! Whether a process has done anything between two probes.
//!
//! Rising reductions do not prove that. Each question costs a process one, each arriving call about seven, and a growing mailbox
//! makes it collect garbage. While nothing arrives, its heap and its line of callers show even the least progress.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::evidence::probe::{Followed, Probe};

const REDUCTIONS_PER_ARRIVAL: u64 = 10;
const REDUCTIONS_PER_MONITOR: u64 = 2;
const WORDS_PER_REDUCTION: u64 = 5;

/// The state of each followed process, by pid.
#[derive(Clone, Default)]
pub(crate) struct Standstills(BTreeMap<String, Standstill>);

#[derive(Clone, Copy, Default)]
pub(super) struct Standstill {
    /// The time of the first probe since its last progress.
    pub(super) since: Duration,
    pub(super) backlog: Option<Backlog>,
}

/// The start of a time in which a process has had unread messages, and has not been seen to take one.
#[derive(Clone, Copy)]
pub(super) struct Backlog {
    pub(super) since: Duration,
    pub(super) queue: u64,
    pub(super) monitors: u64,
}

impl Standstills {
    pub(crate) fn add(&mut self, previous: Option<&Probe>, probe: &Probe, is_rust: bool) {
        let earlier = std::mem::take(&mut self.0);
        for now in &probe.processes {
            let pid = &now.process.pid;
            let backlog = Backlog { since: probe.at, queue: now.queue, monitors: now.monitors };
            let mut state = Standstill { since: probe.at, backlog: (now.queue > 0).then_some(backlog) };
            if let (Some(previous), Some(known)) = (previous, earlier.get(pid))
                && let Some(before) = previous.processes.iter().find(|it| it.process.pid == *pid)
                && !has_taken_message(before, now, is_rust)
            {
                state.backlog = known.backlog.or(state.backlog);
                if !has_progressed(before, now, probe.at.saturating_sub(previous.at)) {
                    state.since = known.since;
                }
            }
            self.0.insert(pid.clone(), state);
        }
    }

    pub(super) fn get(&self, pid: &str) -> Standstill {
        self.0.get(pid).copied().unwrap_or_default()
    }
}

/// Returns the reductions that the questions of about four tools cost a process in this time.
pub(crate) fn noise(time: Duration) -> u64 {
    10 + (30.0 * time.as_secs_f64()) as u64
}

fn has_taken_message(before: &Followed, now: &Followed, is_rust: bool) -> bool {
    // A caller that calls again leaves the queue as long as it was, but joins the end of the line.
    let has_line_moved = now.queue == before.queue && now.monitors == before.monitors && now.line != before.line;
    now.queue < before.queue || has_line_moved || (is_rust && now.reductions != before.reductions)
}

fn has_progressed(before: &Followed, now: &Followed, time: Duration) -> bool {
    let arrivals = now.queue - before.queue;
    let collection = if arrivals > 0 && now.heap != before.heap { 100 + now.heap.1 / WORDS_PER_REDUCTION } else { 0 };
    let explained = noise(time)
        .saturating_add(arrivals.saturating_mul(REDUCTIONS_PER_ARRIVAL))
        .saturating_add(now.monitors.abs_diff(before.monitors).saturating_mul(REDUCTIONS_PER_MONITOR))
        .saturating_add(collection);
    // A stack has fewer frames if the node's depth fell back while it was read.
    let is_same_place = now.frames.starts_with(&before.frames) || before.frames.starts_with(&now.frames);
    now.reductions.saturating_sub(before.reductions) > explained
        || !is_same_place
        || (arrivals == 0 && now.heap != before.heap)
}
