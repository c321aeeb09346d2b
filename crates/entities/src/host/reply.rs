//! Sends a request's reply or failure to its router.

use std::sync::atomic::{AtomicBool, AtomicU8, AtomicU64, AtomicUsize, Ordering::Relaxed};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use beamline_node::internal::hosting::ReplyTo;
use beamline_node::internal::{Fault, FaultCause, TooLarge};
use beamline_service::internal::Outbox;
use beamline_term::{Pid, Term};
use bytes::Bytes;

use super::overload::CommitTimer;
use crate::client::Shortcut;
use crate::clock::{Clock, micros};
use crate::frame::{FailureCode, FailureFrame, Headers, Kind};
use crate::protocol::Shard;
use crate::protocol::times::{LONG_POLL_TIME, REPLY_TIME};

/// With this many queued bytes, a reply may wait for so long that it needs a deadline.
const BACKLOG: usize = 256 << 10;

/// A connected router, with the queue for its replies.
pub(super) struct Client {
    /// The router's link process.
    pub(super) pid: Pid,
    pub(super) outbox: Outbox,
    /// Set if it is this host's own router.
    pub(super) shortcut: Option<Shortcut>,
    pub(super) clock: Clock,
    /// The number of requests that have no reply yet.
    pub(super) unanswered: AtomicUsize,
    pub(super) max_reply_size: usize,
    pub(super) idle_timeout: Duration,
}

/// A request that must get one answer. Dropping it fails the request, so that a crash leaves no caller waiting.
pub(super) struct PendingReply {
    client: Arc<Client>,
    number: u64,
    shard: Shard,
    is_answered: AtomicBool,
    pub(super) took_shortcut: bool,
    /// Whether it is a cast that has taken the shortcut, and is queued.
    pub(super) is_confirmed: AtomicBool,
    pub(super) is_long_poll: bool,
    is_read: AtomicBool,
    /// When the caller gives up, in the host's microseconds.
    pub(super) deadline: Option<u64>,
    /// When nobody waits for the reply any longer, if the router has sent a hint, and otherwise 0.
    pub(super) hint: AtomicU64,
    /// The mark and the depth of the [`Wait`](crate::frame::Wait) that followed the request, or 0.
    pub(super) mark: AtomicU64,
    pub(super) depth: AtomicU8,
    /// Set if the entity's queue wants to know how long the reply waits for its commit.
    pub(super) commit_timer: OnceLock<Box<CommitTimer>>,
}

impl PendingReply {
    pub(super) fn new(client: &Arc<Client>, shard: Shard, number: u64) -> PendingReply {
        client.unanswered.fetch_add(1, Relaxed);
        PendingReply {
            client: Arc::clone(client),
            number,
            shard,
            is_answered: AtomicBool::new(false),
            took_shortcut: false,
            is_confirmed: AtomicBool::new(false),
            is_long_poll: false,
            is_read: AtomicBool::new(false),
            deadline: None,
            hint: AtomicU64::new(0),
            mark: AtomicU64::new(0),
            depth: AtomicU8::new(0),
            commit_timer: OnceLock::new(),
        }
    }

    pub(super) fn is(&self, client: &Arc<Client>, number: u64) -> bool {
        self.number == number && Arc::ptr_eq(&self.client, client)
    }

    /// Takes the times and the kind of a call from its headers.
    pub(super) fn apply(&mut self, headers: &Headers, now: u64) {
        self.is_long_poll = headers.is_long_poll;
        self.deadline = headers.start_within.map(|time| now.saturating_add(micros(time)));
        *self.hint.get_mut() = headers.hint.map_or(0, |time| now.saturating_add(micros(time)));
    }

    /// Returns the time after which a reply is useless. For a forwarded call, that is later than the deadline for its start.
    pub(super) fn needed_by(&self) -> Option<u64> {
        match self.hint.load(Relaxed) {
            0 => self.deadline,
            hint => Some(hint),
        }
    }

    /// Rejects the request if its deadline has passed, and returns whether it did.
    pub(super) fn expire(&self, now: u64) -> bool {
        let is_expired = self.deadline.is_some_and(|deadline| now >= deadline);
        if is_expired {
            self.send_failure(FailureCode::Expired, "");
        }
        is_expired
    }

