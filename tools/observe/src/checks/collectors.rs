//! The checks that only collect evidence for the [rules](crate::rules), and say how far it reaches.

use std::sync::Arc;
use std::time::Duration;

use beamline_term::{Pid, Term, atom};

use super::check::{Check, Coverage, MIN_MEASURING, Outcome, ROUND, Subject};
use crate::error::QueryError;
use crate::evidence::probe::{Probe, Prober};
use crate::evidence::samples::{Samples, StackSampler};
use crate::evidence::scan::{self, MIN_SAMPLES};
use crate::evidence::{Activity, resources};
use crate::rules::cpu::{self, Sampling};
use crate::rules::finding::count;
use crate::rules::series::WINDOW;
use crate::rules::{Counters, HELD_UP, Observation, out_of_files, waits};
use crate::state::Reachability;

/// After this many scans, the node is only being watched, and scans follow the reports.
const QUICK_SCANS: usize = 30;

/// The time for a probe to follow a chain across nodes.
const CHAIN_TIME: Duration = Duration::from_secs(6);

/// The number of unreachable peers that one node is asked about.
const MAX_UNREACHABLE: usize = 3;

fn outcome() -> Outcome {
    Outcome::new(Vec::new())
}

impl Subject<'_> {
    /// Withholds the verdict while something that began at `since` may yet last for `time`. Whatever began well after `first`,
    /// the time of the first evidence, must not keep the verdict open.
    fn undecided(&self, outcome: Outcome, first: Duration, since: Option<Duration>, time: Duration) -> Outcome {
        let until =
            since.filter(|since| *since <= first + MIN_MEASURING).map(|since| self.source.instant(since + time));
        outcome.measuring_until(until.unwrap_or(self.started).max(self.started + MIN_MEASURING))
    }
}

#[derive(Default)]
pub(super) struct Processes;

impl Check for Processes {
    const TOPIC: &'static str = "queues and memory of processes";

    async fn run(&mut self, subject: &Subject<'_>) -> Result<Outcome, QueryError> {
        let source = subject.source;
        let finished = scan::scan(source, &subject.sample.figures).await;
        let scan = finished.scan.inspect_err(|_| subject.record(Observation::FailedScan))?;
        subject.record(Observation::Scan(Arc::clone(&scan)));
        let mut pause = scan::due(source).saturating_sub(source.now()).clamp(ROUND / 10, ROUND);
        if scan.number > QUICK_SCANS {
            pause = pause.max(subject.report_interval.min(10 * ROUND));
        }

        let doubtful = subject.journal().leaks.doubtful(&scan).map(|leader| leader.process.label());
        let coverage = if scan.skipped > 0 {
            let all = count(scan.total + scan.skipped);
            Coverage::Skipped(format!("{} of {all} processes were skipped", count(scan.skipped)))
        } else if let Some(process) = &doubtful {
            Coverage::Partial(format!("{process} is growing, but that may be garbage"))
        } else if source.has_large_dictionary() {
            Coverage::Partial(
                "a dictionary is too large to copy, so the kinds of processes over 16 KiB are unknown".to_owned(),
            )
        } else if scan.number < MIN_SAMPLES {
            Coverage::Partial("too few scans have fit into the time to find a small leak in one process".to_owned())
        } else {
            Coverage::Complete
        };
        let is_early = scan.number < MIN_SAMPLES || doubtful.is_some();
        let verdict_at = subject.started + if is_early && scan.skipped == 0 { WINDOW } else { Duration::ZERO };
        Ok(outcome().with_coverage(coverage).measuring_until(verdict_at).with_pause(pause))
    }
}

#[derive(Default)]
pub(super) struct Waits {
    prober: Prober,
    /// The time of the first probe that had a scan to start from.
    first: Option<Duration>,
}

impl Check for Waits {
    const TOPIC: &'static str = "waits, pools and full connections";

    async fn run(&mut self, subject: &Subject<'_>) -> Result<Outcome, QueryError> {
        let source = subject.source;
        let journal = subject.journal();
        if journal.scan().is_none() {
            subject.record(Observation::Probe(Arc::new(Probe { at: source.now(), ..Probe::default() })));
            return match scan::last_finished(source).map(|finished| finished.scan) {
                Some(Err(error)) => Err(error),
                _ => Ok(outcome().measuring_until(source.instant(source.now() + HELD_UP)).with_pause(ROUND / 4)),
            };
        }
        let (mut plan, callers) = waits::plan(&subject.journals(), &journal);
        drop(journal);
        for caller in callers {
            let Some(member) = caller.node.parse().ok().and_then(|node| subject.sampler.peek_member(&node)) else {
                continue;
            };
            let origin = member.identity.map(|identity| identity.origin(&member.name));
            plan.callers.extend(origin.and_then(|origin| Pid::parse_local(&caller.process, &origin).ok()));
        }
        let start = source.now();
        let result = self.prober.run(source, &plan).await;
        let empty =
            |_: &QueryError| subject.record(Observation::Probe(Arc::new(Probe { at: start, ..Probe::default() })));
        let (probe, cost) = result.inspect_err(empty)?;
        subject.record(Observation::Probe(Arc::new(probe)));

        let journal = subject.journal();
        let since = [waits::undecided_since(&subject.journals(), &journal), journal.long_queues.undecided_since()];
        let first = *self.first.get_or_insert(start);
        let outcome = subject.undecided(outcome(), first, since.into_iter().flatten().min(), HELD_UP + CHAIN_TIME);
        Ok(outcome.with_pause(ROUND.max(source.period(Activity::Probe, cost))))
    }
}

