//! Takes a tool into a cluster that this machine has no route to.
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
mod exec;
mod guard;
mod identify;
mod jar;
mod kubernetes;
mod pace;
mod relay;
mod session;
mod ssh;

#[cfg(unix)]
pub(crate) use attach::Attachment;
pub(crate) use backend::{Backend, FoundCookie, Host, Stream};
pub(crate) use dialer::Settings;
pub(crate) use docker::Docker;
pub(crate) use error::{ErrorKind, ReachError};
pub(crate) use exec::Exec;
pub(crate) use kubernetes::{Kubernetes, Scope};
pub(crate) use session::{Session, Started};
pub(crate) use ssh::Ssh;
