//! Phoenix.PubSub for Rust: publish and subscribe to topics shared by Rust and Elixir nodes.
//!
//! The guide for users is the documentation of `beamline::pubsub`.

mod broadcast;
mod channel;
mod handle;
mod inbox;
mod names;
mod pool;
mod serializers;
mod silence;
mod topics;

pub(crate) use broadcast::envelope;
pub(crate) use channel::check_json;
pub use handle::{Broadcast, PubSub, PubSubBuilder, PubSubError};
pub(crate) use names::atom_text;
pub use topics::Subscription;
