//! Finds nodes that were lost before sampling started, from the traces that they leave on the other nodes.
//!
//! Since OTP 25, nodes notify each other when they lose a visible peer. `global` keeps each notification for an hour,
//! with a timer that gives its age. That takes two surviving BEAM nodes. With fewer, the only trace is `nodes(known)`,
//! which has no times and also lists shells and tools.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use beamline_node::NodeName;
use beamline_term::{Term, atom};
use futures_util::future::join_all;
use tokio::time::Instant;

use super::{Finding, Report};
use crate::client::{NodeClient, optional};
use crate::error::QueryError;
use crate::history::SPAN;
use crate::identity::Kind;
use crate::metrics::MAX_PEERS;
use crate::process::describe::map;
use crate::state::Member;
use crate::terms::nodes;
use crate::{Cluster, Sampler, unit};

/// How long `global` keeps a notification.
const RETENTION: Duration = Duration::from_secs(3600);

/// Every node receives every notification, so it is enough to ask the oldest few.
const MAX_WITNESSES: usize = 3;

/// The first word in the default node names of release scripts, remote shells and older versions of Beamline's commands.
const TOOLS: &[&str] = &[
    "beamline",
    "dashboard",
    "doctor",
    "guest",
    "logs",
    "notebook",
    "observer",
    "record",
    "shell",
    "top",
    "trace",
    "maint",
    "rabbitmqcli",
    "remsh",
    "rpc",
];

/// What one node remembers about others.
struct Traces {
    /// The lost peers with the time since each loss, or `None` if the node keeps no such record.
    losses: Option<Vec<(NodeName, Duration)>>,
    known: Vec<NodeName>,
}

pub(super) async fn check(sampler: &Sampler, cluster: &Cluster, responding: &[&Member]) -> Report {
    let mut witnesses = responding.to_vec();
    witnesses.retain(|member| !member.is_hidden && member.identity.as_ref().is_some_and(|it| it.kind != Kind::Rust));
    witnesses.sort_by_key(|member| std::cmp::Reverse(member.uptime()));
    witnesses.truncate(MAX_WITNESSES);
    let reads: Vec<_> = witnesses.iter().map(|member| read(NodeClient::new(sampler.node(), &member.name))).collect();
    let traces: Vec<Traces> = join_all(reads).await.into_iter().flatten().collect();

    let mut latest = BTreeMap::new();
    for (node, age) in traces.iter().flat_map(|traces| traces.losses.iter().flatten()) {
        let newest = latest.entry(node).or_insert(*age);
        *newest = *age.min(newest);
    }
    let recent = latest.iter().filter(|(node, age)| **age < SPAN && !is_tool(node));
    let mut findings: Vec<Finding> = recent.map(|(node, age)| loss(cluster, node, *age)).collect();
    if traces.iter().filter(|traces| traces.losses.is_some()).count() >= 2 {
        return Report { findings, notes: Vec::new() };
    }

    let known: BTreeSet<&NodeName> = traces.iter().flat_map(|traces| &traces.known).collect();
    for node in known {
        let is_present = node == sampler.node().name()
            || cluster.hidden.contains_key(node)
            || cluster.members.iter().any(|member| member.name == *node);
        if !is_present && !is_tool(node) && !latest.contains_key(node) {
            let what = "is known to the cluster but not connected; it left at an unknown time, or never joined";
            findings.push(Finding::for_doctor(node, "down", what.to_owned()));
        }
    }
    let note = "Nodes that left before this command started may be missing, because fewer than two nodes keep a record \
                of lost connections. Pass the nodes that you expect as arguments.";
    Report { findings, notes: vec![note.to_owned()] }
}

fn loss(cluster: &Cluster, node: &NodeName, age: Duration) -> Finding {
    let member = cluster.members.iter().find(|member| member.name == *node);
    let ago = unit::duration(age);
    let what = match member.map(|member| member.identity.as_ref()?.uptime(Instant::now())) {
        None => format!("left the cluster {ago} ago; it crashed, was stopped or was cut off"),
        Some(Some(uptime)) if uptime <= age => format!("went down {ago} ago and has restarted"),
        Some(_) => format!("lost a connection {ago} ago"),
    };
    Finding::for_doctor(node, "down", what).error_if(member.is_none())
}

fn is_tool(node: &NodeName) -> bool {
    let has_prefix = |tool: &&str| {
        let suffix = node.alive().strip_prefix(tool).and_then(|rest| rest.strip_prefix('-'));
        // An application can be called `dashboard-api`, but a tool's name continues with a number.
        suffix.and_then(|rest| rest.split('-').next()).is_some_and(|id| id.bytes().all(|byte| byte.is_ascii_hexdigit()))
    };
    // OTP names a guest, such as `erl -remsh`, with a random 64-bit number in base 36.
    let is_guest =
        node.alive().len() >= 10 && node.alive().bytes().all(|byte| matches!(byte, b'0'..=b'9' | b'A'..=b'Z'));
    is_guest || node.alive().starts_with("rem-") || node.as_str() == "nonode@nohost" || TOOLS.iter().any(has_prefix)
}

async fn read(client: NodeClient<'_>) -> Result<Traces, QueryError> {
    let known = nodes(&client.call("erlang", "nodes", (atom("known"),)).await?, MAX_PEERS).unwrap_or_default();
    let setting =
        client.call("application", "get_env", (atom("kernel"), atom("prevent_overlapping_partitions"))).await?;
    let is_enabled = matches!(setting.as_tuple(), Some([_, value]) if value.is_atom("true"));
    let table = optional(client.call("ets", "tab2list", (atom("global_lost_connections"),)).await)?;
    // The table is internal to OTP. If its format changes, the node counts as keeping no record.
    let rows = table.filter(|_| is_enabled).and_then(|table| parse_table(&table));
    let Some((peers, timers)) = rows else { return Ok(Traces { losses: None, known }) };
    let remaining = map(&client, "erlang", "read_timer", &timers).await;
    let age = |remaining: &Term| RETENTION.checked_sub(Duration::from_millis(remaining.as_u64()?));
    let losses = peers.into_iter().zip(&remaining).filter_map(|(peer, remaining)| Some((peer, age(remaining)?)));
    Ok(Traces { losses: (remaining.len() == timers.len()).then(|| losses.collect()), known })
}

/// Parses `[{{Reporter, Lost}, {Creation, Id, Timer}}]` into the lost nodes and their timers.
fn parse_table(table: &Term) -> Option<(Vec<NodeName>, Vec<Term>)> {
    let row = |row: &Term| {
        let [key, value] = row.as_tuple()? else { return None };
        let ([_, lost], [_, _, timer]) = (key.as_tuple()?, value.as_tuple()?) else { return None };
        Some((NodeName::from_atom(lost.as_atom()?).ok()?, timer.clone()))
    };
    table.as_list()?.iter().map(|it| row(&it)).collect()
}

#[cfg(test)]
mod tests {
    use beamline_node::tool_name::ToolName;

    use super::*;

    #[test]
    fn recognises_tools_by_their_names() {
        assert!(is_tool(&ToolName::reserve("top").node_name(true)));
        for name in ["rem-1f3a-shop@h", "observer-1-5f3a9c20@h"] {
            assert!(is_tool(&name.parse().unwrap()), "{name}");
        }
        for name in ["dashboard-api@h", "reminders@h"] {
            assert!(!is_tool(&name.parse().unwrap()), "{name}");
        }
    }
}
