//! Problems in the cluster and early warnings for the current node, with suggested next steps.

use beamline_node::NodeName;
use beamline_observe::columns::Header;
use beamline_observe::columns::processes::LONG_QUEUE;
use beamline_observe::error::QueryError;
use beamline_observe::event::EventKind;
use beamline_observe::process::{Query, Sort, list};
use beamline_observe::state::{Member, Reachability};
use beamline_observe::system::system;
use beamline_observe::unit::{Fullness, percent};
use beamline_observe::{Cluster, ObservedNode, Sampler};

use super::super::sheet::{Cell, Row, Sheet, Target, Tone, plain_count};

const COLUMNS: &[Header] = &[
    Header::text("weight", "Severity"),
    Header::text("node", "Node"),
    Header::text("what", "Problem"),
    Header::text("try", "Next step"),
];

/// The maximum number of processes reported for a long message queue.
const MAX_LONG_QUEUES: usize = 20;

/// Checks the cluster, and also the node if it responds.
pub(super) async fn checks(sampler: &Sampler, node: &NodeName) -> Sheet {
    let mut rows = cluster_findings(&sampler.cluster().await);
    let result = match ObservedNode::of(sampler, node).await {
        Ok(observed) => add_node_findings(sampler, &observed, &mut rows).await,
        Err(error) => Err(error),
    };
    if let Err(error) = result {
        let row = down(node, &error);
        if rows.iter().all(|existing| existing.key != row.key) {
            rows.push(row);
        }
    }
    rows.sort_by_key(|row| row.cells.first().is_some_and(|severity| severity.tone != Tone::Bad));
    let summary = match rows.len() {
        0 => "no problems found".to_owned(),
        1 => "1 finding".to_owned(),
        count => format!("{count} findings"),
    };
    Sheet { columns: COLUMNS.to_vec(), rows, summary, ..Sheet::default() }
}

/// Creates a finding. `key` identifies its subject, so that the row keeps its identity when the numbers change.
fn finding(tone: Tone, key: &str, node: &NodeName, what: String, advice: impl Into<String>) -> Row {
    let severity = if tone == Tone::Bad { "error" } else { "warning" };
    let cells = [Cell::text(severity).tone(tone), Cell::text(node.as_str()), Cell::text(what), Cell::text(advice)];
    Row::new(format!("{node} {key}"), cells).with_target(Target::Node(node.clone()))
}

/// Creates the finding for a node that failed to reply to a query.
fn down(node: &NodeName, why: &QueryError) -> Row {
    finding(Tone::Bad, "down", node, why.to_string(), why.advice().unwrap_or_default())
}

fn cluster_findings(cluster: &Cluster) -> Vec<Row> {
    let mut rows = Vec::new();
    for member in cluster.members.iter().chain(&cluster.absent) {
        let Member { name, reach, .. } = member;
        if let Reachability::Down { why, .. } = reach {
            rows.push(down(name, why));
        }
        for other in member.missing.keys().filter(|other| member.lacks(other, cluster.at)) {
            let (key, what) = (format!("lacks {other}"), format!("not connected to {other}"));
            rows.push(finding(Tone::Bad, &key, name, what, format!("beamline doctor {name} {other}")));
        }
        for topology in member.topologies() {
            if let Some(error) = &topology.last_error {
                let what = format!("discovery failed for topology {}: {error}", topology.name);
                rows.push(finding(Tone::Bad, &topology.name, name, what, format!("beamline cluster status {name}")));
            }
            for peer in topology.peers.iter().filter(|peer| peer.state != "connected") {
                if let Some(failure) = &peer.last_failure {
                    let key = format!("dial {}", peer.node);
                    let what = EventKind::DialFailed { peer: peer.node.clone(), reason: failure.clone() }.text();
                    rows.push(finding(Tone::Warning, &key, name, what, format!("beamline doctor {}", peer.node)));
                }
            }
        }
    }
    rows
}

async fn add_node_findings(
    sampler: &Sampler,
    observed: &ObservedNode<'_>,
    rows: &mut Vec<Row>,
) -> Result<(), QueryError> {
    let (client, identity, name) = (observed.client(), observed.identity(), observed.name());
    let stats = observed.query("system", || system(&client)).await?;
    for usage in &stats.value.limits {
        let share = usage.used as f64 / usage.limit.max(1) as f64;
        let tone = match Fullness::of(share) {
            Fullness::Fine => continue,
            Fullness::Filling => Tone::Warning,
            Fullness::Full => Tone::Bad,
        };
        let (used, limit) = (plain_count(usage.used), plain_count(usage.limit));
        let what = format!("uses {used} of {limit} {} ({})", usage.what, percent(share));
        rows.push(finding(tone, usage.what, name, what, "find what creates them before the node hits the limit"));
    }
    let query = Query { sort: Sort::Queue, descending: true, search: String::new(), limit: MAX_LONG_QUEUES };
    let key = format!("processes {query:?}");
    let cached =
        observed.scan(&key, || async { list(&client, identity, &query, sampler.reduction_history()).await }).await?;
    for process in cached.value.rows.iter().filter(|process| process.queue >= LONG_QUEUE) {
        let what = format!("{} messages are queued for {} {}", plain_count(process.queue), process.pid, process.name);
        let pid = process.pid.clone();
        let row = finding(Tone::Warning, &process.pid, name, what, "press Enter for the process");
        rows.push(row.with_target(Target::Process { node: name.clone(), pid }));
    }
    Ok(())
}
