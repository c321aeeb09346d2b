//! What our tests and the simulator need to stand in for a store, or to look into one. It needs the feature `contract`.
//!
//! The checks find out whether a store keeps the contract of [`Backend`], and panic if it does not. The tests in
//! `tests/tests/it/storage` run them with real databases. The simulator uses [`Damage`] to break the contract on purpose.

mod agreement;
mod damage;
mod fences;
mod history;
mod pages;
mod queries;
mod writes;

pub use self::agreement::compare_with_memory;
pub use self::damage::Damage;
pub use self::fences::late_and_repeated_writes_change_nothing;
pub use self::pages::pages_end_at_their_size_or_their_bytes;
pub use self::writes::{cancel_alarm, overfill, put_state};
pub use super::{Backend, IfMissing, Memory, StoreFuture, custom_store};
pub use crate::error::{Cause, store_error};
pub use crate::protocol::event_batch::EventBatch;
pub use crate::protocol::queries::{Place, Query, Question, QueueStart};
pub use crate::protocol::rows::{Claim, EventRange, Fence, PAGE, ShardWrite, Stamp, Time};

/// Returns a store's backend.
pub fn backend(store: &super::Store) -> &dyn Backend {
    &*store.backend
}
