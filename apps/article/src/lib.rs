//! Code shared by the example applications: logging, the web page and shutdown.
//!
//! The clustering code stays in each application's `main.rs`, so that you can read it in one place.

mod outage;
mod page;

use std::env;
use std::net::IpAddr;
use std::time::Duration;

use beamline::node::{Node, StopReason};
use beamline::registry::Entry;
use beamline_app::logs::internal::{StderrLog, directives};
use rand::Rng;
use tracing::info;

pub use outage::outage;
pub use page::Page;

/// The `--help` section that lists the applications' environment variables.
pub const ENVIRONMENT: &str = "\
Environment:
  START_SERVER=true      serve a web page that lists the connected nodes
  PORT=4001              port of the web page
  BEAMLINE_HTTP_ADDRESS  address of the web page, such as 127.0.0.1 [default: all addresses]
  POSTFIX=1              register as app_a_1 or app_b_1 [default: 8 random characters]
  LIBCLUSTER_STRATEGY    discovery strategy: local_epmd, authenticated_gossip, gossip,
                         kubernetes, kubernetes.dns
  DNS_CLUSTER_QUERY      DNS name that resolves to all nodes, as an alternative to a strategy";

/// How long running calls get to finish during shutdown. Docker kills a container 10 s after SIGTERM.
const DRAIN_TIME: Duration = Duration::from_secs(5);

/// Sets up logging to stderr and `beamline logs` at `level` and above, unless `RUST_LOG` sets another filter.
pub fn log(level: &str) {
    StderrLog { directives: directives(), default: level, shows_targets: false }.start();
}

/// Returns `POSTFIX`, or 8 random Base32 characters if it is not set.
pub fn postfix() -> String {
    variable("POSTFIX").unwrap_or_else(|| {
        let mut bytes = [0; 5];
        rand::rng().fill_bytes(&mut bytes);
        data_encoding::BASE32.encode(&bytes)
    })
}

/// Serves the web page for `module` if `START_SERVER` is `true`. Listens on `PORT`, or on `default_port` if that is not
/// set. `BEAMLINE_HTTP_ADDRESS` limits the page to one address. If the page cannot start, this stops the node.
pub async fn serve(module: &'static str, default_port: u16, node: &Node) -> std::io::Result<Option<Page>> {
    if env::var("START_SERVER").as_deref() != Ok("true") {
        return Ok(None);
    }
    let page = async { Page::serve(module, address()?, port(default_port)?, node).await }.await;
    if page.is_err() {
        node.clone().stop().await;
    }
    page.map(Some)
}

fn address() -> std::io::Result<Option<IpAddr>> {
    let Some(text) = variable("BEAMLINE_HTTP_ADDRESS") else { return Ok(None) };
    text.parse().map(Some).map_err(|_| invalid(format!("BEAMLINE_HTTP_ADDRESS must be an IP address, not {text:?}")))
}

/// Returns `PORT`, or `default_port` if it is not set.
pub fn port(default_port: u16) -> std::io::Result<u16> {
    match variable("PORT") {
        Some(port) => port.parse().map_err(|_| invalid(format!("PORT must be a port number, not {port:?}"))),
        None => Ok(default_port),
    }
}

/// Returns a variable, unless it is empty.
fn variable(name: &str) -> Option<String> {
    env::var(name).ok().filter(|value| !value.is_empty())
}

fn invalid(problem: String) -> std::io::Error {
    std::io::Error::new(std::io::ErrorKind::InvalidInput, problem)
}

/// Runs until Ctrl-C or SIGTERM, then finishes running calls and stops the node.
///
/// Fails if the node stops by itself or loses its registered name to another node. The application then exits, like the
/// Elixir original, and relies on its supervisor to restart it.
pub async fn run(node: &Node, entry: &mut Entry) -> std::io::Result<()> {
    info!("the application has started");
    let mut is_name_lost = false;
    let name_lost = async {
        entry.lost().await;
        is_name_lost = true;
    };
    node.drain_on_signal_or(DRAIN_TIME, name_lost).await;
    match node.stopped().await {
        StopReason::Asked if is_name_lost => Err(lost_name(entry)),
        StopReason::Asked => Ok(()),
        reason => Err(std::io::Error::other(format!("the node has stopped: {reason}"))),
    }
}

fn lost_name(entry: &Entry) -> std::io::Error {
    std::io::Error::other(format!("lost the name {} to another node; set POSTFIX to a unique value", entry.name()))
}
