//! The phrases that several rules use.

use std::time::Duration;

use super::finding::count;
use crate::evidence::names::{Frame, Process, kind_title};

/// Libraries in which the application's own function says more than theirs.
const LIBRARIES: [&str; 22] = [
    "Bandit",
    "Beamline",
    "DBConnection",
    "Ecto",
    "Finch",
    "HTTPoison",
    "Jason",
    "Mint",
    "MyXQL",
    "NimblePool",
    "Phoenix",
    "Plug",
    "Postgrex",
    "Redix",
    "Req",
    "Tesla",
    "ThousandIsland",
    "cowboy",
    "hackney",
    "poolboy",
    "ranch",
    "telemetry",
];

/// Formats a number of processes.
pub(super) fn processes(number: u64) -> String {
    format!("{} {}", count(number), if number == 1 { "process" } else { "processes" })
}

/// Names one process, or else their number and kind.
pub(super) fn group(example: &Process, number: u64) -> String {
    match number {
        1 => example.label(),
        _ => format!("{} of {}", processes(number), kind_title(&example.kind)),
    }
}

/// Returns the form of a verb for a number of processes.
pub(super) fn verb(number: u64, singular: &'static str, plural: &'static str) -> &'static str {
    if number == 1 { singular } else { plural }
}

pub(super) fn seconds(time: Duration) -> String {
    if time.as_secs() < 120 { format!("{} s", time.as_secs()) } else { crate::unit::duration(time) }
}

/// Names the innermost frame and, if that is a library's, the application's function that called it.
pub(super) fn location(frames: &[Frame]) -> Option<String> {
    let innermost = frames.first()?;
    Some(match own_frame(frames) {
        Some(own) if own != innermost => format!("{}, called from {}", innermost.function, with_place(own)),
        _ => with_place(innermost),
    })
}

/// Returns the innermost frame outside the well-known libraries.
pub(super) fn own_frame(frames: &[Frame]) -> Option<&Frame> {
    frames.iter().find(|frame| !LIBRARIES.contains(&frame.function.split(['.', ':', '_']).next().unwrap_or_default()))
}

pub(super) fn with_place(frame: &Frame) -> String {
    match &frame.place {
        Some(place) => format!("{} ({place})", frame.function),
        None => frame.function.clone(),
    }
}
