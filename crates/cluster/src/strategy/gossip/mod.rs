//! Finds nodes through UDP multicast heartbeats. Byte-compatible with `Cluster.Strategy.Gossip`.
//!
//! Use it to join a cluster that already uses this strategy. For a new cluster, prefer
//! [`authenticated_gossip`](super::authenticated_gossip), whose heartbeats cannot be forged. Both need a network that
//! supports multicast, such as a single host, a LAN or a Docker Compose network. No configuration is required:
//!
//! ```sh
//! LIBCLUSTER_STRATEGY=gossip app_a --name app_a@127.0.0.1 --cookie secret
//! ```
//!
//! ```toml
//! [topologies.lan]
//! strategy = "Cluster.Strategy.Gossip"
//!
//! [topologies.lan.config]
//! multicast_if = "192.168.1.1"
//! secret = "somepassword"
//! ```
//!
//! | key | default | meaning |
//! | --- | --- | --- |
//! | `port` | 45892 | the UDP port to listen on and send to; shared with other nodes on the host, including Erlang nodes |
//! | `if_addr` | 0.0.0.0 | the address to bind; a socket bound to one of this machine's own addresses receives no heartbeats |
//! | `multicast_addr` | 233.252.1.32 | the multicast group, or the broadcast address if `broadcast_only` is set |
//! | `multicast_if` | none | the address of the interface to send and listen on; by default the OS chooses |
//! | `multicast_ttl` | 1 | the number of networks a heartbeat can cross |
//! | `broadcast_only` | false | do not join a group; use with `multicast_addr = "255.255.255.255"` on networks without multicast |
//! | `secret` | none | encrypts heartbeats; must be the same on all nodes |
//! | `max_new_node_names` | no limit | how many names the strategy accepts in its lifetime, besides those of nodes that it hears while they are connected; libcluster needs its default of 10000 to protect the atom table, which a Rust node does not have |
//!
//! The first heartbeat is sent immediately, the second after 1 s, and later ones at intervals of up to 5 s. A node that receives a
//! heartbeat from an unconnected node dials it, first at the heartbeat's source address and then by name. Every node
//! listens before it sends, so in any pair, one node receives the other's first heartbeat. This strategy never
//! disconnects a node. Among more than about 100 nodes, most intervals are at least 4 s, because every node reads every heartbeat.
//!
//! Datagrams are easy to forge, and can be replayed even with a `secret`. Only the cookie keeps an intruder out, and
//! the [`reconciler`](crate::reconciler) limits the work that datagrams can cause. Malformed datagrams are discarded.
//! Each sign of another cluster is reported once: heartbeats that are not encrypted with our secret, heartbeats that
//! look encrypted when we have no secret, heartbeats of `authenticated_gossip`, and a cookie mismatch.

pub(super) mod codec;
pub(super) mod run;

use std::{
    io,
    net::{Ipv4Addr, SocketAddr, SocketAddrV4},
    sync::Arc,
};

use beamline_proto::{
    Cookie, NodeName,
    gossip::{MAX_PACKET, Rejection, Secret},
};
use socket2::{Domain, Protocol, SockRef, Socket, Type};
use tokio::net::UdpSocket;
use tracing::{debug, warn};

use self::codec::Codec;
use super::{Running, StartFailure, Strategy, batched_socket::BatchedSocket};
use crate::{Reports, Topologies, Topology, toml_file::Section};

/// The `gossip` strategy. The fields match libcluster's keys. See the [module documentation](self) for details.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct Gossip {
    /// The UDP port to listen on and send to.
    pub port: u16,
    /// The address to bind.
    pub if_addr: Ipv4Addr,
    /// The multicast group, or the broadcast address.
    pub multicast_addr: Ipv4Addr,
    /// The address of the interface to send and listen on. `None` lets the OS choose.
    pub multicast_if: Option<Ipv4Addr>,
    /// The number of networks a heartbeat can cross.
    pub multicast_ttl: u32,
    /// Whether to skip joining the multicast group.
    pub broadcast_only: bool,
    /// The secret that encrypts heartbeats. If it is set, heartbeats without it are rejected.
    pub secret: Option<Secret>,
    /// How many names the strategy accepts in its lifetime, besides those of connected nodes. `None` sets no limit.
    pub max_new_node_names: Option<usize>,
}

