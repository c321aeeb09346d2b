//! Routes each incoming signal to its recipient.

use std::sync::Arc;
use std::task::Waker;
use std::time::Instant;

use beamline_proto::control::{Control, Execute, Message, Target};
use beamline_proto::frame::Reply;
use beamline_term::Reference;
use beamline_term::codec::Decoder;
use bytes::Bytes;

use super::Connection;
use crate::call::Outcome;
use crate::destination::Destination;
use crate::drain::refuse_server_call;
use crate::erpc::InlineValue;
use crate::error_chain::ErrorChain;
use crate::events::DownReason;
use crate::inner::Inner;
use crate::pending_calls::Completer;
use crate::process;
use crate::service::spawn;

/// Handles one message without blocking.
///
/// `clock` caches the time at which the previous message was finished, if known, and is updated for this one. Reading
/// the clock costs as much as parsing a message.
///
/// # Errors
/// Fails if the peer violated the protocol. The connection must then be closed.
pub(super) fn message(
    node: &Arc<Inner>,
    connection: &Arc<Connection>,
    message: Message,
    clock: &mut Option<Instant>,
) -> Result<(), &'static str> {
    let Message { control, payload } = message;
    let now = clock.take();
    if let Some(from) = control.required_sender()
        && from.node() != connection.peer.name.as_atom()
    {
        return Err(FOREIGN_SENDER);
    }
    match control {
        Control::Link { .. } | Control::Monitor { .. } if connection.has_too_many_links() => {
            return Err(TOO_MANY_LINKS);
        }
        Control::Send { to, .. } => {
            // A peer without aliases sends every reply to the caller's pid. From other peers, only replies to the
            // node's own caller process are matched by the alias in their tag.
            if (to == node.caller || !connection.peer.flags.supports_aliases())
                && let Some(alias) = tag_alias(&payload)
                && node.pending_calls.complete(&node.ids, &alias, Outcome::Reply(payload.clone()))
            {
                return Ok(());
            }
            if let Some(process) = node.process(&to)
                && !(node.drain.refuses_calls() && refuse_server_call(connection, &process, Target::Pid(to), &payload))
            {
                process.deliver(process::Message::from_peer(payload));
            }
        }
        Control::RegSend { to, .. } => {
            if let Some(process) = node.processes.named(&to)
                && !(node.drain.refuses_calls() && refuse_server_call(connection, &process, Target::Name(to), &payload))
            {
                process.deliver(process::Message::from_peer(payload));
            }
        }
        Control::AliasSend { to, .. } => node.deliver_to_alias(&to, payload),
        Control::Link { from, to } => {
            node.handle_link(connection, from, to);
        }
        Control::UnlinkId { id, from, to } => node.handle_unlink(connection, id, from, to),
        Control::UnlinkIdAck { id, from, to } => node.handle_unlink_ack(connection, id, &from, &to),
        Control::Exit { from, to } => node.handle_linked_exit(connection, &from, &to, &payload),
        Control::Exit2 { from, to } => node.handle_exit(&from, &to.into(), payload),
        Control::RegExit2 { from, to } => node.handle_exit(&from, &Destination::Name(to), payload),
        Control::AliasExit2 { from, to } => node.handle_exit(&from, &Destination::Alias(to), payload),
        Control::Monitor { from, to, reference } => {
            node.handle_monitor(connection, from, to, reference);
        }
        Control::Demonitor { to, reference, .. } => node.handle_demonitor(connection, &to, &reference),
        Control::MonitorExit { from, to, reference } => {
            // A link to a pid of another incarnation is sent as a monitor.
            if let Target::Pid(from) = from
                && !connection.reaches(&from)
            {
                node.handle_linked_exit(connection, &from, &to, &payload);
            }
            node.handle_down(connection, &to, &reference, payload);
        }
        Control::GroupLeader { from, to } => {
            if let Some(process) = node.process(&to) {
                process.set_group_leader(from);
            }
        }
        Control::SpawnRequest(request) => {
            *clock = spawn::request(node, connection, request, payload, now.unwrap_or_else(Instant::now));
        }
        Control::SpawnReply { reference, flags, result, .. } => {
            node.handle_spawn_reply(connection, &reference, flags, result);
        }
        _ => return Err("unsupported signal"),
    }
    Ok(())
}

/// Handles a function call. See [`message`] for `clock`.
///
/// # Errors
/// Fails if the peer violated the protocol. The connection must then be closed.
pub(super) fn execute(
    node: &Arc<Inner>,
    connection: &Arc<Connection>,
    execute: &Execute,
    clock: &mut Option<Instant>,
) -> Result<(), DownReason> {
    if !execute.is_from(connection.peer.name.as_atom()) {
        return Err(DownReason::Protocol(FOREIGN_SENDER.to_owned()));
    }
    let now = clock.take().unwrap_or_else(Instant::now);
    *clock = spawn::execute(node, connection, execute, now)
        .map_err(|error| DownReason::Protocol(ErrorChain(&error).to_string()))?;
    Ok(())
}

const TOO_MANY_LINKS: &str = "too many links and monitors on one connection";

const FOREIGN_SENDER: &str = "the sender of a signal belongs to another node";

/// Completes a pending call without blocking, and adds its waker to `wakers`. Returns `false`, leaving the frame
/// unread, if it is not the reply to a call.
pub(super) fn reply(node: &Inner, reply: Reply<'_>, completer: &mut Completer<'_>, wakers: &mut Vec<Waker>) -> bool {
    if !reply.is_exit() {
        // A call only needs the result, not the confirmation that its process was spawned.
        let can_skip = node.spawns.is_empty();
        if can_skip {
            reply.skip();
        }
        return can_skip;
    }
    let number = node.ids.number_in(reply.words);
    let outcome = |accepts_inline| match reply.exit_parts() {
        Some((reference, reason)) if accepts_inline && let Some(value) = InlineValue::returned(reference, reason) => {
            reply.skip();
            Outcome::Returned(value)
        }
        _ => Outcome::Down(reply.into_reason()),
    };
    match number.and_then(|number| completer.complete(number, outcome)) {
        Some(waker) => {
            wakers.extend(waker);
            true
        }
        None => false,
    }
}

/// Returns the alias from a `{[alias | Ref], Reply}` that was sent to a pid, which `net_kernel` does in OTP 25.
fn tag_alias(payload: &Bytes) -> Option<Reference> {
    let mut decoder = Decoder::new(payload);
    let is_reply = decoder.tuple_header() == Ok(2) && decoder.list_header() == Ok(1) && decoder.atom().ok()? == "alias";
    if is_reply { decoder.reference().ok() } else { None }
}
