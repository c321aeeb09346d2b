//! The store for tests. It scans most of its tables, so it is only quick while they are small.

mod survey;

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::convert::Infallible;
use std::future::ready;
use std::ops::Bound::{Excluded, Included};
use std::sync::{Arc, Mutex};
use std::time::{Duration, SystemTime};

use beamline_entities::LeaseStore;
use beamline_util::lock;
use serde::Serialize;
use serde_json::{Value, json};
use tokio::time::Instant;

use super::test_clock::Workers;
use super::{Backend, IfMissing, StoreFuture, fields_name};
use crate::protocol::columns::{Content, TRANSACTION};
use crate::protocol::event_batch::{EventBatch, JsonEvent};
use crate::protocol::queries::TaskReport;
use crate::protocol::queries::*;
use crate::protocol::rows::*;
use crate::protocol::task::new_delivery_id;

/// The rows of all kinds, with a clock. Clones share them.
#[derive(Clone)]
pub struct Memory {
    identity: u64,
    tables: Arc<Mutex<Tables>>,
    started: Instant,
    /// The time at `started`.
    origin: Arc<Mutex<Time>>,
    pub(super) workers: Arc<Workers>,
}

#[derive(Clone, Default)]
struct Tables {
    leases: BTreeMap<String, String>,
    kinds: BTreeMap<&'static str, KindTables>,
    tasks: BTreeMap<(Queue, u64), TaskRow>,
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
            workers: Arc::default(),
        }
    }
}

impl Memory {
    /// Moves its clock forward.
    pub fn advance(&self, time: Duration) {
        let mut origin = lock(&self.origin);
        *origin = origin.after(time);
    }

    pub(crate) fn task_rows(&self) -> Vec<TaskRow> {
        lock(&self.tables).tasks.values().cloned().collect()
    }

    /// Returns all alarms, messages and jobs.
    pub fn tasks(&self) -> Vec<TaskReport> {
        let report = |TaskRow { queue, delivery_id, method, due, attempts, error, .. }| {
            let Queue { kind, id, sender_kind, name } = queue;
            TaskReport { kind, id: id.to_string(), sender_kind, name, delivery_id, method, due, attempts, error }
        };
        self.task_rows().into_iter().map(report).collect()
    }

    /// Commits a message to the outbox, with the number and the time that its statement got. `shards` is the kind's number of them.
    pub fn send(&self, parameter: &str, number: u64, sent: Time, shards: u16) -> serde_json::Result<()> {
        let OutboxMessage { kind, id, shard, method, request, trace } = serde_json::from_str(parameter)?;
        let queue = Queue { kind, id, sender_kind: TRANSACTION.to_owned(), name: String::new() };
        let task = TaskRow {
            queue: queue.clone(),
            number,
            shard: shard % shards,
            delivery_id: new_delivery_id(&mut rand::rng()),
            method,
            request,
            on_refusal: None,
            trace,
            due: Some(sent),
            attempts: 0,
            error: None,
        };
        lock(&self.tables).tasks.insert((queue, number), task);
        Ok(())
    }

    /// Copies all rows, and returns a function that restores them.
    pub fn back_up(&self) -> impl FnOnce() + use<> {
        let tables = Arc::clone(&self.tables);
        let copy = lock(&tables).clone();
        move || *lock(&tables) = copy
    }

    /// Returns another store with the same identity and a copy of all rows.
    pub fn duplicate(&self) -> Memory {
        Memory { tables: Arc::new(lock(&self.tables).clone().into()), ..self.clone() }
    }
}

impl Tables {
    /// Returns whether the shard has its new stamp.
    fn apply(&mut self, kind: &'static str, write: &ShardWrite) -> bool {
        let tables = self.kinds.entry(kind).or_default();
        let Some(fence) = tables.fences.get_mut(&write.shard) else { return false };
        let is_stale = write.entities.iter().flat_map(|entity| &entity.steps).any(|step| match step {
            TaskStep::Finish { queue, number, delivery_id } if !queue.is_alarm() => {
                self.tasks.get(&(queue.clone(), *number)).is_none_or(|task| task.delivery_id != *delivery_id)
            }
            _ => false,
        });
        if fence.stamp != write.old || is_stale {
            return fence.stamp == write.new;
        }
        fence.stamp = write.new;
        for entity in &write.entities {
            self.apply_entity(kind, entity);
        }
        true
    }

