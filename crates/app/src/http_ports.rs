//! Chooses and opens an application's HTTP ports. It never puts `/metrics` on the network unless the user has named a port for it.

use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

use beamline_node::{Family, Node};
use beamline_util::listener::{bind, bind_both_families};
use tokio::net::TcpListener;
use tracing::info;

use crate::error::Problem;
use crate::launch::MAX_COPIES;
use crate::profile::Reach;

const DEFAULT_PORT: u16 = 4000;

#[derive(Debug, clap::Args)]
pub(crate) struct HttpFlags {
    /// Port of the program's HTTP routes, if it has any [default: 4000]
    #[arg(long, value_name = "PORT", env = "PORT")]
    http_port: Option<u16>,
    /// Address to serve HTTP on [default: all addresses if flags or variables give the node a name and a cookie. With
    /// ~/.erlang.cookie, that takes a name beyond loopback, and PORT or discovery. Otherwise 127.0.0.1]
    #[arg(long, value_name = "ADDRESS", env = "BEAMLINE_HTTP_ADDRESS")]
    http_address: Option<IpAddr>,
    /// Serve /metrics and /readyz on this port, which can be the routes' port [default: /metrics is only served on loopback]
    #[arg(long, value_name = "PORT", env = "BEAMLINE_METRICS_PORT")]
    metrics_port: Option<u16>,
}

/// Which port serves `/metrics`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum MetricsPlace {
    OwnPort,
    WithRoutes,
    Nowhere,
}

/// The addresses that a port listens on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Interface {
    One(IpAddr),
    /// All IPv4 addresses, and for an IPv6 node all IPv6 addresses too.
    All,
}

impl Interface {
    const LOOPBACK: Interface = Interface::One(IpAddr::V4(Ipv4Addr::LOCALHOST));
}

/// The settings that decide where an application serves HTTP.
#[derive(Debug)]
pub(crate) struct HttpPorts {
    flags: HttpFlags,
    reach: Reach,
    has_discovery: bool,
}

impl HttpPorts {
    pub(crate) fn new(flags: HttpFlags, reach: Reach, has_discovery: bool) -> Result<HttpPorts, Problem> {
        if let Some(address) = flags.http_address.filter(|address| reach == Reach::Loopback && !address.is_loopback()) {
            return Err(Problem::BeyondLoopback(format!("the address {address}")));
        }
        Ok(HttpPorts { flags, reach, has_discovery })
    }

    pub(crate) fn metrics_place(&self) -> MetricsPlace {
        match (self.flags.metrics_port, self.routes_interface()) {
            // Each use of port 0 gets another free port.
            (Some(port), _) if port != 0 && Some(port) == self.only_routes_port() => MetricsPlace::WithRoutes,
            (Some(_), _) => MetricsPlace::OwnPort,
            (None, Interface::One(address)) if address.is_loopback() => MetricsPlace::WithRoutes,
            (None, _) => MetricsPlace::Nowhere,
        }
    }

    /// Returns `None` if the user has not asked for a metrics port.
    pub(crate) async fn open_for_metrics(&self, node: &Node) -> Result<Option<TcpListener>, Problem> {
        let Some(port) = self.flags.metrics_port else { return Ok(None) };
        let is_shared = self.metrics_place() == MetricsPlace::WithRoutes;
        let interface = if is_shared { self.routes_interface() } else { self.interface(true) };
        let listener = listen(node, interface, port, port).await?;
        log_address("metrics", &listener, "/metrics");
        Ok(Some(listener))
    }

    pub(crate) async fn open_for_routes(&self, node: &Node) -> Result<TcpListener, Problem> {
        let interface = self.routes_interface();
        let listener = match self.only_routes_port() {
            Some(port) => listen(node, interface, port, port).await?,
            None => listen(node, interface, DEFAULT_PORT, DEFAULT_PORT + MAX_COPIES).await?,
        };
        log_address("HTTP", &listener, "/");
        if self.reach == Reach::IfDeployed && self.flags.http_address.is_none() && interface != Interface::All {
            info!("HTTP stays on loopback, because the cookie is only in ~/.erlang.cookie; to open it, set PORT");
        }
        Ok(listener)
    }

    /// Returns `None` if the routes take the first free port, so that copies of the program can run side by side.
    fn only_routes_port(&self) -> Option<u16> {
        self.flags.http_port.or((self.reach != Reach::Loopback).then_some(DEFAULT_PORT))
    }

    fn routes_interface(&self) -> Interface {
        self.interface(self.flags.http_port.is_some())
    }

