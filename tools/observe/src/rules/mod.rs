//! Turns evidence into findings. Nothing here does I/O or reads a clock, so recorded evidence gives the same findings.
//!
//! A [`Journal`] keeps one node's recent [`Observation`]s, and each module answers one question from the journals.

mod backlog;
pub(crate) mod cpu;
pub(crate) mod finding;
mod growth;
pub(crate) mod holders;
mod journal;
mod limits;
mod pools;
mod senders;
pub(crate) mod series;
#[cfg(test)]
mod tests;
pub(crate) mod waits;
mod words;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

pub(crate) use self::backlog::of_process;
use self::finding::Finding;
pub(crate) use self::journal::{Counters, Journal, Observation};
pub(crate) use self::limits::out_of_files;

/// How long something must hold work up before it is a finding.
pub(crate) const HELD_UP: Duration = Duration::from_secs(10);

/// The number of messages from which a queue is long.
pub(crate) const LONG_QUEUE: u64 = 1000;

/// The evidence of a cluster.
#[derive(Default)]
pub(crate) struct Journals {
    /// The nodes that respond, by name.
    pub(crate) nodes: BTreeMap<String, Arc<Journal>>,
    /// The members that do not.
    pub(crate) silent: BTreeSet<String>,
}

/// Returns the findings. Of those with the same node and key, the first is the most direct.
pub(crate) fn judge(journals: &Journals) -> Vec<Finding> {
    let waits = waits::findings(journals);
    let mut others = Vec::new();
    for journal in journals.nodes.values() {
        others.extend(pools::findings(journal));
        others.extend(senders::finding(journal));
        others.extend(limits::findings(journal));
        others.extend(backlog::findings(journal));
        others.extend(growth::findings(journal));
        others.extend(cpu::findings(journal));
    }
    // A wait explains the queues along its chain.
    let is_explained = |finding: &Finding| {
        waits
            .iter()
            .flat_map(|wait| &wait.chain)
            .any(|hop| hop.node == finding.node && hop.pid.as_ref() == Some(&finding.key))
    };
    others.retain(|finding| !is_explained(finding));
    [waits, others].concat()
}
