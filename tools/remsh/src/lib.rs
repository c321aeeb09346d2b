//! Elixir shell sessions on a node, and the service that lets `iex --remsh` connect to one.
//!
//! A [`Prompt`] evaluates expressions locally with `beamline-elixir`. Each call to a function that is not built in
//! becomes one call to a node's function table. The caller provides the terminal: either the console's, or that of an
//! `iex --remsh` client through the I/O protocol.
//!
//! This crate never evaluates code from a peer unless the program enables [`Remsh`].

mod asked;
mod calls;
mod error_format;
mod helpers;
mod io_client;
mod led;
mod letters;
mod prompt;
mod service;
mod topic;
mod wrappers;

pub use calls::{Calls, Reach};
pub use error_format::syntax;
pub use io_client::Line;
pub use led::led_call;
pub use prompt::{Entered, Outcome, Output, Prompt, continued};
pub use service::{Remsh, known};
