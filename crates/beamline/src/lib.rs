//! Join Erlang and Elixir clusters from Rust.
//!
//! A Beamline [`Node`] speaks the Erlang distribution protocol. It discovers its peers, calls their functions, exports
//! its own, and shares names and process groups with them. Its peers can be Rust, Elixir or Erlang nodes.
//!
//! # Example
//!
//! This program exports `AppA.hello/0`, joins a cluster, and calls each node that connects. It needs `tokio` with the
//! features `macros` and `rt-multi-thread`.
//!
//! ```no_run
//! use beamline::prelude::*;
//!
//! #[tokio::main]
//! async fn main() -> beamline::Result<()> {
//!     // In Elixir: :erpc.call(:"app_a@127.0.0.1", AppA, :hello, [])
//!     let module = Module::new("Elixir.AppA").function("hello", || async { Ok(atom("world")) });
//!     let node = Node::builder("app_a@127.0.0.1").cookie("secret").module(module).start().await?;
//!     let mut events = node.events();
//!
//!     // Reads LIBCLUSTER_STRATEGY=gossip or beamline.toml. Discovery runs until `_cluster` is dropped.
//!     let _cluster = Cluster::from_env(&node).start().await?;
//!
//!     while let Some(event) = events.next().await {
//!         if let NodeEvent::Up { node: peer, hidden: false } = event {
//!             let peers: Vec<Atom> = node.call(&peer, ("erlang", "nodes"), ()).await?;
//!             println!("{peer} is connected to {peers:?}");
//!         }
//!     }
//!     Ok(())
//! }
//! ```
//!
//! # Common tasks
//!
//! | to | use |
//! | --- | --- |
//! | start a node | [`Node::builder`], or [`Node::from_env`] with an Elixir release's variables |
//! | encrypt connections | [`Tls`](node::Tls) |
//! | discover peers | [`Cluster`](cluster::Cluster) |
//! | connect to a known node | [`Node::connect`] |
//! | watch nodes connect and disconnect | [`Node::events`] |
//! | export functions | [`Module`](node::Module) |
//! | call a function on another node | [`Node::call`] |
//! | call a `GenServer` | [`Node::call_server`], or a typed [`Server`](node::Server) |
//! | check requests and replies at compile time | [`typed`] |
//! | write a `GenServer` | [`GenServer`](node::GenServer), [`Node::start_server`] |
//! | send, receive, link and monitor | [`Node::spawn`], [`Process`](node::Process) |
//! | restart processes that crash | [`Supervisor`](node::Supervisor) |
//! | run a process on one node of the cluster | [`ChildSpec::singleton`](node::ChildSpec::singleton) |
//! | use cluster-wide names and locks | [`Node::global`] |
//! | join a process group | [`Node::pg`] |
//! | find the nodes that run a service | [`NodeRegistry`](registry::NodeRegistry) |
//! | use Phoenix.PubSub topics | [`PubSub`](pubsub::PubSub) |
//! | convert between Rust types and terms | [`term::serde`], [`term!`](term::term!) |
//! | log an error with its causes | [`ErrorChain`](node::ErrorChain) |
//! | shut down without losing calls | [`Node::drain`] |
//!
//! # Modules and features
//!
//! No Cargo feature is enabled by default.
//!
//! | module | feature | contents |
//! | --- | --- | --- |
//! | [`prelude`] | | the types that most programs need |
//! | [`node`] | | nodes, calls, processes, servers, supervisors, `global` and `pg` |
//! | [`typed`] | | requests that carry their reply type |
//! | [`cluster`] | | discovery, with libcluster's strategies |
//! | [`registry`] | | service lookup by name, compatible with NodeRegistry |
//! | [`pubsub`] | | topics, compatible with Phoenix.PubSub |
//! | [`term`] | | Erlang terms and their encoding |
//! | [`proto`] | | the wire protocol, without I/O |
//! | `flags` | `flags` | `--name`, `--cookie` and other `iex` flags for your program |
//! | `logs` | `logs` | the `tracing` layer that `beamline logs` reads |
//! | `port` | `port` | a program that runs under an Elixir supervisor (Unix only) |
//! | `testing` | `testing` | local clusters for your tests (Unix only) |
//! | `console` | `shell` | an interactive prompt |
//! | `remsh` | `remsh` | the server side of `iex --remsh` |
//! | `elixir` | `shell` or `remsh` | the Elixir evaluator that both use |
//! | `web` | `web` | the dashboard, notebooks and Prometheus metrics |
//! | `doctor` | `doctor` or `web` | the checks of `beamline doctor` |
//! | `observe`, `livemd` | `web` | cluster statistics and the Livebook file format |
//!
//! The feature `dns` adds DNS discovery and a host name resolver for static binaries. `kubernetes` adds discovery through
//! the Kubernetes API. `cli` builds the `beamline` program, and `tool` builds a smaller version without the Kubernetes API,
//! the observer and the web pages. `tls` adds [encrypted connections](node::Tls). `opentelemetry` continues traces
//! across calls.

