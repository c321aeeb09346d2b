//! A stand-in for the outside system that the jobs call.

use beamline::Outcome;
use serde::{Deserialize, Serialize};

#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Provider {
    Up,
    /// Work fails or hangs, so it stays in the store.
    Down,
}

#[derive(Debug, Deserialize, Serialize)]
pub(crate) struct Declined;

impl Provider {
    pub(crate) async fn pay(&self, _account: &str, _cents: u64, _key: &str) -> Outcome<(), Declined> {
        match self {
            Provider::Up => Ok(()),
            Provider::Down => std::future::pending().await,
        }
    }
}
