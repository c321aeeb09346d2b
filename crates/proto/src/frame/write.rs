//! Encodes unfragmented messages, one per frame.

use beamline_term::Pid;

use super::{Form, FrameError};
use crate::control::{Control, Execute, PayloadPosition, Signal};
use crate::flags::Flags;

/// Appends one message. If the signal has a payload, `payload` is called to write it as a term without a version byte.
///
/// # Errors
/// Fails without appending anything if the message is too large for a frame.
pub fn write(
    out: &mut Vec<u8>,
    flags: Flags,
    signal: &impl Signal,
    payload: impl FnOnce(&mut Vec<u8>),
) -> Result<(), FrameError> {
    let start = out.len();
    if begin_frame(out, flags, |out| signal.encode(out, flags)) != PayloadPosition::Nowhere {
        payload(out);
    }
    finish_frame(out, start, 0)
}

/// Appends the reply to a call whose function has returned.
///
/// The reply consists of two messages: `process` was spawned, and it exited with the reason that `reason` writes.
///
/// # Errors
/// Fails without appending anything if the second message is too large for a frame.
pub fn write_reply(
    out: &mut Vec<u8>,
    flags: Flags,
    request: &Execute,
    process: &Pid,
    reason: impl FnOnce(&mut Vec<u8>),
) -> Result<(), FrameError> {
    let start = out.len();
    begin_frame(out, flags, |out| {
        request.encode_spawn_reply(out, process);
        PayloadPosition::Nowhere
    });
    finish_frame(out, start, 0)?;
    let second = out.len();
    begin_frame(out, flags, |out| request.encode_exit(out, flags, process));
    reason(out);
    finish_frame(out, second, 0).inspect_err(|_| out.truncate(start))
}

/// Appends a message up to its payload. The caller must send exactly `length` payload bytes after it.
///
/// # Errors
/// Fails without appending anything if the message is too large for a frame.
pub fn write_head(out: &mut Vec<u8>, flags: Flags, control: &Control, length: usize) -> Result<(), FrameError> {
    let start = out.len();
    begin_frame(out, flags, |out| control.encode(out, flags));
    finish_frame(out, start, length)
}

fn begin_frame(
    out: &mut Vec<u8>,
    flags: Flags,
    signal: impl FnOnce(&mut Vec<u8>) -> PayloadPosition,
) -> PayloadPosition {
    out.extend_from_slice(&[0; 4]);
    let form = Form::of(flags);
    match form {
        Form::Header => out.extend_from_slice(&[131, 68, 0]),
        Form::PassThrough => out.extend_from_slice(&[112, 131]),
    }
    let place = signal(out);
    if form == Form::PassThrough && place == PayloadPosition::Behind {
        out.push(131);
    }
    place
}

/// Fills in the length of the frame at `start`, counting `trailing` bytes that are sent separately.
fn finish_frame(out: &mut Vec<u8>, start: usize, trailing: usize) -> Result<(), FrameError> {
    let size = out.len() - start - 4 + trailing;
    match u32::try_from(size) {
        Ok(length) => {
            out[start..start + 4].copy_from_slice(&length.to_be_bytes());
            Ok(())
        }
        Err(_) => {
            out.truncate(start);
            Err(FrameError::TooLarge { size, limit: u32::MAX as usize })
        }
    }
}
