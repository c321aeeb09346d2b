//! The send queue of a connection, which decides the order of writes.
//!
//! Small messages go first, then fragments of large messages in round-robin order. A signal never overtakes an earlier
//! one between the same pair of processes. This module knows nothing about time, sockets or tasks.

use std::collections::VecDeque;
use std::io::IoSlice;
use std::ops::AddAssign;

use beamline_proto::control::{Control, Execute, Signal};
use beamline_proto::flags::Flags;
use beamline_proto::frame::{self, Fragments, FrameError, Payload};
use beamline_term::Pid;
use bytes::Bytes;

/// Small messages are collected into chunks of about this size.
const CHUNK_SIZE: usize = 64 << 10;
/// Payloads of at least this size are written without copying. Smaller ones are cheaper to copy.
pub(super) const ZERO_COPY_THRESHOLD: usize = 8 << 10;
/// The bytes of large messages to write before small messages get another turn.
const FRAGMENT_BYTES_PER_BATCH: usize = 256 << 10;
/// The number of empty buffers kept for reuse.
const MAX_SPARE_BUFFERS: usize = 4;

/// The queue capacity that data occupies, in bytes. It is released when the data is written.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Cost {
    /// Taken from the budget for small messages.
    pub(super) small: usize,
    /// Taken from the budget for large messages.
    pub(super) large: usize,
    /// Taken from the reserve for small signals that cannot wait.
    pub(super) reserve: usize,
    /// Taken from the reserve for large signals that cannot wait.
    pub(super) large_reserve: usize,
}

impl Cost {
    /// Returns a cost of `size` bytes in the large or the small budget.
    pub(super) fn of(size: usize, is_large: bool) -> Cost {
        match is_large {
            true => Cost { large: size, ..Cost::default() },
            false => Cost { small: size, ..Cost::default() },
        }
    }
}

impl AddAssign for Cost {
    fn add_assign(&mut self, other: Cost) {
        self.small += other.small;
        self.large += other.large;
        self.reserve += other.reserve;
        self.large_reserve += other.large_reserve;
    }
}

#[derive(Debug)]
enum Data {
    Owned(Vec<u8>),
    Shared(Bytes),
}

/// A contiguous run of bytes to write.
#[derive(Debug)]
struct Chunk {
    data: Data,
    cost: Cost,
}

impl Chunk {
    fn bytes(&self) -> &[u8] {
        match &self.data {
            Data::Owned(bytes) => bytes,
            Data::Shared(bytes) => bytes,
        }
    }
}

/// A message that is sent in fragments.
#[derive(Debug)]
struct Fragmented {
    fragments: Fragments,
    control: Control,
    cost: Cost,
    /// Later signals between the same pair of processes, which must wait for the last fragment.
    backlog: VecDeque<Backlog>,
}

#[derive(Debug)]
enum Backlog {
    Small(Control, Chunk),
    Fragmented(Fragmented),
}

impl Fragmented {
    /// Returns whether a signal must wait for this message or for one in its backlog.
    fn blocks(&self, control: &Control) -> bool {
        !control.may_overtake(&self.control)
            || self.backlog.iter().any(|backlog| match backlog {
                Backlog::Small(earlier, _) => !control.may_overtake(earlier),
                Backlog::Fragmented(large) => large.blocks(control),
            })
    }
}

/// The send queue of one connection.
#[derive(Debug)]
pub(super) struct Queue {
    flags: Flags,
    full: VecDeque<Chunk>,
    tail: Vec<u8>,
    tail_cost: Cost,
    large: VecDeque<Fragmented>,
    /// The id of the next fragmented message. It is never 0, which makes OTP close the connection.
    sequence: u64,
    spare: Vec<Vec<u8>>,
    /// The number of messages queued since the last batch.
    messages: usize,
    ticks: usize,
}

