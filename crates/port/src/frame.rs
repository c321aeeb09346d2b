//! The frames on the pipes: `<<size::32, kind::8, call::64, term::binary-size(size)>>`. The term is in the external
//! format, and `call` is 0 if the frame belongs to no call. `Beamline.Frame` is the Elixir side.

use std::io::{self, Read};

use beamline_node::Raise;
use beamline_term::atom;
use beamline_term::codec::encode;
use bytes::{Buf, BufMut, Bytes};

/// Separates the frames from anything that the program printed earlier. The last byte is the protocol version.
pub(crate) const GREETING: &[u8] = b"\0beamline\0\x01";
const HEADER_SIZE: usize = 13;
const MAX_TERM_SIZE: usize = 512 << 20;

// From the VM.
pub(crate) const START: u8 = 1;
pub(crate) const CALL: u8 = 2;
pub(crate) const STREAM: u8 = 3;
pub(crate) const DEMAND: u8 = 4;
pub(crate) const CANCEL: u8 = 5;
pub(crate) const STOP: u8 = 6;

// To the VM. Every call ends with one `RETURN` or `RAISE`, even if it is cancelled.
pub(crate) const READY: u8 = 7;
pub(crate) const FAILED: u8 = 8;
pub(crate) const RETURN: u8 = 9;
pub(crate) const RAISE: u8 = 10;
pub(crate) const ITEM: u8 = 11;
pub(crate) const MESSAGE: u8 = 12;
pub(crate) const LOG: u8 = 13;
pub(crate) const PROBE: u8 = 14;

/// A frame from the VM.
pub(crate) struct Frame {
    pub(crate) kind: u8,
    pub(crate) call: u64,
    pub(crate) term: Bytes,
}

pub(crate) fn read(input: &mut impl Read) -> io::Result<Frame> {
    let mut header = [0; HEADER_SIZE];
    input.read_exact(&mut header)?;
    let mut header = header.as_slice();
    let size = header.get_u32() as usize;
    let kind = header.get_u8();
    let call = header.get_u64();
    if size > MAX_TERM_SIZE {
        return Err(io::Error::other("cannot read a request: it exceeds 512 MiB"));
    }
    let mut term = vec![0; size];
    input.read_exact(&mut term)?;
    Ok(Frame { kind, call, term: term.into() })
}

/// Returns whether `buffer` starts with a whole frame.
pub(crate) fn is_complete(mut buffer: &[u8]) -> bool {
    buffer.len().checked_sub(HEADER_SIZE).is_some_and(|available| available >= buffer.get_u32() as usize)
}

/// Appends a frame. `term` has no version byte.
pub(crate) fn append(out: &mut Vec<u8>, kind: u8, call: u64, term: &[u8]) -> Result<(), Raise> {
    let size = term.len() + 1;
    if size > MAX_TERM_SIZE {
        return Err(Raise::error(atom("system_limit")));
    }
    out.reserve(HEADER_SIZE + size);
    out.put_u32(size as u32);
    out.put_u8(kind);
    out.put_u64(call);
    encode::version(out);
    out.put_slice(term);
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    proptest::proptest! {
        #[test]
        fn reads_only_whole_frames(kind: u8, call: u64, term: Vec<u8>) {
            let mut out = Vec::new();
            append(&mut out, kind, call, &term).unwrap();
            let frame = read(&mut &out[..]).unwrap();
            assert_eq!((frame.kind, frame.call, &frame.term[1..]), (kind, call, &term[..]));
            assert!(is_complete(&out));
            assert!((0..out.len()).all(|end| !is_complete(&out[..end]) && read(&mut &out[..end]).is_err()));
        }
    }

    #[test]
    fn rejects_oversized_frames() {
        assert!(read(&mut io::repeat(255)).is_err());
        assert!(append(&mut Vec::new(), RETURN, 1, &vec![0; MAX_TERM_SIZE]).is_err());
    }
}
