//! Connects a user's server to its slot: how it starts, where its work comes from, and what it leaves behind.

use std::error::Error;
use std::fmt::{self, Display};
use std::str::FromStr;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::task::{Context, Poll};
use std::time::Duration;

use ::serde::de::DeserializeOwned;
use beamline_node::internal::hosting::{self, Feed, Work};
use beamline_node::{ErrorChain, GenServer};
use beamline_term::codec::Decoder;
use beamline_term::{Pid, Term, escape_controls, serde};
use bytes::Bytes;
use tracing::error;

use super::slot::Slot;
use super::table::Table;
use crate::client::{CALLER, Caller};
use crate::protocol::{Loss, StopReason, Token};

/// What a starting entity learns from its host.
pub struct EntityContext {
    token: Token,
    state: Option<Bytes>,
}

impl EntityContext {
    /// Returns the fencing token, which grows with each change of owner. Store it with the entity's data, and reject
    /// writes with a lower one. It fits into a signed 64-bit column.
    ///
    /// Only a [lease store](crate::Leases) guarantees that no two nodes get the same token. An entity that restarts on
    /// the same node can have the same one again.
    pub fn token(&self) -> u64 {
        self.token.get()
    }

    /// Returns the state that the entity's predecessor [handed over](crate::EntitiesBuilder::hand_over), if there is one.
    ///
    /// # Errors
    /// Fails if the state is not a `T`, for example because an older release saved it. It is kept for the next attempt
    /// until the entity has started.
    pub fn inherited<T: DeserializeOwned>(&self) -> Result<Option<T>, serde::Error> {
        self.state.as_ref().map(|state| serde::read(&mut Decoder::new(state))).transpose()
    }
}

impl fmt::Debug for EntityContext {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("EntityContext").field("token", &self.token()).finish_non_exhaustive()
    }
}

/// What the function that starts an entity can return: a [`GenServer`], or a `Result` with one.
///
/// The compiler infers `Marker`. You cannot implement this trait.
#[diagnostic::on_unimplemented(
    message = "an entity cannot be a `{Self}`",
    note = "return a `GenServer`, or a `Result` with one and an error"
)]
pub trait IntoEntity<Marker>: sealed::Sealed<Marker> {
    /// The entity's server.
    type Server: GenServer;

    #[doc(hidden)]
    fn into_server(self) -> Result<Self::Server, Box<dyn Error + Send + Sync>>;
}

mod sealed {
    pub trait Sealed<Marker> {}

    pub enum Plain {}
    pub enum Fallible {}

    impl<S> Sealed<Plain> for S {}
    impl<S, E> Sealed<Fallible> for Result<S, E> {}
}

impl<S: GenServer> IntoEntity<sealed::Plain> for S {
    type Server = S;

    fn into_server(self) -> Result<S, Box<dyn Error + Send + Sync>> {
        Ok(self)
    }
}

impl<S: GenServer, E: Into<Box<dyn Error + Send + Sync>>> IntoEntity<sealed::Fallible> for Result<S, E> {
    type Server = S;

    fn into_server(self) -> Result<S, Box<dyn Error + Send + Sync>> {
        self.map_err(Into::into)
    }
}

/// Creates a server from an id. An error is a text for the caller and the log.
pub(crate) type Load<S> = dyn Fn(Arc<str>, EntityContext) -> Loading<S> + Send + Sync;
type Loading<S> = std::pin::Pin<Box<dyn Future<Output = Result<S, Term>> + Send>>;

/// Encodes the state that a server hands over.
pub(crate) type Save<S> = dyn Fn(S) -> Result<Vec<u8>, serde::Error> + Send + Sync;

/// Wraps a user's function. All of the user's code runs in the returned future, and so in the entity's process.
pub(crate) fn loader<Id, Fut, Marker, S>(
    start: impl Fn(Id, EntityContext) -> Fut + Send + Sync + 'static,
) -> Box<Load<S>>
where
    Id: FromStr + Display,
    Fut: Future<Output: IntoEntity<Marker, Server = S>> + Send + 'static,
{
    let start = Arc::new(start);
    Box::new(move |text, context| {
        let start = Arc::clone(&start);
        Box::pin(async move {
            // Otherwise "7" and "007" would be two entities with one id.
            let parsed = text.parse().ok().filter(|id: &Id| id.to_string() == *text);
            let starting = parsed.map(|id| start(id, context)).ok_or("the id is invalid, or not in its usual form")?;
            starting.await.into_server().map_err(|error| ErrorChain(&*error).to_string().into())
        })
    })
}

/// A kind's server type, hidden from the table.
pub(crate) trait Launcher: Send + Sync {
    /// Spawns the process for a slot. When it is gone, the table receives an [`Exit`].
    fn launch(self: Arc<Self>, table: Arc<Table>, slot: Arc<Slot>, token: Token, state: Option<Bytes>) -> Pid;

