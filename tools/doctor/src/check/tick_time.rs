//! Checks that the members of a cluster have the same `net_ticktime`.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use beamline_node::internal::peer_ticks;
use beamline_node::{Node, NodeName};
use beamline_term::Term;
use tokio::task::JoinSet;

use crate::Finding;

/// Compares the members' values. Those that do not reply within `limit` are left out.
pub(super) async fn compare(guest: &Node, members: BTreeSet<NodeName>, limit: Duration) -> Option<Finding> {
    let mut queries = JoinSet::new();
    for member in members {
        let call = guest.call::<Term>(&member, ("net_kernel", "get_net_ticktime"), ()).timeout(limit);
        queries.spawn(async move { Some((peer_ticks::seconds(&call.await.ok()?)?, member)) });
    }
    let mut by_time: BTreeMap<u64, BTreeSet<NodeName>> = BTreeMap::new();
    for (seconds, member) in queries.join_all().await.into_iter().flatten() {
        by_time.entry(seconds).or_default().insert(member);
    }
    if by_time.len() < 2 {
        return None;
    }
    let mut finding = Finding::new("BL607", "the nodes have different values of net_ticktime");
    for (seconds, members) in by_time {
        let first = members.first()?;
        let text = match members.len() - 1 {
            0 => format!("{seconds} s on {first}"),
            more => format!("{seconds} s on {first} and {more} more"),
        };
        finding = finding.evidence("ticks", text);
    }
    Some(finding.fix("start every node with the same -kernel net_ticktime SECONDS"))
}
