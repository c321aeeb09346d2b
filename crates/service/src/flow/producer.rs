//! Collects the items of a stream into frames, as far as the reader's credit allows.
//!
//! No item waits for a later one. One that follows a pause leaves at once. The others leave when their frame is full, when the
//! credit is used up, or when the method waits. [`Producer::flush_when_idle`] does that for other tasks and threads.

use std::cell::Cell;
use std::future::poll_fn;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll, Waker, ready};
use std::time::Duration;

use ::serde::Serialize;
use beamline_node::Raise;
use beamline_term::codec::{Rope, encode, tag};
use beamline_term::{atom, serde};
use beamline_util::lock;
use tokio::time::{Instant, sleep};

use super::{Credit, Demand, Direction};
use crate::context::Output;
use crate::frame;
use crate::packing::ReplyForm;

/// A batch is full at this size, and a larger item has a frame of its own. So a batch never travels in parts.
const BATCH_SIZE: usize = frame::MAX_SMALL_SIZE / 2 - 8;

/// How long a sender that never waits can hold back its items, and the tasks that carry them on.
const MAX_HOLD_TIME: Duration = Duration::from_millis(1);

/// After the first few items of a batch, the clock is only read once for this many.
const CLOCK_INTERVAL: u32 = 32;

thread_local! {
    /// The buffer of the last small item, which saves an allocation for the next.
    static SCRATCH: Cell<Vec<u8>> = const { Cell::new(Vec::new()) };
}

pub(crate) struct Producer {
    output: Arc<dyn Output>,
    call: u64,
    form: ReplyForm,
    /// Whether the last item was large. Looking for binaries to share would slow a small one down.
    was_large: AtomicBool,
    /// Whether the method is being polled, and so will flush when it waits.
    is_polled: AtomicBool,
    /// The senders that wait for credit queue here.
    turn: tokio::sync::Mutex<()>,
    /// Held while frames are sent, so that they stay in order. A port's output can block, which `state` must not.
    sending: Mutex<()>,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    credit: Credit,
    /// The first frame is `ITEMS`, even if it is empty. A reader of 0.1.7 only lets its window grow after one.
    has_sent_list: bool,
    /// A list without its length and its end.
    batch: Vec<u8>,
    count: u32,
    /// The size of the previous batch. The next one is probably as large.
    last_size: usize,
    /// When a sender last had to flush for the time that had passed.
    checked_at: Option<Instant>,
    must_yield: bool,
    sender: Option<Waker>,
    flusher: Option<Waker>,
    is_closed: bool,
}

/// Why an item was not taken.
enum Obstacle {
    NoCredit,
    MustYield,
    Closed,
}

impl Producer {
    /// Creates a producer without credit. `form` is that of a list of items.
    pub(crate) fn new(output: Arc<dyn Output>, call: u64, form: ReplyForm, direction: Direction) -> Producer {
        Producer {
            output,
            call,
            form,
            was_large: AtomicBool::new(false),
            is_polled: AtomicBool::new(false),
            turn: tokio::sync::Mutex::new(()),
            sending: Mutex::default(),
            state: Mutex::new(State { credit: Credit::new(direction), ..State::default() }),
        }
    }

    /// Encodes an item, and takes it if that needs no wait. Otherwise it returns the term for [`Self::send`].
    #[inline]
    pub(crate) fn try_send(&self, item: &impl Serialize) -> Result<Option<Rope>, Raise> {
        // Encoding runs user code, so no lock is held.
        if self.was_large.load(Relaxed) {
            return self.check_size(serde::to_rope(item, BATCH_SIZE)?).map(Some);
        }
        let mut term = SCRATCH.take();
        term.clear();
        serde::write(item, &mut term)?;
        if term.len() <= BATCH_SIZE && self.offer_small(&term).is_ok() {
            SCRATCH.set(term);
            return Ok(None);
        }
        self.check_size(term.into()).map(Some)
    }

