//! The caller's side of locks and registrations.
//!
//! A node that disconnects during a call counts as having agreed. A failed attempt never releases the lock there.

use std::collections::BTreeMap;

use beamline_node::{NodeName, Process};
use beamline_term::{Atom, ExportFun, Pid, Term, atom, term};
use tokio::sync::{mpsc, oneshot};

use super::tables::LockId;
use super::{Peer, SERVER, backoff};

pub(super) enum Change {
    Register(Term, Pid),
    Unregister(Term),
}

/// A process that calls name servers.
pub(super) struct Client {
    pub(super) peer: Peer,
    pub(super) me: Process,
}

/// Returns the node that sorts last, which is locked first and released last, and then the other nodes.
pub(super) fn split_boss(nodes: &[Atom]) -> (Vec<Atom>, Vec<Atom>) {
    let boss = nodes.iter().max();
    nodes.iter().cloned().partition(|node| Some(node) == boss)
}

impl Client {
    pub(super) fn new(peer: &Peer, me: Process) -> Client {
        Client { peer: peer.clone(), me }
    }

    /// Calls all nodes at once, without a timeout, and returns the replies that arrive.
    async fn call(&mut self, nodes: &[Atom], request: Term) -> Vec<(Atom, Term)> {
        let (mut pending, mut replies) = (BTreeMap::new(), Vec::new());
        for node in nodes.iter().filter_map(|node| NodeName::from_atom(node).ok()) {
            let monitor = self.me.monitor((SERVER, &node));
            self.peer.outbox.call(&node, (self.me.pid().clone(), monitor.clone()), request.clone());
            pending.insert(monitor, node.to_atom());
        }
        while !pending.is_empty()
            && let Some(message) = self.me.receive_matching(|message| !message.is_tagged("lock_set", 4)).await
        {
            if let Some(down) = message.as_down() {
                pending.remove(&down.reference);
            } else if let Ok(message) = message.term()
                && let Some([Term::Reference(monitor), reply]) = message.as_tuple()
                && let Some(node) = pending.remove(monitor)
            {
                self.me.demonitor(monitor);
                replies.push((node, reply.clone()));
            }
        }
        replies
    }

    pub(super) async fn try_lock(&mut self, id: &LockId, nodes: &[Atom]) -> bool {
        if nodes.len() > 1 && nodes.contains(&self.peer.name()) && !self.peer.tables().is_available(id) {
            return false;
        }
        let replies = self.call(nodes, term!({:set_lock, (id.to_term())})).await;
        if !replies.iter().any(|(_, reply)| reply.is_atom("false")) {
            return true;
        }
        let granted: Vec<_> =
            replies.into_iter().filter(|(_, reply)| reply.is_atom("true")).map(|(node, _)| node).collect();
        self.unlock(id, &granted).await;
        false
    }

    pub(super) async fn unlock(&mut self, id: &LockId, nodes: &[Atom]) {
        self.call(nodes, term!({:del_lock, (id.to_term())})).await;
    }

    pub(super) async fn unlock_boss_last(&mut self, id: &LockId, nodes: &[Atom]) {
        let (boss, others) = split_boss(nodes);
        self.unlock(id, &others).await;
        self.unlock(id, &boss).await;
    }

    /// Applies one change at a time to all known nodes.
    pub(super) async fn run_registrar(mut self, mut inbox: mpsc::UnboundedReceiver<(Change, oneshot::Sender<bool>)>) {
        let id = LockId::global(self.me.pid().clone());
        while let Some((change, done)) = inbox.recv().await {
            let nodes = self.lock_known(&id).await;
            let request = match change {
                Change::Unregister(name) => Some(term!({:unregister, name})),
                Change::Register(name, pid) => {
                    let has_name = self.peer.tables().entries().any(|entry| entry.pid == pid);
                    let method = ExportFun { module: atom("global"), function: atom("random_exit_name"), arity: 3 };
                    (!has_name && self.peer.whereis(&name).is_none()).then(|| term!({:register, name, pid, method}))
                }
            };
            let is_accepted = request.is_some();
            if let Some(request) = request {
                self.call(&nodes, request).await;
            }
            self.unlock_boss_last(&id, &nodes).await;
            let _ = done.send(is_accepted);
        }
    }

    async fn lock_known(&mut self, id: &LockId) -> Vec<Atom> {
        let mut attempt = 0;
        loop {
            let nodes = [vec![self.peer.name()], self.peer.known()].concat();
            let (boss, _) = split_boss(&nodes);
            if self.try_lock(id, &boss).await {
                if self.try_lock(id, &nodes).await && self.peer.known().iter().all(|node| nodes.contains(node)) {
                    return nodes;
                }
                // If a node has just joined, OTP keeps the other nodes locked while it sleeps.
                self.unlock(id, &boss).await;
            }
            tokio::time::sleep(backoff(attempt)).await;
            attempt += 1;
        }
    }
}
