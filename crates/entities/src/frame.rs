//! The frames between a router and a host. They travel over the channels of the service crate.
//!
//! A channel keeps the order of the frames that have the same *lane*, which is the shard for all frames about one.
//! `crates/entities/wire-format.md` describes the exchange.
//!
//! Only the announcement has a version byte. It is sent first, and after every change. A cast's reply is empty.
//!
//! Callers ignore unknown kinds and map keys. A host ignores an unknown header below 128, and rejects a higher one or
//! an unknown mode.

use std::sync::Arc;
use std::time::Duration;

use beamline_service::internal::{Outbox, ProtocolError, Role};
use bytes::{Buf, BufMut, Bytes};

use crate::protocol::{Shard, Token};

/// The longest id of an entity, in bytes.
pub(crate) const MAX_ID_SIZE: usize = 1024;
/// A larger trace context is left out.
const MAX_TRACE_SIZE: usize = 16 << 10;

/// The lane of announcements.
pub(crate) const ANNOUNCEMENT_LANE: u64 = u64::MAX;
/// The lane of probes, which nothing may delay.
pub(crate) const PROBE_LANE: u64 = u64::MAX - 1;
/// The lane of samples. It fits the type of a shard, but no shard has that number.
pub(crate) const SAMPLE_LANE: Shard = Shard::MAX;

/// The longest text in a failure, in bytes. An exit reason can hold an entity's whole state.
const MAX_TEXT_SIZE: usize = 2000;

/// The longest cycle of calls that is found.
pub(crate) const MAX_PATH_LENGTH: usize = 64;

/// The key of the header with the milliseconds within which a request must start, as 32 bits.
const DEADLINE: u8 = 1;
/// The key of the header that makes a call a long poll. It has no value.
const LONG_POLL: u8 = 2;
/// The key of the header with the milliseconds after which nobody waits for the reply, as 32 bits.
const HINT: u8 = 3;
/// The headers from this key on change a request's meaning, so a host that does not know one must reject the request.
const FIRST_MANDATORY_HEADER: u8 = 128;

pub(crate) const TRUNCATED: ProtocolError = ProtocolError("a truncated frame");

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    /// A host's announcement, as a term.
    Announce = 1,
    /// The mode of a `Request` that gets its entity's reply. No frame has this kind.
    Call = 2,
    /// Like `Call`. The host replies once it has queued the request.
    Cast = 3,
    /// A [`RequestHead`] and a position in an offered shard's states. The reply is the next part, as in `parts.rs`.
    Fetch = 4,
    /// A request's number as 64 bits, and its reply.
    Return = 5,
    // Earlier releases have used the code 6.
    /// No payload. The host answers with the same frame, after all its rejections in that lane.
    Flush = 7,
    /// No payload. The host answers with the same frame.
    Probe = 8,
    /// A [`RequestHead`], [`Headers`] and a [`Body`].
    Request = 9,
    /// A [`FailureFrame`].
    Failure = 10,
    /// The kind of a frame that the host does not know, and the first 8 bytes of its payload.
    Unknown = 11,
    /// A request's number as 64 bits, its entity's id, and a [`Wait`].
    Wait = 12,
    /// A request's number as 64 bits, and its entity's id. The request's hint no longer applies.
    Detach = 13,
    /// Like `Fetch`, for a sample of the host's states, which the first position takes. Its token means nothing.
    Sample = 14,
}

impl Kind {
    pub(crate) fn from_code(code: u8) -> Option<Kind> {
        use Kind::*;
        let kinds =
            [Announce, Call, Cast, Fetch, Return, Flush, Probe, Request, Failure, Unknown, Wait, Detach, Sample];
        kinds.into_iter().find(|kind| *kind as u8 == code)
    }

    /// Tells an outbox which frames it can drop when their caller has given up.
    pub(crate) fn role(code: u8, _lane: u64, mut head: &[u8]) -> Option<Role> {
        let number = head.try_get_u64().ok()?;
        match Kind::from_code(code)? {
            Kind::Request | Kind::Return => Some(Role::Carries(number)),
            Kind::Wait | Kind::Detach => Some(Role::RefersTo(number)),
            _ => None,
        }
    }

    /// Queues a frame of this kind.
    pub(crate) fn send(self, outbox: &Outbox, lane: u64, head: &[u8], body: &[u8]) {
        outbox.push_slice(self as u8, lane, head, body);
    }
}

