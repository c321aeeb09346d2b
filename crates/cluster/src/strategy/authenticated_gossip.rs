//! Finds nodes through UDP multicast heartbeats that only members can read or send. Byte-compatible with
//! `Cluster.Strategy.AuthenticatedGossip`, which libcluster has had since 3.6.1.
//!
//! Use it when the nodes share a network that supports multicast, such as a single host, a LAN or a Docker Compose
//! network. Most clouds do not support multicast. No configuration is required, because the key comes from the cookie:
//!
//! ```sh
//! LIBCLUSTER_STRATEGY=authenticated_gossip app_a --name app_a@127.0.0.1 --cookie secret
//! ```
//!
//! ```toml
//! [topologies.lan]
//! strategy = "Cluster.Strategy.AuthenticatedGossip"
//! config.secret = "somepassword"
//! ```
//!
//! | key | default | meaning |
//! | --- | --- | --- |
//! | `secret` | the cookie | the source of the key; must be the same on all nodes, and not empty |
//! | `max_clock_skew` | 30000 | how many ms a heartbeat's time can be before or after this machine's clock |
//! | `port`, `if_addr`, `multicast_addr`, `multicast_if`, `multicast_ttl`, `broadcast_only` | | see [`gossip`](super::gossip) |
//!
//! An attacker can record a heartbeat and guess its key offline, so set a long `secret` if the cookie is weak. Without
//! one, a change of the node's default cookie takes effect with its next heartbeat.
//!
//! Heartbeats are sent as often as with `gossip`, and each is accepted only once. A node is dialed by its name, which
//! must resolve: the source address of a heartbeat is not authenticated, and is not used. This strategy never
//! disconnects a node.
//!
//! The two kinds of gossip cannot read each other's heartbeats, but can share a port. To change a running cluster, give
//! the nodes both topologies, and remove the old one in a second rollout.
//!
//! A node reports once that it hears the other kind of gossip, and once that it hears another key. It warns about a
//! skewed clock at most once a minute.
//!
//! In Rust: `AuthenticatedGossip::default()`.

use std::{net::Ipv4Addr, sync::Arc, time::Duration};

use beamline_proto::gossip::Secret;

use super::gossip::{Gossip, codec::Codec, run::run};
use super::{Running, StartFailure, Strategy};
use crate::{Reports, toml_file::Section};

/// The `authenticated_gossip` strategy. The fields match libcluster's keys. See the [module documentation](self) for
/// details.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct AuthenticatedGossip {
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
    /// The secret that the key is derived from. `None` uses the node's cookie.
    pub secret: Option<Secret>,
    /// How far a heartbeat's time can be from this machine's clock.
    pub max_clock_skew: Duration,
}

impl Default for AuthenticatedGossip {
    fn default() -> Self {
        Self::with_shared_settings(Gossip::default())
    }
}

impl AuthenticatedGossip {
    pub(crate) const MODULE: &str = "Cluster.Strategy.AuthenticatedGossip";

    fn with_shared_settings(settings: Gossip) -> Self {
        let Gossip { port, if_addr, multicast_addr, multicast_if, multicast_ttl, broadcast_only, secret, .. } =
            settings;
        let max_clock_skew = Duration::from_secs(30);
        Self { port, if_addr, multicast_addr, multicast_if, multicast_ttl, broadcast_only, secret, max_clock_skew }
    }

    /// Returns the settings that both kinds of gossip have.
    pub(super) fn shared_settings(&self) -> Gossip {
        let Self { port, if_addr, multicast_addr, multicast_if, multicast_ttl, broadcast_only, secret, .. } =
            self.clone();
        Gossip {
            port,
            if_addr,
            multicast_addr,
            multicast_if,
            multicast_ttl,
            broadcast_only,
            secret,
            max_new_node_names: None,
        }
    }

    pub(super) fn read(section: &mut Section<'_>) -> Option<Arc<dyn Strategy>> {
        let mut config = Self::with_shared_settings(Gossip::read_shared_keys(section));
        if let Some(millis) = section.integer("max_clock_skew", 1..=i64::MAX as u64) {
            config.max_clock_skew = Duration::from_millis(millis);
        }
        if let Err((key, reason)) = config.check() {
            section.invalid(key, reason);
        }
        Some(Arc::new(config))
    }

    /// Rejects the settings that libcluster rejects. The error holds the key to change and a message.
    pub(super) fn check(&self) -> Result<(), (&'static str, &'static str)> {
        if self.secret.as_ref().is_some_and(Secret::is_empty) {
            return Err(("secret", "the secret is empty; set a real one, or remove `secret` to use the cookie"));
        }
        if self.max_clock_skew.as_millis() == 0 {
            return Err(("max_clock_skew", "it must be at least 1 ms"));
        }
        Ok(())
    }
}

impl Strategy for AuthenticatedGossip {
    fn name(&self) -> &str {
        Self::MODULE
    }

    fn start(&self, reports: Reports) -> Result<Running, StartFailure> {
        let codec = Codec::authenticated(self, reports.current_cookie().as_ref())?;
        let socket = codec.settings.start_socket(&reports)?;
        Ok(Box::pin(run(codec, socket, reports)))
    }
}
