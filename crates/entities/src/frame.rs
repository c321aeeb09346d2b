//! The frames between a router and a host. They travel over the channels of the service crate.
//!
//! A channel keeps the order of the frames that have the same *lane*, which is the shard for all frames about one.
//! `docs/internals/entity-protocol.md` describes the exchange.

use std::sync::Arc;

use beamline_service::internal::ProtocolError;
use bytes::{Buf, BufMut, Bytes};

use crate::protocol::Token;

/// The longest id of an entity, in bytes.
pub(crate) const MAX_ID_SIZE: usize = 1024;
/// A larger trace context is left out.
const MAX_TRACE_SIZE: usize = 16 << 10;

/// The lane of announcements.
pub(crate) const ANNOUNCEMENT_LANE: u64 = u64::MAX;
/// The lane of probes, which nothing may delay.
pub(crate) const PROBE_LANE: u64 = u64::MAX - 1;

/// A host's announcement, as a term.
pub(crate) const ANNOUNCE: u8 = 1;
/// A [`RequestHead`] and a [`Body`].
pub(crate) const CALL: u8 = 2;
/// Like [`CALL`]. The host replies once it has queued the request.
pub(crate) const CAST: u8 = 3;
/// A [`RequestHead`] and the number of states that the successor has, as 64 bits. The reply is a page of the next ones.
pub(crate) const FETCH: u8 = 4;
/// A request's number as 64 bits, and its reply.
pub(crate) const RETURN: u8 = 5;
/// A request's number as 64 bits, a [`Refusal`] as 8 bits, and a text.
pub(crate) const FAIL: u8 = 6;
/// No payload. The host answers with the same frame, after all its refusals in that lane.
pub(crate) const FLUSH: u8 = 7;
/// No payload. The host answers with the same frame.
pub(crate) const PROBE: u8 = 8;

const TRUNCATED: ProtocolError = ProtocolError("a truncated frame");

/// Why a host has no reply to a request. Only `Exited` means that the request may have run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Refusal {
    /// The host does not run the shard under this token, and never will again.
    Moved = 1,
    Overloaded = 2,
    NotUnderstood = 3,
    StartFailed = 4,
    Exited = 5,
}

impl Refusal {
    pub(crate) fn from_code(code: u8) -> Refusal {
        let did_not_run = [Refusal::Moved, Refusal::Overloaded, Refusal::NotUnderstood, Refusal::StartFailed];
        did_not_run.into_iter().find(|refusal| *refusal as u8 == code).unwrap_or(Refusal::Exited)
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
        ((u128::from(self.number) << 64) | u128::from(self.token)).to_be_bytes()
    }

    pub(crate) fn split(payload: &mut Bytes) -> Result<RequestHead, ProtocolError> {
        Ok(RequestHead { number: split_number(payload)?, token: split_number(payload)? })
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

/// Adds an entity's state to a page: `<<size::16, id::binary-size(size), size::32, term::binary-size(size)>>`.
pub(crate) fn append_state(page: &mut Vec<u8>, id: &str, state: &[u8]) {
    put_short(page, id.as_bytes());
    page.put_u32(state.len() as u32);
    page.put_slice(state);
}

/// Returns the ids and states in a page. Each state is a copy, so that it does not keep the whole page in memory.
pub(crate) fn read_page(mut page: &[u8]) -> Result<Vec<(Arc<str>, Bytes)>, ProtocolError> {
    let mut states = Vec::new();
    while !page.is_empty() {
        let id = split_id(&mut page)?;
        let size = page.try_get_u32().map_err(|_| TRUNCATED)?;
        let state = page.split_off(..size as usize).ok_or(TRUNCATED)?;
        states.push((id.into(), Bytes::copy_from_slice(state)));
    }
    Ok(states)
}

pub(crate) fn split_number(payload: &mut Bytes) -> Result<u64, ProtocolError> {
    payload.try_get_u64().map_err(|_| TRUNCATED)
}

fn put_short(out: &mut Vec<u8>, bytes: &[u8]) {
    out.put_u16(bytes.len() as u16);
    out.put_slice(bytes);
}

fn split_short<'a>(bytes: &mut &'a [u8]) -> Result<&'a [u8], ProtocolError> {
    let size = bytes.try_get_u16().map_err(|_| TRUNCATED)?;
    bytes.split_off(..usize::from(size)).ok_or(TRUNCATED)
}

fn split_id<'a>(bytes: &mut &'a [u8]) -> Result<&'a str, ProtocolError> {
    let id = str::from_utf8(split_short(bytes)?).ok().filter(|id| id.len() <= MAX_ID_SIZE);
    id.ok_or(ProtocolError("an invalid id"))
}

#[cfg(test)]
mod tests {
    use super::*;

    proptest::proptest! {
        #[test]
        fn request_round_trips(number: u64, token: u64, id: String, trace: Vec<u8>, term: Vec<u8>) {
            let head = RequestHead { number, token };
            let mut payload = Bytes::from([&head.encode()[..], &Body::start(&id, Some(&trace)), &term].concat());
            assert_eq!(RequestHead::split(&mut payload), Ok(head));
            let trace = (!trace.is_empty()).then(|| trace.into());
            assert_eq!(Body::read(&payload), Ok(Body { id: &id, trace, term: term.into() }));
        }

        #[test]
        fn page_round_trips(states: Vec<(String, Vec<u8>)>) {
            let mut page = Vec::new();
            for (id, state) in &states {
                append_state(&mut page, id, state);
            }
            let expected: Vec<(Arc<str>, Bytes)> = states.into_iter().map(|(id, state)| (id.into(), state.into())).collect();
            assert_eq!(read_page(&page), Ok(expected));
        }

        #[test]
        fn arbitrary_payloads_do_not_panic(payload in proptest::collection::vec(0..4_u8, 0..40)) {
            let mut payload = Bytes::from(payload);
            let _ = read_page(&payload);
            let _ = Body::read(&payload);
            let _ = RequestHead::split(&mut payload);
        }
    }
}
