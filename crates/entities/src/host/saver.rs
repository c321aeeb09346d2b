//! What a host needs to keep the states and timers of `#[entity]` types. To the host, a saved state is only bytes.

use std::any::Any;
use std::pin::Pin;
use std::sync::Arc;

use beamline_term::Pid;
use bytes::Bytes;

use super::entity::EntityContext;
use super::table::Table;
use crate::protocol::Loss;

/// Work on a state. It is ready at once, unless the state is large.
pub type StateFuture<T> = Pin<Box<dyn Future<Output = T> + Send>>;

/// A state as its entity had it.
pub type LiveState = Box<dyn Any + Send + Sync>;

/// The form in which a kind saves its entities.
pub trait Format: Send + Sync {
    /// Returns `false` if the entities load their own states, so that only their timers are saved.
    fn has_state(&self) -> bool;

    /// Returns whether the entities run code of their own when they start or stop.
    fn has_hooks(&self) -> bool;

    /// Returns whether the entity must start at once, for the sake of its timers.
    fn must_start(&self, saved: &[u8]) -> bool;

    /// Returns the saved form of an entity that has never changed.
    fn default_state(&self) -> Option<Bytes>;

    /// Describes this release to a host that tries a sample of its states.
    fn outline(&self) -> Bytes;

    /// Returns whether this release can read a state and its timers.
    fn can_read(self: Arc<Self>, saved: Bytes) -> StateFuture<bool>;

    /// Returns why this release would lose a part of these states, which are from the release with that outline.
    fn try_sample(self: Arc<Self>, outline: Bytes, states: Vec<Bytes>) -> StateFuture<Result<(), String>>;

    /// Asks a running entity for a copy of its state, with some of its timers.
    fn copy(self: Arc<Self>, pid: Pid) -> StateFuture<Option<Bytes>>;
}

/// Saves the servers `S`.
pub trait Saver<S>: Format {
    /// Returns whether an idle entity must keep running, because it waits for a timer.
    fn must_stay(&self, server: &S) -> bool;

    /// Saves a server that has stopped, in at most `limit` bytes. Returns `None` if nothing is worth keeping.
    fn save(self: Arc<Self>, server: S, occasion: Occasion, limit: usize) -> StateFuture<Option<Saved>>;
}

/// Why an entity is saved.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Occasion {
    /// It is idle, and starts again with its next request.
    Rest,
    /// It goes on as soon as a host runs its shard.
    Move,
    /// It is unlikely to go on, so whatever is saved will count as lost.
    End,
}

/// What an entity leaves behind.
pub enum Saved {
    /// Its state and its timers.
    Encoded(Bytes),
    /// The reason why it cannot be saved.
    Failed(String),
    /// The state of an entity that cannot rest, and the reason. The entity starts again with it.
    Live(LiveState, String),
}

/// What an entity starts from.
pub enum Inherited {
    /// The contents of [`Saved::Encoded`].
    Encoded(Bytes),
    /// The state of [`Saved::Live`].
    Live(LiveState),
}

/// Reports what an entity could not take over from its predecessor.
pub struct Losses {
    pub(super) table: Arc<Table>,
    pub(super) id: Arc<str>,
}

impl Losses {
    /// Reports that the entity has started afresh.
    pub fn unreadable(&self, cause: &str) {
        let text = format!("an entity starts afresh, because this release cannot read its state: {cause}");
        self.table.metrics.explain_loss(Loss::Unreadable, 1, &self.id, &text);
    }

    /// Reports a timer that will not fire.
    pub fn timer(&self, cause: &str) {
        self.table.metrics.explain_loss(Loss::Timers, 1, &self.id, &format!("an entity has lost a timer: {cause}"));
    }
}

/// Returns what an entity of a kind with a [`Saver`] starts from, unless it is new.
pub fn inheritance(context: EntityContext) -> Option<(Inherited, Losses)> {
    context.inherited.zip(context.losses)
}
