//! The table of local processes, indexed by number, registered name and alias.

use std::sync::Arc;

use beamline_term::{Atom, Pid};

use super::Cell;
use crate::reference::ByNumber;

#[derive(Default)]
pub(crate) struct Table {
    cells: papaya::HashMap<u64, Arc<Cell>, ByNumber>,
    names: papaya::HashMap<Atom, Arc<Cell>, foldhash::fast::RandomState>,
    /// Keyed by the number of the reference.
    aliases: papaya::HashMap<u64, Arc<Cell>, ByNumber>,
}

/// The error returned when a local name cannot be registered. No registration is changed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum NameTaken {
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

impl Table {
    pub(crate) fn insert(&self, number: u64, cell: Arc<Cell>) {
        self.cells.pin().insert(number, cell);
    }

    pub(crate) fn remove(&self, number: u64) {
        self.cells.pin().remove(&number);
    }

    pub(crate) fn get(&self, number: u64) -> Option<Arc<Cell>> {
        self.cells.pin().get(&number).cloned()
    }

    pub(crate) fn count(&self) -> usize {
        self.cells.len()
    }

    /// Returns all processes, oldest first.
    pub(crate) fn in_order(&self) -> Vec<Arc<Cell>> {
        let mut cells = self.all();
        cells.sort_unstable_by_key(|cell| cell.number);
        cells
    }

    /// Returns the memory that the node tracks for all processes, in bytes.
    pub(crate) fn memory(&self) -> usize {
        self.cells.pin().values().map(|cell| cell.memory()).sum()
    }

    pub(crate) fn all(&self) -> Vec<Arc<Cell>> {
        self.cells.pin().values().cloned().collect()
    }

    /// Registers a name, unless it is taken or the process already has one.
    pub(crate) fn register(&self, name: &Atom, cell: &Arc<Cell>) -> Result<(), NameTaken> {
        let names = self.names.pin();
        while let Err(taken) = names.try_insert(name.clone(), Arc::clone(cell)) {
            let holder = taken.current;
            if holder.is_alive() {
                return Err(NameTaken::Taken { name: name.clone(), pid: holder.pid.clone() });
            }
            // The holder has exited but has not been cleaned up yet.
            self.unregister_from(name, holder);
        }
        let named = cell.set_name(name);
        if named.is_err() {
            // The name may belong to another process by now.
            self.unregister_from(name, cell);
        }
        named
    }

    /// Removes a name. Returns `false` if it was not registered.
    pub(crate) fn unregister(&self, name: &Atom) -> bool {
        match self.names.pin().remove(name) {
            Some(cell) => {
                cell.clear_name();
                true
            }
            None => false,
        }
    }

    /// Removes a name only if it still belongs to this process.
    pub(crate) fn unregister_from(&self, name: &Atom, cell: &Arc<Cell>) {
        // It is fine if the name was removed or has a new owner.
        let _ = self.names.pin().remove_if(name, |_, holder| Arc::ptr_eq(holder, cell));
    }

    /// Returns the pid registered under a name, if that process is alive.
    pub(crate) fn whereis(&self, name: &Atom) -> Option<Pid> {
        self.named(name).filter(|cell| cell.is_alive()).map(|cell| cell.pid.clone())
    }

    /// Returns the process registered under a name, even if it has just exited.
    pub(crate) fn named(&self, name: &Atom) -> Option<Arc<Cell>> {
        self.names.pin().get(name).cloned()
    }

    pub(crate) fn names(&self) -> Vec<Atom> {
        self.names.pin().keys().cloned().collect()
    }

    pub(crate) fn add_alias(&self, number: u64, cell: &Arc<Cell>) {
        self.aliases.pin().insert(number, Arc::clone(cell));
    }

    pub(crate) fn remove_alias(&self, number: u64) {
        self.aliases.pin().remove(&number);
    }

    pub(crate) fn by_alias(&self, number: u64) -> Option<Arc<Cell>> {
        self.aliases.pin().get(&number).cloned()
    }
}
