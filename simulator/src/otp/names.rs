//! Compares the name tables of two partitions and resolves their conflicts.

use std::future::ready;
use std::time::Duration;

use beamline_node::{Module, NodeName};
use beamline_term::{Atom, Pid, Term, term};

use super::Peer;

/// A registered name, with its conflict resolution method.
#[derive(Clone)]
pub(super) struct Entry {
    pub(super) name: Term,
    pub(super) pid: Pid,
    pub(super) method: Term,
}

impl Entry {
    pub(super) fn parse(fields: &[Term]) -> Option<Entry> {
        let [name, Term::Pid(pid), method] = fields else { return None };
        Some(Entry { name: name.clone(), pid: pid.clone(), method: method.clone() })
    }

    pub(super) fn to_term(&self) -> Term {
        (self.name.clone(), self.pid.clone(), self.method.clone()).into()
    }
}

/// Returns the table operations for this partition and for the other one. The node that sorts first resolves conflicts.
pub(super) async fn compare(peer: &Peer, other: &Atom, table: Vec<Term>) -> (Vec<Term>, Vec<Term>) {
    let (mut here, mut there) = (Vec::new(), Vec::new());
    let insert = |entry: &Entry| term!({:insert, (entry.to_term())});
    for row in table {
        let Some(theirs) = row.as_tuple().and_then(Entry::parse) else { continue };
        let ours = peer.tables().entry(&theirs.name).cloned();
        match ours {
            None => here.push(insert(&theirs)),
            Some(ours) if ours.pid == theirs.pid || peer.name() > *other => {}
            Some(ours) => match ask_owner(peer, &ours, &theirs.pid).await.unwrap_or(theirs.pid.clone().into()) {
                winner if winner.as_pid() == Some(&theirs.pid) => here.push(insert(&theirs)),
                winner if winner.as_pid() == Some(&ours.pid) => there.push(insert(&ours)),
                _ => {
                    here.push(term!({:delete, (ours.name)}));
                    there.push(term!({:delete, (theirs.name)}));
                }
            },
        }
    }
    (here, there)
}

async fn ask_owner(peer: &Peer, owner: &Entry, rival: &Pid) -> Option<Term> {
    let node = NodeName::from_atom(owner.pid.node()).ok()?;
    let arguments = (&owner.method, &owner.name, rival, &owner.pid);
    peer.node.call(&node, ("global", "resolve_it"), arguments).timeout(Duration::MAX).await.ok()
}

/// Replaces the built-in `global:resolve_it/4`, which rejects names that are not in Beamline's own table.
///
/// Every method is treated as `random_exit_name`: the process on the node that sorts last is killed.
pub(super) fn global_module(peer: &Peer) -> Module {
    let node = peer.node.weak();
    Module::new("global").function("resolve_it", move |_method: Term, _name: Term, first: Pid, second: Pid| {
        let (winner, loser) = if first.node() < second.node() { (first, second) } else { (second, first) };
        node.send_exit(&loser, Term::atom("kill"));
        ready(Ok(winner))
    })
}
