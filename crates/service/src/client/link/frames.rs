//! Handles the frames from a replica.

use std::sync::atomic::Ordering;
use std::task::Waker;

use beamline_node::Raise;
use beamline_node::internal::hosting;
use beamline_term::DecodeError;
use beamline_term::codec::{Decoder, Rope};
use beamline_term::serde::from_bytes;
use beamline_util::lock;
use bytes::Bytes;
use tokio::time::Instant;
use tracing::{info, warn};

use super::{Event, Link, State, Status};
use crate::channel::{Endpoint, Outbox, Oversized, ProtocolError};
use crate::client::failures::is_failure;
use crate::context::Output;
use crate::flow::{Batch, Demand};
use crate::frame::{self, Frame};
use crate::level::{LEVEL_NAMED, report_outdated};

impl Link {
    /// Returns the waker of the call that the frame belongs to.
    fn handle_frame(
        &self,
        state: &mut State,
        Frame { kind, call, payload }: Frame,
    ) -> Result<Option<Waker>, ProtocolError> {
        let has_failed = is_failure(kind, &payload);
        let event = match kind {
            frame::RETURN => Event::Returned(payload),
            frame::RAISE => Event::Raised(payload),
            frame::REJECTED => Event::Rejected(payload),
            frame::ITEM | frame::ITEMS => {
                Event::Items(Batch::read(kind, payload).ok_or(ProtocolError("invalid items"))?)
            }
            frame::DEMAND | frame::END => return handle_source_frame(state, Frame { kind, call, payload }),
            frame::OVERSIZED => return self.handle_oversized(state, call, &payload),
            _ => return self.handle_notice(state, kind, payload).map(|()| None),
        };
        // A call that is not in the table was cancelled.
        let Some(pending) = state.calls.get_mut(&call) else { return Ok(None) };
        if let Event::Items(batch) = &event {
            if !pending.credit.admit(batch) || (pending.has_item && batch.left() == 0) {
                return Err(ProtocolError("an item without demand"));
            }
            pending.has_item = true;
        } else {
            pending.has_failed = has_failed;
            state.headroom.survey.record_end(call, state.heard_at);
            state.failures.record(has_failed, state.heard_at);
            if kind != frame::REJECTED {
                state.headroom.record_progress();
                state.headroom.errors.record(has_failed, state.heard_at);
            } else if has_failed {
                state.headroom.record_rejection(pending.ahead, state.heard_at);
            }
        }
        Ok(pending.add(event))
    }

    #[cold]
    fn handle_oversized(&self, state: &mut State, call: u64, payload: &[u8]) -> Result<Option<Waker>, ProtocolError> {
        let Oversized { kind, too_large, .. } = Oversized::read(payload)?;
        if !matches!(kind, frame::RETURN | frame::RAISE | frame::REJECTED | frame::ITEM | frame::MESSAGE) {
            return Err(ProtocolError("a term above the limit for a message"));
        }
        warn!(peer = %self.node, "dropped a message from a replica, because {too_large}");
        // Each such frame of a call that has already failed would otherwise queue an event.
        let is_first = |call: &&mut super::PendingCall| !matches!(call.events.back(), Some(Event::Oversized(_)));
        Ok(state.calls.get_mut(&call).filter(is_first).and_then(|call| call.add(Event::Oversized(too_large))))
    }

    fn handle_notice(&self, state: &mut State, kind: u8, payload: Bytes) -> Result<(), ProtocolError> {
        match kind {
            frame::READY => {
                state.description = from_bytes(&payload).map_err(|_| ProtocolError("an invalid description"))?;
                if state.level.is_outdated() || (state.level < LEVEL_NAMED && state.description.packing.is_some()) {
                    report_outdated(&self.local, "a replica", &self.replica);
                    self.set_status(state, Status::Retiring);
                }
            }
            frame::MESSAGE => {
                self.deliver_message(&payload).map_err(|_| ProtocolError("a message without a recipient"))?
            }
            frame::PROBE => {
                state.round_trip.probe_answered(state.heard_at);
                state.is_scout = false;
                let microseconds = state.round_trip.estimate().and_then(|time| time.as_micros().try_into().ok());
                self.round_trip.store(microseconds.unwrap_or(u64::MAX), Ordering::Relaxed);
            }
            // No Rust process could own it, so the value would stay until this link closes.
            frame::RESOURCE => self.outbox.push(frame::CLOSE, 0, &[], payload),
            _ => {}
        }
        Ok(())
    }

    fn deliver_message(&self, term: &Bytes) -> Result<(), DecodeError> {
        let mut decoder = Decoder::new(term);
        decoder.version()?;
        decoder.tuple_header()?;
        let to = decoder.pid()?;
        // A copy does not keep the whole batch in the recipient's mailbox.
        hosting::send_now(&self.local, to, Bytes::copy_from_slice(&decoder.rest()));
        Ok(())
    }
}

/// Passes on the news about a call's source. Frames of one kind share an event, so that they cannot pile up.
fn handle_source_frame(state: &mut State, frame: Frame) -> Result<Option<Waker>, ProtocolError> {
    let Some(pending) = state.calls.get_mut(&frame.call).filter(|call| call.has_source) else { return Ok(None) };
    if frame.kind == frame::END {
        let is_first = !pending.events.iter().any(|event| matches!(event, Event::Expired));
        return Ok(if is_first { pending.add(Event::Expired) } else { None });
    }
    let demand = Demand::read(&frame.payload).ok_or(ProtocolError("an invalid demand"))?;
    if let Some(Event::Demand(earlier)) = pending.events.back_mut() {
        *earlier = earlier.plus(demand);
        return Ok(None);
    }
    Ok(pending.add(Event::Demand(demand)))
}

impl Output for Link {
    fn send(&self, kind: u8, call: u64, term: Vec<u8>) -> Result<(), Raise> {
        self.outbox.send(kind, call, term)
    }

    fn send_rope(&self, kind: u8, call: u64, term: Rope) -> Result<(), Raise> {
        self.outbox.send_rope(kind, call, term)
    }

    fn is_open(&self) -> bool {
        self.outbox.is_open()
    }
}

impl Endpoint for Link {
    fn outbox(&self) -> &Outbox {
        &self.outbox
    }

    fn handle(&self, mut frames: impl Iterator<Item = Frame>) -> Result<(), ProtocolError> {
        let mut wakers = Vec::with_capacity(frames.size_hint().0);
        let mut state = lock(&self.state);
        state.silent_ticks = 0;
        state.heard_at = Instant::now();
        let handled =
            frames.try_for_each(|frame| self.handle_frame(&mut state, frame).map(|waker| wakers.extend(waker)));
        if state.status == Status::Frozen {
            info!(peer = %self.node, "a silent replica responds again");
        }
        if handled.is_ok() && matches!(state.status, Status::Opening | Status::Frozen) {
            self.set_status(&mut state, Status::Ready);
        }
        // A caller that woke earlier would only wait for the lock.
        drop(state);
        for waker in wakers {
            waker.wake();
        }
        handled
    }

    fn is_busy(&self) -> bool {
        lock(&self.state).calls.len() > 1
    }
}
