//! One process per key, started on first use and reachable by its id from any node.
//!
//! The guide for users is the documentation of `beamline::entities`.

// | Module | Contents |
// | --- | --- |
// | `host` | running the entities of this node's shards |
// | `lease` | the lease stores, and singletons with a lease |
// | `client` | sending each request to the owner of its shard |
// | `frame`, `parts`, `status` | what nodes and tools exchange |
// | `protocol` | the rules of placement, hand-over and leases |
//
// # How an entity is called
//
// 1. `client/routes` finds the owner of the id's shard in the hosts' announcements, and adds a frame to that link.
//    While the shard has none, the request waits there.
// 2. On the owner, `host/session` passes it to `host/table`, which queues it in the entity's `slot` and starts a
//    process unless one runs. The slot outlives the process, so a stop or a crash loses no queued request.
// 3. The process runs the node crate's `gen_server/hosted`, which takes work from the slot as well as messages from its
//    mailbox. `host/overload` can reject a call at that point. Its `Caller` writes the reply straight into the session's outbox.
//
// A call from Elixir arrives at a host's service, which passes it to the routes (`host/exports`). If the entity is
// running on that host, `client/shortcut` skips the link and the session. A lone call also needs no task
// (`replica/lone_call` in `service`).
//
// While a shard stops, `host/table/closing` holds its requests, and runs only those that a stopping entity waits for.
// `client/waiter` tells the hosts who waits for whom, which also finds cycles.
//
// `protocol/member` decides which shards a host runs, and the task in `host` carries out its effects before it
// announces them. With leases, `lease/keeper` exchanges one record with the store, by the rules in `protocol/tenancy`.
// An entity checks the end of the lease before each callback, so one that wakes from a pause does nothing more.
// `crates/entities/protocol.md` has the protocol.

mod app_mode;
mod client;
mod clock;
mod error;
mod frame;
mod host;
mod lease;
mod parts;
mod protocol;
pub mod status;
pub mod workload;

use std::fmt::Display;
use std::str::FromStr;

use beamline_node::{GenServer, Node};
use beamline_service::internal::frame::MAX_TERM_SIZE;
pub use client::{Entities, Entity, EntityCall};
pub use error::{EntityError, SetupError};
pub use host::{EntitiesBuilder, EntityContext, IntoEntity};
pub use lease::{LeaseStore, Leases};

/// Items for Beamline's other crates. They are not part of the API, and can change in any release.
#[doc(hidden)]
pub mod internal {

    pub use crate::app_mode::{AppMode, app_mode, set_app_mode};
    pub use crate::client::{
        Retry, RunningEntity, in_method, pass_call_to_next_owner, queued_requests, record_fault, time_in_queue,
    };
    pub use crate::clock::{Cadence, Clock};
    pub use crate::host::saver::*;
    pub use crate::host::storage::*;
    pub use crate::host::{set_solitude_check, unready_kinds};
    pub use crate::lease::{Fenced, Fencer, Renewed, Renewer, renewing_leases};
    #[cfg(feature = "postgres")]
    pub use crate::lease::{LeaseTable, postgres_leases};
    pub use crate::protocol::times::TRUST_TIME;

    /// Returns the shard of an id.
    pub fn shard_of_id(id: &str, shards: u16) -> u16 {
        crate::protocol::shard_of(crate::protocol::hash(id), shards)
    }
}

/// The `pg` scope of all hosts. A kind's group is its name.
const SCOPE: &str = "beamline_entities";

/// The methods of a [`Node`] that host and call entities. It is part of the prelude, and only `Node` implements it.
pub trait Sharding: sealed::Sealed {
    /// Returns a builder that makes this node a host of the entities called `kind`.
    ///
    /// `start` creates an entity from its id, in the entity's new process. It returns a `GenServer` or a `Result` with one,
    /// and has 30 s together with `init`. The id can be any type that converts from and to text, such as a `String`, a
    /// number or a UUID.
    ///
    /// The node also [serves](beamline_service::Services::serve) a module named `kind`, through which Elixir calls.
    fn entities<Id, S, Fut, Marker>(
        &self,
        kind: &'static str,
        start: impl Fn(Id, EntityContext) -> Fut + Send + Sync + 'static,
    ) -> EntitiesBuilder<S>
    where
        Id: FromStr + Display,
        S: GenServer,
        Fut: Future<Output: IntoEntity<Marker, Server = S>> + Send + 'static;

    /// Returns a handle to entities with the protocol `P`, without hosting any. No host needs to be running yet.
    ///
    /// # Errors
    /// Fails if another local process has the name `beamline_entities`.
    fn entity_client<P>(&self, kind: &'static str) -> Result<Entities<P>, SetupError>;
}

impl Sharding for Node {
    fn entities<Id, S, Fut, Marker>(
        &self,
        kind: &'static str,
        start: impl Fn(Id, EntityContext) -> Fut + Send + Sync + 'static,
    ) -> EntitiesBuilder<S>
    where
        Id: FromStr + Display,
        S: GenServer,
        Fut: Future<Output: IntoEntity<Marker, Server = S>> + Send + 'static,
    {
        EntitiesBuilder::new(self, kind, start)
    }

    fn entity_client<P>(&self, kind: &'static str) -> Result<Entities<P>, SetupError> {
        client::Router::get_or_start(self, kind).map(Entities::new)
    }
}

mod sealed {
    pub trait Sealed {}

    impl Sealed for beamline_node::Node {}
}

/// Returns the size limit for a request, a reply or a state.
fn max_term_size(node: &Node) -> usize {
    node.limits().max_message.min(MAX_TERM_SIZE)
}
