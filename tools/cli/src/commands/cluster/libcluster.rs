//! The status of a BEAM node for `beamline cluster status`: libcluster's topologies and the connected nodes.
//!
//! Only OTP's functions are called. A topology's configuration is never read, because it can hold secrets.

use std::time::Duration;

use beamline_node::{CallError, Node, NodeName};
use beamline_term::{Atom, Term, atom};

const SUPERVISOR: &str = "Elixir.Cluster.Supervisor";

/// The number of processes that one call inspects.
const BATCH_SIZE: usize = 5000;

#[derive(serde::Serialize)]
pub(super) struct Status {
    topologies: Vec<Topology>,
    connected: Vec<String>,
}

#[derive(serde::Serialize)]
struct Topology {
    topology: String,
    strategy: String,
    state: &'static str,
}

impl Status {
    pub(super) fn lines(&self) -> Vec<String> {
        let mut lines = Vec::new();
        for Topology { topology, strategy, state } in &self.topologies {
            lines.push(format!("{topology} ({strategy}): {state}"));
        }
        if lines.is_empty() {
            lines.push("no libcluster topologies".to_owned());
        }
        lines.push(format!("connected nodes: {}", self.connected.len()));
        lines.extend(self.connected.iter().map(|name| format!("  {name}")));
        lines
    }
}

pub(super) async fn status(node: &Node, peer: &NodeName, timeout: Duration) -> Result<Status, CallError> {
    let mut topologies = Vec::new();
    for supervisor in supervisors(node, peer, timeout).await? {
        let children: Vec<(Term, Term, Term, Vec<Term>)> =
            node.call(peer, ("supervisor", "which_children"), (supervisor,)).timeout(timeout).kill_on_drop().await?;
        for (id, child, _, modules) in children.iter().rev() {
            let name = id.as_atom().map_or_else(|| id.to_string(), Atom::to_string);
            let strategy = modules.first().map(Term::to_string).unwrap_or_default();
            let state = match child {
                Term::Pid(_) => "running",
                _ if child.is_atom("restarting") => "restarting",
                _ => "not running (some strategies only run once, at startup)",
            };
            topologies.push(Topology { topology: name, strategy, state });
        }
    }
    let mut connected: Vec<Atom> = node.call(peer, ("erlang", "nodes"), ()).timeout(timeout).await?;
    connected.sort();
    Ok(Status { topologies, connected: connected.iter().map(Atom::to_string).collect() })
}

/// Finds libcluster's supervisors by their initial call, because the application chooses their names.
async fn supervisors(node: &Node, peer: &NodeName, timeout: Duration) -> Result<Vec<Term>, CallError> {
    let mut found = Vec::new();
    if !node.call::<bool>(peer, ("erlang", "module_loaded"), (atom(SUPERVISOR),)).timeout(timeout).await? {
        return Ok(found);
    }
    let function = (atom("proc_lib"), atom("translate_initial_call"), 1);
    let initial_call: Term = node.call(peer, ("erlang", "make_fun"), function).timeout(timeout).await?;
    let processes: Vec<Term> = node.call(peer, ("erlang", "processes"), ()).timeout(timeout).await?;
    let wanted = Term::from((atom("supervisor"), atom(SUPERVISOR), 1));
    for batch in processes.chunks(BATCH_SIZE) {
        let calls: Vec<Term> =
            node.call(peer, ("lists", "map"), (&initial_call, batch)).timeout(timeout).kill_on_drop().await?;
        found.extend(batch.iter().zip(calls).filter(|(_, call)| *call == wanted).map(|(pid, _)| pid.clone()));
    }
    Ok(found)
}
