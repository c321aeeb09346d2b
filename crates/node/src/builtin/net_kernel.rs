//! The `net_kernel` module: the tick time and connection statistics.

use std::sync::{Arc, Weak};
use std::time::Duration;

use beamline_term::{Term, atom};

use super::{upgrade, with_node};
use crate::connection::Connection;
use crate::functions::{Module, Raise};
use crate::inner::Inner;
use crate::tick_time::{TickTime, TickTimeChange};

/// The transition period of `set_net_ticktime/1` in seconds, the same as in OTP.
const DEFAULT_TRANSITION: Term = Term::Integer(60);

pub(super) fn module(node: &Weak<Inner>) -> Module {
    Module::new("net_kernel")
        .function("get_net_ticktime", with_node!(node, |inner| Ok(get_ticktime(&inner))))
        .function(
            "set_net_ticktime",
            with_node!(node, |inner, time: Term| set_ticktime(&inner, &time, &DEFAULT_TRANSITION)),
        )
        .function(
            "set_net_ticktime",
            with_node!(node, |inner, time: Term, transition: Term| set_ticktime(&inner, &time, &transition)),
        )
        .function("nodes_info", with_node!(node, |inner| Ok(nodes_info(&inner))))
}

fn get_ticktime(node: &Inner) -> Term {
    match node.tick_time() {
        TickTime::Stable(time) => seconds(time),
        TickTime::ChangingTo(time) => (atom("ongoing_change_to"), seconds(time)).into(),
    }
}

fn set_ticktime(node: &Arc<Inner>, time: &Term, transition: &Term) -> Result<Term, Raise> {
    let (Some(time @ 1..), Some(transition)) = (time.as_u64(), transition.as_u64()) else {
        return Err(Raise::error(atom("function_clause")));
    };
    Ok(match node.set_tick_time(Duration::from_secs(time), Duration::from_secs(transition)) {
        TickTimeChange::Unchanged => atom("unchanged").into(),
        TickTimeChange::Initiated => atom("change_initiated").into(),
        TickTimeChange::Ongoing(time) => (atom("ongoing_change_to"), seconds(time)).into(),
    })
}

/// Returns whole seconds, and never 0, because remote shells adopt the value.
fn seconds(time: Duration) -> Term {
    time.as_secs().max(1).into()
}

/// Returns `{ok, [{Node, [{owner, Pid}, {state, up}, ..]}]}`. `in` and `out` count frames, like in OTP. Byte counts are
/// additional items.
fn nodes_info(node: &Inner) -> Term {
    let mut connections = node.connections.all();
    connections.sort_by(|a, b| a.peer.name.cmp(&b.peer.name));
    let infos = connections.iter().map(|connection| (connection.peer.name.to_atom(), info(node, connection)).into());
    (atom("ok"), Term::list(infos)).into()
}

fn info(node: &Inner, connection: &Connection) -> Term {
    let kind = if connection.is_hidden() { "hidden" } else { "normal" };
    let (read, written) = (connection.metrics.read.total(), connection.metrics.written.total());
    let counts = [
        ("in", read.frames),
        ("out", written.frames),
        ("in_bytes", read.bytes),
        ("out_bytes", written.bytes),
        ("in_ticks", read.ticks),
        ("out_ticks", written.ticks),
        ("queue_bytes", connection.queued() as u64),
        ("queue_limit", 2 * node.settings.limits.queue_bytes as u64),
    ];
    let mut info: Vec<Term> = vec![
        (atom("owner"), node.caller.clone()).into(),
        (atom("state"), atom("up")).into(),
        (atom("address"), Term::charlist(&connection.addresses.remote.to_string())).into(),
        (atom("type"), atom(kind)).into(),
    ];
    info.extend(counts.into_iter().map(|(name, count)| (atom(name), count).into()));
    Term::list(info)
}
