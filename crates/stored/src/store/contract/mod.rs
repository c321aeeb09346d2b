//! What the tests of other packages do with a store's rows, so that the rows can stay private. It needs the feature `contract`.
//!
//! The checks find out whether a store keeps the contract of [`Backend`](super::Backend), and panic if it does not. The tests in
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
