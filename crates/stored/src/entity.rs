//! The traits that `#[entity(stored)]` implements.

use beamline_methods::{EntityClient, EntityType, Outcome};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;

use crate::context::{AlarmSetter, Effects, MessageSender};

/// A type whose `impl` block has `#[beamline::entity(.., stored)]`. Only that macro can implement this trait.
#[diagnostic::on_unimplemented(
    message = "`{Self}` is not a stored entity",
    note = "add `stored` to `#[beamline::entity(..)]`"
)]
pub trait StoredEntity: EntityType<Storage = Effects, Request: Serialize> + Serialize + DeserializeOwned {
    /// What [`alarm`](crate::StoredContext::alarm) returns. It has the entity's `#[alarm]` methods.
    type Alarms<'a>: From<AlarmSetter<'a>>;
    /// What a message's last argument gets. It has the entity's `#[on_refusal]` methods.
    type RefusalHandlers: Default;

    /// The version of its state.
    const VERSION: u16;

    /// Converts a state of this version to the next.
    #[doc(hidden)]
    const MIGRATE: fn(u16, &mut Value) -> Outcome;
}

/// A stored entity or its generated client, as the receiver of [messages](crate::StoredContext::send).
#[diagnostic::on_unimplemented(
    message = "`{Self}` is not a stored entity",
    note = "add `stored` to `#[beamline::entity(..)]`"
)]
pub trait Receiver {
    /// Its generated client.
    type Target: EntityClient;
    /// What `send` returns in the entity `Sender`. It has the receiver's exported methods.
    type Messages<'a, Sender: StoredEntity>: From<MessageSender<'a>>;
}
