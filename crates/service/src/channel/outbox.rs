//! The frames that wait to be sent. Small ones share a message, and large ones take turns in parts.
//!
//! The frames of one call stay in order. Those of different calls can overtake each other.

use std::collections::VecDeque;
use std::future::poll_fn;
use std::sync::Mutex;
use std::task::{Poll, Waker};
use std::time::Duration;

use beamline_node::Node;
use beamline_node::internal::hosting::DrainGuard;
use beamline_term::codec::Rope;
use beamline_term::internal::spare_buffers;
use beamline_util::lock;
use bytes::Bytes;
use tokio::time::Instant;

use super::MAX_TRANSFERS;
use super::transfer::Transfer;
use super::withdrawals::{RoleOf, Withdrawals, role_in_service};
use crate::frame::{self, HEADER_SIZE, MAX_SMALL_SIZE, TERM_VERSION};

/// The number of batches that the writer takes at once. Their frames can no longer be withdrawn.
const MAX_BATCHES: usize = 16;

/// The queue of one end of a channel. Any thread can add to it without waiting.
pub struct Outbox {
    node: Option<Node>,
    role_of: RoleOf,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    batches: VecDeque<Vec<u8>>,
    sent_batches: u64,
    withdrawals: Withdrawals,
    /// The first [`MAX_TRANSFERS`] of these take turns. Each gives up its place after a frame, because a stream may never run dry.
    transfers: VecDeque<Transfer>,
    /// The bytes in both queues.
    size: usize,
    /// Set while the writer waits for frames.
    waker: Option<Waker>,
    /// Held from the first frame until the writer has sent the last one.
    drain_guard: Option<DrainGuard>,
    is_closed: bool,
}

