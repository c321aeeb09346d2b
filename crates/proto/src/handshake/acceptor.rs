//! The accepting side of the handshake.

use super::{Fields, HandshakeError, Local, Peer, Progress, decode_latin1, digest, encode_latin1, not_erlang};
use crate::flags::Flags;
use crate::{Cookie, Creation, NodeName};

/// The handshake state machine for an incoming connection.
#[derive(Debug)]
pub struct Acceptor {
    local: Local,
    challenge: u32,
    state: State,
}

#[derive(Debug)]
enum State {
    Hello,
    Status { flags: Flags, named: Option<(NodeName, Creation)>, is_old: bool },
    Alive(PendingPeer, Vec<u8>),
    Complement(PendingPeer),
    Reply(PendingPeer),
    Finished,
}

/// An initiator that has been accepted but not yet authenticated.
#[derive(Debug)]
struct PendingPeer {
    name: NodeName,
    creation: Creation,
    /// The cookie that the peer must know.
    cookie: Cookie,
    /// The flags that the peer offered.
    flags: Flags,
    /// The flags that we offered.
    local_flags: Flags,
    /// Whether the peer sent the old hello, in which case a complement follows.
    is_old: bool,
}

/// The identity that an initiator announces in its first packet.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Hello {
    /// A node with a name.
    Named(NodeName),
    /// A node that requests a dynamic name, such as a remote shell.
    Nameless {
        /// The host part that the name must have.
        host: String,
    },
    /// A node that lacks mandatory flags. Reply with [`Status::NotAllowed`].
    Incapable {
        /// The node's name, if it has one.
        name: Option<NodeName>,
        /// The missing flags.
        missing: Flags,
    },
}

/// The status that the acceptor sends in reply to a [`Hello`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Status {
    /// The handshake continues.
    Ok,
    /// The handshake continues, and we abandon our simultaneous attempt to connect to the peer.
    OkSimultaneous,
    /// The connection is refused, because our simultaneous attempt continues.
    Nok,
    /// The connection is not allowed.
    NotAllowed,
    /// We already have a connection to this node. The peer must decide whether to replace it.
    Alive,
    /// The handshake continues, and the peer is assigned this name and creation.
    Named(NodeName, Creation),
}

impl Acceptor {
    /// Creates an acceptor that waits for the initiator's hello. `challenge` must be random.
    pub fn new(local: Local, challenge: u32) -> Acceptor {
        Acceptor { local, challenge, state: State::Hello }
    }

    /// Handles the next packet from the initiator.
    ///
    /// # Errors
    /// Fails if the handshake cannot continue.
    pub fn packet(&mut self, body: &[u8]) -> Result<Progress, HandshakeError> {
        match (std::mem::replace(&mut self.state, State::Finished), body.split_first()) {
            (State::Hello, Some((b'N', rest))) => self.hello(Fields(rest)),
            (State::Hello, Some((b'n', rest))) => self.old_hello(Fields(rest)),
            (State::Alive(peer, challenge), Some((b's', b"true"))) => {
                self.accept(peer);
                Ok(Progress::Send(challenge))
            }
            (State::Alive(..), Some((b's', _))) => Err(HandshakeError::StillAlive),
            (State::Complement(peer), Some((b'c', rest))) => {
                let mut fields = Fields(rest);
                let high = Flags::from_bits(u64::from(fields.u32()?) << 32);
                let creation = Creation::new(fields.u32()?);
                self.state = State::Reply(PendingPeer { flags: peer.flags | high, creation, ..peer });
                Ok(Progress::Wait)
            }
            (State::Reply(peer), Some((b'r', rest))) => self.reply(peer, Fields(rest)),
            _ => Err(not_erlang("unexpected handshake packet")),
        }
    }

    fn hello(&mut self, mut fields: Fields<'_>) -> Result<Progress, HandshakeError> {
        let flags = Flags::from_bits(fields.u64()?);
        let creation = Creation::new(fields.u32()?);
        let text = decode_latin1(fields.name()?);
        let creation = (!flags.contains(Flags::NAME_ME)).then_some(creation);
        self.finish_hello(flags, flags.missing(), text, creation, false)
    }

    /// Handles the hello that OTP 23 and 24 send when they have not learnt our version from epmd. The upper 32 flags
    /// and the creation follow in a complement, so those flags can only be checked later.
    fn old_hello(&mut self, mut fields: Fields<'_>) -> Result<Progress, HandshakeError> {
        // Like OTP 27 and 29, ignore the version.
        let _version = fields.u16()?;
        let flags = Flags::from_bits(fields.u32()?.into());
        let text = decode_latin1(fields.0);
        let missing = Flags::from_bits(flags.missing().bits() & u64::from(u32::MAX));
        self.finish_hello(flags, missing, text, Some(Creation::new(0)), true)
    }

