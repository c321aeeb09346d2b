//! Items for Beamline's other crates. They are not part of the API, and can change in any release.

pub mod activity;
mod conversions;
mod descendants;
pub mod discovery;
pub mod hosting;
mod lossy_send;
pub mod peer_ticks;
pub mod tunnel;

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::path::Path;
use std::sync::Arc;

use beamline_proto::NodeName;
use beamline_term::{Atom, Creation, atom};
use tokio::task::JoinSet;

pub use crate::connection::PEER_EVENT;
use crate::connection::{ConnectIntent, Priority};
pub use crate::failure::call_failure::cause::{Fault, FaultCause};
use crate::failure::cause::Cause;
pub use crate::failure::cause::{is_timeout_code, set_way_in, with_way_in};
use crate::failure::error::CallError;
pub use crate::failure::error::explanation;
pub use crate::failure::too_large::TooLarge;
pub use crate::net::host_resolver::lookup_service;
use crate::node::Node;
pub use crate::node::early_drain::drain_on_early_signal;
pub use crate::process::detaching_decoder;
use crate::service::mesh;
use crate::settings::environment::{EnvironmentError, ErlFlags, cookie, process_variable, read_visibility};
use crate::settings::tool_name;
use crate::settings::visibility::Visibility;
pub use crate::shutdown::watchdog::Watchdog;

/// Holds back the calls and messages of one future.
pub mod gate {
    pub use crate::process::gate::{Gate, opened, poll_opened, scope};
}

/// The requests and options of the Erlang I/O protocol.
pub mod io_protocol {
    pub use crate::service::io_protocol::{IoFunction, IoOptions, IoRequest, ReadAmount, error_reply, is_error};
}

/// Resolves a node's settings, and reports those that lose to others.
pub mod precedence {
    pub use crate::settings::environment::precedence::{Given, IgnoredSetting, Resolved, first_value};
}

/// The series that are dropped once their subject is gone.
pub mod transient {
    pub use crate::metrics::transient::{SeriesGroup, TransientLabel, copy_to, take_over};
}

/// Adds one to a counter with the label `peer`.
pub fn count_for_peer(node: &Node, name: &'static str, peer: &NodeName) {
    let connection = node.connections().get(peer.as_atom());
    let open = connection.as_ref().map(|connection| &connection.metrics);
    node.context().metrics().peer_counter(name, peer, open).increment(1);
}

/// Decides which calls a queue with too much work rejects.
pub mod overload {
    pub use crate::functions::call_deadline;
    pub use crate::overload::{Backlog, Ending, OverloadRule, QueuedCall, method_key};
}

/// Histogram bucket bounds, in seconds. They reach from a local call to a job that takes a day.
pub const DURATION_BUCKETS: [f64; 22] = [
    1e-4, 2.5e-4, 5e-4, 1e-3, 2.5e-3, 5e-3, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 5.0, 10.0, 30.0, 60.0, 300.0,
    900.0, 3600.0, 14_400.0, 86_400.0,
];

/// Completes once a rust-only node has reached a cluster of visible nodes, and has tried to connect to all its members
/// and rust-only nodes. For any other node, it never completes.
pub fn joined_as_rust_only(node: &Node) -> impl Future<Output = ()> + Send + use<> {
    let mut joined = node.services().joined();
    async move {
        if joined.wait_for(|joined| *joined).await.is_err() {
            std::future::pending().await
        }
    }
}

/// Returns each connected peer with the address that its connection comes from or goes to.
pub fn peer_addresses(node: &Node) -> Vec<(NodeName, IpAddr)> {
    let mut peers = Vec::new();
    for connection in node.connections().all() {
        peers.push((connection.peer.name.clone(), connection.addresses.remote.ip().to_canonical()));
    }
    peers
}

/// Returns the creation of a peer that is not connected, or `None` if the peer does not reveal it.
///
/// The handshake stops before the cookies are compared, unless the peer is dialing this node at the same time.
pub async fn peek_creation(node: &Node, peer: &NodeName) -> Option<Creation> {
    let error = node.connections().connect(peer, ConnectIntent::Peek, Priority::Background).await.err()?;
    match error.cause() {
        Cause::Restarted { creation } => Some(*creation),
        _ => None,
    }
}

/// Finds the members of a cluster among one node's hidden peers: the rust-only peers of a visible node, or the visible
/// peers of a rust-only node. It asks about each peer once while that peer stays connected.
#[derive(Debug, Default)]
pub struct HiddenMembers {
    is_member: BTreeMap<NodeName, bool>,
}

impl HiddenMembers {
    /// Returns the members among `hidden`, which are the hidden peers of `via`. A peer that does not reply is left out.
    pub async fn select(&mut self, node: &Node, via: &NodeName, hidden: &[NodeName]) -> Vec<NodeName> {
        let hidden: BTreeSet<&NodeName> = hidden.iter().filter(|peer| !tool_name::is_pooled(peer)).collect();
        self.is_member.retain(|peer, _| hidden.contains(peer));
        let unknown: Vec<NodeName> =
            hidden.into_iter().filter(|peer| !self.is_member.contains_key(*peer)).cloned().collect();
        if !unknown.is_empty() {
            self.is_member.extend(ask_about(node, via, unknown).await);
        }
        self.is_member.iter().filter(|(_, is_member)| **is_member).map(|(peer, _)| peer.clone()).collect()
    }
}

async fn ask_about(node: &Node, via: &NodeName, peers: Vec<NodeName>) -> Vec<(NodeName, bool)> {
    match node.call::<Vec<Atom>>(via, ("erlang", "system_info"), (atom("beamline_hidden_members"),)).await {
        Ok(members) => peers.into_iter().map(|peer| (peer.clone(), members.contains(peer.as_atom()))).collect(),
        // A BEAM node does not know the item, but can ask its peers.
        Err(CallError::Raised { .. }) => {
            let mut answers = JoinSet::new();
            for peer in peers {
                let calls = Arc::clone(node.calls());
                let via = via.clone();
                answers.spawn(async move {
                    let is_member = mesh::is_rust_only(&calls, &via, &peer).await.unwrap_or(false);
                    (peer, is_member)
                });
            }
            answers.join_all().await
        }
        Err(_) => Vec::new(),
    }
}

/// Reads `BEAMLINE_VISIBILITY`.
pub fn visibility_from_env() -> Result<Option<Visibility>, EnvironmentError> {
    read_visibility(process_variable)
}

/// Returns the warning about a cookie file that the user names, if all users have access to it.
pub fn cookie_file_warning(path: &Path) -> Option<String> {
    cookie::check_named_file(path).err().map(|error| error.to_string())
}

/// Returns the value of `-env ERL_EPMD_ADDRESS`.
pub fn epmd_addresses(flags: &ErlFlags) -> Option<String> {
    flags.epmd_addresses.clone()
}
