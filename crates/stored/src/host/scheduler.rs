//! The tasks that wake the entities with due alarms and messages, and remove what has expired.
//!
//! Only the store knows what is due, so a host's memory does not grow with alarms.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use beamline_entities::internal::running_shards;
use beamline_entities::{Entities, Entity};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout};

use super::Host;
use crate::protocol::rows::{Id, LIST, Name, Query};
use crate::protocol::wire::Builtin;

const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// The shortest time between two polls, however many messages arrive.
const MIN_POLL_INTERVAL: Duration = Duration::from_millis(10);

/// How many entities work on their tasks at once. This paces the alarms that are overdue after a downtime.
const MAX_BUSY: usize = 2000;

/// Longer than a task can run.
const WAKE_TIMEOUT: Duration = Duration::from_secs(90);

const WAKE_RETRY_DELAY: Duration = Duration::from_secs(1);
const MAINTENANCE_INTERVAL: Duration = Duration::from_secs(5);

pub(super) async fn run<P: 'static>(host: Arc<Host>, entities: Entities<P>) {
    tokio::select! {
        biased;
        // The next owners run the remaining tasks.
        () = host.node.draining() => {}
        () = poll(&host, entities) => {}
    }
}

async fn poll<P: 'static>(host: &Arc<Host>, entities: Entities<P>) {
    let mut busy = BTreeSet::<Id>::new();
    let mut wakes = JoinSet::new();
    let mut pause = MIN_POLL_INTERVAL;
    loop {
        sleep(pause).await;
        let _ = timeout(POLL_INTERVAL, host.has_tasks.notified()).await;
        while let Some(Ok(id)) = wakes.try_join_next() {
            busy.remove(&id);
        }
        let shards = running_shards(&host.node, host.kind);
        if shards.is_empty() || busy.len() >= MAX_BUSY {
            continue;
        }
        let query = Query::DueEntities { shards, busy: busy.iter().cloned().collect(), now: host.now() };
        let started = Instant::now();
        let due: Vec<Name> = host.telemetry.observe(host.store.read(host.kind, query).await).unwrap_or_default();
        // A poll passes over the tasks of busy entities, so a large backlog makes it expensive.
        pause = (2 * started.elapsed()).clamp(MIN_POLL_INTERVAL, WAKE_RETRY_DELAY);
        if due.len() == LIST {
            host.has_tasks.notify_one();
        }
        for id in due.into_iter().map(|row| Id::from(row.name)) {
            if busy.len() < MAX_BUSY && busy.insert(Arc::clone(&id)) {
                wakes.spawn(wake(Arc::clone(host), entities.get(&id), id));
            }
        }
    }
}

async fn wake<P>(host: Arc<Host>, entity: Entity<P>, id: Id) -> Id {
    loop {
        match entity.call_server(Builtin::RunTasks.wrap()).timeout(WAKE_TIMEOUT).await {
            Ok(true) => {}
            // The polls have passed over this entity, and a message may have arrived for it.
            Ok(false) => break host.has_tasks.notify_one(),
            Err(_) => break sleep(WAKE_RETRY_DELAY).await,
        }
    }
    id
}

pub(super) async fn maintain(host: Arc<Host>) {
    loop {
        while host.telemetry.observe(host.store.backend.expire(host.now()).await).is_ok_and(|count| count >= LIST) {
            sleep(MIN_POLL_INTERVAL).await;
        }
        let query = Query::Backlog { shards: running_shards(&host.node, host.kind), now: host.now() };
        if let Ok([backlog]) = host.store.read(host.kind, query).await.as_deref() {
            host.telemetry.set_backlog(*backlog);
        }
        sleep(MAINTENANCE_INTERVAL).await;
    }
}
