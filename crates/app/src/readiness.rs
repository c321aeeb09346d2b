//! The route `/readyz`.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use axum::Router;
use axum::http::{StatusCode, Uri};
use axum::routing::get;
use beamline_cluster::internal::{is_admitted, is_shut_out};
use beamline_node::Node;

use crate::probe::Probe;

/// **Feature `axum`:** Returns the route `/readyz`, which answers 200 while the node [is ready](crate::is_ready), and 503 otherwise.
///
/// It also fails while the node has never joined a cluster, and a listed peer with the same name before the `@` rejects its
/// cookie. In the first second of discovery, the answer waits for the first dials. `/readyz?alone` skips this check.
///
/// `/readyz?joined` counts a rejection by any listed peer. It also fails during the first search of the node's discovery, for
/// at most 15 s.
///
/// A lone replica that was ready at once ignores a rejection by one node with the same name before the `@`, which is a
/// newer replica.
pub fn readiness_route(node: &Node) -> Router {
    readiness_once_running(node, Arc::new(AtomicBool::new(true)))
}

pub(crate) fn readiness_once_running(node: &Node, is_running: Arc<AtomicBool>) -> Router {
    let node = node.weak();
    let status = async move |uri: Uri| {
        let is_ready = is_running.load(Ordering::Acquire) && crate::is_ready(&node) && is_accepted(&node, &uri).await;
        if is_ready { StatusCode::OK } else { StatusCode::SERVICE_UNAVAILABLE }
    };
    Probe::Readiness.route(get(status))
}

/// Returns whether the node's peers accept it, as far as this request asks.
async fn is_accepted(node: &Node, uri: &Uri) -> bool {
    if has_key(uri, "joined") { is_admitted(node) } else { has_key(uri, "alone") || !is_shut_out(node).await }
}

fn has_key(uri: &Uri, key: &str) -> bool {
    uri.query().unwrap_or_default().split('&').any(|pair| pair.split('=').next() == Some(key))
}
