//! A node's connections to its peers.

use beamline_node::NodeName;
use beamline_observe::ObservedNode;
use beamline_observe::distribution::distribution as read;
use beamline_observe::error::QueryError;
use beamline_observe::unit::Fullness;

use super::super::sheet::{Cell, Column, Row, Sheet, Target, Tone};

pub(super) const COLUMNS: &[Column] = &[
    Column::text("peer", "Peer"),
    Column::text("kind", "Kind"),
    Column::number("received", "Received"),
    Column::number("sent", "Sent"),
    Column::number("frames_in", "Frames in"),
    Column::number("frames_out", "Frames out"),
    Column::number("queue", "Waiting"),
    Column::text("remote", "Address"),
];

pub(super) async fn distribution(observed: &ObservedNode<'_>) -> Result<Sheet, QueryError> {
    let (client, identity) = (observed.client(), observed.identity());
    let cached = observed.query("distribution", || read(&client, identity)).await?;
    let found = &cached.value;
    let rows = found.connections.iter().map(|connection| {
        let share = connection.queue.zip(found.limit).map(|(queue, limit)| queue as f64 / limit.max(1) as f64);
        let fullness = share.map_or(Fullness::Fine, Fullness::of);
        let tone = match fullness {
            Fullness::Fine => Tone::Plain,
            Fullness::Filling => Tone::Warning,
            Fullness::Full => Tone::Bad,
        };
        let cells = [
            Cell::text(&connection.peer),
            Cell::text(if connection.is_hidden { "hidden" } else { "visible" }).tone(Tone::Quiet),
            Cell::bytes(connection.bytes_in),
            Cell::bytes(connection.bytes_out),
            Cell::count(connection.frames_in),
            Cell::count(connection.frames_out),
            Cell::bytes(connection.queue).tone(tone),
            Cell::text(connection.remote.clone().unwrap_or_default()),
        ];
        let peer = connection.peer.parse::<NodeName>().ok().filter(|_| !connection.is_hidden);
        Row::new(&connection.peer, cells).with_target(peer.map(Target::Node))
    });
    let rows: Vec<Row> = rows.collect();
    let mut summary = super::total(rows.len(), "peer", "peers");
    if let Some(seconds) = found.tick_time {
        summary.push_str(&format!(", tick time {seconds} s"));
    }
    let notes = found.note.iter().cloned().collect();
    Ok(Sheet { columns: COLUMNS, rows, summary, notes, took: Some(cached.took), ..Sheet::default() })
}