/// Why a host has no reply to a request. Only `Exited` means that the request may have run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum FailureCode {
    /// The host does not run the shard under this token, and never will again.
    Moved = 1,
    Overloaded = 2,
    NotUnderstood = 3,
    StartFailed = 4,
    Exited = 5,
    Expired = 6,
    Cycle = 7,
    TooLarge = 8,
}

/// `<<number::64, code::8, may_have_run::8, size::16, text::binary-size(size), details::binary>>`.
/// The details can start with `<<size::16, cause::binary-size(size)>>`.
#[derive(Debug, PartialEq)]
pub(crate) struct FailureFrame {
    pub(crate) number: u64,
    pub(crate) code: FailureCode,
    pub(crate) text: String,
    /// The kind of the inner call's failure that the method has passed on, or nothing.
    pub(crate) cause: String,
}

impl FailureFrame {
    pub(crate) fn encode(number: u64, code: FailureCode, text: &str, cause: &str) -> Vec<u8> {
        let text = &text.as_bytes()[..text.floor_char_boundary(MAX_TEXT_SIZE)];
        let mut out = number.to_be_bytes().to_vec();
        out.put_u8(code as u8);
        out.put_u8((code == FailureCode::Exited).into());
        put_short(&mut out, text);
        if !cause.is_empty() {
            put_short(&mut out, cause.as_bytes());
        }
        out
    }

    /// A code from a later release becomes the closest one that agrees on whether the request may have run.
    pub(crate) fn read(mut payload: &[u8]) -> Result<FailureFrame, ProtocolError> {
        use FailureCode::*;
        let number = split_number(&mut payload)?;
        let code = split_byte(&mut payload)?;
        let fallback = if split_byte(&mut payload)? == 0 { NotUnderstood } else { Exited };
        let text = String::from_utf8_lossy(split_short(&mut payload)?).into_owned();
        let cause = String::from_utf8_lossy(split_short(&mut payload).unwrap_or_default()).into_owned();
        let known = [Moved, Overloaded, NotUnderstood, StartFailed, Exited, Expired, Cycle, TooLarge];
        let code = known.into_iter().find(|known| *known as u8 == code).unwrap_or(fallback);
        Ok(FailureFrame { number, code, text, cause })
    }
}

/// `<<mode::8, count::8>>`, and that many `<<key::8, size::16, value::binary-size(size)>>`. The mode is the kind `Call` or
/// `Cast`. Other modes are left for streams.
#[derive(Debug, Default, PartialEq)]
pub(crate) struct Headers {
    pub(crate) is_cast: bool,
    pub(crate) start_within: Option<Duration>,
    /// How long anybody waits for the reply. It only tells an overloaded queue what to reject.
    pub(crate) hint: Option<Duration>,
    /// Whether the entity may keep the reply for most of that time, until it has news.
    pub(crate) is_long_poll: bool,
    /// Whether the mode or a mandatory header is from a later release.
    pub(crate) is_unsupported: bool,
}

impl Headers {
    /// Encodes everything before the body. The largest deadline stands for none.
    pub(crate) fn encode(head: &RequestHead, mode: Kind, start_within: Duration) -> [u8; 25] {
        let mut out = [0; 25];
        out[..16].copy_from_slice(&head.encode());
        out[16..21].copy_from_slice(&[mode as u8, 1, DEADLINE, 0, 4]);
        out[21..].copy_from_slice(&encode_time(start_within));
        out
    }

    pub(crate) fn encode_with_hint(head: &RequestHead, start_within: Duration, hint: Duration) -> [u8; 32] {
        let mut out = [0; 32];
        out[..25].copy_from_slice(&Headers::encode(head, Kind::Call, start_within));
        out[17] += 1;
        out[25..28].copy_from_slice(&[HINT, 0, 4]);
        out[28..].copy_from_slice(&encode_time(hint));
        out
    }

    pub(crate) fn encode_long_poll(head: &RequestHead, start_within: Duration) -> Vec<u8> {
        let mut out = Headers::encode(head, Kind::Call, start_within).to_vec();
        out[17] += 1;
        out.put_slice(&[LONG_POLL, 0, 0]);
        out
    }