    fn apply_entity(&mut self, kind: &'static str, write: &EntityWrite) {
        let tables = self.kinds.entry(kind).or_default();
        if write.erases {
            tables.events.extract_if(.., |(id, _), _| *id == write.id).take(ERASURE).count();
            tables.keys.extract_if(.., |(id, _), _| *id == write.id).take(ERASURE).count();
            let is_own_alarm = |queue: &Queue| queue.is_alarm() && queue.kind == kind && queue.id == write.id;
            self.tasks.extract_if(.., |(queue, _), _| is_own_alarm(queue)).take(ERASURE).count();
        }
        tables.states.extend(write.state.iter().map(|row| (row.id.clone(), row.clone())));
        tables.events.extend(write.events.iter().map(|row| ((row.id.clone(), row.number), row.clone())));
        tables.keys.extend(write.keys.iter().map(|row| ((row.id.clone(), row.key.clone()), row.clone())));
        for step in write.steps.iter().cloned() {
            match step {
                TaskStep::Put(task) => drop(self.tasks.insert((task.queue.clone(), task.number), task)),
                TaskStep::Finish { queue, number, .. } | TaskStep::Cancel { queue, number } => {
                    drop(self.tasks.remove(&(queue, number)))
                }
                TaskStep::CancelAlarms { kind, id } => {
                    self.tasks.retain(|(queue, _), _| !(queue.is_alarm() && queue.kind == kind && queue.id == id))
                }
                TaskStep::Block { queue, number } => {
                    let behind = self.tasks.range_mut((queue.clone(), number)..=(queue, u64::MAX)).take(LIST);
                    for (_, task) in behind.filter(|(_, task)| task.attempts == 0) {
                        task.due = None;
                    }
                }
                TaskStep::Unblock { queue, due } => {
                    let last = self.tasks.range_mut((queue.clone(), 0)..=(queue, u64::MAX)).next_back();
                    if let Some((_, last)) = last.filter(|(_, task)| task.attempts == 0) {
                        last.due = Some(due);
                    }
                }
            }
        }
    }

