//! The frames of `protocol.md`, as another implementation would write them.

pub(crate) use beamline_service::internal::frame::Frame;

pub(crate) const CALL: u8 = 2;
pub(crate) const STREAM: u8 = 3;
pub(crate) const DEMAND: u8 = 4;
pub(crate) const READY: u8 = 7;
pub(crate) const RETURN: u8 = 9;
pub(crate) const RAISE: u8 = 10;
pub(crate) const PROBE: u8 = 14;
pub(crate) const REJECTED: u8 = 15;
pub(crate) const ITEMS: u8 = 22;

/// Appends the fields that precede a payload of this size.
pub(crate) fn append_header(out: &mut Vec<u8>, kind: u8, call: u64, size: usize) {
    out.extend((size as u32).to_be_bytes());
    out.push(kind);
    out.extend(call.to_be_bytes());
}

/// Appends a frame. `term` has no version byte.
pub(crate) fn append(out: &mut Vec<u8>, kind: u8, call: u64, term: &[u8]) {
    append_header(out, kind, call, 1 + term.len());
    out.push(131);
    out.extend(term);
}
