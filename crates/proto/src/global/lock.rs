//! The lock table. A lock is either free or held by processes that share a requester.
//!
//! Locks are advisory. `global` itself uses the lock on the resource `global`.

use std::collections::HashMap;

use beamline_term::{Atom, Pid, Term};

use super::effect::LockId;

#[derive(Debug)]
struct Lock {
    requester: Term,
    holders: Vec<Pid>,
}

#[derive(Debug, Default)]
pub(super) struct Locks {
    table: HashMap<Term, Lock>,
    by_pid: HashMap<Pid, Vec<Term>>,
    by_node: HashMap<Atom, usize>,
}

/// The result of [`Locks::set`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum LockResult {
    /// The process acquired the lock.
    Set,
    AlreadyHeld,
    /// Another requester holds the lock.
    Rejected,
}

impl Locks {
    /// Returns true if the requester could acquire the lock now.
    pub(super) fn can_set(&self, lock: &LockId) -> bool {
        self.table.get(&lock.resource).is_none_or(|held| held.requester == lock.requester)
    }

    pub(super) fn set(&mut self, lock: &LockId, pid: &Pid) -> LockResult {
        if !self.can_set(lock) {
            return LockResult::Rejected;
        }
        let fresh = || Lock { requester: lock.requester.clone(), holders: Vec::new() };
        let held = self.table.entry(lock.resource.clone()).or_insert_with(fresh);
        if held.holders.contains(pid) {
            return LockResult::AlreadyHeld;
        }
        held.holders.push(pid.clone());
        self.by_pid.entry(pid.clone()).or_default().push(lock.resource.clone());
        *self.by_node.entry(pid.node().clone()).or_default() += 1;
        LockResult::Set
    }

    /// Releases a lock. Returns true if the process held it.
    pub(super) fn release(&mut self, lock: &LockId, pid: &Pid) -> bool {
        let Some(held) = self.table.get_mut(&lock.resource) else { return false };
        if held.requester != lock.requester || !held.holders.contains(pid) {
            return false;
        }
        held.holders.retain(|holder| holder != pid);
        if held.holders.is_empty() {
            self.table.remove(&lock.resource);
        }
        if let Some(count) = self.by_node.get_mut(pid.node()) {
            *count -= 1;
            if *count == 0 {
                self.by_node.remove(pid.node());
            }
        }
        if let Some(resources) = self.by_pid.get_mut(pid) {
            resources.retain(|resource| *resource != lock.resource);
            if resources.is_empty() {
                self.by_pid.remove(pid);
            }
        }
        true
    }

    /// Returns the locks that a process holds.
    pub(super) fn held_by(&self, pid: &Pid) -> Vec<LockId> {
        let lock = |resource: &Term| {
            let held = self.table.get(resource)?;
            Some(LockId { resource: resource.clone(), requester: held.requester.clone() })
        };
        self.by_pid.get(pid).into_iter().flatten().filter_map(lock).collect()
    }

    pub(super) fn is_set(&self, resource: &Term) -> bool {
        self.table.contains_key(resource)
    }

    pub(super) fn requester(&self, resource: &Term) -> Option<&Term> {
        self.table.get(resource).map(|lock| &lock.requester)
    }

    pub(super) fn is_holder(&self, resource: &Term, pid: &Pid) -> bool {
        self.table.get(resource).is_some_and(|lock| lock.holders.contains(pid))
    }

    pub(super) fn pids_on<'a>(&'a self, node: &'a Atom) -> impl Iterator<Item = &'a Pid> {
        self.by_pid.keys().filter(move |pid| pid.node() == node)
    }

    /// Returns the number of locks held by processes on `node`.
    pub(super) fn count_on(&self, node: &Atom) -> usize {
        self.by_node.get(node).copied().unwrap_or(0)
    }

    /// Returns each locked resource with its requester and holders.
    pub(super) fn iter(&self) -> impl Iterator<Item = (&Term, &Term, &[Pid])> {
        self.table.iter().map(|(resource, lock)| (resource, &lock.requester, lock.holders.as_slice()))
    }
}
