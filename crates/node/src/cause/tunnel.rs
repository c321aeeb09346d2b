//! The failure of a tunnel, as it travels through a resolver or a transport.

use std::error::Error;
use std::io;

/// An error that has its own advice. A connection error shows it as it is, because advice on DNS or ports would mislead.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub struct TunnelError(pub Box<dyn Error + Send + Sync>);

impl TunnelError {
    /// Returns the tunnel's error, if `error` holds one.
    pub fn within(error: &io::Error) -> Option<&TunnelError> {
        error.get_ref()?.downcast_ref()
    }
}
