//! The error of a store.

use std::error::Error;

use beamline_macro_runtime::internal::Rename;

use crate::protocol::ValueError;

/// The error returned when a store cannot be set up or used. It never contains a password.
#[derive(Debug, thiserror::Error)]
#[error(transparent)]
pub struct StoreError(Problem);

beamline_node::__raise_from! { StoreError }

#[derive(Debug, thiserror::Error)]
#[cfg_attr(not(feature = "postgres"), allow(dead_code, reason = "only PostgreSQL has all of these problems"))]
pub(crate) enum Problem {
    #[error("cannot use the store's URL; it must start with postgres:// or sqlite:")]
    Url,
    #[cfg(not(all(feature = "postgres", feature = "sqlite")))]
    #[error("cannot open the store; enable Beamline's feature `{0}`, or set DATABASE_URL to another database")]
    Feature(&'static str),
    #[error(
        "cannot keep the entities of {0} in a local file by default, because it is not on loopback; set DATABASE_URL"
    )]
    NotLocal(String),
    #[error(
        "cannot create beamline.db by default, because a program that was given a cookie is not in development; \
         set DATABASE_URL, for example to sqlite:beamline.db"
    )]
    NotDevelopment,
    #[error(
        "cannot let a test node use the inherited DATABASE_URL, because that database may have real data; \
         use `Store::memory()`, or pass the URL to `Store::from_url`"
    )]
    InheritedByTest,
    #[error(
        "cannot use a second store on this node, because messages travel through the store; give all kinds the same one"
    )]
    SecondStore,
    #[error("cannot host {0} with its `Default`")]
    Default(&'static str, #[source] ValueError),
    #[error("cannot host {0}: {1}")]
    Rename(&'static str, Rename),
    #[error(transparent)]
    Hosting(beamline_entities::SetupError),
    #[error("cannot create a store in a database with the encoding {0}; create the database with ENCODING 'UTF8'")]
    Encoding(String),
    #[error(
        "cannot run step {} of the store's schema: {reason}; run the output of `beamline stored schema postgres --after {done}` \
         as the owner of its tables and functions",
        done + 1
    )]
    MissingStep { done: usize, reason: String },
    #[error(
        "cannot find the store: the search_path is empty, probably because pg_dump or pg_restore ran through a pooler; \
         make the pooler reconnect, and connect those programs directly to the server"
    )]
    NoPath,
    #[error(
        "cannot use the store: its tables are gone or empty; restore a backup, or restart the nodes to begin a new store"
    )]
    Missing,
    /// The request may or may not have been carried out.
    #[error("cannot use the store")]
    Unavailable(Cause, #[source] Box<dyn Error + Send + Sync>),
    #[error("the store has rejected a request: {0}; check the indexes, constraints and triggers on its tables")]
    Rejected(String),
}

/// What a failed request says about its data.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Cause {
    /// The same data would be refused again.
    Rejected,
    /// It was too slow, or has failed in another way that can come from its data.
    Stuck,
    /// Its connection was lost, or it has collided with another. Data rarely causes that.
    Interrupted,
    /// The store takes no requests for now, whatever their data.
    Outage,
    /// Waiting does not help.
    Settings,
}

/// Returns the error of a backend of our own tests.
pub fn store_error(cause: Cause, message: &str) -> StoreError {
    match cause {
        Cause::Rejected => StoreError(Problem::Rejected(message.to_owned())),
        _ => StoreError::with_cause(cause, message),
    }
}

impl StoreError {
    pub(crate) fn new(problem: Problem) -> StoreError {
        StoreError(problem)
    }

    pub(crate) fn unavailable(source: impl Into<Box<dyn Error + Send + Sync>>) -> StoreError {
        StoreError::with_cause(Cause::Interrupted, source)
    }

    pub(crate) fn with_cause(cause: Cause, source: impl Into<Box<dyn Error + Send + Sync>>) -> StoreError {
        StoreError(Problem::Unavailable(cause, source.into()))
    }

    pub(crate) fn cause(&self) -> Cause {
        match self.0 {
            Problem::Rejected(_) => Cause::Rejected,
            Problem::Unavailable(cause, _) => cause,
            _ => Cause::Settings,
        }
    }

    pub(crate) fn problem(&self) -> &Problem {
        &self.0
    }
}

impl From<std::io::Error> for StoreError {
    fn from(error: std::io::Error) -> StoreError {
        StoreError::unavailable(error)
    }
}
