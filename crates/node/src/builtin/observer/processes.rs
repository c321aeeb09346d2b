//! `observer_backend:procs_info/1` and `etop_collect/1`: the Processes tab, and `etop`.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{SystemTime, UNIX_EPOCH};

use beamline_term::{Pid, Term, atom};

use super::super::memory::Memory;
use super::super::{process_info, statistics};
use crate::actor::Process;
use crate::functions::Raise;
use crate::process::ProcessState;

/// The number of processes per message, the same as in OTP.
const CHUNK: usize = 10_000;

/// Implements `procs_info(Collector)`: sends all processes in `{procs_info, self(), Records}` messages, then exits.
pub(super) async fn in_chunks(me: Process, arguments: Vec<Term>) -> Result<Term, Raise> {
    let to = collector(&arguments)?;
    let processes = other_processes(&me);
    let labels = me.calls().reporters().labels();
    // Send one message even if there are no processes.
    for chunk in processes.chunks(CHUNK).chain(processes.is_empty().then_some(&[] as &[Arc<ProcessState>])) {
        let records = Term::list(chunk.iter().filter_map(|process| record(process, &labels)));
        let message: Term = (atom("procs_info"), me.pid().clone(), records).into();
        me.send(to, &message).await.map_err(|_| Raise::exit(atom("noconnection")))?;
    }
    Ok(Term::atom("ok"))
}

/// Implements `etop_collect(Collector)`: sends `{self(), Info}`, where `Info` is an `etop_info` record.
pub(super) async fn for_etop(me: Process, arguments: Vec<Term>) -> Result<Term, Raise> {
    let to = collector(&arguments)?;
    let labels = me.calls().reporters().labels();
    let records: Vec<Term> = other_processes(&me).iter().filter_map(|process| record(process, &labels)).collect();
    let processes = me.processes();
    let info = Term::tuple([
        Term::atom("etop_info"),
        now(),
        records.len().into(),
        Term::atom("undefined"),
        statistics::scheduler_wall_time(processes),
        statistics::run_queue(processes).into(),
        Term::nil(),
        Term::list(Memory::measure(processes).to_list()),
        Term::list(records),
    ]);
    me.send(to, &Term::from((me.pid().clone(), info))).await.map_err(|_| Raise::exit(atom("noconnection")))?;
    Ok(Term::atom("ok"))
}

fn collector(arguments: &[Term]) -> Result<&Pid, Raise> {
    arguments.first().and_then(Term::as_pid).ok_or_else(Raise::function_clause)
}

fn other_processes(me: &Process) -> Vec<Arc<ProcessState>> {
    let mut processes = me.processes().table().in_order();
    processes.retain(|process| process.number != me.state().number);
    processes
}

/// Returns `{etop_proc_info, Pid, Memory, Reductions, Name | Label | Mfa, Runtime, CurrentFunction,
/// MessageQueueLength}`, or `None` if the process has exited.
fn record(process: &ProcessState, labels: &BTreeMap<Pid, String>) -> Option<Term> {
    let name = process.name()?;
    let message_counts = process.message_counts();
    let code = process_info::mfa(&process.entry_point.initial_call());
    Some(Term::tuple([
        Term::atom("etop_proc_info"),
        process.pid.clone().into(),
        process.memory().into(),
        message_counts.handled.into(),
        name.map(Term::from)
            .or_else(|| labels.get(&process.pid).map(|label| label.as_str().into()))
            .unwrap_or_else(|| code.clone()),
        0.into(),
        code,
        message_counts.waiting().into(),
    ]))
}

/// Returns `{Megaseconds, Seconds, Microseconds}` since the Unix epoch.
fn now() -> Term {
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    (now.as_secs() / 1_000_000, now.as_secs() % 1_000_000, now.subsec_micros()).into()
}
