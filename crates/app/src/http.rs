//! An application's HTTP ports, and the routes that each of them serves.

use std::io;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use axum::Router;
use axum::http::StatusCode;
use axum::routing::get;
use beamline_node::Node;
use beamline_node::internal::listener::bind;
use tokio::net::TcpListener;
use tracing::info;

use crate::error::Problem;
use crate::launch::{MAX_COPIES, Reach};
use crate::metrics::metrics_route;
use crate::server::{serve_http, serve_probes};

const DEFAULT_PORT: u16 = 4000;

/// **Feature `axum`:** Returns the route `/readyz`, which answers 200 while the node [is ready](crate::is_ready), and 503 otherwise.
pub fn readiness_route(node: &Node) -> Router {
    readiness_once_running(node, Arc::new(AtomicBool::new(true)))
}

fn readiness_once_running(node: &Node, is_running: Arc<AtomicBool>) -> Router {
    let node = node.weak();
    let status = async move || {
        let is_ready = is_running.load(Ordering::Acquire) && crate::is_ready(&node);
        if is_ready { StatusCode::OK } else { StatusCode::SERVICE_UNAVAILABLE }
    };
    Router::new().route("/readyz", get(status))
}

#[derive(Debug, clap::Args)]
pub(crate) struct HttpFlags {
    /// Port of the program's HTTP routes, if it has any [default: 4000]
    #[arg(long, value_name = "PORT", env = "PORT")]
    http_port: Option<u16>,
    /// Address to serve HTTP on [default: 0.0.0.0 if the node has a name and a cookie, and otherwise 127.0.0.1]
    #[arg(long, value_name = "ADDRESS", env = "BEAMLINE_HTTP_ADDRESS")]
    http_address: Option<IpAddr>,
    /// Serve /readyz and /metrics on this port, and keep /metrics off the other one
    #[arg(long, value_name = "PORT", env = "BEAMLINE_METRICS_PORT")]
    metrics_port: Option<u16>,
}

/// What an application is going to serve.
#[derive(Debug)]
pub(crate) struct Http {
    flags: HttpFlags,
    reach: Reach,
    metrics: Router,
    routes: Option<Router>,
    /// Whether the program has finished its set-up, and its routes are being served.
    is_running: Arc<AtomicBool>,
}

impl Http {
    pub(crate) fn new(flags: HttpFlags, reach: Reach) -> Result<Http, Problem> {
        if let Some(address) = flags.http_address.filter(|address| reach == Reach::Loopback && !address.is_loopback()) {
            return Err(Problem::BeyondLoopback(format!("the address {address}")));
        }
        Ok(Http {
            flags,
            reach,
            metrics: metrics_route().unwrap_or_default(),
            routes: None,
            is_running: Arc::default(),
        })
    }

    pub(crate) fn add(&mut self, routes: Router) {
        self.routes = Some(self.routes.take().unwrap_or_default().merge(routes));
    }

    /// Opens the metrics port, if there is one. The program's set-up may still take a long time.
    pub(crate) async fn serve_metrics(&self, node: &Node) -> Result<(), Problem> {
        if let Some(port) = self.flags.metrics_port {
            let probes = readiness_once_running(node, Arc::clone(&self.is_running)).merge(self.metrics.clone());
            serve_probes(node, self.listen("metrics", port, port).await?, probes);
        }
        Ok(())
    }

    pub(crate) async fn serve(&self, node: &Node) -> Result<(), Problem> {
        self.serve_routes(node).await?;
        self.is_running.store(true, Ordering::Release);
        Ok(())
    }

    async fn serve_routes(&self, node: &Node) -> Result<(), Problem> {
        let mut probes = readiness_route(node);
        if self.flags.metrics_port.is_none() {
            probes = probes.merge(self.metrics.clone());
        }
        let Some(routes) = self.routes.clone() else { return Ok(()) };
        let (first, last) = match (self.flags.http_port, self.reach) {
            (Some(port), _) => (port, port),
            (None, Reach::Network | Reach::OnRequest) => (DEFAULT_PORT, DEFAULT_PORT),
            (None, Reach::Loopback) => (DEFAULT_PORT, DEFAULT_PORT + MAX_COPIES),
        };
        // Merging would panic if the program has a route with the same path.
        serve_http(node, self.listen("HTTP", first, last).await?, probes.fallback_service(routes)).await;
        Ok(())
    }

    /// Listens on the first free port of a range.
    async fn listen(&self, purpose: &str, first: u16, last: u16) -> Result<TcpListener, Problem> {
        let default = if self.reach == Reach::Network { Ipv4Addr::UNSPECIFIED } else { Ipv4Addr::LOCALHOST };
        let mut address = SocketAddr::new(self.flags.http_address.unwrap_or(default.into()), first);
        loop {
            match bind(address).await {
                Ok(listener) => {
                    info!("serving {purpose} on http://{}/", listener.local_addr().unwrap_or(address));
                    return Ok(listener);
                }
                Err(error) if error.kind() == io::ErrorKind::AddrInUse && address.port() < last => {
                    address.set_port(address.port() + 1)
                }
                Err(error) => return Err(Problem::Listen(address, error)),
            }
        }
    }
}
