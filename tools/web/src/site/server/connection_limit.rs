//! Limits the number of HTTP connections. At the limit, unauthenticated connections are evicted first.

use std::collections::BTreeMap;
use std::future::Future;
use std::sync::Arc;
use std::time::Duration;

use tokio::task::{AbortHandle, JoinSet};

use super::ConnectionInfo;

pub(super) struct ConnectionLimiter {
    limit: usize,
    next_id: u64,
    tasks: JoinSet<u64>,
    /// The open connections, oldest first.
    connections: BTreeMap<u64, (Arc<ConnectionInfo>, AbortHandle)>,
}

impl ConnectionLimiter {
    pub(super) fn new(limit: usize) -> Self {
        Self { limit, next_id: 0, tasks: JoinSet::new(), connections: BTreeMap::new() }
    }

    /// Adds a connection. At the limit, closes the oldest unauthenticated one, or drops the new one if all are
    /// authenticated.
    pub(super) fn admit(&mut self, info: Arc<ConnectionInfo>, connection: impl Future<Output = ()> + Send + 'static) {
        if self.connections.len() >= self.limit {
            let anonymous = self.connections.iter().find(|(_, (info, _))| info.is_anonymous()).map(|(id, _)| *id);
            let Some((_, task)) = anonymous.and_then(|id| self.connections.remove(&id)) else { return };
            task.abort();
        }
        let id = self.next_id;
        self.next_id += 1;
        let task = self.tasks.spawn(async move {
            connection.await;
            id
        });
        self.connections.insert(id, (info, task));
    }

    /// Waits for a connection to close, and removes it.
    pub(super) async fn reap(&mut self) {
        match self.tasks.join_next().await {
            // Evicted connections have already been removed.
            Some(Err(_)) => {}
            Some(Ok(id)) => {
                self.connections.remove(&id);
            }
            None => std::future::pending().await,
        }
    }

    /// Waits up to `grace` for the connections to finish, then aborts the rest.
    pub(super) async fn shutdown(mut self, grace: Duration) {
        let all = async { while self.tasks.join_next().await.is_some() {} };
        let _ = tokio::time::timeout(grace, all).await;
        self.tasks.shutdown().await;
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::AtomicBool;

    use tokio::sync::oneshot;

    use super::*;

    fn info() -> Arc<ConnectionInfo> {
        let address = ([127, 0, 0, 1], 1).into();
        Arc::new(ConnectionInfo { local: address, peer: address, authenticated: AtomicBool::new(false) })
    }

    /// Returns a connection that never finishes, and a receiver that fails when the connection is dropped.
    fn pending_connection() -> (impl Future<Output = ()> + Send + 'static, oneshot::Receiver<()>) {
        let (held, ended) = oneshot::channel::<()>();
        let connection = async move {
            let _held = held;
            std::future::pending::<()>().await;
        };
        (connection, ended)
    }

    #[tokio::test]
    async fn evicts_unauthenticated_connections_first() {
        let mut limiter = ConnectionLimiter::new(2);
        let (authenticated, anonymous) = (info(), info());
        authenticated.mark_authenticated();
        let (first, mut first_ended) = pending_connection();
        let (second, second_ended) = pending_connection();
        let (third, mut third_ended) = pending_connection();
        limiter.admit(authenticated, first);
        limiter.admit(Arc::clone(&anonymous), second);
        limiter.admit(info(), third);
        second_ended.await.unwrap_err();
        assert!(first_ended.try_recv() == Err(oneshot::error::TryRecvError::Empty));
        assert!(third_ended.try_recv() == Err(oneshot::error::TryRecvError::Empty));
        limiter.shutdown(Duration::ZERO).await;
        first_ended.await.unwrap_err();
        third_ended.await.unwrap_err();
    }

    #[tokio::test]
    async fn rejects_new_connection_when_all_are_authenticated() {
        let mut limiter = ConnectionLimiter::new(1);
        let authenticated = info();
        authenticated.mark_authenticated();
        let (first, mut first_ended) = pending_connection();
        let (second, second_ended) = pending_connection();
        limiter.admit(authenticated, first);
        limiter.admit(info(), second);
        second_ended.await.unwrap_err();
        assert!(first_ended.try_recv() == Err(oneshot::error::TryRecvError::Empty));
    }

    #[tokio::test]
    async fn closed_connection_frees_its_slot() {
        let mut limiter = ConnectionLimiter::new(1);
        limiter.admit(info(), async {});
        limiter.reap().await;
        assert!(limiter.connections.is_empty());
    }
}
