//! Builds the site's router from its pages, the assets, the health check, the 404 handler and the guard.

use axum::extract::Request;
use axum::middleware::from_fn_with_state;
use axum::response::Response;
use axum::routing::get;
use axum::{Json, Router};
use serde_json::{Value, json};

use super::access::guard;
use super::request::response_format;
use super::{Problem, Site, assets};

/// Adds the shared routes to `pages` and puts the guard in front of everything.
pub(crate) fn build_router(site: &Site, pages: Router<Site>) -> Router {
    assets::routes(pages)
        .route("/public/health", get(health))
        .fallback(not_found)
        .layer(from_fn_with_state(site.clone(), guard))
        .with_state(site.clone())
}

/// Serves the health check. It is unauthenticated, so it reveals nothing about the cluster.
async fn health() -> Json<Value> {
    Json(json!({ "application": "beamline" }))
}

async fn not_found(site: Site, request: Request) -> Response {
    let path = request.uri().path().to_owned();
    Problem::not_found(format!("The page {path} does not exist.")).respond(&site, response_format(request.headers()))
}
