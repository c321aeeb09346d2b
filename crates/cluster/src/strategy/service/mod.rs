//! Behaviour and settings shared by the strategies that ask a service: `postgres`, `ec2`, `ecs` and `consul`.
//!
//! A failed query never removes a node. An empty result counts as a failure until the strategy has found a node,
//! because it usually means that a name is wrong. After that, it means that all nodes have left.
//!
//! # Retries and limits
//!
//! These apply to `ec2`, `ecs` and `consul`:
//!
//! - A request is tried three times if it is throttled, the server fails, or the connection breaks.
//! - While a service throttles the strategy, the delay between polls doubles, up to a minute. A `Retry-After` header
//!   can extend it to five minutes.
//! - A response can have 32 MiB, and a listing 1000 pages.
//! - A token file, or a file with AWS settings or credentials, can have 4 MiB.
//! - Redirects are not followed, and `HTTPS_PROXY` is not used.

#[cfg(feature = "__http")]
pub(super) mod http;
#[cfg(feature = "__http")]
pub(super) mod poll;
mod probe;
#[cfg(any(feature = "consul", feature = "postgres"))]
mod secret;

#[doc(inline)]
pub use beamline_util::ExternalError;
#[cfg(feature = "__tls")]
#[doc(inline)]
pub use beamline_util::tls::SslOptions;
#[cfg(feature = "__tls")]
pub(super) use beamline_util::variable;
pub use probe::{Listing, Probe, ProbeContext};
#[cfg(any(feature = "consul", feature = "postgres"))]
pub use secret::SecretText;

/// The default time limit for one request.
#[cfg(feature = "__tls")]
pub(super) const DEFAULT_DEADLINE: std::time::Duration = std::time::Duration::from_secs(10);

/// Reads the table `key`, if it exists.
#[cfg(any(feature = "consul", feature = "postgres"))]
pub(super) fn read_ssl_options(parent: &mut crate::toml_file::Section<'_>, key: &str) -> Option<SslOptions> {
    let mut section = parent.section(key)?;
    let mut options = SslOptions::default();
    options.cacertfile = section.string("cacertfile").map(Into::into);
    options.certfile = section.string("certfile").map(Into::into);
    options.keyfile = section.string("keyfile").map(Into::into);
    options.server_name_indication = section.string("server_name_indication");
    options.verify_none = section.choice("verify", &[("verify_peer", false), ("verify_none", true)]) == Some(true);
    section.finish();
    Some(options)
}

/// Reports the error of a check at the configuration key that it names.
#[cfg(any(feature = "consul", feature = "ec2", feature = "ecs", feature = "postgres"))]
pub(crate) fn check<T>(section: &crate::toml_file::Section<'_>, result: Result<T, ExternalError>) -> Option<T> {
    if let Err(error) = &result {
        let key = if let ExternalError::Setting { key, .. } = error { key } else { "" };
        section.invalid(key, &error.to_string());
    }
    result.ok()
}
