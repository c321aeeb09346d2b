//! Finds nodes whose schedulers are all busy, and processes that keep one of them busy.

use std::cmp::Reverse;
use std::collections::HashMap;
use std::time::Duration;

use beamline_term::Term;
use tokio::time::{Instant, sleep};

use super::check::{Check, Coverage, MIN_MEASURING, Outcome, ROUND, Subject};
use super::finding::{Finding, list};
use crate::error::QueryError;
use crate::process::describe::process_info;
use crate::process::parse;
use crate::top::TopProcess;

/// How long a node or a process must be busy without a break.
const BUSY_TIME: Duration = Duration::from_secs(10);

/// The utilisation from which the schedulers count as saturated.
const SATURATED: f32 = 0.95;

/// The processes with the most reductions are asked for their status, if they have this many per second.
const SUSPECTS: usize = 8;
const MIN_REDUCTIONS: u64 = 10_000;

/// A process that merely has much to do is found waiting in one of these polls per round.
const POLLS: u32 = 5;

#[derive(Default)]
pub(super) struct Schedulers {
    saturated_since: Option<Instant>,
    /// Since when each process has been running or runnable at every poll, by pid.
    busy_since: HashMap<String, Instant>,
}

impl Check for Schedulers {
    const TOPIC: &'static str = "busy schedulers";

    async fn run(&mut self, subject: &Subject<'_>) -> Result<Outcome, QueryError> {
        let schedulers = subject.identity.schedulers;
        let is_saturated = match subject.member.utilisation {
            Some(utilisation) => utilisation >= SATURATED,
            None => subject.sample.figures.run_queue >= Some(schedulers),
        };
        self.saturated_since = is_saturated.then(|| self.saturated_since.unwrap_or_else(Instant::now));
        let suspects = suspects(subject);
        self.poll(subject, &suspects).await;

        let node = subject.name();
        let advice = format!("beamline top {node} --sort reductions");
        let is_confirmed = |since: &Instant| since.elapsed() >= BUSY_TIME;
        let mut findings = Vec::new();
        if self.saturated_since.as_ref().is_some_and(is_confirmed) {
            let mut what = match schedulers {
                1 => "the only scheduler is saturated".to_owned(),
                _ => format!("all {schedulers} schedulers are saturated"),
            };
            let busiest = suspects.first().and_then(|process| process.reductions).unwrap_or_default();
            let busy = suspects.iter().filter(|process| process.reductions >= Some(busiest / 4));
            if busiest > 0 {
                what += &format!(", mostly by {}", list(busy.map(|it| format!("{} {}", it.pid, it.name))));
            }
            let pid = suspects.first().map(|process| process.pid.clone());
            findings.push(Finding { pid, ..Finding::warning(node, "schedulers", what, advice) });
        } else {
            for TopProcess { pid, name, current, .. } in &suspects {
                if self.busy_since.get(pid).is_some_and(is_confirmed) {
                    let what = format!("{pid} {name} keeps a scheduler busy, in {current}");
                    findings.push(Finding::warning(node, pid, what, &advice).in_process(pid));
                }
            }
        }

        let pending = self.saturated_since.iter().chain(self.busy_since.values()).map(|since| *since + BUSY_TIME);
        // Something that only became busy later must not keep the verdict open.
        let first_verdict = subject.started + MIN_MEASURING;
        let verdict_at = pending.filter(|at| *at <= first_verdict + BUSY_TIME).fold(first_verdict, Instant::max);
        let coverage = match subject.is_rust() {
            true => Coverage::Partial("a Rust node cannot report a single task that never yields".to_owned()),
            false => Coverage::Complete,
        };
        Ok(Outcome::new(findings).with_coverage(coverage).measuring_until(verdict_at).with_pause(ROUND / 2))
    }
}

impl Schedulers {
    /// Keeps the suspects that are never found waiting.
    async fn poll(&mut self, subject: &Subject<'_>, suspects: &[TopProcess]) {
        let started = Instant::now();
        let parsed =
            |process: &TopProcess| Some(Term::from(parse(&process.pid, subject.name(), subject.identity).ok()?));
        let mut busy: Vec<(&String, Term)> = suspects.iter().filter_map(|it| Some((&it.pid, parsed(it)?))).collect();
        for _ in 0..POLLS {
            let pids: Vec<Term> = busy.iter().map(|(_, pid)| pid.clone()).collect();
            let mut infos = process_info(&subject.client(), &pids, &["status"]).await.into_iter();
            busy.retain(|_| {
                let status = infos.next().and_then(|info| info.text("status"));
                matches!(status.as_deref(), Some("running" | "runnable" | "garbage_collecting"))
            });
            sleep(ROUND / 2 / POLLS).await;
        }
        let since = |pid: &String| self.busy_since.get(pid).copied().unwrap_or(started);
        self.busy_since = busy.into_iter().map(|(pid, _)| (pid.clone(), since(pid))).collect();
    }
}

/// Returns the busiest processes of the latest scan, busiest first.
fn suspects(subject: &Subject<'_>) -> Vec<TopProcess> {
    let Some(scan) = subject.sampler.last_scans().get(subject.name()).filter(|_| !subject.is_rust()) else {
        return Vec::new();
    };
    let mut busy: Vec<_> = scan.processes.iter().filter(|it| it.reductions >= Some(MIN_REDUCTIONS)).cloned().collect();
    busy.sort_by_key(|process| Reverse(process.reductions));
    busy.truncate(SUSPECTS);
    busy
}
