//! Runs a Rust program as a child of an Elixir supervisor, through the Mix package `beamline`.
//!
//! ```no_run
//! use beamline::prelude::*;
//!
//! fn main() {
//!     // In Elixir: Sum.add(1, 2)
//!     beamline::port::serve(Module::new("Elixir.Sum").function("add", |a: i64, b: i64| async move { Ok(a + b) }))
//! }
//! ```
//!
//! The program is an Erlang port: it exchanges frames with the VM over two pipes, and exits when they close. A process
//! has only one such pair, so this crate keeps its state in statics.

#![cfg(unix)]

mod calls;
mod frame;
mod logger;
mod pipes;
mod startup;

use std::error::Error;

use beamline_node::{ErrorChain, Module, Node, Raise};
use beamline_term::Pid;
use serde::Serialize;

#[doc(inline)]
pub use beamline_node::dispatcher::is_cancelled;
#[doc(inline)]
pub use beamline_service::Sink;

type BoxError = Box<dyn Error + Send + Sync>;

/// Serves `module` to the Elixir application that started this program, and exits when that application stops it.
///
/// Call it first in a plain `main`. It starts a Tokio runtime, redirects standard output to standard error, and sends
/// `tracing` events to `Logger` unless you have set a global subscriber.
///
/// `mix compile` also runs the program, to generate the Elixir module. Put any setup in [`serve_with`].
pub fn serve(module: Module) -> ! {
    serve_with(module, async |_| Ok(()))
}

/// Like [`serve`], but runs `init` before the first call. The supervisor waits for it, and an error fails the start.
///
/// `init` receives the program's node if the child spec has the option `:node`.
pub fn serve_with(module: Module, init: impl AsyncFnOnce(Option<Node>) -> Result<(), BoxError>) -> ! {
    let Err(error) = startup::run(module, init) else { std::process::exit(0) };
    let message = ErrorChain(&*error).to_string();
    if pipes::send(frame::FAILED, 0, &message).is_err() {
        eprintln!("error: {message}");
    }
    std::process::exit(1)
}

/// Sends a message to an Elixir process. If a function sends it, it arrives before the function's result.
///
/// This is [`beamline::service::send`](beamline_service::send), so it also works once the module runs as a service.
///
/// # Errors
/// Fails if the message cannot be encoded or exceeds 512 MiB, or if the program serves no module.
pub fn send(to: &Pid, message: &(impl Serialize + ?Sized)) -> Result<(), Raise> {
    beamline_service::send(to, message)
}
