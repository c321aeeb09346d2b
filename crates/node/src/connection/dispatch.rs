//! Routes each incoming signal to its recipient.

use std::sync::Arc;
use std::task::Waker;
use std::time::Instant;

use beamline_proto::control::{Control, Execute, Message, Target};
use beamline_proto::frame::Answer;
use beamline_term::Reference;
use beamline_term::codec::Decoder;
use bytes::Bytes;

use super::Connection;
use crate::call::Outcome;
use crate::destination::Destination;
use crate::drain::refuse_server_call;
use crate::erpc::Short;
use crate::error_chain::ErrorChain;
use crate::events::DownReason;
use crate::inner::Inner;
use crate::process;
use crate::service::spawn;
use crate::waiting::Completer;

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
    if let Some(from) = control.own_process()
        && from.node() != connection.peer.name.as_atom()
    {
        return Err(FOREIGN_SENDER);
    }
    match control {
        Control::Link { .. } | Control::Monitor { .. } if connection.is_overtied() => return Err(TOO_MANY_LINKS),
        Control::Send { to, .. } => {
            // Only replies to the node's own caller process are matched by the alias in their tag.
            if to == node.caller
                && let Some(alias) = tag_alias(&payload)
                && node.waiting.settle(&node.numbers, &alias, Outcome::Reply(payload.clone()))
            {
                return Ok(());
            }
            if let Some(cell) = node.cell(&to)
                && !(node.drain.refuses_calls() && refuse_server_call(connection, &cell, Target::Pid(to), &payload))
            {
                cell.message(process::Message::arrived(payload));
            }
        }
        Control::RegSend { to, .. } => {
            if let Some(cell) = node.processes.named(&to)
                && !(node.drain.refuses_calls() && refuse_server_call(connection, &cell, Target::Name(to), &payload))
            {
                cell.message(process::Message::arrived(payload));
            }
        }
        Control::AliasSend { to, .. } => node.through_alias(&to, payload),
        Control::Link { from, to } => {
            node.link_arrives(connection, from, to);
        }
        Control::UnlinkId { id, from, to } => node.unlink_arrives(connection, id, from, to),
        Control::UnlinkIdAck { id, from, to } => node.unlink_ack_arrives(connection, id, &from, &to),
        Control::Exit { from, to } => node.linked_exit_arrives(connection, &from, &to, &payload),
        Control::Exit2 { from, to } => node.exit_arrives(&from, &to.into(), payload),
        Control::RegExit2 { from, to } => node.exit_arrives(&from, &Destination::Name(to), payload),
        Control::AliasExit2 { from, to } => node.exit_arrives(&from, &Destination::Alias(to), payload),
        Control::Monitor { from, to, reference } => {
            node.monitor_arrives(connection, from, to, reference);
        }
        Control::Demonitor { to, reference, .. } => node.demonitor_arrives(connection, &to, &reference),
        Control::MonitorExit { to, reference, .. } => node.down_arrives(connection, &to, &reference, payload),
        Control::GroupLeader { from, to } => {
            if let Some(cell) = node.cell(&to) {
                cell.set_group_leader(from);
            }
        }
        Control::SpawnRequest(request) => {
            *clock = spawn::request(node, connection, request, payload, now.unwrap_or_else(Instant::now));
        }
        Control::SpawnReply { reference, flags, result, .. } => {
            node.spawn_reply_arrives(connection, &reference, flags, result);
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
    if !execute.is_of(connection.peer.name.as_atom()) {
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
pub(super) fn answer(node: &Inner, answer: Answer<'_>, completer: &mut Completer<'_>, wakers: &mut Vec<Waker>) -> bool {
    if !answer.is_end() {
        // A call only needs the result, not the confirmation that its process was spawned.
        let can_skip = node.spawns.is_empty();
        if can_skip {
            answer.pass();
        }
        return can_skip;
    }
    let number = node.numbers.number_in(answer.words);
    let outcome = |is_brief| match answer.end() {
        Some((reference, reason)) if is_brief && let Some(value) = Short::returned(reference, reason) => {
            answer.pass();
            Outcome::Returned(value)
        }
        _ => Outcome::Down(answer.into_reason()),
    };
    match number.and_then(|number| completer.end(number, outcome)) {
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
