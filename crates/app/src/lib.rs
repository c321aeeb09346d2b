//! A whole `main`: the node, discovery, logging, probes, an HTTP server and the shutdown.
//!
//! ```no_run
//! use beamline::prelude::*;
//!
//! # #[derive(Default)]
//! # struct Cart;
//! # #[beamline::entity(kind = "cart")]
//! # impl Cart { pub async fn count(&self) -> usize { 0 } }
//! #[tokio::main]
//! async fn main() -> beamline::Result<()> {
//!     let app = beamline::App::start().await?;
//!     app.host::<Cart>().start().await?;
//!     Ok(app.run().await?)
//! }
//! ```
//!
//! The functions in this module are the parts of an [`App`], for a program that starts its node itself. The guide in
//! `beamline::guide::applications` has the flags and the rules.

mod app;
#[cfg(feature = "axum")]
mod connection_limit;
mod cookie;
mod error;
#[cfg(feature = "axum")]
mod http;
mod launch;
mod log_format;
#[cfg(feature = "axum")]
mod metrics;
#[cfg(feature = "axum")]
mod request_body;
#[cfg(feature = "axum")]
mod server;
#[cfg(feature = "axum")]
mod socket;
mod tools;

use std::env;
use std::io::{IsTerminal, stderr};

pub use app::App;
use beamline_entities::internal::unready_kinds;
use beamline_node::Node;
pub use error::AppError;
#[cfg(feature = "axum")]
pub use http::readiness_route;
#[cfg(feature = "axum")]
pub use metrics::metrics_route;
#[cfg(feature = "axum")]
pub use server::serve_http;
use tracing_subscriber::EnvFilter;
use tracing_subscriber::filter::LevelFilter;
use tracing_subscriber::prelude::*;

/// Logs to standard error and to `beamline logs`, at the level `info` or as `RUST_LOG` says, which can use Elixir's
/// levels too. It does nothing if the program already has a `tracing` subscriber.
pub fn init_logging() {
    let directives = beamline_logs::internal::directives().unwrap_or_default();
    let filter = EnvFilter::builder().with_default_directive(LevelFilter::INFO.into()).parse_lossy(directives);
    let has_colours = stderr().is_terminal() && env::var_os("NO_COLOR").unwrap_or_default().is_empty();
    let log = tracing_subscriber::fmt().with_env_filter(filter).with_target(false).with_ansi(has_colours);
    // Reporting a failed write would panic, so a closed pipe or a full disk would end whichever task logs next.
    let log = log.log_internal_errors(false).map_event_format(log_format::WithMethod);
    let _ = log.with_writer(stderr).finish().with(beamline_logs::layer()).try_init();
}

/// Returns whether a node should be given work: it is not draining, and is ready for every kind of entity that it hosts.
pub fn is_ready(node: &Node) -> bool {
    !node.is_draining() && unready_kinds(node).is_empty()
}
