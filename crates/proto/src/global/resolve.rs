//! Resolves name conflicts during a session, following `exchange_names` and `resolve_it` in OTP's `global`.
//!
//! The node whose name sorts first decides. It runs the name's method on the node of the process in its table, and
//! sends the result to the peer. The driver kills or notifies the loser.

use beamline_term::{Pid, Term};

use super::Global;
use super::effect::{CallFailure, CallId, Effect, Method};
use super::message::{Entry, Op};
use crate::NodeName;

/// The outcome of a name conflict: the new owner, and what happens to the processes.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct Resolution {
    /// The process that keeps the name, or `None` if the name is unregistered.
    pub winner: Option<Pid>,
    /// The process to kill.
    pub kill: Option<Pid>,
    /// The processes to notify, with the message for each.
    pub notify: Vec<(Pid, Term)>,
}

impl Resolution {
    /// Returns the outcome in the format of `global:resolve_it/4`.
    pub fn to_term(&self) -> Term {
        self.winner.clone().map_or(Term::atom("none"), Term::Pid)
    }
}

/// Resolves a conflict between two processes with the same name, like `global:resolve_it(Method, Name, First, Second)`.
/// Returns `None` for a custom method.
pub fn resolve(method: &Method, name: &Term, first: &Pid, second: &Pid) -> Option<Resolution> {
    let (least, greatest) = if first.node() < second.node() { (first, second) } else { (second, first) };
    let conflict = beamline_term::atom("global_name_conflict");
    Some(match method {
        Method::RandomExit => {
            Resolution { winner: Some(least.clone()), kill: Some(greatest.clone()), notify: Vec::new() }
        }
        Method::RandomNotify => {
            let notification = (greatest.clone(), (conflict, name.clone()).into());
            Resolution { winner: Some(least.clone()), kill: None, notify: vec![notification] }
        }
        Method::NotifyAll => {
            let notification =
                |to: &Pid, other: &Pid| (to.clone(), (conflict.clone(), name.clone(), other.clone()).into());
            Resolution {
                winner: None,
                kill: None,
                notify: vec![notification(first, second), notification(second, first)],
            }
        }
        Method::Custom(_) => return None,
    })
}

/// Describes a conflict for the log. This is only public for `beamline-node`.
#[doc(hidden)]
pub fn describe_conflict(method: &Term, name: &Term, first: &Pid, second: &Pid) -> String {
    let holder = |pid: &Pid| format!("{pid} on {}", pid.node().as_str());
    format!("global: name conflict: {name} is held by {} and {}; {method} decides", holder(first), holder(second))
}

/// The state of comparing a peer's names with ours.
#[derive(Debug)]
pub(super) struct Resolver {
    rest: std::vec::IntoIter<Entry>,
    /// The changes to our table.
    pub(super) local_ops: Vec<Op>,
    /// The changes to the peer's table.
    pub(super) peer_ops: Vec<Op>,
    pending: Option<(CallId, Entry, Entry)>,
}

impl Resolver {
    pub(super) fn new(names: Vec<Entry>) -> Resolver {
        Resolver { rest: names.into_iter(), local_ops: Vec::new(), peer_ops: Vec::new(), pending: None }
    }

    pub(super) fn is_waiting_for(&self, id: CallId) -> bool {
        self.pending.as_ref().is_some_and(|(pending, ..)| *pending == id)
    }

    pub(super) fn is_waiting(&self) -> bool {
        self.pending.is_some()
    }

    /// Applies the method's result: the winning pid, or any other term to unregister the name. If the method could not
    /// be run, the peer's process keeps the name.
    pub(super) fn apply_result(&mut self, result: &Result<Term, CallFailure>) {
        let Some((_, theirs, ours)) = self.pending.take() else { return };
        match result {
            Ok(Term::Pid(pid)) if *pid == theirs.pid => self.local_ops.push(Op::Insert(theirs)),
            Ok(Term::Pid(pid)) if *pid == ours.pid => self.peer_ops.push(Op::Insert(ours)),
            Ok(_) => {
                self.local_ops.push(Op::Delete(theirs.name.clone()));
                self.peer_ops.push(Op::Delete(theirs.name));
            }
            Err(_) => self.local_ops.push(Op::Insert(theirs)),
        }
    }
}

