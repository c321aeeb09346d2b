//! Decides when a host takes shards, commits batches and checks its fences.
//!
//! A task asks the [`Writer`] for its next [`Request`], carries out its [`Effect`]s, and passes it the [`Answer`]. Only
//! one request is in flight, so the writer always knows each stamp. `batch` has the rules for a commit that fails.

mod batch;
mod penalties;
#[cfg(test)]
mod tests;

use std::sync::Arc;
use std::time::Duration;

use self::batch::{Batch, Flight};
use self::penalties::Penalties;
use super::journal::Journal;
use super::rows::{Claim, EntityWrite, Fence, Id, Shard, ShardWrite, Stamp};
use super::times::next_pause;
use crate::error::StoreError;

pub(crate) const LOST: &str = "the store did not confirm the commit, so the request may or may not have taken effect";

#[derive(Debug)]
pub(crate) enum Request {
    Take(Vec<Claim>),
    /// Drop this before the answer, or the writer has to copy the batch.
    Commit(Arc<Vec<ShardWrite>>),
    /// Writes without rows. Their success does not always show that the store is healthy: a full disk still takes them.
    Probe {
        writes: Vec<ShardWrite>,
        shows_health: bool,
    },
    ReadFences,
    Pause(Duration),
}

pub(crate) enum Answer {
    /// The fences that were taken or read.
    Fences(Result<Vec<Fence>, StoreError>),
    /// The shards that have the new stamps of a commit or a probe.
    Written(Result<Vec<Shard>, StoreError>),
    Paused,
}

/// What the task must do before it passes the next answer.
#[derive(Debug)]
pub(crate) enum Effect<Output> {
    /// Send this output, and announce the tasks in these writes, which have applied.
    Release(Vec<Output>, Vec<ShardWrite>),
    /// This output must never be sent, for this reason.
    Fail(Vec<Output>, String),
    /// An entity's changes are dropped, so its tasks in them count as failed when they come up again.
    Dropped(Box<EntityWrite>, String),
    /// The store cannot take the changes of this entity, or even a new stamp for this shard.
    Blamed { shard: Shard, id: Option<Id>, error: String },
    /// The store has rejected the writes of this many shards. They may be the only ones that show a restore.
    Rejected(usize),
    /// This many shards have other stamps, although no later owner has taken them.
    Restored(usize),
    /// Each shard of a batch is confirmed or closed.
    Finished { time: Duration, changes: usize },
}

pub(crate) struct Writer<Output> {
    pub(crate) journal: Journal<Output>,
    phase: Phase<Output>,
    /// The chores take turns, so that none can starve another.
    chores: [Chore; 3],
    /// Each output is released once its claim was tried.
    claims: Vec<(Claim, Output)>,
    /// The pause after the last take, if that has failed.
    take_pause: Duration,
    /// Whether the store may have other stamps than the journal.
    doubts_fences: bool,
    batch: Batch,
    penalties: Penalties,
    /// When the last request was made.
    sent_at: Duration,
    effects: Vec<Effect<Output>>,
}

enum Phase<Output> {
    Idle,
    Taking(Vec<Output>),
    /// The claimants wait for a pause before they can ask again.
    TakeFailed(Vec<Output>),
    CheckingFences,
    Committing(Flight),
    Stopped,
}

#[derive(Clone, Copy)]
enum Chore {
    Take,
    CheckFences,
    Commit,
}

const CHORES: [Chore; 3] = [Chore::Take, Chore::CheckFences, Chore::Commit];

impl<Output> Writer<Output> {
    pub(crate) fn new(shards: u16, trust_time: Duration) -> Writer<Output> {
        Writer {
            journal: Journal::new(shards, trust_time),
            phase: Phase::Idle,
            chores: CHORES,
            claims: Vec::new(),
            take_pause: Duration::ZERO,
            doubts_fences: false,
            batch: Batch::default(),
            penalties: Penalties::default(),
            sent_at: Duration::ZERO,
            effects: Vec::new(),
        }
    }

    /// Asks for a shard. The output is released after the attempt, whatever its result. A stopped writer drops it.
    pub(crate) fn claim(&mut self, claim: Claim, output: Output) {
        if !matches!(self.phase, Phase::Stopped) {
            self.claims.push((claim, output));
        }
    }

    /// Returns whether a poll's fences differ from the journal's. A commit may have overtaken the poll, so the writer
    /// then reads them again itself.
    pub(crate) fn compare_fences(&mut self, polled: Vec<Fence>) -> bool {
        let differs = !self.changed_fences(polled).is_empty();
        self.doubts_fences |= differs;
        differs
    }

