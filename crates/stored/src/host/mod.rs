//! What the entities of one kind share on a node: the `Writer`, the `Search`, and the tasks that talk to the store.

mod backoff;
mod health;
pub(crate) mod jobs;
mod kinds;
mod leeway;
mod lookup;
mod maintenance;
mod panics;
mod poller;
mod reader;
pub(crate) mod releases;
mod telemetry;
mod trust;
mod turns;
mod wakes;
mod writer;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use beamline_entities::Entities;
use beamline_entities::internal::{Clock, Placement, TRUST_TIME, shard_of_id};
use beamline_node::internal::Fault;
use beamline_node::internal::hosting::ReplyTo;
use beamline_node::{ErrorChain, Node};
use beamline_term::Term;
use beamline_term::internal::spare_buffers::MessageBuffer;
use beamline_term::serde::write;
use beamline_util::lock;
use serde::Serialize;
use tokio::sync::{Notify, oneshot};
use tokio::time::Instant;

use self::health::{Activity, Health};
use self::jobs::Jobs;
pub(crate) use self::kinds::Kinds;
use self::reader::Reader;
pub use self::telemetry::Status;
use self::telemetry::Telemetry;
use self::trust::Trust;
use crate::entity::Definition;
use crate::error::StoreError;
use crate::protocol::agenda::{Agenda, Turn};
use crate::protocol::event_batch::EventBatch;
use crate::protocol::journal::{Position, Progress};
use crate::protocol::queries::{Ask, Query};
use crate::protocol::rows::{Change, Claim, EntityWrite, EventRange, Id, Shard, TaskStep, Time};
use crate::protocol::search::{Search, View};
use crate::protocol::times::CLAIM_TIME;
pub(crate) use crate::protocol::writer::LOST;
use crate::protocol::writer::Writer;
use crate::store::{Store, rows};

/// What held output counts as, in addition to its term.
const OUTPUT_OVERHEAD: usize = 128;

/// How often an entity asks for its shard. The last owner's commit may still hold it.
const CLAIM_INTERVAL: Duration = Duration::from_millis(100);

/// How many rejected or marked tasks are remembered. Those of a shard that has moved are never asked for.
const MAX_REMEMBERED: usize = 10_000;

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
    Fault(Arc<dyn ReplyTo>, Fault),
    Signal(oneshot::Sender<()>),
}

impl Output {
    pub(crate) fn reply(caller: &Arc<dyn ReplyTo>, value: &impl Serialize) -> Output {
        let mut reply = Vec::new();
        match write(value, &mut reply) {
            Ok(()) => Output::Reply(Arc::clone(caller), reply),
            Err(error) => Output::Fault(Arc::clone(caller), ErrorChain(&error).to_string().into()),
        }
    }
}

pub(crate) struct Host {
    pub(crate) node: Node,
    pub(crate) clock: Clock,
    pub(crate) kind: &'static str,
    pub(crate) definition: Definition,
    pub(crate) placement: Placement,
    pub(crate) store: Store,
    pub(crate) settings: Settings,
    pub(crate) telemetry: Telemetry,
    pub(crate) jobs: Jobs,
    writer: Mutex<Writer<Output>>,
    /// Lock this before the agenda.
    search: Mutex<Search>,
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
    trust: Trust,
    has_writes: Notify,
    has_turns: Notify,
    /// An entity is about to load from a shard that was not in use.
    has_claims: Notify,
    /// One for each shard.
    has_losses: Vec<Notify>,
}

impl Host {
    pub(crate) fn new(node: &Node, definition: Definition, store: Store, settings: Settings, jobs: Jobs) -> Arc<Host> {
        let trust_time = if settings.allows_evictions { TRUST_TIME } else { Duration::MAX };
        let search = Search::new(jobs.count_lanes(), store.backend.now());
        Arc::new(Host {
            node: node.weak(),
            clock: Clock::start(),
            kind: definition.kind,
            definition,
            placement: Placement::default(),
            store,
            settings,
            telemetry: Telemetry::new(node, definition.kind),
            jobs,
            writer: Mutex::new(Writer::new(settings.shards, trust_time)),
            search: Mutex::new(search),
            rejected: Mutex::default(),
            marked: Mutex::default(),
            agenda: Mutex::default(),
            receivers: node.extension(),
            health: Health::default(),
            reader: Reader::new(256),
            event_reader: Reader::new(16),
            trust: Trust::default(),
            has_writes: Notify::new(),
            has_turns: Notify::new(),
            has_claims: Notify::new(),
            has_losses: (0..settings.shards).map(|_| Notify::new()).collect(),
        })
    }

    pub(crate) fn start(self: &Arc<Self>, entities: Entities<Term>, kinds: &Arc<Kinds>) {
        self.add_receiver(self.kind);
        self.store.add_worker(Arc::downgrade(self) as _);
        jobs::start(self);
        self.spawn(writer::run(Arc::clone(self), Arc::clone(kinds)));
        self.spawn(reader::run(Arc::clone(self), |host| &host.reader));
        self.spawn(reader::run(Arc::clone(self), |host| &host.event_reader));
        self.spawn(trust::run(Arc::clone(self)));
        self.spawn(turns::run(Arc::clone(self), entities));
    }

    pub(crate) fn now(&self) -> Time {
        self.store.backend.now()
    }

