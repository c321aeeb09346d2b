//! A shard whose entities are stopping.
//!
//! It *holds* new requests, and rejects them as moved once it has stopped. It still runs those that some stopping shard
//! waits for, or entities that call each other could never finish. An entity that has stopped restarts for that, with
//! its saved state.
//!
//! In a `WAIT` frame, a depth above 0 means that a stopping entity waits for the request, directly or through others,
//! so the host runs it. Beyond 64 it rejects it as a cycle. If an entity is still busy after 1 s, the shard's other
//! entities work as usual until it has caught up. That time doubles with each repeat.

use std::collections::{HashSet, VecDeque};
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use beamline_util::lock;
use tracing::error;

use super::{Phase, ShardTable, Table};
use crate::client::Waiter;
use crate::clock::micros;
use crate::frame::{FailureCode, MAX_PATH_LENGTH, Wait};
use crate::host::reply::PendingReply;
use crate::host::slot::Request;
use crate::protocol::{Shard, StopReason};

/// How long a slow entity first holds up the others of its shard. It doubles each time, so that the shard stops in the end.
const FIRST_PATIENCE: Duration = Duration::from_secs(1);

pub(super) struct Closing {
    reason: StopReason,
    since: Duration,
    round: Round,
    patience: Duration,
    held: VecDeque<(Arc<str>, Request)>,
    held_bytes: usize,
}

enum Round {
    /// All entities were asked to stop at this time.
    Stopping(Duration),
    /// The other entities work as usual until these have caught up. They may be waiting for one of the others in a way that
    /// the host cannot see, such as through a service.
    WaitingFor(HashSet<Arc<str>>),
}

impl Closing {
    pub(super) fn lets_through(&self, id: &str) -> bool {
        matches!(&self.round, Round::WaitingFor(slow) if !slow.contains(id))
    }

    pub(super) fn hold(&mut self, id: &str, mut request: Request, limit: usize) {
        if !self.can_hold() {
            request.reply.send_failure(FailureCode::Moved, "");
        } else if self.held_bytes >= limit {
            request.reply.send_failure(FailureCode::Overloaded, "");
        } else {
            request.unpin();
            self.held_bytes += request.size();
            self.held.push_back((id.into(), request));
        }
    }

    /// In a conflict, the other copy can take the request at once.
    fn can_hold(&self) -> bool {
        self.reason != StopReason::Conflict
    }

    fn reject_held(&mut self) {
        for (_, request) in self.held.drain(..) {
            request.reply.send_failure(FailureCode::Moved, "");
        }
    }
}

impl Table {
    pub(in crate::host) fn set_drain_deadline(&self, time: Duration) {
        self.drain_deadline.get_or_init(|| time);
    }

    /// Asks a shard's entities to stop. Returns whether it has stopped already.
    pub(in crate::host) fn close(&self, shard: Shard, reason: StopReason) -> bool {
        let mut table = self.shard(shard);
        let since = self.clock.now();
        let round = Round::Stopping(since);
        let closing = Closing { reason, since, round, patience: FIRST_PATIENCE, held: VecDeque::new(), held_bytes: 0 };
        table.phase = Phase::Closing(Box::new(closing));
        self.stop_all(&mut table, since);
        self.finish_closing(&mut table)
    }

    fn stop_all(&self, table: &mut ShardTable, now: Duration) {
        let Phase::Closing(closing) = &mut table.phase else { return };
        closing.round = Round::Stopping(now);
        for slot in table.slots.values() {
            while let Some(request) = slot.take_back_call() {
                if closing.can_hold() && table.token.is_some() {
                    closing.held_bytes += request.size();
                    closing.held.push_front((Arc::clone(&slot.id), request));
                } else {
                    request.reply.send_failure(FailureCode::Moved, "");
                }
            }
            let mut state = slot.state();
            state.is_behind = !state.has_own_limit || state.has_requests();
            drop(state);
            self.stop(slot, closing.reason);
        }
    }

    /// Records that entities wait for a request. Returns the requests that its entity waits for in turn.
    pub(in crate::host) fn follow_wait(
        self: &Arc<Self>,
        shard: Shard,
        id: &str,
        is_meant: &dyn Fn(&PendingReply) -> bool,
        wait: &Wait,
    ) -> Option<Arc<Waiter>> {
        let mut table = lock(self.shards.get(usize::from(shard))?);
        if let Phase::Closing(closing) = &mut table.phase
            && wait.depth > 0
            && let Some(place) = closing.held.iter().rposition(|(_, request)| is_meant(&request.reply))
        {
            let (id, request) = closing.held.remove(place)?;
            closing.held_bytes -= request.size();
            if usize::from(wait.depth) > MAX_PATH_LENGTH {
                request
                    .reply
                    .send_failure(FailureCode::Cycle, "entities keep each other running while their shard stops");
                return None;
            }
            request.reply.depth.store(wait.depth, Relaxed);
            let reason = closing.reason;
            self.release(&mut table, shard, &id, request);
            self.stop(table.slots.get(&id)?, reason);
        }
        table.slots.get(id)?.follow_wait(is_meant, wait)
    }

