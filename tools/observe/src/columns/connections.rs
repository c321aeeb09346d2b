//! The columns of a node's connection list.

use super::{Column, Header, Value, text};
use crate::distribution::Connection;

/// The node at the other end.
pub const PEER: Column<Connection> =
    Header::text("peer", "Peer").sortable().help("The node at the other end.").value(|row| text(&row.peer));

/// Whether the connection is visible or hidden.
pub const KIND: Column<Connection> = Header::text("kind", "Kind")
    .help("Whether the connection is visible or hidden.")
    .value(|row| text(if row.is_hidden { "hidden" } else { "visible" }));

/// Bytes received since the connection opened.
pub const RECEIVED: Column<Connection> = Header::number("received", "Received")
    .sortable_as("in")
    .help("Bytes received since the connection opened.")
    .value(|row| row.bytes_in.map(Value::Bytes));

/// Bytes sent since the connection opened.
pub const SENT: Column<Connection> = Header::number("sent", "Sent")
    .sortable_as("out")
    .help("Bytes sent since the connection opened.")
    .value(|row| row.bytes_out.map(Value::Bytes));

/// Messages or message fragments received.
pub const FRAMES_IN: Column<Connection> = Header::number("frames_in", "Frames in")
    .help("Messages or message fragments received.")
    .value(|row| row.frames_in.map(Value::Count));

/// Messages or message fragments sent.
pub const FRAMES_OUT: Column<Connection> = Header::number("frames_out", "Frames out")
    .help("Messages or message fragments sent.")
    .value(|row| row.frames_out.map(Value::Count));

/// Keep-alive frames received.
pub const TICKS_IN: Column<Connection> = Header::number("ticks_in", "Ticks in")
    .help("Keep-alive frames received. BEAM nodes count them as ordinary frames.")
    .value(|row| row.ticks_in.map(Value::Count));

/// Keep-alive frames sent.
pub const TICKS_OUT: Column<Connection> = Header::number("ticks_out", "Ticks out")
    .help("Keep-alive frames sent.")
    .value(|row| row.ticks_out.map(Value::Count));

/// Bytes queued for sending.
pub const QUEUE: Column<Connection> = Header::number("queue", "Queue")
    .sortable()
    .help("Bytes queued for sending. A long queue indicates a slow peer or network.")
    .value(|row| row.queue.map(Value::Bytes));

/// The peer's address and port.
pub const ADDRESS: Column<Connection> =
    Header::text("remote", "Address").help("The peer's address and port.").value(|row| text(row.remote.as_ref()?));