    pub(crate) fn shard_of(&self, id: &str) -> Shard {
        shard_of_id(id, self.settings.shards)
    }

    fn has_shard(&self, shard: Shard) -> bool {
        self.placement.running().contains(&shard)
    }

    /// Returns a position from which an entity can load: its shard is fenced, and its predecessor's changes are in the store.
    pub(crate) async fn join(&self, id: &str, token: u64) -> Result<Position, StoreError> {
        let shard = self.shard_of(id);
        let started = Instant::now();
        for attempt in 0.. {
            let end = lock(&self.writer).journal.join(shard, token);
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
            lock(&self.writer).claim(Claim { shard, token }, Output::Signal(done));
            self.has_writes.notify_one();
            self.has_claims.notify_one();
            let _ = tried.await;
        }
        let cause = self.health.last_error().unwrap_or_else(|| "another host has the shard".to_owned());
        Err(StoreError::unavailable(cause.trim_start_matches("cannot use the store: ")))
    }

    pub(crate) fn progress(&self, position: Position) -> Progress {
        lock(&self.writer).journal.progress(position)
    }

    /// Completes once a position is lost, as after a restore or an eviction.
    pub(crate) async fn lost(&self, position: Position) {
        loop {
            let next_loss = self.has_losses[usize::from(position.shard)].notified();
            if self.progress(position) == Progress::Lost {
                return;
            }
            next_loss.await;
        }
    }

    pub(crate) fn is_full(&self) -> bool {
        lock(&self.writer).journal.is_full()
    }

    /// Waits for the changes up to `position`, and returns whether they were committed.
    pub(crate) async fn committed(&self, position: Position) -> bool {
        let (signal, committed) = oneshot::channel();
        self.send_after(position, Output::Signal(signal));
        committed.await.is_ok()
    }

    pub(crate) fn write(&self, position: &mut Position, id: &Id, change: Change) {
        if change.size() > 0 {
            lock(&self.writer).journal.write(position, id, change);
            self.has_writes.notify_one();
        }
    }

    /// Makes an entity's output wait for another commit, and so until all that it has read is durable. That commit only starts
    /// when something waits for it, so it is usually the one with the entity's next change.
    pub(crate) fn depend_on_next_commit(&self, position: &mut Position, id: &Id) {
        lock(&self.writer).journal.write(position, id, Change::default());
    }

    pub(crate) fn send_after(&self, position: Position, output: Output) {
        self.hold(lock(&self.writer), position, output);
    }

    fn hold(&self, mut writer: MutexGuard<'_, Writer<Output>>, position: Position, output: Output) {
        let size = match &output {
            Output::Reply(_, reply) => reply.len(),
            Output::Fault(_, fault) => fault.message.len(),
            Output::Signal(_) => 0,
        };
        let returned = writer.journal.hold(position, OUTPUT_OVERHEAD + size, output);
        drop(writer);
        match returned {
            Some((Progress::Committed, output)) => self.release(output),
            Some((_, output)) => discard([output], LOST),
            None => self.has_writes.notify_one(),
        }
    }

    fn release(&self, output: Output) {
        match output {
            Output::Reply(caller, reply) => caller.reply(&MessageBuffer::from(reply)),
            Output::Fault(caller, fault) => caller.fail(&fault.into_reason()),
            Output::Signal(signal) => signal.send(()).unwrap_or_default(),
        }
    }

    /// Reads rows, in one request together with the queries of other entities.
    pub(crate) async fn read<Q: Ask>(&self, query: Q) -> Result<Vec<Q::Row>, Arc<StoreError>> {
        let query = query.into();
        let reader = if matches!(query, Query::Events { .. }) { &self.event_reader } else { &self.reader };
        Ok(rows::<Q>(reader.ask(query).await?)?)
    }

    /// Reads many events at once. It can leave out any of them.
    pub(crate) async fn read_events(&self, range: EventRange) -> EventBatch {
        self.event_reader.read_range(self, range).await
    }

    fn remember_rejection(&self, write: &EntityWrite, error: &str) {
        let mut rejected = lock(&self.rejected);
        for step in &write.steps {
            if let TaskStep::Finish { delivery_id, .. } = step {
                if rejected.len() >= MAX_REMEMBERED {
                    rejected.pop_first();
                }
                rejected.insert(delivery_id.clone(), error.to_owned());
            }
        }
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

    /// The view is taken under the lock, so it has each shard whose arrival has restarted the search.
    fn with_search<T>(&self, ask: impl FnOnce(&mut Search, &View) -> T) -> T {
        let mut search = lock(&self.search);
        let shards = if self.node.is_draining() { Vec::new() } else { self.placement.tokens() };
        ask(&mut search, &View { shards, now: self.clock.now(), time: self.now() })
    }
}

/// The store's health.
impl Host {
    fn record(&self, activity: Activity, started: Instant, error: Option<&StoreError>) {
        if let Some(error) = error {
            self.telemetry.record_error(error);
        }
        if self.health.record(activity, started, error.map(|error| ErrorChain(error).to_string())) {
            self.placement.report(self.health.trouble());
        }
    }
}

/// Fails output that must never be sent.
fn discard(outputs: impl IntoIterator<Item = Output>, reason: &str) {
    for output in outputs {
        if let Output::Reply(caller, _) | Output::Fault(caller, _) = output {
            caller.lose(reason);
        }
    }
}
