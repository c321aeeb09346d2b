//! The datagrams of libcluster's Gossip strategy, either plain or encrypted with a [`Secret`].
//!
//! A heartbeat is `heartbeat::` followed by a map in the external term format, with the sender's name under the key
//! `node`. Heartbeats are encoded as in OTP 26 and later, and any encoding that an Erlang node can send is accepted.
//! Other datagrams are discarded, usually after checking only the first few bytes.
//!
//! The strategy AuthenticatedGossip has other datagrams: see [`authenticated`].

pub mod authenticated;
mod secret;

use beamline_term::{
    Term,
    codec::{Decoder, Limits, encode},
};
use bytes::Bytes;

use crate::NodeName;
pub use secret::Secret;

/// The reason that a packet was rejected as a heartbeat.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub enum Rejection {
    /// The heartbeat is not encrypted, but we have a secret.
    Plain,
    /// The packet looks encrypted, but our secret does not decrypt it.
    OtherSecret,
    /// The packet looks encrypted, but we have no secret.
    Encrypted,
    /// The packet is from AuthenticatedGossip, but we use Gossip.
    Authenticated,
    /// The packet is a plain heartbeat of Gossip or looks like an encrypted one, but we use AuthenticatedGossip.
    Unauthenticated,
    /// The packet is from AuthenticatedGossip, but was sealed with another key or has been changed.
    OtherKey,
    /// The packet is from a version of AuthenticatedGossip that we do not know.
    OtherVersion,
    /// The heartbeat is authentic, but its time is too far from ours.
    Skewed {
        /// The sender.
        node: NodeName,
        /// The distance between the heartbeat's time and ours, in milliseconds.
        millis: u64,
        /// Whether the heartbeat's time is the later one.
        is_ahead: bool,
    },
    /// The heartbeat is authentic, but no newer than one that we have accepted.
    Replayed,
    /// The packet is not a heartbeat.
    Junk,
}

/// The prefix of every heartbeat.
const PREFIX: &[u8] = b"heartbeat::";

/// The maximum size of a heartbeat, in bytes. A node name takes up to 1 KiB, and senders can add other keys.
pub const MAX_PACKET: usize = 4096;

/// Returns tight decoding limits, because a heartbeat only holds a name and perhaps a few small values.
fn limits() -> Limits {
    let mut limits = Limits::default();
    limits.depth = 16;
    limits.inflated_bytes = 4 * MAX_PACKET;
    limits.integer_bytes = 64;
    limits
}

/// Encodes a plain heartbeat for `node`.
pub fn encode(node: &NodeName) -> Vec<u8> {
    let mut packet = PREFIX.to_vec();
    encode::version(&mut packet);
    encode::map_header(&mut packet, 1);
    encode::atom_str(&mut packet, "node");
    encode::atom(&mut packet, node.as_atom());
    packet
}

/// Decodes a plain heartbeat and returns its sender, or the reason for rejecting the packet.
///
/// # Errors
/// Fails if the packet is not a plain heartbeat. A packet that looks encrypted is reported as such, although junk can
/// look the same.
pub fn decode_plain(packet: &[u8]) -> Result<NodeName, Rejection> {
    if authenticated::has_header(packet) {
        return Err(Rejection::Authenticated);
    }
    decode(packet).ok_or(if secret::looks_encrypted(packet) { Rejection::Encrypted } else { Rejection::Junk })
}

/// Decodes a plain heartbeat and returns its sender, or `None` for any other packet.
pub fn decode(packet: &[u8]) -> Option<NodeName> {
    let term = packet.strip_prefix(PREFIX)?;
    if packet.len() > MAX_PACKET {
        return None;
    }
    let term = Bytes::copy_from_slice(term);
    let mut decoder = Decoder::with_limits(&term, limits());
    decoder.version().ok()?;
    // Like Erlang, ignore any bytes after the term.
    let Term::Map(map) = decoder.term().ok()? else { return None };
    NodeName::from_atom(map.get_atom("node")?.as_atom()?).ok()
}
