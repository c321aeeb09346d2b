//! Join Erlang and Elixir clusters from Rust.
//!
//! A Beamline [`Node`] speaks the Erlang distribution protocol. It discovers its peers, calls their functions, exports
//! its own, and shares names and process groups with them. Its peers can be Rust, Elixir or Erlang nodes.
//!
//! # Example
//!
//! This program serves `Prices.net/1` to Rust and Elixir, and joins its other copies. It needs the feature `app`, and `tokio`.
//!
//! ```no_run
//! use beamline::prelude::*;
//!
//! struct Prices;
//!
//! #[beamline::service(name = "Elixir.Prices")]
//! impl Prices {
//!     pub async fn net(&self, gross: f64) -> f64 {
//!         gross / 1.25
//!     }
//! }
//!
//! # #[cfg(not(feature = "app"))] fn main() {}
//! # #[cfg(feature = "app")]
//! #[tokio::main]
//! async fn main() -> beamline::Result<()> {
//!     let app = beamline::App::start().await?;
//!     app.serve(Prices.into()).await?;
//!     app.cluster().joined(Duration::from_secs(3)).await;
//!     for (node, net) in PricesClient::new(&app).net(125.0).all().await? {
//!         println!("{node} says {net:?}");
//!     }
//!     Ok(app.run().await?)
//! }
//! ```
//!
//! # Where to go next
//!
//! The [guides](guide) explain each subject with a complete example.
//!
//! | to | read |
//! | --- | --- |
//! | write a whole `main`, with flags, logging, discovery and probes | [`App`](guide::applications) (feature `app`) |
//! | start a node, or shut it down without losing calls | [`Node::builder`], [`Node::from_env`], [`Node::drain_on_signal`] |
//! | find the other nodes | [`cluster`], or [`Node::connect`] for a known one |
//! | serve a module on several nodes, and call it by name | [`#[service]`](macro@service), which builds on [`service`](mod@service) |
//! | run one process per key, anywhere in the cluster | [`#[entity]`](entity), which builds on [`entities`] |
//! | keep an entity's state, alarms and messages in a database | [stored entities](guide::stored_entities), in the module `stored` |
//! | do slow work for a stored entity, with retries | [jobs](guide::jobs) |
//! | call functions on one node, and export your own | [`calls`] |
//! | keep state behind a `GenServer`, or call one | [`servers`] |
//! | send, receive, link and monitor | [`processes`] |
//! | restart what crashes, or run it once per cluster | [`supervisors`] |
//! | reach a process by name | [`names`] |
//! | find the nodes that run an application | [`registry`] |
//! | reach a set of processes | [`groups`], or [`pubsub`] for Phoenix topics |
//! | know who is online, with Phoenix.Presence or without Elixir | [`presence`] |
//! | convert between Rust types and Erlang terms | [`term::serde`] |
//! | test on one node or on a local cluster | [`testing`](guide::testing) (feature `testing`) |
//! | set limits, [encrypt connections](node::Tls) or [appear in Elixir's `Node.list()`](node::Visibility) | [`node`] |
//!
//! # Features
//!
//! No Cargo feature is enabled by default.
//!
//! | feature | adds |
//! | --- | --- |
//! | `app`, `axum` | `App`, a whole `main`; with `axum`, also HTTP, `/readyz` and `/metrics` |
//! | `stored`, `sqlite` | the module `stored`: entities in a database; `sqlite` and `postgres` add it with their stores |
//! | `dns` | DNS discovery, and a host name resolver for static binaries |
//! | `kubernetes`, `consul`, `ec2`, `ecs`, `postgres` | discovery through that service, and the [lease stores](entities::Leases) for Kubernetes and PostgreSQL |
//! | `tls` | [encrypted connections](node::Tls) |
//! | `anyhow` | `?` on an `anyhow::Error` in an exported closure |
//! | `opentelemetry` | traces that continue across calls |
//! | `chrono`, `time`, `jiff`, `rust_decimal`, `uuid` | sending that crate's types in [Elixir's form](term::serde::native) |
//! | `flags` | the module `flags`: `--name`, `--cookie` and other `iex` flags for your program |
//! | `logs` | the module `logs`: the `tracing` layer that `beamline logs` reads |
//! | `port` | the module `port`: a program that runs under an Elixir supervisor (Unix only) |
//! | `testing` | the module `testing`: local clusters for your tests (Unix only) |
//! | `shell`, `remsh` | the modules `console` and `remsh`: a prompt, and the server for `iex --remsh` |
//! | `doctor` | the module `doctor`: the checks of `beamline doctor` |
//! | `dashboard` | the module `web`: the dashboard and Prometheus metrics |
//! | `web` | the same, with Livebook notebooks |
//! | `cli` | the `beamline` program |
//! | `tool` | a smaller program, without the observer, the web pages and discovery through a service |

