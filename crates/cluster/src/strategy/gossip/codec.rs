//! Encodes and decodes the heartbeats of one topology, for either kind of gossip, and explains why it rejects a packet.

use std::{
    any::Any,
    net::SocketAddr,
    time::{Duration, SystemTime},
};

use beamline_proto::{
    Cookie, NodeName,
    gossip::{
        self, Rejection,
        authenticated::{Heartbeat, Key, ReplayWindow},
    },
};

use super::{Gossip, GossipError};
use crate::{AuthenticatedGossip, Topology};

#[derive(Debug)]
pub(in crate::strategy) struct Codec {
    /// The socket's settings and the secret.
    pub(in crate::strategy) settings: Gossip,
    /// `None` for the strategy `gossip`.
    authentication: Option<Authentication>,
    /// The node's other topologies on this port. It has two while a cluster changes its secret or its kind of gossip.
    siblings: Vec<Codec>,
}

#[derive(Debug)]
struct Authentication {
    key: Key,
    window: ReplayWindow,
    max_clock_skew: Duration,
}

impl Codec {
    pub(super) fn gossip(config: &Gossip) -> Codec {
        Codec { settings: config.clone(), authentication: None, siblings: Vec::new() }
    }

    pub(in crate::strategy) fn authenticated(
        config: &AuthenticatedGossip,
        cookie: Option<&Cookie>,
    ) -> Result<Codec, GossipError> {
        config.check().map_err(|(key, reason)| GossipError::Setting { key, reason: reason.to_owned() })?;
        let key = match (&config.secret, cookie) {
            (Some(secret), _) => secret.authenticated_key().clone(),
            (None, Some(cookie)) => Key::from_cookie(cookie),
            (None, None) => {
                let reason = "it is not set, and there is no cookie to use instead".to_owned();
                return Err(GossipError::Setting { key: "secret", reason });
            }
        };
        let max_clock_skew = config.max_clock_skew;
        let authentication = Authentication { key, window: ReplayWindow::new(max_clock_skew), max_clock_skew };
        Ok(Codec { settings: config.shared_settings(), authentication: Some(authentication), siblings: Vec::new() })
    }

    /// Returns `None` if the topology uses no gossip.
    pub(super) fn of(topology: &Topology, cookie: Option<&Cookie>) -> Option<Result<Codec, GossipError>> {
        let strategy: &dyn Any = topology.strategy();
        match strategy.downcast_ref() {
            Some(config) => Some(Ok(Codec::gossip(config))),
            None => Some(Codec::authenticated(strategy.downcast_ref()?, cookie)),
        }
    }

    /// Stops treating the heartbeats that are meant for these topologies as a mismatch.
    pub(super) fn share_port_with<'t>(&mut self, others: impl Iterator<Item = &'t Topology>, cookie: Option<&Cookie>) {
        let codecs = others.filter_map(|other| Codec::of(other, cookie)?.ok());
        self.siblings = codecs.filter(|other| other.settings.port == self.settings.port).collect();
    }

    pub(super) fn is_authenticated(&self) -> bool {
        self.authentication.is_some()
    }

    /// Derives the key again if it comes from the cookie, which a running node can change.
    pub(super) fn follow_cookie(&mut self, cookie: Option<Cookie>) {
        for sibling in &mut self.siblings {
            sibling.follow_cookie(cookie.clone());
        }
        if let (Some(authentication), None, Some(cookie)) = (&mut self.authentication, &self.settings.secret, cookie) {
            authentication.key = Key::from_cookie(&cookie);
        }
    }

    pub(super) fn encode(&self, own: &NodeName) -> Vec<u8> {
        match (&self.authentication, &self.settings.secret) {
            (Some(Authentication { key, .. }), _) => {
                key.seal(&Heartbeat { node: own.clone(), time: wall_clock() }, rand::random())
            }
            (None, Some(secret)) => secret.encode(own, rand::random()),
            (None, None) => gossip::encode(own),
        }
    }

    /// Returns the sender of a heartbeat. A packet that is a sibling's business counts as junk.
    pub(super) fn decode(&mut self, packet: &[u8]) -> Result<NodeName, Rejection> {
        let decoded = match (&mut self.authentication, &self.settings.secret) {
            (Some(Authentication { key, window, .. }), _) => match key.open(packet) {
                Ok(heartbeat) => return window.accept(heartbeat, wall_clock()),
                Err(rejection) => Err(rejection),
            },
            (None, Some(secret)) => secret.decode(packet),
            (None, None) => gossip::decode_plain(packet),
        };
        let Err(rejection) = decoded else { return decoded };
        let is_other_kind = matches!(rejection, Rejection::Authenticated | Rejection::Unauthenticated);
        let is_authenticated = self.is_authenticated();
        for sibling in &mut self.siblings {
            // A sibling of the packet's kind reports a wrong secret itself.
            if (is_other_kind && sibling.is_authenticated() != is_authenticated)
                || matches!(sibling.decode(packet), Ok(_) | Err(Rejection::Skewed { .. } | Rejection::Replayed))
            {
                return Err(Rejection::Junk);
            }
        }
        Err(rejection)
    }

    /// Describes a rejection that points to a mistake in the settings or to another cluster.
    pub(super) fn explain(&self, rejection: &Rejection, from: SocketAddr) -> Option<String> {
        Some(match rejection {
            Rejection::Plain => format!("heartbeats without encryption from {from}; check that node's `secret`"),
            Rejection::Encrypted => format!("traffic from {from} looks encrypted; check if that node has a `secret`"),
            Rejection::OtherSecret => format!("decryption failed: {from} uses a different `secret` or is sending junk"),
            Rejection::Authenticated => format!(
                "ignoring heartbeats of Cluster.Strategy.AuthenticatedGossip from {from}, because this node uses \
                 `gossip`; to join that node, use the strategy `authenticated_gossip`"
            ),
            Rejection::Unauthenticated => format!(
                "ignoring traffic from {from} that looks like Cluster.Strategy.Gossip, because this node uses \
                 `authenticated_gossip`; to join that node, use the same strategy on both"
            ),
            Rejection::OtherKey if self.settings.secret.is_some() => {
                format!("cannot authenticate heartbeats from {from}: that node has a different `secret`, or none")
            }
            Rejection::OtherKey => format!(
                "cannot authenticate heartbeats from {from}: that node has a different cookie, or a `secret` while \
                 this node has none"
            ),
            Rejection::OtherVersion => {
                format!("ignoring heartbeats from {from} in an unknown version of AuthenticatedGossip's format")
            }
            Rejection::Skewed { node, millis, is_ahead } => {
                let limit = self.authentication.as_ref()?.max_clock_skew.as_millis();
                let (direction, other_cause) = match is_ahead {
                    true => ("ahead of", ""),
                    false => ("behind", ", unless the heartbeat was delayed or replayed"),
                };
                format!(
                    "ignoring a heartbeat of {node}: its time is {millis} ms {direction} this machine's clock, and \
                     `max_clock_skew` is {limit} ms; synchronise the two clocks{other_cause}"
                )
            }
            _ => return None,
        })
    }
}

/// Returns the milliseconds since 1970.
fn wall_clock() -> u64 {
    let since_1970 = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default();
    since_1970.as_millis().try_into().unwrap_or(u64::MAX)
}