    /// Finishes parsing either hello. `text` is the peer's name, or only its host if `creation` is `None`.
    fn finish_hello(
        &mut self,
        flags: Flags,
        missing: Flags,
        text: String,
        creation: Option<Creation>,
        is_old: bool,
    ) -> Result<Progress, HandshakeError> {
        let named = creation.map(|creation| text.parse::<NodeName>().map(|name| (name, creation))).transpose()?;
        let name = named.as_ref().map(|(name, _)| name.clone());
        let (hello, named) = match name {
            name if !missing.is_empty() => (Hello::Incapable { name, missing }, None),
            None => (Hello::Nameless { host: text }, None),
            Some(name) => (Hello::Named(name), named),
        };
        self.state = State::Status { flags, named, is_old };
        Ok(Progress::Hello(hello))
    }

    /// Returns the packets that reply to the hello, in order. The peer must then prove that it knows `cookie`. After a
    /// refusal, close the connection.
    ///
    /// A peer with our name and creation may be this node, connecting to itself under another spelling of its name. In
    /// that case the refusal has our [`Local::instance`] in place of a challenge, which lets the initiator recognise itself.
    pub fn answer(&mut self, status: &Status, cookie: &Cookie) -> Vec<Vec<u8>> {
        let State::Status { flags, named, is_old } = std::mem::replace(&mut self.state, State::Finished) else {
            return Vec::new();
        };
        let (text, named, is_dynamic) = match (status, named) {
            (Status::Nok, Some((name, creation))) if name == self.local.name && creation == self.local.creation => {
                self.challenge = self.local.instance;
                return vec![b"sok".to_vec(), self.challenge_packet(self.local.flags)];
            }
            (Status::Nok, _) => return vec![b"snok".to_vec()],
            (Status::Named(name, creation), _) => {
                (named_status(name, *creation), Some((name.clone(), *creation)), true)
            }
            (Status::Ok, named) => (b"sok".to_vec(), named, false),
            (Status::OkSimultaneous, named) => (b"sok_simultaneous".to_vec(), named, false),
            (Status::Alive, named) => (b"salive".to_vec(), named, false),
            (Status::NotAllowed, _) => (Vec::new(), None, false),
        };
        let Some((name, creation)) = named else { return vec![NOT_ALLOWED.to_vec()] };
        // A peer that requested a name expects `NAME_ME` to be echoed, and is always hidden.
        let local_flags =
            if is_dynamic { self.local.flags.without(Flags::PUBLISHED) | Flags::NAME_ME } else { self.local.flags };
        let challenge = self.challenge_packet(local_flags);
        let peer = PendingPeer { name, creation, cookie: cookie.clone(), flags, local_flags, is_old };
        if matches!(status, Status::Alive) {
            self.state = State::Alive(peer, challenge);
            return vec![text];
        }
        self.accept(peer);
        vec![text, challenge]
    }

    fn accept(&mut self, peer: PendingPeer) {
        self.state = if peer.is_old { State::Complement(peer) } else { State::Reply(peer) };
    }

    fn reply(&self, peer: PendingPeer, mut fields: Fields<'_>) -> Result<Progress, HandshakeError> {
        let challenge = fields.u32()?;
        if !digest::matches(&peer.cookie, self.challenge, fields.take(16)?) {
            return Err(HandshakeError::Cookie);
        }
        let missing = peer.flags.missing();
        if !missing.is_empty() {
            return Ok(Progress::Rejected(NOT_ALLOWED.to_vec(), missing));
        }
        let mut ack = vec![b'a'];
        ack.extend_from_slice(&digest::digest(&peer.cookie, challenge));
        let flags = peer.local_flags.negotiate(peer.flags).without(Flags::NAME_ME);
        Ok(Progress::Done(Peer { name: peer.name, flags, creation: peer.creation }, Some(ack)))
    }

    fn challenge_packet(&self, flags: Flags) -> Vec<u8> {
        let mut packet = vec![b'N'];
        packet.extend_from_slice(&flags.bits().to_be_bytes());
        packet.extend_from_slice(&self.challenge.to_be_bytes());
        packet.extend_from_slice(&self.local.creation.get().to_be_bytes());
        packet.extend_from_slice(&encode_latin1(self.local.name.as_str()));
        packet
    }
}

/// Returns the creation in a hello that has not been answered yet, or 0 if that has none.
pub fn claimed_creation(acceptor: &Acceptor) -> Creation {
    match &acceptor.state {
        State::Status { named: Some((_, creation)), .. } => *creation,
        _ => Creation::new(0),
    }
}

const NOT_ALLOWED: &[u8] = b"snot_allowed";

fn named_status(name: &NodeName, creation: Creation) -> Vec<u8> {
    let mut status = b"snamed:".to_vec();
    status.extend_from_slice(&(name.as_str().len() as u16).to_be_bytes());
    status.extend_from_slice(name.as_str().as_bytes());
    status.extend_from_slice(&creation.get().to_be_bytes());
    status
}
