//! The top processes of the whole cluster, by memory, memory growth, queue length and reductions per second.
//!
//! `scan` picks the leading processes of one node, `binaries` adds those that hold much outside their heap, and `trend`
//! separates growth from garbage collection.

mod binaries;
mod scan;
mod trend;

use std::cmp::Reverse;
use std::collections::HashMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use beamline_node::NodeName;
use futures_util::{StreamExt, stream};
use serde::{Deserialize, Serialize};
use tokio::time::{Instant, sleep};

use crate::error::QueryError;
use crate::query_cache::{Cached, MIN_TTL, ttl};
use crate::sampler::lock;
use crate::state::{Member, Reachability};
use crate::{ObservedNode, Sampler, unit};
use scan::Scan;
pub(crate) use trend::MIN_SAMPLES;

const MAX_CONCURRENT_SCANS: usize = 16;

/// A process that leads its node in at least one measure.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct TopProcess {
    /// The node that it runs on.
    pub node: String,
    /// The pid in local form.
    pub pid: String,
    /// The registered name, the label or the initial call.
    pub name: String,
    /// The bytes in its heap, stack and messages, and in the binaries that it refers to.
    pub memory: u64,
    /// The growth in bytes per minute, over the last minute at most. It is 0 for a process that shrinks.
    pub growth: Option<u64>,
    /// Whether it uses at least 4 MiB and grows steadily by at least 1 MiB per minute.
    pub is_growing: bool,
    /// The number of queued messages.
    pub queue: u64,
    /// Reductions per second since the previous scan.
    pub reductions: Option<u64>,
    /// The current function.
    pub current: String,
}

impl TopProcess {
    pub(crate) fn measures(&self) -> [u64; 4] {
        [self.memory, self.growth.unwrap_or_default(), self.queue, self.reductions.unwrap_or_default()]
    }
}

/// The result of scanning every node.
#[derive(Debug, Clone, Default)]
#[non_exhaustive]
pub struct Top {
    /// At least each node's top 50 in each measure, largest first.
    pub processes: Vec<TopProcess>,
    /// The number of processes that were scanned.
    pub total: usize,
    /// The duration of the slowest node's scan.
    pub took: Duration,
    /// The nodes that were not fully scanned, with the reason.
    pub incomplete: Vec<(NodeName, String)>,
    /// The nodes with much binary memory that no listed process refers to, and the number of those bytes.
    unexplained: Vec<(NodeName, u64)>,
}

impl Top {
    /// Returns a sentence for each thing that the list may be missing.
    pub fn notes(&self) -> Vec<String> {
        let mut notes = Vec::new();
        for (node, reason) in &self.incomplete {
            notes.push(format!("{node} was not fully scanned: {reason}"));
        }
        for (node, bytes) in &self.unexplained {
            notes.push(format!(
                "{node} has {} of binaries that no listed process holds. Look at its ETS tables and persistent terms.",
                unit::bytes(*bytes)
            ));
        }
        notes
    }
}

/// The latest scan of each node, which the next scan computes its rates from.
#[derive(Default)]
pub(crate) struct LastScans(Mutex<HashMap<NodeName, Arc<Scan>>>);

impl LastScans {
    pub(crate) fn get(&self, node: &NodeName) -> Option<Arc<Scan>> {
        lock(&self.0).get(node).cloned()
    }

    fn insert(&self, node: &NodeName, scan: Arc<Scan>) {
        let mut scans = lock(&self.0);
        scans.retain(|_, scan| scan.is_recent());
        scans.insert(node.clone(), scan);
    }

    /// Returns the latest leading processes of a node, without scanning it.
    pub(crate) fn processes(&self, node: &NodeName) -> Vec<TopProcess> {
        self.get(node).filter(|scan| scan.is_recent()).map(|scan| scan.processes.clone()).unwrap_or_default()
    }
}

/// Scans all nodes. Rates are known from the second call on, and steady growth from the sixth.
pub async fn top(sampler: &Sampler) -> Top {
    let cluster = sampler.cluster().await;
    let members: Vec<Member> = cluster.members.into_iter().chain(cluster.absent).collect();
    let scans: Vec<_> = members.iter().map(|member| scan_member(sampler, member)).collect();
    let scans: Vec<_> = stream::iter(scans).buffered(MAX_CONCURRENT_SCANS).collect().await;
    let mut top = Top::default();
    for (member, scan) in members.into_iter().zip(scans) {
        match scan {
            Ok(Cached { value: scan, took, .. }) => {
                top.processes.extend_from_slice(&scan.processes);
                top.total += scan.total;
                top.took = top.took.max(took);
                top.incomplete.extend(scan.omission().map(|reason| (member.name.clone(), reason)));
                top.unexplained.extend(scan.binaries.unexplained().map(|bytes| (member.name, bytes)));
            }
            Err(error) => top.incomplete.push((member.name, error.to_string())),
        }
    }
    top.processes.sort_by_key(|process| Reverse(process.memory));
    top
}

/// Scans until the next call to [`top`] can detect steady growth. Use it for one-off reports.
///
/// This takes about 5 seconds, and longer on large or busy nodes. It stops early to stay within `limit`, but not before
/// rates are available.
pub async fn warm_up(sampler: &Sampler, limit: Duration) {
    let start = Instant::now();
    for scans in 1..MIN_SAMPLES {
        // Wait until the cached scans have expired.
        let pause = ttl(top(sampler).await.took) + MIN_TTL / 20;
        if scans > 1 && start.elapsed() + pause > limit {
            break;
        }
        sleep(pause).await;
    }
}

/// Scans a node, or returns the scan that another caller has just made.
pub(crate) async fn scan_member(sampler: &Sampler, member: &Member) -> Result<Cached<Arc<Scan>>, QueryError> {
    // A hung node must not delay the results of the others.
    if let Reachability::Down { why, .. } = &member.reach {
        return Err(why.clone());
    }
    let observed = ObservedNode::of(sampler, &member.name).await?;
    let fetch = || async {
        let previous = sampler.last_scans().get(&member.name).filter(|scan| scan.is_recent());
        let scan = Arc::new(Scan::run(&observed.client(), observed.identity(), previous).await?);
        sampler.last_scans().insert(&member.name, Arc::clone(&scan));
        Ok(scan)
    };
    observed.scan("top", fetch).await
}

/// Keeps the items that are among the first `count` in any measure, and not zero in it.
pub(crate) fn retain_leaders<T, const N: usize>(items: &mut Vec<T>, count: usize, measures: impl Fn(&T) -> [u64; N]) {
    let mut ranked: Vec<(usize, [u64; N])> = items.iter().map(measures).enumerate().collect();
    let mut is_leader = vec![false; items.len()];
    for measure in 0..N {
        ranked.sort_by_key(|(_, values)| Reverse(values[measure]));
        for (index, values) in ranked.iter().take(count) {
            is_leader[*index] |= values[measure] > 0;
        }
    }
    let mut is_leader = is_leader.into_iter();
    items.retain(|_| is_leader.next() == Some(true));
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keeps_the_leaders_of_every_measure() {
        let mut items = vec![[5, 5, 0], [9, 1, 0], [1, 9, 0], [2, 2, 0]];
        retain_leaders(&mut items, 1, |item| *item);
        assert_eq!(items, [[9, 1, 0], [1, 9, 0]]);
    }
}
