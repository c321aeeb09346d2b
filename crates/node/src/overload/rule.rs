//! Decides whether the call at the head of a queue runs or is refused. It reads no clock, and all times are in microseconds.
//!
//! 1. A call that has waited, run and missed its deadline is a *strike*. Before the third strike, nothing is refused.
//! 2. After that, the head is refused if a call with a later deadline waits behind it and can still finish, and if
//!    - the head has less time left than the longest recent call of its method took, plus a reserve for the reply, or
//!    - it has used a quarter of its time, and the waiting calls of its method cannot all finish by the latest deadline.
//! 3. The strikes are forgotten once the queue has been empty for a moment, or its backlog has been short for a while.
//!
//! The second reason keeps the queue short, so replies arrive well before their deadlines.
//!
//! Callers who send again at once keep a healthy queue long, and a wrong estimate could refuse them for ever. So the rule measures
//! every call while it refuses some, and even a long backlog only keeps the strikes for a limited time.
//!
//! `Beamline.Replica.Overload` is the same rule in Elixir.

use std::hash::{BuildHasher, Hash};

const STRIKES: u8 = 3;

/// A call has waited once it has spent one part in this many of its time in the queue.
const WAIT_SHARE: u64 = 16;

/// One part in this many of a call's time is reserved for its reply, which can wait for a commit and the network.
const REPLY_SHARE: u64 = 16;

/// The strikes are forgotten after this many of their timeouts without another strike or a backlog of three quarters of a timeout.
const MEMORY: u64 = 4;

/// They are forgotten after this many without a strike in any case. An overload that lasts then costs three more late calls.
const MAX_MEMORY: u64 = 100;

/// The durations of this many methods are kept. Peers choose the methods' names.
const MAX_METHODS: usize = 32;

/// The state of one queue. It only needs to see the calls that it [watches](Self::watches).
#[derive(Default)]
pub struct OverloadRule {
    strikes: u8,
    /// The longest timeout among the strikes.
    timeout: u64,
    last_strike: u64,
    /// When the last strike was, or the last refusal with such a long backlog.
    last_trouble: u64,
    /// When a call that had waited last left the queue or ended.
    last_busy: u64,
    /// The method that has run last is at the end.
    methods: Vec<Durations>,
}

/// A call with a deadline.
#[derive(Clone, Copy, Debug)]
pub struct QueuedCall {
    /// The [key](method_key) of its method.
    pub method: u64,
    /// When it joined the queue.
    pub arrived: u64,
    /// When nobody waits for its reply any longer.
    pub deadline: u64,
}

/// The calls that wait behind the head of a queue.
#[derive(Clone, Copy, Debug)]
pub struct Backlog {
    /// Their latest deadline, or 0.
    pub latest_deadline: u64,
    /// How many of them have the head's method.
    pub same_method: usize,
    /// How many calls the queue runs at once.
    pub slots: usize,
}

/// How a call that has run has ended.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Ending {
    /// It ran to its end.
    Finished,
    /// It was cancelled, so it may have needed longer.
    Cancelled,
}

/// How long the recent calls of one method have run.
#[derive(Clone, Copy, Default)]
struct Durations {
    method: u64,
    mean: u64,
    /// The mean over a longer time, which one slow call hardly moves.
    average: u64,
    /// This sinks towards the mean with each call.
    longest: u64,
}

/// Returns the number by which the rule tells a method from the others.
pub fn method_key(name: impl Hash) -> u64 {
    foldhash::fast::FixedState::default().hash_one(name)
}

impl QueuedCall {
    /// Returns whether the queue has taken a noticeable part of the call's time.
    #[inline]
    pub fn has_waited(&self, now: u64) -> bool {
        now.saturating_sub(self.arrived) > self.timeout() / WAIT_SHARE
    }

    fn timeout(&self) -> u64 {
        self.deadline.saturating_sub(self.arrived)
    }
}

