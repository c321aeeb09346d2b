//! The frames of ports and services: `<<size::32, kind::8, call::64, payload::binary-size(size)>>`.
//!
//! `call` is 0 if the frame belongs to no call. The payload is a term in the external format, unless its kind says
//! otherwise. `Beamline.Frame` is the Elixir side, and `crates/service/protocol.md` describes the exchange.
//!
//! A service uses these kinds:
//!
//! | kind | from | payload |
//! | --- | --- | --- |
//! | 2 `CALL`, 3 `STREAM` | client | `<<Milliseconds:32, Size:16, Trace:Size/binary, Term/binary>>`. The term is `{Function, Arguments}`, and 0 ms means no deadline. The trace is empty or an encoded carrier. A stream's last argument is `#{beamline_sink => Integer, lists => true}`. A call can have a [hint](split_hint) before its term. |
//! | 4 `DEMAND` | client | how much more the stream may send, as `{Items, Bytes}`. A stream's first demand is only the number of items, up to 255. |
//! | 5 `CANCEL` | client | ignored. A cancelled or expired call gets no reply, even if it runs on. |
//! | 7 `READY` | replica | `#{idempotent => [{Function, Arity}], hints => true}`, where a stream's arity includes its last argument. It is sent again if the functions change. An Elixir replica lists its functions' own arities, and repeats them under `idempotent_without_sink`, which takes precedence. |
//! | 9 `RETURN`, 11 `ITEM` | replica | the value |
//! | 10 `RAISE` | replica | `{Class, Reason, Stack}` |
//! | 12 `MESSAGE` | replica | `{Pid, Message}`, which the client delivers |
//! | 14 `PROBE` | both | ignored. The replica answers each probe. |
//! | 15 `REJECTED` | replica | `{draining \| not_understood \| overloaded, {Class, Reason, Stack}}`. The call did not run. One that exceeds the replica's limit is `not_understood`, with the reason `{too_large, Size, Limit}`. |
//! | 16 `PART` | both | the next bytes of this call's frames |
//! | 17 `RESOURCE` | replica | the id of a resource in the call's next reply or item. The client monitors the caller as its owner. |
//! | 18 `CLOSE` | client | the id of a resource. It gets a `RETURN` once the value is dropped. The end of a session closes all its resources. |
//! | 22 `ITEMS` | replica | a list of items, which can be packed like a reply. Only a stream's first frame can have an empty one. If the placeholder has `tables => true`, an Elixir replica can send maps with the same keys in the form of `Beamline.Table`. |
//! | 23 `END` | both | ignored. From a client, it follows the last item for a source. From a replica, it says that the method has waited too long for one. |
//!
//! A call with a source has [`SOURCE_SUFFIX`] after its function's name, which an Elixir replica does not understand. One argument is
//! `#{beamline_source => 0}`, and the time in its header is how long the method waits for each item. `DEMAND` then also goes to the client, and
//! `ITEM` and `ITEMS` to the replica. A demand for nothing shows that the method makes progress.
//!
//! A frame over 32 KiB travels in parts of about 64 KiB, and so do the later frames of its call until it has been sent. Up to
//! eight calls take turns, each for one frame, and up to 16 messages of small frames go before each part, or 256 KiB from Elixir.
//! Each end drops the frames of a cancelled call that it has not begun to send.

use std::time::Duration;

use beamline_node::{Kind, Raise};
use beamline_term::codec::{Decoder, Rope, encode, tag};
use beamline_term::{Atom, DecodeError, Term, atom};
use bytes::{Buf, BufMut, Bytes};

/// The size of the fields before the payload.
pub const HEADER_SIZE: usize = 13;
/// The largest request, result, item or message.
pub const MAX_TERM_SIZE: usize = 512 << 20;
/// A larger trace context is left out.
const MAX_TRACE_SIZE: usize = 16 << 10;
/// The byte that starts an encoded term.
pub(crate) const TERM_VERSION: &[u8] = &[tag::VERSION];

/// The byte that starts a hint. No term starts with it.
const HINT: u8 = 0;

// The missing numbers are the kinds that only ports have, in `port/frame.rs`.

