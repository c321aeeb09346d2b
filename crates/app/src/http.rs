//! The routes that each of an application's HTTP ports serves.

use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use axum::Router;
use axum::extract::{MatchedPath, Request};
use axum::http::header::CONTENT_TYPE;
use axum::http::{StatusCode, Uri};
use axum::middleware::{Next, from_fn};
use axum::routing::get;
use beamline_cluster::Topologies;
use beamline_node::Node;
use beamline_node::internal::hosting::Participant;
use tokio::net::TcpListener;
use tower_service::Service;
use tracing::{info, warn};

use crate::error::Problem;
use crate::http_ports::{HttpFlags, HttpPorts, MetricsPlace, duplicate, log_address};
use crate::metrics::{TEXT_FORMAT, feed_own_recorder, metrics_route};
use crate::probe::Probe;
use crate::profile::Reach;
use crate::readiness::{readiness_once_running, readiness_route};
use crate::server::{serve_probes, serve_with_probes};

/// What the metrics port serves if the program has its own recorder. To Prometheus, it is a comment.
const NO_METRICS: &str =
    "# This is empty because the program has installed its own recorder, which gets Beamline's metrics.\n";

/// What an application is going to serve.
#[derive(Debug)]
pub(crate) struct Http {
    ports: HttpPorts,
    /// `None` if the program has its own recorder.
    metrics: Option<Router>,
    routes: Option<Router>,
    shared_port: Option<SharedPort>,
    /// Whether the program has finished its set-up, and its routes are being served.
    is_running: Arc<AtomicBool>,
}

/// A metrics port that is the routes' port too. It serves only the probes until the routes take it over.
struct SharedPort {
    listener: TcpListener,
    probes: Arc<dyn Participant>,
}

impl fmt::Debug for SharedPort {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("SharedPort").field("listener", &self.listener).finish_non_exhaustive()
    }
}

impl Http {
    pub(crate) fn new(flags: HttpFlags, reach: Reach, topologies: &Topologies) -> Result<Http, Problem> {
        let ports = HttpPorts::new(flags, reach, !topologies.is_empty())?;
        Ok(Http { ports, metrics: metrics_route(), routes: None, shared_port: None, is_running: Arc::default() })
    }

    pub(crate) fn add(&mut self, routes: Router) {
        self.routes = Some(self.routes.take().unwrap_or_default().merge(routes));
    }

    /// Opens the metrics port, if there is one. The program's set-up may still take a long time.
    pub(crate) async fn serve_metrics(&mut self, node: &Node) -> Result<(), Problem> {
        let Some(listener) = self.ports.open_for_metrics(node).await? else { return Ok(()) };
        // The startup and liveness probes ask for `/metrics`.
        let empty = || Probe::Metrics.route(get(([(CONTENT_TYPE, TEXT_FORMAT)], NO_METRICS)));
        let metrics = self.metrics.clone().unwrap_or_else(empty);
        let probes = readiness_once_running(node, Arc::clone(&self.is_running)).merge(metrics);
        if self.ports.metrics_place() == MetricsPlace::OwnPort {
            serve_probes(node, listener, probes, Router::new());
        } else {
            let (listener, copy) = duplicate(listener)?;
            let not_yet = Router::new().fallback(StatusCode::SERVICE_UNAVAILABLE);
            self.shared_port = Some(SharedPort { listener, probes: serve_probes(node, copy, probes, not_yet) });
        }
        Ok(())
    }

    pub(crate) async fn serve(&mut self, node: &Node) -> Result<(), Problem> {
        if self.metrics.is_none() {
            feed_own_recorder(node);
        }
        self.serve_routes(node).await?;
        self.is_running.store(true, Ordering::Release);
        Ok(())
    }

    async fn serve_routes(&mut self, node: &Node) -> Result<(), Problem> {
        let shared_port = self.shared_port.take();
        let Some(routes) = self.routes.clone() else { return Ok(()) };
        let mut probes = readiness_route(node);
        warn_if_hidden(&routes, Probe::Readiness, "serve your check under another path").await;
        match (self.metrics.clone(), self.ports.metrics_place()) {
            (Some(metrics), MetricsPlace::WithRoutes) => {
                probes = probes.merge(metrics);
                warn_if_hidden(&routes, Probe::Metrics, "set --metrics-port to another port to move Beamline's").await;
            }
            (Some(_), MetricsPlace::Nowhere) => info!("to serve /metrics on the network, set BEAMLINE_METRICS_PORT"),
            (None, _) | (_, MetricsPlace::OwnPort) => {}
        }
        let listener = match shared_port {
            Some(port) => {
                port.probes.stop_listening();
                log_address("HTTP", &port.listener, "/");
                port.listener
            }
            None => self.ports.open_for_routes(node).await?,
        };
        serve_with_probes(node, listener, probes, routes);
        Ok(())
    }
}

/// Warns if the program has a route that the probe hides, because their paths are the same. None of the program's code runs.
async fn warn_if_hidden(routes: &Router, probe: Probe, advice: &str) {
    let path = probe.path();
    let compare = move |request: Request, _: Next| {
        let is_exact = request.extensions().get::<MatchedPath>().is_some_and(|matched| matched.as_str() == path);
        std::future::ready(if is_exact { StatusCode::OK } else { StatusCode::NOT_FOUND })
    };
    let mut request = Request::<axum::body::Body>::default();
    *request.uri_mut() = Uri::from_static(path);
    let Ok(response) = routes.clone().layer(from_fn(compare)).call(request).await;
    if response.status() == StatusCode::OK {
        warn!("the program's route {path} is not used, because Beamline answers that path; {advice}");
    }
}
