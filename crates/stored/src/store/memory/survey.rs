//! The answers to an operator's queries. Each function gets the tasks in the order of their keys.

use std::collections::BTreeMap;

use crate::protocol::columns::{Content, split_error};
use crate::protocol::queries::{Stranded, TaskCount, TaskEntry};
use crate::protocol::rows::TaskRow;

pub(super) fn entry((ordinal, task): (usize, &TaskRow)) -> TaskEntry {
    let TaskRow { queue, number, delivery_id, method, due, attempts, .. } = task.clone();
    let id = queue.id.to_string();
    TaskEntry {
        id,
        sender_kind: queue.sender_kind,
        name: queue.name,
        number,
        delivery_id,
        method,
        due,
        attempts,
        ordinal,
    }
}

pub(super) fn counts<'a>(tasks: impl Iterator<Item = &'a TaskRow>) -> Vec<TaskCount> {
    let mut groups = BTreeMap::<_, Vec<&TaskRow>>::new();
    for task in tasks {
        let sort = match task.queue.content() {
            Content::Alarm => "alarm",
            Content::Messages | Content::Outbox => "message",
            Content::Job(_) => "result",
        };
        groups.entry((&task.method, sort, task.has_failed(), task.due.is_some())).or_default().push(task);
    }
    let mut counts = Vec::new();
    for ((method, sort, has_failed, has_time), tasks) in groups {
        counts.push(TaskCount {
            method: method.clone(),
            sort: sort.to_owned(),
            failed: has_failed.into(),
            timed: has_time.into(),
            count: tasks.len() as u64,
            due: tasks.iter().filter_map(|task| task.due).min(),
            failing_since: tasks.iter().filter_map(|task| split_error(task.error.as_ref()?).1).min(),
        });
    }
    counts
}

pub(super) fn by_method<'a>(jobs: impl Iterator<Item = &'a TaskRow>) -> Vec<Stranded> {
    let mut counts = BTreeMap::new();
    for job in jobs {
        *counts.entry(job.method.clone()).or_default() += 1;
    }
    counts.into_iter().map(|(method, jobs)| Stranded { method, jobs }).collect()
}
