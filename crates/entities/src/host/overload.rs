//! Applies the [rule for overload](OverloadRule) to the queue of one entity.
//!
//! Only the head of the queue is ever refused, so the requests that run keep their order.

use std::collections::VecDeque;

use beamline_node::internal::overload::{Backlog, Ending, OverloadRule, QueuedCall, method_key};
use beamline_term::codec::{Decoder, tag};

use super::Settings;
use super::slot::Request;

/// The backlog is estimated from this many requests, which are spread over the queue.
const SAMPLES: usize = 16;

/// An idle entity frees the rule's state after this many microseconds.
const IDLE_TIME: u64 = 1_000_000;

/// The rule's state, which an entity only has while calls have to wait for it.
#[derive(Default)]
pub(super) struct Overload(Option<Box<State>>);

const _: () = assert!(size_of::<Overload>() == size_of::<usize>(), "every idle entity has one");

#[derive(Default)]
struct State {
    rule: OverloadRule,
    /// The running call if the rule watches it, and its start.
    running: Option<(QueuedCall, u64)>,
}

pub(super) enum Verdict {
    Run,
    /// Report the call's end with [`Overload::finish`].
    RunTimed,
    Refuse,
}

impl Overload {
    /// Decides about the request whose turn it is.
    #[inline]
    pub(super) fn judge(
        &mut self,
        head: &Request,
        behind: &VecDeque<Request>,
        now: u64,
        settings: &Settings,
    ) -> Verdict {
        let call = deadline_of(head).map(|deadline| QueuedCall { method: 0, arrived: head.arrived, deadline });
        let is_watched = |call: QueuedCall| match &self.0 {
            Some(state) => state.rule.watches(call, now),
            None => call.has_waited(now),
        };
        // A stopping shard waits for a call with a depth.
        let Some(call) = call.filter(|call| is_watched(*call) && head.depth() == 0) else { return Verdict::Run };
        let Some(method) = method_of(head, settings) else { return Verdict::Run };
        let call = QueuedCall { method, ..call };
        let state = self.0.get_or_insert_default();
        if state.rule.refuses(call, now, || backlog(call, has_early_hint(head), behind, settings)) {
            return Verdict::Refuse;
        }
        state.running = Some((call, now));
        Verdict::RunTimed
    }

    pub(super) fn finish(&mut self, now: u64) {
        if let Some(state) = &mut self.0
            && let Some((call, started)) = state.running.take()
        {
            state.rule.record(call, started, now, Ending::Finished);
        }
    }

    /// Stops watching the running call.
    pub(super) fn ignore_running(&mut self) {
        if let Some(state) = &mut self.0 {
            state.running = None;
        }
    }

    /// Frees the state of an entity that is waiting for work, once that has lasted for a while.
    pub(super) fn rest(&mut self, now: u64) {
        self.0.take_if(|state| now.saturating_sub(state.rule.last_busy()) > IDLE_TIME);
    }
}

fn deadline_of(request: &Request) -> Option<u64> {
    if request.is_cast || request.reply.is_long_poll { None } else { request.reply.needed_by() }
}

/// Returns whether a call comes from a method that is cancelled before the call's own timeout.
fn has_early_hint(request: &Request) -> bool {
    request.reply.needed_by().is_some_and(|time| request.reply.deadline.is_none_or(|deadline| time < deadline))
}

/// Tells methods apart by the atom that a request is or starts with. Returns `None` for the storage layer's own requests.
fn method_of(request: &Request, settings: &Settings) -> Option<u64> {
    let term = match &settings.storage {
        Some(storage) => (storage.method_request)(&request.term)?,
        None => &request.term,
    };
    let mut decoder = Decoder::from_slice(term);
    if decoder.peek_tag().is_ok_and(|first| first == tag::SMALL_TUPLE) {
        decoder.tuple_header().ok()?;
    }
    Some(decoder.atom().map_or(0, method_key))
}

/// Calls with an earlier deadline than the head's do not count, because many of them expire without running.
///
/// A dropped call is meant to run within its own timeout. So a call with an early hint only gives way to others of that kind.
fn backlog(head: QueuedCall, is_hinted: bool, behind: &VecDeque<Request>, settings: &Settings) -> Backlog {
    let mut latest_deadline = 0;
    let mut samples = 0;
    let mut same_method = 0;
    // The samples lie at uneven distances, or they could all miss the calls in a regular pattern of calls and casts.
    let step = behind.len().div_ceil(SAMPLES).max(1);
    for (number, end) in (0..behind.len()).rev().step_by(step).enumerate() {
        let request = &behind[end.saturating_sub(number * number / 2 % step)];
        samples += 1;
        if let Some(deadline) = deadline_of(request).filter(|deadline| *deadline >= head.deadline)
            && (!is_hinted || has_early_hint(request))
            && let Some(method) = method_of(request, settings)
        {
            latest_deadline = latest_deadline.max(deadline);
            same_method += usize::from(method == head.method);
        }
    }
    Backlog { latest_deadline, same_method: behind.len() * same_method / samples.max(1), slots: 1 }
}