    pub(crate) fn split(payload: &mut Bytes) -> Result<Headers, ProtocolError> {
        let mut rest = &payload[..];
        let mode = split_byte(&mut rest)?;
        let is_cast = mode == Kind::Cast as u8;
        let mut headers =
            Headers { is_cast, is_unsupported: !is_cast && mode != Kind::Call as u8, ..Headers::default() };
        for _ in 0..split_byte(&mut rest)? {
            let key = split_byte(&mut rest)?;
            let value = split_short(&mut rest)?;
            match key {
                DEADLINE => headers.start_within = read_time(value)?,
                HINT => headers.hint = read_time(value)?,
                LONG_POLL => headers.is_long_poll = true,
                FIRST_MANDATORY_HEADER.. => headers.is_unsupported = true,
                _ => {}
            }
        }
        payload.advance(payload.len() - rest.len());
        Ok(headers)
    }
}

/// Rounds up to milliseconds, so that the host never gives up before the caller.
fn encode_time(time: Duration) -> [u8; 4] {
    u32::try_from(time.as_millis() + 1).unwrap_or(u32::MAX).to_be_bytes()
}

fn read_time(mut value: &[u8]) -> Result<Option<Duration>, ProtocolError> {
    let milliseconds = value.try_get_u32().map_err(|_| TRUNCATED)?;
    Ok((milliseconds < u32::MAX).then(|| Duration::from_millis(milliseconds.into())))
}

/// Encodes the number of a request, and the id in its `body`.
pub(crate) fn encode_reference(number: u64, mut body: &[u8]) -> Vec<u8> {
    let mut out = number.to_be_bytes().to_vec();
    put_short(&mut out, split_short(&mut body).unwrap_or_default());
    out
}

pub(crate) fn split_reference<'a>(payload: &mut &'a [u8]) -> Result<(u64, &'a str), ProtocolError> {
    Ok((split_number(payload)?, split_id(payload)?))
}

/// Says that entities wait for a request: `<<mark::64, depth::8, count::8>>`, and that many names with 16-bit sizes.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Wait {
    /// A random number for the request of the path's first entity. If it gets back to that request, there is a cycle.
    pub(crate) mark: u64,
    /// How many calls lie between a stopping shard and the request, or 0 if no such shard waits for it.
    pub(crate) depth: u8,
    /// Each entity waits for the next, and the last for the request.
    pub(crate) path: Vec<Arc<str>>,
}

impl Wait {
    /// `body` is that of the request.
    pub(crate) fn encode(&self, number: u64, body: &[u8]) -> Vec<u8> {
        let mut out = encode_reference(number, body);
        out.put_u64(self.mark);
        out.put_slice(&[self.depth, self.path.len() as u8]);
        for name in &self.path {
            put_short(&mut out, name.as_bytes());
        }
        out
    }

    /// Also returns the request's number and its entity's id.
    pub(crate) fn read(mut payload: &[u8]) -> Result<(u64, &str, Wait), ProtocolError> {
        let (number, id) = split_reference(&mut payload)?;
        let mut wait = Wait { mark: split_number(&mut payload)?, depth: split_byte(&mut payload)?, path: Vec::new() };
        for _ in 0..split_byte(&mut payload)? {
            wait.path.push(split_id(&mut payload)?.into());
        }
        Ok((number, id, wait))
    }
}

/// The start of a request: `<<number::64, token::64>>`.
#[derive(Debug, PartialEq)]
pub(crate) struct RequestHead {
    pub(crate) number: u64,
    /// The token under which the router expects the shard to run.
    pub(crate) token: Token,
}

impl RequestHead {
    pub(crate) fn encode(&self) -> [u8; 16] {
        ((u128::from(self.number) << 64) | u128::from(self.token.get())).to_be_bytes()
    }

    pub(crate) fn split(payload: &mut Bytes) -> Result<RequestHead, ProtocolError> {
        let number = split_number(payload)?;
        let token = Token::new(split_number(payload)?).ok_or(ProtocolError("a request without a token"))?;
        Ok(RequestHead { number, token })
    }
}

/// The rest of a call or cast: `<<size::16, id::binary-size(size), size::16, trace::binary-size(size), term::binary>>`.
#[derive(Debug, PartialEq)]
pub(crate) struct Body<'a> {
    pub(crate) id: &'a str,
    pub(crate) trace: Option<Bytes>,
    /// The request, without a version byte.
    pub(crate) term: Bytes,
}

