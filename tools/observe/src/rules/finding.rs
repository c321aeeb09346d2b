//! One problem in a cluster. Recordings store it, so its keys must not change.

use std::time::SystemTime;

use serde::{Deserialize, Serialize};

use super::cause::Cause;
use crate::unit;

/// The number of names that a finding lists before it counts the rest.
const MAX_NAMES: usize = 3;

/// A problem on one node, or the same problem on several.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Finding {
    /// The affected node, or one of them.
    pub node: String,
    /// Identifies the problem on its node, even when the numbers change.
    pub key: String,
    /// Whether this is an error rather than a warning.
    pub is_error: bool,
    /// A description of the problem.
    pub what: String,
    /// The suggested next step.
    pub advice: String,
    /// The affected process, in local form.
    pub pid: Option<String>,
    /// The Unix time in milliseconds at which the problem began, or else was first found.
    pub since_ms: Option<u64>,
    /// Who waits for whom, from the callers to the cause. `what` has it as text.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) chain: Vec<Hop>,
    /// All nodes that have the problem. It is empty in recordings from before 0.1.5.
    #[serde(default)]
    pub(crate) nodes: Vec<String>,
    /// What the problem is about, in words that are the same on each node that has it.
    #[serde(skip)]
    pub(crate) subject: Option<String>,
    /// Further names by which a symptom can refer to it, whatever its weight.
    #[serde(skip)]
    pub(crate) aliases: Vec<String>,
    #[serde(skip)]
    pub(crate) role: Role,
}

/// Whether another finding can explain this one.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) enum Role {
    #[default]
    Cause,
    /// A finding explains it if one of the suspects is its alias, or its subject if it is an error.
    Symptom { suspects: Vec<String> },
}

/// A process in a chain of waits, or the callers at its start.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Hop {
    /// The node that it runs on.
    pub node: String,
    /// The pid in local form, if it is known. For a group, it is one of them.
    pub pid: Option<String>,
    /// Its name or kind, and for a group their number.
    pub name: String,
}

/// The text of a finding, in the parts that a screen shows on separate lines.
#[derive(Debug, Clone, Copy)]
pub struct Parts<'a> {
    /// The problem.
    pub headline: &'a str,
    /// The chain of waits, which can be empty.
    pub chain: &'a [Hop],
    /// What the last process of the chain does, or nothing.
    pub detail: &'a str,
}

impl Parts<'_> {
    /// Splits a finding's text.
    pub fn of(finding: &Finding) -> Parts<'_> {
        let split = finding.what.split_once(&format!(": {}.", chain_text(&finding.chain)));
        match split.filter(|_| !finding.chain.is_empty()) {
            Some((headline, detail)) => Parts { headline, chain: &finding.chain, detail: detail.trim_start() },
            None => Parts { headline: &finding.what, chain: &[], detail: "" },
        }
    }

    /// Returns the lines for a terminal. The first names the node.
    pub fn lines(finding: &Finding) -> Vec<String> {
        let Parts { headline, chain, detail } = Parts::of(finding);
        let first = if chain.is_empty() { format!("{}: {headline}", finding.node) } else { headline.to_owned() };
        [first, chain_text(chain), detail.to_owned()].into_iter().filter(|line| !line.is_empty()).collect()
    }
}

fn chain_text(chain: &[Hop]) -> String {
    Vec::from_iter(chain.iter().map(|hop| hop.name.as_str())).join(" -> ")
}

impl Finding {
    pub(crate) fn warning(node: impl ToString, cause: Cause, what: String, advice: impl Into<String>) -> Finding {
        let node = node.to_string();
        let advice = advice.into();
        Finding {
            nodes: vec![node.clone()],
            subject: None,
            aliases: Vec::new(),
            role: Role::Cause,
            node,
            key: cause.to_string(),
            is_error: false,
            what,
            advice,
            pid: None,
            since_ms: None,
            chain: Vec::new(),
        }
    }

    /// Adds a chain of waits, and a sentence about its end.
    pub(crate) fn with_chain(self, chain: Vec<Hop>, detail: &str) -> Finding {
        let what = format!("{}: {}. {detail}", self.what, chain_text(&chain)).trim_end().to_owned();
        Finding { what, chain, ..self }
    }

    /// Creates a warning whose next step is to run the doctor.
    pub(crate) fn for_doctor(node: impl ToString, cause: Cause, what: String) -> Finding {
        let advice = format!("beamline doctor {}", node.to_string());
        Finding::warning(node, cause, what, advice)
    }

    pub(crate) fn error_if(self, is_error: bool) -> Finding {
        Finding { is_error, ..self }
    }

    pub(crate) fn in_process(self, pid: &str) -> Finding {
        Finding { pid: Some(pid.to_owned()), ..self }
    }

    pub(crate) fn about(self, subject: impl ToString) -> Finding {
        Finding { subject: Some(subject.to_string()), ..self }
    }

    pub(crate) fn known_as(self, aliases: impl IntoIterator<Item = String>) -> Finding {
        Finding { aliases: aliases.into_iter().collect(), ..self }
    }

    pub(crate) fn on_nodes<'a>(self, nodes: impl IntoIterator<Item = &'a str>) -> Finding {
        Finding { nodes: nodes.into_iter().map(str::to_owned).collect(), ..self }
    }

    pub(crate) fn into_symptom(self, suspects: Vec<String>) -> Finding {
        Finding { role: Role::Symptom { suspects }, ..self }
    }

    /// Appends a sentence, which comes without its full stop.
    pub(crate) fn add_sentence(&mut self, sentence: &str) {
        self.what = format!("{}. {sentence}.", self.what.trim_end_matches('.'));
    }

    pub(crate) fn since(self, time: SystemTime) -> Finding {
        Finding { since_ms: Some(unit::unix_ms(time)), ..self }
    }

    /// Returns whether it is about a node, or has a chain that passes through it.
    pub(crate) fn concerns(&self, node: &str) -> bool {
        self.node == node || self.nodes.iter().any(|it| it == node) || self.chain.iter().any(|hop| hop.node == node)
    }

    pub(crate) fn id(&self) -> (String, String) {
        (self.node.clone(), self.key.clone())
    }
}

/// Formats a count with plain spaces, because findings also appear in terminals.
pub(crate) fn count(count: u64) -> String {
    unit::count(count).replace('\u{202f}', " ")
}

/// Formats a list for a sentence, such as `a, b, c and 4 more`.
pub(crate) fn list(items: impl IntoIterator<Item: ToString>) -> String {
    let mut items: Vec<String> = items.into_iter().map(|item| item.to_string()).collect();
    if items.len() > MAX_NAMES + 1 {
        let more = items.split_off(MAX_NAMES).len();
        items.push(format!("{more} more"));
    }
    match items.split_last() {
        Some((last, others)) if !others.is_empty() => format!("{} and {last}", others.join(", ")),
        _ => items.concat(),
    }
}

/// Returns the item that occurs most often, with its count.
pub(crate) fn most_common<T: Ord>(items: impl IntoIterator<Item = T>) -> Option<(T, usize)> {
    let mut counts = std::collections::BTreeMap::new();
    for item in items {
        *counts.entry(item).or_insert(0) += 1;
    }
    counts.into_iter().max_by_key(|(_, count)| *count)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn counts_the_rest_of_a_list() {
        assert_eq!([1, 2, 4, 5].map(|last| list(1..=last)), ["1", "1 and 2", "1, 2, 3 and 4", "1, 2, 3 and 2 more"]);
    }
}
