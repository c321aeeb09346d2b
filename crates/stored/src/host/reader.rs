//! The task that sends the waiting queries of all entities in one request.

use std::sync::{Arc, Mutex};

use serde_json::Value;
use tokio::sync::{Notify, oneshot};

use super::Host;
use crate::error::StoreError;
use crate::lock;
use crate::protocol::rows::Query;

type Answer = Result<Value, Arc<StoreError>>;

pub(super) struct Reader {
    /// The most queries in one request.
    max_queries: usize,
    queries: Mutex<Vec<(Query, oneshot::Sender<Answer>)>>,
    has_queries: Notify,
}

impl Reader {
    pub(super) fn new(max_queries: usize) -> Reader {
        Reader { max_queries, queries: Mutex::default(), has_queries: Notify::new() }
    }

    pub(super) async fn ask(&self, query: Query) -> Answer {
        let (answer, answered) = oneshot::channel();
        lock(&self.queries).push((query, answer));
        self.has_queries.notify_one();
        answered.await.map_err(StoreError::unavailable)?
    }
}

pub(super) async fn run(host: Arc<Host>, reader: fn(&Host) -> &Reader) {
    let reader = reader(&host);
    let mut limit = reader.max_queries;
    loop {
        let (queries, answers): (Vec<_>, Vec<_>) = {
            let mut waiting = lock(&reader.queries);
            waiting.retain(|(_, answer)| !answer.is_closed());
            let count = waiting.len().min(limit);
            waiting.drain(..count).unzip()
        };
        if queries.is_empty() {
            reader.has_queries.notified().await;
            continue;
        }
        match host.telemetry.observe(host.store.backend.read(host.kind, &queries).await).map_err(Arc::new) {
            Ok(results) => {
                limit = reader.max_queries.min(2 * limit);
                for (answer, rows) in answers.into_iter().zip(results) {
                    let _ = answer.send(Ok(rows));
                }
            }
            Err(error) => {
                // The rows may have been too large to arrive in time.
                limit = limit.div_ceil(4);
                for answer in answers {
                    let _ = answer.send(Err(Arc::clone(&error)));
                }
            }
        }
    }
}
