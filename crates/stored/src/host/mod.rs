//! What the entities of one kind share on a node: the journal, and the tasks that talk to the store.

mod backoff;
mod commit;
mod health;
pub(crate) mod jobs;
mod kinds;
mod leeway;
mod maintenance;
mod penalties;
mod poller;
mod reader;
mod sweep;
mod telemetry;
mod trust;
mod turns;
mod wakes;
mod writer;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::AtomicBool;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use beamline_entities::Entities;
use beamline_entities::internal::{Clock, TRUST_TIME, running_shards, set_commit_trouble, shard_of_id};
use beamline_node::internal::hosting::{self, ReplyTo};
use beamline_node::{ErrorChain, Node};
use beamline_term::serde::write;
use serde::Serialize;
use tokio::sync::{Notify, oneshot};
use tokio::time::Instant;

use self::health::{Activity, Health};
use self::jobs::Jobs;
pub(crate) use self::kinds::Kinds;
use self::leeway::Pace;
use self::reader::Reader;
pub use self::telemetry::Status;
use self::telemetry::Telemetry;
use crate::error::StoreError;
use crate::lock;
use crate::protocol::agenda::{Agenda, Turn};
use crate::protocol::journal::{Journal, Position, Progress};
use crate::protocol::queries::{Ask, DueGroup, Query};
use crate::protocol::rows::{Change, Claim, EntityWrite, Id, Shard, TaskStep, Time};
use crate::protocol::scan::Scan;
use crate::store::{Store, StoreFuture, rows};

/// What held output counts as, in addition to its term.
const OUTPUT_OVERHEAD: usize = 128;

/// How long an entity asks for its shard before its request fails, and how often. The last owner's commit may still hold it.
const CLAIM_TIME: Duration = Duration::from_secs(3);
const CLAIM_INTERVAL: Duration = Duration::from_millis(100);

/// How many rejected or marked tasks are remembered. Those of a shard that has moved are never asked for.
const MAX_REMEMBERED: usize = 10_000;

pub(crate) const LOST: &str = "the store did not confirm the commit, so the request may or may not have taken effect";

#[derive(Clone, Copy, Debug)]
pub(crate) struct Settings {
    pub(crate) shards: u16,
    pub(crate) key_retention: Duration,
    pub(crate) event_retention: Option<Duration>,
    pub(crate) max_attempts: u32,
    /// The longest timeout of an alarm or a message.
    pub(crate) longest_task: Duration,
    /// Whether other hosts can take its shards before its lease has expired.
    pub(crate) allows_evictions: bool,
    /// The fingerprint of the type's default, unless that can change.
    pub(crate) constant_default: Option<u64>,
}

/// What must not leave the node before a commit.
pub(crate) enum Output {
    Reply(Arc<dyn ReplyTo>, Vec<u8>),
    Fault(Arc<dyn ReplyTo>, String),
    Signal(oneshot::Sender<()>),
}

impl Output {
    pub(crate) fn reply(caller: &Arc<dyn ReplyTo>, value: &impl Serialize) -> Output {
        let mut reply = Vec::new();
        match write(value, &mut reply) {
            Ok(()) => Output::Reply(Arc::clone(caller), reply),
            Err(error) => Output::Fault(Arc::clone(caller), ErrorChain(&error).to_string()),
        }
    }
}

pub(crate) struct Host {
    pub(crate) node: Node,
    pub(crate) clock: Clock,
    pub(crate) kind: &'static str,
    pub(crate) store: Store,
    pub(crate) settings: Settings,
    pub(crate) telemetry: Telemetry,
    pub(crate) jobs: Jobs,
    journal: Mutex<Journal<Output>>,
    /// The writer drops each sender once it has tried the claim.
    claims: Mutex<Vec<(Claim, oneshot::Sender<()>)>>,
    /// Why the store has rejected the commits of these tasks, by delivery id.
    pub(crate) rejected: Mutex<BTreeMap<String, String>>,
    /// The tasks that this host has marked, each with its shard's token.
    marked: Mutex<BTreeSet<(u64, String)>>,
    agenda: Mutex<Agenda>,
    receivers: Arc<wakes::Receivers>,
    health: Health,
    reader: Reader,
    /// Pages of events are large, and must not hold up or fail the other queries.
    event_reader: Reader,
    /// The entity for which all shards are about to be confirmed, or have just been.
    refresh: Mutex<Option<(Position, Id)>>,
    needs_refresh: Notify,
    pace: Mutex<Pace>,
    has_writes: Notify,
    has_turns: Notify,
    /// Whether the store may have other stamps than the journal.
    doubts_fences: AtomicBool,
    was_restored: AtomicBool,
    /// Whether the host may have due tasks that its polls have passed.
    must_sweep: AtomicBool,
}

