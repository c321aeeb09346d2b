//! Runs the alarms that were due before a call, with the tasks before them, so that an entity sees time run forward.
//!
//! An entity reads the time of its next alarm when it loads, and lowers it when it sets one. It only asks the store again once
//! that time has passed. An alarm that has failed no longer holds a call up.

use std::collections::BTreeSet;
use std::sync::Arc;

use super::tasks::{Step, advance, prepare};
use super::{LazyEntity, Obstacle, Session};
use crate::protocol::agenda::Turn;
use crate::protocol::order::{AlarmChange, Alarms};
use crate::protocol::queries::ask;
use crate::protocol::rows::Time;
use crate::protocol::task::Isolation;

/// Returns a time before which none of the entity's alarms is due.
pub(super) async fn next_time(session: &Session) -> Result<Time, Obstacle> {
    match session.next_alarm {
        Some(time) => Ok(time),
        None => Ok(read(session, Time::MAX).await?.earliest()),
    }
}

/// Only asks the store if an alarm may be due by `until`. The entity's changes must be committed.
pub(super) async fn read(session: &Session, until: Time) -> Result<Alarms, Obstacle> {
    let since = match session.next_alarm {
        Some(next) if next > until => return Ok(Alarms::none_before(next)),
        None if session.host.definition.callbacks.is_empty() => return Ok(Alarms::none_before(Time::MAX)),
        next => next.unwrap_or(Time::MIN),
    };
    Ok(Alarms::from_answer(session.host.read(ask::NextAlarms { id: Arc::clone(&session.id), since }).await?))
}

/// Runs tasks until no alarm is left that was due when a call arrived. The call does not wait for new alarms that these
/// alarms set, so an alarm that renews itself cannot delay the call for ever.
pub(super) async fn run_until(entity: &mut LazyEntity, session: &mut Session, arrived: Time) -> Result<(), Obstacle> {
    let mut exempt = BTreeSet::new();
    loop {
        session.committed().await?;
        let alarms = read(session, arrived).await?;
        session.next_alarm = Some(alarms.earliest());
        let Some(limit) = alarms.awaited(arrived, &exempt) else { return Ok(()) };
        let now = session.host.now().max(arrived);
        let queues = entity.inbox.search_all(session, alarms.earliest(), now).await?;
        let Some(since) = queues.first().map(|queue| queue.since) else { return Ok(()) };
        let page = entity.inbox.read(session, queues, true).await?;
        let (mut plan, is_blocked) = prepare(session, page, &alarms, now);
        while let Some(entry) = plan.take(limit) {
            let is_alarm = entry.task.work.is_alarm();
            if let Step::Needs(isolation) = advance(entity, session, &mut plan, &entry, Isolation::Shared).await? {
                // It may have killed a host, and its own turn can only begin after this call. If it is the last alarm, it
                // counts as one that has failed.
                session.host.request_turn(&session.id, Turn { isolation, ..Turn::since(since) });
                return if is_alarm && entry.time == limit { Ok(()) } else { Err(Obstacle::Suspect) };
            }
            for change in session.changed_alarms.drain(..) {
                let AlarmChange::Set(name, _) = change else { continue };
                if is_alarm || entry.time >= arrived {
                    exempt.insert(name);
                } else {
                    exempt.remove(&name);
                }
            }
        }
        entity.inbox.keeps_up = !is_blocked && plan.is_finished();
    }
}
