//! Finds node-wide leaks: of ETS memory, binaries, process memory, atoms, ports and processes.

use std::collections::BTreeMap;
use std::time::Duration;

use futures_util::future::join_all;
use tokio::time::Instant;

use super::check::{Check, MIN_MEASURING, Outcome, ROUND, Subject};
use super::culprit::{self, Culprit, TableMeasure};
use super::finding::{Finding, count};
use super::series::{Series, Verdict, WINDOW};
use crate::client::optional;
use crate::error::QueryError;
use crate::unit;

/// How long the culprit of a leak is reused, because looking for it lists all tables, ports or processes.
const CULPRIT_TTL: Duration = Duration::from_secs(30);

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Resource {
    Ets,
    Binaries,
    Heaps,
    Atoms,
    Ports,
    Processes,
}

impl Resource {
    /// Returns the rise per minute from which this counts as leaking.
    fn limit(self) -> u64 {
        match self {
            Resource::Ets => 4 << 20,
            Resource::Binaries => 16 << 20,
            Resource::Heaps => 32 << 20,
            Resource::Atoms | Resource::Processes => 300,
            Resource::Ports => 30,
        }
    }

    fn name(self) -> &'static str {
        match self {
            Resource::Ets => "ETS memory",
            Resource::Binaries => "binary memory",
            Resource::Heaps => "process memory",
            Resource::Atoms => "the number of atoms",
            Resource::Ports => "the number of ports",
            Resource::Processes => "the number of processes",
        }
    }

    fn format(self, amount: u64) -> String {
        match self {
            Resource::Ets | Resource::Binaries | Resource::Heaps => unit::bytes(amount),
            Resource::Atoms | Resource::Ports | Resource::Processes => count(amount),
        }
    }

    fn advice(self, subject: &Subject<'_>) -> String {
        let node = subject.name();
        match self {
            Resource::Ets => format!("beamline observer {node} --view tables"),
            Resource::Binaries | Resource::Heaps => format!("beamline top {node} --sort growth"),
            Resource::Atoms => "look for String.to_atom or `keys: :atoms` on input; atoms are never freed".to_owned(),
            Resource::Ports => format!("beamline observer {node} --view network"),
            Resource::Processes => format!("beamline observer {node} --view processes"),
        }
    }

    async fn culprit(self, subject: &Subject<'_>, rate: u64) -> Option<Culprit> {
        match self {
            _ if subject.is_rust() => None,
            Resource::Ets => culprit::tables(subject, TableMeasure::Memory).await,
            // A table's memory does not include the large binaries in it.
            Resource::Binaries => match culprit::holder(subject, rate) {
                Some(holder) => Some(holder),
                None => culprit::tables(subject, TableMeasure::Rows).await,
            },
            Resource::Heaps => culprit::holder(subject, rate),
            Resource::Atoms => None,
            Resource::Ports => culprit::port_owner(subject).await,
            Resource::Processes => culprit::new_processes(subject).await,
        }
    }
}

#[derive(Default)]
pub(super) struct Growth {
    series: BTreeMap<Resource, Series>,
    culprits: BTreeMap<Resource, (Option<Culprit>, Instant)>,
}

impl Check for Growth {
    const TOPIC: &'static str = "leaks of ETS, binaries, atoms, ports and processes";

    async fn run(&mut self, subject: &Subject<'_>) -> Result<Outcome, QueryError> {
        let mut verdict_at = subject.started + MIN_MEASURING;
        let mut leaks = Vec::new();
        for (resource, value) in read(subject).await? {
            let Some(value) = value else { continue };
            match self.series.entry(resource).or_default().add(subject.sampled_at, value, resource.limit()) {
                Verdict::Flat => {}
                Verdict::Suspect => verdict_at = (subject.started + WINDOW).max(Instant::now() + ROUND),
                Verdict::Rising(rate) => leaks.push((resource, value, rate)),
            }
        }
        self.culprits
            .retain(|resource, (_, at)| at.elapsed() < CULPRIT_TTL && leaks.iter().any(|it| it.0 == *resource));
        let unexplained = leaks.iter().filter(|(resource, ..)| !self.culprits.contains_key(resource));
        let searches: Vec<_> = unexplained.map(|(resource, _, rate)| search(subject, *resource, *rate)).collect();
        self.culprits.extend(join_all(searches).await);

        let mut findings = Vec::new();
        for (resource, value, rate) in leaks {
            let amounts = format!("{} per minute, to {}", resource.format(rate), resource.format(value));
            let what = format!("{} grows by {amounts}", resource.name());
            let advice = resource.advice(subject);
            findings.push(match self.culprits.get(&resource).and_then(|(culprit, _)| culprit.clone()) {
                // The culprit is the key, so that one cause gives one finding.
                Some(Culprit { key, text, pid }) => {
                    Finding { pid, ..Finding::warning(subject.name(), key, format!("{what}; {text}"), advice) }
                }
                None => Finding::warning(subject.name(), resource.name(), what, advice),
            });
        }
        Ok(Outcome::new(findings).measuring_until(verdict_at))
    }
}

async fn search(subject: &Subject<'_>, resource: Resource, rate: u64) -> (Resource, (Option<Culprit>, Instant)) {
    (resource, (resource.culprit(subject, rate).await, Instant::now()))
}

async fn read(subject: &Subject<'_>) -> Result<[(Resource, Option<u64>); 6], QueryError> {
    let client = subject.client().for_counters();
    let counter = async |item| match subject.is_rust() {
        true => Ok(None),
        false => optional(client.system_info(item).await).map(|reply| reply?.as_u64()),
    };
    let (atoms, ports) = tokio::join!(counter("atom_count"), counter("port_count"));
    let metrics = &subject.sample.figures;
    // A Rust node cannot attribute the memory of its tasks, so its total stands in for it.
    let heaps = metrics.memory.map(|memory| if subject.is_rust() { memory.total } else { memory.processes });
    Ok([
        (Resource::Ets, metrics.memory.map(|memory| memory.ets)),
        (Resource::Binaries, metrics.memory.map(|memory| memory.binary)),
        (Resource::Heaps, heaps),
        (Resource::Atoms, atoms?),
        (Resource::Ports, ports?),
        (Resource::Processes, metrics.processes),
    ])
}