impl Default for Gossip {
    fn default() -> Self {
        Self {
            port: 45892,
            if_addr: Ipv4Addr::UNSPECIFIED,
            multicast_addr: Ipv4Addr::new(233, 252, 1, 32),
            multicast_if: None,
            multicast_ttl: 1,
            broadcast_only: false,
            secret: None,
            max_new_node_names: None,
        }
    }
}

/// An error from starting either gossip strategy.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum GossipError {
    /// The socket could not be opened.
    #[error("cannot listen on UDP port {port}; check that no other program has exclusive use of the port")]
    Socket {
        /// The UDP port.
        port: u16,
        /// The underlying I/O error.
        source: io::Error,
    },
    /// The multicast group could not be joined on the selected interface.
    #[error("cannot join the multicast group {group} on {interface}; set `multicast_if` to an address of this machine")]
    Interface {
        /// The value of `multicast_addr`.
        group: Ipv4Addr,
        /// The value of `multicast_if`.
        interface: Ipv4Addr,
        /// The underlying I/O error.
        source: io::Error,
    },
    /// The settings conflict.
    #[error("invalid `{key}`: {reason}")]
    Setting {
        /// The key to change.
        key: &'static str,
        /// The problem and how to fix it.
        reason: String,
    },
}

impl Gossip {
    pub(crate) const MODULE: &str = "Cluster.Strategy.Gossip";

    pub(super) fn read(section: &mut Section<'_>) -> Option<Arc<dyn Strategy>> {
        let mut config = Self::read_shared_keys(section);
        let limit = section.integer("max_new_node_names", 0..=i64::MAX as u64);
        config.max_new_node_names = limit.map(|limit| limit.try_into().unwrap_or(usize::MAX));
        Some(Arc::new(config))
    }

    /// Reads the keys that both kinds of gossip have.
    pub(super) fn read_shared_keys(section: &mut Section<'_>) -> Self {
        let default = Self::default();
        let config = Self {
            port: section.port("port").unwrap_or(default.port),
            if_addr: section.ipv4("if_addr").unwrap_or(default.if_addr),
            multicast_addr: section.ipv4("multicast_addr").unwrap_or(default.multicast_addr),
            multicast_if: section.ipv4("multicast_if"),
            multicast_ttl: section.integer("multicast_ttl", 0..=255).map_or(default.multicast_ttl, |ttl| ttl as u32),
            broadcast_only: section.boolean("broadcast_only").unwrap_or(default.broadcast_only),
            secret: section.secret("secret").map(|secret| Secret::new(secret.as_bytes())),
            max_new_node_names: None,
        };
        if let Err((key, reason)) = config.check() {
            section.invalid(key, &reason);
        }
        config
    }

    /// Rejects settings that cannot work. The error holds the key to change and a message.
    fn check(&self) -> Result<(), (&'static str, String)> {
        let address = self.multicast_addr;
        if self.broadcast_only || address.is_multicast() {
            return Ok(());
        }
        Err((
            "multicast_addr",
            format!("{address} is not a multicast group; if it is a broadcast address, set `broadcast_only = true`"),
        ))
    }

    /// Returns warnings about settings that only partly work or are misleading.
    fn warnings(&self) -> Vec<String> {
        let mut warnings = Vec::new();
        if !self.if_addr.is_unspecified() && self.if_addr != self.multicast_addr {
            warnings.push(format!(
                "`if_addr` is {}, and most systems deliver no heartbeats to that address, so this node can be found \
                 but cannot find others; remove `if_addr` and select the interface with `multicast_if`",
                self.if_addr
            ));
        }
        if self.broadcast_only && self.multicast_addr.is_multicast() {
            warnings.push(format!(
                "`broadcast_only` is set, so this node does not receive heartbeats sent to the multicast group {}; \
                 set `multicast_addr` to the network's broadcast address, such as \"255.255.255.255\"",
                self.multicast_addr
            ));
        }
        if self.secret.as_ref().is_some_and(Secret::is_empty) {
            warnings.push("`secret` is empty, which is easy to guess; set a real secret or remove the key".to_owned());
        }
        warnings
    }

    /// Opens the socket with libcluster's options. Nodes on one host share the port through `SO_REUSEADDR` on Linux,
    /// and through `SO_REUSEPORT` on macOS and the BSDs.
    fn open(&self) -> Result<std::net::UdpSocket, GossipError> {
        let address = SocketAddrV4::new(self.if_addr, self.port);
        let socket = self.bind(address).map_err(|source| GossipError::Socket { port: self.port, source })?;
        if !self.broadcast_only {
            self.join(&socket)?;
        }
        Ok(socket.into())
    }

