//! What our tests do to a memory store, as an application or an operator would to a database.

use std::sync::Arc;

use beamline_util::lock;

use super::Memory;
use crate::protocol::columns::TRANSACTION;
use crate::protocol::queries::TaskReport;
use crate::protocol::rows::{OutboxMessage, Queue, TaskRow, Time};
use crate::protocol::task::new_delivery_id;

impl Memory {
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
