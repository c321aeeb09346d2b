//! Errors for requests that are rejected before they reach a page.

use axum::http::StatusCode;

/// The reason the guard rejected a request.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub(crate) enum AccessError {
    /// The request has no session, token or password.
    #[error("authentication required: the request has no session or `Authorization: Bearer` token")]
    Unauthenticated,
    #[error("invalid token or password")]
    InvalidSecret,
    #[error("too many failed attempts from this address")]
    Throttled { seconds: u64 },
    #[error("the Host header is missing or invalid")]
    NoHost,
    #[error("the host name {host} is not allowed")]
    HostNotAllowed { host: String },
    #[error("requests from other sites are not allowed")]
    CrossOrigin,
    /// The CSRF token is missing or belongs to another session.
    #[error("the form token is missing or invalid")]
    InvalidFormToken,
    #[error("the request body exceeds the limit of {limit} bytes")]
    TooLarge { limit: usize },
    /// The body timed out or was cut short.
    #[error("the request body was not fully received within {seconds} s")]
    IncompleteBody { seconds: u64 },
}

impl AccessError {
    pub(crate) fn status(&self) -> StatusCode {
        match self {
            Self::Unauthenticated | Self::InvalidSecret => StatusCode::UNAUTHORIZED,
            Self::Throttled { .. } => StatusCode::TOO_MANY_REQUESTS,
            Self::NoHost => StatusCode::BAD_REQUEST,
            Self::HostNotAllowed { .. } => StatusCode::MISDIRECTED_REQUEST,
            Self::CrossOrigin | Self::InvalidFormToken => StatusCode::FORBIDDEN,
            Self::TooLarge { .. } => StatusCode::PAYLOAD_TOO_LARGE,
            Self::IncompleteBody { .. } => StatusCode::REQUEST_TIMEOUT,
        }
    }

    pub(crate) fn advice(&self) -> String {
        match self {
            Self::Unauthenticated | Self::InvalidSecret => {
                "use the sign-in link printed in the terminal where you started this site".into()
            }
            Self::Throttled { seconds } => format!("wait {seconds} s"),
            Self::NoHost => "send a Host header".into(),
            Self::HostNotAllowed { host } => {
                format!("restart the site with --allow-host {host} if you trust this name")
            }
            Self::CrossOrigin => "open this site directly and repeat the action".into(),
            Self::InvalidFormToken => "reload the page and submit the form again".into(),
            Self::TooLarge { .. } => "send a smaller request".into(),
            Self::IncompleteBody { .. } => "send the request again".into(),
        }
    }
}
