//! Entities whose state, alarms, messages and events are committed to a database before anything leaves the node.
//!
//! ```
//! use beamline::{prelude::*, stored::Store};
//!
//! #[derive(Default, serde::Serialize, serde::Deserialize)]
//! struct Account {
//!     balance: u64,
//! }
//!
//! #[beamline::entity(kind = "account", stored)]
//! impl Account {
//!     pub async fn deposit(&mut self, cents: u64) -> u64 {
//!         self.balance += cents;
//!         self.balance
//!     }
//! }
//!
//! # #[tokio::main(flavor = "current_thread", start_paused = true)]
//! # async fn main() -> beamline::Result<()> {
//! # let node = beamline::testing::node().await?;
//! let accounts = node.host::<Account>().store(Store::memory()).start().await?;
//! for _ in 0..2 {
//!     assert_eq!(accounts.get("ada").deposit(500).idempotency_key("order 7").await?, 500);
//! }
//! # Ok(())
//! # }
//! ```
//!
//! The guide in `beamline::guide::stored_entities` has the rules.

// | Module | Contents |
// | --- | --- |
// | `builder`, `admin`, `concern` | starting a host, and what operators ask it |
// | `server` | running one entity's requests, alarms and messages |
// | `client`, `http`, `statement` | what callers use |
// | `context`, `event_type`, `job`, `stored_call` | what methods use |
// | `host` | the tasks that write, read, find due work and run jobs for a node's kinds |
// | `store` | the three stores |
// | `protocol` | the rules and the formats, without I/O |

mod admin;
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
    pub use crate::admin::{EntityReport, TaskReport, roles_on, statuses_on};
    pub use crate::builder::with_shards;
    pub use crate::client::request;
    pub use crate::concern::{Concern, concerns_on};
    pub use crate::context::{AlarmSetter, Effects, JobStarter, MessageSender, Refused, refusal_handler};
    pub use crate::entity::AlarmMethod;
    pub use crate::error::{Cause, store_error};
    pub use crate::event_type::{EventType, Pinned, Unpinned};
    pub use crate::host::Status;
    pub use crate::host::jobs::MODULE;
    pub use crate::job::{Finished, JobFuture, JobMethod, result_handler, run_job};
    pub use crate::protocol::jobs::JobLists;
    pub use crate::protocol::queries::*;
    pub use crate::protocol::retry::Limits;
    pub use crate::protocol::rows::*;
    pub use crate::protocol::wire::{Erasure, Verdict};
    pub use crate::statement::StatementBuilder;
    pub use crate::store::{
        Backend, IfMissing, Memory, POSTGRES_STEPS, Roles, SQLITE_STEPS, StoreFuture, backend, custom_store,
    };
    pub use crate::stored_call::{Arguments, LossyArgument, check_argument};
}

use beamline_service::internal::lock;
