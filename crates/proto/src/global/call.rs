//! Sends a request to many nodes and combines their replies, like `gen_server:multi_call`.
//!
//! Nodes that are down are ignored. If any node refuses a lock, the lock is released on the nodes that granted it
//! before the owner is notified. Requests to the local node are handled immediately.

use std::collections::{BTreeMap, VecDeque};

use beamline_term::{Pid, Term};

use super::effect::{CallFailure, CallId, Effect, LockId, RequestId};
use super::message::{self, Entry};
use super::{Authority, Global, MAX_WAITING};
use crate::NodeName;

/// The component that waits for the result of a multi-call.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Owner {
    Locker,
    Registrar,
    Claim(RequestId),
    /// The result is ignored.
    Detached,
}

#[derive(Debug, Clone)]
pub(super) enum Command {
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
    /// The last [`MAX_WAITING`] lock requests whose connection closed before the reply.
    unanswered: VecDeque<(NodeName, Pid, LockId)>,
}

impl Calls {
    pub(super) fn next_done(&mut self) -> Option<(Owner, bool)> {
        self.done.pop_front()
    }
}

impl Command {
    fn term(&self) -> Term {
        match self {
            Command::Set(lock) => message::set_lock(lock),
            Command::Release(lock) => message::del_lock(lock),
            Command::Register(entry) => message::register(entry),
            Command::Unregister(name) => message::unregister(name),
        }
    }
}

impl Global {
    /// Handles the outcome of an [`Effect::Call`].
    pub fn reply(&mut self, id: CallId, outcome: Result<Term, CallFailure>, now: std::time::Duration) {
        self.now = now;
        self.finish_call(id, outcome.ok());
        self.run_pending();
    }

    /// Sends the same command to all of `nodes`.
    pub(super) fn call_all(&mut self, owner: Owner, from: &Pid, nodes: &[NodeName], command: &Command) {
        let commands = nodes.iter().map(|node| (node.clone(), command.clone())).collect();
        self.call_each(owner, from, commands);
    }

    /// Sends each command to its node. Once all have replied, the owner learns whether any of them refused.
    pub(super) fn call_each(&mut self, owner: Owner, from: &Pid, commands: Vec<(NodeName, Command)>) {
        let id = self.fresh_id();
        let acquiring = commands.iter().find_map(|(_, command)| match command {
            Command::Set(lock) => Some((from.clone(), lock.clone())),
            _ => None,
        });
        // Count one extra reply so that the call cannot finish during setup.
        let multi_call =
            MultiCall { owner, acquiring, waiting: commands.len() + 1, granted: Vec::new(), refused: false };
        self.calls.multi_calls.insert(id, multi_call);
        for (node, command) in commands {
            if node == self.config.node {
                let granted = self.call_local(from, command);
                self.record_reply(id, &node, Some(granted));
                continue;
            }
            let call = CallId(self.fresh_id());
            self.calls.pending.insert(call, (id, node.clone()));
            let effect = Effect::Call { id: call, node: node.clone(), from: from.clone(), request: command.term() };
            if self.is_for_lock_peer(&node, &command) {
                self.effects.push_back(effect);
            } else if !self.deliver(&node, effect) {
                self.finish_call(call, None);
            }
        }
        self.count_down(id);
    }

    fn call_local(&mut self, from: &Pid, command: Command) -> bool {
        match command {
            Command::Set(lock) => return self.set_local(&lock, from),
            Command::Release(lock) => self.release_local(&lock, from, false),
            Command::Register(entry) => self.insert_name(entry, None, Authority::Caller(from)),
            Command::Unregister(name) => self.remove_name(&name),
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
                None => {
                    let unanswered = &mut self.calls.unanswered;
                    unanswered.extend(multi_call.acquiring.clone().map(|(from, lock)| (node.clone(), from, lock)));
                    if unanswered.len() > MAX_WAITING {
                        unanswered.pop_front();
                    }
                }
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
            let nodes = match multi_call.owner {
                // A lock peer that has connected during the attempt has the lock too.
                Owner::Claim(_) => self.with_lock_peers(&multi_call.granted),
                _ => multi_call.granted,
            };
            // Calls on a connection stay in order, so this release arrives before any retry.
            self.call_all(Owner::Detached, from, &nodes, &Command::Release(lock.clone()));
        }
        if multi_call.owner != Owner::Detached {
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

    /// Releases the locks that `node` may have granted after its previous connection closed.
    ///
    /// A paused BEAM node reads the request when it resumes. Monitoring the holder then opens a new connection, so the
    /// loss of the old one does not release the lock.
    pub(super) fn release_unanswered(&mut self, node: &NodeName) {
        let (stale, others) = self.calls.unanswered.drain(..).partition(|(target, ..)| target == node);
        self.calls.unanswered = others;
        for (node, from, lock) in stale {
            self.call_all(Owner::Detached, &from, &[node], &Command::Release(lock));
        }
    }

    pub(super) fn step_done(&mut self, owner: Owner, granted: bool) {
        match owner {
            Owner::Locker => self.locker_step(granted),
            Owner::Registrar => self.registrar_step(granted),
            Owner::Claim(request) => self.claim_step(request, granted),
            Owner::Detached => {}
        }
    }
}
