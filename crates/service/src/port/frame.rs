//! Reading frames from the pipe. The service crate defines their format and their kinds.
//!
//! # How a pipe differs from a service
//!
//! A call is only the term `{Module, Function, Arguments}`. The Mix package of 0.1.7 leaves out the child's own module. The
//! program first writes `\0beamline\0\x01`. Each end then names its [level](crate::level) under the key `level`, in `START` and
//! `READY`, and turns the other away if that is outdated. A pipe has these frames too:
//!
//! | kind | from | payload |
//! | --- | --- | --- |
//! | 19 `CALLBACK` | program | `{Module, Function, Arguments}`, under an id of the program's. The VM answers with `RETURN` or `RAISE`, unless it gets `CANCEL`. |
//! | 20 `TAKEN` | program | empty. It has read one `PART`. The VM stays at most three parts ahead, since nothing can overtake what is in a port's queue. |
//!
//! The payload of `STOP` is the number of milliseconds for which the program's node can drain, or `nil`.
//!
//! A callback from a method has `<<0, Call:64>>` after its version byte. A `LOG` frame has that call's id
//! in its header.
//!
//! A call can have its timeout before its term, in the form of a service's hint. The VM still cancels the call.
//!
//! `START` has `reports_stuck`. If that is `true`, the program confirms each `CANCEL` at once, and sends 21 `STUCK` when
//! abandoned calls starve the others. Otherwise it only confirms a blocking call that holds a scarce place once that has ended.

use std::io::{self, Read};

use beamline_term::codec::Decoder;
use beamline_term::{Atom, DecodeError};
use bytes::{Buf, Bytes};

pub(crate) use crate::frame::*;

/// What 0.1.7 sends and expects under the key `protocol`, in the place of a level. Earlier releases have less.
pub(crate) const PROTOCOL: u32 = 6;

/// Separates the frames from anything that the program printed earlier. The last byte is the version of the frames' header.
pub(crate) const GREETING: &[u8] = b"\0beamline\0\x01";

/// The settings of a port.
pub(crate) const START: u8 = 1;
/// The port must exit.
pub(crate) const STOP: u8 = 6;
/// Why a port cannot start.
pub(crate) const FAILED: u8 = 8;
/// A port's log event.
pub(crate) const LOG: u8 = 13;
/// `{Module, Function, Arguments}`: a port calls Elixir. The VM answers with [`RETURN`] or [`RAISE`].
pub(crate) const CALLBACK: u8 = 19;
/// A port has read one [`PART`].
pub(crate) const TAKEN: u8 = 20;
/// A port asks for its restart, because abandoned calls hold its threads.
pub(crate) const STUCK: u8 = 21;

/// Reads `{Function, Arguments}` or `{Module, Function, Arguments}`. The arguments stay encoded.
pub(crate) fn read_call(term: &Bytes) -> Result<(Option<Atom>, Atom, Bytes), DecodeError> {
    let mut decoder = Decoder::new(term);
    decoder.version()?;
    let module = if decoder.tuple_header()? == 3 { Some(decoder.atom()?) } else { None };
    Ok((module, decoder.atom()?, decoder.rest()))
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
    let mut payload = vec![0; size];
    input.read_exact(&mut payload)?;
    Ok(Frame { kind, call, payload: payload.into() })
}

#[cfg(test)]
mod tests {
    use super::*;

    proptest::proptest! {
        #[test]
        fn reads_only_whole_frames(kind: u8, call: u64, term: Vec<u8>) {
            let mut out = Vec::new();
            append(&mut out, kind, call, &term);
            let frame = read(&mut &out[..]).unwrap();
            assert_eq!((frame.kind, frame.call, &frame.payload[1..]), (kind, call, &term[..]));
            assert!((0..out.len()).all(|end| read(&mut &out[..end]).is_err()));
        }
    }

    #[test]
    fn rejects_oversized_frames() {
        assert!(read(&mut io::repeat(255)).is_err());
    }
}
