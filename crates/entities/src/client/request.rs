//! A pending request, and how it is sent to its host.

use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, Weak};
use std::task::Waker;
use std::time::Duration;

use beamline_service::internal::{MAX_INLINE_SIZE, hint_for};
use beamline_term::internal::spare_buffers::MessageBuffer;
use bytes::Bytes;
use tokio::task;
use tokio::time::Instant;

use super::retries::{Attempts, Lane, Retry};
use super::routes::{Host, Outcome, Owner};
use super::shortcut::Delivery;
use super::waiter::Waiter;
use crate::error::Failure;
use crate::frame::{self, Headers, Kind, RequestHead, Wait};
use crate::protocol::Shard;
use crate::protocol::times::SHORT_POLL_TIMEOUT;

/// How long an entity that is about to be killed waits for a shard.
const HURRIED_TIMEOUT: Duration = Duration::from_secs(1);

pub(super) struct Request {
    pub(super) kind: Kind,
    pub(super) hash: u64,
    pub(super) body: MessageBuffer,
    pub(super) started: Instant,
    pub(super) timeout: Duration,
    /// The end of the timeout, during which the request no longer starts.
    pub(super) margin_millis: u16,
    /// How soon after its start the method that makes the call is cancelled, if that is before the timeout.
    pub(super) hint: Option<Duration>,
    /// Whether the host's service passes it on for a caller without a router.
    pub(super) is_forwarded: bool,
    pub(super) is_long_poll: bool,
    pub(super) progress: Progress,
    pub(super) waker: Option<Waker>,
    /// Set if the request can be repeated.
    pub(super) attempts: Option<Box<Attempts>>,
    task: Option<task::Id>,
    sender: Option<Box<Sender>>,
}

pub(super) enum Progress {
    Waiting,
    /// It waits for its next attempt, or behind a request that does.
    Paused,
    Sent(Owner),
    Done(Outcome),
}

/// The entity that waits for a request.
struct Sender {
    waiter: Arc<Waiter>,
    mark: u64,
    /// The depth that the request's host was last told.
    reported_depth: Option<u8>,
}

impl Request {
    pub(super) fn new(kind: Kind, hash: u64, body: Vec<u8>, started: Instant, timeout: Duration) -> Request {
        Request {
            kind,
            hash,
            body: body.into(),
            started,
            timeout,
            margin_millis: 0,
            hint: None,
            is_forwarded: false,
            is_long_poll: false,
            progress: Progress::Waiting,
            waker: None,
            attempts: None,
            task: task::try_id(),
            sender: None,
        }
    }

    pub(super) fn set_waiter(&mut self, waiter: &Arc<Waiter>) {
        self.sender = Some(Box::new(Sender { waiter: Arc::clone(waiter), mark: rand::random(), reported_depth: None }));
    }

    /// Turns a long poll into an ordinary call.
    pub(super) fn shorten(&mut self) {
        self.is_long_poll = false;
        self.timeout = SHORT_POLL_TIMEOUT;
    }

    pub(super) fn lane(&self, number: u64) -> Lane {
        match &self.attempts {
            Some(attempts) if attempts.retry == Retry::InAnyOrder => Lane::Single(number),
            _ => Lane::Task(self.task, self.hash),
        }
    }

    pub(super) fn is_done(&self) -> bool {
        matches!(self.progress, Progress::Done(_))
    }

    /// Sets the outcome, and returns the waker of the caller.
    pub(super) fn finish(&mut self, outcome: Outcome) -> Option<Waker> {
        self.progress = Progress::Done(outcome);
        self.waker.take()
    }

    pub(super) fn fail(&mut self, mut failure: Failure) {
        if let Some(attempts) = &mut self.attempts {
            failure = attempts.verdict(failure);
        }
        if let Some(waker) = self.finish(Err(failure)) {
            waker.wake();
        }
    }

    /// Returns the time after its start at which the request fails, unless it makes progress.
    pub(super) fn limit(&self) -> Duration {
        let is_hurried = self.sender.as_ref().is_some_and(|sender| sender.waiter.is_hurried.load(Relaxed));
        match self.progress {
            Progress::Waiting | Progress::Paused if is_hurried => self.start_within().min(HURRIED_TIMEOUT),
            Progress::Waiting if self.is_long_poll => SHORT_POLL_TIMEOUT,
            Progress::Waiting | Progress::Paused => self.start_within(),
            Progress::Sent(_) => self.timeout,
            Progress::Done(_) => Duration::MAX,
        }
    }