#![cfg_attr(docsrs, feature(doc_cfg))]

use std::error::Error as StdError;
use std::fmt;

#[doc(hidden)]
pub mod __private;
#[cfg(feature = "app")]
pub mod app;
pub mod calls;
pub mod cluster;
#[cfg(feature = "shell")]
pub mod console;
#[cfg(feature = "doctor")]
pub mod doctor;
pub mod entities;
#[cfg(feature = "flags")]
pub mod flags;
pub mod groups;
#[cfg(doc)]
pub mod guide;
#[cfg(feature = "logs")]
pub mod logs;
pub mod methods;
pub mod names;
pub mod node;
#[cfg(feature = "dashboard")]
pub mod observe;
#[cfg(all(feature = "port", unix))]
pub mod port;
pub mod prelude;
pub mod presence;
pub mod processes;
pub mod pubsub;
pub mod registry;
#[cfg(feature = "remsh")]
pub mod remsh;
pub mod servers;
pub mod service;
#[cfg(feature = "stored")]
pub mod stored;
pub mod supervisors;
pub mod term;
#[cfg(all(feature = "testing", unix))]
pub mod testing;
pub mod typed;
#[cfg(feature = "dashboard")]
pub mod web;

pub use beamline_derive::{entity, service};
pub use bytes;

#[cfg(feature = "app")]
#[doc(no_inline)]
pub use crate::app::App;
#[doc(no_inline)]
pub use crate::{
    methods::{ClientError, Context, Failure, Outcome},
    node::Node,
    term::Term,
};

// More short paths that the manual uses. The front page leaves them out, so that it stays easy to survey.
#[doc(hidden)]
pub use crate::{
    calls::{CallError, CallFailure, FailureKind, Module, Ran, block_on},
    cluster::Cluster,
    methods::{Bindings, EntitySet, ItemSink, ItemSource},
    node::{ErrorChain, NodeBuilder, NodeEvent, NodeName},
    processes::Process,
    servers::GenServer,
    supervisors::Supervisor,
    term::{Atom, Pid, atom},
};

/// Another path of [`remsh::Limits`].
#[cfg(feature = "remsh")]
#[doc(hidden)]
pub mod elixir {
    pub use crate::remsh::Limits;
}

/// A result type for a program's `main` function.
pub type Result<T, E = Error> = std::result::Result<T, E>;

/// A catch-all error for a program's `main` function.
///
/// Any type that implements [`std::error::Error`] converts into it with `?`. It prints the message and its causes on one line.
/// For `anyhow` errors and strings, let `main` return `beamline::Outcome` instead.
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

/// In an exported closure, `?` raises a `RuntimeError`.
impl From<Error> for calls::Raise {
    fn from(error: Error) -> Self {
        error.0.into()
    }
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(&ErrorChain(&*self.0), f)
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
#[cfg(all(doctest, feature = "app"))]
#[doc = include_str!("../README.md")]
struct Readme;

#[cfg(all(doctest, feature = "axum"))]
#[doc = include_str!("../docs/start/first-node.md")]
struct FirstNode;

#[cfg(all(doctest, feature = "axum"))]
#[doc = include_str!("../docs/start/walkthrough.md")]
struct Walkthrough;

#[cfg(all(doctest, feature = "app"))]
#[doc = include_str!("../docs/start/elixir-cluster.md")]
struct ElixirCluster;

#[cfg(all(doctest, feature = "dashboard"))]
#[doc = include_str!("../docs/tools/dashboard.md")]
struct Dashboard;

#[cfg(all(doctest, feature = "app", feature = "stored", feature = "opentelemetry"))]
#[doc = include_str!("../recipes.md")]
struct Recipes;
