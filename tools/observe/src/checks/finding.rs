//! One problem in a cluster. Recordings store it, so its keys must not change.

use std::time::SystemTime;

use serde::{Deserialize, Serialize};

use crate::unit;

/// The number of names that a finding lists before it counts the rest.
const MAX_NAMES: usize = 3;

/// A problem on one node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Finding {
    /// The affected node.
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
}

impl Finding {
    pub(super) fn warning(
        node: impl ToString,
        key: impl Into<String>,
        what: String,
        advice: impl Into<String>,
    ) -> Finding {
        let node = node.to_string();
        Finding { node, key: key.into(), is_error: false, what, advice: advice.into(), pid: None, since_ms: None }
    }

    /// Creates a warning whose next step is to run the doctor.
    pub(super) fn for_doctor(node: impl ToString, key: impl Into<String>, what: String) -> Finding {
        let advice = format!("beamline doctor {}", node.to_string());
        Finding::warning(node, key, what, advice)
    }

    pub(super) fn error_if(self, is_error: bool) -> Finding {
        Finding { is_error, ..self }
    }

    pub(super) fn in_process(self, pid: &str) -> Finding {
        Finding { pid: Some(pid.to_owned()), ..self }
    }

    pub(super) fn since(self, time: SystemTime) -> Finding {
        Finding { since_ms: Some(unit::unix_ms(time)), ..self }
    }

    pub(super) fn id(&self) -> (String, String) {
        (self.node.clone(), self.key.clone())
    }
}

/// Formats a count with plain spaces, because findings also appear in terminals.
pub(super) fn count(count: u64) -> String {
    unit::count(count).replace('\u{202f}', " ")
}

/// Formats a list for a sentence, such as `a, b, c and 4 more`.
pub(super) fn list(items: impl IntoIterator<Item: ToString>) -> String {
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
pub(super) fn most_common<T: Ord>(items: impl IntoIterator<Item = T>) -> Option<(T, usize)> {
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