    fn bind(&self, address: SocketAddrV4) -> io::Result<Socket> {
        let socket = Socket::new(Domain::IPV4, Type::DGRAM, Some(Protocol::UDP))?;
        socket.set_nonblocking(true)?;
        socket.set_reuse_address(true)?;
        #[cfg(any(
            target_vendor = "apple",
            target_os = "freebsd",
            target_os = "dragonfly",
            target_os = "netbsd",
            target_os = "openbsd"
        ))]
        socket.set_reuse_port(true)?;
        socket.set_broadcast(true)?;
        if !self.broadcast_only {
            socket.set_multicast_loop_v4(true)?;
            socket.set_multicast_ttl_v4(self.multicast_ttl)?;
        }
        socket.bind(&address.into())?;
        Ok(socket)
    }

    fn join(&self, socket: &Socket) -> Result<(), GossipError> {
        let group = self.multicast_addr;
        let join_on = |interface: Ipv4Addr| {
            socket.join_multicast_v4(&group, &interface)?;
            socket.set_multicast_if_v4(&interface)
        };
        if let Some(interface) = self.multicast_if {
            return join_on(interface).map_err(|source| GossipError::Interface { group, interface, source });
        }
        if let Err(error) = socket.join_multicast_v4(&group, &Ipv4Addr::UNSPECIFIED) {
            // A machine without a network has no default interface, but its nodes can still find each other over
            // loopback.
            warn!(
                "cannot find a multicast interface ({error}), so heartbeats stay on this machine; if it is on a \
                 network, set `multicast_if` to its address on that network"
            );
            let interface = Ipv4Addr::LOCALHOST;
            join_on(interface).map_err(|source| GossipError::Interface { group, interface, source })?;
        }
        Ok(())
    }

    /// Joins the group again in case the interface was replaced. A container that is detached from a network and
    /// reattached gets a new interface, which is not a member of the group.
    fn rejoin(&self, socket: &std::net::UdpSocket) {
        if self.broadcast_only {
            return;
        }
        let socket = SockRef::from(socket);
        // An error means that the socket has already joined, or that the network is currently down.
        let interface = self.multicast_if.unwrap_or(Ipv4Addr::UNSPECIFIED);
        if socket.join_multicast_v4(&self.multicast_addr, &interface).is_ok() {
            debug!("rejoined the multicast group {}", self.multicast_addr);
            if let Err(error) = socket.set_multicast_if_v4(&interface) {
                debug!(%error, "cannot change the multicast interface");
            }
        }
    }

    /// Sends from a temporary socket on the interface of `receiver`, which is bound to the group's address. macOS refuses
    /// to send from such an address.
    fn send_beside(&self, receiver: &std::net::UdpSocket, packet: &[u8]) -> io::Result<()> {
        let interface = match self.multicast_if {
            Some(interface) => interface,
            None => SockRef::from(receiver).multicast_if_v4()?,
        };
        let sender = self.bind(SocketAddrV4::new(interface, 0))?;
        sender.set_multicast_if_v4(&interface)?;
        sender.send_to(packet, &SocketAddrV4::new(self.multicast_addr, self.port).into()).map(drop)
    }

    /// Checks the settings, and opens the socket of a strategy that starts.
    pub(super) fn start_socket(&self, reports: &Reports) -> Result<Multicast, GossipError> {
        self.check().map_err(|(key, reason)| GossipError::Setting { key, reason })?;
        for warning in self.warnings() {
            warn!("[libcluster:{}] {warning}", reports.topology());
        }
        Ok(Multicast { socket: BatchedSocket::new(self.open()?), config: self.clone() })
    }

    /// Runs the gossip protocol on a custom socket, such as a simulated one. Call it from [`Strategy::start`].
    pub fn run_on(&self, socket: impl GossipSocket, reports: Reports) -> Running {
        Box::pin(run::run(Codec::gossip(self), socket, reports))
    }
}

/// A receiver of heartbeats that sends none. It is meant for tools that do not run a node.
#[derive(Debug)]
#[doc(hidden)]
pub struct HeartbeatStream {
    codec: Codec,
    socket: UdpSocket,
}

