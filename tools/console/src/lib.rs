//! Terminal tools: an interactive [`Shell`], [`Oneshot`] expressions for scripts and, with the `observer` feature, a
//! cluster observer.
//!
//! Where code runs depends on the target's [`Kind`]. An Elixir node evaluates it itself, without loading any module.
//! For other nodes, `beamline-elixir` evaluates it locally, and each call to a function that is not built in becomes
//! one call to the node.

mod evaluator;
mod io_server;
mod kind;
#[cfg(feature = "observer")]
mod observer;
mod oneshot;
mod shell;

pub use evaluator::{Completion, Context, Evaluated, Evaluator, Lane, Language, Outlet, Style, Table, Text};
pub use io_server::{Device, Reading};
pub use kind::Kind;
#[cfg(feature = "observer")]
pub use observer::{Form, Observer, ObserverError, View};
pub use oneshot::{Format, Oneshot, OneshotError, check, json};
pub use shell::{Shell, ShellError};
