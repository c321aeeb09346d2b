//! Runs the alarms that were due before a call or a message, so that an entity sees time run forward.
//!
//! An entity reads the time of its next alarm when it loads, and lowers it when it sets one. It only asks the store again once
//! that time has passed. An alarm that has failed no longer holds anything up.

use std::collections::BTreeSet;
use std::sync::Arc;

use super::tasks::{Step, step};
use super::{LazyEntity, Obstacle, Session};
use crate::entity::StoredEntity;
use crate::protocol::queries::{NextAlarm, QueueStart, ask};
use crate::protocol::rows::{PAGE, TaskStep, Time};
use crate::protocol::task::Isolation;

/// Returns a time before which none of the entity's alarms is due.
pub(super) async fn next_time<E: StoredEntity>(session: &Session) -> Result<Time, Obstacle> {
    match session.next_alarm {
        Some(time) => Ok(time),
        None if E::TIMERS.is_empty() => Ok(Time::MAX),
        None => Ok(earliest(&read(session, Time::MIN).await?)),
    }
}

/// Runs the alarms that are due by `limit`, in their order. Those that they set wait for the next request, so that one which
/// renews itself cannot hold up this one for ever.
pub(super) async fn run_until<E: StoredEntity>(
    entity: &mut LazyEntity<E>,
    session: &mut Session,
    limit: Time,
) -> Result<(), Obstacle> {
    // The alarms that have had their chance, or were set by one of the others.
    let mut passed = BTreeSet::new();
    let mut since = session.next_alarm.unwrap_or(Time::MIN);
    let mut postponed = Time::MAX;
    loop {
        session.committed().await?;
        let page = read(session, since).await?;
        let is_last = page.len() < PAGE || page.iter().any(|alarm| alarm.due > limit);
        let (due, later): (Vec<_>, Vec<_>) =
            page.into_iter().partition(|alarm| alarm.due <= limit && !passed.contains(&alarm.name));
        postponed = postponed.min(earliest(&later));
        since = due.last().map_or(since, |alarm| alarm.due);
        // If one of these ends with an obstacle, the next request starts from here.
        session.next_alarm = Some(postponed.min(earliest(&due)));
        let set = run_page(entity, session, &due, &mut passed).await?;
        postponed = postponed.min(set);
        if is_last || due.is_empty() {
            session.next_alarm = Some(postponed);
            return Ok(());
        }
    }
}

/// Returns the earliest time of the alarms that these have set.
async fn run_page<E: StoredEntity>(
    entity: &mut LazyEntity<E>,
    session: &mut Session,
    alarms: &[NextAlarm],
    passed: &mut BTreeSet<String>,
) -> Result<Time, Obstacle> {
    let mut set = Time::MAX;
    if alarms.is_empty() {
        return Ok(set);
    }
    let start = |alarm: &NextAlarm| QueueStart::of_alarm(&alarm.name);
    let query = ask::NextTasks { id: Arc::clone(&session.id), queues: alarms.iter().map(start).collect(), size: PAGE };
    for row in session.host.read(query).await? {
        let name = row.queue.name.clone();
        let task = row.decode();
        let Some(due) = task.progress.time().filter(|_| !passed.contains(&name)) else { continue };
        if let Step::Needs(_) = step(entity, session, &task, due, Isolation::Shared).await? {
            // It may have killed a host, so it waits for a turn of its own.
            passed.insert(name);
        }
        for change in session.changed_alarms.drain(..) {
            match change {
                AlarmChange::Set(name, time) => {
                    passed.insert(name);
                    set = set.min(time);
                }
                AlarmChange::Cancelled(name) => drop(passed.insert(name)),
                AlarmChange::AllCancelled => return Ok(Time::MAX),
            }
        }
    }
    Ok(set)
}

/// What a task has done to its entity's alarms.
#[derive(Clone)]
pub(super) enum AlarmChange {
    Set(String, Time),
    Cancelled(String),
    AllCancelled,
}

impl AlarmChange {
    pub(super) fn of(step: &TaskStep) -> Option<AlarmChange> {
        match step {
            TaskStep::Cancel { queue, .. } if queue.is_alarm() => Some(AlarmChange::Cancelled(queue.name.clone())),
            TaskStep::CancelAlarms { .. } => Some(AlarmChange::AllCancelled),
            _ => step.new_alarm().map(|(name, due)| AlarmChange::Set(name.to_owned(), due)),
        }
    }
}

/// Returns the first alarms from this time on that have not failed, in order.
async fn read(session: &Session, since: Time) -> Result<Vec<NextAlarm>, Obstacle> {
    let mut alarms: Vec<NextAlarm> = session.host.read(ask::NextAlarms { id: Arc::clone(&session.id), since }).await?;
    alarms.sort_by(|one, other| (one.due, &one.name).cmp(&(other.due, &other.name)));
    Ok(alarms)
}

fn earliest(alarms: &[NextAlarm]) -> Time {
    alarms.first().map_or(Time::MAX, |alarm| alarm.due)
}
