//! Cluster-wide locks, compatible with OTP's `global:set_lock` and `global:trans`.

use std::sync::Arc;

use beamline_proto::NodeName;
use beamline_proto::global::{Completion, LockId};
use beamline_term::Term;
use tokio::sync::oneshot;

use super::{Global, Input, NameRegistry, Request};
use crate::connection::NodeSet;

/// A lock that is held on this node and on all visible nodes that were connected when it was requested. Dropping it
/// releases the lock.
///
/// A [rust-only](crate::Visibility::RustOnly) node also holds it on the visible members of its cluster, even on those
/// that connect later. So it excludes `:global.trans` in Elixir.
///
/// The lock is advisory: it only excludes other requests for the same resource, from any node. If this node stops or is
/// disconnected, the other nodes release it.
#[must_use = "the lock is released when this is dropped"]
pub struct Lock {
    registry: Arc<NameRegistry>,
    lock: LockId,
    nodes: Vec<NodeName>,
    is_held: bool,
}

impl std::fmt::Debug for Lock {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Lock")
            .field("resource", &self.lock.resource)
            .field("nodes", &self.nodes)
            .finish_non_exhaustive()
    }
}

/// The error returned when a lock cannot be requested.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum LockError {
    /// Too many requests are pending.
    #[error("cannot lock {resource}: too many requests are pending; try again later")]
    Busy {
        /// The resource to lock.
        resource: Term,
    },
    /// The node has stopped, so retrying will not help.
    #[error("cannot lock {resource}: this node has stopped")]
    Stopped {
        /// The resource to lock.
        resource: Term,
    },
}

impl Lock {
    /// Returns the locked resource.
    pub fn resource(&self) -> &Term {
        &self.lock.resource
    }

    /// Returns the nodes on which the lock was requested, including this one.
    pub fn nodes(&self) -> &[NodeName] {
        &self.nodes
    }

    /// Releases the lock and waits until all nodes have been notified.
    pub async fn release(mut self) {
        self.is_held = false;
        let _ = self.request_release().await;
    }

    pub(super) fn id(&self) -> &LockId {
        &self.lock
    }

    fn request_release(&self) -> oneshot::Receiver<Completion> {
        let (sender, done) = oneshot::channel();
        let request = Request::DelLock { lock: self.lock.clone(), nodes: self.nodes.clone() };
        self.registry.notify(Input::Request(request, sender));
        done
    }
}

impl Drop for Lock {
    fn drop(&mut self) {
        if self.is_held {
            drop(self.request_release());
        }
    }
}

impl Global {
    /// Locks a resource across the cluster, waiting until it is free. Each call is a separate requester, so tasks on
    /// the same node also exclude each other.
    ///
    /// ```no_run
    /// # async fn example(node: beamline::node::Node) -> Result<(), beamline::node::LockError> {
    /// let lock = node.global().lock("migration").await?;
    /// // No other Rust task or Erlang process in the cluster holds this lock now.
    /// lock.release().await;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// Fails if too many requests are pending or the node has stopped.
    pub async fn lock(&self, resource: impl Into<Term>) -> Result<Lock, LockError> {
        let resource = resource.into();
        let busy = LockError::Busy { resource: resource.clone() };
        self.acquire(resource, None).await?.ok_or(busy)
    }

    /// Like [`lock`](Global::lock), but returns `None` if the resource is still locked after `retries` retries. The
    /// delay between attempts follows OTP: up to 1/4 s at first, growing to 8 s.
    ///
    /// # Errors
    /// Fails like [`lock`](Global::lock).
    pub async fn try_lock(&self, resource: impl Into<Term>, retries: u32) -> Result<Option<Lock>, LockError> {
        self.acquire(resource.into(), Some(retries)).await
    }

    /// Runs a future while holding the lock on a resource, like `global:trans`.
    ///
    /// # Errors
    /// Fails like [`lock`](Global::lock), without starting `work`.
    pub async fn trans<T>(&self, resource: impl Into<Term>, work: impl Future<Output = T>) -> Result<T, LockError> {
        let lock = self.lock(resource).await?;
        let value = work.await;
        lock.release().await;
        Ok(value)
    }

    async fn acquire(&self, resource: Term, retries: Option<u32>) -> Result<Option<Lock>, LockError> {
        let mut nodes = self.registry.connections().nodes(NodeSet::Visible);
        nodes.extend(self.registry.connections().visible_members());
        nodes.push(self.registry.context().name().clone());
        self.acquire_on(nodes, resource, retries).await
    }

    pub(super) async fn acquire_on(
        &self,
        nodes: Vec<NodeName>,
        resource: Term,
        retries: Option<u32>,
    ) -> Result<Option<Lock>, LockError> {
        let requester = Term::Reference(self.registry.context().ids().reference().0);
        let lock = LockId { resource: resource.clone(), requester };
        // Create the guard first, so that the lock is released if this future is dropped.
        let mut held =
            Lock { registry: Arc::clone(&self.registry), lock: lock.clone(), nodes: nodes.clone(), is_held: true };
        match self.request(Request::SetLock { lock, nodes, retries }).await {
            Some(Completion::Locked) => Ok(Some(held)),
            Some(Completion::NotLocked) => {
                held.is_held = false;
                Ok(None)
            }
            other => {
                held.is_held = false;
                Err(if other.is_none() { LockError::Stopped { resource } } else { LockError::Busy { resource } })
            }
        }
    }
}
