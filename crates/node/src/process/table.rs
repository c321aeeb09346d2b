//! The table of local processes, indexed by number, registered name and alias.

use std::sync::Arc;

use beamline_term::{Atom, Pid};

use super::ProcessState;
use crate::context::ids::{BuildNumberHasher, pid_number};

#[derive(Default)]
pub(crate) struct ProcessTable {
    processes: papaya::HashMap<u64, Arc<ProcessState>, BuildNumberHasher>,
    names: papaya::HashMap<Atom, Arc<ProcessState>, foldhash::fast::RandomState>,
    /// Keyed by the number of the reference.
    aliases: papaya::HashMap<u64, Arc<ProcessState>, BuildNumberHasher>,
}

/// The error returned when a local name cannot be registered. No registration is changed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum LocalRegisterError {
    /// Another process has the name.
    #[error("the name {name} is taken by {pid:?}; choose another name or stop that process")]
    Taken {
        /// The name.
        name: Atom,
        /// The process that has the name.
        pid: Pid,
    },
    /// The process already has a name, and can only have one.
    #[error("{pid:?} is already registered as {name}; unregister that name first")]
    HasName {
        /// The current name.
        name: Atom,
        /// The process.
        pid: Pid,
    },
    /// The process has exited or is not local.
    #[error("{pid:?} is not a live process on this node")]
    NoProcess {
        /// The process.
        pid: Pid,
    },
    /// The name is not a valid atom.
    #[error("invalid process name {text:?}")]
    NoAtom {
        /// The invalid name.
        text: String,
        /// The reason why it is invalid.
        source: beamline_term::AtomError,
    },
}

impl ProcessTable {
    pub(super) fn insert(&self, number: u64, process: Arc<ProcessState>) {
        self.processes.pin().insert(number, process);
    }

    pub(super) fn remove(&self, number: u64) {
        self.processes.pin().remove(&number);
    }

    pub(super) fn get(&self, number: u64) -> Option<Arc<ProcessState>> {
        self.processes.pin().get(&number).cloned()
    }

    /// Runs `work` on the process whose pid has these numbers. This is cheaper than [`ProcessTable::get`].
    #[inline]
    pub(crate) fn with<T>(&self, id: u32, serial: u32, work: impl FnOnce(&ProcessState) -> Option<T>) -> Option<T> {
        work(self.processes.pin().get(&pid_number(id, serial))?)
    }

    pub(crate) fn count(&self) -> usize {
        self.processes.len()
    }

    /// Returns all processes, oldest first.
    pub(crate) fn in_order(&self) -> Vec<Arc<ProcessState>> {
        let mut processes = self.all();
        processes.sort_unstable_by_key(|process| process.number);
        processes
    }

    /// Returns the memory that the node tracks for all processes, in bytes.
    pub(crate) fn memory(&self) -> usize {
        self.processes.pin().values().map(|process| process.memory()).sum()
    }

    /// Sums `number` over all processes without copying the table. Returns `None` as soon as `number` does.
    pub(crate) fn try_sum(&self, number: impl Fn(&ProcessState) -> Option<u64>) -> Option<u64> {
        self.processes.pin().values().map(|process| number(process)).sum()
    }

    pub(crate) fn all(&self) -> Vec<Arc<ProcessState>> {
        self.processes.pin().values().cloned().collect()
    }

    /// Registers a name, unless it is taken or the process already has one.
    pub(super) fn register(&self, name: &Atom, process: &Arc<ProcessState>) -> Result<(), LocalRegisterError> {
        let names = self.names.pin();
        while let Err(taken) = names.try_insert(name.clone(), Arc::clone(process)) {
            let holder = taken.current;
            if holder.is_alive() {
                return Err(LocalRegisterError::Taken { name: name.clone(), pid: holder.pid.clone() });
            }
            // The holder has exited but has not been cleaned up yet.
            self.unregister_from(name, holder);
        }
        let named = process.set_name(name);
        if named.is_err() {
            // The name may belong to another process by now.
            self.unregister_from(name, process);
        }
        named
    }

    /// Removes a name. Returns `false` if it was not registered.
    pub(super) fn unregister(&self, name: &Atom) -> bool {
        match self.names.pin().remove(name) {
            Some(process) => {
                process.clear_name();
                true
            }
            None => false,
        }
    }

    /// Removes a name only if it still belongs to this process.
    pub(super) fn unregister_from(&self, name: &Atom, process: &Arc<ProcessState>) {
        // It is fine if the name was removed or has a new owner.
        let _ = self.names.pin().remove_if(name, |_, holder| Arc::ptr_eq(holder, process));
    }

    /// Returns the pid registered under a name, if that process is alive.
    pub(crate) fn whereis(&self, name: &Atom) -> Option<Pid> {
        self.named(name).filter(|process| process.is_alive()).map(|process| process.pid.clone())
    }

    /// Returns the process registered under a name, even if it has just exited.
    pub(crate) fn named(&self, name: &Atom) -> Option<Arc<ProcessState>> {
        self.names.pin().get(name).cloned()
    }

    pub(crate) fn names(&self) -> Vec<Atom> {
        self.names.pin().keys().cloned().collect()
    }

    pub(super) fn add_alias(&self, number: u64, process: &Arc<ProcessState>) {
        self.aliases.pin().insert(number, Arc::clone(process));
    }

    pub(super) fn remove_alias(&self, number: u64) {
        self.aliases.pin().remove(&number);
    }

    pub(super) fn by_alias(&self, number: u64) -> Option<Arc<ProcessState>> {
        self.aliases.pin().get(&number).cloned()
    }
}
