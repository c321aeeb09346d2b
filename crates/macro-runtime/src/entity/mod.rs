//! What `#[entity]` builds on. One `GenServer` runs every such type, and a client wraps an `Entity` handle.

mod blocking;
mod builder;
mod client;
mod codec;
mod context;
mod keeper;
mod migration;
mod outline;
mod request;
mod server;
mod timers;
mod weight;

use std::fmt::Display;
use std::str::FromStr;

use serde::de::SeqAccess;

pub use self::blocking::run_blocking;
pub use self::builder::{HostBuilder, Hosting};
pub use self::client::{Address, EntityClient, EntityRequest, EntitySet, HasId};
pub use self::codec::{Codec, codec, codec_with_migration};
pub use self::context::{Context, Environment, must_stop, new_context, storage, storage_mut};
pub use self::migration::Json;
pub use self::request::{Handled, Incoming, Named, finish_request, named, positional};
pub use self::timers::Scheduler;
use crate::failure::Outcome;

/// A type whose `impl` block has `#[beamline::entity]`. Only that macro can implement this trait.
#[diagnostic::on_unimplemented(
    message = "`{Self}` is not an entity",
    note = "put `#[beamline::entity(kind = \"..\")]` on its `impl` block"
)]
pub trait EntityType: Sized + Send + 'static {
    /// The type of its ids.
    type Id: FromStr + Display + Send + Sync + 'static;
    /// What all its entities on one node share.
    type Shared: Send + Sync + 'static;
    /// Its generated client.
    type Client: EntityClient;
    /// What [`Context::after`] returns. It has the entity's `#[timer]` methods.
    type Timers<'a>: From<Scheduler<'a>>;

    /// What a stored entity has in its context, or `()`.
    #[doc(hidden)]
    type Storage: Storage;

    /// A method with its arguments.
    #[doc(hidden)]
    type Request: Send;

    /// The names and aliases of the exported methods.
    #[doc(hidden)]
    const METHODS: &[&str];

    /// The same for the methods that the entity has asked to be run: timers, alarms and those for refusals.
    #[doc(hidden)]
    const TIMERS: &[&str];

    /// The names and aliases of the parameters of each of those.
    #[doc(hidden)]
    const TIMER_PARAMETERS: &[&[&str]];

    /// The names and aliases of the `#[idempotent]` methods.
    #[doc(hidden)]
    const IDEMPOTENT: &[&str] = &[];

    /// Whether it has an `#[on_start]` or `#[on_stop]` method.
    #[doc(hidden)]
    const HAS_HOOKS: bool;

    /// How its host saves its state, unless it is stored or ephemeral.
    #[doc(hidden)]
    const CODEC: Option<Codec<Self>> = None;

    #[doc(hidden)]
    fn beamline_new() -> Self;

    /// Reads the values that follow a method's name.
    #[doc(hidden)]
    fn beamline_decode<'de, A: SeqAccess<'de>>(method: &str, values: A) -> Result<Self::Request, A::Error>;

    #[doc(hidden)]
    fn beamline_method(request: &Self::Request) -> &'static str;

    #[doc(hidden)]
    fn beamline_handle(
        &mut self,
        request: Self::Request,
        cx: &mut Context<Self>,
    ) -> impl Future<Output = Handled> + Send;

    #[doc(hidden)]
    fn beamline_start(&mut self, _: &mut Context<Self>) -> impl Future<Output = Outcome> + Send {
        async { Ok(()) }
    }

    #[doc(hidden)]
    fn beamline_stop(&mut self, _: &mut Context<Self>) -> impl Future<Output = Outcome> + Send {
        async { Ok(()) }
    }
}

/// What a kind of entity keeps in its context.
pub trait Storage: Default + Send + Sync + 'static {
    /// Returns what the entity goes on with if a thread never returns this.
    fn stand_in(&self) -> Self {
        Self::default()
    }
}

impl Storage for () {}

/// The storage of an entity that is not stored.
#[diagnostic::on_unimplemented(
    message = "this is not available for a stored entity",
    note = "start it with `node.host::<..>().store(store).start()`, and use alarms instead of timers"
)]
pub trait InMemory {}

impl InMemory for () {}

/// An entity type whose host can keep its state.
#[diagnostic::on_unimplemented(
    message = "`{Self}` has no state that its host could hand over",
    note = "an entity needs `hand_over()` only if it has leases, and is neither `ephemeral` nor `stored`"
)]
pub trait KeepsState {}
