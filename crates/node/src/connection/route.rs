//! The way to a node: its addresses, its port, and a channel.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use beamline_proto::NodeName;
use beamline_proto::epmd::Name;
use tokio::time::timeout;

use super::stream::Stream;
use crate::cause::{Cause, Step};
use crate::config::Settings;
use crate::epmd::{Directory, EpmdError};
use crate::resolver::Route;

/// Where a node listens, as the resolver and epmd say. Calls `at_epmd` when it is epmd's turn.
pub(super) async fn find(
    settings: &Settings,
    directory: &Directory,
    peer: &NodeName,
    at_epmd: impl FnOnce(),
) -> Result<Vec<SocketAddr>, Cause> {
    let limit = settings.limits.setup_time;
    let failed = |source| Cause::NotResolvable { host: peer.host().to_owned(), source: Arc::new(source) };
    let route = timeout(limit, settings.resolver.resolve(peer)).await;
    let route = route.map_err(|_| Cause::TimedOut { step: Step::Resolving, after: limit })?.map_err(failed)?;
    if route.addresses.is_empty() {
        return Err(failed(std::io::ErrorKind::NotFound.into()));
    }
    locate(settings, directory, peer, route, at_epmd).await
}

/// Where a node listens at the addresses of a route, as epmd says unless the port is known.
pub(super) async fn locate(
    settings: &Settings,
    directory: &Directory,
    peer: &NodeName,
    route: Route,
    at_epmd: impl FnOnce(),
) -> Result<Vec<SocketAddr>, Cause> {
    let limit = settings.limits.setup_time;
    let at = |port| route.addresses.iter().map(|address| SocketAddr::new(*address, port)).collect::<Vec<_>>();
    match (route.port.or(settings.peer_port), settings.epmd.lookup_port()) {
        (Some(port), _) => Ok(at(port)),
        (None, Some(epmd_port)) => {
            let mut epmds = at(epmd_port);
            // All of 127/8 is this host, whose epmd may listen at the usual address alone.
            let usual = SocketAddr::from((Ipv4Addr::LOCALHOST, epmd_port));
            if route.addresses.iter().any(IpAddr::is_loopback) && !epmds.contains(&usual) {
                epmds.push(usual);
            }
            at_epmd();
            let port = directory.port(&epmds, &Name::from(peer), limit).await.map_err(not_found)?;
            Ok(at(port))
        }
        (None, None) => Err(Cause::NotRegistered { registered: Vec::new() }),
    }
}

/// Opens a channel to a node that listens there. Each address has `limit` to accept it.
pub(super) async fn open(
    settings: &Settings,
    peer: &NodeName,
    addresses: Vec<SocketAddr>,
    limit: Duration,
) -> Result<Stream, Cause> {
    let mut last = None;
    for address in addresses {
        match Stream::connect(&*settings.transport, peer, address, limit, settings.limits.setup_time).await {
            Ok(stream) => return Ok(stream),
            Err(cause) => last = Some(cause),
        }
    }
    Err(last.unwrap_or(Cause::NotRegistered { registered: Vec::new() }))
}

/// Why epmd did not tell a port.
fn not_found(error: EpmdError) -> Cause {
    match error {
        EpmdError::NotRegistered { registered, .. } => {
            Cause::NotRegistered { registered: registered.iter().map(|name| name.as_str().to_owned()).collect() }
        }
        EpmdError::TimedOut { after, .. } => Cause::TimedOut { step: Step::Epmd, after },
        error => Cause::EpmdUnreachable(error),
    }
}
