//! Elixir's `Node`, `Process` and `System` modules.

use std::sync::Weak;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use beamline_term::{Atom, Pid, Term, atom};

use super::system_info::OTP_RELEASE;
use super::{badarg, erlang, names, node_sets, process_info, upgrade, with_node};
use crate::functions::{Module, Raise};
use crate::inner::Inner;
use crate::node::NodeSet;

pub(super) fn node(node: &Weak<Inner>) -> Module {
    Module::new("Elixir.Node")
        .function("self", with_node!(node, |inner| Ok(inner.name.to_atom())))
        .function("list", with_node!(node, |inner| Ok(names(&inner, NodeSet::Visible))))
        .function("list", with_node!(node, |inner, kinds: Term| node_sets(&inner, &kinds)))
        .function("alive?", || async { Ok(true) })
        .function(
            "ping",
            // Only checks existing connections, because a peer is not allowed to make us connect.
            with_node!(node, |inner, name: Atom| {
                if name == *inner.name.as_atom() || inner.connections.get(&name).is_some() {
                    return Ok(atom("pong"));
                }
                let message =
                    format!("{} is not connected to {name}, and a remote call cannot make it connect", inner.name);
                Err(Raise::runtime_error(message))
            }),
        )
}

pub(super) fn process(node: &Weak<Inner>) -> Module {
    Module::new("Elixir.Process")
        .function("alive?", with_node!(node, |inner, pid: Term| process_info::is_alive(&inner, &pid)))
        .function("list", with_node!(node, |inner| Ok(erlang::processes(&inner))))
        .function("registered", with_node!(node, |inner| Ok(inner.processes.names())))
        .function("whereis", with_node!(node, |inner, name: Atom| Ok(inner.processes.whereis(&name))))
        .function("info", with_node!(node, |inner, pid: Pid| process_info::default_items(&inner, &pid).map(or_nil)))
        .function(
            "info",
            with_node!(node, |inner, pid: Pid, items: Term| {
                let info = process_info::items(&inner, &pid, &items)?;
                // Erlang returns a bare `[]` for a process without a name, but Elixir keeps the key.
                let is_nameless = items.is_atom("registered_name") && info == Term::nil();
                Ok(if is_nameless { (items, info).into() } else { or_nil(info) })
            }),
        )
}

/// Replaces Erlang's `undefined` with Elixir's `nil`.
fn or_nil(value: Term) -> Term {
    if value.is_atom("undefined") { Term::atom("nil") } else { value }
}

fn since_epoch() -> Duration {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default()
}

pub(super) fn system() -> Module {
    Module::new("Elixir.System")
        // Elixir is not installed. This version makes tools that would load version-specific code exit cleanly.
        .function("version", || async { Ok("0.0.0") })
        .function("otp_release", || async { Ok(OTP_RELEASE) })
        .function("system_time", || async { Ok(since_epoch().as_nanos() as u64) })
        .function("system_time", |unit: Term| async move {
            let now = since_epoch();
            Ok(match (unit.as_atom().map(Atom::as_str), unit.as_u64()) {
                (Some("second"), _) => now.as_secs(),
                (Some("millisecond"), _) => now.as_millis() as u64,
                (Some("microsecond"), _) => now.as_micros() as u64,
                (Some("nanosecond" | "native"), _) => now.as_nanos() as u64,
                (_, Some(parts)) if parts > 0 => (now.as_secs_f64() * parts as f64) as u64,
                _ => return Err(badarg()),
            })
        })
}
