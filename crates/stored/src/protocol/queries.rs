//! The questions that hosts ask a store, and the answers that are not rows of a table.
//!
//! No answer costs more with a backlog. A deleted row stays in PostgreSQL's indexes while any older transaction is open, so
//! each question about tasks also says where to start.
#![allow(missing_docs, reason = "the schema documents the columns")]

use serde::{Deserialize, Serialize};

use super::rows::{Id, Shard, Time};

/// A query about one kind. Its answer is a list of rows.
#[derive(Clone, Debug, Serialize)]
pub struct Question {
    pub kind: &'static str,
    #[serde(flatten)]
    pub query: Query,
}

#[derive(Clone, Debug, Serialize)]
#[serde(untagged)]
pub enum Query {
    /// The store's identity as a [`Name`], unless a restore is under way or has just ended.
    Identity {},
    Fences {},
    State {
        id: Id,
    },
    Key {
        id: Id,
        key: String,
        now: Time,
    },
    /// Up to 64 of an entity's keys, as [`Name`]s.
    Keys {
        id: Id,
    },
    /// Those of these keys that have a row, even an expired one, as [`Name`]s.
    UsedKeys {
        id: Id,
        keys: Vec<String>,
    },
    Events {
        id: Id,
        after: u64,
    },
    /// The queues of an entity's `size` oldest tasks that are due, as [`DueQueue`]s with the oldest first.
    DueQueues {
        id: Id,
        since: Time,
        until: Time,
        size: usize,
    },
    /// The first `size` tasks of these queues, one queue after the other. After 64, it ends at a megabyte of requests.
    NextTasks {
        id: Id,
        queues: Vec<QueueStart>,
        size: usize,
    },
    /// The 64 earliest of an entity's alarms that have not failed, as [`NextAlarm`]s in any order.
    NextAlarms {
        id: Id,
        since: Time,
    },
    /// The 1000 oldest tasks in this period, as [`DueGroup`]s. Of those that are due exactly at `since`, it only counts the
    /// ones in `shards` whose entities are not `skipped`. So a scan can go on however many have the same time.
    DueEntities {
        shards: Vec<Shard>,
        skipped: Vec<Id>,
        since: Time,
        until: Time,
    },
    /// One [`Backlog`], with the tasks that became due in this period.
    Backlog {
        shards: Vec<Shard>,
        since: Time,
        until: Time,
    },
    /// The kinds that have tasks and are not `hosted`, as [`Unhosted`].
    Unhosted {
        hosted: Vec<String>,
    },
    /// The existing entities in the order of their ids, as [`Name`]s.
    Ids {
        first: String,
    },
    /// The tasks of an entity, and those that it has sent, without their requests.
    Tasks {
        id: Id,
    },
    /// The tasks that have failed, with the parked ones first, and without their requests.
    Parked {},
    /// An entity's jobs with these names, in any stage.
    NamedJobs {
        sender_kind: String,
        names: Vec<String>,
    },
    /// Up to 1000 of an entity's jobs, without their requests.
    Jobs {
        sender_kind: String,
    },
    /// Those of the 1000 oldest jobs under this id that are in `shards`, as [`DueJob`]s in any order. They
    /// count as for [`Query::DueEntities`], but `skipped` has the senders' kinds.
    DueJobs {
        id: String,
        shards: Vec<Shard>,
        skipped: Vec<String>,
        since: Time,
        until: Time,
    },
    /// One task that has failed.
    FailedTask {
        delivery_id: String,
    },
    /// One [`Belongings`].
    Belongings {
        id: Id,
    },
}

#[derive(Deserialize, Serialize)]
pub struct Name {
    pub name: String,
}

/// A queue with tasks that are due.
#[derive(Clone, Debug, Deserialize, Serialize)]
pub struct DueQueue {
    pub sender_kind: String,
    pub name: String,
    /// The earliest time and the lowest number among them.
    pub since: Time,
    pub number: u64,
    pub count: usize,
}

#[derive(Clone, Debug, Deserialize, Serialize)]
pub struct NextAlarm {
    pub name: String,
    pub due: Time,
}

/// A queue, and a number below which it has no task.
#[derive(Clone, Debug, Serialize)]
pub struct QueueStart {
    pub sender_kind: String,
    pub name: String,
    pub number: u64,
}

/// The due tasks of one entity in a page. The group without an id has those of other hosts.
#[derive(Clone, Debug, Deserialize, Serialize)]
pub struct DueGroup {
    pub id: Option<Id>,
    pub since: Time,
    pub until: Time,
    pub count: usize,
    /// How many of them are alarms or come from the outbox, so that no sender announces them.
    pub unannounced: usize,
}

/// A job in a list. One with empty texts only has the time from which the list goes on.
#[derive(Clone, Debug, Deserialize, Serialize)]
pub struct DueJob {
    pub sender_kind: String,
    pub name: String,
    pub delivery_id: String,
    pub due: Time,
}

/// Each count stops at 100 000.
#[derive(Clone, Copy, Debug, Default, Deserialize, Serialize)]
pub struct Backlog {
    pub due: u64,
    pub parked: u64,
}

/// A kind that no node hosts. The count stops at 100 000.
#[derive(Clone, Debug, PartialEq, Deserialize, Serialize)]
pub struct Unhosted {
    pub kind: String,
    pub messages: u64,
}

/// What the store has for an entity besides its state. Each count stops at 1.
#[derive(Clone, Copy, Debug, Deserialize, Serialize)]
pub struct Belongings {
    pub events: u8,
    pub keys: u8,
    pub alarms: u8,
    pub messages: u8,
}
