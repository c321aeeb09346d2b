//! Version 6 of the handshake, in which two nodes exchange names and prove that they know the same cookie.
//!
//! This module follows "Distribution Handshake" in the OTP documentation. [`Initiator`] connects and [`Acceptor`]
//! accepts. Both take complete packets without the length prefix (see [`Framing`]) and return the packets to send. The
//! caller handles sockets and timeouts.
//!
//! The old hello (`n`) and its complement (`c`) are accepted but never sent. OTP 23 and 24 use them when they have not
//! learnt our version from epmd.

pub(crate) mod acceptor;
mod digest;
mod framing;
mod initiator;
#[cfg(test)]
mod tests;

pub use acceptor::{Acceptor, Hello, Status};
pub use framing::Framing;
pub use initiator::Initiator;

use crate::flags::Flags;
use crate::{Creation, NameError, NodeName};

/// The identity that this node presents in a handshake.
#[derive(Clone, Debug)]
pub struct Local {
    /// The name that peers use to connect to the node.
    pub name: NodeName,
    /// The flags that the node offers.
    pub flags: Flags,
    /// The node's creation.
    pub creation: Creation,
    /// A random number by which the node recognises itself. Two machines can give their nodes the same name and creation,
    /// because Erlang's epmd takes the creation from the clock.
    pub instance: u32,
}

/// An authenticated peer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Peer {
    /// The peer's name.
    pub name: NodeName,
    /// The flags that both nodes support.
    pub flags: Flags,
    /// The peer's creation, which changes when it restarts.
    pub creation: Creation,
}

/// The next step after handling a packet.
#[derive(Debug)]
pub enum Progress {
    /// Wait for the next packet.
    Wait,
    /// Send this packet, then wait for the next one.
    Send(Vec<u8>),
    /// Acceptor only: a hello has arrived. Reply with [`Acceptor::answer`].
    Hello(Hello),
    /// Acceptor only: the peer knows the cookie but lacks these flags. Send the packet and close the connection.
    Rejected(Vec<u8>, Flags),
    /// Initiator only: the peer assigned us this name and creation. Wait for the next packet.
    Named(NodeName, Creation),
    /// Initiator only: the peer already has a connection to us. Reply with [`Initiator::answer_alive`].
    Alive,
    /// The handshake succeeded. Send the packet, if there is one. All later frames have a four-byte length prefix.
    Done(Peer, Option<Vec<u8>>),
}

/// The error for a failed handshake. The connection must be closed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum HandshakeError {
    /// A packet does not follow the protocol.
    #[error("the peer does not speak the Erlang distribution protocol: {what}")]
    NotErlang {
        /// A description of the problem.
        what: &'static str,
    },
    /// The peer is keeping its simultaneous attempt to connect to us, or it has the same name as this node.
    #[error(
        "the peer rejected the connection: it is already connecting to a node with this name, or has this name itself"
    )]
    Nok,
    /// The peer does not allow the connection, usually because of missing flags.
    #[error("the peer rejected the connection with status `not_allowed`")]
    NotAllowed,
    /// The peer sent an unknown status.
    #[error("the peer replied with an unknown status")]
    Status,
    /// We requested a dynamic name, but the peer did not assign one.
    #[error("the peer does not assign dynamic node names")]
    Nameless,
    /// We requested a dynamic name, but the peer assigned one with a different host.
    #[error("the peer assigned the name {found}, which has a different host than requested")]
    GivenName {
        /// The assigned name.
        found: String,
    },
    /// The peer lacks mandatory flags.
    #[error("the peer lacks the distribution flags {missing}")]
    Flags {
        /// The missing flags.
        missing: Flags,
    },
    /// A different node is listening at that address.
    #[error("the node at that address is named {found}")]
    Name {
        /// The node that we tried to connect to.
        dialed: NodeName,
        /// The name of the node that replied.
        found: String,
    },
    /// This node connected to itself under another spelling of its name.
    #[error("the node at that address is this node itself")]
    Itself,
    /// The peer sent an invalid node name.
    #[error("the peer's name is invalid")]
    InvalidName(#[from] NameError),
    /// The peer's digest is wrong, so it has a different cookie.
    #[error("the peer has a different cookie")]
    Cookie,
    /// The peer chose to keep its existing connection to us.
    #[error("the peer chose to keep its existing connection")]
    StillAlive,
}

fn not_erlang(what: &'static str) -> HandshakeError {
    HandshakeError::NotErlang { what }
}

/// A cursor that reads fields from a packet.
struct Fields<'a>(&'a [u8]);

impl<'a> Fields<'a> {
    fn take(&mut self, count: usize) -> Result<&'a [u8], HandshakeError> {
        let (head, rest) = self.0.split_at_checked(count).ok_or_else(|| not_erlang("truncated handshake packet"))?;
        self.0 = rest;
        Ok(head)
    }

    fn number<const N: usize>(&mut self) -> Result<[u8; N], HandshakeError> {
        let mut number = [0; N];
        number.copy_from_slice(self.take(N)?);
        Ok(number)
    }

    fn u16(&mut self) -> Result<u16, HandshakeError> {
        Ok(u16::from_be_bytes(self.number()?))
    }

    fn u32(&mut self) -> Result<u32, HandshakeError> {
        Ok(u32::from_be_bytes(self.number()?))
    }

    fn u64(&mut self) -> Result<u64, HandshakeError> {
        Ok(u64::from_be_bytes(self.number()?))
    }

    fn name(&mut self) -> Result<&'a [u8], HandshakeError> {
        let length = usize::from(self.u16()?);
        self.take(length)
    }
}

/// Decodes a name. The handshake sends names in Latin-1, except for an assigned dynamic name, which is UTF-8.
fn decode_latin1(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| char::from(*byte)).collect()
}

/// Encodes a name with its length. Only the host in a dynamic name request can contain characters outside Latin-1. They
/// become `?`, which matches no real host.
fn encode_latin1(name: &str) -> Vec<u8> {
    let bytes: Vec<u8> = name.chars().map(|character| u8::try_from(character).unwrap_or(b'?')).collect();
    [&(bytes.len() as u16).to_be_bytes()[..], &bytes].concat()
}
