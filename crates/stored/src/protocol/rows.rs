//! What hosts and stores exchange. The fields have the names of the columns, and the SQL reads these types as JSON.
#![allow(missing_docs, reason = "the schema documents the columns")]

use std::sync::Arc;
use std::time::Duration;

use beamline_term::Term;
use bytes::Bytes;
use data_encoding::BASE64;
use serde::{Deserialize, Serialize};

/// The most events or tasks that one query returns for an entity.
pub const PAGE: usize = 64;

/// The most ids or tasks in a list.
pub const LIST: usize = 1000;

/// The only encoding of states and events so far.
pub(crate) const JSON: &str = "json";

/// What a row counts as, in addition to its values.
const ROW_OVERHEAD: usize = 200;

/// What a step counts as that can change many rows, so that a batch has few of them.
const BULK_STEP: usize = 32 << 10;

pub type Shard = u16;
pub type Id = Arc<str>;

/// Milliseconds since 1970.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Deserialize, Serialize)]
pub struct Time(pub i64);

impl Time {
    pub(crate) fn after(self, delay: Duration) -> Time {
        Time(self.0.saturating_add(delay.as_micros().div_ceil(1000).try_into().unwrap_or(i64::MAX)))
    }

    pub(crate) fn since(self, earlier: Time) -> Duration {
        Duration::from_millis(self.0.saturating_sub(earlier.0).try_into().unwrap_or(0))
    }
}

/// A random number that every takeover and every commit of a shard replaces.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, Serialize)]
pub struct Stamp(pub i64);

/// A term without its version byte, in Base64.
#[derive(Clone, Debug, Deserialize, Serialize)]
pub struct Encoded(String);

impl Encoded {
    pub(crate) fn new(term: &[u8]) -> Encoded {
        Encoded(BASE64.encode(term))
    }

    pub(crate) fn bytes(&self) -> Option<Bytes> {
        BASE64.decode(self.0.as_bytes()).ok().map(Bytes::from)
    }

    pub(crate) fn term(&self) -> Option<Term> {
        beamline_term::codec::Decoder::new(&self.bytes()?).term().ok()
    }
}

#[derive(Clone, Copy, Debug, Deserialize, Serialize)]
pub struct Fence {
    pub shard: Shard,
    pub token: u64,
    pub stamp: Stamp,
}

/// Asks for a shard, unless a higher token has it.
#[derive(Clone, Copy, Debug, Serialize)]
pub struct Claim {
    pub shard: Shard,
    pub token: u64,
}

#[derive(Clone, Debug, Deserialize, Serialize)]
pub struct StateRow {
    pub id: Id,
    pub version: u16,
    pub encoding: std::borrow::Cow<'static, str>,
    /// `None` for an entity that was deleted. Its numbers go on.
    pub state: Option<Arc<str>>,
    pub last_event: u64,
    pub last_tag: u32,
    pub last_message: u64,
}

#[derive(Clone, Debug, Deserialize, Serialize)]
pub struct EventRow {
    pub id: Id,
    pub number: u64,
    pub tag: u32,
    pub previous_tag: u32,
    pub name: String,
    pub encoding: std::borrow::Cow<'static, str>,
    pub event: String,
    pub created: Time,
    pub expires: Option<Time>,
}

#[derive(Clone, Debug, Deserialize, Serialize)]
pub struct KeyRow {
    pub id: Id,
    pub key: String,
    pub request: Encoded,
    pub reply: Encoded,
    pub expires: Time,
}

/// The tasks of an entity that run in order: one alarm, or the messages of one sender.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Deserialize, Serialize)]
pub struct Queue {
    pub kind: String,
    pub id: Id,
    /// Empty for an alarm.
    pub sender_kind: String,
    /// The alarm's name, or the sender's id.
    pub name: String,
}

impl Queue {
    pub fn is_alarm(&self) -> bool {
        self.sender_kind.is_empty()
    }
}

