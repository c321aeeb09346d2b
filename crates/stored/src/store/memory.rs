//! The store for tests. It scans its tables, so it is only quick while they are small.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::future::ready;
use std::sync::{Arc, Mutex};
use std::time::{Duration, SystemTime};

use beamline_entities::LeaseStore;
use serde::Serialize;
use serde_json::{Value, json};
use tokio::time::Instant;

use super::{Backend, StoreFuture};
use crate::lock;
use crate::protocol::rows::*;

/// The rows of all kinds, with a clock. Clones share them.
#[derive(Clone)]
pub struct Memory {
    identity: u64,
    tables: Arc<Mutex<Tables>>,
    started: Instant,
    /// The time at `started`.
    origin: Arc<Mutex<Time>>,
}

#[derive(Clone, Default)]
struct Tables {
    leases: BTreeMap<String, String>,
    kinds: BTreeMap<&'static str, KindTables>,
    tasks: BTreeMap<(Queue, u64), Task>,
}

#[derive(Clone, Default)]
struct KindTables {
    fences: BTreeMap<Shard, Fence>,
    states: BTreeMap<Id, StateRow>,
    events: BTreeMap<(Id, u64), EventRow>,
    keys: BTreeMap<(Id, String), KeyRow>,
}

impl Default for Memory {
    fn default() -> Memory {
        let now = Time(0).after(SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default());
        Memory {
            identity: rand::random(),
            tables: Arc::default(),
            started: Instant::now(),
            origin: Arc::new(now.into()),
        }
    }
}

impl Memory {
    pub(super) fn advance(&self, time: Duration) {
        let mut origin = lock(&self.origin);
        *origin = origin.after(time);
    }

    /// Copies all rows, and returns a function that restores them.
    pub fn back_up(&self) -> impl FnOnce() + use<> {
        let tables = Arc::clone(&self.tables);
        let copy = lock(&tables).clone();
        move || *lock(&tables) = copy
    }
}

impl Tables {
    /// Returns whether the shard has its new stamp.
    fn apply(&mut self, kind: &'static str, write: &ShardWrite) -> bool {
        let tables = self.kinds.entry(kind).or_default();
        let Some(fence) = tables.fences.get_mut(&write.shard) else { return false };
        let is_stale = write.steps.iter().any(|step| match step {
            TaskStep::Finish { queue, number, delivery_id } if !queue.is_alarm() => {
                self.tasks.get(&(queue.clone(), *number)).is_none_or(|task| task.delivery_id != *delivery_id)
            }
            _ => false,
        });
        if fence.stamp != write.old || is_stale {
            return fence.stamp == write.new;
        }
        fence.stamp = write.new;
        tables.states.extend(write.states.iter().map(|row| (row.id.clone(), row.clone())));
        tables.events.extend(write.events.iter().map(|row| ((row.id.clone(), row.number), row.clone())));
        tables.keys.extend(write.keys.iter().map(|row| ((row.id.clone(), row.key.clone()), row.clone())));
        for step in write.steps.iter().cloned() {
            match step {
                TaskStep::Put(task) => drop(self.tasks.insert((task.queue.clone(), task.number), task)),
                TaskStep::Finish { queue, number, .. } => drop(self.tasks.remove(&(queue, number))),
                TaskStep::Cancel(queue) => drop(self.tasks.remove(&(queue, 0))),
                TaskStep::CancelAlarms { kind, id } => {
                    self.tasks.retain(|(queue, _), _| !(queue.is_alarm() && queue.kind == kind && queue.id == id))
                }
                TaskStep::Block(queue) => {
                    for task in self.tasks.values_mut().filter(|task| task.queue == queue && task.attempts == 0) {
                        task.due = None;
                    }
                }
                TaskStep::Unblock { queue, due } => {
                    if let Some(last) = self.tasks.values_mut().rfind(|task| task.queue == queue) {
                        last.due = Some(due);
                    }
                }
            }
        }
        true
    }

