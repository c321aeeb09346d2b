//! The data that has left the queue and is being written to the socket.

use std::collections::VecDeque;
use std::io::IoSlice;

use beamline_proto::frame;
use bytes::Bytes;

use super::{CHUNK_SIZE, Cost, MAX_SPARE_BUFFERS};

#[derive(Debug)]
pub(super) enum Data {
    Owned(Vec<u8>),
    Shared(Bytes),
}

/// A contiguous run of bytes to write.
#[derive(Debug)]
pub(super) struct Chunk {
    pub(super) data: Data,
    pub(super) cost: Cost,
}

impl Chunk {
    pub(super) fn bytes(&self) -> &[u8] {
        match &self.data {
            Data::Owned(bytes) => bytes,
            Data::Shared(bytes) => bytes,
        }
    }
}

/// The data that is currently being written.
#[derive(Debug, Default)]
pub(in crate::connection) struct Batch {
    pub(super) chunks: VecDeque<Chunk>,
    /// The number of bytes already written from the first chunk.
    written: usize,
    pub(super) emptied: Vec<Vec<u8>>,
    /// The counts that have not been recorded in the metrics yet.
    pub(crate) counts: BatchCounts,
}

/// The amount of data in a batch.
#[derive(Debug, Default)]
pub(in crate::connection) struct BatchCounts {
    pub(crate) bytes: usize,
    pub(crate) messages: usize,
    pub(crate) ticks: usize,
}

impl BatchCounts {
    /// Returns whether the batch contains anything other than ticks.
    pub(crate) fn has_signals(&self) -> bool {
        self.bytes > self.ticks * frame::TICK.len()
    }
}

impl Batch {
    pub(crate) fn is_empty(&self) -> bool {
        self.chunks.is_empty()
    }

    /// Returns the remaining data, if it is a single chunk.
    pub(crate) fn single_chunk(&self) -> Option<&[u8]> {
        match self.chunks.len() {
            1 => self.chunks.front().and_then(|chunk| chunk.bytes().get(self.written..)),
            _ => None,
        }
    }

    /// Fills `slices` with the next chunks to write.
    pub(crate) fn slices<'a, 'b>(&'a self, slices: &'b mut [IoSlice<'a>]) -> &'b [IoSlice<'a>] {
        let mut count = 0;
        for (slice, chunk) in slices.iter_mut().zip(&self.chunks) {
            let skip = if count == 0 { self.written } else { 0 };
            *slice = IoSlice::new(chunk.bytes().get(skip..).unwrap_or_default());
            count += 1;
        }
        &slices[..count]
    }

    /// Removes `count` written bytes, and returns the capacity to release.
    pub(crate) fn advance(&mut self, count: usize) -> Cost {
        let mut cost = Cost::default();
        self.written += count;
        while let Some(first) = self.chunks.front()
            && self.written >= first.bytes().len()
        {
            self.written -= first.bytes().len();
            let Some(chunk) = self.chunks.pop_front() else { break };
            cost += chunk.cost;
            if let Data::Owned(mut bytes) = chunk.data
                && self.emptied.len() < MAX_SPARE_BUFFERS
                && bytes.capacity() <= 2 * CHUNK_SIZE
            {
                bytes.clear();
                self.emptied.push(bytes);
            }
        }
        cost
    }
}
