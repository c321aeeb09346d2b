//! The functions that Erlang's `observer` and `etop` call, enabled by
//! [`NodeBuilder::observer`](crate::NodeBuilder::observer). The calls and their formats were recorded from OTP 25, 27
//! and 29.
//!
//! They are read-only like the other built-in modules, but reveal more: every process and connection, twice a second
//! while a viewer is attached. They never expose messages, process state or cookies.

mod applications;
mod appmon;
mod processes;
mod stats;
mod sys_info;
mod tree;

use std::pin::Pin;
use std::sync::{Arc, Weak};

use beamline_term::{Pid, Term, atom};

use super::{ports, process_info, upgrade, with_node};
use crate::functions::{Module, Origin, Raise};
use crate::inner::Inner;
use crate::process::{EntryPoint, Process, StartMode};

/// Returns the modules that observer calls.
pub(crate) fn modules(node: &Weak<Inner>) -> Vec<Module> {
    vec![backend(node), appmon::module(node), applications::module(node), proc_lib(node), sys()]
}

fn backend(node: &Weak<Inner>) -> Module {
    Module::new("observer_backend")
        .function("vsn", || async { Ok((atom("ok"), Term::charlist(VERSION))) })
        .function("sys_info", with_node!(node, |inner| Ok(sys_info::all(&inner))))
        .process("fetch_stats", 2, in_process(node, stats::fetch))
        .process("procs_info", 1, in_process(node, processes::in_chunks))
        .process("etop_collect", 1, in_process(node, processes::for_etop))
        .function("get_port_list", with_node!(node, |inner| Ok(ports::list(&inner))))
        // The only sockets belong to connections, which are shown as ports.
        .function("socket_info", || async { Ok(sys_info::sockets()) })
        .function("get_socket_list", || async { Ok(Term::nil()) })
        // The node has no ETS tables.
        .function("get_table_list", |_kind: Term, _options: Term| async { Ok(Term::nil()) })
        .function(
            "get_table",
            with_node!(node, |inner, to: Pid, _table: Term, _kind: Term| Ok(spawn_empty_table(&inner, to))),
        )
}

/// The version of `runtime_tools` that this module imitates.
const VERSION: &str = "2.1";

type ProcessFuture = Pin<Box<dyn Future<Output = Result<Term, Raise>> + Send>>;

/// Wraps `run` so that it runs in the process that the peer spawned.
fn in_process<F, Fut>(
    node: &Weak<Inner>,
    run: F,
) -> impl Fn(Origin, Vec<Term>) -> ProcessFuture + Send + Sync + use<F, Fut>
where
    F: Fn(Process, Vec<Term>) -> Fut + Clone + Send + Sync + 'static,
    Fut: Future<Output = Result<Term, Raise>> + Send + 'static,
{
    let node = Weak::clone(node);
    move |origin, arguments| {
        let (node, run) = (Weak::clone(&node), run.clone());
        Box::pin(async move {
            let node = upgrade(&node)?;
            let process = origin.process.and_then(|pid| node.process(&pid));
            // A call through `rex` has no process.
            let process = process.ok_or_else(|| Raise::error(atom("notsup")))?;
            let me = Process::new(&node, &process);
            drop(node);
            run(me, arguments).await
        })
    }
}

/// Spawns a process that immediately sends `$end_of_table`.
fn spawn_empty_table(node: &Arc<Inner>, to: Pid) -> Term {
    let entry_point = EntryPoint::service("get_table");
    let (pid, _) = node.spawn_process(&node.caller_process, StartMode::None, entry_point, |me| async move {
        let end: Term = (me.pid().clone(), atom("$end_of_table")).into();
        let _ = me.send(to, &end).await;
    });
    pid.into()
}

fn proc_lib(node: &Weak<Inner>) -> Module {
    Module::new("proc_lib")
        // The result of `proc_lib` for a process that it did not start. It stops observer from requesting the state.
        .function("translate_initial_call", |_pid: Term| async { Ok((atom("proc_lib"), atom("init_p"), 5)) })
        .function("get_label", |_pid: Pid| async { Ok(atom("undefined")) })
        .function(
            "initial_call",
            with_node!(node, |inner, pid: Pid| Ok(inner.process(&pid).map_or_else(
                || Term::atom("false"),
                |process| process_info::mfa(&process.entry_point.initial_call())
            ))),
        )
}

/// Builds a `sys` module that refuses to return process state. On other nodes, `sys:get_state` and related functions
/// send messages directly to the process.
fn sys() -> Module {
    let refuse = |pid: Pid, arguments: Term| async move {
        let call = Term::from((atom("sys"), atom("get_status"), Term::list([pid.into(), arguments])));
        Err::<Term, _>(Raise::exit((atom("timeout"), call)))
    };
    Module::new("sys").function("get_status", refuse).function("get_status", move |pid: Pid| refuse(pid, 5000.into()))
}