/// `{Function, Arguments}`. For a service, the timeout and the trace context come first.
pub(crate) const CALL: u8 = 2;
/// Like [`CALL`], for a function that sends items.
pub(crate) const STREAM: u8 = 3;
/// The further items and bytes that a stream may send.
pub(crate) const DEMAND: u8 = 4;
/// The caller has given up.
pub(crate) const CANCEL: u8 = 5;
/// The port or replica takes calls. A replica sends `%{idempotent: [{Function, Arity}]}`.
pub(crate) const READY: u8 = 7;
/// A call's result.
pub(crate) const RETURN: u8 = 9;
/// `{Class, Reason, Stack}`.
pub(crate) const RAISE: u8 = 10;
/// An item of a stream.
pub(crate) const ITEM: u8 = 11;
/// `{Pid, Message}`, for the other end to deliver.
pub(crate) const MESSAGE: u8 = 12;
/// A sign of life. A replica answers it with the same frame.
pub(crate) const PROBE: u8 = 14;
/// `{Why, {Class, Reason, Stack}}`: a replica did not run the call.
pub(crate) const REJECTED: u8 = 15;
/// Not a term, but the next bytes of a call's large frames.
pub(crate) const PART: u8 = 16;
/// The id of a resource that the call is about to return.
pub(crate) const RESOURCE: u8 = 17;
/// The id of a resource to close. It is answered like a call.
pub(crate) const CLOSE: u8 = 18;
/// A list of a stream's items.
pub(crate) const ITEMS: u8 = 22;
/// A source has no more items, or its method has stopped waiting for them.
pub(crate) const END: u8 = 23;

/// What follows the function's name in a call with a source. No method's name has a space.
pub(crate) const SOURCE_SUFFIX: &str = " with a source";

/// Never sent. An inbox passes it on instead of a frame that it has [skipped](crate::channel::Oversized).
pub const OVERSIZED: u8 = 0;

/// A larger frame is sent in parts.
pub const MAX_SMALL_SIZE: usize = 32 << 10;
/// The size of a part. It is below the size from which a node sends a message in fragments.
pub(crate) const PART_SIZE: usize = 64 << 10;

/// A received frame.
#[derive(Debug, PartialEq)]
pub struct Frame {
    /// One of this module's constants.
    pub kind: u8,
    /// The call that the frame belongs to.
    pub call: u64,
    /// The contents.
    pub payload: Bytes,
}

impl Frame {
    /// Removes the first frame from `buffer`, if all of it is there.
    pub(crate) fn split(buffer: &mut Bytes) -> Option<Frame> {
        if !is_complete(buffer) {
            return None;
        }
        let mut header = &buffer[..HEADER_SIZE];
        let size = header.get_u32() as usize;
        let kind = header.get_u8();
        let call = header.get_u64();
        buffer.advance(HEADER_SIZE);
        Some(Frame { kind, call, payload: buffer.split_to(size) })
    }
}

/// Returns the size of the payload that `buffer` announces.
pub(crate) fn payload_size(mut buffer: &[u8]) -> Option<usize> {
    (buffer.len() >= HEADER_SIZE).then(|| buffer.get_u32() as usize)
}

/// Returns whether `buffer` starts with a whole frame.
pub(crate) fn is_complete(buffer: &[u8]) -> bool {
    payload_size(buffer).is_some_and(|size| buffer.len() - HEADER_SIZE >= size)
}

/// Appends the fields that precede a payload of this size.
pub(crate) fn append_header(out: &mut Vec<u8>, kind: u8, call: u64, size: usize) {
    let mut header = [kind; HEADER_SIZE];
    header[..4].copy_from_slice(&(size as u32).to_be_bytes());
    header[5..].copy_from_slice(&call.to_be_bytes());
    out.extend_from_slice(&header);
}

/// Fails with `system_limit` if a term is too large for a frame. `term` has no version byte.
pub(crate) fn check_size(term: &[u8]) -> Result<(), Raise> {
    if term.len() < MAX_TERM_SIZE { Ok(()) } else { Err(too_large()) }
}

/// Appends a frame. `term` has no version byte, and has passed `check_size`.
#[cfg_attr(not(all(feature = "port", unix)), allow(dead_code))]
pub(crate) fn append(out: &mut Vec<u8>, kind: u8, call: u64, term: &[u8]) {
    out.reserve(HEADER_SIZE + 1 + term.len());
    append_header(out, kind, call, 1 + term.len());
    out.put_slice(TERM_VERSION);
    out.put_slice(term);
}

