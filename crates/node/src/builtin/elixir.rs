//! Elixir's `Node`, `Process` and `System` modules.

use std::sync::Weak;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use beamline_term::{Atom, Pid, Term, atom};

use super::system_info::OTP_RELEASE;
use super::{badarg, erlang, names, node_sets, process_info, with_weak};
use crate::connection::NodeSet;
use crate::functions::{Module, Raise};
use crate::process::Processes;

pub(super) fn node(processes: &Weak<Processes>) -> Module {
    Module::new("Elixir.Node")
        .function("self", with_weak!(processes, |processes| Ok(processes.context().name().to_atom())))
        .function("list", with_weak!(processes, |processes| Ok(names(&processes, NodeSet::Visible))))
        .function("list", with_weak!(processes, |processes, kinds: Term| node_sets(&processes, &kinds)))
        .function("alive?", || async { Ok(true) })
        .function(
            "ping",
            // Only checks existing connections, because a peer is not allowed to make us connect.
            with_weak!(processes, |processes, name: Atom| {
                if name == *processes.context().name().as_atom() || processes.connections().get(&name).is_some() {
                    return Ok(atom("pong"));
                }
                let message = format!(
                    "{} is not connected to {name}, and a remote call cannot make it connect",
                    processes.context().name()
                );
                Err(Raise::runtime_error(message))
            }),
        )
}

pub(super) fn process(processes: &Weak<Processes>) -> Module {
    Module::new("Elixir.Process")
        .function("alive?", with_weak!(processes, |processes, pid: Term| process_info::is_alive(&processes, &pid)))
        .function("list", with_weak!(processes, |processes| Ok(erlang::pids(&processes))))
        .function("registered", with_weak!(processes, |processes| Ok(processes.table().names())))
        .function("whereis", with_weak!(processes, |processes, name: Atom| Ok(processes.table().whereis(&name))))
        .function(
            "info",
            with_weak!(processes, |processes, pid: Pid| process_info::default_items(&processes, &pid).map(or_nil)),
        )
        .function(
            "info",
            with_weak!(processes, |processes, pid: Pid, items: Term| {
                let info = process_info::items(&processes, &pid, &items)?;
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
