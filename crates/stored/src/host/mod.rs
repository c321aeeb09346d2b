//! What the entities of one kind share on a node: the journal, and the tasks that talk to the store.

mod reader;
mod scheduler;
mod telemetry;
mod writer;

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use beamline_entities::internal::shard_of_id;
use beamline_entities::{Entities, Sharding};
use beamline_node::Node;
use beamline_node::internal::hosting::{self, ReplyTo};
use futures_util::FutureExt;
use serde::de::DeserializeOwned;
use tokio::sync::{Notify, oneshot};

use self::reader::Reader;
pub use self::telemetry::Status;
use self::telemetry::Telemetry;
use crate::error::StoreError;
use crate::lock;
use crate::protocol::journal::{Journal, Position, Progress};
use crate::protocol::rows::{Change, Claim, Id, Query, Shard, Time};
use crate::protocol::wire::Builtin;
use crate::store::{Store, rows};

/// What held output counts as, in addition to its term.
const OUTPUT_OVERHEAD: usize = 128;

/// The pause before a request that the store has failed is made again.
const RETRY_DELAY: Duration = Duration::from_millis(100);

/// How often an entity asks for its shard before its request fails. The last owner's commit may still hold it.
const CLAIM_ATTEMPTS: usize = 30;

pub(crate) const LOST: &str = "the store did not confirm the commit, so the request may or may not have taken effect";

#[derive(Clone, Copy, Debug)]
pub(crate) struct Settings {
    pub(crate) shards: u16,
    pub(crate) key_retention: Duration,
    pub(crate) event_retention: Option<Duration>,
    pub(crate) max_attempts: u32,
}

/// What must not leave the node before a commit.
pub(crate) enum Output {
    Reply(Arc<dyn ReplyTo>, Vec<u8>),
    Fault(Arc<dyn ReplyTo>, String),
    Signal(oneshot::Sender<()>),
    /// Tells the host of this kind and id to look for a new message.
    Wake(&'static str, Id),
}

pub(crate) struct Host {
    pub(crate) node: Node,
    pub(crate) kind: &'static str,
    pub(crate) store: Store,
    pub(crate) settings: Settings,
    pub(crate) telemetry: Telemetry,
    journal: Mutex<Journal<Output>>,
    /// The writer drops each sender once it has tried the claim.
    claims: Mutex<Vec<(Claim, oneshot::Sender<()>)>>,
    /// Why the store has rejected the commits of these tasks, by delivery id.
    pub(crate) rejected: Mutex<BTreeMap<String, String>>,
    reader: Reader,
    /// Pages of events are large, and must not hold up or fail the other queries.
    event_reader: Reader,
    has_writes: Notify,
    pub(crate) has_tasks: Notify,
}

impl Host {
    pub(crate) fn new(node: &Node, kind: &'static str, store: Store, settings: Settings) -> Arc<Host> {
        Arc::new(Host {
            node: node.weak(),
            kind,
            store,
            settings,
            telemetry: Telemetry::new(node, kind),
            journal: Mutex::new(Journal::new(settings.shards)),
            claims: Mutex::default(),
            rejected: Mutex::default(),
            reader: Reader::new(256),
            event_reader: Reader::new(16),
            has_writes: Notify::new(),
            has_tasks: Notify::new(),
        })
    }

    pub(crate) fn start<P: 'static>(self: &Arc<Self>, entities: Entities<P>) {
        hosting::spawn_task(&self.node, writer::run(Arc::clone(self)));
        hosting::spawn_task(&self.node, reader::run(Arc::clone(self), |host| &host.reader));
        hosting::spawn_task(&self.node, reader::run(Arc::clone(self), |host| &host.event_reader));
        hosting::spawn_task(&self.node, scheduler::run(Arc::clone(self), entities));
        hosting::spawn_task(&self.node, scheduler::maintain(Arc::clone(self)));
    }

    pub(crate) fn now(&self) -> Time {
        self.store.backend.now()
    }

    pub(crate) fn shard_of(&self, id: &str) -> Shard {
        shard_of_id(id, self.settings.shards)
    }

    /// Returns a position from which an entity can load: its shard is fenced, and its predecessor's changes are in the store.
    pub(crate) async fn join(&self, id: &str, token: u64) -> Result<Position, StoreError> {
        let shard = self.shard_of(id);
        for attempt in 0..CLAIM_ATTEMPTS {
            let end = lock(&self.journal).end(shard, token);
            if let Some(end) = end
                && self.committed(end).await
            {
                return Ok(end);
            }
            if attempt > 0 {
                tokio::time::sleep(RETRY_DELAY).await;
            }
            let (done, tried) = oneshot::channel();
            lock(&self.claims).push((Claim { shard, token }, done));
            self.has_writes.notify_one();
            let _ = tried.await;
        }
        Err(StoreError::unavailable("it does not respond, or another host has the shard"))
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

    pub(crate) fn write(&self, position: &mut Position, change: Change) {
        if change.size() > 0 {
            lock(&self.journal).write(position, change);
            self.has_writes.notify_one();
        }
    }

    pub(crate) fn send_after(&self, position: Position, output: Output) {
        let size = match &output {
            Output::Reply(_, reply) => reply.len(),
            Output::Fault(_, message) => message.len(),
            Output::Signal(_) | Output::Wake(..) => 0,
        };
        let returned = lock(&self.journal).hold(position, OUTPUT_OVERHEAD + size, output);
        match returned {
            Some((Progress::Committed, output)) => self.release(output),
            Some((_, output)) => discard([output]),
            None => {}
        }
    }

    fn release(&self, output: Output) {
        match output {
            Output::Reply(caller, reply) => caller.reply(&reply),
            Output::Fault(caller, message) => caller.fail(&message.into()),
            Output::Signal(signal) => signal.send(()).unwrap_or_default(),
            // If this is lost, the receiver's next poll finds the message.
            Output::Wake(kind, id) => {
                if let Ok(entities) = self.node.entity_client::<()>(kind) {
                    entities.get(id).cast(Builtin::Wake.wrap()).now_or_never();
                }
            }
        }
    }

    /// Reads rows, in one request together with the queries of other entities.
    pub(crate) async fn read<Row: DeserializeOwned>(&self, query: Query) -> Result<Vec<Row>, Arc<StoreError>> {
        let reader = if matches!(query, Query::Events { .. }) { &self.event_reader } else { &self.reader };
        Ok(rows(reader.ask(query).await?)?)
    }
}

/// Fails the output of a session that has ended.
fn discard(outputs: impl IntoIterator<Item = Output>) {
    for output in outputs {
        if let Output::Reply(caller, _) | Output::Fault(caller, _) = output {
            caller.fail(&LOST.into());
        }
    }
}
