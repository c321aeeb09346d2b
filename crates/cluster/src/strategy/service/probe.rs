//! A single query to a strategy's source, for diagnosis.
//!
//! `postgres`, `ec2`, `ecs` and `consul` implement `Strategy::probe`, so the doctor can check them without knowing
//! their features.

use std::pin::Pin;

use beamline_proto::{Cookie, NodeName};

use super::ExternalError;
use crate::status_report::Skipped;

/// The future that [`Strategy::probe`](crate::Strategy::probe) returns.
pub type Probe = Pin<Box<dyn Future<Output = Result<Listing, ExternalError>> + Send>>;

/// The result of a single query.
#[derive(Debug)]
pub struct Listing {
    /// The nodes that the strategy would dial.
    pub nodes: Vec<NodeName>,
    /// What it found but left out.
    pub skipped: Vec<Skipped>,
}

/// The inputs of a [probe](crate::Strategy::probe).
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct ProbeContext {
    /// The node to look for. A strategy that waits for announcements stops once this node has announced itself.
    pub target: NodeName,
    /// The node that would run the strategy.
    pub own: NodeName,
    /// That node's cookie.
    pub cookie: Option<Cookie>,
}

impl ProbeContext {
    /// Creates a context in which `target` looks for itself.
    pub fn new(target: NodeName) -> Self {
        Self { own: target.clone(), target, cookie: None }
    }
}