use std::error::Error as StdError;
use std::fmt;

#[cfg(doc)]
use beamline_node::Node;

pub use beamline_cluster as cluster;
#[cfg(feature = "shell")]
pub use beamline_console as console;
#[cfg(feature = "doctor")]
pub use beamline_doctor as doctor;
#[cfg(any(feature = "remsh", feature = "shell"))]
pub use beamline_elixir as elixir;
#[cfg(feature = "flags")]
pub use beamline_flags as flags;
#[cfg(feature = "web")]
pub use beamline_livemd as livemd;
#[cfg(feature = "logs")]
pub use beamline_logs as logs;
pub use beamline_node as node;
#[cfg(feature = "dashboard")]
pub use beamline_observe as observe;
#[cfg(all(feature = "port", unix))]
pub use beamline_port as port;
pub use beamline_proto as proto;
pub use beamline_pubsub as pubsub;
pub use beamline_registry as registry;
#[cfg(feature = "remsh")]
pub use beamline_remsh as remsh;
pub use beamline_term as term;
#[cfg(feature = "dashboard")]
pub use beamline_web as web;
pub use bytes;

#[cfg(all(feature = "testing", unix))]
pub mod testing;
pub mod typed;

/// The types that most programs need: `use beamline::prelude::*`.
pub mod prelude {
    pub use std::time::Duration;

    pub use beamline_cluster::{Cluster, Topologies};
    pub use beamline_node::{
        Answer, CallError, Caller, ChildSpec, GenServer, Message, Module, Next, Node, NodeEvent, NodeSet, Process,
        Raise, Restart, Server, Strategy, Supervisor, Timer,
    };
    pub use beamline_proto::NodeName;
    pub use beamline_registry::NodeRegistry;
    pub use beamline_term::{Atom, Pid, Term, atom};
}

/// A result type for a program's `main` function.
pub type Result<T, E = Error> = std::result::Result<T, E>;

/// A catch-all error for a program's `main` function.
///
/// Any error converts into it with `?`. It prints the message and its causes on one line.
pub struct Error(Box<dyn StdError + Send + Sync>);

impl<E: StdError + Send + Sync + 'static> From<E> for Error {
    fn from(error: E) -> Self {
        Self(Box::new(error))
    }
}

/// Unwraps the original error.
impl From<Error> for Box<dyn StdError + Send + Sync> {
    fn from(error: Error) -> Self {
        error.0
    }
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(&node::ErrorChain(&*self.0), f)
    }
}

/// Matches `Display`, because Rust uses `Debug` to print an error that `main` returns.
impl fmt::Debug for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn error_prints_its_cause_once() {
        #[derive(Debug, thiserror::Error)]
        #[error("no page")]
        struct NoPage(#[source] std::io::Error);
        let cause = || std::io::Error::other("the port is taken");
        let error = Error::from(NoPage(cause()));
        assert_eq!(format!("{error:?}"), "no page: the port is taken");
        #[derive(Debug, thiserror::Error)]
        #[error("no page, since {0}")]
        struct WithCause(#[source] std::io::Error);
        assert_eq!(format!("{}", Error::from(WithCause(cause()))), "no page, since the port is taken");
    }
}

// Compile the examples in the README and the manual as doctests.
#[cfg(doctest)]
#[doc = include_str!("../README.md")]
struct Readme;

#[cfg(doctest)]
#[doc = include_str!("../docs/service.md")]
struct Service;

#[cfg(all(doctest, feature = "cli"))]
#[doc = include_str!("../docs/elixir.md")]
struct ForElixir;

#[cfg(all(doctest, feature = "web"))]
#[doc = include_str!("../docs/dashboard.md")]
struct Dashboard;

#[cfg(all(doctest, feature = "testing", unix))]
#[doc = include_str!("../docs/testing.md")]
struct Testing;
