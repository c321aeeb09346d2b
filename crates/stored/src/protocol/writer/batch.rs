//! Gets one batch into the store, or fails only the entities whose changes the store cannot take.
//!
//! A batch is sent until the store answers, and its stamps let it apply only once. After a failure, the writer *probes*
//! the same shards with empty writes until one succeeds, so an outage costs no copies of the data.
//!
//! A rejected batch is halved at once. One that gets stuck, or is interrupted three times, while its probes succeed is sent
//! entity by entity. In the end, one entity fails alone. Its requests fail and it loads again,
//! while its shard's session goes on.

use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use beamline_node::ErrorChain;
use beamline_term::escape_controls;

use super::penalties::Standing;
use super::{Answer, Effect, LOST, Phase, Request, Writer};
use crate::error::{Cause, StoreError};
use crate::protocol::rows::{EntityWrite, Shard, ShardWrite, Stamp};
use crate::protocol::times::next_pause;

/// How often a part can be interrupted while the store works, before its data is suspected. Getting stuck once is enough.
const MAX_INTERRUPTIONS: u32 = 3;

/// One entity's share of a batch. Without an entity, the shard only gets a new stamp.
type Item = (Shard, Option<EntityWrite>);

#[derive(Default)]
pub(super) struct Batch {
    /// `None` between two batches.
    started: Option<Duration>,
    changes: usize,
    /// What was split off, and has yet to be sent.
    parts: VecDeque<Part>,
}

/// Some of a batch, which is sent as one request.
struct Part {
    items: Vec<Item>,
    /// Whether it has one entity, and was split off to test that.
    is_on_trial: bool,
}

/// A batch or a part, from its first request until the store has answered or its data is suspected.
pub(super) struct Flight {
    writes: Arc<Vec<ShardWrite>>,
    is_on_trial: bool,
    step: Step,
    /// How often in a row it has failed while the store worked.
    interruptions: u32,
    pause: Duration,
}

/// A step only has a setback while that may come from the data.
enum Step {
    Sending,
    Pausing(Cause, Option<Setback>),
    Probing(Cause, Option<Setback>),
    /// Asks which shards have the new stamp, for writes that may be too large to send again.
    FindingStamps,
}

struct Setback {
    error: StoreError,
    /// How long the attempt has held up the others.
    cost: Duration,
}

impl Flight {
    pub(super) fn request(&self) -> Request {
        match self.step {
            Step::Sending => Request::Commit(Arc::clone(&self.writes)),
            Step::Pausing(..) => Request::Pause(self.pause),
            Step::Probing(cause, _) => self.probe(|write| write.old, may_be_data(cause)),
            Step::FindingStamps => self.probe(|write| write.new, true),
        }
    }

    /// Returns writes that change nothing, and only apply to the shards with these stamps.
    fn probe(&self, stamp: fn(&ShardWrite) -> Stamp, shows_health: bool) -> Request {
        let mut writes = Vec::new();
        for write in self.writes.iter() {
            writes.push(ShardWrite { shard: write.shard, old: stamp(write), new: stamp(write), entities: Vec::new() });
        }
        Request::Probe { writes, shows_health }
    }
}

fn may_be_data(cause: Cause) -> bool {
    matches!(cause, Cause::Stuck | Cause::Interrupted)
}

impl<Output> Writer<Output> {
    pub(super) fn next_batch(&mut self, now: Duration, stamp: Stamp) -> Option<Request> {
        let (mut writes, changes) = self.journal.next_batch(stamp);
        if writes.is_empty() {
            return None;
        }
        self.batch = Batch { started: Some(now), changes, parts: VecDeque::new() };
        self.remove_offenders(&mut writes, now);
        Some(self.send(writes, false))
    }

    /// Goes on with the current batch, or finishes it.
    pub(super) fn next_part(&mut self, now: Duration, stamp: Stamp) -> Option<Request> {
        while let Some(part) = self.batch.parts.pop_front() {
            let writes = self.assemble(part.items, stamp);
            if !writes.is_empty() {
                return Some(self.send(writes, part.is_on_trial));
            }
        }
        let time = now.saturating_sub(self.batch.started.take()?);
        self.effects.push(Effect::Finished { time, changes: self.batch.changes });
        None
    }

    fn send(&mut self, writes: Vec<ShardWrite>, is_on_trial: bool) -> Request {
        let writes = Arc::new(writes);
        let flight = Flight { writes, is_on_trial, step: Step::Sending, interruptions: 0, pause: Duration::ZERO };
        let request = flight.request();
        self.phase = Phase::Committing(flight);
        request
    }

