//! Scans a node for long message queues and growing processes. The other checks read these scans too.

use std::collections::HashMap;
use std::time::Duration;

use tokio::time::Instant;

use super::check::{Check, Coverage, Outcome, ROUND, Subject};
use super::finding::{Finding, count};
use super::series::WINDOW;
use crate::columns::processes::LONG_QUEUE;
use crate::error::QueryError;
use crate::query_cache::ttl;
use crate::top::{MIN_SAMPLES, TopProcess, scan_member};
use crate::unit;

/// Garbage also makes a heap fill up steadily, until its next full collection. A growing process is therefore only
/// reported after this long, from this size on, and once it takes a seventh more memory than ever before.
const CONFIRMATION: Duration = Duration::from_secs(5);
const MIN_BYTES: u64 = 16 << 20;

/// A heap of this size can take minutes to need more memory, so fast growth is enough.
const LARGE_BYTES: u64 = 64 << 20;
const FAST_BYTES_PER_MINUTE: u64 = 16 << 20;

/// After this many scans, the node is only being watched. Scans then follow the reports, and take at most a twentieth of
/// the time.
const QUICK_SCANS: usize = 15;
const WATCHING_PAUSE_FACTOR: u32 = 20;

#[derive(Default)]
pub(super) struct Processes {
    scans: usize,
    /// What is known about each leading process, by pid.
    histories: HashMap<String, History>,
}

#[derive(Default)]
struct History {
    /// The most memory that the process had before it began to grow.
    peak: u64,
    growing_since: Option<Instant>,
}

impl History {
    /// Adds a scan, and returns whether the process is leaking.
    fn add(&mut self, process: &TopProcess, now: Instant) -> bool {
        if !process.is_growing {
            // A leak that pauses for a moment must not raise the bar to its own size.
            if self.growing_since.take().is_none() && process.growth < Some(FAST_BYTES_PER_MINUTE) {
                self.peak = self.peak.max(process.memory);
            }
            return false;
        }
        if self.peak == 0 {
            self.peak = process.memory;
        }
        let has_expanded = process.memory >= MIN_BYTES.max(self.peak + self.peak / 7);
        let is_fast = process.memory >= LARGE_BYTES && process.growth >= Some(FAST_BYTES_PER_MINUTE);
        now >= *self.growing_since.get_or_insert(now) + CONFIRMATION && (has_expanded || is_fast)
    }
}

impl Check for Processes {
    const TOPIC: &'static str = "queues and memory of processes";

    async fn run(&mut self, subject: &Subject<'_>) -> Result<Outcome, QueryError> {
        let cached = scan_member(subject.sampler, subject.member).await?;
        let scan = &cached.value;
        let now = Instant::now();
        self.scans += 1;
        let pause = match self.scans {
            ..QUICK_SCANS => ttl(cached.took) + ROUND / 10,
            _ => (WATCHING_PAUSE_FACTOR * cached.took).max(subject.report_interval.clamp(ROUND, 10 * ROUND)),
        };
        let mut verdict_at = now + (pause + cached.took) * MIN_SAMPLES.saturating_sub(scan.number) as u32;
        let mut before = std::mem::take(&mut self.histories);
        let mut findings = Vec::new();
        let mut omission = scan.omission();
        for process in &scan.processes {
            let mut history = before.remove(&process.pid).unwrap_or_default();
            let is_leaking = history.add(process, now);
            self.histories.insert(process.pid.clone(), history);
            findings.extend(finding(process, is_leaking));
            if process.is_growing && !is_leaking {
                verdict_at = verdict_at.max(subject.started + WINDOW);
                omission = Some(format!("{} {} is growing, but that may be garbage", process.pid, process.name));
            }
        }
        let coverage = omission.map_or(Coverage::Complete, Coverage::Partial);
        Ok(Outcome::new(findings).with_coverage(coverage).measuring_until(verdict_at).with_pause(pause))
    }
}

/// Returns the finding for a process that has a long queue or is growing.
pub(super) fn finding(process: &TopProcess, is_growing: bool) -> Option<Finding> {
    let TopProcess { node, pid, name, .. } = process;
    let (what, sort) = if process.queue >= LONG_QUEUE {
        (format!("{} messages are queued for {pid} {name}", count(process.queue)), "queue")
    } else if is_growing {
        let growth = unit::bytes(process.growth?);
        (format!("{pid} {name} grows by {growth} per minute and uses {}", unit::bytes(process.memory)), "growth")
    } else {
        return None;
    };
    Some(Finding::warning(node, pid, what, format!("beamline top {node} --sort {sort}")).in_process(pid))
}