/// Reads `{Function, Arguments}`. The arguments stay encoded.
pub fn read_request(mut term: Bytes) -> Result<(Atom, Bytes), DecodeError> {
    let mut decoder = Decoder::new(&term);
    if !decoder.skip_prefix(&[tag::VERSION, tag::SMALL_TUPLE, 2]) {
        decoder.version()?;
        decoder.tuple_header()?;
    }
    let function = decoder.atom()?;
    let position = decoder.position();
    term.advance(position);
    Ok((function, term))
}

/// Returns the function that a call names, and whether the call has a source.
#[inline]
pub(crate) fn split_source(name: Atom) -> (Atom, bool) {
    if !name.as_bytes().ends_with(SOURCE_SUFFIX.as_bytes()) {
        return (name, false);
    }
    let function = name.as_str().strip_suffix(SOURCE_SUFFIX).and_then(|function| Atom::new(function).ok());
    match function {
        Some(function) => (function, true),
        None => (name, false),
    }
}

/// Returns whether a term is the atom `name`, or a tuple that starts with it.
pub(crate) fn is_tagged(term: &[u8], name: &str) -> bool {
    starts_with_tag(term.get(1..).unwrap_or_default(), name)
}

/// Like [`is_tagged`], for a term without its version byte.
pub(crate) fn starts_with_tag(term: &[u8], name: &str) -> bool {
    let ([tag::SMALL_TUPLE, _, first @ ..] | first) = term;
    match first {
        [tag::SMALL_ATOM_UTF8, size, text @ ..] | [tag::ATOM, 0, size, text @ ..] => {
            text.get(..usize::from(*size)) == Some(name.as_bytes())
        }
        _ => false,
    }
}

/// Returns the kind and the term of a call's last frame.
#[inline]
pub(crate) fn reply(outcome: Result<Rope, Raise>) -> (u8, Rope) {
    let (kind, term) = match outcome {
        Ok(value) => (RETURN, value),
        Err(raise) => (RAISE, encoded(&exception(raise)).into()),
    };
    if term.len() < MAX_TERM_SIZE { (kind, term) } else { (RAISE, encoded(&exception(too_large())).into()) }
}

fn too_large() -> Raise {
    Raise::error(atom("system_limit"))
}

/// Returns `{Class, Reason, Stack}`.
pub(crate) fn exception(raise: Raise) -> Term {
    let class = match raise.kind {
        Kind::Error => "error",
        Kind::Throw => "throw",
        Kind::Exit => "exit",
    };
    let stack = raise.stack();
    (atom(class), raise.reason, stack).into()
}

pub(crate) fn encoded(term: &Term) -> Vec<u8> {
    let mut out = Vec::new();
    encode::term(&mut out, term);
    out
}

/// What precedes the request in a call to a service: `<<milliseconds::32, size::16, trace::binary-size(size)>>`.
#[derive(Debug, PartialEq)]
pub struct CallHeader {
    /// How much longer the caller waits. No limit is sent as zero.
    pub(crate) timeout: Option<Duration>,
    /// How soon the caller is cancelled, if that is before its timeout.
    pub(crate) hint: Option<Duration>,
    /// The trace context, without its version byte.
    pub trace: Option<Bytes>,
}

impl CallHeader {
    /// Passes on everything that precedes a call's arguments, in pieces that need no allocation.
    pub(crate) fn with_pieces<T>(&self, function: &str, push: impl FnOnce(&[&[u8]]) -> T) -> T {
        // Round up, so that the replica never gives up before the caller.
        let milliseconds = self.timeout.and_then(|timeout| u32::try_from(timeout.as_millis() + 1).ok());
        let [a, b, c, d] = milliseconds.unwrap_or(0).to_be_bytes();
        let hint = self.hint.and_then(|hint| u32::try_from(hint.as_millis() + 1).ok()).map(u32::to_be_bytes);
        let hint = hint.map(|[a, b, c, d]| [HINT, a, b, c, d]);
        let hint = hint.as_ref().map_or(&[][..], |hint| hint);
        let [high, low] = (function.len() as u16).to_be_bytes();
        let long = [tag::VERSION, tag::SMALL_TUPLE, 2, tag::ATOM_UTF8, high, low];
        let short = [tag::VERSION, tag::SMALL_TUPLE, 2, tag::SMALL_ATOM_UTF8, low];
        let start: &[u8] = if high == 0 { &short } else { &long };
        match self.trace.as_ref().filter(|trace| trace.len() < MAX_TRACE_SIZE) {
            Some(trace) => {
                let [high, low] = (1 + trace.len() as u16).to_be_bytes();
                push(&[&[a, b, c, d, high, low, tag::VERSION], trace, hint, start, function.as_bytes()])
            }
            None => push(&[&[a, b, c, d, 0, 0], hint, start, function.as_bytes()]),
        }
    }