    /// Calls [`Self::try_send`] until an item must wait. Returns `None` once `next` has no more items.
    ///
    /// The items of a burst share a lock, under which `next` runs. So nothing else may use the producer at the same time.
    pub(crate) fn poll_send_all<T: Serialize, E: From<Raise>>(
        &self,
        mut next: impl FnMut() -> Poll<Result<Option<T>, E>>,
    ) -> Poll<Result<Option<Rope>, E>> {
        loop {
            let Some(item) = ready!(next())? else { return Poll::Ready(Ok(None)) };
            if let Some(term) = self.try_send(&item)? {
                return Poll::Ready(Ok(Some(term)));
            }
            let mut state = lock(&self.state);
            while state.next_item_only_joins_batch() {
                let Some(item) = ready!(next())? else { return Poll::Ready(Ok(None)) };
                if let Some(term) = state.encode_in_batch(&item).map_err(Raise::from)? {
                    return Poll::Ready(Ok(Some(self.check_size(term.into())?)));
                }
            }
        }
    }

    fn check_size(&self, term: Rope) -> Result<Rope, Raise> {
        let size = term.len();
        self.was_large.store(size > BATCH_SIZE, Relaxed);
        if size < frame::MAX_TERM_SIZE { Ok(term) } else { Err(Raise::error(atom("system_limit"))) }
    }

    /// Waits for credit, and takes an item. If the future is dropped before it is ready, the item was not sent.
    pub(crate) async fn send(&self, mut term: Rope) -> Result<(), Raise> {
        loop {
            match self.offer(&mut term) {
                Ok(()) => return Ok(()),
                Err(Obstacle::Closed) => return Err(Raise::runtime_error("cannot send an item: the stream has ended")),
                Err(Obstacle::MustYield) => {
                    lock(&self.state).must_yield = false;
                    tokio::task::yield_now().await;
                }
                Err(Obstacle::NoCredit) => {
                    let _turn = self.turn.lock().await;
                    poll_fn(|context| self.poll_credit(context)).await;
                }
            }
        }
    }

    fn offer(&self, term: &mut Rope) -> Result<(), Obstacle> {
        if let Some(small) = term.contiguous().filter(|term| term.len() <= BATCH_SIZE) {
            return self.offer_small(small);
        }
        let mut state = lock(&self.state);
        state.take_turn()?;
        state.credit.charge(1 + term.len());
        state.check_clock();
        drop(state);
        self.send_frames(Some(std::mem::take(term)));
        Ok(())
    }

    fn offer_small(&self, term: &[u8]) -> Result<(), Obstacle> {
        let mut state = lock(&self.state);
        state.take_turn()?;
        state.add(term);
        let count = state.count;
        let is_overdue = (count.is_power_of_two() || count.is_multiple_of(CLOCK_INTERVAL)) && state.check_clock();
        if is_overdue || state.batch.len() >= BATCH_SIZE || state.credit.items == 0 {
            drop(state);
            self.flush();
        } else if let Some(flusher) = state.flusher.take() {
            drop(state);
            flusher.wake();
        }
        Ok(())
    }

    fn poll_credit(&self, context: &Context<'_>) -> Poll<()> {
        let mut state = lock(&self.state);
        if state.is_closed || state.has_credit() {
            return Poll::Ready(());
        }
        state.must_yield = false;
        state.sender = Some(context.waker().clone());
        Poll::Pending
    }

    /// Sends the items that have been taken.
    pub(crate) fn flush(&self) {
        self.send_frames(None);
    }

    /// Sends the batch, and then an item that has a frame of its own. If that fails, the reader has left.
    fn send_frames(&self, single: Option<Rope>) {
        let _sending = lock(&self.sending);
        let list = lock(&self.state).take_list(single.is_some());
        if let Some(Ok(list)) = list.map(|list| self.form.apply(Ok(list.into()))) {
            lock(&self.state).credit.charge(1 + list.len());
            let _ = self.output.send_rope(frame::ITEMS, self.call, list);
        }
        if let Some(term) = single {
            let _ = self.output.send_rope(frame::ITEM, self.call, term);
        }
    }

    /// Polls the method, and then sends the items that it has left behind.
    pub(crate) fn flush_after<T>(&self, poll: impl FnOnce() -> T) -> T {
        self.is_polled.store(true, Relaxed);
        let polled = poll();
        self.is_polled.store(false, Relaxed);
        self.flush();
        polled
    }

