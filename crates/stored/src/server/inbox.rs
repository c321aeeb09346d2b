//! Reads an entity's next page of due tasks.
//!
//! The outbox numbers its messages from a sequence. Lower numbers can commit later, so an entity always reads that
//! queue from its start. No cast announces such a message; the poll or the sweep finds it.

use std::collections::BTreeMap;
use std::sync::Arc;

use tokio::time::Instant;

use super::{Obstacle, Session};
use crate::protocol::agenda::{Arrival, Sender, Turn};
use crate::protocol::queries::{DueQueue, QueueStart, ask};
use crate::protocol::rows::{MAX_PAGE, PAGE, PAGE_BYTES, Queue, TaskRow, Time};
use crate::protocol::task::{Task, Work};

/// The most senders whose progress an entity remembers.
const MAX_SENDERS: usize = 10_000;

/// What an entity has done in its session.
#[derive(Default)]
pub(super) struct Inbox {
    /// How many tasks it has started.
    pub(super) started: usize,
    /// The number after each sender's last message that has run. A sender's numbers commit in order, so the store need not look
    /// at the deleted rows before that.
    next_numbers: BTreeMap<Sender, u64>,
    /// Whether its last turn ran all that it had read. Otherwise a large page would be read again and again.
    pub(super) keeps_up: bool,
    /// When the first method of its turn has started. The wait for a slow store before that must not use up the turn.
    pub(super) working_since: Option<Instant>,
}

pub(super) struct Page {
    /// The queue with the oldest due task comes first. There is at least one.
    queues: Vec<DueQueue>,
    pub(super) tasks: Vec<Task>,
    /// Whether the store may have more due tasks for this turn.
    pub(super) is_full: bool,
}

impl Inbox {
    /// Returns `None` if the turn has no task that is due by `until`. The entity's changes must be committed.
    pub(super) async fn read(&self, session: &Session, turn: Turn, until: Time) -> Result<Option<Page>, Obstacle> {
        let Session { host, id, .. } = session;
        let size = if self.keeps_up { MAX_PAGE } else { PAGE };
        let queues: Vec<DueQueue> = match turn.since {
            Some(since) => host.read(ask::DueQueues { id: Arc::clone(id), since, until, size }).await?,
            None => self.announced(turn.arrivals),
        };
        if queues.is_empty() {
            return Ok(None);
        }
        let mut starts = Vec::new();
        for queue in &queues {
            let sender = (queue.sender_kind.clone(), queue.name.clone());
            let number = self.next_numbers.get(&sender).copied().filter(|next| *next <= queue.number).unwrap_or(0);
            starts.push(QueueStart { sender_kind: sender.0, name: sender.1, number });
        }
        let tasks = host.read(ask::NextTasks { id: Arc::clone(id), queues: starts, size }).await?;
        let is_cut = tasks.len() >= PAGE && tasks.iter().map(TaskRow::size).sum::<usize>() > PAGE_BYTES / 2;
        let is_full = is_cut || tasks.len() == size || queues.iter().map(|queue| queue.count).sum::<usize>() >= size;
        Ok(Some(Page { queues, tasks: tasks.into_iter().map(TaskRow::decode).collect(), is_full }))
    }

    /// Returns the queues with announced messages that may not have run yet.
    fn announced(&self, arrivals: BTreeMap<Sender, Arrival>) -> Vec<DueQueue> {
        let mut queues = Vec::new();
        for (sender, Arrival { since, first, last }) in arrivals {
            let next = self.next_numbers.get(&sender).copied().unwrap_or(0);
            if next <= last {
                let (sender_kind, name) = sender;
                queues.push(DueQueue { sender_kind, name, since, number: first.max(next), count: 1 });
            }
        }
        queues.sort_by_key(|queue| queue.since);
        queues
    }

    pub(super) fn finished(&mut self, task: &Task) {
        // Few deleted rows cost little, and most entities never have more. Only an entity commits its numbers in order.
        let Work::Message { sender, .. } = &task.work else { return };
        if self.started < PAGE {
            return;
        }
        if self.next_numbers.len() >= MAX_SENDERS {
            self.next_numbers.clear();
        }
        self.next_numbers.insert((sender.kind.clone(), sender.id.to_string()), task.number + 1);
    }
}

/// Waits for the entity's commits, and then checks that its message is still there. Those commits prove nothing about the message
/// if a standby that lacks it was promoted before them.
pub(super) async fn wait_until_durable(session: &Session, message: Option<&Task>) -> Result<(), Obstacle> {
    session.committed().await?;
    let Some(message) = message else { return Ok(()) };
    let Queue { sender_kind, name, .. } = message.queue();
    let start = QueueStart { sender_kind, name, number: message.number };
    let query = ask::NextTasks { id: Arc::clone(&session.id), queues: vec![start], size: 1 };
    let found = Box::pin(session.host.read(query)).await.map_err(|_| Obstacle::Lost)?;
    if found.first().is_some_and(|task| task.delivery_id == message.delivery_id) { Ok(()) } else { Err(Obstacle::Lost) }
}

impl Page {
    /// Returns the time of the oldest due task.
    pub(super) fn since(&self) -> Time {
        self.queues.first().map_or(Time::MIN, |queue| queue.since)
    }

    pub(super) fn due_part_of(&self, queue: &Queue) -> Option<&DueQueue> {
        self.queues.iter().find(|due| due.sender_kind == queue.sender_kind && due.name == queue.name)
    }
}
