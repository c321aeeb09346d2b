//! Items for Beamline's other crates. They carry no promise.

use std::time::Duration;

use crate::checks::Report;
pub use crate::checks::summary::{NodeSummary, node_summaries};
use crate::columns::{Column, Header, Value};
pub use crate::rules::finding::{Hop, Parts};
use crate::sampler::Sampler;

/// The memory that the system counts for a node.
pub const RESIDENT: Column<NodeSummary> = Header::number("resident", "Resident")
    .help("The memory that the system counts for the node, and so its container's limit too.")
    .value(|node| node.resident.map(Value::Bytes));

/// The version of a node's OTP release.
pub const RELEASE: Column<NodeSummary> = Header::text("release", "Release")
    .help("The version of the node's OTP release.")
    .value(|node| Some(Value::Text(node.version.as_deref()?.into())));

/// Runs the checks for at least `time` and until they have a verdict. Each interim report goes to `progress`.
pub async fn watch(sampler: &Sampler, time: Duration, progress: impl FnMut(&Report)) -> Report {
    Report::watch(sampler, time, progress).await
}

/// Returns the summaries of a report's nodes.
pub fn nodes(report: &Report) -> &[NodeSummary] {
    &report.nodes
}

/// Returns whether every node has shown all that it can, to every check.
pub fn is_complete(report: &Report) -> bool {
    report.is_complete
}

/// Returns whether a recent report has a process in a chain of waits. It starts no check.
pub fn is_blocked(sampler: &Sampler, node: &str, pid: &str) -> bool {
    crate::checks::is_blocked(sampler, node, pid)
}
