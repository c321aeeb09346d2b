//! The `net_kernel` module: the tick time, connection statistics, a probe of a connected peer, and the node's activity.

use std::sync::{Arc, Weak};
use std::time::Duration;

use beamline_term::{Atom, Term, atom};

use super::{activity, resources, upgrade, with_weak};
use crate::call::Calls;
use crate::connection::{Connection, TickTime, TickTimeChange};
use crate::functions::{Module, Raise};
use crate::process::Processes;

/// The transition period of `set_net_ticktime/1` in seconds, the same as in OTP.
const DEFAULT_TRANSITION: Term = Term::Integer(60);

pub(super) fn module(processes: &Weak<Processes>, calls: &Weak<Calls>) -> Module {
    Module::new("net_kernel")
        .function("get_net_ticktime", with_weak!(processes, |processes| Ok(get_ticktime(&processes))))
        .function(
            "set_net_ticktime",
            with_weak!(processes, |processes, time: Term| set_ticktime(&processes, &time, &DEFAULT_TRANSITION)),
        )
        .function(
            "set_net_ticktime",
            with_weak!(processes, |processes, time: Term, transition: Term| set_ticktime(
                &processes,
                &time,
                &transition
            )),
        )
        .function("node_info", with_weak!(processes, |processes, peer: Atom| Ok(node_info(&processes, &peer))))
        .function("nodes_info", with_weak!(processes, |processes| Ok(nodes_info(&processes))))
        .function("beamline_probe", with_weak!(calls, |calls, peer: Atom| Ok(resources::probe(&calls, &peer).await)))
        .function_with_origin("beamline_activity", 0, {
            let calls = Weak::clone(calls);
            move |origin, _| {
                let calls = Weak::clone(&calls);
                async move { activity::read(&*upgrade(&calls)?, &origin.node) }
            }
        })
        .own_task()
}

fn get_ticktime(processes: &Processes) -> Term {
    match processes.connections().tick_time() {
        TickTime::Stable(time) => seconds(time),
        TickTime::ChangingTo(time) => (atom("ongoing_change_to"), seconds(time)).into(),
    }
}

fn set_ticktime(processes: &Arc<Processes>, time: &Term, transition: &Term) -> Result<Term, Raise> {
    let (Some(time @ 1..), Some(transition)) = (time.as_u64(), transition.as_u64()) else {
        return Err(Raise::error(atom("function_clause")));
    };
    Ok(match processes.connections().set_tick_time(Duration::from_secs(time), Duration::from_secs(transition)) {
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
fn nodes_info(processes: &Processes) -> Term {
    let mut connections = processes.connections().all();
    connections.sort_by(|a, b| a.peer.name.cmp(&b.peer.name));
    let infos =
        connections.iter().map(|connection| (connection.peer.name.to_atom(), info(processes, connection)).into());
    (atom("ok"), Term::list(infos)).into()
}

/// Returns `{ok, Items}` with one peer's items from [`nodes_info`], or `{error, bad_node}` if it is not connected.
fn node_info(processes: &Processes, peer: &Atom) -> Term {
    match processes.connections().get(peer) {
        Some(connection) => (atom("ok"), info(processes, &connection)).into(),
        None => (atom("error"), atom("bad_node")).into(),
    }
}

fn info(processes: &Processes, connection: &Connection) -> Term {
    let kind = if connection.is_hidden() { "hidden" } else { "normal" };
    let read = connection.metrics.read.total();
    let written = connection.metrics.written.total();
    let counts = [
        ("in", read.frames),
        ("out", written.frames),
        ("in_bytes", read.bytes),
        ("out_bytes", written.bytes),
        ("in_ticks", read.ticks),
        ("out_ticks", written.ticks),
        ("queue_bytes", connection.queued() as u64),
        ("queue_limit", 2 * processes.context().limits().queue_bytes as u64),
    ];
    let mut info: Vec<Term> = vec![
        (atom("owner"), processes.caller().clone()).into(),
        (atom("state"), atom("up")).into(),
        (atom("address"), Term::charlist(&connection.addresses.remote.to_string())).into(),
        (atom("type"), atom(kind)).into(),
    ];
    info.extend(counts.into_iter().map(|(name, count)| (atom(name), count).into()));
    Term::list(info)
}