impl HeartbeatStream {
    /// Listens like a node that runs `all` topologies and has this cookie. Returns `None` if `topology` uses no gossip.
    ///
    /// # Errors
    /// Fails if there is no key, the socket cannot be opened or the multicast group cannot be joined.
    pub fn open(topology: &Topology, all: &Topologies, cookie: Option<&Cookie>) -> Option<Result<Self, GossipError>> {
        Some(Codec::of(topology, cookie)?.and_then(|mut codec| {
            codec.share_port_with(all.iter().filter(|other| other.name() != topology.name()), cookie);
            let port = codec.settings.port;
            let socket =
                UdpSocket::from_std(codec.settings.open()?).map_err(|source| GossipError::Socket { port, source })?;
            Ok(Self { codec, socket })
        }))
    }

    /// Waits for the next datagram. Returns its source address, and either the announced node or the reason it was
    /// rejected.
    ///
    /// # Errors
    /// Fails if reading from the socket fails.
    pub async fn next(&mut self) -> io::Result<(SocketAddr, Result<NodeName, Rejection>)> {
        let mut packet = [0; MAX_PACKET + 1];
        let (length, from) = self.socket.recv_from(&mut packet).await?;
        Ok((from, self.codec.decode(&packet[..length])))
    }
}

impl Strategy for Gossip {
    fn name(&self) -> &str {
        Self::MODULE
    }

    fn start(&self, reports: Reports) -> Result<Running, StartFailure> {
        Ok(self.run_on(self.start_socket(&reports)?, reports))
    }
}

/// A datagram socket that reaches all nodes of a topology, for [`Gossip::run_on`].
#[diagnostic::on_unimplemented(
    message = "`{Self}` cannot carry gossip",
    note = "a socket needs `send` and `receive`: `impl GossipSocket for MySocket {{ .. }}`"
)]
pub trait GossipSocket: Send + 'static {
    /// Sends a datagram to all nodes.
    fn send(&mut self, packet: &[u8]) -> impl Future<Output = io::Result<()>> + Send;

    /// Waits for a datagram, and returns its length and source. The future must be cancel safe.
    fn receive(&mut self, buffer: &mut [u8]) -> impl Future<Output = io::Result<(usize, SocketAddr)>> + Send;
}

pub(super) struct Multicast {
    socket: BatchedSocket,
    config: Gossip,
}

impl GossipSocket for Multicast {
    async fn send(&mut self, packet: &[u8]) -> io::Result<()> {
        let socket = self.socket.socket();
        self.config.rejoin(socket);
        if self.config.if_addr.is_multicast() {
            return self.config.send_beside(socket, packet);
        }
        socket.send_to(packet, (self.config.multicast_addr, self.config.port)).map(drop)
    }

    async fn receive(&mut self, buffer: &mut [u8]) -> io::Result<(usize, SocketAddr)> {
        self.socket.receive(buffer).await
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Topologies;

    fn read(config: &str) -> Result<Topologies, String> {
        let text = format!("[topologies.lan]\nstrategy = \"gossip\"\nconfig = {config}\n");
        Topologies::from_toml(&text, "b.toml").map_err(|error| error.to_string())
    }

    #[test]
    fn invalid_multicast_address_names_the_key_to_change() {
        let error = read("{ multicast_addr = \"255.255.255.255\" }").unwrap_err();
        assert!(error.starts_with("b.toml:3:29: ") && error.contains("set `broadcast_only = true`"), "{error}");
        for good in [
            "{}",
            "{ broadcast_only = true, multicast_addr = \"192.168.1.255\" }",
            "{ broadcast_only = true }",
            "{ if_addr = \"192.168.1.7\" }",
            "{ secret = \"\" }",
        ] {
            assert!(read(good).is_ok(), "{good}");
        }
    }

    #[test]
    fn warns_about_misleading_settings() {
        let warnings = |change: fn(&mut Gossip)| {
            let mut gossip = Gossip::default();
            change(&mut gossip);
            gossip.warnings().join(" ")
        };
        assert_eq!(warnings(|_| {}), "");
        assert_eq!(warnings(|gossip| gossip.if_addr = gossip.multicast_addr), "");
        assert_eq!(warnings(|gossip| gossip.secret = Some(Secret::new(b"s"))), "");
        assert!(warnings(|gossip| gossip.if_addr = Ipv4Addr::new(192, 168, 1, 7)).starts_with("`if_addr` "));
        assert!(warnings(|gossip| gossip.broadcast_only = true).starts_with("`broadcast_only` "));
        assert!(warnings(|gossip| gossip.secret = Some(Secret::new(b""))).starts_with("`secret` "));
    }
}
