//! Connections to external services, with the same settings and errors for discovery and for the stores.
//!
//! Only the types that `beamline` re-exports are supported. The rest can change in any release.

#[cfg(feature = "account")]
pub mod account;
#[cfg(feature = "bare-key")]
pub mod bare_key;
mod error;
#[cfg(feature = "postgres")]
pub mod postgres;
pub mod primaries;
pub mod threads;
#[cfg(feature = "tls")]
pub mod tls;

pub use error::{ServiceError, root_cause};

/// The limit for a file with certificates, a key or passwords.
#[cfg(feature = "tls")]
const MAX_FILE_SIZE: u64 = 4 << 20;

/// Returns an environment variable, unless it is empty.
pub fn variable(name: &str) -> Option<String> {
    std::env::var(name).ok().filter(|value| !value.is_empty())
}