impl Body<'_> {
    /// Returns a buffer to which the caller appends the term. `id` is within [`MAX_ID_SIZE`].
    pub(crate) fn start(id: &str, trace: Option<&[u8]>) -> Vec<u8> {
        let trace = trace.filter(|trace| trace.len() <= MAX_TRACE_SIZE).unwrap_or_default();
        let mut out = Vec::with_capacity(64 + id.len() + trace.len());
        put_short(&mut out, id.as_bytes());
        put_short(&mut out, trace);
        out
    }

    pub(crate) fn read(payload: &Bytes) -> Result<Body<'_>, ProtocolError> {
        let mut rest = &payload[..];
        let id = split_id(&mut rest)?;
        let trace = split_short(&mut rest)?;
        Ok(Body { id, trace: (!trace.is_empty()).then(|| payload.slice_ref(trace)), term: payload.slice_ref(rest) })
    }
}

pub(crate) fn split_number(payload: &mut impl Buf) -> Result<u64, ProtocolError> {
    payload.try_get_u64().map_err(|_| TRUNCATED)
}

fn split_byte(bytes: &mut &[u8]) -> Result<u8, ProtocolError> {
    bytes.try_get_u8().map_err(|_| TRUNCATED)
}

pub(crate) fn put_short(out: &mut Vec<u8>, bytes: &[u8]) {
    out.put_u16(bytes.len() as u16);
    out.put_slice(bytes);
}

fn split_short<'a>(bytes: &mut &'a [u8]) -> Result<&'a [u8], ProtocolError> {
    let size = bytes.try_get_u16().map_err(|_| TRUNCATED)?;
    bytes.split_off(..usize::from(size)).ok_or(TRUNCATED)
}

pub(crate) fn split_id<'a>(bytes: &mut &'a [u8]) -> Result<&'a str, ProtocolError> {
    let id = str::from_utf8(split_short(bytes)?).ok().filter(|id| id.len() <= MAX_ID_SIZE);
    id.ok_or(ProtocolError("an invalid id"))
}

#[cfg(test)]
mod tests {
    use super::*;

    proptest::proptest! {
        #[test]
        fn request_round_trips(number: u64, token: u64, id: String, trace: Vec<u8>, term: Vec<u8>) {
            let head = RequestHead { number, token: Token::new(token | 1).unwrap() };
            let mut payload = Bytes::from([&head.encode()[..], &Body::start(&id, Some(&trace)), &term].concat());
            assert_eq!(RequestHead::split(&mut payload), Ok(head));
            let trace = (!trace.is_empty()).then(|| trace.into());
            assert_eq!(Body::read(&payload), Ok(Body { id: &id, trace, term: term.into() }));
        }

        #[test]
        fn arbitrary_payloads_do_not_panic(payload in proptest::collection::vec(0..4_u8, 0..40)) {
            let mut payload = Bytes::from(payload);
            let _ = Body::read(&payload);
            let _ = Wait::read(&payload);
            let _ = FailureFrame::read(&payload);
            let _ = Headers::split(&mut payload);
            let _ = RequestHead::split(&mut payload);
        }

        #[test]
        fn wait_round_trips(number: u64, id: String, mark: u64, depth: u8, path: Vec<String>) {
            let wait = Wait { mark, depth, path: path.into_iter().map(Arc::from).collect() };
            let encoded = wait.encode(number, &Body::start(&id, None));
            assert_eq!(Wait::read(&encoded), Ok((number, id.as_str(), wait)));
        }

        #[test]
        fn failure_round_trips(number: u64, text: String, cause: String) {
            let encoded = FailureFrame::encode(number, FailureCode::Moved, &text, &cause);
            let expected = FailureFrame { number, code: FailureCode::Moved, text, cause };
            assert_eq!(FailureFrame::read(&encoded), Ok(expected));
        }
    }

    #[test]
    fn unknown_failure_still_says_whether_the_request_ran() {
        for (may_have_run, expected) in [(0, FailureCode::NotUnderstood), (1, FailureCode::Exited)] {
            let payload = [&[0; 8][..], &[99, may_have_run, 0, 2], b"no", b"details"].concat();
            let failure = FailureFrame::read(&payload).unwrap();
            assert_eq!((failure.code, failure.text.as_str()), (expected, "no"));
        }
    }
}
