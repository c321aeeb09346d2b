//! Finds the moment of a recording that the replay opens on.

use beamline_observe::recording::{RecordedEvent, Recording};

/// The events with which an incident begins.
const LOSSES: [&str; 3] = ["node_down", "unreachable", "restarted"];

/// Losses within this time before the last one belong to the same incident.
const INCIDENT_MS: u64 = 30_000;

/// How far back a lost node's last complete frame is looked for. A node can hang for a tick time before it is lost.
const MAX_HANG_MS: u64 = 120_000;

/// Returns the losses of nodes that follow a moment closely, oldest first and one per node.
pub(super) fn losses_after(recording: &Recording, at_ms: u64) -> Vec<RecordedEvent> {
    let mut found: Vec<RecordedEvent> = Vec::new();
    for loss in losses(recording).filter(|loss| (at_ms..=at_ms.saturating_add(MAX_HANG_MS)).contains(&loss.at_ms)) {
        if found.iter().all(|other| other.node != loss.node) {
            found.push(loss.clone());
        }
    }
    found
}

/// Returns the time of the last frame that still shows the nodes that were lost last. If no node was lost, it is the
/// last frame with findings, or else the last of all. This blocks.
pub(super) fn last_incident(recording: &Recording) -> u64 {
    let last_ms = recording.times().next_back().unwrap_or_default();
    // A node that was only unreachable for a moment must not hide an earlier crash.
    let latest = losses(recording).max_by_key(|loss| (loss.event != "unreachable", loss.at_ms)).map(|loss| loss.at_ms);
    let Some(first) = losses(recording).find(|loss| Some(loss.at_ms.saturating_add(INCIDENT_MS)) >= latest) else {
        return recording.last_with_findings().unwrap_or(last_ms);
    };
    let before = first.at_ms.saturating_sub(1);
    let shows_node = |time: &u64| {
        recording.frame_at(*time).is_ok_and(|frame| frame.processes.iter().any(|process| process.node == first.node))
    };
    let window = before.saturating_sub(MAX_HANG_MS)..=before;
    recording.times().rev().filter(|time| window.contains(time)).find(shows_node).unwrap_or(before)
}

/// A node that was lost before the first frame is in none of them.
fn losses(recording: &Recording) -> impl Iterator<Item = &RecordedEvent> {
    let first_ms = recording.times().next().unwrap_or_default();
    recording.events().iter().filter(move |event| event.at_ms > first_ms && LOSSES.contains(&event.event.as_str()))
}
