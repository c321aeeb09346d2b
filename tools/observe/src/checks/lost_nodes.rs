//! Finds nodes that were lost before sampling started, from the traces that they leave on the other nodes.
//!
//! Since OTP 25, nodes notify each other when they lose a visible peer. `global` keeps each notification for an hour,
//! with a timer that gives its age. That takes two surviving BEAM nodes. With fewer, the only trace is `nodes(known)`,
//! which has no times and also lists shells and tools.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, SystemTime};

use beamline_node::NodeName;
use beamline_node::internal::tunnel::Tunnels;
use beamline_term::{Term, atom};
use tokio::task::JoinSet;
use tokio::time::Instant;

use super::check::{Check, Evidence, Outcome, ROUND, Subject};
use super::inspector::Outcomes;
use crate::client::{NodeClient, optional};
use crate::error::QueryError;
use crate::event::EventKind;
use crate::history::SPAN;
use crate::identity::Kind;
use crate::metrics::MAX_PEERS;
use crate::process::describe::map;
use crate::rules::finding::{Finding, list};
use crate::sampler::{Cluster, Sampler};
use crate::state::{Member, Reachability};
use crate::terms::nodes;
use crate::unit;

/// How long `global` keeps a notification.
const RETENTION: Duration = Duration::from_secs(3600);

/// Every node receives every notification, so it is enough to ask the oldest few.
const MAX_WITNESSES: usize = 3;

/// A node that has restarted this often in the last 15 minutes is in a restart loop.
const MIN_RESTARTS: usize = 3;

/// The first word in the default node names of older versions of Beamline's commands.
const TOOLS: &[&str] =
    &["beamline", "dashboard", "doctor", "guest", "logs", "notebook", "observer", "record", "shell", "top", "trace"];

/// A word in the names that control scripts give their nodes, such as `ctl-1-ejabberd` or `shop_maint_4711`.
const SCRIPTS: &[&str] =
    &["ctl", "debug", "etop", "maint", "nodetool", "ping", "prelaunch", "rabbitmqcli", "remsh", "rpc"];

/// What one node remembers about others.
#[derive(Clone)]
pub(super) struct Traces {
    /// The lost peers with the time of each loss, or `None` if the node keeps no such record.
    losses: Option<Vec<(NodeName, SystemTime)>>,
    known: Vec<NodeName>,
}

#[derive(Default)]
pub(super) struct LostNodes;

impl Check for LostNodes {
    const TOPIC: &'static str = "lost nodes";

    async fn run(&mut self, subject: &Subject<'_>) -> Result<Outcome, QueryError> {
        let outcome = Outcome::new(Vec::new()).with_pause(3 * ROUND);
        if subject.is_rust() {
            return Ok(outcome);
        }
        let is_beam = |member: &Member| member.identity.as_ref().is_some_and(|identity| identity.kind != Kind::Rust);
        let mut witnesses = subject.sampler.peek_cluster().await.members;
        witnesses.retain(|member| member.reach == Reachability::Up && !member.is_hidden && is_beam(member));
        witnesses.sort_by_key(|member| member.identity.as_ref().and_then(|identity| identity.started));
        if witnesses.iter().take(MAX_WITNESSES).all(|member| member.name != *subject.name()) {
            return Ok(outcome);
        }
        let mut traces = read(subject.client()).await?;
        if let Some(tunnels) = Tunnels::of(subject.sampler.node()) {
            traces.forget_removed(&tunnels).await;
        }
        Ok(outcome.with_evidence(Evidence::Traces(traces)))
    }
}

impl Traces {
    /// Forgets the nodes whose hosts no longer exist, such as the pods of an earlier release.
    async fn forget_removed(&mut self, tunnels: &Tunnels) {
        let lost = self.losses.iter().flatten().map(|(node, _)| node);
        let nodes: BTreeSet<NodeName> = lost.chain(&self.known).filter(|node| !is_tool(node)).cloned().collect();
        let mut lookups = JoinSet::new();
        for node in nodes {
            let tunnels = tunnels.clone();
            lookups.spawn(async move { tunnels.place(&node).await.is_err().then_some(node) });
        }
        let removed: BTreeSet<NodeName> = lookups.join_all().await.into_iter().flatten().collect();
        self.known.retain(|node| !removed.contains(node));
        if let Some(losses) = &mut self.losses {
            losses.retain(|(node, _)| !removed.contains(node));
        }
    }
}