    fn hands_over(&self) -> bool;
}

pub(crate) struct Behaviour<S> {
    pub(crate) server_name: &'static str,
    pub(crate) load: Box<Load<S>>,
    pub(crate) save: Option<Box<Save<S>>>,
}

impl<S: GenServer> Launcher for Behaviour<S> {
    fn launch(self: Arc<Self>, table: Arc<Table>, slot: Arc<Slot>, token: Token, state: Option<Bytes>) -> Pid {
        let loading = (self.load)(Arc::clone(&slot.id), EntityContext { token, state });
        let feed = SlotFeed { behaviour: self, table: Arc::clone(&table), slot, stopping: None, end: End::NotStarted };
        hosting::spawn_hosted(&table.node, loading, feed)
    }

    fn hands_over(&self) -> bool {
        self.save.is_some()
    }
}

/// The report that an entity's process is gone.
pub(crate) struct Exit {
    pub(super) slot: Arc<Slot>,
    pub(super) end: End,
    /// Why the host had stopped it, if it had.
    pub(super) reason: Option<StopReason>,
}

/// How far a process got.
pub(super) enum End {
    NotStarted,
    StartFailed(Box<Term>),
    /// It has started, but has not taken a request.
    Started,
    Working,
    /// It has run `terminate`, and may have left a state for its successor.
    Stopped(Option<Box<Bytes>>),
}

struct SlotFeed<S> {
    behaviour: Arc<Behaviour<S>>,
    table: Arc<Table>,
    slot: Arc<Slot>,
    stopping: Option<StopReason>,
    end: End,
}

impl<S: GenServer> Feed<S> for SlotFeed<S> {
    type Scope = (&'static str, Arc<dyn Caller>);

    fn server_name(&self) -> &'static str {
        self.behaviour.server_name
    }

    fn enter(&self) -> Self::Scope {
        self.slot.is_waiting.store(false, Relaxed);
        (self.table.kind, Arc::clone(&self.slot) as _)
    }

    fn within<T>(scope: Self::Scope, code: impl Future<Output = T> + Send) -> impl Future<Output = T> + Send {
        CALLER.scope(scope, code)
    }

    fn leave(&self) {
        self.slot.leave(self.table.clock);
    }

    fn started(&mut self, result: Result<(), Term>) {
        self.end = match result {
            Ok(()) => {
                self.table.started(&self.slot);
                End::Started
            }
            Err(reason) => End::StartFailed(Box::new(reason)),
        };
    }

    fn poll_work(&mut self, context: &Context<'_>) -> Poll<Work> {
        let work = self.slot.poll(context, &self.table, &mut self.stopping);
        if work.is_ready() {
            self.end = End::Working;
        }
        work
    }

    fn may_run(&self) -> bool {
        !self.slot.is_halted.load(Relaxed) && self.table.has_lease()
    }

    fn waits_for_deferred(&self) -> bool {
        !self.table.settings.is_stored()
    }

    fn stop_timeout(&self) -> Duration {
        self.table.settings.stop_timeout
    }

    fn stopped(&mut self, server: S, failure: Option<&Term>) {
        if let Some(reason) = failure {
            error!(kind = self.table.kind, id = ?self.slot.id, "an entity has failed: {}", escape_controls(&reason.to_string()));
        }
        if !matches!(self.end, End::Started) {
            self.save(server);
        }
    }

    fn halted(&mut self, server: S, was_waiting: bool) {
        if was_waiting {
            self.stopping = Some(StopReason::LeaseLost);
        }
        if self.behaviour.save.is_none() && !self.table.settings.is_stored() {
            // It has not run `terminate`, where it may have wanted to store something.
            self.table.metrics.record_loss(Loss::Killed, 1);
        }
        self.save(server);
    }
}

impl<S> SlotFeed<S> {
    /// Keeps the state if the entity has stopped with its shard.
    fn save(&mut self, server: S) {
        let save = self.behaviour.save.as_ref().filter(|_| !matches!(self.stopping, None | Some(StopReason::Idle)));
        let problem = match save.map(|save| save(server)) {
            None => return self.end = End::Stopped(None),
            Some(Ok(state)) if state.len() <= crate::max_term_size(&self.table.node) => {
                return self.end = End::Stopped(Some(Box::new(state.into())));
            }
            Some(Ok(_)) => "it is larger than `Limits::max_message`".to_owned(),
            Some(Err(error)) => ErrorChain(&error).to_string(),
        };
        error!(kind = self.table.kind, id = ?self.slot.id, "an entity moves without its state: {problem}");
        self.table.metrics.record_loss(Loss::Encoding, 1);
        self.end = End::Stopped(None);
    }
}

impl<S> Drop for SlotFeed<S> {
    fn drop(&mut self) {
        let end = std::mem::replace(&mut self.end, End::NotStarted);
        self.table.report(Exit { slot: Arc::clone(&self.slot), end, reason: self.stopping });
    }
}
