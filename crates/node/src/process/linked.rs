//! The connection that a link or monitor was created on.

use std::sync::Arc;

use crate::connection::{Connection, Dependents};

/// The connection that a link or monitor belongs to. It is compared by identity, not by peer name.
#[derive(Clone, Debug)]
pub(crate) struct ConnectionRef(pub(crate) Arc<Connection>);

impl PartialEq for ConnectionRef {
    fn eq(&self, other: &ConnectionRef) -> bool {
        Arc::ptr_eq(&self.0, &other.0)
    }
}

impl ConnectionRef {
    pub(super) fn linked_processes(&self) -> &Dependents {
        &self.0.dependents
    }
}
