//! Messages, including the DOWN and EXIT messages that the runtime sends.

use beamline_proto::control::Target;
use beamline_term::codec::{Decoder, encode};
use beamline_term::{Atom, DecodeError, Pid, Reference, Term};
use bytes::Bytes;
use serde::de::{Deserialize, Deserializer, Error};
use tracing::warn;

use crate::message::reason::Reason;

/// Payloads below this size are copied out of the read buffer. It is about a quarter of the largest read, and less than a part of a
/// service's large frame, so those parts are not copied.
const COPY_THRESHOLD: usize = 63 << 10;

/// Logs that an exit reason cannot be decoded, and returns its replacement.
fn unknown_reason(error: &DecodeError) -> Term {
    warn!("cannot decode an exit reason, so it is replaced with `unknown`: {error}");
    Term::atom("unknown")
}

/// Prepares a received payload for long-term storage. A small one is copied, because it would otherwise keep the whole
/// read buffer alive, and no limit accounts for that.
pub(crate) fn detached(payload: Bytes) -> Bytes {
    if payload.len() < COPY_THRESHOLD { Bytes::copy_from_slice(&payload) } else { payload }
}

/// Returns a decoder whose binaries do not keep a read buffer or a batch alive. It only copies a small payload, and only if that
/// has a binary to share.
#[inline]
pub fn detaching_decoder(payload: &Bytes) -> Decoder<'_> {
    if payload.len() < COPY_THRESHOLD { Decoder::from_slice(payload) } else { Decoder::new(payload) }
}

/// A received message. It is decoded on demand.
#[derive(Clone, Debug)]
pub struct Message {
    payload: Bytes,
}

/// A notification that a monitored process has exited, does not exist or is unreachable.
///
/// It deserializes from `{'DOWN', Ref, process, Object, Reason}`, so it can be a server's
/// [`Info`](crate::GenServer::Info) type. Inside an untagged enum, serde turns tuples into lists, including those in
/// the reason.
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub struct Down {
    /// The monitor that fired. It is no longer active.
    pub reference: Reference,
    /// The monitored process: a pid or `{name, node}`.
    pub object: Term,
    /// The exit reason, `noproc` or `noconnection`.
    pub reason: Term,
}

/// An exit signal received by a process that traps exits. It deserializes from `{'EXIT', From, Reason}`, like [`Down`].
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub struct Exit {
    /// The linked process, or the process that called `exit/2`.
    pub from: Pid,
    /// The exit reason. It is `noproc` if the process did not exist, and `noconnection` if its node is unreachable.
    pub reason: Term,
}

impl Down {
    /// Creates a notification, for use in tests.
    pub fn new(reference: Reference, object: impl Into<Term>, reason: impl Into<Reason>) -> Down {
        Down { reference, object: object.into(), reason: reason.into().0 }
    }
}

impl Exit {
    /// Creates an exit signal, for use in tests.
    pub fn new(from: Pid, reason: impl Into<Reason>) -> Exit {
        Exit { from, reason: reason.into().0 }
    }
}

impl<'de> Deserialize<'de> for Down {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Down, D::Error> {
        match elements(Term::deserialize(deserializer)?).as_mut_slice() {
            [tag, Term::Reference(reference), _, object, reason] if tag.is_atom("DOWN") => {
                let object = match std::mem::replace(object, Term::nil()) {
                    Term::List(name) => Term::tuple(name.to_vec()),
                    object => object,
                };
                Ok(Down { reference: reference.clone(), object, reason: reason.clone() })
            }
            _ => Err(D::Error::custom("expected {'DOWN', Ref, process, Object, Reason}")),
        }
    }
}

impl<'de> Deserialize<'de> for Exit {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Exit, D::Error> {
        match elements(Term::deserialize(deserializer)?).as_slice() {
            [tag, Term::Pid(from), reason] if tag.is_atom("EXIT") => {
                Ok(Exit { from: from.clone(), reason: reason.clone() })
            }
            _ => Err(D::Error::custom("expected {'EXIT', From, Reason}")),
        }
    }
}

/// Returns the elements of a tuple. Also accepts a list, because serde turns buffered tuples into lists.
fn elements(term: Term) -> Vec<Term> {
    match term {
        Term::Tuple(tuple) => tuple.into_vec(),
        Term::List(list) => list.to_vec(),
        _ => Vec::new(),
    }
}

impl Message {
    pub(crate) fn new(payload: Bytes) -> Message {
        Message { payload }
    }

    /// Creates a message from a payload in a connection's read buffer.
    pub(crate) fn from_peer(payload: Bytes) -> Message {
        Message { payload: detached(payload) }
    }

    /// Like [`Message::from_peer`], for a borrowed payload. Returns `None` if it is too large to copy.
    pub(crate) fn copy_if_small(payload: &[u8]) -> Option<Message> {
        (payload.len() < COPY_THRESHOLD).then(|| Message { payload: Bytes::copy_from_slice(payload) })
    }

    pub(crate) fn from_term(term: &Term) -> Message {
        Message { payload: encoded(term) }
    }