impl Host {
    pub(crate) fn new(node: &Node, kind: &'static str, store: Store, settings: Settings, jobs: Jobs) -> Arc<Host> {
        let trust_time = if settings.allows_evictions { TRUST_TIME } else { Duration::MAX };
        Arc::new(Host {
            node: node.weak(),
            clock: Clock::start(),
            kind,
            store,
            settings,
            telemetry: Telemetry::new(node, kind),
            jobs,
            journal: Mutex::new(Journal::new(settings.shards, trust_time)),
            claims: Mutex::default(),
            rejected: Mutex::default(),
            marked: Mutex::default(),
            agenda: Mutex::default(),
            receivers: hosting::extension(node),
            health: Health::default(),
            reader: Reader::new(256),
            event_reader: Reader::new(16),
            refresh: Mutex::default(),
            needs_refresh: Notify::new(),
            pace: Mutex::default(),
            has_writes: Notify::new(),
            has_turns: Notify::new(),
            doubts_fences: AtomicBool::new(false),
            was_restored: AtomicBool::new(false),
            must_sweep: AtomicBool::new(false),
        })
    }

    pub(crate) fn start<P: 'static>(self: &Arc<Self>, entities: Entities<P>) {
        self.add_receiver(self.kind);
        self.store.add_worker(Arc::downgrade(self) as _);
        jobs::start(self);
        hosting::spawn_task(&self.node, writer::run(Arc::clone(self)));
        hosting::spawn_task(&self.node, reader::run(Arc::clone(self), |host| &host.reader));
        hosting::spawn_task(&self.node, reader::run(Arc::clone(self), |host| &host.event_reader));
        hosting::spawn_task(&self.node, trust::run(Arc::clone(self)));
        hosting::spawn_task(&self.node, turns::run(Arc::clone(self), entities));
    }

    pub(crate) fn now(&self) -> Time {
        self.store.backend.now()
    }

    pub(crate) fn shard_of(&self, id: &str) -> Shard {
        shard_of_id(id, self.settings.shards)
    }

    fn has_shard(&self, shard: Shard) -> bool {
        running_shards(&self.node, self.kind).contains(&shard)
    }

    /// Returns a position from which an entity can load: its shard is fenced, and its predecessor's changes are in the store.
    pub(crate) async fn join(&self, id: &str, token: u64) -> Result<Position, StoreError> {
        let shard = self.shard_of(id);
        let started = Instant::now();
        for attempt in 0.. {
            let end = lock(&self.journal).join(shard, token);
            if let Some(end) = end
                && self.committed(end).await
            {
                return Ok(end);
            }
            if attempt > 0 {
                if started.elapsed() >= CLAIM_TIME {
                    break;
                }
                tokio::time::sleep(CLAIM_INTERVAL).await;
            }
            let (done, tried) = oneshot::channel();
            lock(&self.claims).push((Claim { shard, token }, done));
            self.has_writes.notify_one();
            let _ = tried.await;
        }
        let cause = self.health.last_error().unwrap_or_else(|| "another host has the shard".to_owned());
        Err(StoreError::unavailable(cause.trim_start_matches("cannot use the store: ")))
    }

    pub(crate) fn progress(&self, position: Position) -> Progress {
        lock(&self.journal).progress(position)
    }

    pub(crate) fn is_full(&self) -> bool {
        lock(&self.journal).is_full()
    }

    /// Waits for the changes up to `position`, and returns whether they were committed.
    pub(crate) async fn committed(&self, position: Position) -> bool {
        let (signal, committed) = oneshot::channel();
        self.send_after(position, Output::Signal(signal));
        committed.await.is_ok()
    }

    pub(crate) fn write(&self, position: &mut Position, id: &Id, change: Change) {
        if change.size() > 0 {
            lock(&self.journal).write(position, id, change);
            self.has_writes.notify_one();
        }
    }

    /// Makes an entity's output wait for another commit, and so until all that it has read is durable. That commit only starts
    /// when something waits for it, so it is usually the one with the entity's next change.
    pub(crate) fn depend_on_next_commit(&self, position: &mut Position, id: &Id) {
        lock(&self.journal).write(position, id, Change::default());
    }

    pub(crate) fn send_after(&self, position: Position, output: Output) {
        self.hold(lock(&self.journal), position, output);
    }

    fn hold(&self, mut journal: MutexGuard<'_, Journal<Output>>, position: Position, output: Output) {
        let size = match &output {
            Output::Reply(_, reply) => reply.len(),
            Output::Fault(_, message) => message.len(),
            Output::Signal(_) => 0,
        };
        let returned = journal.hold(position, OUTPUT_OVERHEAD + size, output);
        drop(journal);
        match returned {
            Some((Progress::Committed, output)) => self.release(output),
            Some((_, output)) => discard([output], LOST),
            None => self.has_writes.notify_one(),
        }
    }

    fn release(&self, output: Output) {
        match output {
            Output::Reply(caller, reply) => caller.reply(&reply),
            Output::Fault(caller, message) => caller.fail(&message.into()),
            Output::Signal(signal) => signal.send(()).unwrap_or_default(),
        }
    }

    /// Reads rows, in one request together with the queries of other entities.
    pub(crate) async fn read<Q: Ask>(&self, query: Q) -> Result<Vec<Q::Row>, Arc<StoreError>> {
        let query = query.into();
        let reader = if matches!(query, Query::Events { .. }) { &self.event_reader } else { &self.reader };
        Ok(rows::<Q>(reader.ask(query).await?)?)
    }

    /// Drops the changes of an entity, which then loads again. Its tasks in them count as failed when they come up again.
    fn fail_entity(&self, shard: Shard, write: &EntityWrite, error: &str) {
        let mut rejected = lock(&self.rejected);
        for step in &write.steps {
            if let TaskStep::Finish { delivery_id, .. } = step {
                if rejected.len() >= MAX_REMEMBERED {
                    rejected.pop_first();
                }
                rejected.insert(delivery_id.clone(), error.to_owned());
            }
        }
        drop(rejected);
        let dropped = lock(&self.journal).end_tenure(shard, write.tenure);
        discard(dropped, error);
    }
}

