//! Tracks which processes have links or monitors over a connection, so that only they are visited when it closes.

use std::collections::HashSet;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use crate::connection::Connection;
use crate::ids::BuildNumberHasher;

/// The numbers of the processes that have links or monitors over one connection.
#[derive(Debug)]
pub(crate) struct LinkedProcesses(Mutex<Option<HashSet<u64, BuildNumberHasher>>>);

impl Default for LinkedProcesses {
    fn default() -> LinkedProcesses {
        LinkedProcesses(Mutex::new(Some(HashSet::default())))
    }
}

impl LinkedProcesses {
    fn lock(&self) -> MutexGuard<'_, Option<HashSet<u64, BuildNumberHasher>>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Adds a process. Returns `false` if the connection is closed.
    pub(super) fn join(&self, number: u64) -> bool {
        match &mut *self.lock() {
            Some(members) => {
                members.insert(number);
                true
            }
            None => false,
        }
    }

    pub(super) fn leave(&self, number: u64) {
        if let Some(members) = &mut *self.lock() {
            members.remove(&number);
        }
    }

    /// Marks the connection as closed and returns the processes to notify. Later calls return an empty set.
    pub(crate) fn close(&self) -> HashSet<u64, BuildNumberHasher> {
        self.lock().take().unwrap_or_default()
    }

    pub(super) fn members(&self) -> Vec<u64> {
        self.lock().iter().flatten().copied().collect()
    }
}

/// The connection that a link or monitor belongs to. It is compared by identity, not by peer name.
#[derive(Clone, Debug)]
pub(crate) struct ConnectionRef(pub(crate) Arc<Connection>);

impl PartialEq for ConnectionRef {
    fn eq(&self, other: &ConnectionRef) -> bool {
        Arc::ptr_eq(&self.0, &other.0)
    }
}

impl ConnectionRef {
    pub(super) fn linked_processes(&self) -> &LinkedProcesses {
        &self.0.linked_processes
    }
}