impl Queue {
    pub(super) fn new(flags: Flags) -> Queue {
        Queue {
            flags,
            full: VecDeque::new(),
            tail: Vec::new(),
            tail_cost: Cost::default(),
            large: VecDeque::new(),
            sequence: 1,
            spare: Vec::new(),
            messages: 0,
            ticks: 0,
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.tail.is_empty() && self.full.is_empty() && self.large.is_empty()
    }

    /// Returns whether a chunk has been filled, by many small messages or one larger one.
    pub(super) fn has_full_chunk(&self) -> bool {
        !self.full.is_empty()
    }

    /// Returns the number of messages queued since the last batch.
    pub(super) fn messages(&self) -> usize {
        self.messages
    }

    /// Returns whether a signal must wait for a large message between the same pair of processes.
    pub(super) fn blocks(&self, signal: &impl Signal) -> bool {
        if self.large.is_empty() {
            return false;
        }
        let control = signal.to_control();
        self.large.iter().any(|large| large.blocks(&control))
    }

    /// Returns the large message that a signal must wait for.
    ///
    /// A signal can be blocked by several, for example if it is sent to a name, which can refer to any process. Those
    /// messages are then chained, and the signal goes after the last.
    fn blocker_of(&mut self, control: &Control) -> Option<&mut Fragmented> {
        let first = self.large.iter().position(|large| large.blocks(control))?;
        let others = self.large.split_off(first + 1);
        for other in others {
            match self.large.get_mut(first) {
                Some(large) if other.blocks(control) => large.backlog.push_back(Backlog::Fragmented(other)),
                _ => self.large.push_back(other),
            }
        }
        self.large.get_mut(first)
    }

    /// Appends a message, encoding its payload in place. `cost` maps the encoded size to the capacity that it occupies.
    pub(super) fn write(
        &mut self,
        signal: &impl Signal,
        payload: impl FnOnce(&mut Vec<u8>),
        cost: impl FnOnce(usize) -> Cost,
    ) -> Result<(), FrameError> {
        if !self.large.is_empty() {
            let (control, flags) = (signal.to_control(), self.flags);
            if let Some(large) = self.blocker_of(&control) {
                let mut bytes = Vec::new();
                frame::write(&mut bytes, flags, signal, payload)?;
                let cost = cost(bytes.len());
                large.backlog.push_back(Backlog::Small(control, Chunk { data: Data::Owned(bytes), cost }));
                return Ok(());
            }
        }
        let before = self.tail.len();
        frame::write(&mut self.tail, self.flags, signal, payload)?;
        self.appended(1, cost(self.tail.len() - before));
        Ok(())
    }

    /// Appends the reply to a completed function call. It can overtake everything in the queue.
    pub(super) fn write_reply(
        &mut self,
        request: &Execute,
        process: &Pid,
        reason: impl FnOnce(&mut Vec<u8>),
        cost: Cost,
    ) -> Result<(), FrameError> {
        frame::write_reply(&mut self.tail, self.flags, request, process, reason)?;
        self.appended(2, cost);
        Ok(())
    }

    /// Accounts for messages that were appended to the tail.
    fn appended(&mut self, messages: usize, cost: Cost) {
        self.tail_cost += cost;
        self.messages += messages;
        if self.tail.len() >= CHUNK_SIZE {
            self.seal();
        }
    }

    /// Appends a message with an already encoded payload.
    pub(super) fn push(
        &mut self,
        control: &Control,
        payload: &Payload,
        cost: impl FnOnce(usize) -> Cost,
    ) -> Result<(), FrameError> {
        if let Some(fragments) = Fragments::new(self.flags, self.sequence, control, payload) {
            self.sequence += 1;
            let large =
                Fragmented { fragments, control: control.clone(), cost: cost(payload.len()), backlog: VecDeque::new() };
            match self.blocker_of(control) {
                Some(before) => before.backlog.push_back(Backlog::Fragmented(large)),
                None => self.large.push_back(large),
            }
            return Ok(());
        }
        if payload.len() < ZERO_COPY_THRESHOLD || !self.large.is_empty() {
            return self.write(control, |out| payload.write(out), cost);
        }
        let before = self.tail.len();
        frame::write_head(&mut self.tail, self.flags, control, payload.len())?;
        let size = self.tail.len() - before + payload.len();
        self.seal();
        self.messages += 1;
        push_shared(&mut self.full, payload.pieces().cloned(), cost(size));
        Ok(())
    }

    /// Appends a tick.
    pub(super) fn tick(&mut self) {
        self.tail.extend_from_slice(&frame::TICK);
        self.ticks += 1;
    }

    fn seal(&mut self) {
        let tail = self.take_tail();
        self.full.push_back(tail);
    }

    fn take_tail(&mut self) -> Chunk {
        let fresh = self.spare.pop().unwrap_or_default();
        let data = Data::Owned(std::mem::replace(&mut self.tail, fresh));
        Chunk { data, cost: std::mem::take(&mut self.tail_cost) }
    }

    /// Moves all small messages and a limited amount of fragments into `batch`.
    pub(super) fn take(&mut self, batch: &mut Batch) {
        batch.counts.messages += std::mem::take(&mut self.messages);
        batch.counts.ticks += std::mem::take(&mut self.ticks);
        if !self.full.is_empty() {
            batch.counts.bytes += self.full.iter().map(|chunk| chunk.bytes().len()).sum::<usize>();
            batch.chunks.append(&mut self.full);
        }
        if !self.tail.is_empty() {
            batch.counts.bytes += self.tail.len();
            batch.chunks.push_back(self.take_tail());
        }
        let mut size = 0;
        while size < FRAGMENT_BYTES_PER_BATCH
            && let Some(mut large) = self.large.pop_front()
        {
            let mut head = Vec::new();
            let Some(part) = large.fragments.next(&mut head) else { continue };
            size += part.len();
            batch.counts.bytes += head.len() + part.len();
            batch.counts.messages += usize::from(large.fragments.is_done());
            batch.chunks.push_back(Chunk { data: Data::Owned(head), cost: Cost::default() });
            if !large.fragments.is_done() {
                push_shared(&mut batch.chunks, part.into_pieces(), Cost::default());
                self.large.push_back(large);
                continue;
            }
            push_shared(&mut batch.chunks, part.into_pieces(), large.cost);
            while let Some(backlog) = large.backlog.pop_front() {
                match backlog {
                    Backlog::Small(_, chunk) => {
                        batch.counts.bytes += chunk.bytes().len();
                        batch.chunks.push_back(chunk);
                    }
                    Backlog::Fragmented(mut next) => {
                        next.backlog.append(&mut large.backlog);
                        self.large.push_back(next);
                    }
                }
            }
        }
    }

    /// Keeps the batch's empty buffers for reuse.
    pub(super) fn reuse(&mut self, batch: &mut Batch) {
        while self.spare.len() < MAX_SPARE_BUFFERS
            && let Some(bytes) = batch.emptied.pop()
        {
            self.spare.push(bytes);
        }
        batch.emptied.clear();
    }

    /// Frees the buffers that an idle queue does not need.
    pub(super) fn shrink(&mut self) {
        self.spare.clear();
        if self.tail.is_empty() {
            self.tail = Vec::new();
        }
    }
}

/// Appends the pieces of a payload without copying. The cost is released when the last piece is written.
fn push_shared(chunks: &mut VecDeque<Chunk>, pieces: impl Iterator<Item = Bytes>, cost: Cost) {
    chunks.extend(pieces.map(|piece| Chunk { data: Data::Shared(piece), cost: Cost::default() }));
    if let Some(last) = chunks.back_mut() {
        last.cost += cost;
    }
}

/// The data that is currently being written.
#[derive(Debug, Default)]
pub(super) struct Batch {
    chunks: VecDeque<Chunk>,
    /// The number of bytes already written from the first chunk.
    written: usize,
    emptied: Vec<Vec<u8>>,
    /// The counts that have not been recorded in the metrics yet.
    pub(super) counts: BatchCounts,
}

/// The amount of data in a batch.
#[derive(Debug, Default)]
pub(super) struct BatchCounts {
    pub(super) bytes: usize,
    pub(super) messages: usize,
    pub(super) ticks: usize,
}

impl BatchCounts {
    /// Returns whether the batch contains anything other than ticks.
    pub(super) fn has_signals(&self) -> bool {
        self.bytes > self.ticks * frame::TICK.len()
    }
}

impl Batch {
    pub(super) fn is_empty(&self) -> bool {
        self.chunks.is_empty()
    }

