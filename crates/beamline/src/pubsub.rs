//! Phoenix.PubSub for Rust: publish and subscribe to topics shared by Rust and Elixir nodes.
//!
//! A Rust node receives a Phoenix application's broadcasts, and its own broadcasts reach that application's channels
//! and LiveViews.
//!
//! The crate implements the protocol of phoenix_pubsub 2's `Phoenix.PubSub.PG2` adapter. A PubSub's processes on all
//! nodes join a group in the `pg` scope `Phoenix.PubSub`, and a broadcast sends
//! `{forward_to_local, Topic, Message, Dispatcher}` to each of them.
//!
//! ```no_run
//! use beamline::pubsub::PubSub;
//!
//! # async fn example(node: beamline::node::Node) -> Result<(), Box<dyn std::error::Error>> {
//! // In Elixir: {Phoenix.PubSub, name: MyApp.PubSub}
//! let pubsub = PubSub::new(&node, "MyApp.PubSub").await?;
//! let mut orders = pubsub.subscribe("orders");
//! pubsub.broadcast("orders", &("placed", 17)).await?; // Phoenix.PubSub.broadcast(MyApp.PubSub, "orders", ...)
//! while let Some(message) = orders.next().await {
//!     let (status, number): (String, u64) = message.decode()?;
//!     println!("{status} {number}");
//! }
//! # Ok(())
//! # }
//! ```
//!
//! To push an event to the browsers that have joined a Phoenix channel, use [`PubSub::broadcast_event`].
//!
//! The message format is up to your applications. A Rust tuple becomes an Elixir tuple, a `&str` becomes a binary, and
//! a struct becomes a map with atom keys. As in Phoenix, messages only reach connected nodes. For Phoenix.Presence,
//! see `beamline::presence`.
//!
//! # Delivery
//!
//! A broadcast reaches the nodes whose PubSub is known at that moment. A rust-only or hidden node finds one that starts
//! late or restarts within 2 s.
//!
//! A broadcast waits for a slow node, but only briefly for a frozen one. Once a node's send queue is full and it has
//! read nothing for 100 ms, its messages are buffered, up to half of `Limits::queue_reserve` (large ones: half of
//! `max_message`). Once that is full too and the node has read nothing for 2.5 s, it misses them.
//! `beamline_pubsub_missed_total` counts those. An event that is not plain JSON needs a check on each node. A node
//! whose check times out misses such events until it responds. If a channel's subscription has a form that Beamline
//! does not know, such an event is an error. For other unknown subscribers it is sent, with one warning.
//!
//! A subscriber that reads slowly has a [queue](Subscription#slow-subscribers).

pub use beamline_groups::pubsub::{Broadcast, PubSub, PubSubBuilder, PubSubError, Subscription};