/// Returns a finding for each node that is gone or keeps restarting, and notes about those that are back.
pub(super) fn report(
    sampler: &Sampler,
    cluster: &Cluster,
    outcomes: &BTreeMap<NodeName, Outcomes>,
) -> (Vec<Finding>, Vec<String>) {
    let mut traces = Vec::new();
    for outcome in outcomes.values().filter_map(|outcomes| outcomes.get(LostNodes::TOPIC)) {
        if let Evidence::Traces(found) = &outcome.evidence {
            traces.push(found);
        }
    }
    // The time of each node's latest loss, and what is known about it.
    let mut losses: BTreeMap<NodeName, (SystemTime, String)> = BTreeMap::new();
    for (node, at) in traces.iter().flat_map(|traces| traces.losses.iter().flatten()) {
        let what = format!("left the cluster {} ago; it crashed, was stopped or was cut off", ago(*at));
        if losses.get(node).is_none_or(|(known, _)| known < at) {
            losses.insert(node.clone(), (*at, what));
        }
    }
    let mut restarts: BTreeMap<NodeName, usize> = BTreeMap::new();
    let mut removed = BTreeSet::new();
    for event in sampler.events(usize::MAX).0.into_iter().rev().filter(|event| age(event.at) < SPAN) {
        if event.what.is_removal() {
            losses.remove(&event.node);
            restarts.remove(&event.node);
            removed.insert(event.node);
            continue;
        }
        if matches!(event.what, EventKind::NodeDown(_)) {
            *restarts.entry(event.node.clone()).or_default() += 1;
        }
        if matches!(event.what, EventKind::NodeDown(_) | EventKind::Restarted) {
            losses.insert(event.node, (event.at, format!("{} ago: {}", ago(event.at), event.what.text())));
        }
    }

    let mut findings = Vec::new();
    let mut ended = Vec::new();
    for (node, (at, what)) in losses.iter().filter(|(node, (at, _))| age(*at) < SPAN && !is_tool(node)) {
        let Some(member) = cluster.members.iter().find(|member| member.name == *node) else {
            findings.push(Finding::for_doctor(node, "down", what.clone()).error_if(true).since(*at));
            continue;
        };
        let uptime = member.identity.as_ref().and_then(|identity| identity.uptime(Instant::now()));
        match restarts.get(node) {
            Some(count) if *count >= MIN_RESTARTS => {
                let what = format!("went down {count} times in 15 min, last {} ago", ago(*at));
                findings.push(Finding::for_doctor(node, "down", what).error_if(true).since(*at));
            }
            _ if uptime.is_some_and(|uptime| uptime <= age(*at)) => {
                ended.push(format!("{node} went down {} ago and has restarted", ago(*at)));
            }
            // While a link is broken, its finding says more.
            _ if member.missing.is_empty() => ended.push(format!("{node} lost a connection {} ago", ago(*at))),
            _ => {}
        }
    }
    let mut notes = Vec::from_iter((!ended.is_empty()).then(|| format!("Ended: {}.", list(ended))));
    if traces.iter().filter(|traces| traces.losses.is_some()).count() >= 2 {
        return (findings, notes);
    }

    let known: BTreeSet<&NodeName> = traces.iter().flat_map(|traces| &traces.known).collect();
    for node in known {
        let is_present = node == sampler.node().name()
            || cluster.hidden.contains_key(node)
            || cluster.members.iter().any(|member| member.name == *node);
        if !is_present && !is_tool(node) && !losses.contains_key(node) && !removed.contains(node) {
            let what = "is known to the cluster but not connected; it left at an unknown time, or never joined";
            findings.push(Finding::for_doctor(node, "down", what.to_owned()));
        }
    }
    let note = "Nodes that left before this command started may be missing, because fewer than two nodes keep a record \
                of lost connections. Pass the nodes that you expect as arguments.";
    notes.push(note.to_owned());
    (findings, notes)
}

fn age(time: SystemTime) -> Duration {
    time.elapsed().unwrap_or_default()
}

fn ago(time: SystemTime) -> String {
    unit::duration(age(time))
}

pub(super) fn is_tool(node: &NodeName) -> bool {
    let has_prefix = |tool: &&str| {
        let suffix = node.alive().strip_prefix(tool).and_then(|rest| rest.strip_prefix('-'));
        // An application can be called `dashboard-api`, but a tool's name continues with a number.
        suffix.and_then(|rest| rest.split('-').next()).is_some_and(|id| id.bytes().all(|byte| byte.is_ascii_hexdigit()))
    };
    // OTP names a guest, such as `erl -remsh`, with a random 64-bit number in base 36.
    let is_guest =
        node.alive().len() >= 10 && node.alive().bytes().all(|byte| matches!(byte, b'0'..=b'9' | b'A'..=b'Z'));
    is_guest
        || node.alive().starts_with("rem-")
        || node.as_str() == "nonode@nohost"
        || TOOLS.iter().any(has_prefix)
        || is_script(node.alive())
}

/// An application can be called `rpc-gateway` or `rpc-2`, but a script's name also has a number and its node's name.
fn is_script(name: &str) -> bool {
    let words: Vec<&str> = name.split(['-', '_']).collect();
    let is_number = |word: &&str| word.bytes().all(|byte| byte.is_ascii_hexdigit());
    let Some(position) = words.iter().position(|word| SCRIPTS.contains(&word.trim_end_matches(char::is_numeric)))
    else {
        return false;
    };
    let word = words[position].trim_end_matches(char::is_numeric);
    let is_unmistakable =
        ["ctl", "maint", "nodetool", "prelaunch", "rabbitmqcli", "remsh"].contains(&word) && words.len() > 1;
    is_unmistakable || (position == 0 && words.len() > 2 && is_number(&words[1]))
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
    let time = |remaining: &Term| SystemTime::now().checked_sub(age(remaining)?);
    let losses = peers.into_iter().zip(&remaining).filter_map(|(peer, remaining)| Some((peer, time(remaining)?)));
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
        for name in
            ["rem-1f3a-shop@h", "observer-1-5f3a9c20@h", "rpc-1f3a-shop@h", "ctl-1-ejabberd@h", "ctl-ejabberd@h"]
        {
            assert!(is_tool(&name.parse().unwrap()), "{name}");
        }
        for name in [
            "rabbitmqcli-86-rabbit@h",
            "rabbit_prelaunch_14@h",
            "shop_maint_4711@h",
            "remsh4711-shop@h",
            "debug-2-ejabberd@h",
        ] {
            assert!(is_tool(&name.parse().unwrap()), "{name}");
        }
        for name in ["dashboard-api@h", "reminders@h", "rpc-gateway@h", "rpc-2@h", "ping@h"] {
            assert!(!is_tool(&name.parse().unwrap()), "{name}");
        }
    }
}
