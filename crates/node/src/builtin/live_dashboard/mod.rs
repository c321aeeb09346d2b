//! The functions that Phoenix LiveDashboard calls on the node that its user chooses. They are private to LiveDashboard, and
//! follow its versions 0.8.7 and 0.9.1.
//!
//! LiveDashboard lists every connected node, and a page crashes if a function is missing. So every node exports them, but
//! only one that has enabled [the observer](crate::NodeBuilder::observer) returns data. They never return variables.

mod processes;

use std::sync::Weak;

use beamline_term::{Atom, Pid, Term, atom};
use serde::de::IgnoredAny;

use super::memory::Memory;
use super::system_info::{BANNER, NO_LIMIT};
use super::{statistics, with_weak};
use crate::call::Calls;
use crate::functions::Module;
use crate::process::Processes;

const NOT_ENABLED: &str =
    "To see its data here, start the node with NodeBuilder::observer(true), or an App with --observer.";

pub(crate) fn module(calls: &Weak<Calls>, has_observer: bool) -> Module {
    let mut module = Module::new("Elixir.Phoenix.LiveDashboard.SystemInfo")
        .function("capabilities_callback", |_requirements: IgnoredAny| async { Ok(capabilities()) })
        .function(
            "info_callback",
            with_weak!(calls, |calls, _variables: IgnoredAny, _application: IgnoredAny| Ok(info(
                has_observer.then_some(&**calls.processes())
            ))),
        )
        .function("usage_callback", with_weak!(calls, |calls| Ok(usage(has_observer.then_some(&**calls.processes())))))
        .function(
            "processes_callback",
            with_weak!(calls, |calls,
                               search: Option<String>,
                               column: Atom,
                               order: Atom,
                               limit: usize,
                               previous: Term| {
                let all = if has_observer { calls.processes().table().in_order() } else { Vec::new() };
                let query = processes::Query { search, column, is_descending: order == "desc", limit, previous };
                Ok(processes::table(&all, &query))
            }),
        )
        .own_task()
        .function(
            "process_info_callback",
            with_weak!(calls, |calls, pid: Pid| Ok(
                match processes::details(calls.processes(), &pid).filter(|_| has_observer) {
                    Some(details) => Term::from((atom("ok"), details)),
                    None => Term::atom("error"),
                }
            )),
        )
        .function("memory_allocators_callback", |_state: IgnoredAny| async { Ok((Term::nil(), Term::map([]))) });
    for table in ["ports_callback", "sockets_callback", "ets_callback", "applications_info_callback"] {
        module = module.function(
            table,
            |_search: IgnoredAny, _column: IgnoredAny, _order: IgnoredAny, _limit: IgnoredAny| async {
                Ok((Term::nil(), 0))
            },
        );
    }
    for details in ["port_info_callback", "socket_info_callback", "ets_info_callback", "app_tree_callback"] {
        module = module.function(details, |_item: IgnoredAny| async { Ok(atom("error")) });
    }
    module
}

fn map<const N: usize>(pairs: [(&'static str, Term); N]) -> Term {
    Term::map(pairs.map(|(key, value)| (Term::atom(key), value)))
}

/// Without `dashboard_running?`, LiveDashboard hides the pages for metrics and requests. It also offers its own module,
/// which `code:load_binary` rejects.
fn capabilities() -> Term {
    map([
        ("system_info", "".into()),
        ("dashboard_running?", false.into()),
        ("applications", Term::nil()),
        ("modules", Term::nil()),
        ("processes", Term::nil()),
    ])
}

fn info(processes: Option<&Processes>) -> Term {
    let banner = if processes.is_some() { BANNER.to_owned() } else { format!("{BANNER}. {NOT_ENABLED}") };
    let system = map([
        ("banner", banner.into()),
        ("elixir_version", "None".into()),
        ("phoenix_version", "None".into()),
        ("app_version", "None".into()),
        ("system_architecture", std::env::consts::ARCH.into()),
    ]);
    map([
        ("system_info", system),
        ("system_limits", map(["atoms", "ports", "processes"].map(|limit| (limit, NO_LIMIT.into())))),
        ("system_usage", usage(processes)),
        ("environment", Term::atom("nil")),
    ])
}

fn usage(processes: Option<&Processes>) -> Term {
    let memory = processes.map(Memory::measure).unwrap_or_default();
    let run_queue = processes.map_or(0, statistics::run_queue);
    let classes = map([
        ("total", memory.total.into()),
        ("process", memory.processes.into()),
        ("atom", 0.into()),
        ("binary", memory.binary.into()),
        ("code", memory.code.into()),
        ("ets", 0.into()),
        ("other", memory.total.saturating_sub(memory.processes + memory.binary + memory.code).into()),
    ]);
    map([
        ("atoms", 0.into()),
        ("ports", processes.map_or(0, |processes| processes.connections().all().len()).into()),
        ("processes", processes.map_or(0, |processes| processes.table().count()).into()),
        ("io", processes.map_or((0, 0), statistics::io_bytes).into()),
        ("uptime", processes.map_or(0, |processes| statistics::uptime(processes).as_millis() as u64).into()),
        ("memory", classes),
        ("total_run_queue", run_queue.into()),
        ("cpu_run_queue", run_queue.into()),
    ])
}
