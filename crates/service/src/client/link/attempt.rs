//! The caller's handle for one call on a link.

use std::collections::hash_map::Entry;
use std::future::poll_fn;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use beamline_term::Term;
use beamline_util::lock;
use bytes::Bytes;
use tokio::time::Instant;

use super::{Event, Link, PendingCall, State, TICK};
use crate::flow::{Demand, Direction, Producer};
use crate::frame;
use crate::packing::ReplyForm;

/// A call on one replica. Dropping it cancels the call.
pub(in crate::client) struct Attempt {
    pub(in crate::client) link: Arc<Link>,
    id: u64,
    /// Whether the link still has an entry for the call.
    is_registered: bool,
    /// When the call started, if its duration says something about the replica.
    measured_from: Option<Instant>,
}

impl Attempt {
    pub(super) fn new(link: Arc<Link>, id: u64, measured_from: Option<Instant>) -> Attempt {
        Attempt { link, id, is_registered: true, measured_from }
    }

    /// Waits for the call's result, but only until the link's next tick. Returns `None` then, or on any other event,
    /// which [`Self::next`] can still read.
    pub(in crate::client) fn poll_result(&mut self, context: &Context<'_>) -> Poll<Option<Bytes>> {
        let State { calls, latency, headroom, heard_at, last_overdue_id, .. } = &mut *lock(&self.link.state);
        let Entry::Occupied(mut entry) = calls.entry(self.id) else { return Poll::Ready(None) };
        let call = entry.get_mut();
        if let Some(Event::Returned(term)) = call.ending.take_if(|event| matches!(event, Event::Returned(_))) {
            self.is_registered = false;
            let PendingCall { has_failed, ahead, .. } = entry.remove();
            if !has_failed {
                let duration = self.measured_from.map_or(Duration::ZERO, |started| *heard_at - started);
                latency.record(duration, *heard_at);
                headroom.record_reply(duration, ahead, *heard_at);
            }
            return Poll::Ready(Some(term));
        }
        if call.has_ended || !call.events.is_empty() || self.id <= *last_overdue_id {
            return Poll::Ready(None);
        }
        call.waker = Some(context.waker().clone());
        Poll::Pending
    }

    /// Waits for the next event. No more events arrive after the call has ended.
    pub(in crate::client) async fn next(&mut self) -> Event {
        let event = poll_fn(|context| self.poll_event(context)).await;
        if matches!(event, Event::Rejected(_)) {
            self.measured_from = None;
        }
        event
    }

    pub(in crate::client) fn poll_event(&self, context: &Context<'_>) -> Poll<Event> {
        let mut state = lock(&self.link.state);
        let Some(call) = state.calls.get_mut(&self.id) else { return Poll::Ready(Event::Lost) };
        if let Some(event) = call.events.pop_front().or_else(|| call.ending.take()) {
            return Poll::Ready(event);
        }
        call.waker = Some(context.waker().clone());
        Poll::Pending
    }

    /// Returns whether plain calls have used the link lately.
    pub(in crate::client) fn shares_link(&self) -> bool {
        let state = lock(&self.link.state);
        state.called_at.is_some_and(|at| state.heard_at - at < TICK)
    }

    /// Lets the replica send more items.
    pub(in crate::client) fn add_demand(&self, demand: Demand) {
        if let Some(call) = lock(&self.link.state).calls.get_mut(&self.id) {
            call.credit.add(demand);
        }
        self.link.outbox.push_term(frame::DEMAND, self.id, demand.encode());
    }

    /// Returns the sender of the items for the call's source.
    pub(in crate::client) fn producer(&self) -> Producer {
        Producer::new(Arc::clone(&self.link) as _, self.id, ReplyForm::default(), Direction::ToMethod)
    }

    /// Tells the method that its source is whole.
    pub(in crate::client) fn end_items(&self) {
        self.link.outbox.push_term(frame::END, self.id, frame::encoded(&Term::nil()));
    }
}

impl Drop for Attempt {
    fn drop(&mut self) {
        if !self.is_registered {
            return;
        }
        let mut state = lock(&self.link.state);
        let Some(PendingCall { has_ended, has_failed, has_source, ahead, .. }) = state.calls.remove(&self.id) else {
            return;
        };
        if let Some(started) = self.measured_from.filter(|_| !has_failed) {
            let now = Instant::now();
            if has_ended {
                state.latency.record(now - started, now);
                state.headroom.record_reply(now - started, ahead, now);
            } else {
                state.latency.record_at_least(now - started, now);
                state.headroom.record_duration(now - started, now);
                state.headroom.survey.record_end(self.id, now);
            }
        }
        drop(state);
        if !has_ended {
            self.link.outbox.push_term(frame::CANCEL, self.id, frame::encoded(&Term::nil()));
            // Withdrawing items would leave a gap before their end, and take the cancellation along.
            if !has_source {
                self.link.outbox.withdraw(self.id, Duration::ZERO);
            }
        }
    }
}
