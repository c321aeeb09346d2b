//! The node list and the event log.

use std::time::SystemTime;

use beamline_observe::event::EventKind;
use beamline_observe::state::{Member, Reachability};
use beamline_observe::{Cluster, Sampler};

use super::super::sheet::{Cell, Column, Row, Sheet, Target, Tone};

pub(super) const NODES: &[Column] = &[
    Column::text("node", "Node"),
    Column::text("state", "State"),
    Column::text("runs", "Runs"),
    Column::number("uptime", "Up for"),
    Column::number("processes", "Procs"),
    Column::number("memory", "Memory"),
    Column::number("run_queue", "Queue"),
    Column::number("load", "Load"),
    Column::number("peers", "Peers"),
    Column::text("remarks", "Remarks"),
];

const EVENTS: &[Column] = &[
    Column::number("age", "Ago"),
    Column::text("event", "Event"),
    Column::text("node", "Node"),
    Column::text("what", "What happened"),
];

const MAX_EVENTS: usize = 500;

/// Lists all known nodes, including those that do not respond.
pub(super) fn nodes(cluster: &Cluster) -> Sheet {
    let rows = cluster.members.iter().map(|member| row(member, cluster, "down"));
    let absent = cluster.absent.iter().map(|member| row(member, cluster, "absent"));
    let mut summary = super::total(cluster.members.len(), "node", "nodes");
    if !cluster.hidden.is_empty() {
        summary.push_str(&format!(" (plus {} hidden)", cluster.hidden.len()));
    }
    let unread = (cluster.unread > 0).then(|| format!("{} more nodes are not polled.", cluster.unread));
    Sheet {
        columns: NODES,
        rows: rows.chain(absent).collect(),
        summary,
        notes: unread.into_iter().collect(),
        ..Sheet::default()
    }
}

fn row(member: &Member, cluster: &Cluster, down_label: &'static str) -> Row {
    let (state, tone, why) = match &member.reach {
        Reachability::Up => ("up", Tone::Good, None),
        Reachability::New => ("new", Tone::Quiet, None),
        Reachability::Down { why, .. } => (down_label, Tone::Bad, Some(why.to_string())),
    };
    let figures = member.sample.as_ref().map(|(sample, _)| &sample.figures);
    let missing = member.missing.keys().filter(|other| member.lacks(other, cluster.at));
    let missing: Vec<String> = missing.map(ToString::to_string).collect();
    let missing = (!missing.is_empty()).then(|| format!("not connected to {}", missing.join(", ")));
    let topologies = member.topologies().iter().filter(|topology| topology.state() != "ok");
    let topologies = topologies.map(|topology| format!("{}: {}", topology.name, topology.state_label()));
    let remarks: Vec<String> = why.into_iter().chain(missing).chain(topologies).collect();
    let remarks = match (remarks.is_empty(), member.is_hidden) {
        (true, true) => Cell::text("hidden").tone(Tone::Quiet),
        (true, false) => Cell::text(""),
        (false, _) => Cell::text(remarks.join("; ")).tone(Tone::Warning),
    };
    let identity = member.identity.as_ref();
    let cells = [
        Cell::text(member.name.as_str()),
        Cell::text(state).tone(tone),
        Cell::text(identity.map_or("", |identity| &identity.version)),
        Cell::duration(member.uptime()),
        Cell::count(figures.and_then(|figures| figures.processes)),
        Cell::bytes(figures.and_then(|figures| figures.memory).map(|memory| memory.total)),
        Cell::count(figures.and_then(|figures| figures.run_queue)),
        Cell::share(member.utilisation.map(f64::from)),
        Cell::count(member.visible().map(|seen| seen.len() as u64)),
        remarks,
    ];
    Row::new(member.name.as_str(), cells).with_target(Target::Node(member.name.clone()))
}

/// Lists the events, newest first.
pub(super) fn events(sampler: &Sampler) -> Sheet {
    let (events, count) = sampler.events(MAX_EVENTS);
    let now = SystemTime::now();
    let rows = events.iter().map(|event| {
        let tone = match &event.what {
            EventKind::NodeDown(_) => Tone::Bad,
            what if what.is_bad() => Tone::Warning,
            _ => Tone::Good,
        };
        let cells = [
            Cell::duration(Some(now.duration_since(event.at).unwrap_or_default())),
            Cell::text(event.what.name()).tone(tone),
            Cell::text(event.node.as_str()),
            Cell::text(event.what.text()),
        ];
        Row::new(event.number.to_string(), cells).with_target(Target::Node(event.node.clone()))
    });
    let rows: Vec<Row> = rows.collect();
    let summary = super::count(rows.len(), usize::try_from(count).unwrap_or(usize::MAX), "event", "events");
    Sheet { columns: EVENTS, rows, summary, ..Sheet::default() }
}
