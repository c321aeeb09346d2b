//! The queue of one entity. It outlives the entity's process, so that no request is lost when that stops or crashes.
//!
//! A million of these can exist at once, so keep them small.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex, MutexGuard};
use std::task::{Context, Poll, Waker};

use beamline_node::internal::hosting::Work;
use beamline_term::{Pid, Term, atom};
use bytes::Bytes;

use super::session::PendingReply;
use crate::frame::Refusal;
use crate::lock;
use crate::protocol::{Shard, StopReason};

/// What a queued request counts as, in addition to its term.
const REQUEST_OVERHEAD: usize = 128;

pub(super) struct Request {
    pub(super) term: Bytes,
    pub(super) trace: Option<Bytes>,
    /// `None` for a cast.
    pub(super) reply: Option<Arc<PendingReply>>,
}

pub(crate) struct Slot {
    pub(super) id: Arc<str>,
    pub(super) shard: Shard,
    state: Mutex<SlotState>,
}

#[derive(Default)]
pub(super) struct SlotState {
    queue: VecDeque<Request>,
    bytes: usize,
    /// Set while the process waits for work.
    waker: Option<Waker>,
    /// When the last request arrived, in the host's microseconds.
    pub(super) last_used: u64,
    pub(super) pid: Option<Pid>,
    /// Why the process must stop once the queue is empty.
    stop: Option<StopReason>,
}

impl Slot {
    pub(super) fn new(id: Arc<str>, shard: Shard) -> Slot {
        Slot { id, shard, state: Mutex::default() }
    }

    pub(super) fn state(&self) -> MutexGuard<'_, SlotState> {
        lock(&self.state)
    }

    /// Queues a request, unless `limit` bytes are queued already. It cancels a stop that the process has not seen yet.
    pub(super) fn push(&self, request: Request, now: u64, limit: usize) -> Result<Pushed, Refusal> {
        let mut state = self.state();
        if state.bytes >= limit {
            return Err(Refusal::Overloaded);
        }
        state.bytes += REQUEST_OVERHEAD + request.term.len();
        state.queue.push_back(request);
        state.last_used = now;
        let was_evicted = state.stop.take().is_some();
        Ok(Pushed { waker: state.waker.take(), was_evicted })
    }

    /// Asks the process to stop after the queued requests. Returns `false` if it had been asked already.
    pub(super) fn stop(&self, reason: StopReason) -> bool {
        let mut state = self.state();
        let is_new = state.stop.is_none();
        // An entity whose shard closes must not lose its state just because it is also idle.
        if is_new || reason != StopReason::Idle {
            state.stop = Some(reason);
        }
        if let Some(waker) = state.waker.take() {
            waker.wake();
        }
        is_new
    }

    /// Returns the process's next work. If that is a stop, it also stores the reason in `stopping`.
    pub(super) fn poll(&self, context: &Context<'_>, stopping: &mut Option<StopReason>) -> Poll<Work> {
        let mut state = self.state();
        if let Some(Request { term, trace, reply }) = state.queue.pop_front() {
            state.bytes -= REQUEST_OVERHEAD + term.len();
            return Poll::Ready(match reply {
                Some(reply_to) => Work::Call { request: term, trace, reply_to },
                None => Work::Cast(term),
            });
        }
        if let Some(reason) = state.stop {
            *stopping = Some(reason);
            return Poll::Ready(Work::Stop(exit_reason(reason)));
        }
        state.queue = VecDeque::new();
        state.waker = Some(context.waker().clone());
        Poll::Pending
    }

    /// Sends the queued calls back to their routers, as far as that keeps their order. Casts have been confirmed to their
    /// senders, so they and the calls before them must run here.
    pub(super) fn return_calls(&self) {
        let mut state = self.state();
        while let Some(request) = state.queue.pop_back_if(|request| request.reply.is_some()) {
            state.bytes -= REQUEST_OVERHEAD + request.term.len();
            if let Some(reply) = request.reply {
                reply.refuse(Refusal::Moved, "");
            }
        }
    }

    /// Refuses the queued calls. Returns the number of casts, which are lost.
    pub(super) fn refuse_all(&self, refusal: Refusal, text: &str) -> usize {
        let mut state = self.state();
        state.bytes = 0;
        let mut casts = 0;
        for request in state.queue.drain(..) {
            match request.reply {
                Some(reply) => reply.refuse(refusal, text),
                None => casts += 1,
            }
        }
        casts
    }
}

impl SlotState {
    pub(super) fn has_requests(&self) -> bool {
        !self.queue.is_empty()
    }
}

/// What is left to do after a request was queued.
pub(super) struct Pushed {
    pub(super) waker: Option<Waker>,
    /// Whether the entity had been chosen to stop, and is now in use again.
    pub(super) was_evicted: bool,
}

/// Returns the reason that `terminate` receives.
fn exit_reason(reason: StopReason) -> Term {
    match reason {
        StopReason::Shutdown => atom("shutdown").into(),
        _ => (atom("shutdown"), atom(reason.name())).into(),
    }
}
