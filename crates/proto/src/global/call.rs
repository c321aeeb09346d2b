//! Sends a request to many nodes and combines their replies, like `gen_server:multi_call`.
//!
//! Nodes that are down are ignored. If any node refuses a lock, the lock is released on the nodes that granted it
//! before the owner is notified. Requests to the local node are handled immediately.

use std::collections::{BTreeMap, VecDeque};

use beamline_term::{Pid, Term};

use super::effect::{CallFailure, CallId, Effect, LockId, RequestId};
use super::message::{self, Entry};
use super::{Authority, Global};
use crate::NodeName;

/// The component that waits for the result of a multi-call.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Owner {
    Locker,
    Registrar,
    Claim(RequestId),
    /// The result is ignored.
    Nobody,
}

#[derive(Debug, Clone)]
pub(super) enum Ask {
    Set(LockId),
    Release(LockId),
    Register(Entry),
    Unregister(Term),
}

#[derive(Debug)]
struct MultiCall {
    owner: Owner,
    /// The calling process and the lock, if this call acquires one.
    acquiring: Option<(Pid, LockId)>,
    waiting: usize,
    granted: Vec<NodeName>,
    refused: bool,
}

#[derive(Debug, Default)]
pub(super) struct Calls {
    multi_calls: BTreeMap<u64, MultiCall>,
    pending: BTreeMap<CallId, (u64, NodeName)>,
    done: VecDeque<(Owner, bool)>,
}

impl Calls {
    pub(super) fn next_done(&mut self) -> Option<(Owner, bool)> {
        self.done.pop_front()
    }
}

impl Ask {
    fn term(&self) -> Term {
        match self {
            Ask::Set(lock) => message::set_lock(lock),
            Ask::Release(lock) => message::del_lock(lock),
            Ask::Register(entry) => message::register(entry),
            Ask::Unregister(name) => message::unregister(name),
        }
    }
}

impl Global {
    /// Handles the outcome of an [`Effect::Call`].
    pub fn reply(&mut self, id: CallId, outcome: Result<Term, CallFailure>, now: std::time::Duration) {
        self.now = now;
        self.finish_call(id, outcome.ok());
        self.settle();
    }

    /// Sends the same command to all of `nodes`.
    pub(super) fn ask_all(&mut self, owner: Owner, from: &Pid, nodes: &[NodeName], ask: &Ask) {
        let asks = nodes.iter().map(|node| (node.clone(), ask.clone())).collect();
        self.ask(owner, from, asks);
    }

    /// Sends each command to its node. Once all have replied, the owner learns whether any of them refused.
    pub(super) fn ask(&mut self, owner: Owner, from: &Pid, asks: Vec<(NodeName, Ask)>) {
        let id = self.fresh_id();
        let acquiring = asks.iter().find_map(|(_, ask)| match ask {
            Ask::Set(lock) => Some((from.clone(), lock.clone())),
            _ => None,
        });
        // Count one extra reply so that the call cannot finish during setup.
        let multi_call = MultiCall { owner, acquiring, waiting: asks.len() + 1, granted: Vec::new(), refused: false };
        self.calls.multi_calls.insert(id, multi_call);
        for (node, ask) in asks {
            if node == self.config.node {
                let granted = self.call_local(from, ask);
                self.record_reply(id, &node, Some(granted));
                continue;
            }
            let call = CallId(self.fresh_id());
            self.calls.pending.insert(call, (id, node.clone()));
            let effect = Effect::Call { id: call, node: node.clone(), from: from.clone(), request: ask.term() };
            if !self.deliver(&node, effect) {
                self.finish_call(call, None);
            }
        }
        self.count_down(id);
    }

    fn call_local(&mut self, from: &Pid, ask: Ask) -> bool {
        match ask {
            Ask::Set(lock) => return self.set_local(&lock, from),
            Ask::Release(lock) => self.release_local(&lock, from, false),
            Ask::Register(entry) => self.insert_name(entry, None, Authority::Caller(from)),
            Ask::Unregister(name) => self.remove_name(&name),
        }
        true
    }

    fn finish_call(&mut self, call: CallId, reply: Option<Term>) {
        let Some((id, node)) = self.calls.pending.remove(&call) else { return };
        self.record_reply(id, &node, reply.map(|reply| !reply.is_atom("false")));
    }

    fn record_reply(&mut self, id: u64, node: &NodeName, granted: Option<bool>) {
        if let Some(multi_call) = self.calls.multi_calls.get_mut(&id) {
            match granted {
                Some(true) => multi_call.granted.push(node.clone()),
                Some(false) => multi_call.refused = true,
                None => {}
            }
        }
        self.count_down(id);
    }

    fn count_down(&mut self, id: u64) {
        let Some(multi_call) = self.calls.multi_calls.get_mut(&id) else { return };
        multi_call.waiting -= 1;
        if multi_call.waiting > 0 {
            return;
        }
        let Some(multi_call) = self.calls.multi_calls.remove(&id) else { return };
        if let (true, Some((from, lock))) = (multi_call.refused, &multi_call.acquiring) {
            // Calls on a connection stay in order, so this release arrives before any retry.
            self.ask_all(Owner::Nobody, from, &multi_call.granted, &Ask::Release(lock.clone()));
        }
        if multi_call.owner != Owner::Nobody {
            self.calls.done.push_back((multi_call.owner, !multi_call.refused));
        }
    }

    /// Fails the pending calls to a node that is down.
    pub(super) fn fail_calls(&mut self, node: &NodeName) {
        let lost = self.calls.pending.iter().filter(|(_, (_, target))| target == node).map(|(call, _)| *call);
        for call in lost.collect::<Vec<_>>() {
            self.finish_call(call, None);
        }
    }

    pub(super) fn step_done(&mut self, owner: Owner, agreed: bool) {
        match owner {
            Owner::Locker => self.locker_step(agreed),
            Owner::Registrar => self.registrar_step(agreed),
            Owner::Claim(request) => self.claim_step(request, agreed),
            Owner::Nobody => {}
        }
    }
}