    pub(super) fn send(&self, reply: &[u8]) {
        self.answer(Kind::Return, &self.number.to_be_bytes(), reply);
    }

    /// Sends a part of some states. A spare buffer would outlast it, and take a hand-over beyond its budget of memory.
    pub(super) fn send_part(&self, part: &[u8]) {
        if self.mark_answered() {
            let head = self.number.to_be_bytes();
            self.client.outbox.push(Kind::Return as u8, self.shard.into(), &head, Bytes::copy_from_slice(part));
        }
    }

    /// Confirms a cast. On the shortcut, its router is further up the stack, and gets no frame.
    pub(super) fn confirm(&self) {
        if self.took_shortcut {
            self.is_confirmed.store(self.mark_answered(), Relaxed);
        } else {
            self.send(&[]);
        }
    }

    pub(super) fn send_failure(&self, code: FailureCode, text: &str) {
        self.send_failure_with_cause(code, text, "");
    }

    fn send_failure_with_cause(&self, code: FailureCode, text: &str, cause: &str) {
        self.answer(Kind::Failure, &[], &FailureFrame::encode(self.number, code, text, cause));
    }

    pub(super) fn is_answered(&self) -> bool {
        self.is_answered.load(Relaxed)
    }

    /// Returns `false` if the request already has its answer.
    fn mark_answered(&self) -> bool {
        let is_first = !self.is_answered.swap(true, Relaxed);
        if is_first {
            self.client.unanswered.fetch_sub(1, Relaxed);
            if let Some(timer) = self.commit_timer.get() {
                timer.stop(self.client.clock.micros());
            }
        }
        is_first
    }

    fn answer(&self, kind: Kind, head: &[u8], body: &[u8]) {
        if self.mark_answered() {
            let queued = self.client.outbox.push_slice(kind as u8, self.shard.into(), head, body);
            if let Some(deadline) = self.deadline.filter(|_| queued > BACKLOG) {
                let left = Duration::from_micros(deadline.saturating_sub(self.client.clock.micros()));
                self.client.outbox.withdraw(self.number, left + REPLY_TIME);
            }
        }
    }
}

impl ReplyTo for PendingReply {
    fn caller(&self) -> &Pid {
        &self.client.pid
    }

    fn reply(&self, reply: &[u8]) {
        if reply.len() > self.client.max_reply_size {
            let too_large = TooLarge { size: reply.len(), limit: self.client.max_reply_size };
            return self.send_failure(FailureCode::Exited, &format!("the reply was not sent, because {too_large}"));
        }
        let Some(shortcut) = self.client.shortcut.as_ref().filter(|_| self.took_shortcut) else {
            return self.send(reply);
        };
        if self.mark_answered() {
            shortcut.reply(self.number, Bytes::copy_from_slice(reply));
        }
    }

    fn reject(&self, explanation: &str) {
        self.send_failure(FailureCode::NotUnderstood, explanation);
    }

    fn unavailable(&self, explanation: &str) {
        self.send_failure(FailureCode::StartFailed, explanation);
    }

    fn overloaded(&self) {
        self.send_failure(FailureCode::Overloaded, "");
    }

    fn fail(&self, reason: &Term) {
        let Fault { message, cause } = Fault::from_reason(reason);
        self.send_failure_with_cause(FailureCode::Exited, &message, cause.map_or("", FaultCause::name));
    }

    fn lose(&self, explanation: &str) {
        if self.is_read.load(Relaxed) { self.unavailable(explanation) } else { self.fail(&explanation.into()) }
    }

    fn mark_as_read(&self) {
        self.is_read.store(true, Relaxed);
    }

    /// The next poll must arrive before the entity stops as idle, or each would load it again.
    fn long_poll_time(&self) -> Option<Duration> {
        let deadline = self.deadline.filter(|_| self.is_long_poll)?;
        let left = Duration::from_micros(deadline.saturating_sub(self.client.clock.micros()));
        Some(LONG_POLL_TIME.min(left / 5 * 4).min(self.client.idle_timeout / 2))
    }
}

impl Drop for PendingReply {
    fn drop(&mut self) {
        if !*self.is_answered.get_mut() {
            let code = if *self.is_read.get_mut() { FailureCode::StartFailed } else { FailureCode::Exited };
            self.send_failure(code, "it exited or dropped its `Caller` without a reply");
        }
    }
}