impl Global {
    /// Handles the outcome of an [`Effect::Rpc`].
    pub fn rpc_reply(&mut self, id: CallId, outcome: Result<Term, CallFailure>, now: std::time::Duration) {
        self.now = now;
        self.finish_rpc(id, &outcome);
        self.run_pending();
    }

    /// Fails the pending RPCs to a node that is down.
    pub(super) fn fail_rpcs(&mut self, node: &NodeName) {
        let pending = |session: &super::Session| Some(session.resolver.as_ref()?.pending.as_ref()?.clone());
        let lost = self.sessions.values().filter_map(pending).filter(|(_, _, ours)| ours.pid.node() == node.as_atom());
        for (id, ..) in lost.collect::<Vec<_>>() {
            self.finish_rpc(id, &Err(CallFailure::NodeDown));
        }
    }

    fn finish_rpc(&mut self, id: CallId, outcome: &Result<Term, CallFailure>) {
        let is_waiting = |session: &super::Session| session.resolver.as_ref().is_some_and(|r| r.is_waiting_for(id));
        let found = self.sessions.iter().find(|(_, session)| is_waiting(session)).map(|(node, _)| node.clone());
        if let Some(node) = found {
            if let Some(resolver) = self.sessions.get_mut(&node).and_then(|session| session.resolver.as_mut()) {
                resolver.apply_result(outcome);
            }
            self.compare_names(&node);
        }
    }

    /// Compares names until all are done or a conflict needs an RPC.
    pub(super) fn compare_names(&mut self, peer: &NodeName) {
        // Take the resolver out of the session so that `self` can be borrowed while it runs.
        let Some(mut resolver) = self.sessions.get_mut(peer).and_then(|session| session.resolver.take()) else {
            return;
        };
        while !resolver.is_waiting() {
            let Some(theirs) = resolver.rest.next() else { break };
            let Some(ours) = self.names.get(&theirs.name) else {
                resolver.local_ops.push(Op::Insert(theirs));
                continue;
            };
            if ours.pid == theirs.pid {
                continue;
            }
            // The node whose name sorts first resolves the conflict, with the method in its own table.
            let is_deciding = self.config.node < *peer;
            let method = if is_deciding { &ours.method } else { &theirs.method };
            self.effects.push_back(Effect::Warn(describe_conflict(method, &theirs.name, &ours.pid, &theirs.pid)));
            if is_deciding {
                let ours = Entry { name: theirs.name.clone(), pid: ours.pid.clone(), method: ours.method.clone() };
                self.run_method(&mut resolver, theirs, ours);
            }
        }
        let is_done = !resolver.is_waiting();
        if let Some(session) = self.sessions.get_mut(peer) {
            session.resolver = Some(resolver);
        }
        if is_done {
            self.names_compared(peer);
        }
    }

    fn run_method(&mut self, resolver: &mut Resolver, theirs: Entry, ours: Entry) {
        let id = CallId(self.fresh_id());
        let Ok(node) = NodeName::from_atom(ours.pid.node()) else { return };
        let name = ours.name.clone();
        let method = ours.method.clone();
        let pids = [Term::Pid(theirs.pid.clone()), Term::Pid(ours.pid.clone())];
        let is_local = node == self.config.node;
        let resolution =
            is_local.then(|| resolve(&Method::from_term(&method), &name, &theirs.pid, &ours.pid)).flatten();
        resolver.pending = Some((id, theirs, ours));
        if let Some(resolution) = resolution {
            self.effects.extend(resolution.kill.iter().cloned().map(Effect::Kill));
            let notify = resolution.notify.iter().cloned();
            self.effects.extend(notify.map(|(pid, message)| Effect::Notify { pid, message }));
            return resolver.apply_result(&Ok(resolution.to_term()));
        }
        let [first, second] = pids;
        let (module, function, arguments) = match method {
            Term::Export(fun) if is_local => (fun.module.into(), fun.function.into(), vec![name, first, second]),
            method => (Term::atom("global"), Term::atom("resolve_it"), vec![method, name, first, second]),
        };
        self.effects.push_back(Effect::Rpc { id, node, module, function, arguments });
    }
}
