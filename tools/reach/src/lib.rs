//! Takes a tool into a cluster that this machine has no route to. This crate is not part of Beamline's public API.
//!
//! A [`Backend`] lists hosts and opens streams to their ports. A [`Session`] finds the nodes and the cookie on those hosts,
//! and follows them as they change. Nothing is installed in the cluster, and the cookie stays in memory.

#[cfg(unix)]
mod attach;
mod backend;
mod child;
mod cookie;
mod dialer;
mod directory;
mod docker;
mod epmd;
mod error;
mod identify;
mod kubernetes;
mod session;
mod ssh;

#[cfg(unix)]
pub use attach::{Attachment, CookieTexts};
pub use backend::{Backend, FoundCookie, Host, Stream};
pub use cookie::CookieSearch;
pub use dialer::Settings;
pub use docker::Docker;
pub use error::{ErrorKind, ReachError};
pub use kubernetes::Kubernetes;
pub use session::{Session, Started};
pub use ssh::Ssh;
