//! The task that sends the waiting queries of all entities in one request.

use std::sync::Arc;

use super::Host;
use crate::lock;

const MAX_QUERIES: usize = 256;

pub(super) async fn run(host: Arc<Host>) {
    let mut limit = MAX_QUERIES;
    loop {
        let (queries, answers): (Vec<_>, Vec<_>) = {
            let mut waiting = lock(&host.queries);
            waiting.retain(|(_, answer)| !answer.is_closed());
            let count = waiting.len().min(limit);
            waiting.drain(..count).unzip()
        };
        if queries.is_empty() {
            host.has_queries.notified().await;
            continue;
        }
        match host.telemetry.observe(host.store.backend.read(host.kind, &queries).await).map_err(Arc::new) {
            Ok(results) => {
                limit = MAX_QUERIES.min(2 * limit);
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