    fn tasks_from<'a>(&'a self, kind: &'a str, start: &Place) -> impl Iterator<Item = &'a TaskRow> + use<'a> {
        let Place { id, sender_kind, name, number } = start.clone();
        let first = (Queue { kind: kind.to_owned(), id: id.into(), sender_kind, name }, number);
        self.tasks.range(first..).map(|(_, task)| task).take_while(move |task| task.queue.kind == kind)
    }

    fn answer(&mut self, identity: u64, &Question { kind, ref query }: &Question) -> Value {
        let KindTables { fences, states, events, keys } = self.kinds.entry(kind).or_default();
        let tasks = || self.tasks.values().filter(|task| task.queue.kind == kind);
        let due = |since: Time, until: Time| {
            let timed = tasks().filter_map(|task| Some((task.due?, task)));
            let mut due: Vec<_> = timed.filter(|(due, _)| (since..=until).contains(due)).collect();
            due.sort_by_key(|(due, _)| *due);
            due.into_iter()
        };
        let failed = || tasks().filter(|task| task.attempts > 0);
        let name = |name: &str| Name { name: name.to_owned() };
        match query {
            Query::Identity {} => json!([name(&identity.to_string())]),
            Query::Fences {} => list(fences.values(), usize::MAX),
            Query::State { id } => list(states.get(id), 1),
            Query::Key { id, key, now } => {
                list(keys.get(&(id.clone(), key.clone())).filter(|row| row.expires > *now), 1)
            }
            Query::Keys { id } => list(keys.values().filter(|row| row.id == *id).map(|row| name(&row.key)), PAGE),
            Query::UsedKeys { id, keys: wanted } => {
                let used = wanted.iter().filter(|key| keys.contains_key(&(id.clone(), String::clone(key))));
                list(used.map(|key| name(key)), usize::MAX)
            }
            Query::Events { id, after } => list(events_after(events, id, *after), PAGE),
            Query::DueQueues { id, since, until, size } => {
                json!(group_by_queue(due(*since, *until).filter(|(_, task)| task.queue.id == *id).take(*size)))
            }
            Query::NextTasks { id, queues, size } => {
                let rest = |QueueStart { sender_kind, name, number }: QueueStart| {
                    let queue = Queue { kind: kind.to_owned(), id: id.clone(), sender_kind, name };
                    self.tasks.range((queue.clone(), number)..=(queue, u64::MAX)).map(|(_, task)| task)
                };
                let mut bytes = 0;
                let page = queues.iter().cloned().flat_map(rest).enumerate().take_while(|(place, task)| {
                    bytes += task.size();
                    *place < PAGE || bytes <= PAGE_BYTES
                });
                list(page.map(|(_, task)| task), *size)
            }
            Query::NextAlarms { id, since } => {
                let is_wanted = |task: &TaskRow| task.queue.id == *id && task.queue.is_alarm() && task.attempts == 0;
                let alarms = due(*since, Time::MAX).filter(|(_, task)| is_wanted(task));
                list(alarms.map(|(due, task)| NextAlarm { name: task.queue.name.clone(), due }), PAGE)
            }
            Query::DueEntities { shards, skipped, since, until } => {
                let is_new = |task: &TaskRow| shards.contains(&task.shard) && !skipped.contains(&task.queue.id);
                let page = due(*since, *until).filter(|(due, task)| due > since || is_new(task)).take(LIST);
                json!(group_by_entity(page, shards))
            }
            Query::Backlog { shards, since, until } => {
                let due = due(*since, *until).filter(|(_, task)| shards.contains(&task.shard)).count() as u64;
                let parked = failed().filter(|task| shards.contains(&task.shard) && task.due.is_none()).count() as u64;
                json!([Backlog { due, parked }])
            }
            Query::Unhosted { hosted } => {
                let mut counts = BTreeMap::new();
                for (queue, _) in self.tasks.keys().filter(|(queue, _)| !hosted.contains(&queue.kind)) {
                    *counts.entry(queue.kind.clone()).or_default() += u64::from(!queue.is_alarm());
                }
                list(counts.into_iter().map(|(kind, messages)| Unhosted { kind, messages }), usize::MAX)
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
            Query::Parked {} => {
                let mut failed = Vec::from_iter(failed());
                failed.sort_by_key(|task| task.due.map(Reverse));
                list(failed, LIST)
            }
            Query::NamedJobs { sender_kind, names } => {
                let is_wanted = |queue: &Queue| queue.sender_kind == *sender_kind && names.contains(&queue.name);
                list(self.tasks.values().filter(|task| is_wanted(&task.queue)), usize::MAX)
            }
            Query::Jobs { sender_kind } => {
                let mut jobs =
                    Vec::from_iter(self.tasks.values().filter(|task| task.queue.sender_kind == *sender_kind));
                jobs.sort_by_key(|job| &job.queue.name);
                list(jobs, LIST)
            }
            Query::DueJobs { id, shards, skipped, since, until } => {
                let is_new =
                    |task: &TaskRow| shards.contains(&task.shard) && !skipped.contains(&task.queue.sender_kind);
                let jobs = due(*since, Time::MAX)
                    .filter(|(due, task)| *task.queue.id == **id && (due > since || is_new(task)));
                json!(page_of_jobs(jobs, shards, *until))
            }
            Query::FailedTask { delivery_id } => {
                list(tasks().filter(|task| task.error.is_some() && task.delivery_id == *delivery_id), 1)
            }
            Query::Job { sender_kind, delivery_id } => {
                let jobs = self.tasks.values().filter(|task| task.queue.sender_kind == *sender_kind);
                list(jobs.filter(|job| job.delivery_id == *delivery_id), 1)
            }
            Query::Counts { list: kind, start, size } => {
                json!(survey::counts(self.tasks_from(kind, start).take(*size)))
            }
            Query::Walk { list: kind, start, size, methods, least_attempts } => {
                let is_wanted = |task: &TaskRow| methods.contains(&task.method) && task.attempts >= *least_attempts;
                let window = (1..=*size).zip(self.tasks_from(kind, start));
                list(window.filter(|(ordinal, task)| ordinal == size || is_wanted(task)).map(survey::entry), WALK)
            }
            Query::Stranded { list: kind, known, shards } => {
                let jobs = self.tasks_from(kind, &Place::default());
                json!(survey::by_method(jobs.filter(|job| shards.contains(&job.shard) && !known.contains(&job.method))))
            }
            Query::Belongings { id } => json!([Belongings {
                events: events.values().any(|row| row.id == *id).into(),
                keys: keys.values().any(|row| row.id == *id).into(),
                alarms: tasks().any(|task| task.queue.id == *id && task.queue.is_alarm()).into(),
                messages: tasks().any(|task| task.queue.id == *id && !task.queue.is_alarm()).into(),
            }]),
        }
    }
}

fn events_after<'a>(
    events: &'a BTreeMap<(Id, u64), EventRow>,
    id: &Id,
    after: u64,
) -> impl Iterator<Item = &'a EventRow> + use<'a> {
    events.range((Excluded((id.clone(), after)), Included((id.clone(), u64::MAX)))).map(|(_, row)| row)
}