    fn interface(&self, is_port_chosen: bool) -> Interface {
        match (self.flags.http_address, self.reach) {
            (Some(address), _) => Interface::One(address),
            (None, Reach::Network) => Interface::All,
            (None, Reach::IfDeployed) if is_port_chosen || self.has_discovery => Interface::All,
            (None, Reach::IfDeployed | Reach::OnRequest | Reach::Loopback) => Interface::LOOPBACK,
        }
    }
}

/// Listens on the first free port of a range.
async fn listen(node: &Node, interface: Interface, first: u16, last: u16) -> Result<TcpListener, Problem> {
    let ip = match (interface, node.family()) {
        (Interface::One(address), _) => address,
        (Interface::All, Family::V4) => Ipv4Addr::UNSPECIFIED.into(),
        (Interface::All, Family::V6) => Ipv6Addr::UNSPECIFIED.into(),
    };
    // A platform whose nodes connect over IPv6 may still send its requests and probes over IPv4.
    let needs_both = interface == Interface::All && ip.is_ipv6();
    let mut address = SocketAddr::new(ip, first);
    loop {
        let result = if needs_both { bind_both_families(address.port()).await } else { bind(address).await };
        match result {
            Err(error) if error.kind() == io::ErrorKind::AddrInUse && address.port() < last => {
                address.set_port(address.port() + 1)
            }
            result => return result.map_err(|error| Problem::Listen(address, error)),
        }
    }
}

pub(crate) fn log_address(purpose: &str, listener: &TcpListener, path: &str) {
    if let Ok(address) = listener.local_addr() {
        info!("serving {purpose} on http://{address}{path}");
    }
}

/// Returns two handles to a listener, so that one server can take over from another without closing the port.
pub(crate) fn duplicate(listener: TcpListener) -> Result<(TcpListener, TcpListener), Problem> {
    let address = listener.local_addr().unwrap_or((Ipv4Addr::UNSPECIFIED, 0).into());
    let both = || {
        let original = listener.into_std()?;
        let copy = original.try_clone()?;
        copy.set_nonblocking(true)?;
        Ok((TcpListener::from_std(original)?, TcpListener::from_std(copy)?))
    };
    both().map_err(|error| Problem::Listen(address, error))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ports(reach: Reach, http_address: &str, http_port: Option<u16>, metrics_port: Option<u16>) -> HttpPorts {
        let flags = HttpFlags { http_port, http_address: http_address.parse().ok(), metrics_port };
        HttpPorts { flags, reach, has_discovery: false }
    }

    #[test]
    fn metrics_only_share_a_port_on_loopback_or_on_request() {
        for (reach, address, http_port, metrics_port, place) in [
            (Reach::Loopback, "", None, None, MetricsPlace::WithRoutes),
            (Reach::IfDeployed, "", None, None, MetricsPlace::WithRoutes),
            (Reach::Network, "::1", Some(80), None, MetricsPlace::WithRoutes),
            (Reach::Network, "", None, None, MetricsPlace::Nowhere),
            (Reach::IfDeployed, "", Some(80), None, MetricsPlace::Nowhere),
            (Reach::OnRequest, "10.0.0.5", None, None, MetricsPlace::Nowhere),
            (Reach::Network, "", Some(80), Some(80), MetricsPlace::WithRoutes),
            (Reach::Network, "", None, Some(4000), MetricsPlace::WithRoutes),
            (Reach::Network, "", Some(80), Some(4000), MetricsPlace::OwnPort),
            (Reach::Network, "", Some(0), Some(0), MetricsPlace::OwnPort),
            (Reach::Loopback, "", None, Some(4000), MetricsPlace::OwnPort),
        ] {
            let ports = ports(reach, address, http_port, metrics_port);
            assert_eq!(ports.metrics_place(), place, "{ports:?}");
        }
    }

    #[test]
    fn home_cookie_needs_a_port_an_address_or_discovery() {
        let plain = || ports(Reach::IfDeployed, "", None, None);
        assert_eq!(plain().routes_interface(), Interface::LOOPBACK);
        assert_eq!(ports(Reach::IfDeployed, "", None, Some(9568)).routes_interface(), Interface::LOOPBACK);
        assert_eq!(HttpPorts { has_discovery: true, ..plain() }.routes_interface(), Interface::All);
        assert_eq!(ports(Reach::IfDeployed, "", Some(4000), None).routes_interface(), Interface::All);
        let address = IpAddr::from([10, 0, 0, 5]);
        assert_eq!(ports(Reach::IfDeployed, "10.0.0.5", None, None).routes_interface(), Interface::One(address));
        let developer = HttpPorts { has_discovery: true, ..ports(Reach::OnRequest, "", Some(4000), None) };
        assert_eq!(developer.routes_interface(), Interface::LOOPBACK);
    }
}
