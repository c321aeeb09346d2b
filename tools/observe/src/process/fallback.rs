//! Lists processes without `observer_backend`, using only functions that every node has.

use beamline_term::codec::encode;
use beamline_term::{Pid, Term};
use bytes::Bytes;
use futures_util::future::join_all;

use super::super::client::NodeClient;
use super::super::error::QueryError;
use super::super::terms::Props;
use super::describe::try_process_info;
use super::top::{Collector, RawProcess};

/// The number of processes queried per call.
pub(super) const BATCH_SIZE: usize = 1000;

/// Each process costs the node a few microseconds and a few hundred bytes of traffic.
pub(super) const MAX_PROCESSES: usize = 50_000;

const MAX_CONCURRENT_CALLS: usize = 100;

const ITEMS: [&str; 6] =
    ["registered_name", "initial_call", "memory", "reductions", "message_queue_len", "current_function"];

/// Returns up to `limit` pids, and records in `top` how many were skipped.
async fn list_pids(client: &NodeClient<'_>, top: &mut impl Collector, limit: usize) -> Result<Vec<Term>, QueryError> {
    let processes = client.call("erlang", "processes", ()).await?;
    let mut processes = processes.as_list().ok_or_else(|| client.unexpected_reply("erlang:processes"))?.to_vec();
    top.skip(processes.len().saturating_sub(limit));
    processes.truncate(limit);
    Ok(processes)
}

/// Queries the processes of a BEAM node in batches, with `lists:zipwith(fun erlang:process_info/2, Pids, Items)`.
pub(super) async fn query_in_batches(
    client: &NodeClient<'_>,
    top: &mut impl Collector,
    limit: usize,
) -> Result<(), QueryError> {
    let processes = list_pids(client, top, limit).await?;
    for pids in processes.chunks(BATCH_SIZE) {
        for (pid, info) in pids.iter().zip(try_process_info(client, pids, &ITEMS).await?) {
            let is_alive = info.iter().next().is_some();
            if let Some(pid) = pid.as_pid().filter(|_| is_alive) {
                top.offer(raw(pid, &info));
            }
        }
    }
    Ok(())
}

fn raw(pid: &Pid, props: &Props) -> RawProcess {
    let number = |key| props.number(key).unwrap_or_default();
    let named = props.get("registered_name").filter(|name| name.as_atom().is_some());
    RawProcess {
        pid: pid.clone(),
        memory: number("memory"),
        reductions: number("reductions"),
        queue: number("message_queue_len"),
        name: encoded(named.or_else(|| props.get("initial_call"))),
        current: encoded(props.get("current_function")),
    }
}

/// Queries the processes of a Rust node, which has no `lists` module, with one concurrent call per process.
pub(super) async fn query_individually(
    client: &NodeClient<'_>,
    top: &mut impl Collector,
    limit: usize,
) -> Result<(), QueryError> {
    let processes = list_pids(client, top, limit).await?;
    let items = Term::list(ITEMS.map(Term::atom));
    for pids in processes.chunks(MAX_CONCURRENT_CALLS) {
        let calls = pids.iter().map(|pid| client.call("erlang", "process_info", (pid, &items)));
        for (pid, reply) in pids.iter().zip(join_all(calls).await) {
            if let Some((pid, props)) = pid.as_pid().zip(Props::parse(&reply?)) {
                top.offer(raw(pid, &props));
            }
        }
    }
    Ok(())
}

fn encoded(term: Option<&Term>) -> Bytes {
    let mut out = Vec::new();
    match term {
        Some(term) => encode::term(&mut out, term),
        None => encode::nil(&mut out),
    }
    out.into()
}
