//! Erases an entity's state, events, keys and alarms. It does not load the entity, so an unreadable state can be erased too.

use std::sync::Arc;

use tracing::warn;

use super::{Obstacle, Session};
use crate::protocol::columns::job_sender;
use crate::protocol::queries::{Belongings, ask};
use crate::protocol::rows::{Change, JSON, StateRow};
use crate::protocol::wire::Erasure;

/// Takes as many commits as the rows need. The entity runs nothing else in between.
pub(super) async fn erase(session: &mut Session, is_forced: bool) -> Result<Erasure, Obstacle> {
    if !is_forced && (belongings(session).await?.messages > 0 || has_jobs(session).await?) {
        return Ok(Erasure::MessagesWaiting);
    }
    session.committed().await?;
    let found = session.host.read(ask::State { id: Arc::clone(&session.id) }).await?.pop();
    // The row keeps the numbers of events and messages going, and prevents another import.
    let row = found.unwrap_or_else(|| StateRow::blank(&session.id, session.host.definition.version));
    let row = StateRow { state: None, encoding: JSON.into(), ..row };
    session.write(Change { state: Some(row), erases: true, ..Change::default() });
    loop {
        let Belongings { events, keys, alarms, .. } = belongings(session).await?;
        if [events, keys, alarms] == [0; 3] {
            warn!(kind = session.host.kind, id = ?session.id, is_forced, "an entity's data was erased");
            return Ok(Erasure::Erased);
        }
        session.write(Change { erases: true, ..Change::default() });
    }
}

async fn belongings(session: &Session) -> Result<Belongings, Obstacle> {
    session.committed().await?;
    session.host.read(ask::Belongings { id: Arc::clone(&session.id) }).await?.pop().ok_or(Obstacle::Lost)
}

/// A job counts as a message, since its result will be one.
async fn has_jobs(Session { host, id, .. }: &Session) -> Result<bool, Obstacle> {
    Ok(!host.read(ask::Jobs { sender_kind: job_sender(host.kind, id) }).await?.is_empty())
}
