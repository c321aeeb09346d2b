//! Restart processes that crash, and stop them in order.
//!
//! A [`Supervisor`] starts its children, restarts one that exits, and gives up if that happens too often. Use it for the
//! servers that your program cannot work without. It can also run a child on
//! [one node of the cluster](ChildSpec::singleton) at a time.
//!
//! A restart begins with fresh state, so it does not replace saving your data. Exported [functions](crate::calls) need no
//! supervisor, because a panic fails only that call.
//!
//! # Example
//!
//! ```
//! use beamline::supervisors::{ChildSpec, Strategy, Supervisor};
//!
//! # #[tokio::main(flavor = "current_thread")]
//! # async fn main() -> beamline::Result<()> {
//! # let node = beamline::Node::builder("a@127.0.0.1").cookie("secret").listen(beamline::node::Listen::Off).start().await?;
//! let printer = ChildSpec::process("printer", async |mut me| {
//!     while let Some(message) = me.receive().await {
//!         println!("received {} bytes", message.len());
//!     }
//! });
//! let supervisor = Supervisor::new(Strategy::OneForOne).child(printer).start(&node).await?;
//! assert_eq!(supervisor.which_children().await?.len(), 1);
//! # Ok(())
//! # }
//! ```
//!
//! # Rules
//!
//! - Children start in the order that you list them, and stop in reverse.
//! - A supervisor that gives up stops only itself and its children. To end the program too, pass
//!   [`SupervisorHandle::stopped`] to [`Node::drain_on_signal_or`](crate::Node::drain_on_signal_or).

#[doc(inline)]
pub use beamline_node::{
    ChildCounts, ChildInfo, ChildSpec, ChildState, Restart, Shutdown, Strategy, Supervisor, SupervisorError,
    SupervisorHandle,
};
