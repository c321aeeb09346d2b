//! Entities whose state, alarms, messages and events are committed to a database before anything leaves the node.
//!
//! The guide for users is the documentation of `beamline::stored`.

// | Module | Contents |
// | --- | --- |
// | `builder`, `admin`, `concern` | starting a host, and what operators ask it |
// | `server` | running one entity's requests, alarms and messages |
// | `entity`, `any_entity` | what the macro implements, and the trait objects that hide it from the server |
// | `client`, `http`, `statement` | what callers use |
// | `context`, `event_type`, `job`, `job_lookup`, `stored_call` | what methods use |
// | `host` | the tasks that write, read, find due work and run jobs for a node's kinds |
// | `store` | the three stores |
// | `protocol` | the rules and the formats, without I/O |
//
// # How a stored entity commits
//
// 1. `server/loaded` runs the method, which only records its effects in its `context`. It then checks and encodes them,
//    or rolls back.
// 2. `protocol/journal` queues the change and holds the reply. The next method runs behind the node crate's `gate`, at
//    which every awaited call and send waits.
// 3. `host/writer` commits all waiting changes in one request to the `store`, and releases what they held.
//
// The server reaches the entity through the trait objects in `any_entity`, so a user's crate compiles only its methods
// and its serde code.
//
// The Mix package has no routes, and sends a request through any host. If a request with a key gets no reply,
// `Beamline.Service.Watchdog` finds out whether it is slow or lost. `Beamline.Outbox` computes a message's shard as a
// host does.
//
// `protocol/search` finds due alarms and messages, `host/turns` wakes their entities, and `server/tasks` runs them.
// `crates/stored/internals.md` explains the fences.

pub mod admin;
mod any_entity;
mod builder;
mod client;
mod concern;
mod context;
mod entity;
mod error;
mod event_type;
mod host;
#[cfg(feature = "axum")]
pub mod http;
mod job;
mod job_lookup;
mod protocol;
mod server;
mod statement;
mod store;
mod stored_call;

pub use builder::{StoredBuilder, WithStore};
pub use client::{
    Erase, EraseError, EraseErrorKind, EraseRequest, Event, EventError, EventStream, StoredRequest, StoredSet,
};
pub use context::{AlarmTime, RefusalHandler, StoredContext};
pub use entity::{NamedEvent, Receiver, StatementReceiver, StoredEntity};
pub use error::StoreError;
pub use job::{Job, JobError, JobErrorKind, ResultHandler};
pub use protocol::cursor::Cursor;
pub use statement::{Statement, StatementError};
/// The form in which a migration gets a state.
pub type Json = serde_json::Value;
pub use store::Store;

/// Items for generated code and for Beamline's other crates. They are not part of the API, and can change in any release.
#[doc(hidden)]
pub mod internal {
    pub use beamline_node::internal::gate::opened as committed;

    pub use crate::client::request;
    pub use crate::context::{AlarmSetter, Effects, JobStarter, MessageSender, Refused, refusal_handler};
    pub use crate::entity::AlarmMethod;
    pub use crate::error::{Cause, store_error};
    pub use crate::event_type::{EventType, Pinned, Unpinned};
    pub use crate::job::{Finished, JobMethod, result_handler, run_job};
    pub use crate::protocol::columns::JobLists;
    pub use crate::protocol::event_batch::EventBatch;
    pub use crate::protocol::queries::{Place, Query, Question, QueueStart};
    pub use crate::protocol::rows::{Claim, EventRange, Fence, PAGE, ShardWrite, Stamp, Time};
    pub use crate::protocol::task::Limits;
    pub use crate::statement::StatementBuilder;
    #[cfg(feature = "contract")]
    pub use crate::store::contract;
    pub use crate::store::{
        Backend, IfMissing, Memory, POSTGRES_STEPS, SQLITE_STEPS, StoreFuture, backend, custom_store, postgres_schema,
    };
    pub use crate::stored_call::{Arguments, check_argument};
}
