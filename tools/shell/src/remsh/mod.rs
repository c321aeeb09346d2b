//! Elixir shell sessions on a node, and the service that lets `iex --remsh` connect to one.
//!
//! A [`Prompt`] evaluates expressions locally with `beamline-elixir`. Each call to a function that is not built in
//! becomes one call to a node's function table. The caller provides the terminal: either the console's, or that of an
//! `iex --remsh` client through the I/O protocol.
//!
//! This module never evaluates code from a peer unless the program enables [`Remsh`].

pub(crate) mod continuation;
mod dispatcher;
mod docs;
mod error_format;
mod group_leader_call;
mod group_leaders;
mod helpers;
mod input;
mod interceptor;
mod io_client;
mod mailbox;
mod prompt;
mod service;
mod wrappers;

pub use dispatcher::{CallScope, Dispatcher};
pub use error_format::format_syntax_error;
pub use group_leader_call::call_with_group_leader;
pub use group_leaders::{GroupLeaderFuture, GroupLeaders};
pub use interceptor::{InterceptFuture, Interceptor};
pub use io_client::Line;
pub use prompt::{InputStatus, Outcome, Output, Prompt};
pub use service::{Remsh, completion_names};
