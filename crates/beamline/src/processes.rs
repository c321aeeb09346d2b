//! Tasks with a mailbox, which any process in the cluster can send to, link to and monitor.
//!
//! A [`Process`] is a Tokio task with a [`Pid`]. Use one when Elixir code expects a pid, when you receive messages that
//! nobody asked for, or when you must learn that something on another node has died.
//!
//! For work that stays inside your program, a plain task is cheaper. For requests with replies, use a
//! [call](crate::calls) or a [server](crate::servers).
//!
//! # Example
//!
//! ```
//! use beamline::Pid;
//!
//! # #[tokio::main(flavor = "current_thread")]
//! # async fn main() -> beamline::Result<()> {
//! # let node = beamline::Node::builder("a@127.0.0.1").cookie("secret").listen(beamline::node::Listen::Off).start().await?;
//! // In Elixir: send(doubler, {self(), 21})
//! let doubler = node.spawn(async |mut me| {
//!     while let Some(message) = me.receive().await {
//!         if let Ok((from, number)) = message.decode::<(Pid, i64)>() {
//!             let _ = me.send(&from, &(number * 2)).await;
//!         }
//!     }
//! });
//!
//! let (sender, result) = tokio::sync::oneshot::channel();
//! node.spawn(async move |mut me| {
//!     let _ = me.send(&doubler, &(me.pid(), 21)).await;
//!     let _ = sender.send(me.receive().await);
//! });
//! assert_eq!(result.await?.expect("the node is running").decode::<i64>()?, 42);
//! # Ok(())
//! # }
//! ```
//!
//! # Rules
//!
//! - Messages from one process to another arrive in order. A message to a process that has exited is dropped.
//! - A [monitor](Process::monitor) sends you one [`Down`] when its target exits or becomes unreachable.
//! - A [link](Process::link) makes two processes fail together, unless one [traps exits](Process::trap_exit).
//! - A panic is logged with its pid, name and source location. The first node installs a panic hook for that, which
//!   calls the previous one. If you set your own hook, do so before that.

#[doc(inline)]
pub use beamline_node::{
    AliasKind, Destination, Down, Exit, Mark, Message, MonitorOptions, Process, ProcessInfo, Reason, SendError,
    SpawnOn, Spawned, Timer,
};
#[doc(inline)]
pub use beamline_term::{Pid, Reference};
