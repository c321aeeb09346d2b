//! A web dashboard for your cluster, and notebooks that run on any of its nodes.
//!
//! Pages are plain HTML and work without JavaScript. Open pages are updated with server-sent events. Nodes are queried
//! with ordinary remote calls, and no code is loaded into them.
//!
//! Notebooks need the `beamline` crate's feature `web`. The feature `dashboard` leaves them out.
//!
//! Serve the site on a dedicated port:
//!
//! ```no_run
//! # async fn example(node: beamline::node::Node) -> Result<(), Box<dyn std::error::Error>> {
//! use beamline::web::Web;
//!
//! let listener = tokio::net::TcpListener::bind("127.0.0.1:4040").await?;
//! let web = Web::new(&node);
//! println!("{}", web.sign_in_url("http://127.0.0.1:4040"));
//! web.serve(listener).await?;
//! # Ok(())
//! # }
//! ```
//!
//! Or mount it in an axum application:
//!
//! ```
//! # fn example(node: beamline::node::Node) -> axum::Router {
//! # use axum::Router;
//! # use beamline::web::Web;
//! Router::new().nest("/beamline", Web::new(&node).at("/beamline").router())
//! # }
//! ```

#![cfg_attr(docsrs, feature(doc_cfg))]

mod dashboard;
mod deprecated;
mod metrics;
#[cfg(feature = "notebook")]
mod notebook;
mod site;
mod web;

#[cfg(feature = "notebook")]
pub use beamline_livemd as livemd;
pub use metrics::{MetricsRecorder, RecorderError};
#[cfg(feature = "notebook")]
pub use notebook::{UnsavedNotebook, headless};
pub use site::access::{Password, SecretError, Token};
pub use web::{HostError, ServeError, Web};

#[doc(hidden)]
#[deprecated(since = "0.1.1", note = "use `RecorderError`")]
pub use RecorderError as RecordingError;

#[doc(hidden)]
#[deprecated(since = "0.1.1", note = "use `MetricsRecorder`")]
pub type Recording = MetricsRecorder;
