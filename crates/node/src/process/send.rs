//! Sending messages and replies.

use std::sync::Arc;

use beamline_proto::NodeName;
use beamline_proto::control::Control;
use beamline_proto::frame::Payload;
use beamline_term::codec::encode;
use beamline_term::{Pid, Reference, Term};
use bytes::Bytes;

use super::{Message, ProcessState, Processes};
use crate::connection::EnqueueError;
use crate::destination::Destination;
use crate::error::SendError;

impl Processes {
    /// Kills a local or remote process on behalf of the node.
    pub(crate) fn kill(self: &Arc<Self>, pid: &Pid) {
        self.exit(&self.caller_process, pid, &Term::atom("kill"));
    }

    /// Sends a message on behalf of the node, connecting first if necessary.
    pub(crate) async fn send(self: &Arc<Self>, to: Destination, message: Message) -> Result<(), SendError> {
        self.send_from(&self.caller_process, to, message.encoded().clone().into()).await
    }

    /// Sends a message from a process, after its earlier signals to the same node. Connects first if necessary.
    pub(crate) async fn send_from(
        self: &Arc<Self>,
        from: &Arc<ProcessState>,
        to: Destination,
        payload: Payload,
    ) -> Result<(), SendError> {
        let sender = from.pid.clone();
        let (node, control) = match &to {
            Destination::Pid(pid) if pid.node() != self.context.name().as_atom() => {
                (pid.node(), Control::Send { from: Some(sender), to: pid.clone() })
            }
            Destination::Remote(name, node) if node != self.context.name() => {
                (node.as_atom(), Control::RegSend { from: sender, to: name.clone() })
            }
            Destination::Alias(alias) if alias.node() != self.context.name().as_atom() => {
                (alias.node(), Control::AliasSend { from: sender, to: alias.clone() })
            }
            _ => {
                self.deliver_local(&to, payload.into_bytes());
                return Ok(());
            }
        };
        self.wait_for_pending(from, node).await;
        let connection = match self.connections.get(node).filter(|connection| !connection.is_retiring()) {
            Some(connection) => connection,
            None => match NodeName::from_atom(node) {
                Ok(peer) => self.connections.get_or_connect(&peer).await?,
                // A pid with an invalid node name cannot exist.
                Err(_) => return Ok(()),
            },
        };
        connection.deliver(&control, &payload).await.map_err(|error| match error {
            EnqueueError::Closed => SendError::NodeDown { node: connection.peer.name.clone() },
            EnqueueError::TooLarge(error) => SendError::TooLarge(error),
        })
    }

    /// Replies to a `gen_server` call. The reply is buffered if the send queue is full, and dropped if the caller's
    /// node is not connected.
    pub(crate) fn reply(self: &Arc<Self>, sender: &Arc<ProcessState>, to: &Pid, tag: &Term, reply: &Bytes) {
        let (to, message) = build_reply(to, tag, reply);
        self.send_if_connected(sender, &to, message, true);
    }

    /// Like [`Self::reply`], for the short replies of built-in services. They use the reserve, so that a peer that is
    /// not reading cannot block a service.
    pub(crate) fn reply_from_service(
        self: &Arc<Self>,
        sender: &Arc<ProcessState>,
        to: &Pid,
        tag: &Term,
        reply: impl Into<Term>,
    ) {
        let (to, message) = build_reply(to, tag, &super::encoded(&reply.into()));
        self.send_if_connected(sender, &to, message, false);
    }

    /// Sends a short message from a built-in service, without waiting or connecting.
    pub(crate) fn send_from_service(self: &Arc<Self>, to: Pid, message: impl Into<Term>) {
        self.send_if_connected(&self.caller_process, &Destination::Pid(to), super::encoded(&message.into()), false);
    }

    fn send_if_connected(self: &Arc<Self>, sender: &Arc<ProcessState>, to: &Destination, message: Bytes, waits: bool) {
        if to.node().is_none_or(|node| self.connections.is_local_or_connected(node)) {
            self.send_now(sender, to, message, waits);
        }
    }

    /// Like [`Self::reply`], but the calling task waits for queue capacity. Waiting replies share a limit with
    /// function results.
    pub(crate) async fn send_reply(self: &Arc<Self>, sender: &Arc<ProcessState>, to: Destination, message: Bytes) {
        let peer = match &to {
            Destination::Pid(pid) => self.connections.get(pid.node()),
            Destination::Alias(alias) => self.connections.get(alias.node()),
            _ => None,
        };
        if let Some(connection) = peer {
            self.wait_for_pending(sender, connection.peer.name.as_atom()).await;
            let reservation = connection.reserve_for_reply(message.len()).await;
            let _bulk = reservation.map(|reservation| connection.set_aside(reservation));
            return self.send_now(sender, &to, message, false);
        }
        self.send_if_connected(sender, &to, message, false);
    }
}

/// Builds the reply to a `gen_server` call, with the tag unchanged. It is addressed to the alias in the tag if there is
/// one, and to the caller otherwise.
pub(crate) fn build_reply(to: &Pid, tag: &Term, reply: &Bytes) -> (Destination, Bytes) {
    let mut out = Vec::with_capacity(64 + reply.len());
    encode::tuple_header(&mut out, 2);
    encode::term(&mut out, tag);
    out.extend_from_slice(reply);
    let to = match alias(tag) {
        Some(alias) => Destination::Alias(alias.clone()),
        None => Destination::Pid(to.clone()),
    };
    (to, out.into())
}

/// Returns the alias in a tag of the form `[alias | Ref]` or `[[alias | Ref] | _]`.
pub(crate) fn alias(tag: &Term) -> Option<&Reference> {
    let (head, tail) = pair(tag)?;
    let (head, tail) = if head.is_atom("alias") { (head, tail) } else { pair(head)? };
    head.is_atom("alias").then(|| tail.as_reference()).flatten()
}

/// Splits `[head | tail]`.
fn pair(term: &Term) -> Option<(&Term, &Term)> {
    match term {
        Term::ImproperList(list) => match list.elements() {
            [head] => Some((head, list.tail())),
            _ => None,
        },
        _ => None,
    }
}