/// Where the body of a frame goes.
enum Place<'a> {
    Batch(&'a mut Vec<u8>),
    Transfer(&'a mut Vec<Bytes>),
}

impl Outbox {
    /// Creates a queue for a service's frames. If there is a `node`, its drain waits until the frames have been sent.
    pub(crate) fn new(node: Option<Node>) -> Outbox {
        Outbox::with_roles(node, role_in_service)
    }

    /// Creates a queue for the frames of another protocol.
    pub fn with_roles(node: Option<Node>, role_of: RoleOf) -> Outbox {
        Outbox { node, role_of, state: Mutex::default() }
    }

    /// Drops the frames of a request that have not begun to travel after this time. That can take 50 ms longer.
    pub fn withdraw(&self, request: u64, after: Duration) {
        let mut state = lock(&self.state);
        if state.size > 0
            && let Some(deadline) = Instant::now().checked_add(after)
        {
            state.withdrawals.add(request, deadline);
            state.drop_withdrawn(self.role_of);
        }
    }

    /// Adds a frame with a term that has no version byte.
    pub(crate) fn push_term(&self, kind: u8, call: u64, term: Vec<u8>) {
        self.push_with(kind, call, &[TERM_VERSION], term, spare_buffers::freeze_vec);
    }

    /// Adds a frame whose payload is a copy of `head` and `body`, in a spare buffer if it is large. Returns the number of queued bytes.
    pub fn push_slice(&self, kind: u8, call: u64, head: &[u8], body: &[u8]) -> usize {
        self.push_with(kind, call, &[head], body, spare_buffers::copy)
    }

    /// Adds a frame whose payload is `head` and then `body`. A closed outbox drops it.
    pub fn push(&self, kind: u8, call: u64, head: &[u8], body: impl AsRef<[u8]> + Into<Bytes>) {
        self.push_with(kind, call, &[head], body, Into::into);
    }

    /// Like [`Self::push_slice`], with a head in several pieces. `keep` converts a body that is sent in parts.
    pub(crate) fn push_with<B: AsRef<[u8]>>(
        &self,
        kind: u8,
        call: u64,
        head: &[&[u8]],
        body: B,
        keep: impl FnOnce(B) -> Bytes,
    ) -> usize {
        let size = body.as_ref().len();
        self.add(kind, call, head, size, |place| match place {
            Place::Batch(batch) => batch.extend_from_slice(body.as_ref()),
            Place::Transfer(frame) => frame.push(keep(body)),
        })
    }

    /// Like [`Self::push_with`], with a body in several pieces.
    pub(crate) fn push_pieces(&self, kind: u8, call: u64, head: &[&[u8]], body: &[Bytes]) -> usize {
        self.add(kind, call, head, body.iter().map(Bytes::len).sum(), |place| match place {
            Place::Batch(batch) => batch.extend_from_slice(&body.concat()),
            Place::Transfer(frame) => frame.extend_from_slice(body),
        })
    }

    /// Adds a frame whose body `put` appends. Returns the number of queued bytes.
    fn add(&self, kind: u8, call: u64, head: &[&[u8]], body_size: usize, put: impl FnOnce(Place<'_>)) -> usize {
        let size = head.iter().map(|piece| piece.len()).sum::<usize>() + body_size;
        let start = |out: &mut Vec<u8>| {
            frame::append_header(out, kind, call, size);
            for piece in head {
                out.extend_from_slice(piece);
            }
        };
        let mut state = lock(&self.state);
        if state.is_closed {
            return 0;
        }
        state.size += HEADER_SIZE + size;
        if let Some(transfer) = state.transfer_for(call, size) {
            let mut first = Vec::new();
            start(&mut first);
            let mut pieces = vec![Bytes::from(first)];
            put(Place::Transfer(&mut pieces));
            transfer.waiting.push_back(pieces);
        } else {
            let batch = state.open_batch();
            start(batch);
            put(Place::Batch(batch));
        }
        if state.drain_guard.is_none() {
            state.drain_guard = self.node.as_ref().map(DrainGuard::new);
        }
        let waker = state.waker.take();
        let queued = state.size;
        drop(state);
        if let Some(waker) = waker {
            waker.wake();
        }
        queued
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
    pub(crate) fn forget_waker(&self) {
        lock(&self.state).waker = None;
    }

    /// Returns the next messages: the oldest small frames, and then one part.
    pub(super) fn take(&self) -> Vec<Rope> {
        let mut state = lock(&self.state);
        state.drop_withdrawn(self.role_of);
        let count = state.batches.len().min(MAX_BATCHES);
        let mut batches: Vec<Rope> =
            state.batches.drain(..count).filter(|batch| !batch.is_empty()).map(Rope::from).collect();
        state.size -= batches.iter().map(Rope::len).sum::<usize>();
        state.sent_batches += count as u64;
        let sent = state.sent_batches;
        if let Some(mut transfer) = state.transfers.pop_front_if(|transfer| transfer.after_batches <= sent) {
            let part = transfer.take_part();
            state.size -= part.len() - HEADER_SIZE;
            batches.push(part);
            if transfer.is_within_frame() {
                let place = state.transfers.len().min(MAX_TRANSFERS - 1);
                state.transfers.insert(place, transfer);
            } else if !transfer.is_empty() {
                state.transfers.push_back(transfer);
            }
        }
        batches
    }
}

impl State {
    fn drop_withdrawn(&mut self, role_of: RoleOf) {
        let Some(mut sweep) = self.withdrawals.sweep(role_of) else { return };
        for batch in &mut self.batches {
            self.size -= sweep.filter(batch);
        }
        while self.batches.pop_front_if(|batch| batch.is_empty()).is_some() {
            self.sent_batches += 1;
        }
        for transfer in &mut self.transfers {
            transfer.waiting.retain(|pieces| {
                let is_kept = sweep.keeps(&pieces[0]);
                if !is_kept {
                    self.size -= pieces.iter().map(Bytes::len).sum::<usize>();
                }
                is_kept
            });
        }
        self.transfers.retain(|transfer| !transfer.is_empty());
    }

    /// Returns the transfer that a frame must join, if it is large or would overtake a large one of its call.
    fn transfer_for(&mut self, call: u64, size: usize) -> Option<&mut Transfer> {
        if let Some(index) = self.transfers.iter().position(|transfer| transfer.call == call) {
            return self.transfers.get_mut(index);
        }
        if size <= MAX_SMALL_SIZE {
            return None;
        }
        self.transfers.push_back(Transfer::new(call, self.sent_batches + self.batches.len() as u64));
        self.transfers.back_mut()
    }

    fn open_batch(&mut self) -> &mut Vec<u8> {
        if self.batches.back().is_none_or(|batch| batch.len() >= MAX_SMALL_SIZE) {
            self.batches.push_back(Vec::with_capacity(1000));
        }
        let last = self.batches.len() - 1;
        &mut self.batches[last]
    }
}