    fn answer(&mut self, kind: &'static str, query: &Query) -> Value {
        let KindTables { fences, states, events, keys } = self.kinds.entry(kind).or_default();
        let tasks = || self.tasks.values().filter(|task| task.queue.kind == kind);
        let due = |now: Time| {
            let mut due: Vec<_> = tasks().filter(|task| task.due.is_some_and(|due| due <= now)).collect();
            due.sort_by_key(|task| task.due);
            due.into_iter()
        };
        let failed = || tasks().filter(|task| task.error.is_some());
        let name = |name: &str| Name { name: name.to_owned() };
        match query {
            Query::Fences => list(fences.values(), usize::MAX),
            Query::State { id } => list(states.get(id), 1),
            Query::Key { id, key, now } => {
                list(keys.get(&(id.clone(), key.clone())).filter(|row| row.expires > *now), 1)
            }
            Query::Keys { id } => list(keys.values().filter(|row| row.id == *id).map(|row| name(&row.key)), PAGE),
            Query::Events { id, after } => {
                list(events.values().filter(|row| row.id == *id && row.number > *after), PAGE)
            }
            Query::DueTasks { id, now } => {
                let mut queues = Vec::new();
                for task in due(*now).filter(|task| task.queue.id == *id).take(PAGE) {
                    if !queues.contains(&&task.queue) {
                        queues.push(&task.queue);
                    }
                }
                list(queues.iter().flat_map(|queue| tasks().filter(|task| task.queue == **queue)), PAGE)
            }
            Query::DueEntities { shards, busy, now } => {
                let own = due(*now).filter(|task| shards.contains(&task.shard) && !busy.contains(&task.queue.id));
                list(own.map(|task| name(&task.queue.id)), LIST)
            }
            Query::Backlog { shards, now } => {
                let due = due(*now).filter(|task| shards.contains(&task.shard)).count() as u64;
                let parked = failed().filter(|task| shards.contains(&task.shard) && task.due.is_none()).count() as u64;
                json!([Backlog { due, parked }])
            }
            Query::Ids { first } => list(
                states.values().filter(|row| *row.id >= **first && row.state.is_some()).map(|row| name(&row.id)),
                LIST,
            ),
            Query::Tasks { id } => {
                let involves = |queue: &Queue| {
                    [(&*queue.kind, &*queue.id), (&queue.sender_kind, &queue.name)].contains(&(kind, id))
                };
                list(self.tasks.values().filter(|task| involves(&task.queue)), LIST)
            }
            Query::Parked => {
                list(failed().filter(|task| task.due.is_none()).chain(failed().filter(|task| task.due.is_some())), LIST)
            }
            Query::Task { id, delivery_id } => {
                list(tasks().filter(|task| task.queue.id == *id && task.delivery_id == *delivery_id), 1)
            }
        }
    }
}

fn list(rows: impl IntoIterator<Item: Serialize>, limit: usize) -> Value {
    rows.into_iter().take(limit).map(|row| json!(row)).collect()
}

impl Backend for Memory {
    fn open(&self) -> StoreFuture<'_, String> {
        Box::pin(ready(Ok(self.identity.to_string())))
    }

    fn take<'a>(&'a self, kind: &'static str, claims: &'a [Claim]) -> StoreFuture<'a, Vec<Fence>> {
        let mut tables = lock(&self.tables);
        let fences = &mut tables.kinds.entry(kind).or_default().fences;
        let mut taken = Vec::new();
        for &Claim { shard, token } in claims {
            if fences.get(&shard).is_none_or(|fence| fence.token <= token) {
                let fence = Fence { shard, token, stamp: Stamp(rand::random()) };
                fences.insert(shard, fence);
                taken.push(fence);
            }
        }
        Box::pin(ready(Ok(taken)))
    }

    fn commit<'a>(&'a self, kind: &'static str, writes: &'a [ShardWrite]) -> StoreFuture<'a, Vec<Shard>> {
        let mut tables = lock(&self.tables);
        Box::pin(ready(Ok(writes.iter().filter(|write| tables.apply(kind, write)).map(|write| write.shard).collect())))
    }

    fn read<'a>(&'a self, kind: &'static str, queries: &'a [Query]) -> StoreFuture<'a, Vec<Value>> {
        let mut tables = lock(&self.tables);
        Box::pin(ready(Ok(queries.iter().map(|query| tables.answer(kind, query)).collect())))
    }

    fn expire(&self, now: Time) -> StoreFuture<'_, usize> {
        let mut count = 0;
        for tables in lock(&self.tables).kinds.values_mut() {
            count += tables.keys.extract_if(.., |_, row| row.expires <= now).count();
            count += tables.events.extract_if(.., |_, row| row.expires.is_some_and(|time| time <= now)).count();
        }
        Box::pin(ready(Ok(count)))
    }

    fn now(&self) -> Time {
        lock(&self.origin).after(self.started.elapsed())
    }
}

impl LeaseStore for Memory {
    type Error = Infallible;

    async fn read(&self, name: &str) -> Result<Option<String>, Infallible> {
        Ok(lock(&self.tables).leases.get(name).cloned())
    }

    async fn swap(&self, name: &str, old: Option<&str>, new: &str) -> Result<bool, Infallible> {
        let leases = &mut lock(&self.tables).leases;
        let is_current = leases.get(name).map(String::as_str) == old;
        if is_current {
            leases.insert(name.to_owned(), new.to_owned());
        }
        Ok(is_current)
    }
}
