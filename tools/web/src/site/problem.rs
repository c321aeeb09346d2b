//! Errors from pages and actions, and how they are rendered as HTML and JSON.

use axum::Json;
use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use maud::{Markup, html};
use serde_json::json;

use super::access::Refusal;
use super::ask::Form;
use super::frame;
use super::{Power, Site};
use beamline_observe::trouble::Trouble;

/// An error from loading a page or performing an action.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub(crate) enum Problem {
    /// The URL or the request body is invalid.
    #[error("invalid request: {what}")]
    BadAddress { what: String },
    /// The resource does not exist. `what` is a full sentence.
    #[error("{what}")]
    NotFound { what: String },
    /// The visitor lacks a permission.
    #[error("You do not have permission to {}.", .needs.description())]
    Forbidden { needs: Power },
    /// The request cannot be carried out in the current state. `what` is a full sentence.
    #[error("{what}")]
    Refused { what: String, advice: String },
    /// A concurrency limit was reached.
    #[error("too many {what}: the limit is {limit}")]
    TooMany { what: &'static str, limit: usize },
    /// A query to a node failed.
    #[error(transparent)]
    Source(#[from] Trouble),
    /// The guard rejected the request.
    #[error(transparent)]
    Refusal(#[from] Refusal),
}

impl Problem {
    /// Creates an error for an invalid URL or request body.
    pub(crate) fn bad_address(what: impl Into<String>) -> Self {
        Self::BadAddress { what: what.into() }
    }

    /// Creates a 404 error from a full sentence, such as `The cell has no output.`
    pub(crate) fn not_found(what: impl Into<String>) -> Self {
        Self::NotFound { what: what.into() }
    }

    pub(crate) fn status(&self) -> StatusCode {
        match self {
            Self::BadAddress { .. } => StatusCode::BAD_REQUEST,
            Self::NotFound { .. } => StatusCode::NOT_FOUND,
            Self::Forbidden { .. } => StatusCode::FORBIDDEN,
            Self::Source(Trouble::Absent { .. }) => StatusCode::NOT_FOUND,
            Self::Source(Trouble::Late { .. }) => StatusCode::GATEWAY_TIMEOUT,
            Self::Source(_) => StatusCode::BAD_GATEWAY,
            Self::Refused { .. } => StatusCode::CONFLICT,
            Self::TooMany { .. } => StatusCode::SERVICE_UNAVAILABLE,
            Self::Refusal(refusal) => refusal.status(),
        }
    }

    /// Returns a suggestion for what to do next.
    pub(crate) fn advice(&self) -> Option<String> {
        match self {
            Self::Source(trouble) => trouble.advice(),
            Self::Refused { advice, .. } => Some(advice.clone()),
            Self::Refusal(refusal) => Some(refusal.advice()),
            Self::Forbidden { .. } => Some("sign in with the full-access token".to_owned()),
            _ => None,
        }
    }

    /// Renders the error in place of the page's content.
    pub(crate) fn markup(&self) -> Markup {
        html! {
            section.problem role="alert" {
                h1 { (self.status().canonical_reason().unwrap_or("Problem")) }
                p { (self) }
                @if let Some(advice) = self.advice() { p { "Try: " code { (advice) } } }
            }
        }
    }

    pub(super) fn respond(&self, site: &Site, format: Form) -> Response {
        let status = self.status();
        match format {
            Form::Html => {
                let title = status.canonical_reason().unwrap_or("Problem");
                // Rejected clients must not see the navigation.
                let render = if matches!(self, Self::Refusal(_)) { frame::outside } else { frame::bare };
                (status, render(site, title, &self.markup())).into_response()
            }
            _ => (status, self.json()).into_response(),
        }
    }

    fn json(&self) -> Json<serde_json::Value> {
        Json(json!({ "schema_version": 1, "error": self.to_string(), "try": self.advice() }))
    }
}

/// Responds with JSON, for handlers that cannot render the layout.
impl IntoResponse for Problem {
    fn into_response(self) -> Response {
        (self.status(), self.json()).into_response()
    }
}
