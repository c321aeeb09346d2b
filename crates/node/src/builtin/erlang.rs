//! The `erlang` module: information about the node, its processes and its connections.

use std::sync::{Arc, Weak};

use beamline_term::{Atom, Pid, Term};

use super::statistics::Clocks;
use super::{badarg, memory, names, node_sets, ports, process_info, system_info, upgrade, with_weak};
use crate::call::Calls;
use crate::connection::NodeSet;
use crate::functions::{Function, Module};
use crate::process::Processes;

pub(super) fn module(processes: &Weak<Processes>, calls: &Weak<Calls>) -> Module {
    Module::new("erlang")
        .function("node", with_weak!(processes, |processes| Ok(processes.context().name().to_atom())))
        .function("nodes", with_weak!(processes, |processes| Ok(names(&processes, NodeSet::Visible))))
        .function("nodes", with_weak!(processes, |processes, kinds: Term| node_sets(&processes, &kinds)))
        .function("is_alive", || async { Ok(true) })
        .function("registered", with_weak!(processes, |processes| Ok(processes.table().names())))
        .function(
            "whereis",
            with_weak!(processes, |processes, name: Atom| Ok(match processes.table().whereis(&name) {
                Some(pid) => Term::Pid(pid),
                None => Term::atom("undefined"),
            })),
        )
        .function(
            "function_exported",
            with_weak!(calls, |calls, module: Atom, function: Atom, arity: usize| {
                Ok(calls.functions().exports(&module).contains(&(function, arity)))
            }),
        )
        .function(
            "get_module_info",
            with_weak!(calls, |calls, module: Atom, item: Atom| {
                if item != "exports" || !calls.functions().has_module(&module) {
                    return Err(badarg());
                }
                let exports = calls.functions().exports(&module).into_iter();
                Ok(Term::list(exports.map(|(name, arity)| (name, arity as u64).into())))
            }),
        )
        .function("system_info", with_weak!(processes, |processes, item: Term| system_info::item(&processes, &item)))
        .function("memory", with_weak!(processes, |processes| Ok(memory::all(&processes))))
        .function("memory", with_weak!(processes, |processes, item: Term| memory::item(&processes, &item)))
        .function("statistics", statistics(processes))
        .function("processes", with_weak!(processes, |processes| Ok(pids(&processes))))
        .function(
            "is_process_alive",
            with_weak!(processes, |processes, pid: Term| process_info::is_alive(&processes, &pid)),
        )
        .function(
            "process_info",
            with_weak!(processes, |processes, pid: Pid| process_info::default_items(&processes, &pid)),
        )
        .function(
            "process_info",
            with_weak!(processes, |processes, pid: Pid, items: Term| process_info::items(&processes, &pid, &items)),
        )
        .function("ports", with_weak!(processes, |processes| Ok(ports::all(&processes))))
        .function("port_info", with_weak!(processes, |processes, port: Term| ports::info(&processes, &port)))
        .function(
            "port_info",
            with_weak!(processes, |processes, port: Term, item: Atom| ports::item(&processes, &port, &item)),
        )
}

/// Implements `statistics(Item)`. Some items report the change since the previous call.
fn statistics(processes: &Weak<Processes>) -> impl Function<(Atom,)> {
    let processes = Weak::clone(processes);
    let clocks = Arc::new(Clocks::default());
    move |item: Atom| {
        let processes = Weak::clone(&processes);
        let clocks = Arc::clone(&clocks);
        async move { clocks.item(&*upgrade(&processes)?, &item) }
    }
}

/// Returns all pids, oldest first.
pub(super) fn pids(processes: &Processes) -> Term {
    Term::list(processes.table().in_order().into_iter().map(|process| process.pid.clone().into()))
}
