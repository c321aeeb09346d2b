//! The frames that wait to be sent. Small ones share a message, and large ones take turns in parts.
//!
//! The frames of one call stay in order. Those of different calls can overtake each other.

use std::collections::VecDeque;
use std::future::poll_fn;
use std::sync::Mutex;
use std::task::{Poll, Waker};

use beamline_node::Node;
use beamline_node::internal::hosting::DrainGuard;
use bytes::Bytes;

use super::MAX_TRANSFERS;
use crate::frame::{self, HEADER_SIZE, MAX_SMALL_SIZE, PART_SIZE, TERM_VERSION};
use crate::lock;

/// The queue of one end of a channel. Any thread can add to it without waiting.
pub struct Outbox {
    node: Option<Node>,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    batches: Vec<Vec<u8>>,
    /// The first [`MAX_TRANSFERS`] of these take turns.
    transfers: VecDeque<Transfer>,
    /// The bytes in both queues.
    size: usize,
    /// Set while the writer waits for frames.
    waker: Option<Waker>,
    /// Held from the first frame until the writer has sent the last one.
    drain_guard: Option<DrainGuard>,
    is_closed: bool,
}

/// A call's large frame, and the frames of that call that came after it.
struct Transfer {
    call: u64,
    pieces: VecDeque<Bytes>,
}

impl Outbox {
    /// Creates an empty queue. If there is a `node`, its drain waits until the frames have been sent.
    pub fn new(node: Option<Node>) -> Outbox {
        Outbox { node, state: Mutex::default() }
    }

    /// Adds a frame with a term that has no version byte.
    pub(crate) fn push_term(&self, kind: u8, call: u64, term: Vec<u8>) {
        self.push(kind, call, TERM_VERSION, term);
    }

    /// Adds a frame whose payload is a copy of `head` and `body`.
    pub fn push_slice(&self, kind: u8, call: u64, head: &[u8], body: &[u8]) {
        self.push_pieces(kind, call, &[head], body);
    }

    /// Like [`Self::push_slice`], with a head in several pieces.
    pub(crate) fn push_pieces(&self, kind: u8, call: u64, head: &[&[u8]], body: &[u8]) {
        self.push_with(kind, call, head, body, Bytes::copy_from_slice);
    }

    /// Adds a frame whose payload is `head` and then `body`. A closed outbox drops it.
    pub(crate) fn push(&self, kind: u8, call: u64, head: &[u8], body: impl AsRef<[u8]> + Into<Bytes>) {
        self.push_with(kind, call, &[head], body, Into::into);
    }

    fn push_with<B: AsRef<[u8]>>(&self, kind: u8, call: u64, head: &[&[u8]], body: B, keep: impl FnOnce(B) -> Bytes) {
        let size = head.iter().map(|piece| piece.len()).sum::<usize>() + body.as_ref().len();
        let start = |out: &mut Vec<u8>| {
            frame::append_header(out, kind, call, size);
            for piece in head {
                out.extend_from_slice(piece);
            }
        };
        let mut state = lock(&self.state);
        if state.is_closed {
            return;
        }
        state.size += HEADER_SIZE + size;
        if let Some(transfer) = state.transfer_for(call, size) {
            let mut first = Vec::new();
            start(&mut first);
            transfer.pieces.extend([first.into(), keep(body)]);
        } else {
            let batch = state.open_batch();
            start(batch);
            batch.extend_from_slice(body.as_ref());
        }
        if state.drain_guard.is_none() {
            state.drain_guard = self.node.as_ref().map(DrainGuard::new);
        }
        let waker = state.waker.take();
        drop(state);
        if let Some(waker) = waker {
            waker.wake();
        }
    }

    /// Returns the number of queued bytes.
    pub fn size(&self) -> usize {
        lock(&self.state).size
    }

    pub(crate) fn is_open(&self) -> bool {
        !lock(&self.state).is_closed
    }

    /// Drops the queued frames and all later ones.
    pub fn close(&self) {
        *lock(&self.state) = State { is_closed: true, ..State::default() };
    }

    /// Waits until there is a frame. The writer calls this once it has sent everything that it took.
    pub(super) async fn wait_for_frames(&self) {
        poll_fn(|context| {
            let mut state = lock(&self.state);
            if state.size > 0 {
                return Poll::Ready(());
            }
            state.drain_guard = None;
            state.waker = Some(context.waker().clone());
            Poll::Pending
        })
        .await;
    }

    /// Keeps new frames from waking the writer, until it is polled again.
    pub(super) fn forget_waker(&self) {
        lock(&self.state).waker = None;
    }

    /// Returns the next messages: all small frames, and then one part.
    pub(super) fn take(&self) -> Vec<Vec<u8>> {
        let mut state = lock(&self.state);
        let mut batches = std::mem::take(&mut state.batches);
        state.size -= batches.iter().map(Vec::len).sum::<usize>();
        if let Some(mut transfer) = state.transfers.pop_front() {
            let part = transfer.take_part();
            state.size -= part.len() - HEADER_SIZE;
            batches.push(part);
            if !transfer.pieces.is_empty() {
                let place = state.transfers.len().min(MAX_TRANSFERS - 1);
                state.transfers.insert(place, transfer);
            }
        }
        batches
    }
}

impl State {
    /// Returns the transfer that a frame must join, if it is large or would overtake a large one of its call.
    fn transfer_for(&mut self, call: u64, size: usize) -> Option<&mut Transfer> {
        if let Some(index) = self.transfers.iter().position(|transfer| transfer.call == call) {
            return self.transfers.get_mut(index);
        }
        if size <= MAX_SMALL_SIZE {
            return None;
        }
        self.transfers.push_back(Transfer { call, pieces: VecDeque::new() });
        self.transfers.back_mut()
    }

    fn open_batch(&mut self) -> &mut Vec<u8> {
        if self.batches.last().is_none_or(|batch| batch.len() >= MAX_SMALL_SIZE) {
            self.batches.push(Vec::with_capacity(1000));
        }
        let last = self.batches.len() - 1;
        &mut self.batches[last]
    }
}

impl Transfer {
    fn take_part(&mut self) -> Vec<u8> {
        let size = self.pieces.iter().map(Bytes::len).sum::<usize>().min(PART_SIZE);
        let mut part = Vec::with_capacity(HEADER_SIZE + size);
        frame::append_header(&mut part, frame::PART, self.call, size);
        while let Some(mut piece) = self.pieces.pop_front() {
            let room = HEADER_SIZE + size - part.len();
            part.extend_from_slice(&piece.split_to(room.min(piece.len())));
            if !piece.is_empty() {
                self.pieces.push_front(piece);
                break;
            }
        }
        part
    }
}
