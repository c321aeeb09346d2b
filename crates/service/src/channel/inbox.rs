//! Splits received batches into frames, and puts large frames together from their parts.

use bytes::{Bytes, BytesMut};

use super::{MAX_TRANSFERS, ProtocolError};
use crate::HashMap;
use crate::frame::{self, Frame, HEADER_SIZE, MAX_TERM_SIZE};

/// The room for the header of a call, in addition to its term.
const HEADER_ALLOWANCE: usize = 64 << 10;

/// The incomplete frames of one end of a channel, by call.
pub struct Inbox {
    transfers: HashMap<u64, BytesMut>,
    max_size: usize,
}

impl Inbox {
    /// Creates an inbox for terms up to the node's limit for a message.
    pub fn new(max_message: usize) -> Inbox {
        Inbox { transfers: HashMap::default(), max_size: max_message.min(MAX_TERM_SIZE) + HEADER_ALLOWANCE }
    }

    /// Passes on each frame that `batch` contains or completes.
    pub fn read(
        &mut self,
        mut batch: Bytes,
        mut handle: impl FnMut(Frame) -> Result<(), ProtocolError>,
    ) -> Result<(), ProtocolError> {
        while !batch.is_empty() {
            let frame = Frame::split(&mut batch).ok_or(ProtocolError("an incomplete frame"))?;
            if frame.kind == frame::PART {
                self.read_part(&frame, &mut handle)?;
            } else {
                handle(frame)?;
            }
        }
        Ok(())
    }

    /// Passes on each frame that a `PART` completes.
    pub fn read_part(
        &mut self,
        part: &Frame,
        handle: &mut impl FnMut(Frame) -> Result<(), ProtocolError>,
    ) -> Result<(), ProtocolError> {
        let mut buffer = self.transfers.remove(&part.call).unwrap_or_default();
        buffer.extend_from_slice(&part.payload);
        while let Some(size) = frame::payload_size(&buffer) {
            if size > self.max_size {
                return Err(ProtocolError("a term above the limit for a message"));
            }
            if !frame::is_complete(&buffer) {
                break;
            }
            if let Some(frame) = Frame::split(&mut buffer.split_to(HEADER_SIZE + size).freeze()) {
                handle(frame)?;
            }
        }
        if !buffer.is_empty() {
            self.transfers.insert(part.call, buffer);
        }
        if self.transfers.len() > MAX_TRANSFERS {
            return Err(ProtocolError("too many large terms at once"));
        }
        Ok(())
    }
}
