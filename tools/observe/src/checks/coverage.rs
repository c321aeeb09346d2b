//! Describes what was checked and what was not, so that an empty list of findings is never a false all-clear.

use std::collections::BTreeMap;

use beamline_node::NodeName;
use tokio::time::Instant;

use super::check::Coverage;
use super::inspector::{Outcomes, TOPICS};
use crate::rules::finding::{Finding, list};

/// The coverage of all checks on the nodes that respond.
#[derive(Default)]
pub(super) struct Gaps<'a> {
    nodes: usize,
    /// The topics that each node has no verdict for yet.
    measuring: BTreeMap<&'a NodeName, Vec<&'static str>>,
    /// The nodes on which a check is limited, by topic and reason.
    partial: BTreeMap<(&'static str, &'a str), Vec<&'a NodeName>>,
    /// Whether a check has left out something that a node could have shown.
    has_skipped: bool,
    /// A warning for each node on which a check failed.
    pub(super) failures: Vec<Finding>,
    /// When each check that is still measuring expects a verdict, or `None` for one that has not finished a round.
    pub(super) pending: Vec<Option<Instant>>,
}

impl<'a> Gaps<'a> {
    pub(super) fn of(outcomes: &'a BTreeMap<NodeName, Outcomes>) -> Gaps<'a> {
        let mut gaps = Gaps { nodes: outcomes.len(), ..Gaps::default() };
        for (node, outcomes) in outcomes {
            let mut failed = Vec::new();
            for topic in TOPICS {
                let verdict_at = match outcomes.get(topic).map(|outcome| &outcome.coverage) {
                    None => None,
                    Some(Coverage::Measuring(until)) => Some(*until),
                    Some(Coverage::Complete) => continue,
                    Some(coverage @ (Coverage::Partial(reason) | Coverage::Skipped(reason))) => {
                        gaps.has_skipped |= matches!(coverage, Coverage::Skipped(_));
                        gaps.partial.entry((topic, reason)).or_default().push(node);
                        continue;
                    }
                    Some(Coverage::Failed(error)) => {
                        failed.push((topic, error));
                        continue;
                    }
                };
                gaps.pending.push(verdict_at);
                gaps.measuring.entry(node).or_default().push(topic);
            }
            if let Some((_, error)) = failed.first() {
                let topics: Vec<&str> = failed.iter().map(|(topic, _)| *topic).collect();
                let what = format!("not fully checked ({}): {error}", topics.join("; "));
                gaps.failures.push(Finding::for_doctor(node, "unchecked", what));
            }
        }
        gaps
    }

    /// Returns whether every check has a verdict on everything that its node can show.
    pub(super) fn is_complete(&self) -> bool {
        self.nodes > 0 && self.measuring.is_empty() && self.failures.is_empty() && !self.has_skipped
    }

    /// Returns the verdict in a few words. `unread` is the number of nodes beyond the limit.
    pub(super) fn summary(&self, findings: usize, unread: usize) -> String {
        let verdict = match findings {
            0 if !self.measuring.is_empty() => "no findings so far".to_owned(),
            0 if self.nodes == 0 || unread > 0 || !self.partial.is_empty() => "no findings".to_owned(),
            0 => "no problems found".to_owned(),
            1 => "1 finding".to_owned(),
            _ => format!("{findings} findings"),
        };
        let nodes = if self.nodes == 1 { "1 node".to_owned() } else { format!("{} nodes", self.nodes) };
        let gap = if !self.measuring.is_empty() {
            "; some checks are still measuring"
        } else if unread > 0 || !self.partial.is_empty() {
            "; some checks are limited"
        } else {
            ""
        };
        format!("{verdict} on {nodes}{gap}")
    }

    /// Returns the gaps, and then the list of checks.
    pub(super) fn notes(&self, unread: usize) -> Vec<String> {
        let mut notes = Vec::new();
        let mut measuring: BTreeMap<&[&str], Vec<&NodeName>> = BTreeMap::new();
        for (node, topics) in &self.measuring {
            measuring.entry(topics).or_default().push(node);
        }
        for (topics, nodes) in measuring {
            notes.push(format!("Not checked yet on {}: {}.", list(nodes), topics.join("; ")));
        }
        for ((topic, reason), nodes) in &self.partial {
            notes.push(format!("Not fully checked on {}: {topic}, because {reason}.", list(nodes)));
        }
        if unread > 0 {
            notes.push(format!("{unread} more nodes are not checked."));
        }
        notes.push(format!("The checks cover connections and discovery; {}.", TOPICS.join("; ")));
        notes
    }
}