/// An alarm or a message.
#[derive(Clone, Debug, Deserialize, Serialize)]
pub struct Task {
    #[serde(flatten)]
    pub queue: Queue,
    pub number: u64,
    pub shard: Shard,
    pub delivery_id: String,
    pub method: String,
    pub request: Encoded,
    pub on_refusal: Option<Encoded>,
    pub trace: Option<Encoded>,
    /// `None` while it is parked or blocked.
    pub due: Option<Time>,
    pub attempts: u32,
    pub error: Option<String>,
}

#[derive(Clone, Debug, Serialize)]
#[serde(tag = "step", rename_all = "snake_case")]
pub enum TaskStep {
    /// Adds or replaces a task.
    Put(Task),
    /// Removes a task that has run. If it is a message that the store lacks, the store refuses the whole shard.
    Finish {
        #[serde(flatten)]
        queue: Queue,
        number: u64,
        delivery_id: String,
    },
    Cancel(Queue),
    CancelAlarms {
        kind: String,
        id: Id,
    },
    /// Clears the times of the messages behind one that has failed, so that no poll finds them.
    Block(Queue),
    /// Makes a queue's last message due. A due queue runs from its head, so that is enough.
    Unblock {
        #[serde(flatten)]
        queue: Queue,
        due: Time,
    },
}

/// What one request stores.
#[derive(Debug, Default)]
pub(crate) struct Change {
    pub(crate) state: Option<StateRow>,
    pub(crate) events: Vec<EventRow>,
    pub(crate) key: Option<KeyRow>,
    pub(crate) steps: Vec<TaskStep>,
}

impl Change {
    /// Returns roughly the number of bytes, which is 0 only if nothing changes.
    pub(crate) fn size(&self) -> usize {
        let state = self.state.iter().map(|row| row.id.len() + row.state.as_deref().map_or(0, str::len));
        let events = self.events.iter().map(|row| row.id.len() + row.event.len());
        let key = self.key.iter().map(|row| row.id.len() + row.request.0.len() + row.reply.0.len());
        let steps = self.steps.iter().map(|step| match step {
            TaskStep::Put(task) => {
                task.on_refusal.iter().chain(&task.trace).chain([&task.request]).map(|term| term.0.len()).sum()
            }
            TaskStep::Block(_) | TaskStep::CancelAlarms { .. } => BULK_STEP,
            _ => 0,
        });
        state.chain(events).chain(key).chain(steps).map(|size| size + ROW_OVERHEAD).sum()
    }
}

/// A shard's part of a batch. A store applies all of it if the shard has the stamp `old`, and otherwise nothing.
#[derive(Clone, Debug)]
pub struct ShardWrite {
    pub shard: Shard,
    pub old: Stamp,
    /// The same for all shards of a batch.
    pub new: Stamp,
    /// No id occurs twice.
    pub states: Vec<StateRow>,
    pub events: Vec<EventRow>,
    pub keys: Vec<KeyRow>,
    /// These apply in order.
    pub steps: Vec<TaskStep>,
}

/// A question about one kind. Its answer is a list of rows.
#[derive(Clone, Debug, Serialize)]
#[serde(tag = "query", rename_all = "snake_case")]
pub enum Query {
    Fences,
    State {
        id: Id,
    },
    Key {
        id: Id,
        key: String,
        now: Time,
    },
    /// Up to [`PAGE`] of an entity's keys, as [`Name`]s.
    Keys {
        id: Id,
    },
    Events {
        id: Id,
        after: u64,
    },
    /// The first tasks of an entity's queues that have a due task, ordered within each queue.
    DueTasks {
        id: Id,
        now: Time,
    },
    /// The entities of the [`LIST`] oldest due tasks, as [`Name`]s.
    DueEntities {
        shards: Vec<Shard>,
        busy: Vec<Id>,
        now: Time,
    },
    /// One [`Backlog`].
    Backlog {
        shards: Vec<Shard>,
        now: Time,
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
    Parked,
    /// One task of an entity.
    Task {
        id: Id,
        delivery_id: String,
    },
}

#[derive(Deserialize, Serialize)]
pub struct Name {
    pub name: String,
}

/// Each count stops at 100 000.
#[derive(Clone, Copy, Debug, Default, Deserialize, Serialize)]
pub struct Backlog {
    pub due: u64,
    pub parked: u64,
}
