//! The list of checks, their dependencies and their shared state. Each check is implemented in a submodule.

pub(crate) mod config;
pub(crate) mod cookie;
pub(crate) mod dns;
pub(crate) mod epmd;
pub(crate) mod handshake;
pub(crate) mod mesh;
pub(crate) mod name;
pub(crate) mod strategy;
pub(crate) mod tcp;

use std::net::{IpAddr, SocketAddr};

use beamline_node::probe::Challenge;
use beamline_node::{Cookie, Node, NodeName};
use tokio::time::Instant;

use crate::{Finding, Options, Weight};

/// One of the doctor's checks.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum Rung {
    /// The local cookie and discovery configuration are valid.
    Config,
    /// The local and remote node names are compatible.
    Name,
    /// The host resolves to an address.
    Dns,
    /// epmd has a port for the node.
    Epmd,
    /// The port accepts connections.
    Tcp,
    /// The node has the expected name and the required flags.
    Handshake,
    /// The node accepts the cookie.
    Cookie,
    /// The nodes in the cluster are all connected to each other.
    Mesh,
    /// Discovery finds the node.
    Strategy,
}

impl Rung {
    /// All checks, in the order they run.
    pub const ALL: [Rung; 9] = [
        Rung::Config,
        Rung::Name,
        Rung::Dns,
        Rung::Epmd,
        Rung::Tcp,
        Rung::Handshake,
        Rung::Cookie,
        Rung::Mesh,
        Rung::Strategy,
    ];

    /// Returns the name used in reports and in `--only` and `--skip`.
    pub const fn name(self) -> &'static str {
        match self {
            Rung::Config => "config",
            Rung::Name => "name",
            Rung::Dns => "dns",
            Rung::Epmd => "epmd",
            Rung::Tcp => "tcp",
            Rung::Handshake => "handshake",
            Rung::Cookie => "cookie",
            Rung::Mesh => "mesh",
            Rung::Strategy => "strategy",
        }
    }

    /// Returns the check that must pass before this one can run.
    pub const fn before(self) -> Option<Rung> {
        match self {
            // Discovery can be checked without reaching the node, and is worth checking when the node is unreachable.
            Rung::Config | Rung::Name | Rung::Strategy => None,
            Rung::Dns => Some(Rung::Name),
            Rung::Epmd => Some(Rung::Dns),
            Rung::Tcp => Some(Rung::Epmd),
            Rung::Handshake => Some(Rung::Tcp),
            Rung::Cookie => Some(Rung::Handshake),
            Rung::Mesh => Some(Rung::Cookie),
        }
    }

    /// Returns whether this check depends on `other`, directly or indirectly, or uses its results.
    pub fn needs(self, other: Rung) -> bool {
        if self == Rung::Strategy {
            return other != Rung::Strategy;
        }
        let mut before = self.before();
        while let Some(rung) = before {
            if rung == other {
                return true;
            }
            before = rung.before();
        }
        false
    }
}

/// The findings and details that a check returns.
#[derive(Debug, Default)]
pub(crate) struct Outcome {
    pub(crate) findings: Vec<Finding>,
    pub(crate) facts: Vec<String>,
    /// Whether there was nothing to check.
    pub(crate) empty: bool,
}

impl Outcome {
    pub(crate) fn fact(mut self, text: impl Into<String>) -> Outcome {
        self.facts.push(text.into());
        self
    }

    pub(crate) fn empty() -> Outcome {
        Outcome { empty: true, ..Outcome::default() }
    }

    pub(crate) fn is_fatal(&self) -> bool {
        self.findings.iter().any(|finding| finding.weight == Weight::Error)
    }
}

impl From<Finding> for Outcome {
    fn from(finding: Finding) -> Outcome {
        Outcome { findings: vec![finding], ..Outcome::default() }
    }
}

/// The state of one examination, which earlier checks fill in for later ones.
pub(crate) struct Visit<'a> {
    pub(crate) options: &'a Options,
    pub(crate) target: &'a NodeName,
    pub(crate) addresses: Vec<IpAddr>,
    pub(crate) port: Option<u16>,
    /// Whether the port came from epmd.
    pub(crate) registered: bool,
    /// The address that accepted a TCP connection.
    pub(crate) address: Option<SocketAddr>,
    /// The handshake that the cookie check completes.
    pub(crate) challenge: Option<Challenge>,
    /// The cookie that the node accepted.
    pub(crate) cookie: Option<Cookie>,
    pub(crate) guest: Option<Node>,
    /// The number of nodes that the target is connected to.
    pub(crate) company: usize,
    pub(crate) begin: Instant,
}

impl<'a> Visit<'a> {
    pub(crate) fn new(options: &'a Options, target: &'a NodeName) -> Visit<'a> {
        Visit {
            options,
            target,
            addresses: Vec::new(),
            port: None,
            registered: false,
            address: None,
            challenge: None,
            cookie: None,
            guest: None,
            company: 0,
            begin: Instant::now(),
        }
    }
}

/// Returns whether an address belongs to this machine, by binding a socket to it.
pub(crate) fn is_here(address: IpAddr) -> bool {
    std::net::UdpSocket::bind((address, 0)).is_ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn checks_depend_only_on_earlier_checks() {
        assert!(Rung::Mesh.needs(Rung::Name) && Rung::Cookie.needs(Rung::Handshake));
        assert!(!Rung::Name.needs(Rung::Config) && !Rung::Dns.needs(Rung::Tcp));
        for (index, rung) in Rung::ALL.into_iter().enumerate() {
            let before = rung.before().map(|before| Rung::ALL.iter().position(|other| *other == before));
            assert!(before.is_none_or(|before| before < Some(index)), "{rung:?}");
        }
    }
}
