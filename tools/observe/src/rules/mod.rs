//! Turns evidence into findings. Nothing here does I/O or reads a clock, so recorded evidence gives the same findings.
//!
//! A [`Journal`] keeps one node's recent [`Observation`]s, and each of the [`RULES`] answers one question from the [`Journals`].

mod backlog;
pub(crate) mod cause;
pub(crate) mod cpu;
mod crowds;
mod discovery;
mod entities;
mod facts;
pub(crate) mod failures;
pub(crate) mod finding;
mod growth;
pub(crate) mod holders;
mod journal;
mod limits;
mod links;
mod lost;
pub(crate) mod members;
mod memory;
mod merge;
mod mnesia;
mod places;
mod pools;
mod restarts;
mod rule;
mod senders;
pub(crate) mod series;
#[cfg(test)]
mod tests;
mod traffic;
pub(crate) mod waits;
mod words;

use std::time::Duration;

pub(crate) use self::backlog::of_process;
use self::finding::{Finding, count};
pub(crate) use self::growth::FAST_GROWTH;
pub(crate) use self::journal::{Counters, Journal, Journals, Observation};
pub(crate) use self::merge::sort;
pub use self::rule::Rule;
pub(crate) use self::rule::{FIRST_LOOK, Note};

/// How long something must hold work up before it is a finding.
pub(crate) const HELD_UP: Duration = Duration::from_secs(10);

/// The number of messages from which a queue is long.
pub(crate) const LONG_QUEUE: u64 = 1000;

/// The rules of `beamline health`. Of two findings with the same node and cause, the earlier rule has the more direct one.
pub const RULES: &[Rule] = &[
    lost::RULE,
    links::RULE,
    discovery::RULE,
    mnesia::RULE,
    facts::APPLICATION,
    facts::GLOBAL,
    failures::RULE,
    waits::RULE,
    crowds::RULE,
    facts::LISTENER,
    pools::RULE,
    senders::RULE,
    restarts::RULE,
    entities::RULE,
    memory::RULE,
    limits::RULE,
    backlog::RULE,
    growth::RULE,
    cpu::RULE,
];

/// What all rules say together.
#[derive(Default)]
pub(crate) struct Judgement {
    pub(crate) findings: Vec<Finding>,
    pub(crate) notes: Vec<Note>,
    /// The nodes for which a rule needs more time, each with that rule's name.
    pub(crate) undecided: Vec<(String, &'static str)>,
}

pub(crate) fn judge(journals: &Journals) -> Judgement {
    let mut judgement = Judgement::default();
    let mut findings = Vec::new();
    for rule in RULES {
        let verdict = (rule.judge)(journals);
        findings.extend(verdict.findings.into_iter().map(|finding| (rule.name, finding)));
        judgement.notes.extend(verdict.notes);
        for (node, _) in verdict.undecided.into_iter().filter(|(_, until)| *until > journals.now) {
            judgement.undecided.push((node, rule.name));
        }
    }
    Judgement { findings: merge::merge(findings), ..judgement }
}

/// Says what the checks have seen of the nodes' work, such as `no errors logged and nothing waiting in 30 s`.
pub(crate) fn observed(journals: &Journals) -> String {
    let time = words::seconds(journals.now.saturating_sub(journals.started).min(failures::WINDOW));
    if journals.nodes.values().all(|journal| journal.errors.back().is_none_or(|counts| counts.is_muted)) {
        return format!("no process stuck in {time}");
    }
    let errors = match journals.nodes.values().map(|journal| failures::total(journal)).sum() {
        0 => "no errors".to_owned(),
        1 => "1 error".to_owned(),
        total => format!("{} errors", count(total)),
    };
    let waiting = match crowds::largest(journals).iter().map(|place| place.size).sum() {
        0 => "nothing".to_owned(),
        total => words::processes(total),
    };
    format!("{errors} logged and {waiting} waiting in {time}")
}
