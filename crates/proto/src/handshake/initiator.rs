//! The connecting side of the handshake.

use super::{Fields, HandshakeError, Local, Peer, Progress, decode_latin1, digest, encode_latin1, not_erlang};
use crate::flags::Flags;
use crate::{Cookie, Creation, NodeName};

/// The handshake state machine for an outgoing connection.
#[derive(Debug)]
pub struct Initiator {
    /// Our identity, used to detect a connection to this node itself.
    own: Option<Local>,
    /// The flags that we offer.
    flags: Flags,
    /// The host part of the dynamic name that we request, or `None` if we have a name.
    nameless_host: Option<String>,
    dialed: NodeName,
    cookie: Cookie,
    challenge: u32,
    is_simultaneous: bool,
    state: State,
}

#[derive(Debug)]
enum State {
    Status,
    Alive,
    Challenge,
    Ack(Peer),
    Finished,
}

impl Initiator {
    /// Starts a handshake with the node `dialed`, and returns the first packet to send. `challenge` must be random.
    pub fn new(local: &Local, dialed: NodeName, cookie: Cookie, challenge: u32) -> (Initiator, Vec<u8>) {
        let hello = hello(local.flags, local.creation, local.name.as_str());
        let own = Some(local.clone());
        let state = State::Status;
        let flags = local.flags;
        let is_simultaneous = false;
        (Initiator { own, flags, nameless_host: None, dialed, cookie, challenge, is_simultaneous, state }, hello)
    }

    /// Starts a handshake like [`Initiator::new`], but requests a dynamic name on `host`. See [`Progress::Named`].
    pub fn nameless(host: &str, dialed: NodeName, cookie: Cookie, challenge: u32) -> (Initiator, Vec<u8>) {
        let hello = hello(Flags::OFFERED | Flags::NAME_ME, Creation::new(0), host);
        let nameless_host = Some(host.to_owned());
        let flags = Flags::OFFERED;
        let is_simultaneous = false;
        let state = State::Status;
        (Initiator { own: None, flags, nameless_host, dialed, cookie, challenge, is_simultaneous, state }, hello)
    }

    /// Returns the creation from the peer's challenge, once it has arrived.
    ///
    /// At this point the peer is not authenticated, and it does not consider us connected until it gets our reply. To
    /// reject this incarnation of the peer, close the connection instead of replying.
    pub fn peer_creation(&self) -> Option<Creation> {
        match &self.state {
            State::Ack(peer) => Some(peer.creation),
            _ => None,
        }
    }

    /// Returns the flags that both nodes support, once the peer's challenge has arrived.
    pub fn shared_flags(&self) -> Option<Flags> {
        match &self.state {
            State::Ack(peer) => Some(peer.flags),
            _ => None,
        }
    }

    /// Returns true if the peer was also connecting to us, and abandoned its attempt in favour of this one.
    pub fn is_simultaneous(&self) -> bool {
        self.is_simultaneous
    }

    /// Returns true if we have sent our digest. If the peer closes the connection now, it rejected our cookie.
    pub fn awaits_verdict(&self) -> bool {
        matches!(self.state, State::Ack(_))
    }

    /// Handles the next packet from the acceptor.
    ///
    /// # Errors
    /// Fails if the handshake cannot continue.
    pub fn packet(&mut self, body: &[u8]) -> Result<Progress, HandshakeError> {
        match (std::mem::replace(&mut self.state, State::Finished), body.split_first()) {
            (State::Status, Some((b's', status))) => self.status(status),
            (State::Challenge, Some((b'N', rest))) => self.handle_challenge(Fields(rest)),
            (State::Ack(peer), Some((b'a', given))) => {
                if digest::matches(&self.cookie, self.challenge, given) {
                    Ok(Progress::Done(peer, None))
                } else {
                    Err(HandshakeError::Cookie)
                }
            }
            // A late refusal, from a peer that could not check all our flags earlier.
            (State::Ack(_), Some((b's', b"not_allowed"))) => Err(HandshakeError::NotAllowed),
            _ => Err(not_erlang("unexpected handshake packet")),
        }
    }

    /// Returns the reply to [`Progress::Alive`]. If `is_stale` is true, this connection replaces the peer's existing
    /// one. Otherwise the handshake ends.
    pub fn answer_alive(&mut self, is_stale: bool) -> Vec<u8> {
        let was_asked = matches!(self.state, State::Alive);
        self.state = if was_asked && is_stale { State::Challenge } else { State::Finished };
        if is_stale { b"strue".to_vec() } else { b"sfalse".to_vec() }
    }

    fn status(&mut self, status: &[u8]) -> Result<Progress, HandshakeError> {
        match (status, &self.nameless_host) {
            (b"nok", _) => Err(HandshakeError::Nok),
            (b"not_allowed", _) => Err(HandshakeError::NotAllowed),
            (b"ok" | b"ok_simultaneous", None) => {
                self.is_simultaneous = status == b"ok_simultaneous";
                self.state = State::Challenge;
                Ok(Progress::Wait)
            }
            (b"alive", None) => {
                self.state = State::Alive;
                Ok(Progress::Alive)
            }
            (status, Some(host)) => {
                let mut fields = Fields(status.strip_prefix(b"named:").ok_or(HandshakeError::Nameless)?);
                let name = std::str::from_utf8(fields.name()?)
                    .map_err(|_| not_erlang("the assigned name is not valid UTF-8"))?;
                let name: NodeName = name.parse()?;
                let creation = Creation::new(fields.u32()?);
                if name.host() != host {
                    return Err(HandshakeError::GivenName { found: name.to_string() });
                }
                self.state = State::Challenge;
                Ok(Progress::Named(name, creation))
            }
            _ => Err(HandshakeError::Status),
        }
    }

    fn handle_challenge(&mut self, mut fields: Fields<'_>) -> Result<Progress, HandshakeError> {
        let flags = Flags::from_bits(fields.u64()?);
        let challenge = fields.u32()?;
        let creation = Creation::new(fields.u32()?);
        let found = decode_latin1(fields.name()?);
        if let Some(own) = self.own.as_ref().filter(|own| found == own.name.as_str() && creation == own.creation) {
            return Err(if challenge == own.instance { HandshakeError::Itself } else { HandshakeError::Nok });
        }
        if found != self.dialed.as_str() {
            return Err(HandshakeError::Name { dialed: self.dialed.clone(), found });
        }
        let missing = flags.missing();
        if !missing.is_empty() {
            return Err(HandshakeError::Flags { missing });
        }
        let mut reply = vec![b'r'];
        reply.extend_from_slice(&self.challenge.to_be_bytes());
        reply.extend_from_slice(&digest::digest(&self.cookie, challenge));
        self.state = State::Ack(Peer { name: self.dialed.clone(), flags: self.flags.negotiate(flags), creation });
        Ok(Progress::Send(reply))
    }
}

fn hello(flags: Flags, creation: Creation, name: &str) -> Vec<u8> {
    let mut hello = vec![b'N'];
    hello.extend_from_slice(&flags.bits().to_be_bytes());
    hello.extend_from_slice(&creation.get().to_be_bytes());
    hello.extend_from_slice(&encode_latin1(name));
    hello
}
