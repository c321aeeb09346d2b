//! An HTTP server that answers while its node drains, and finishes its requests before the node stops.

use std::io;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};

use axum::Router;
use axum::http::StatusCode;
use axum::routing::get;
use beamline_node::internal::hosting;
use beamline_node::{Answer, Caller, GenServer, Node, Process};
use beamline_term::Term;
use tokio::net::TcpListener;
use tokio::sync::oneshot;
use tracing::{error, info};

use crate::error::Problem;
use crate::launch::{MAX_COPIES, Reach};
use crate::metrics::metrics_route;

const DEFAULT_PORT: u16 = 4000;

/// **Feature `axum`:** Returns the route `/readyz`, which answers 200 while the node [is ready](crate::is_ready), and 503 otherwise.
pub fn readiness_route(node: &Node) -> Router {
    let node = node.weak();
    let status = async move || if crate::is_ready(&node) { StatusCode::OK } else { StatusCode::SERVICE_UNAVAILABLE };
    Router::new().route("/readyz", get(status))
}

/// **Feature `axum`:** Starts serving HTTP in the background, for as long as the node runs.
///
/// A drain closes the listener once the node's entities have moved, and then waits for the running requests. End a
/// long-lived response at [`Node::draining`], or the drain lasts until its limit.
pub async fn serve_http(node: &Node, listener: TcpListener, routes: Router) {
    let (close, closed) = oneshot::channel::<()>();
    let (finish, finished) = oneshot::channel::<()>();
    let service = routes.into_make_service_with_connect_info::<SocketAddr>();
    hosting::spawn_task(node, async move {
        if let Err(error) =
            axum::serve(listener, service).with_graceful_shutdown(async { closed.await.unwrap_or_default() }).await
        {
            error!("cannot serve HTTP: {error}");
        }
        drop(finish);
    });
    // This only fails if the node has stopped, and the listener is then closed.
    let _ = node.start_server(HttpServer { close: Some(close), finished }).await;
}

/// The process that stands for the listener, because a drain stops servers last.
struct HttpServer {
    /// Dropping this closes the listener.
    close: Option<oneshot::Sender<()>>,
    finished: oneshot::Receiver<()>,
}

impl GenServer for HttpServer {
    type Call = ();
    type Reply = ();
    type Cast = ();
    type Info = ();

    async fn call(&mut self, (): (), _: Caller<()>, _: &mut Process) -> Answer<()> {
        Answer::now(())
    }

    async fn terminate(&mut self, _: &Term, _: &mut Process) {
        self.close = None;
        let _ = (&mut self.finished).await;
    }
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
}

impl Http {
    pub(crate) fn new(flags: HttpFlags, reach: Reach) -> Result<Http, Problem> {
        if let Some(address) = flags.http_address.filter(|address| reach == Reach::Loopback && !address.is_loopback()) {
            return Err(Problem::BeyondLoopback(format!("the address {address}")));
        }
        Ok(Http { flags, reach, metrics: metrics_route().unwrap_or_default(), routes: None })
    }

    pub(crate) fn add(&mut self, routes: Router) {
        self.routes = Some(self.routes.take().unwrap_or_default().merge(routes));
    }

    pub(crate) async fn serve(&self, node: &Node) -> Result<(), Problem> {
        let mut probes = readiness_route(node).merge(self.metrics.clone());
        if let Some(port) = self.flags.metrics_port {
            serve_http(node, self.listen("metrics", port, port).await?, probes).await;
            probes = readiness_route(node);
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
            match TcpListener::bind(address).await {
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