    fn release(self: &Arc<Self>, table: &mut ShardTable, shard: Shard, id: &str, request: Request) {
        if let Some(waker) = self.enqueue(table, shard, id, request, self.clock.micros()) {
            waker.wake();
        }
    }

    /// Returns when a shard's entities are killed. Nobody waits for a move that only evens out the load.
    fn deadline(&self, closing: &Closing) -> Duration {
        let mut deadline = self.drain_deadline.get().copied().unwrap_or(Duration::MAX);
        if closing.reason != StopReason::Moved {
            deadline = deadline.min(closing.since.saturating_add(self.settings.stop_timeout));
        }
        deadline
    }

    pub(super) fn advance_closing(self: &Arc<Self>, table: &mut ShardTable, shard: Shard, now: Duration) {
        let closing = match &mut table.phase {
            Phase::Closing(closing) => closing,
            Phase::Killed => {
                for slot in table.slots.values() {
                    self.kill_entity(slot);
                }
                return;
            }
            Phase::Open | Phase::Closed => return,
        };
        let elapsed = now.saturating_sub(closing.since);
        let limit = self.deadline(closing).saturating_sub(closing.since);
        if elapsed >= limit {
            // A lost lease has its own line.
            if let Some(id) = table.slots.keys().min().filter(|_| closing.reason != StopReason::LeaseLost) {
                let count = table.slots.len();
                error!(kind = self.kind, shard, ?id, "killing {count} entities that did not stop within {limit:.0?}");
            }
            return self.kill_all(table);
        }
        let lease_end = Duration::from_micros(self.lease_end.load(Relaxed));
        let is_lease_ending = closing.reason == StopReason::LeaseLost && lease_end.saturating_sub(now) <= elapsed / 4;
        if elapsed >= limit / 8 * 7 || is_lease_ending {
            // It is better to lose the rest of a backlog than the state too.
            self.reject_all(table);
            return self.stop_all(table, now);
        }
        let may_wait = closing.reason == StopReason::Moved && elapsed < limit / 3;
        let slow = || table.slots.values().filter(|slot| slot.state().is_behind).map(|slot| &slot.id);
        match &closing.round {
            Round::Stopping(since) if now < since.saturating_add(closing.patience) => {}
            // No entity falls behind during this round, so the same number means the same entities.
            Round::WaitingFor(known) if may_wait && slow().count() == known.len() => {}
            _ if may_wait && slow().next().is_some() => closing.round = Round::WaitingFor(slow().cloned().collect()),
            Round::Stopping(_) => {}
            Round::WaitingFor(_) => {
                closing.patience = closing.patience.saturating_mul(2);
                return self.stop_all(table, now);
            }
        }
        let mut held = std::mem::take(&mut closing.held);
        held.retain(|(_, request)| !request.reply.expire(micros(now)));
        let (released, held): (VecDeque<_>, _) = held.into_iter().partition(|(id, _)| closing.lets_through(id));
        closing.held_bytes = held.iter().map(|(_, request)| request.size()).sum();
        closing.held = held;
        for (id, request) in released {
            self.release(table, shard, &id, request);
        }
    }

    /// Rejects every request that has not started, and all later ones.
    fn reject_all(&self, table: &mut ShardTable) {
        table.token = None;
        if let Phase::Closing(closing) = &mut table.phase {
            closing.reject_held();
        }
        for slot in table.slots.values() {
            self.reject_queue(slot, FailureCode::Moved, "");
        }
    }

    /// Kills the entities of a shard that is closing.
    pub(in crate::host) fn kill(&self, shard: Shard) {
        let mut table = self.shard(shard);
        if matches!(table.phase, Phase::Closing(_)) {
            self.kill_all(&mut table);
        }
    }

    fn kill_all(&self, table: &mut ShardTable) {
        self.reject_all(table);
        table.phase = Phase::Killed;
        for slot in table.slots.values() {
            // Between two callbacks, an entity exits by itself and leaves its state. The next sweep makes sure of that.
            slot.is_halted.store(true, Relaxed);
            self.stop(slot, StopReason::LeaseLost);
            if !slot.is_waiting.load(Relaxed) {
                self.kill_entity(slot);
            }
        }
    }

    /// Returns whether the shard was closing, and has just finished.
    pub(super) fn finish_closing(&self, table: &mut ShardTable) -> bool {
        let is_done = match &table.phase {
            // No other host will run it, and the entities of this host's other shards may still call it.
            Phase::Closing(closing) if closing.reason == StopReason::Shutdown && table.token.is_some() => {
                self.count() == 0
            }
            Phase::Closing(_) | Phase::Killed => table.slots.is_empty(),
            Phase::Open | Phase::Closed => false,
        };
        if is_done {
            self.reject_all(table);
            table.phase = Phase::Closed;
            table.slots.shrink_to_fit();
        }
        is_done
    }
}
