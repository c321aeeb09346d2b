//! Phoenix.Presence for Rust: who is online, across all nodes and without a database.
//!
//! Each node *tracks* its own entries, such as the users who are connected to it. Every node can list all entries of a
//! topic, and follow their joins and leaves. Elixir nodes that run a `Phoenix.Presence` or `Phoenix.Tracker` of the same
//! name take part, but none is needed.
//!
//! ```no_run
//! use beamline::presence::Presence;
//! use beamline::pubsub::PubSub;
//!
//! # async fn example(node: beamline::Node) -> beamline::Result<()> {
//! #[derive(serde::Serialize, serde::Deserialize)]
//! struct Status {
//!     typing: bool,
//! }
//!
//! let pubsub = PubSub::new(&node, "MyApp.PubSub").await?;
//! let presence = Presence::new(&pubsub, "MyAppWeb.Presence")?;
//! let ada = presence.track("room:1", "ada", &Status { typing: false })?;
//! ada.update(&Status { typing: true })?;
//! for entry in presence.list("room:1") {
//!     println!("{} is typing: {}", entry.key(), entry.meta::<Status>()?.typing);
//! }
//! # Ok(())
//! # }
//! ```
//!
//! Nodes agree eventually, not at once, so do not use an entry as a lock. A global name is unique.

mod entry;
mod error;
mod presence;
mod protocol;
mod shard;
mod topics;

pub use entry::Entry;
pub use error::PresenceError;
pub use presence::{Diffs, Presence, PresenceBuilder, Tracked};
pub use topics::Diff;
