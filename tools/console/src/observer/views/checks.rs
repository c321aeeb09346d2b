//! The current problems of every node, with suggested next steps.

use beamline_observe::checks::{Finding, Report};
use beamline_observe::columns::Header;

use super::super::sheet::{Cell, Row, Sheet, Target, Tone};

const COLUMNS: &[Header] = &[
    Header::text("weight", "Severity"),
    Header::text("node", "Node"),
    Header::text("what", "Problem"),
    Header::text("try", "Next step"),
];

pub(super) fn sheet(Report { findings, notes, summary, .. }: Report) -> Sheet {
    let rows = findings.into_iter().map(row).collect();
    Sheet { columns: COLUMNS.to_vec(), rows, summary, notes, ..Sheet::default() }
}

fn row(finding: Finding) -> Row {
    let Finding { node, key, is_error, what, advice, pid, .. } = finding;
    let (severity, tone) = if is_error { ("error", Tone::Bad) } else { ("warning", Tone::Warning) };
    let cells = [Cell::text(severity).tone(tone), Cell::text(&node), Cell::text(what), Cell::text(advice)];
    let target = node.parse().ok().map(|node| match pid {
        Some(pid) => Target::Process { node, pid },
        None => Target::Node(node),
    });
    Row::new(format!("{node} {key}"), cells).with_target(target)
}
