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
//!
//! | event | the other nodes |
//! | --- | --- |
//! | a join, update or leave | see it within `broadcast_period`, which is 1.5 s by default |
//! | a node connects | exchange entries with it within a few such periods |
//! | a node drains, or drops its last handle | remove its entries at once |
//! | a node crashes or is cut off | remove its entries after `down_period`, which is 30 s by default, and restore them if it returns |
//!
//! A tracker that starts before its VM has a name, as under `mix phx.server`, also takes part. If it restarts, its earlier
//! entries stay for `down_period`.
//!
//! A node lists no entries of a node that it is not connected to. Elixir nodes that disagree on the members keep asking
//! each other for their state.
//!
//! # Limits
//!
//! In each shard of the pool, a node's own entries can take 128 MiB. It keeps up to 1 GiB of entries from up to 10 000
//! other nodes, and logs a warning if it ignores more. An entry counts as its encoded size plus 256 bytes.

pub use beamline_groups::presence::{Diff, Diffs, Entry, Presence, PresenceBuilder, PresenceError, Tracked};