    pub(super) fn continue_flight(&mut self, mut flight: Flight, answer: Answer, now: Duration) {
        flight.step = match (flight.step, answer) {
            (Step::Sending | Step::FindingStamps, Answer::Written(Ok(owned))) => {
                return self.settle(Arc::unwrap_or_clone(flight.writes), owned);
            }
            (Step::Sending, Answer::Written(Err(error))) => {
                let cause = error.cause();
                let setback = Setback { error, cost: now.saturating_sub(self.sent_at) };
                if cause == Cause::Rejected {
                    return self.split_or_blame(flight.writes, flight.is_on_trial, &setback, now);
                }
                Step::Pausing(cause, may_be_data(cause).then_some(setback))
            }
            (Step::Pausing(cause, setback), _) => Step::Probing(cause, setback),
            (Step::Probing(cause, _), Answer::Written(Err(_))) => Step::Pausing(cause, None),
            // The writes have applied, or their shards have other owners.
            (Step::Probing(Cause::Stuck, _), Answer::Written(Ok(unchanged))) if unchanged.is_empty() => {
                Step::FindingStamps
            }
            // The store works, and the writes have not applied.
            (Step::Probing(cause, Some(setback)), Answer::Written(Ok(unchanged))) if !unchanged.is_empty() => {
                flight.interruptions += 1;
                if cause == Cause::Stuck || flight.interruptions >= MAX_INTERRUPTIONS {
                    return self.split_or_blame(flight.writes, flight.is_on_trial, &setback, now);
                }
                Step::Sending
            }
            // Nothing speaks against the data, and another copy is always safe.
            _ => {
                flight.interruptions = 0;
                Step::Sending
            }
        };
        if matches!(flight.step, Step::Pausing(..)) {
            flight.pause = next_pause(flight.pause);
        }
        self.phase = Phase::Committing(flight);
    }

    fn settle(&mut self, mut writes: Vec<ShardWrite>, mut owned: Vec<Shard>) {
        owned.sort_unstable();
        let unfinished = self.batch.parts.iter().flat_map(|part| &part.items);
        let unfinished = BTreeSet::from_iter(unfinished.map(|(shard, _)| *shard));
        if let count @ 1.. = writes.len().saturating_sub(owned.len()) {
            self.doubts_fences = true;
            self.effects.push(Effect::Rejected(count));
        }
        for refused in writes.extract_if(.., |write| owned.binary_search(&write.shard).is_err()) {
            self.close(refused.shard, LOST);
        }
        let mut released = Vec::new();
        for write in &writes {
            self.journal.restamp(write, self.sent_at);
            if !unfinished.contains(&write.shard) {
                self.journal.confirm(write.shard, &mut released);
            }
        }
        self.effects.push(Effect::Release(released, writes));
    }

    /// Fails the entities that have a penalty, and sets aside those that have had one.
    fn remove_offenders(&mut self, writes: &mut [ShardWrite], now: Duration) {
        if !self.penalties.remain_at(now) {
            return;
        }
        for write in writes {
            for entity in std::mem::take(&mut write.entities) {
                match self.penalties.standing(&entity, now) {
                    Standing::Good => write.entities.push(entity),
                    Standing::Doubtful => {
                        let items = vec![(write.shard, Some(entity))];
                        self.batch.parts.push_back(Part { items, is_on_trial: true });
                    }
                    Standing::Barred(error) => self.fail_entity(write.shard, entity, &error),
                }
            }
        }
    }

    /// Gives a part the current stamps and a new one. The items are sorted by their shards.
    fn assemble(&self, items: Vec<Item>, new: Stamp) -> Vec<ShardWrite> {
        let mut writes: Vec<ShardWrite> = Vec::new();
        for (shard, entity) in items {
            let Some(fence) = self.journal.fence(shard) else { continue };
            match writes.last_mut() {
                Some(last) if last.shard == shard => last.entities.extend(entity),
                _ => writes.push(ShardWrite { shard, old: fence.stamp, new, entities: Vec::from_iter(entity) }),
            }
        }
        writes
    }

    fn split_or_blame(&mut self, writes: Arc<Vec<ShardWrite>>, is_on_trial: bool, setback: &Setback, now: Duration) {
        let mut items = Vec::new();
        for ShardWrite { shard, entities, .. } in Arc::unwrap_or_clone(writes) {
            if entities.is_empty() {
                items.push((shard, None));
            }
            items.extend(entities.into_iter().map(|entity| (shard, Some(entity))));
        }
        let parts = &mut self.batch.parts;
        let is_rejected = setback.error.cause() == Cause::Rejected;
        if is_rejected && items.len() > 1 {
            let second_half = items.split_off(items.len() / 2);
            parts.push_front(Part { items: second_half, is_on_trial: false });
            parts.push_front(Part { items, is_on_trial: false });
        } else if !is_rejected && !is_on_trial {
            // Each failure of this kind takes long, so halving would take too many. Even a lone entity gets a second try.
            parts.extend(items.into_iter().map(|item| Part { items: vec![item], is_on_trial: true }));
        } else if let Some(item) = items.pop() {
            self.blame(item, setback, now);
        }
    }

    fn blame(&mut self, (shard, entity): Item, setback: &Setback, now: Duration) {
        let error = escape_controls(&ErrorChain(&setback.error).to_string()).to_string();
        let id = entity.as_ref().map(|entity| Arc::clone(&entity.id));
        self.effects.push(Effect::Blamed { shard, id, error: error.clone() });
        let Some(entity) = entity else { return self.close(shard, &error) };
        if setback.error.cause() != Cause::Rejected {
            self.penalties.impose(&entity, setback.cost, &error, now);
        }
        self.fail_entity(shard, entity, &error);
        // A new stamp keeps out a copy that is still on its way.
        self.batch.parts.push_front(Part { items: vec![(shard, None)], is_on_trial: false });
    }

    /// Drops the changes of an entity, which loads again after its shard's next write.
    fn fail_entity(&mut self, shard: Shard, entity: EntityWrite, error: &str) {
        let dropped = self.journal.end_tenure(shard, entity.tenure);
        self.effects.push(Effect::Dropped(Box::new(entity), error.to_owned()));
        self.fail(dropped, error);
    }
}
