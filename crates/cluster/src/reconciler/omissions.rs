//! Explains why a topology has no peer although its strategy has found some.

use std::collections::{BTreeMap, BTreeSet};

use beamline_proto::NodeName;

/// The most reasons in one message. The status has all of them.
const MAX_REASONS: usize = 4;

/// The reasons that have been logged since the topology last had a peer.
#[derive(Debug, Default)]
pub(super) struct Omissions(BTreeSet<String>);

impl Omissions {
    /// Returns a message about what an answer without peers has left out, if it has a new reason.
    pub(super) fn explain(&mut self, skipped: &BTreeMap<String, String>, own: &NodeName) -> Option<String> {
        let mut by_reason = BTreeMap::<_, Vec<_>>::new();
        for (name, reason) in skipped.iter().filter(|(name, _)| *name != own.as_str()) {
            by_reason.entry(reason).or_default().push(name);
        }
        if by_reason.keys().all(|reason| self.0.contains(*reason)) {
            return None;
        }
        self.0 = by_reason.keys().copied().cloned().collect();
        let mut message = "found no node to connect to".to_owned();
        for (reason, names) in by_reason.iter().take(MAX_REASONS) {
            let more = if names.len() > 1 { format!(" (and {} more)", names.len() - 1) } else { String::new() };
            message += &format!(". Skipped {}{more}: {reason}", names[0]);
        }
        Some(message)
    }
}