    /// Sends the items that their sender has left behind, until the producer closes. It needs a task of its own.
    pub(crate) async fn flush_when_idle(self: Arc<Self>) {
        while poll_fn(|context| self.poll_batch(context)).await {
            // Following a running method from another core would wake that core for each frame, and leave the frames half empty.
            if self.is_polled.load(Relaxed) {
                sleep(MAX_HOLD_TIME).await;
            }
            self.flush();
        }
    }

    /// Waits for an item, or returns `false` once the producer has closed.
    fn poll_batch(&self, context: &Context<'_>) -> Poll<bool> {
        let mut state = lock(&self.state);
        if state.is_closed || state.count > 0 {
            return Poll::Ready(!state.is_closed);
        }
        state.flusher = Some(context.waker().clone());
        Poll::Pending
    }

    pub(crate) fn add_demand(&self, demand: Demand) {
        let mut state = lock(&self.state);
        state.credit.add(demand);
        let sender = state.sender.take();
        drop(state);
        if let Some(sender) = sender {
            sender.wake();
        }
    }

    /// Takes no more items. Those that it has taken are only sent by [`Self::flush`].
    pub(crate) fn close(&self) {
        let mut state = lock(&self.state);
        state.is_closed = true;
        let wakers = [state.sender.take(), state.flusher.take()];
        drop(state);
        for waker in wakers.into_iter().flatten() {
            waker.wake();
        }
    }

    pub(crate) fn item_credit(&self) -> u32 {
        lock(&self.state).credit.items
    }

    pub(crate) fn is_closed(&self) -> bool {
        lock(&self.state).is_closed
    }
}

impl State {
    fn has_credit(&self) -> bool {
        self.credit.items > 0 && self.credit.bytes > 0
    }

    /// Pays for an item, if it can be taken now.
    fn take_turn(&mut self) -> Result<(), Obstacle> {
        if self.is_closed {
            return Err(Obstacle::Closed);
        }
        if !self.has_credit() {
            return Err(Obstacle::NoCredit);
        }
        if self.must_yield {
            return Err(Obstacle::MustYield);
        }
        self.credit.items -= 1;
        Ok(())
    }

    fn add(&mut self, term: &[u8]) {
        if self.count == 0 {
            self.batch.reserve(self.last_size + self.last_size / 8 + 256);
            encode::list_header(&mut self.batch, 0);
        }
        self.batch.extend_from_slice(term);
        self.count += 1;
    }

    /// Returns whether the next item has credit, and is due neither for a look at the clock nor for a flush.
    #[inline]
    fn next_item_only_joins_batch(&self) -> bool {
        self.count >= CLOCK_INTERVAL && !(self.count + 1).is_multiple_of(CLOCK_INTERVAL) && self.credit.items > 1
    }

    /// Adds an item to a batch that has begun. If that would fill the batch, it returns the item's term instead.
    #[inline]
    fn encode_in_batch(&mut self, item: &impl Serialize) -> Result<Option<Vec<u8>>, serde::Error> {
        let start = self.batch.len();
        serde::write(item, &mut self.batch).inspect_err(|_| self.batch.truncate(start))?;
        if self.batch.len() >= BATCH_SIZE {
            return Ok(Some(self.batch.split_off(start)));
        }
        self.count += 1;
        self.credit.items -= 1;
        Ok(None)
    }

    /// Returns whether the batch is overdue. The next send then yields, because the task that writes it may wait for this thread.
    fn check_clock(&mut self) -> bool {
        let now = Instant::now();
        let is_overdue = self.checked_at.is_none_or(|at| now - at >= MAX_HOLD_TIME);
        if is_overdue {
            self.checked_at = Some(now);
            self.must_yield = true;
        }
        is_overdue
    }

    fn take_list(&mut self, has_single: bool) -> Option<Vec<u8>> {
        let count = std::mem::take(&mut self.count);
        let is_announcement = has_single && !self.has_sent_list;
        if count == 0 && !is_announcement {
            return None;
        }
        self.has_sent_list = true;
        let mut list = std::mem::take(&mut self.batch);
        if let Some(length) = list.get_mut(1..5) {
            length.copy_from_slice(&count.to_be_bytes());
        }
        list.push(tag::NIL);
        self.last_size = list.len();
        Some(list)
    }
}