/// The tasks come in the order of their times.
fn group_by_queue<'a>(tasks: impl Iterator<Item = (Time, &'a TaskRow)>) -> Vec<DueQueue> {
    let mut queues = BTreeMap::new();
    for (since, TaskRow { queue, number, .. }) in tasks {
        let Queue { sender_kind, name, .. } = queue.clone();
        let found = queues.entry(queue).or_insert(DueQueue { sender_kind, name, since, number: *number, count: 0 });
        found.number = found.number.min(*number);
        found.count += 1;
    }
    let mut queues = Vec::from_iter(queues.into_values());
    queues.sort_by_key(|queue| queue.since);
    queues
}

/// The tasks come in the order of their times.
fn group_by_entity<'a>(tasks: impl Iterator<Item = (Time, &'a TaskRow)>, shards: &[Shard]) -> Vec<DueGroup> {
    let mut groups = BTreeMap::new();
    for (due, task) in tasks {
        let id = shards.contains(&task.shard).then(|| task.queue.id.clone());
        let group =
            groups.entry(id.clone()).or_insert(DueGroup { id, since: due, until: due, count: 0, unannounced: 0 });
        group.until = due;
        group.unannounced += usize::from(matches!(task.queue.content(), Content::Alarm | Content::Outbox));
        group.count += 1;
    }
    groups.into_values().collect()
}

/// The jobs come in the order of their times.
fn page_of_jobs<'a>(jobs: impl Iterator<Item = (Time, &'a TaskRow)>, shards: &[Shard], until: Time) -> Vec<DueJob> {
    let mut page = Vec::new();
    for (place, (due, task)) in (1..).zip(jobs) {
        if due <= until && shards.contains(&task.shard) {
            let Queue { sender_kind, name, .. } = task.queue.clone();
            page.push(DueJob { sender_kind, name, delivery_id: task.delivery_id.clone(), due });
        }
        if due > until || place == LIST {
            page.push(DueJob { sender_kind: String::new(), name: String::new(), delivery_id: String::new(), due });
            break;
        }
    }
    page
}

fn list(rows: impl IntoIterator<Item: Serialize>, limit: usize) -> Value {
    rows.into_iter().take(limit).map(|row| json!(row)).collect()
}

impl Backend for Memory {
    fn open(&self, _: IfMissing) -> StoreFuture<'_, String> {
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
        self.workers.has_committed.notify_waiters();
        Box::pin(ready(Ok(writes.iter().filter(|write| tables.apply(kind, write)).map(|write| write.shard).collect())))
    }

    fn read<'a>(&'a self, questions: &'a [Question]) -> StoreFuture<'a, Vec<Value>> {
        let mut tables = lock(&self.tables);
        Box::pin(ready(Ok(questions.iter().map(|question| tables.answer(self.identity, question)).collect())))
    }

    fn read_events(&self, kind: &'static str, range: EventRange) -> StoreFuture<'_, EventBatch> {
        let mut tables = lock(&self.tables);
        let mut events = EventBatch::default();
        let rows = events_after(&tables.kinds.entry(kind).or_default().events, &range.id, range.after);
        for row in rows.take_while(|row| row.number <= range.last()) {
            if row.encoding == JSON && row.event.len() <= range.max_event_size() {
                events.push(JsonEvent::from(row));
            }
        }
        Box::pin(ready(Ok(events)))
    }

    fn expire(&self, since: Time, until: Time) -> StoreFuture<'_, Option<Time>> {
        for tables in lock(&self.tables).kinds.values_mut() {
            tables.keys.retain(|_, row| !(since..=until).contains(&row.expires));
            tables.events.retain(|_, row| row.expires.is_none_or(|time| !(since..=until).contains(&time)));
        }
        Box::pin(ready(Ok(None)))
    }

    fn read_fields(&self, kind: &'static str) -> StoreFuture<'_, Option<String>> {
        Box::pin(ready(Ok(lock(&self.tables).leases.get(&fields_name(kind)).cloned())))
    }

    fn write_fields(&self, kind: &'static str, record: String) -> StoreFuture<'_, ()> {
        lock(&self.tables).leases.insert(fields_name(kind), record);
        Box::pin(ready(Ok(())))
    }

    fn has_rows(&self, kind: &'static str) -> StoreFuture<'_, bool> {
        Box::pin(ready(Ok(lock(&self.tables).kinds.get(kind).is_some_and(|tables| !tables.states.is_empty()))))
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
