//! Errors for requests that are rejected before they reach a page.

use axum::http::StatusCode;

/// The reason the guard rejected a request.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub(crate) enum Refusal {
    /// The request has no session, token or password.
    #[error("authentication required: the request has no session or `Authorization: Bearer` token")]
    NoEntry,
    #[error("invalid token or password")]
    WrongSecret,
    #[error("too many failed attempts from this address")]
    BackOff { seconds: u64 },
    #[error("the Host header is missing or invalid")]
    NoHost,
    #[error("the host name {host} is not allowed")]
    ForeignHost { host: String },
    #[error("requests from other sites are not allowed")]
    ForeignOrigin,
    /// The CSRF token is missing or belongs to another session.
    #[error("the form token is missing or invalid")]
    ForgedForm,
    #[error("the request body exceeds the limit of {limit} bytes")]
    TooLarge { limit: usize },
    /// The body timed out or was cut short.
    #[error("the request body was not fully received within {seconds} s")]
    Unfinished { seconds: u64 },
}

impl Refusal {
    pub(crate) fn status(&self) -> StatusCode {
        match self {
            Self::NoEntry | Self::WrongSecret => StatusCode::UNAUTHORIZED,
            Self::BackOff { .. } => StatusCode::TOO_MANY_REQUESTS,
            Self::NoHost => StatusCode::BAD_REQUEST,
            Self::ForeignHost { .. } => StatusCode::MISDIRECTED_REQUEST,
            Self::ForeignOrigin | Self::ForgedForm => StatusCode::FORBIDDEN,
            Self::TooLarge { .. } => StatusCode::PAYLOAD_TOO_LARGE,
            Self::Unfinished { .. } => StatusCode::REQUEST_TIMEOUT,
        }
    }

    pub(crate) fn advice(&self) -> String {
        match self {
            Self::NoEntry | Self::WrongSecret => {
                "use the sign-in link printed in the terminal where you started this site".into()
            }
            Self::BackOff { seconds } => format!("wait {seconds} s"),
            Self::NoHost => "send a Host header".into(),
            Self::ForeignHost { host } => format!("restart the site with --allow-host {host} if you trust this name"),
            Self::ForeignOrigin => "open this site directly and repeat the action".into(),
            Self::ForgedForm => "reload the page and submit the form again".into(),
            Self::TooLarge { .. } => "send a smaller request".into(),
            Self::Unfinished { .. } => "send the request again".into(),
        }
    }
}