    /// Removes the header from a payload.
    pub fn split(payload: &mut Bytes) -> Option<CallHeader> {
        let milliseconds = payload.try_get_u32().ok()?;
        let size = usize::from(payload.try_get_u16().ok()?);
        if size > payload.len() {
            return None;
        }
        let timeout = (milliseconds > 0).then(|| Duration::from_millis(milliseconds.into()));
        let trace = (size > 0).then(|| Bytes::copy_from_slice(&payload.split_to(size)[1..]));
        Some(CallHeader { timeout, hint: split_hint(payload), trace })
    }
}

/// Removes `<<0, milliseconds::32>>` from before a call's term, if it is there. After that time, nobody waits for the reply.
pub(crate) fn split_hint(payload: &mut Bytes) -> Option<Duration> {
    let [HINT, a, b, c, d, ..] = payload[..] else { return None };
    payload.advance(5);
    Some(Duration::from_millis(u32::from_be_bytes([a, b, c, d]).into()))
}

#[cfg(test)]
mod tests {
    use super::*;

    proptest::proptest! {
        #[test]
        fn splits_only_whole_frames(kind: u8, call: u64, term: Vec<u8>) {
            let mut out = Vec::new();
            append(&mut out, kind, call, &term);
            for end in 0..out.len() {
                assert_eq!(Frame::split(&mut Bytes::copy_from_slice(&out[..end])), None);
            }
            let payload = [TERM_VERSION, &term].concat().into();
            assert_eq!(Frame::split(&mut out.into()), Some(Frame { kind, call, payload }));
        }

        #[test]
        fn header_round_trips(milliseconds: Option<u16>, hint: Option<u16>, trace: Option<Vec<u8>>, length in 0..=255_usize) {
            let timeout = milliseconds.map(|milliseconds| Duration::from_millis(milliseconds.into()));
            let hint = hint.map(|milliseconds| Duration::from_millis(milliseconds.into()));
            let trace = trace.map(Bytes::from);
            let function = "é".repeat(length);
            let header = CallHeader { timeout, hint, trace: trace.clone() };
            let mut payload = Bytes::from(header.with_pieces(&function, |pieces| pieces.concat()));
            let timeout = timeout.map(|timeout| timeout + Duration::from_millis(1));
            let hint = hint.map(|hint| hint + Duration::from_millis(1));
            assert_eq!(CallHeader::split(&mut payload), Some(CallHeader { timeout, hint, trace }));
            assert_eq!(read_request(payload).unwrap(), (Atom::new(&function).unwrap(), Bytes::new()));
        }

        #[test]
        fn arbitrary_calls_do_not_panic(payload: Vec<u8>) {
            let mut payload = Bytes::from(payload);
            let _ = CallHeader::split(&mut payload);
            let _ = read_request(payload);
        }
    }

    #[test]
    fn endless_timeout_and_large_trace_are_left_out() {
        let header =
            CallHeader { timeout: Some(Duration::MAX), hint: None, trace: Some(vec![0; MAX_TRACE_SIZE].into()) };
        assert_eq!(header.with_pieces("f", |pieces| pieces[0].to_vec()), [0; 6]);
    }

    #[test]
    fn oversized_result_becomes_an_error() {
        let encode = |outcome| {
            let (kind, term) = reply(outcome);
            (kind, term.into_vec())
        };
        let expected = encode(Err(Raise::error(atom("system_limit"))));
        assert_eq!(encode(Ok(vec![0; MAX_TERM_SIZE].into())), expected);
    }
}
