//! The columns of the socket list.

use super::{Column, Header, Value, ports, text};
use crate::port::Socket;

/// The socket id, as the node prints it.
pub const ID: Column<Socket> =
    Header::text("id", "Socket").help("The socket id, as the node prints it.").value(|socket| text(&socket.id));

/// The domain, type and protocol.
pub const KIND: Column<Socket> =
    Header::text("kind", "Kind").help("The domain, type and protocol.").value(|socket| text(&socket.kind));

/// The read states of the socket.
pub const STATE: Column<Socket> =
    Header::text("state", "State").help("The read states of the socket.").value(|socket| text(&socket.state));

/// The owning process.
pub const OWNER: Column<Socket> = ports::OWNER.header.value(|socket| text(socket.owner.as_ref()?));

/// Bytes received.
pub const RECEIVED: Column<Socket> =
    Header::number("received", "Received").help("Bytes received.").value(|socket| Some(Value::Bytes(socket.received)));

/// Bytes sent.
pub const SENT: Column<Socket> =
    Header::number("sent", "Sent").help("Bytes sent.").value(|socket| Some(Value::Bytes(socket.sent)));

/// The local address.
pub const LOCAL: Column<Socket> = ports::LOCAL.header.value(|socket| text(socket.local.as_ref()?));

/// The remote address.
pub const REMOTE: Column<Socket> = ports::REMOTE.header.value(|socket| text(socket.remote.as_ref()?));