#[derive(Default)]
pub(super) struct Growth;

impl Check for Growth {
    const TOPIC: &'static str = "leaks of ETS, binaries, atoms, ports and processes";

    async fn run(&mut self, subject: &Subject<'_>) -> Result<Outcome, QueryError> {
        let metrics = &subject.sample.figures;
        let memory = metrics.memory.unwrap_or_default();
        let client = subject.client();
        let number = async |item| client.system_info(item).await.ok()?.as_u64();
        let (atoms, ports) = tokio::join!(number("atom_count"), number("port_count"));
        subject.record(Observation::Counters(Counters {
            at: subject.sampled_at.saturating_duration_since(subject.source.instant(Duration::ZERO)),
            total: memory.total,
            heaps: memory.processes,
            binaries: memory.binary,
            ets: memory.ets,
            processes: metrics.processes.unwrap_or_default(),
            atoms,
            ports,
        }));
        // The counters of the resources come less often, and so fill their window a little later.
        let time = if subject.journal().leaks.is_undecided() { WINDOW + 5 * ROUND } else { MIN_MEASURING };
        let coverage = match metrics.memory {
            None => Coverage::Partial("the node does not count its memory, as with +Mea min".to_owned()),
            Some(_) => Coverage::Complete,
        };
        Ok(outcome().with_coverage(coverage).measuring_until(subject.started + time).with_pause(ROUND / 2))
    }
}

#[derive(Default)]
pub(super) struct Schedulers {
    sampler: StackSampler,
    /// The time from which the budget allows the next samples.
    due: Duration,
    first: Option<Duration>,
}

impl Check for Schedulers {
    const TOPIC: &'static str = "busy schedulers";

    async fn run(&mut self, subject: &Subject<'_>) -> Result<Outcome, QueryError> {
        let source = subject.source;
        if let Some(load) = self.sampler.load(source).await? {
            subject.record(Observation::Load(load));
        }
        let start = source.now();
        if start >= self.due {
            let count = subject.sample.figures.processes.unwrap_or_default();
            let sampling = cpu::sampling(&subject.journal());
            let (samples, cost) = match sampling {
                Sampling::Nothing => (Samples { at: start, moments: Vec::new() }, Duration::ZERO),
                Sampling::All => self.sampler.sample(source, None, count).await?,
                Sampling::Only(pids) => self.sampler.sample(source, Some(&pids), count).await?,
            };
            self.due = start + source.period(Activity::Samples, cost);
            subject.record(Observation::Samples(Arc::new(samples)));
        }
        let journal = subject.journal();
        let coverage = match journal.busy.load {
            _ if subject.is_rust() => {
                Coverage::Partial("a Rust node cannot report a single task that never yields".to_owned())
            }
            None => Coverage::Skipped("the node has not reported its load".to_owned()),
            Some(_) => Coverage::Complete,
        };
        // A single busy process is only found through a scan.
        self.first = self.first.or(journal.scan().map(|scan| scan.at));
        let since = journal.busy.undecided_since();
        Ok(subject.undecided(
            outcome().with_coverage(coverage),
            self.first.unwrap_or(start),
            since,
            HELD_UP + 3 * ROUND,
        ))
    }
}

#[derive(Default)]
pub(super) struct Limits;

impl Check for Limits {
    const TOPIC: &'static str = "limits";

    async fn run(&mut self, subject: &Subject<'_>) -> Result<Outcome, QueryError> {
        let resources = resources::read(subject.source).await?;
        let coverage = match resources.resident {
            None if !resources.is_out_of_files => {
                Coverage::Partial("only Linux reports memory and open files, and a Rust node since 0.1.4".to_owned())
            }
            _ => Coverage::Complete,
        };
        subject.record(Observation::Resources(resources));

        // A node without a free descriptor accepts no tool, but its peers are still connected.
        let mut findings = Vec::new();
        let members = subject.sample.visible.iter().filter_map(|peer| subject.sampler.peek_member(peer));
        let unreachable =
            members.filter(|it| matches!(it.reach, Reachability::Down { why: QueryError::Unreachable { .. }, .. }));
        for peer in Vec::from_iter(unreachable.take(if subject.is_rust() { 0 } else { MAX_UNREACHABLE })) {
            let arguments = (&peer.name, atom("prim_file"), atom("read_file"), Term::list(["/dev/null".into()]), 2000);
            let reply = subject.client().call("erpc", "call", arguments).await;
            if reply.is_ok_and(|reply| matches!(reply.as_tuple(), Some([_, reason]) if reason.is_atom("emfile"))) {
                findings.push(out_of_files(peer.name.as_str()));
            }
        }
        Ok(Outcome::new(findings).with_coverage(coverage))
    }
}