    fn start_within(&self) -> Duration {
        self.timeout.saturating_sub(Duration::from_millis(self.margin_millis.into()))
    }

    /// Sends the request over the [shortcut](super::shortcut) if it can, and returns whether it did.
    pub(super) fn take_shortcut(&mut self, host: &Host, shard: Shard, owner: Owner, number: u64) -> bool {
        let is_small = matches!(self.kind, Kind::Call | Kind::Cast) && self.body.len() <= MAX_INLINE_SIZE;
        if !self.is_forwarded || !is_small || self.sender.is_some() {
            return false;
        }
        let Some(session) = host.local_session.as_ref().and_then(Weak::upgrade) else { return false };
        let headers = Headers {
            is_cast: self.kind == Kind::Cast,
            start_within: Some(self.start_within()),
            hint: self.hint,
            is_long_poll: self.is_long_poll,
            ..Headers::default()
        };
        self.progress =
            match session.try_request(shard, RequestHead { number, token: owner.token }, headers, &self.body) {
                Delivery::Declined => return false,
                Delivery::Pending => Progress::Sent(owner),
                Delivery::Confirmed => Progress::Done(Ok(Bytes::new())),
            };
        true
    }

    pub(super) fn send(&mut self, host: &Host, shard: Shard, owner: Owner, number: u64, waited: Duration) {
        let head = RequestHead { number, token: owner.token };
        if matches!(self.kind, Kind::Call | Kind::Cast) {
            let left = self.start_within().saturating_sub(waited);
            let send = |head: &[u8]| Kind::Request.send(&host.outbox, shard.into(), head, &self.body);
            if self.is_long_poll {
                send(&Headers::encode_long_poll(&head, left));
            } else if let Some(hint) = self.hint_for(host, waited) {
                send(&Headers::encode_with_hint(&head, left, hint));
            } else {
                send(&Headers::encode(&head, self.kind, left));
            }
        } else {
            self.kind.send(&host.outbox, shard.into(), &head.encode(), &self.body);
        }
        self.progress = Progress::Sent(owner);
        if let Some(sender) = &mut self.sender {
            sender.reported_depth = None;
            self.report_waiter(host, shard, number);
        }
    }

    /// Returns how soon a call must end on its host, if that is before its timeout.
    fn hint_for(&self, host: &Host, waited: Duration) -> Option<Duration> {
        let left = self.hint.filter(|hint| *hint > waited).map(|hint| hint - waited);
        let hint = hint_for(self.timeout.saturating_sub(waited), left, host.round_trip.estimate());
        hint.filter(|_| self.kind == Kind::Call)
    }

    /// Takes back the hint of a call that its method has dropped without running out of time. Such a call is meant to run.
    pub(super) fn detach(&self, host: &Host, shard: Shard, number: u64) {
        let is_early = |hint: Duration| self.started.elapsed() < hint - hint / 10;
        if !self.is_forwarded && self.hint.is_some_and(is_early) {
            Kind::Detach.send(&host.outbox, shard.into(), &[], &frame::encode_reference(number, &self.body));
        }
    }

    /// Returns whether the request's host has yet to hear something about its waiter.
    pub(super) fn has_news(&self) -> bool {
        self.sender.as_ref().is_some_and(|sender| sender.reported_depth != Some(sender.waiter.depth.load(Relaxed)))
    }

    pub(super) fn report_waiter(&mut self, host: &Host, shard: Shard, number: u64) {
        let Some(sender) = &mut self.sender else { return };
        let wait = sender.waiter.wait(sender.mark);
        sender.reported_depth = Some(wait.depth);
        self.send_wait(host, shard, number, &wait);
    }

    pub(super) fn send_wait(&self, host: &Host, shard: Shard, number: u64, wait: &Wait) {
        Kind::Wait.send(&host.outbox, shard.into(), &[], &wait.encode(number, &self.body));
    }
}
