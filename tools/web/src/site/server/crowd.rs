//! Limits the number of HTTP connections. At the limit, unauthenticated connections are evicted first.

use std::collections::BTreeMap;
use std::future::Future;
use std::sync::Arc;
use std::time::Duration;

use tokio::task::{AbortHandle, JoinSet};

use super::Arrival;

pub(super) struct Crowd {
    limit: usize,
    next_id: u64,
    tasks: JoinSet<u64>,
    /// The open connections, oldest first.
    connections: BTreeMap<u64, (Arc<Arrival>, AbortHandle)>,
}

impl Crowd {
    pub(super) fn new(limit: usize) -> Self {
        Self { limit, next_id: 0, tasks: JoinSet::new(), connections: BTreeMap::new() }
    }

    /// Adds a connection. At the limit, closes the oldest unauthenticated one, or drops the new one if all are
    /// authenticated.
    pub(super) fn admit(&mut self, arrival: Arc<Arrival>, connection: impl Future<Output = ()> + Send + 'static) {
        if self.connections.len() >= self.limit {
            let anonymous = self.connections.iter().find(|(_, (arrival, _))| arrival.is_stranger()).map(|(id, _)| *id);
            let Some((_, task)) = anonymous.and_then(|id| self.connections.remove(&id)) else { return };
            task.abort();
        }
        let id = self.next_id;
        self.next_id += 1;
        let task = self.tasks.spawn(async move {
            connection.await;
            id
        });
        self.connections.insert(id, (arrival, task));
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

    fn arrival() -> Arc<Arrival> {
        let address = ([127, 0, 0, 1], 1).into();
        Arc::new(Arrival { local: address, peer: address, known: AtomicBool::new(false) })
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
        let mut limiter = Crowd::new(2);
        let (known, anonymous) = (arrival(), arrival());
        known.is_known();
        let (first, mut first_ended) = pending_connection();
        let (second, second_ended) = pending_connection();
        let (third, mut third_ended) = pending_connection();
        limiter.admit(known, first);
        limiter.admit(Arc::clone(&anonymous), second);
        limiter.admit(arrival(), third);
        second_ended.await.unwrap_err();
        assert!(first_ended.try_recv() == Err(oneshot::error::TryRecvError::Empty));
        assert!(third_ended.try_recv() == Err(oneshot::error::TryRecvError::Empty));
        limiter.shutdown(Duration::ZERO).await;
        first_ended.await.unwrap_err();
        third_ended.await.unwrap_err();
    }

    #[tokio::test]
    async fn rejects_new_connection_when_all_are_authenticated() {
        let mut limiter = Crowd::new(1);
        let known = arrival();
        known.is_known();
        let (first, mut first_ended) = pending_connection();
        let (second, second_ended) = pending_connection();
        limiter.admit(known, first);
        limiter.admit(arrival(), second);
        second_ended.await.unwrap_err();
        assert!(first_ended.try_recv() == Err(oneshot::error::TryRecvError::Empty));
    }

    #[tokio::test]
    async fn closed_connection_frees_its_slot() {
        let mut limiter = Crowd::new(1);
        limiter.admit(arrival(), async {});
        limiter.reap().await;
        assert!(limiter.connections.is_empty());
    }
}
