//! The errors of a query to an external service. The same cause always produces the same message, so that it is only logged once.

use std::time::Duration;

/// An error from listing nodes through PostgreSQL, AWS or Consul. It never contains a password, a key or a token.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum ExternalError {
    /// A setting is invalid, or is missing and has no default here.
    #[error("cannot use `{key}`: {reason}")]
    Setting {
        /// The configuration key.
        key: &'static str,
        /// The problem and how to fix it.
        reason: String,
    },
    /// The credentials are missing, expired or wrong.
    #[error("cannot authenticate to {service}: {reason}")]
    Credentials {
        /// The service's name, such as `EC2`.
        service: &'static str,
        /// The problem and how to fix it.
        reason: String,
    },
    /// The credentials lack a permission.
    #[error("cannot query {service}: access denied; grant {permission}")]
    Forbidden {
        /// The service's name.
        service: &'static str,
        /// The missing permission, such as `ec2:DescribeInstances`.
        permission: String,
    },
    /// The service's rate limit is exceeded.
    #[error("cannot query {service}: its rate limit is exceeded; increase `polling_interval`")]
    Throttled {
        /// The service's name.
        service: &'static str,
        /// The delay that the service asks for.
        retry_after: Option<Duration>,
    },
    /// The connection failed or was interrupted.
    #[error("cannot reach {service} at {address}: {reason}")]
    Unreachable {
        /// The service's name.
        service: &'static str,
        /// The server's address.
        address: String,
        /// The root cause.
        reason: String,
    },
    /// The request timed out.
    #[error("cannot reach {service} at {address}: no response within {} s", after.as_secs_f32())]
    TimedOut {
        /// The service's name.
        service: &'static str,
        /// The server's address.
        address: String,
        /// The timeout that expired.
        after: Duration,
    },
    /// The service reported an internal error (5xx).
    #[error("cannot query {service}: the server failed with {reason}")]
    Unavailable {
        /// The service's name.
        service: &'static str,
        /// The status and the service's message.
        reason: String,
    },
    /// The service rejected the query, or its response cannot be used.
    #[error("cannot query {service}: {reason}")]
    Query {
        /// The service's name.
        service: &'static str,
        /// A description of the problem.
        reason: String,
    },
    /// The query succeeded, but found no node.
    #[error("found no nodes in {service}: {reason}")]
    Empty {
        /// The service's name.
        service: &'static str,
        /// What was looked for, and what to check.
        reason: String,
    },
    /// PostgreSQL answered, but its certificate, TLS or channel binding does not meet the settings. Waiting does not help.
    #[error("cannot connect securely to {service} at {address}: {reason}")]
    Insecure {
        /// The service's name.
        service: &'static str,
        /// The server's address.
        address: String,
        /// The problem and how to fix it.
        reason: String,
    },
}

/// Returns the message of the innermost error. The outer ones add no useful detail.
pub fn root_cause(error: &(dyn std::error::Error + 'static)) -> String {
    let mut last = error;
    while let Some(source) = last.source() {
        last = source;
    }
    last.to_string()
}
