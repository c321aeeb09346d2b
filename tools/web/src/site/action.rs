//! Actions: POST requests that change state and require a permission.
//!
//! [`super::access`] verifies the CSRF token before any action runs.

use std::future::Future;

use axum::Json;
use axum::Router;
use axum::body::to_bytes;
use axum::extract::Request;
use axum::http::header::{CONTENT_TYPE, LOCATION};
use axum::http::{HeaderMap, StatusCode};
use axum::response::{IntoResponse, Response};
use axum::routing::post;
use serde::de::DeserializeOwned;

use super::request::{Format, parse_params, response_format};
use super::{Permission, Permit, Problem, Site};

/// The maximum size of a form or JSON body in bytes.
pub(crate) const BODY_LIMIT: usize = 2 * 1024 * 1024;

/// A handler for a POST request.
pub(crate) trait Action: 'static {
    /// The required permission. If the site never grants it, the action gets no route.
    type Requires: Permission;
    /// The combined path and query parameters.
    type Params: DeserializeOwned + Clone + Send + Sync;
    /// The request body, sent as a form or as JSON (`Content-Type: application/json`).
    type Form: DeserializeOwned + Send;

    /// The route in axum syntax, relative to the site's base path.
    const PATH: &'static str;

    /// Performs the action.
    fn act(
        site: &Site,
        permit: Permit<Self::Requires>,
        params: Self::Params,
        form: Self::Form,
    ) -> impl Future<Output = Result<ActionResponse, Problem>> + Send;
}

/// The response to a successful action.
#[derive(Debug)]
#[cfg_attr(not(feature = "notebook"), allow(dead_code, reason = "only notebooks choose their JSON"))]
pub(crate) enum ActionResponse {
    /// Redirects browsers to a path within the site. JSON clients get `{"see": PATH}`.
    Redirect(String),
    /// Redirects browsers to `path`. JSON clients get `json`.
    RedirectOrJson { path: String, json: serde_json::Value },
    /// Returns JSON to every client.
    Json(serde_json::Value),
}

/// Adds an action's route if the site grants the required permission to any visitor.
pub(crate) fn action<A: Action>(site: &Site, router: Router<Site>) -> Router<Site> {
    if !site.max_permissions().contains(A::Requires::REQUIRED) {
        return router;
    }
    router.route(A::PATH, post(perform::<A>))
}

async fn perform<A: Action>(site: Site, request: Request) -> Response {
    let format = response_format(request.headers());
    match try_perform::<A>(&site, request).await {
        Ok(ActionResponse::Redirect(path) | ActionResponse::RedirectOrJson { path, .. }) if format == Format::Html => {
            (StatusCode::SEE_OTHER, [(LOCATION, site.path(&path))]).into_response()
        }
        Ok(ActionResponse::Redirect(path)) => Json(serde_json::json!({ "see": site.path(&path) })).into_response(),
        Ok(ActionResponse::RedirectOrJson { json: value, .. } | ActionResponse::Json(value)) => {
            Json(value).into_response()
        }
        Err(problem) => problem.respond(&site, format),
    }
}

async fn try_perform<A: Action>(site: &Site, request: Request) -> Result<ActionResponse, Problem> {
    let permit = site.permit().ok_or(Problem::Forbidden { needs: A::Requires::REQUIRED })?;
    let (mut parts, body) = request.into_parts();
    let params = parse_params(site, &mut parts).await?;
    let bytes = to_bytes(body, BODY_LIMIT).await.map_err(|error| Problem::bad_request(error.to_string()))?;
    let form = parse_body::<A::Form>(&parts.headers, &bytes)?;
    A::act(site, permit, params, form).await
}

fn parse_body<T: DeserializeOwned>(headers: &HeaderMap, bytes: &[u8]) -> Result<T, Problem> {
    let kind = headers.get(CONTENT_TYPE).and_then(|kind| kind.to_str().ok()).unwrap_or_default();
    if kind.starts_with("application/json") {
        return serde_json::from_slice(bytes).map_err(|error| Problem::bad_request(error.to_string()));
    }
    serde_urlencoded::from_bytes(bytes).map_err(|error| Problem::bad_request(error.to_string()))
}