    /// Creates `{Tag, Reference, process, Object, Reason}` without decoding the reason.
    pub(super) fn down(tag: Option<&Term>, reference: &Reference, object: (&Target, &Atom), reason: &Bytes) -> Message {
        let mut out = Vec::with_capacity(96 + reason.len());
        encode::tuple_header(&mut out, 5);
        match tag {
            Some(tag) => encode::term(&mut out, tag),
            None => encode::atom_str(&mut out, "DOWN"),
        }
        encode::reference(&mut out, reference);
        encode::atom_str(&mut out, "process");
        match object {
            (Target::Pid(pid), _) => encode::pid(&mut out, pid),
            (Target::Name(name), node) => {
                encode::tuple_header(&mut out, 2);
                encode::atom(&mut out, name);
                encode::atom(&mut out, node);
            }
        }
        out.extend_from_slice(reason);
        Message { payload: out.into() }
    }

    /// Creates `{'EXIT', From, Reason}`.
    pub(super) fn exit(from: &Pid, reason: &Bytes) -> Message {
        let mut out = Vec::with_capacity(64 + reason.len());
        encode::tuple_header(&mut out, 3);
        encode::atom_str(&mut out, "EXIT");
        encode::pid(&mut out, from);
        out.extend_from_slice(reason);
        Message { payload: out.into() }
    }

    /// Decodes the message as a term. If the reason in a DOWN or EXIT message cannot be decoded, it is replaced with
    /// `unknown`.
    ///
    /// # Errors
    /// Fails if the peer sent an invalid term, or one that exceeds the decoder's limits. The failure is also logged.
    pub fn term(&self) -> Result<Term, DecodeError> {
        let term = self.decode_term().or_else(|error| self.without_reason().ok_or(error)?.decode_term());
        // Receivers usually skip such a message, and its sender is never notified.
        term.inspect_err(|error| warn!(bytes = self.len(), "cannot decode a message: {error}"))
    }

    fn decode_term(&self) -> Result<Term, DecodeError> {
        let mut decoder = Decoder::new(&self.payload);
        let term = decoder.term()?;
        decoder.finish()?;
        Ok(term)
    }

    /// If this is a DOWN or EXIT message whose reason cannot be decoded, for example because it is too large, returns a
    /// copy with the reason `unknown`. A peer can send any reason, and that must not make a process miss the exit.
    pub(crate) fn without_reason(&self) -> Option<Message> {
        let mut decoder = Decoder::new(&self.payload);
        match decoder.tuple_header().ok()? {
            3 => {
                decoder.atom().ok().filter(|tag| tag == "EXIT")?;
                decoder.pid().ok()?;
            }
            5 => {
                decoder.discard().ok()?;
                decoder.reference().ok()?;
                decoder.atom().ok().filter(|kind| kind == "process")?;
                decoder.discard().ok()?;
            }
            _ => return None,
        }
        let mut out = self.payload.get(..decoder.position())?.to_vec();
        encode::term(&mut out, &unknown_reason(&self.decode_term().err()?));
        Some(Message { payload: out.into() })
    }

    /// Deserializes the message.
    ///
    /// # Errors
    /// Fails if the message does not match the type.
    pub fn decode<'de, T: Deserialize<'de>>(&'de self) -> Result<T, beamline_term::serde::Error> {
        let mut decoder = Decoder::new(&self.payload);
        let value = beamline_term::serde::read(&mut decoder)?;
        decoder.finish()?;
        Ok(value)
    }

    /// Decodes the message if it is a DOWN message. A reason that cannot be decoded becomes `unknown`.
    pub fn as_down(&self) -> Option<Down> {
        self.is_tagged("DOWN", 5).then(|| self.read_down(|_| true))?
    }

    /// Decodes the message if it is this monitor's DOWN message, even with a custom tag.
    pub(crate) fn as_down_of(&self, monitor: &Reference) -> Option<Down> {
        self.read_down(|reference| reference == monitor)
    }

    fn read_down(&self, is_wanted: impl FnOnce(&Reference) -> bool) -> Option<Down> {
        let mut decoder = Decoder::new(&self.payload);
        if decoder.tuple_header() != Ok(5) {
            return None;
        }
        decoder.skip().ok()?;
        let reference = decoder.reference().ok().filter(is_wanted)?;
        decoder.skip().ok()?;
        let object = decoder.term().ok()?;
        Some(Down { reference, object, reason: decoder.term().unwrap_or_else(|error| unknown_reason(&error)) })
    }

    /// Decodes the message if it is an EXIT message. A reason that cannot be decoded becomes `unknown`.
    pub fn as_exit(&self) -> Option<Exit> {
        if !self.is_tagged("EXIT", 3) {
            return None;
        }
        match self.term().ok()?.as_tuple()? {
            [_, Term::Pid(from), reason] => Some(Exit { from: from.clone(), reason: reason.clone() }),
            _ => None,
        }
    }

    /// Returns whether the message is a tuple of `arity` elements that starts with the atom `tag`. The other elements
    /// are not decoded.
    pub fn is_tagged(&self, tag: &str, arity: usize) -> bool {
        let mut decoder = Decoder::new(&self.payload);
        decoder.tuple_header() == Ok(arity) && decoder.atom().is_ok_and(|atom| atom.as_str() == tag)
    }