    /// Ends all sessions for good, and returns the output that must never be sent.
    pub(crate) fn stop(&mut self) -> Vec<Output> {
        self.phase = Phase::Stopped;
        self.claims.clear();
        self.journal.fences().iter().flat_map(|fence| self.journal.close(fence.shard)).collect()
    }

    /// Returns what to do next, once the last request has its answer. `stamp` must be a new random one.
    pub(crate) fn next_request(&mut self, now: Duration, stamp: Stamp) -> Option<Request> {
        self.sent_at = now;
        match &self.phase {
            Phase::Idle => self.next_part(now, stamp).or_else(|| self.next_chore(now, stamp)),
            Phase::TakeFailed(_) => Some(Request::Pause(self.take_pause)),
            Phase::Committing(flight) => Some(flight.request()),
            Phase::Taking(_) | Phase::CheckingFences | Phase::Stopped => None,
        }
    }

    pub(crate) fn answered(&mut self, answer: Answer, now: Duration) {
        match (std::mem::replace(&mut self.phase, Phase::Idle), answer) {
            (Phase::Taking(claimants), Answer::Fences(Ok(fences))) => {
                self.take_pause = Duration::ZERO;
                for fence in fences {
                    let dropped = self.journal.open(fence, self.sent_at);
                    self.fail(dropped, LOST);
                }
                self.effects.push(Effect::Release(claimants, Vec::new()));
            }
            (Phase::Taking(claimants), _) => {
                self.take_pause = next_pause(self.take_pause);
                self.phase = Phase::TakeFailed(claimants);
            }
            (Phase::TakeFailed(claimants), _) => self.effects.push(Effect::Release(claimants, Vec::new())),
            (Phase::CheckingFences, Answer::Fences(Ok(stored))) => self.close_changed(stored),
            // The next poll raises the doubt again.
            (Phase::CheckingFences | Phase::Idle, _) => {}
            (Phase::Committing(flight), answer) => self.continue_flight(flight, answer, now),
            (Phase::Stopped, _) => self.phase = Phase::Stopped,
        }
    }

    pub(crate) fn take_effects(&mut self) -> Vec<Effect<Output>> {
        std::mem::take(&mut self.effects)
    }

    fn next_chore(&mut self, now: Duration, stamp: Stamp) -> Option<Request> {
        for chore in self.chores {
            self.chores.rotate_left(1);
            let request = match chore {
                Chore::Take => self.take_shards(),
                Chore::CheckFences => self.check_fences(),
                Chore::Commit => self.next_batch(now, stamp),
            };
            if request.is_some() {
                return request;
            }
        }
        self.chores = CHORES;
        None
    }

    fn take_shards(&mut self) -> Option<Request> {
        if self.claims.is_empty() {
            return None;
        }
        let (mut claims, claimants): (Vec<_>, Vec<_>) = std::mem::take(&mut self.claims).into_iter().unzip();
        claims.sort_by_key(|claim| (claim.shard, u64::MAX - claim.token));
        claims.dedup_by_key(|claim| claim.shard);
        claims.retain(|claim| self.journal.fence(claim.shard).is_none_or(|fence| fence.token != claim.token));
        if claims.is_empty() {
            self.effects.push(Effect::Release(claimants, Vec::new()));
            return None;
        }
        self.phase = Phase::Taking(claimants);
        Some(Request::Take(claims))
    }

    fn check_fences(&mut self) -> Option<Request> {
        if !std::mem::take(&mut self.doubts_fences) {
            return None;
        }
        self.phase = Phase::CheckingFences;
        Some(Request::ReadFences)
    }

    /// Returns the journal's fences whose stamps the store lacks, each with the store's token.
    fn changed_fences(&self, mut stored: Vec<Fence>) -> Vec<(Fence, Option<u64>)> {
        stored.sort_unstable_by_key(|fence| fence.shard);
        let mut changed = Vec::new();
        for own in self.journal.fences() {
            let found = stored.binary_search_by_key(&own.shard, |fence| fence.shard).ok().map(|index| stored[index]);
            if found.is_none_or(|found| found.stamp != own.stamp) {
                changed.push((own, found.map(|found| found.token)));
            }
        }
        changed
    }

    fn close_changed(&mut self, stored: Vec<Fence>) {
        let mut restored = 0;
        for (own, token) in self.changed_fences(stored) {
            restored += usize::from(token.is_none_or(|token| token <= own.token));
            self.close(own.shard, LOST);
        }
        if restored > 0 {
            self.effects.push(Effect::Restored(restored));
        }
    }

    fn close(&mut self, shard: Shard, reason: &str) {
        let dropped = self.journal.close(shard);
        self.fail(dropped, reason);
    }

    fn fail(&mut self, outputs: Vec<Output>, reason: &str) {
        if !outputs.is_empty() {
            self.effects.push(Effect::Fail(outputs, reason.to_owned()));
        }
    }
}
