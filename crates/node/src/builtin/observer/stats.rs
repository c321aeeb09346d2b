//! `observer_backend:fetch_stats/2`: the Load tab.

use std::time::Duration;

use beamline_term::{Term, atom};

use super::super::memory::Memory;
use super::super::statistics;
use crate::actor::Process;
use crate::functions::Raise;

const MIN_INTERVAL: Duration = Duration::from_millis(50);

/// Implements `fetch_stats(Pid, Milliseconds)`: sends `{stats, 1, SchedulerTimes, Io, Memory}` periodically, until it
/// receives any message or the receiver exits.
pub(super) async fn fetch(mut me: Process, arguments: Vec<Term>) -> Result<Term, Raise> {
    let [Term::Pid(to), time] = arguments.as_slice() else { return Err(Raise::function_clause()) };
    let time = Duration::from_millis(time.as_u64().ok_or_else(Raise::function_clause)?).max(MIN_INTERVAL);
    me.monitor(to);
    while me.receive_within(time).await.is_none() {
        let processes = me.processes();
        let memory = Term::list(Memory::measure(processes).to_list());
        let stats: Term =
            (atom("stats"), 1, statistics::scheduler_wall_time(processes), statistics::io(processes), memory).into();
        if me.send(to, &stats).await.is_err() {
            break;
        }
    }
    Ok(Term::atom("ok"))
}