impl OverloadRule {
    /// Returns whether to ask the rule about a call whose turn it is, and to record its end.
    pub fn watches(&self, call: QueuedCall, now: u64) -> bool {
        call.has_waited(now) || (self.strikes >= STRIKES && !self.has_forgotten(now))
    }

    /// Returns whether to refuse a call whose turn it is.
    pub fn refuses(&mut self, call: QueuedCall, now: u64, backlog: impl FnOnce() -> Backlog) -> bool {
        if !call.has_waited(now) {
            return false;
        }
        let Durations { mean, average, longest, .. } = self.durations(call.method).unwrap_or_default();
        // Even an overloaded queue runs empty now and then, but not for as long as a call can take.
        let rest = self.methods.last().map_or(0, |last| last.longest).min(self.timeout / 2);
        let has_rested = call.arrived.saturating_sub(self.last_busy) > rest;
        if has_rested || self.has_forgotten(now) {
            self.strikes = 0;
            self.timeout = 0;
        }
        self.last_busy = now;
        if self.strikes < STRIKES {
            return false;
        }
        let Backlog { latest_deadline, same_method, slots } = backlog();
        let time_for_all = latest_deadline.saturating_sub(now);
        if latest_deadline <= call.deadline || time_for_all <= mean {
            return false;
        }
        let is_at_risk = call.deadline.saturating_sub(now) <= longest.saturating_add(call.timeout() / REPLY_SHARE);
        let is_old = now.saturating_sub(call.arrived) > call.timeout() / 4;
        let work = |each: u64| each.saturating_add(each.saturating_mul(same_method as u64) / slots.max(1) as u64);
        let is_refused = is_at_risk || (is_old && work(mean) > time_for_all);
        if is_refused && work(mean.min(average)) > call.timeout() / 4 * 3 {
            self.last_trouble = now;
        }
        is_refused
    }

    /// Records the end of a call.
    pub fn record(&mut self, call: QueuedCall, started: u64, now: u64, ending: Ending) {
        let has_waited = call.has_waited(started);
        if has_waited {
            self.last_busy = now;
        }
        // The caller's timer can cancel a call a moment before its deadline on this clock.
        let tolerance = if ending == Ending::Cancelled { call.timeout() / 20 } else { 0 };
        let is_late = now.saturating_add(tolerance) > call.deadline;
        if is_late && has_waited {
            self.strikes = self.strikes.saturating_add(1);
            self.timeout = self.timeout.max(call.timeout());
            self.last_strike = now;
            self.last_trouble = now;
        }
        if is_late || ending == Ending::Finished {
            self.measure(call.method, now.saturating_sub(started), ending);
        }
    }

    /// Returns when a call that had waited was last seen.
    pub fn last_busy(&self) -> u64 {
        self.last_busy
    }

    fn has_forgotten(&self, now: u64) -> bool {
        let is_over = |since: u64, timeouts| now.saturating_sub(since) > self.timeout.saturating_mul(timeouts);
        is_over(self.last_trouble, MEMORY) || is_over(self.last_strike, MAX_MEMORY)
    }

    fn durations(&self, method: u64) -> Option<Durations> {
        self.methods.iter().rfind(|known| known.method == method).copied()
    }

    fn measure(&mut self, method: u64, ran: u64, ending: Ending) {
        let Durations { mean, average, longest, .. } =
            self.durations(method).unwrap_or(Durations { method, mean: ran, average: ran, longest: ran });
        let (sample, peak) = match ending {
            Ending::Finished => (ran, ran),
            Ending::Cancelled => (ran.max(mean), ran.saturating_mul(2)),
        };
        let mean = mean - mean / 8 + sample / 8;
        let average = average - average / 64 + sample / 64;
        let longest = peak.max(longest - longest.saturating_sub(mean) / 16);
        self.methods.retain(|known| known.method != method);
        if self.methods.len() == MAX_METHODS {
            self.methods.remove(0);
        }
        self.methods.push(Durations { method, mean, average, longest });
    }
}
