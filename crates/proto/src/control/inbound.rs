//! The fast path for the most frequent incoming signals: messages, monitors and demonitors.
//!
//! They are parsed in the read buffer, without building the pids that delivery does not need. Only the encodings of
//! current releases are recognised. Everything else, including every malformed signal, is left to the full decoder.

use beamline_term::codec::{Decoder, encode, tag};
use beamline_term::{Atom, Origin, Pid, Reference};

/// A signal from a process on the peer to a process on this node, borrowed from the read buffer.
#[derive(Debug, PartialEq)]
#[non_exhaustive]
pub enum Inbound<'a> {
    /// A [`Send`](super::Control::Send) or [`RegSend`](super::Control::RegSend).
    Message {
        /// The receiver.
        to: LocalTarget,
        /// The encoded message.
        payload: &'a [u8],
    },
    /// A [`Monitor`](super::Control::Monitor).
    Monitor {
        /// The monitoring process.
        from: Pid,
        /// The monitored process.
        to: LocalTarget,
        /// The reference that identifies the monitor.
        reference: Reference,
    },
    /// A [`Demonitor`](super::Control::Demonitor).
    Demonitor {
        /// The monitored process.
        to: LocalTarget,
        /// The reference that identifies the monitor.
        reference: Reference,
    },
}

/// A process on this incarnation of this node.
#[derive(Debug, PartialEq)]
pub enum LocalTarget {
    /// The numbers of its pid.
    Pid {
        /// See [`Pid::id`].
        id: u32,
        /// See [`Pid::serial`].
        serial: u32,
    },
    /// Its registered name.
    Name(Atom),
}

/// The parser for the [`Inbound`] signals of one connection.
#[derive(Debug)]
pub(crate) struct InboundParser {
    local: EncodedOrigin,
    peer: EncodedOrigin,
}

impl InboundParser {
    /// The operations that [`Self::parse`] accepts.
    pub(crate) const OPERATIONS: [u8; 4] = [REG_SEND, SEND_SENDER, MONITOR, DEMONITOR];

    pub(crate) fn new(local: &Origin, peer: &Origin) -> InboundParser {
        InboundParser { local: EncodedOrigin::new(local), peer: EncodedOrigin::new(peer) }
    }

    /// Parses a frame body, after its distribution header.
    #[inline]
    pub(crate) fn parse<'a>(&self, body: &'a [u8]) -> Option<Inbound<'a>> {
        let [tag::SMALL_TUPLE, arity, tag::SMALL_INTEGER, operation, rest @ ..] = body else { return None };
        let ([id, serial], rest) = self.peer.pid(rest)?;
        let message = |(to, payload): (_, &'a [u8])| (!payload.is_empty()).then_some(Inbound::Message { to, payload });
        match (*operation, *arity) {
            (REG_SEND, 4) => message(name(rest.strip_prefix(EMPTY_ATOM)?)?),
            (SEND_SENDER, 3) => message(self.local_pid(rest)?),
            (MONITOR | DEMONITOR, 4) => {
                let (to, rest) = self.local_pid(rest).or_else(|| name(rest))?;
                let reference = self.peer.only_reference(rest)?;
                Some(match *operation {
                    MONITOR => Inbound::Monitor { from: Pid::at(&self.peer.origin, id, serial), to, reference },
                    _ => Inbound::Demonitor { to, reference },
                })
            }
            _ => None,
        }
    }

    #[inline]
    fn local_pid<'a>(&self, bytes: &'a [u8]) -> Option<(LocalTarget, &'a [u8])> {
        self.local.pid(bytes).map(|([id, serial], rest)| (LocalTarget::Pid { id, serial }, rest))
    }
}

#[inline]
fn name(bytes: &[u8]) -> Option<(LocalTarget, &[u8])> {
    let mut decoder = Decoder::from_slice(bytes);
    Some((LocalTarget::Name(decoder.atom().ok()?), bytes.get(decoder.position()..)?))
}

/// An origin with its encoded node name, which recognises identifiers by comparing bytes.
#[derive(Debug)]
struct EncodedOrigin {
    origin: Origin,
    node: Vec<u8>,
}

impl EncodedOrigin {
    fn new(origin: &Origin) -> EncodedOrigin {
        let mut node = Vec::new();
        encode::atom(&mut node, origin.node());
        EncodedOrigin { origin: origin.clone(), node }
    }

    /// Reads a pid of this origin. Returns its ID and serial, and the bytes after it.
    #[inline]
    fn pid<'a>(&self, bytes: &'a [u8]) -> Option<([u32; 2], &'a [u8])> {
        let (words, rest) = bytes.strip_prefix(&[tag::NEW_PID])?.strip_prefix(&*self.node)?.split_at_checked(12)?;
        let [id, serial, creation] = words.as_chunks().0.first_chunk()?.map(u32::from_be_bytes);
        (creation == self.origin.creation().get()).then_some(([id, serial], rest))
    }

    /// Reads a reference of this origin with nothing after it. An alias from OTP has five words.
    #[inline]
    fn only_reference(&self, bytes: &[u8]) -> Option<Reference> {
        let [tag::NEWER_REFERENCE, 0, count, rest @ ..] = bytes else { return None };
        let rest = rest.strip_prefix(&*self.node)?.strip_prefix(&self.origin.creation().get().to_be_bytes())?;
        match (count, rest.as_chunks()) {
            (3, (&[a, b, c], [])) => Reference::at(&self.origin, &[a, b, c].map(u32::from_be_bytes)).ok(),
            (5, (&[a, b, c, d, e], [])) => Reference::at(&self.origin, &[a, b, c, d, e].map(u32::from_be_bytes)).ok(),
            _ => None,
        }
    }
}

const REG_SEND: u8 = 6;
const MONITOR: u8 = 19;
const DEMONITOR: u8 = 20;
const SEND_SENDER: u8 = 22;
/// The unused element of a `REG_SEND`.
const EMPTY_ATOM: &[u8] = &[tag::SMALL_ATOM_UTF8, 0];
