//! The rules for the methods, entities, stores and threads of Rust nodes. They compare the reports of a node over time.
//!
//! Age alone is never a finding, because long polls and long jobs are healthy.

pub(super) mod entities;
pub(super) mod methods;
pub(super) mod stores;
pub(super) mod threads;

use std::time::Duration;

use beamline_node::internal::activity::{CallRow, MethodRow, Report};

use super::finding::count;
use super::{HELD_UP, Journal, Journals};
use crate::evidence::activity::Activity;

/// The share of a method's or an entity's requests that must fail.
const MIN_SHARE: f64 = 0.2;

/// A count has kept rising if it has gained this much, in this many steps, the last of which is this recent.
const MIN_GAIN: u64 = 5;
const MIN_STEPS: usize = 3;
const QUIET: Duration = Duration::from_secs(8);

/// Tasks and entities explain growing memory from this many new ones in a minute.
const MIN_NEW: u64 = 60;

/// Two readings of one node.
#[derive(Clone, Copy)]
struct Span<'a> {
    from: &'a Activity,
    to: &'a Activity,
}

impl<'a> Span<'a> {
    /// Returns all that is kept.
    fn whole(journal: &'a Journal) -> Option<Span<'a>> {
        Some(Span { from: journal.activity.front()?, to: journal.activity.back()? })
    }

    /// Returns the shortest span of at least this length that ends now.
    fn last(journal: &'a Journal, length: Duration) -> Option<Span<'a>> {
        let to = journal.activity.back()?;
        Some(Span { from: journal.activity.iter().rfind(|from| to.at - from.at >= length)?, to })
    }

    /// Returns the span from just before a count began to rise, if it has kept rising for 10 s. A report can lack the count.
    fn of_rise(journal: &'a Journal, counter: impl Fn(&Report) -> Option<u64>) -> Option<Span<'a>> {
        let readings = Vec::from_iter(journal.activity.iter().filter_map(|it| Some((&**it, counter(&it.report)?))));
        let steps = Vec::from_iter(readings.windows(2).filter(|pair| pair[1].1 != pair[0].1));
        let (from, first) = steps.first()?[0];
        let (to, last) = *readings.last()?;
        let is_over = journal.activity.back()?.at - steps.last()?[1].0.at > QUIET;
        let has_lasted = steps.len() >= MIN_STEPS && steps.last()?[1].0.at - from.at >= HELD_UP;
        (has_lasted && !is_over && last.abs_diff(first) >= MIN_GAIN).then_some(Span { from, to })
    }

    fn time(self) -> Duration {
        self.to.at - self.from.at
    }

    fn gain(self, counter: impl Fn(&Report) -> u64) -> u64 {
        counter(&self.to.report).saturating_sub(counter(&self.from.report))
    }

    fn of_method(self, name: &str, counter: impl Fn(&MethodRow) -> u64) -> u64 {
        self.gain(|report| method(report, name).map_or(0, &counter))
    }

    /// Returns what a method keeps failing to call, if that explains half of these failures.
    fn failed_callee(self, name: &str, failures: u64) -> Option<String> {
        let callee = method(&self.to.report, name)?.failed_callee.clone();
        callee.filter(|_| 2 * self.of_method(name, |row| row.failed_calls) >= failures.max(1))
    }
}

fn method<'a>(report: &'a Report, name: &str) -> Option<&'a MethodRow> {
    report.methods.iter().find(|row| row.name == name)
}

fn latest(journal: &Journal) -> Option<&Report> {
    journal.activity.back().map(|activity| &activity.report)
}

/// Formats an entity, such as `cart "c-17"`.
fn entity_title(kind: &str, id: Option<&String>) -> String {
    match id {
        Some(id) => format!("{kind} {id:?}"),
        None => format!("an entity of {kind}"),
    }
}

/// Returns when a verdict on a node is due, if one of its methods or entities has begun to fail, or its workers are held up.
pub(super) fn undecided_since(journal: &Journal) -> Option<Duration> {
    let span = Span::whole(journal)?;
    let has_begun = failed_calls(journal) >= Some(MIN_GAIN)
        || threads::is_saturated(journal)
        || span.to.report.stalls.iter().any(|it| it.ended_ms_ago.is_none());
    has_begun.then_some(journal.started)
}

/// Returns the number of calls that have failed or timed out within the readings, if the node reports that.
pub(super) fn failed_calls(journal: &Journal) -> Option<u64> {
    let of_methods =
        |report: &Report| report.methods.iter().map(|it| it.faults + it.panics + it.timeouts + it.unavailable).sum();
    let of_kinds = |report: &Report| report.kinds.iter().map(|it| it.timeouts).sum();
    let span = Span::whole(journal)?;
    // The timeout of an entity's running request is in both.
    Some(span.gain(of_methods).max(span.gain(of_kinds)))
}

/// Returns the number of a node's entities.
pub(super) fn entity_count(journal: &Journal) -> u64 {
    latest(journal).iter().flat_map(|report| &report.kinds).map(|kind| kind.entities).sum()
}

/// Returns a clause that says what else grows on a node whose memory does, or nothing.
pub(super) fn explain_growth(journal: &Journal) -> String {
    let Some(span) = Span::whole(journal).filter(|span| span.time() >= HELD_UP) else { return String::new() };
    let per_minute = |gain: u64| (gain as f64 * 60.0 / span.time().as_secs_f64()) as u64;
    let mut candidates = vec![(span.gain(|report| report.tasks), "its tasks".to_owned())];
    for row in &span.to.report.kinds {
        let entities = |report: &Report| report.kinds.iter().find(|it| it.kind == row.kind).map_or(0, |it| it.entities);
        candidates.push((span.gain(entities), format!("the entities of {}", row.kind)));
    }
    let largest = candidates.into_iter().max().filter(|(gain, _)| per_minute(*gain) >= MIN_NEW);
    largest.map(|(gain, what)| format!("; {what} grow by {} per minute", count(per_minute(gain)))).unwrap_or_default()
}

/// Returns the Rust calls from a node that have run for this long, each with its own node. The youngest comes first.
pub(super) fn calls_from<'a>(journals: &'a Journals, caller: &str, time: Duration) -> Vec<(&'a str, &'a CallRow)> {
    let mut calls = Vec::new();
    for (node, journal) in &journals.nodes {
        let rows = latest(journal).into_iter().flat_map(|report| &report.calls);
        calls.extend(
            rows.filter(|call| call.caller == caller && u128::from(call.age_ms) >= time.as_millis())
                .map(|call| (node.as_str(), call)),
        );
    }
    calls.sort_by_key(|(_, call)| call.age_ms);
    calls
}