    /// Returns the encoded term without its version byte, for incremental decoding with a [`Decoder`].
    pub fn encoded(&self) -> &Bytes {
        &self.payload
    }

    /// Returns the encoded size in bytes.
    pub fn len(&self) -> usize {
        self.payload.len()
    }

    /// Returns whether the message has no bytes, which is never true of a valid term.
    pub fn is_empty(&self) -> bool {
        self.payload.is_empty()
    }
}

pub(crate) fn encoded(term: &Term) -> Bytes {
    let mut out = Vec::new();
    encode::term(&mut out, term);
    out.into()
}

/// Encodes an atom as an exit reason.
pub(crate) fn reason(text: &'static str) -> Bytes {
    let mut out = Vec::with_capacity(text.len() + 2);
    encode::atom_str(&mut out, text);
    out.into()
}

/// Decodes an exit reason.
pub(crate) fn reason_term(reason: &Bytes) -> Term {
    Decoder::new(reason).term().unwrap_or_else(|error| unknown_reason(&error))
}

pub(super) fn is_atom(reason: &Bytes, text: &str) -> bool {
    Decoder::new(reason).atom().is_ok_and(|atom| atom.as_str() == text)
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use beamline_term::{BigInt, Creation, Origin, atom};

    use super::*;

    #[test]
    fn only_a_large_part_of_a_read_buffer_keeps_it() {
        let buffer = Bytes::from(vec![0; 256 << 10]);
        for size in [100, 16 << 10, (63 << 10) - 1, 65_000] {
            let _message = Message::from_peer(buffer.slice(..size));
            assert_eq!(buffer.is_unique(), size < 65_000, "{size}");
        }
    }

    #[test]
    fn deserializes_down_and_exit() {
        #[derive(serde::Deserialize, Debug, PartialEq)]
        #[serde(untagged)]
        enum Info {
            Down(Down),
            Exit(Exit),
            Tick(i64),
        }
        let origin = Origin::new(atom("a@h"), Creation::new(1));
        let pid = Pid::at(&origin, 1, 2);
        let reference = Reference::at(&origin, &[1, 2, 3]).unwrap();
        let reason: Term = (atom("shutdown"), 1).into();
        let message = |object: &Term, reason: &Term| {
            Message::from_term(
                &(atom("DOWN"), reference.clone(), atom("process"), object.clone(), reason.clone()).into(),
            )
        };
        for object in [Term::from(pid.clone()), (atom("name"), atom("a@h")).into()] {
            let down = Down::new(reference.clone(), object.clone(), reason.clone());
            assert_eq!(message(&object, &reason).decode::<Down>().unwrap(), down);
            let down = Down::new(reference.clone(), object.clone(), "noproc");
            assert_eq!(message(&object, &atom("noproc").into()).decode::<Info>().unwrap(), Info::Down(down));
        }
        let exit = Message::from_term(&(atom("EXIT"), pid.clone(), reason.clone()).into());
        assert_eq!(exit.decode::<Exit>().unwrap(), Exit::new(pid, reason));
        assert!(exit.decode::<Down>().is_err());
        assert_matches!(exit.decode::<Info>().unwrap(), Info::Exit(_));
        assert_eq!(Message::from_term(&1.into()).decode::<Info>().unwrap(), Info::Tick(1));
    }

    #[test]
    fn replaces_undecodable_exit_reason() {
        let origin = Origin::new(atom("a@h"), Creation::new(1));
        let pid = Pid::at(&origin, 1, 2);
        let reference = Reference::at(&origin, &[1, 2, 3]).unwrap();
        let long = encoded(&Term::from(BigInt::from(1) << (8 * (4 << 20))));
        assert!(Decoder::new(&long).term().is_err());
        for reason in [long, Bytes::from_static(&[119, 1, 255])] {
            let exit = Message::exit(&pid, &reason);
            assert_eq!(exit.as_exit(), Some(Exit::new(pid.clone(), "unknown")));
            for tag in [None, Some(atom("GONE").into())] {
                let object = (&Target::Pid(pid.clone()), pid.node());
                let down = Message::down(tag.as_ref(), &reference, object, &reason);
                assert_eq!(down.as_down_of(&reference), Some(Down::new(reference.clone(), pid.clone(), "unknown")));
                assert!(down.term().unwrap().as_tuple().unwrap()[4].is_atom("unknown"));
            }
            let other = [&[104, 2, 97, 1][..], &reason].concat();
            assert!(Message::new(other.into()).term().is_err(), "other messages are not changed");
        }
        assert!(Message::exit(&pid, &reason("normal")).without_reason().is_none());
    }

    #[test]
    fn small_message_does_not_retain_read_buffer() {
        let read = Bytes::from(vec![106; 100_000]);
        let small = Message::from_peer(read.slice(..20));
        assert_eq!(small.encoded(), &read[..20]);
        assert!(read.is_unique());
        let large = Message::from_peer(read.slice(..90_000));
        assert!(!read.is_unique(), "a message of {} bytes is not copied", large.len());
    }
}