/// Due tasks.
impl Host {
    pub(crate) fn request_turn(&self, id: &Id, turn: Turn) {
        lock(&self.agenda).add_or_remember(id, turn);
        self.has_turns.notify_one();
    }

    pub(crate) fn take_turn(&self, id: &Id) -> Turn {
        lock(&self.agenda).take_running(id)
    }

    pub(crate) fn has_marked(&self, token: u64, delivery_id: &str) -> bool {
        lock(&self.marked).contains(&(token, delivery_id.to_owned()))
    }

    pub(crate) fn remember_mark(&self, token: u64, delivery_id: &str) {
        let mut marked = lock(&self.marked);
        if marked.len() >= MAX_REMEMBERED {
            marked.pop_first();
        }
        marked.insert((token, delivery_id.to_owned()));
    }

    /// Returns the pause before a scan's next page.
    fn page_pause(&self) -> Duration {
        Duration::from_millis(if lock(&self.agenda).is_full() { 20 } else { 1 })
    }

    fn advance(&self, scan: &mut Scan, groups: Vec<DueGroup>) -> Option<Time> {
        let end = scan.advance(groups, &mut lock(&self.agenda));
        self.has_turns.notify_one();
        end
    }
}

/// The store's health.
impl Host {
    async fn watch<T>(&self, activity: Activity, request: StoreFuture<'_, T>) -> Result<T, StoreError> {
        let started = Instant::now();
        let result = request.await;
        self.record(activity, started, result.as_ref().err());
        result
    }

    fn record(&self, activity: Activity, started: Instant, error: Option<&StoreError>) {
        if let Some(error) = error {
            self.telemetry.record_error(error);
        }
        if self.health.record(activity, started, error.map(|error| ErrorChain(error).to_string())) {
            set_commit_trouble(&self.node, self.kind, self.health.trouble());
        }
    }
}

/// Fails output that must never be sent.
fn discard(outputs: impl IntoIterator<Item = Output>, reason: &str) {
    for output in outputs {
        if let Output::Reply(caller, _) | Output::Fault(caller, _) = output {
            caller.fail(&reason.into());
        }
    }
}
