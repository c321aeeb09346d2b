//! Chooses what the next probe of a node looks at, from the evidence of all nodes.

use std::collections::BTreeSet;
use std::time::Duration;

use super::super::{Journal, Journals};
use super::chain::Link;
use crate::evidence::names::Address;
use crate::evidence::probe::Plan;
use crate::rules::LONG_QUEUE;

/// Nothing further is asked about a process that has not stood still for this long.
const SUSPICIOUS: Duration = Duration::from_millis(500);

/// The number of the longest queues that are followed without a known caller.
const MAX_QUEUES: usize = 10;

const MAX_SUSPECTS: usize = 200;

/// Returns the plan, and the Rust processes whose calls the probe should look for.
pub(crate) fn plan(journals: &Journals, journal: &Journal) -> (Plan, Vec<Address>) {
    let here = |address: &Address| (address.node == journal.node).then(|| address.process.clone());
    let mut plan = Plan::default();
    // Those that are on their way to a finding keep their place.
    let backlogged =
        Link::of_node(journal).filter(|link| link.followed.queue > 0 && !link.callers(journals).is_empty());
    plan.suspects.extend(backlogged.map(|link| link.followed.process.pid.clone()));
    let mut groups: Vec<_> =
        journals.nodes.values().filter_map(|it| it.scan()).flat_map(|scan| &scan.callers).collect();
    groups.sort_by_key(|group| std::cmp::Reverse(group.count));
    plan.suspects.extend(groups.iter().filter_map(|group| here(&group.target)).take(MAX_SUSPECTS));

    let has_rust = journals.nodes.values().any(|journal| journal.is_rust);
    if let Some(scan) = journal.scan() {
        // The callers on Rust nodes are in no scan.
        let least = if has_rust { 1 } else { LONG_QUEUE };
        let mut queues: Vec<_> = scan.processes.iter().filter(|leader| leader.queue >= least).collect();
        queues.sort_by_key(|leader| std::cmp::Reverse(leader.queue));
        plan.suspects.extend(queues.iter().take(MAX_QUEUES).map(|leader| leader.process.pid.clone()));
        plan.senders = scan.suspended.iter().cloned().collect();
        plan.has_pools =
            scan.checkouts > 0 || journal.probe().is_some_and(|it| it.pools.iter().any(|it| it.waiters > 0));
    }

    let mut callers = BTreeSet::new();
    for link in Link::all(journals) {
        if !link.journal.is_rust && link.journal.node != journal.node {
            plan.wanted.extend(link.followed.targets.iter().filter_map(here));
        }
        let matters = link.followed.queue == 0 || !link.callers(journals).is_empty();
        if link.journal.is_rust && matters && link.still_for() >= SUSPICIOUS {
            callers.insert(link.address());
        }
    }
    (plan, callers.into_iter().collect())
}
