//! The error of a store.

use std::error::Error;

use crate::protocol::ValueError;

/// The error returned when a store cannot be set up or used. It never contains a password.
#[derive(Debug, thiserror::Error)]
#[error(transparent)]
pub struct StoreError(Problem);

#[derive(Debug, thiserror::Error)]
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
        "cannot use a second store on this node, because messages travel through the store; give all kinds the same one"
    )]
    SecondStore,
    #[error("cannot host {0} with its `Default`")]
    Default(&'static str, #[source] ValueError),
    #[error(transparent)]
    Hosting(beamline_entities::SetupError),
    /// The request may or may not have been carried out.
    #[error("cannot use the store")]
    Unavailable(#[source] Box<dyn Error + Send + Sync>),
    /// The same data would be refused again.
    #[cfg(any(feature = "postgres", feature = "sqlite"))]
    #[error("the store has rejected a write: {0}; check the indexes, constraints and triggers on its tables")]
    Rejected(String),
}

impl StoreError {
    pub(crate) fn new(problem: Problem) -> StoreError {
        StoreError(problem)
    }

    pub(crate) fn unavailable(cause: impl Into<Box<dyn Error + Send + Sync>>) -> StoreError {
        StoreError(Problem::Unavailable(cause.into()))
    }

    pub(crate) fn is_rejection(&self) -> bool {
        match self.0 {
            #[cfg(any(feature = "postgres", feature = "sqlite"))]
            Problem::Rejected(_) => true,
            _ => false,
        }
    }
}

impl From<std::io::Error> for StoreError {
    fn from(error: std::io::Error) -> StoreError {
        StoreError::unavailable(error)
    }
}
