//! The names and locks of one node. Each is tied to a monitor, which connects to the owner's node if necessary.

use std::collections::{BTreeMap, BTreeSet};
use std::future::ready;

use beamline_node::{Module, Process, Raise};
use beamline_term::{Atom, Pid, Reference, Term};

use super::Peer;
use super::names::Entry;

/// A resource and its requester. Processes that use the same requester share the lock.
pub(super) struct LockId {
    pub(super) resource: Term,
    pub(super) requester: Term,
}

impl LockId {
    /// Returns an id for the lock that protects the name table.
    pub(super) fn global(requester: impl Into<Term>) -> LockId {
        LockId { resource: Term::atom("global"), requester: requester.into() }
    }

    pub(super) fn parse(term: &Term) -> Option<LockId> {
        let [resource, requester] = term.as_tuple()? else { return None };
        Some(LockId { resource: resource.clone(), requester: requester.clone() })
    }

    pub(super) fn to_term(&self) -> Term {
        Term::tuple([self.resource.clone(), self.requester.clone()])
    }
}

pub(super) struct Lock {
    pub(super) requester: Term,
    pub(super) holders: BTreeMap<Pid, Reference>,
}

#[derive(Default)]
pub(super) struct Tables {
    pub(super) known: BTreeSet<Atom>,
    names: BTreeMap<Term, (Entry, Reference)>,
    locks: BTreeMap<Term, Lock>,
    /// Whether the last holder of the `global` lock went down instead of releasing it.
    lock_was_lost: bool,
}

impl Tables {
    pub(super) fn entries(&self) -> impl Iterator<Item = &Entry> {
        self.names.values().map(|(entry, _)| entry)
    }

    pub(super) fn entry(&self, name: &Term) -> Option<&Entry> {
        self.names.get(name).map(|(entry, _)| entry)
    }

    /// Replaces a name. If the writer has lost the `global` lock, the name is deleted instead.
    pub(super) fn insert(&mut self, me: &Process, entry: Entry, writer_holds: impl Fn(&Lock) -> bool) {
        let name = entry.name.clone();
        self.remove(me, &name);
        let monitor = me.monitor(&entry.pid);
        self.names.insert(name.clone(), (entry, monitor));
        if !self.global_lock().map_or(!self.lock_was_lost, writer_holds) {
            self.remove(me, &name);
        }
    }

    pub(super) fn remove(&mut self, me: &Process, name: &Term) {
        if let Some((_, monitor)) = self.names.remove(name) {
            me.demonitor(&monitor);
        }
    }

    pub(super) fn global_lock(&self) -> Option<&Lock> {
        self.locks.get(&Term::atom("global"))
    }

    pub(super) fn is_available(&self, id: &LockId) -> bool {
        self.locks.get(&id.resource).is_none_or(|lock| lock.requester == id.requester)
    }

    pub(super) fn lock(&mut self, me: &Process, id: LockId, pid: &Pid) -> bool {
        let is_available = self.is_available(&id);
        if is_available {
            let new = Lock { requester: id.requester, holders: BTreeMap::new() };
            self.locks.entry(id.resource).or_insert(new).holders.entry(pid.clone()).or_insert_with(|| me.monitor(pid));
        }
        is_available
    }

    pub(super) fn unlock(&mut self, me: &Process, id: &LockId, pid: &Pid) {
        if let Some(lock) = self.locks.get_mut(&id.resource).filter(|lock| lock.requester == id.requester)
            && let Some(monitor) = lock.holders.remove(pid)
        {
            me.demonitor(&monitor);
            if lock.holders.is_empty() {
                self.locks.remove(&id.resource);
                self.lock_was_lost &= !id.resource.is_atom("global");
            }
        }
    }

    /// Drops the names and locks of the owners that count as down.
    pub(super) fn purge(&mut self, me: &Process, is_down: impl Fn(&Pid, &Reference) -> bool) {
        let keep = |pid: &Pid, monitor: &Reference| is_down(pid, monitor).then(|| me.demonitor(monitor)).is_none();
        self.names.retain(|_, (entry, monitor)| keep(&entry.pid, monitor));
        self.locks.retain(|resource, lock| {
            lock.holders.retain(|pid, monitor| keep(pid, monitor));
            self.lock_was_lost |= lock.holders.is_empty() && resource.is_atom("global");
            !lock.holders.is_empty()
        });
    }
}

/// Builds the two `ets` functions that Beamline's audit uses to read the tables of a BEAM node.
pub(super) fn ets_module(peer: &Peer) -> Module {
    let (names, locks) = (peer.clone(), peer.clone());
    Module::new("ets")
        .function("tab2list", move |table: Atom| {
            let row = |(entry, monitor): (Entry, Reference)| (entry.name, entry.pid, entry.method, monitor).into();
            let rows = Term::list(names.tables().names.values().cloned().map(row));
            ready((table == "global_names").then_some(rows).ok_or_else(|| Raise::error(Term::atom("badarg"))))
        })
        .function("lookup", move |table: Atom, resource: Term| {
            let rows = Term::list(locks.tables().locks.get(&resource).map(|lock| {
                let holders = Term::list(lock.holders.clone().into_iter().map(Term::from));
                Term::tuple([resource, lock.requester.clone(), holders])
            }));
            ready((table == "global_locks").then_some(rows).ok_or_else(|| Raise::error(Term::atom("badarg"))))
        })
}
