//! A call's large frame, and the frames of that call that came after it. They are sent in parts.

use std::collections::VecDeque;

use bytes::Bytes;

use crate::frame::{self, HEADER_SIZE, PART_SIZE};

pub(super) struct Transfer {
    pub(super) call: u64,
    /// The number of batches that the outbox must have sent first, since they can hold earlier frames of the call.
    pub(super) after_batches: u64,
    /// The rest of the frame that the other end has begun to receive.
    started: VecDeque<Bytes>,
    /// The head and the body of each later frame.
    pub(super) waiting: VecDeque<[Bytes; 2]>,
}

impl Transfer {
    pub(super) fn new(call: u64, after_batches: u64) -> Transfer {
        Transfer { call, after_batches, started: VecDeque::new(), waiting: VecDeque::new() }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.started.is_empty() && self.waiting.is_empty()
    }

    pub(super) fn take_part(&mut self) -> Vec<u8> {
        let mut size: usize = self.started.iter().map(Bytes::len).sum();
        while size < PART_SIZE
            && let Some([head, body]) = self.waiting.pop_front()
        {
            size += head.len() + body.len();
            self.started.extend([head, body]);
        }
        let size = size.min(PART_SIZE);
        let mut part = Vec::with_capacity(HEADER_SIZE + size);
        frame::append_header(&mut part, frame::PART, self.call, size);
        while let Some(mut piece) = self.started.pop_front() {
            let room = HEADER_SIZE + size - part.len();
            part.extend_from_slice(&piece.split_to(room.min(piece.len())));
            if !piece.is_empty() {
                self.started.push_front(piece);
                break;
            }
        }
        part
    }
}
