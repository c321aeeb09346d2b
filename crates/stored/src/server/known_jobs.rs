//! Finds an entity's jobs by name, with as few queries as its memory allows.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use futures_util::future::try_join_all;
use tokio::sync::OwnedSemaphorePermit;

use super::{Obstacle, Session};
use crate::host::Host;
use crate::protocol::columns::{Content, Stage, job_sender};
use crate::protocol::journal::Position;
use crate::protocol::queries::ask;
use crate::protocol::rows::{PAGE, TaskRow, TaskStep};
use crate::protocol::task::Task;

/// How many names an entity remembers as changed, and how many as in use.
const MAX_NAMES: usize = 64;

/// What an entity has learned about its jobs in its session. Only it changes them, so that stays true.
#[derive(Clone, Default)]
pub(super) struct KnownJobs {
    /// The rows of those that it has marked as running, and of some that wait.
    rows: BTreeMap<String, KnownRow>,
    in_use: Names,
    /// The names that it has changed last. The store is right about a name once that position is committed.
    changed: VecDeque<(String, Position)>,
    /// The same for all other names.
    earlier: Option<Position>,
}

#[derive(Clone)]
struct KnownRow {
    task: TaskRow,
    /// A waiting job's share of the host's memory for these rows.
    _share: Option<Arc<OwnedSemaphorePermit>>,
}

/// The names of an entity's jobs, in any stage.
#[derive(Clone, Default)]
enum Names {
    #[default]
    Unread,
    All(BTreeSet<String>),
    TooMany,
}

/// What a step does to a job.
pub(super) struct JobChange {
    name: String,
    exists: bool,
    row: Option<KnownRow>,
}

impl JobChange {
    pub(super) fn of(host: &Host, step: &TaskStep) -> Option<JobChange> {
        // A job's `Cancel` is always followed by its next row.
        match step {
            TaskStep::Put(task) if matches!(task.queue.content(), Content::Job(_)) => {
                Some(JobChange { name: task.queue.name.clone(), exists: true, row: KnownRow::of(host, task) })
            }
            TaskStep::Finish { queue, .. } if matches!(queue.content(), Content::Job(_)) => {
                Some(JobChange { name: queue.name.clone(), exists: false, row: None })
            }
            _ => None,
        }
    }
}

impl KnownRow {
    fn of(host: &Host, task: &TaskRow) -> Option<KnownRow> {
        let share = match task.queue.content() {
            Content::Job(Stage::Running) => None,
            Content::Job(Stage::Waiting) if !task.has_failed() => Some(Arc::new(host.jobs.reserve_memory(task)?)),
            _ => return None,
        };
        Some(KnownRow { task: task.clone(), _share: share })
    }
}

impl Names {
    fn of(names: BTreeSet<String>) -> Names {
        if names.len() <= MAX_NAMES { Names::All(names) } else { Names::TooMany }
    }

    fn may_have(&self, name: &str) -> bool {
        match self {
            Names::All(names) => names.contains(name),
            Names::Unread | Names::TooMany => true,
        }
    }
}

impl KnownJobs {
    pub(super) fn record(&mut self, JobChange { name, exists, row }: JobChange, position: Position) {
        match row {
            Some(row) => self.rows.insert(name.clone(), row),
            None => self.rows.remove(&name),
        };
        if let Names::All(names) = &mut self.in_use {
            if exists {
                names.insert(name.clone());
            } else {
                names.remove(&name);
            }
            self.in_use = Names::of(std::mem::take(names));
        }
        if self.changed.len() == MAX_NAMES {
            self.earlier = self.changed.pop_front().map(|(_, position)| position);
        }
        self.changed.push_back((name, position));
    }

    fn last_change(&self, names: &[String]) -> Option<Position> {
        self.changed.iter().rfind(|(name, _)| names.contains(name)).map(|(_, position)| *position).or(self.earlier)
    }
}

/// Reads which names are in use, once in a session. An entity with few jobs then starts another without a query.
pub(super) async fn learn_names(session: &mut Session) -> Result<(), Obstacle> {
    let known = session.known_jobs();
    if !matches!(known.in_use, Names::Unread) {
        return Ok(());
    }
    if !known.changed.is_empty() {
        session.committed().await?;
    }
    let query = ask::Jobs { sender_kind: job_sender(session.host.kind, &session.id) };
    let stored = session.host.read(query).await?;
    session.known_jobs().in_use = Names::of(stored.into_iter().map(|row| row.name).collect());
    Ok(())
}

/// Returns the jobs with these names, in any stage.
pub(super) async fn find(session: &Session, mut names: Vec<String>) -> Result<BTreeMap<String, Task>, Obstacle> {
    let Session { host, id, .. } = session;
    let mut found = BTreeMap::new();
    if let Some(known) = &session.jobs {
        found.extend(names.iter().filter_map(|name| Some((name.clone(), known.rows.get(name)?.task.clone().decode()))));
        names.retain(|name| !found.contains_key(name) && known.in_use.may_have(name));
        if !names.is_empty()
            && let Some(position) = known.last_change(&names)
            && !host.committed(position).await
        {
            return Err(Obstacle::Lost);
        }
    }
    let ask =
        |names: &[String]| host.read(ask::NamedJobs { sender_kind: job_sender(host.kind, id), names: names.to_vec() });
    for task in try_join_all(names.chunks(PAGE).map(ask)).await?.into_iter().flatten() {
        found.insert(task.queue.name.clone(), task.decode());
    }
    Ok(found)
}