    /// Returns the remaining data, if it is a single chunk.
    pub(super) fn single_chunk(&self) -> Option<&[u8]> {
        match self.chunks.len() {
            1 => self.chunks.front().and_then(|chunk| chunk.bytes().get(self.written..)),
            _ => None,
        }
    }

    /// Fills `slices` with the next chunks to write.
    pub(super) fn slices<'a, 'b>(&'a self, slices: &'b mut [IoSlice<'a>]) -> &'b [IoSlice<'a>] {
        let mut count = 0;
        for (slice, chunk) in slices.iter_mut().zip(&self.chunks) {
            let skip = if count == 0 { self.written } else { 0 };
            *slice = IoSlice::new(chunk.bytes().get(skip..).unwrap_or_default());
            count += 1;
        }
        &slices[..count]
    }

    /// Removes `count` written bytes, and returns the capacity to release.
    pub(super) fn advance(&mut self, count: usize) -> Cost {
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

#[cfg(test)]
mod tests {
    use super::*;
    use beamline_proto::frame::{Frame, Reader};
    use beamline_term::codec::encode;
    use beamline_term::{Creation, Pid, atom};
    use bytes::{Buf, BytesMut};
    use proptest::prelude::*;

    fn send(from: u32, to: u32) -> Control {
        let pid = |id| Pid::new(atom("a@h"), id, 0, Creation::new(3));
        Control::Send { from: Some(pid(from)), to: pid(to) }
    }

    fn payload(number: usize, size: usize) -> Bytes {
        let mut out = Vec::new();
        let mut content = (number as u64).to_be_bytes().to_vec();
        content.resize(size.max(8), number as u8);
        encode::binary(&mut out, &content);
        out.into()
    }

    fn push(queue: &mut Queue, control: &Control, number: usize, size: usize) {
        queue.push(control, &payload(number, size).into(), |bytes| Cost { small: bytes, ..Cost::default() }).unwrap();
    }

    /// Writes one batch to the stream, and returns the released capacity.
    fn take(queue: &mut Queue, batch: &mut Batch, stream: &mut Vec<u8>, piece: usize) -> Cost {
        let mut cost = Cost::default();
        queue.take(batch);
        while !batch.is_empty() {
            let mut slices = [IoSlice::new(&[]); 8];
            let first = batch.slices(&mut slices)[0].to_vec();
            let count = first.len().min(piece);
            stream.extend_from_slice(&first[..count]);
            cost += batch.advance(count);
        }
        queue.reuse(batch);
        cost
    }

    /// Parses a stream into the sender, receiver and number of each message.
    fn read(stream: &[u8]) -> Vec<(u32, u32, usize)> {
        let mut reader = Reader::new(Flags::OFFERED, 64 << 20, BytesMut::from(stream));
        let mut messages = Vec::new();
        loop {
            match reader.next_frame().unwrap() {
                Some(Frame::Message(message)) => {
                    let Control::Send { from: Some(from), to } = &message.control else { panic!("unexpected signal") };
                    let number = (&message.payload[5..13]).get_u64() as usize;
                    assert!(message.payload[13..].iter().all(|byte| *byte == number as u8));
                    messages.push((from.id(), to.id(), number));
                }
                Some(_) => {}
                None => return messages,
            }
        }
    }

    #[test]
    fn small_messages_only_overtake_large_ones_of_other_pairs() {
        let (mut queue, mut batch, mut stream) = (Queue::new(Flags::OFFERED), Batch::default(), Vec::new());
        push(&mut queue, &send(1, 2), 0, 1 << 20);
        push(&mut queue, &send(1, 2), 1, 10);
        push(&mut queue, &send(3, 2), 2, 10);
        push(&mut queue, &send(1, 4), 3, 600 << 10);
        assert!(queue.blocks(&send(1, 2)) && queue.blocks(&send(1, 4)) && !queue.blocks(&send(3, 2)));
        take(&mut queue, &mut batch, &mut stream, usize::MAX);
        assert!(stream.len() < FRAGMENT_BYTES_PER_BATCH + (128 << 10), "the batch is too large: {}", stream.len());
        push(&mut queue, &send(3, 4), 4, 10);
        while !queue.is_empty() {
            take(&mut queue, &mut batch, &mut stream, usize::MAX);
        }
        let numbers: Vec<usize> = read(&stream).into_iter().map(|(_, _, number)| number).collect();
        assert_eq!(numbers, [2, 4, 3, 0, 1]);
    }

    #[test]
    fn single_small_message_uses_one_recycled_chunk() {
        let (mut queue, mut batch) = (Queue::new(Flags::OFFERED), Batch::default());
        let mut buffers = Vec::new();
        for number in 0..6 {
            push(&mut queue, &send(1, 2), number, 10);
            queue.take(&mut batch);
            assert_eq!(batch.chunks.len(), 1);
            buffers.push(batch.chunks[0].bytes().as_ptr());
            batch.advance(batch.chunks[0].bytes().len());
            queue.reuse(&mut batch);
        }
        buffers.sort();
        buffers.dedup();
        assert!(buffers.len() <= 2, "two buffers alternate");
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(64))]

        #[test]
        fn preserves_order_per_pair_and_releases_all_capacity(
            steps in prop::collection::vec((0..3u32, 0..3u32, prop_oneof![0..200usize, 0..20_000usize, 60_000..400_000usize], any::<bool>()), 1..40),
            piece in 1_000..100_000usize,
        ) {
            let (mut queue, mut batch, mut stream) = (Queue::new(Flags::OFFERED), Batch::default(), Vec::new());
            let (mut cost, mut taken) = (Cost::default(), Cost::default());
            for (number, (from, to, size, take_now)) in steps.iter().enumerate() {
                let counted = |bytes| { taken += Cost { small: bytes, ..Cost::default() }; Cost { small: bytes, ..Cost::default() } };
                queue.push(&send(*from, *to), &payload(number, *size).into(), counted).unwrap();
                if *take_now {
                    cost += take(&mut queue, &mut batch, &mut stream, piece);
                }
            }
            while !queue.is_empty() {
                cost += take(&mut queue, &mut batch, &mut stream, piece);
            }
            prop_assert_eq!(cost, taken);
            let received = read(&stream);
            prop_assert_eq!(received.len(), steps.len());
            for (from, to) in (0..3).flat_map(|from| (0..3).map(move |to| (from, to))) {
                let numbers: Vec<usize> = received.iter().filter(|(a, b, _)| (*a, *b) == (from, to)).map(|(_, _, n)| *n).collect();
                prop_assert!(numbers.is_sorted(), "from {} to {}: {:?}", from, to, numbers);
            }
        }
    }
}
