//! The columns of the port list.

use super::{Column, Header, Value, compare_ignoring_case, text};
use crate::port::Port;

/// The port id, as the node prints it.
pub const ID: Column<Port> = Header::text("id", "Port")
    .short("Id")
    .sortable_as("port")
    .help("The port id, as the node prints it.")
    .value(|port: &Port| text(&port.id))
    .sorted_by(|a, b| (a.id.len(), &a.id).cmp(&(b.id.len(), &b.id)));

/// The driver name, or the command of the external program.
pub const NAME: Column<Port> = Header::text("kind", "Name")
    .sortable_as("name")
    .help("The driver name, or the command of the external program.")
    .value(|port: &Port| text(&port.name))
    .sorted_by(|a, b| compare_ignoring_case(&a.name, &b.name));

/// The owning process.
pub const OWNER: Column<Port> =
    Header::text("owner", "Owner").help("The owning process.").value(|port| text(port.owner.as_ref()?));

/// Bytes received.
pub const RECEIVED: Column<Port> = Header::number("received", "Received")
    .sortable()
    .help("Bytes received.")
    .value(|port| Some(Value::Bytes(port.received)));

/// Bytes sent.
pub const SENT: Column<Port> =
    Header::number("sent", "Sent").sortable().help("Bytes sent.").value(|port| Some(Value::Bytes(port.sent)));

/// Bytes queued for sending.
pub const QUEUE: Column<Port> = Header::number("queue", "Queue")
    .sortable()
    .help("Bytes queued for sending.")
    .value(|port| Some(Value::Bytes(port.queue)));

/// The local address of a network connection.
pub const LOCAL: Column<Port> = Header::text("local", "Local")
    .help("The local address of a network connection.")
    .value(|port| text(port.local.as_ref()?));

/// The remote address of a network connection.
pub const REMOTE: Column<Port> = Header::text("remote", "Remote")
    .help("The remote address of a network connection.")
    .value(|port| text(port.remote.as_ref()?));

/// The OS process id of the external program.
pub const OS_PID: Column<Port> = Header::number("os_pid", "OS pid")
    .help("The OS process id of the external program.")
    .value(|port| text(port.os_pid?.to_string()));
