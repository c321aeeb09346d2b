//! Gets one batch into the store, or fails only the entities whose changes the store cannot take.
//!
//! A batch is sent until the store answers, and its stamps let it apply only once. If it fails while an empty write succeeds, the
//! cause is in its data, and it is split until that entity is alone.

use std::collections::{BTreeSet, VecDeque};
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use beamline_node::ErrorChain;
use beamline_term::escape_controls;
use tokio::time::Instant;
use tracing::{error, warn};

use super::backoff::Backoff;
use super::health::Activity;
use super::penalties::{Penalties, Standing};
use super::{Host, LOST, Output, discard};
use crate::error::{Cause, StoreError};
use crate::lock;
use crate::protocol::rows::{EntityWrite, Shard, ShardWrite, Stamp};

/// How often a part can be interrupted while the store works, before its data is suspected. Getting stuck once is enough.
const MAX_INTERRUPTIONS: u32 = 3;

/// One entity's share of a batch. Without an entity, the shard only gets a new stamp.
type Item = (Shard, Option<EntityWrite>);

/// Some of a batch, which is sent as one request.
struct Part {
    items: Vec<Item>,
    /// Whether it has one entity, and was split off to test that.
    is_on_trial: bool,
}

/// Why a part was given up.
struct Setback {
    writes: Vec<ShardWrite>,
    error: StoreError,
    /// How long its last attempt has held up the others.
    cost: Duration,
}

/// What empty writes have shown after a failure.
enum Probe {
    /// The failure says nothing about its data.
    Outage,
    /// The store works, and the failed writes have not applied.
    NotApplied,
    /// They have applied, or their shards have other owners.
    StampsChanged,
}

pub(super) struct Committer<'a> {
    host: &'a Host,
    penalties: Penalties,
    parts: VecDeque<Part>,
}

/// What a commit lets leave the host.
#[derive(Default)]
#[must_use]
pub(super) struct Committed {
    outputs: Vec<Output>,
    /// The writes that have applied.
    writes: Vec<ShardWrite>,
}

impl Committed {
    pub(super) fn publish(self, host: &Host) {
        for output in self.outputs {
            host.release(output);
        }
        host.announce_tasks(&self.writes);
    }
}

impl Committer<'_> {
    pub(super) fn new(host: &Host) -> Committer<'_> {
        Committer { host, penalties: Penalties::default(), parts: VecDeque::new() }
    }

    /// Returns once each shard of the batch is confirmed or closed. The caller publishes its last part.
    pub(super) async fn commit(&mut self, mut writes: Vec<ShardWrite>) -> Committed {
        self.remove_offenders(&mut writes);
        let mut is_on_trial = false;
        loop {
            let committed = self.send(writes).await.unwrap_or_else(|setback| {
                self.split_or_blame(setback, is_on_trial);
                Committed::default()
            });
            let Some(part) = self.parts.pop_front() else { return committed };
            committed.publish(self.host);
            is_on_trial = part.is_on_trial;
            writes = self.assemble(part.items);
        }
    }

    /// Fails the entities that have a penalty, and sets aside those that have had one.
    fn remove_offenders(&mut self, writes: &mut [ShardWrite]) {
        if self.penalties.is_empty() {
            return;
        }
        for write in writes {
            for entity in std::mem::take(&mut write.entities) {
                match self.penalties.standing(&entity) {
                    Standing::Good => write.entities.push(entity),
                    Standing::Doubtful => {
                        self.parts.push_back(Part { items: vec![(write.shard, Some(entity))], is_on_trial: true });
                    }
                    Standing::Barred(error) => self.host.fail_entity(write.shard, &entity, error),
                }
            }
        }
    }

    /// Gives a part the current stamps and a new one. The items are sorted by their shards.
    fn assemble(&self, items: Vec<Item>) -> Vec<ShardWrite> {
        let new = Stamp(rand::random());
        let mut writes: Vec<ShardWrite> = Vec::new();
        for (shard, entity) in items {
            let Some(fence) = lock(&self.host.journal).fence(shard) else { continue };
            match writes.last_mut() {
                Some(last) if last.shard == shard => last.entities.extend(entity),
                _ => writes.push(ShardWrite { shard, old: fence.stamp, new, entities: Vec::from_iter(entity) }),
            }
        }
        writes
    }

    /// Sends writes until the store has answered, or their data is suspected.
    async fn send(&self, writes: Vec<ShardWrite>) -> Result<Committed, Setback> {
        let host = self.host;
        let mut backoff = Backoff::default();
        let mut interruptions = 0;
        while !writes.is_empty() {
            let started = Instant::now();
            let sent_at = host.clock.now();
            let result = host.timed_commit(&writes).await;
            // Data that is rejected says nothing against the store, and is reported with its entity.
            host.record(
                Activity::Writing,
                started,
                result.as_ref().err().filter(|error| error.cause() != Cause::Rejected),
            );
            let error = match result {
                Ok(owned) => return Ok(self.settle(writes, owned, sent_at)),
                Err(error) => error,
            };
            let cost = started.elapsed();
            let cause = error.cause();
            if cause == Cause::Rejected {
                return Err(Setback { writes, error, cost });
            }
            let store_works = match self.wait_for_store(&writes, cause, &mut backoff).await {
                Probe::Outage => false,
                Probe::NotApplied => true,
                Probe::StampsChanged => {
                    let sent_at = host.clock.now();
                    if cause == Cause::Stuck
                        && let Ok(owned) = self.find_new_stamps(&writes).await
                    {
                        return Ok(self.settle(writes, owned, sent_at));
                    }
                    false
                }
            };
            interruptions = if store_works { interruptions + 1 } else { 0 };
            if (store_works && cause == Cause::Stuck) || interruptions >= MAX_INTERRUPTIONS {
                return Err(Setback { writes, error, cost });
            }
        }
        Ok(Committed::default())
    }

    /// Sends empty writes to the same shards until one succeeds, so that an outage costs no copies of the data.
    async fn wait_for_store(&self, writes: &[ShardWrite], cause: Cause, backoff: &mut Backoff) -> Probe {
        let host = self.host;
        let probe = empty_writes(writes, |write| write.old);
        let may_be_data = matches!(cause, Cause::Stuck | Cause::Interrupted);
        let mut is_first = true;
        loop {
            backoff.pause().await;
            let started = Instant::now();
            let result = host.store.backend.commit(host.kind, &probe).await;
            // A disk that is full can still take an empty write.
            if result.is_err() || may_be_data {
                host.record(Activity::Writing, started, result.as_ref().err());
            }
            match result {
                Ok(unchanged) if unchanged.is_empty() => return Probe::StampsChanged,
                Ok(_) if is_first && may_be_data => return Probe::NotApplied,
                Ok(_) => return Probe::Outage,
                Err(_) => is_first = false,
            }
        }
    }

    /// Asks which shards have the new stamp, for writes that may be too large to send again.
    async fn find_new_stamps(&self, writes: &[ShardWrite]) -> Result<Vec<Shard>, StoreError> {
        let host = self.host;
        let probe = empty_writes(writes, |write| write.new);
        host.watch(Activity::Writing, host.store.backend.commit(host.kind, &probe)).await
    }

    fn split_or_blame(&mut self, Setback { writes, error, cost }: Setback, is_on_trial: bool) {
        let mut items = Vec::new();
        for ShardWrite { shard, entities, .. } in writes {
            if entities.is_empty() {
                items.push((shard, None));
            }
            items.extend(entities.into_iter().map(|entity| (shard, Some(entity))));
        }
        let is_rejected = error.cause() == Cause::Rejected;
        if is_rejected && items.len() > 1 {
            let second_half = items.split_off(items.len() / 2);
            self.parts.push_front(Part { items: second_half, is_on_trial: false });
            self.parts.push_front(Part { items, is_on_trial: false });
        } else if !is_rejected && !is_on_trial {
            // Each failure of this kind takes long, so halving would take too many. Even a lone entity gets a second try.
            self.parts.extend(items.into_iter().map(|item| Part { items: vec![item], is_on_trial: true }));
        } else if let Some(item) = items.pop() {
            self.blame(item, &error, (!is_rejected).then_some(cost));
        }
    }

    fn blame(&mut self, (shard, entity): Item, error: &StoreError, cost: Option<Duration>) {
        let host = self.host;
        let message = escape_controls(&ErrorChain(error).to_string()).to_string();
        host.telemetry.record_rejection(&message);
        let Some(entity) = entity else {
            error!(kind = host.kind, shard, "{message}");
            let dropped = lock(&host.journal).close(shard);
            return discard(dropped, &message);
        };
        error!(kind = host.kind, id = ?entity.id, "cannot commit an entity's changes: {message}");
        if let Some(cost) = cost {
            self.penalties.impose(&entity, cost, &message);
        }
        host.fail_entity(shard, &entity, &message);
        // A new stamp keeps out a copy that is still on its way.
        self.parts.push_front(Part { items: vec![(shard, None)], is_on_trial: false });
    }

    fn settle(&self, mut writes: Vec<ShardWrite>, mut owned: Vec<Shard>, sent_at: Duration) -> Committed {
        let host = self.host;
        owned.sort_unstable();
        let unfinished = BTreeSet::from_iter(self.parts.iter().flat_map(|part| &part.items).map(|(shard, _)| *shard));
        let mut released = Vec::new();
        let mut dropped = Vec::new();
        let mut journal = lock(&host.journal);
        for write in &writes {
            if owned.binary_search(&write.shard).is_err() {
                dropped.extend(journal.close(write.shard));
                continue;
            }
            journal.restamp(write, sent_at);
            if !unfinished.contains(&write.shard) {
                journal.confirm(write.shard, &mut released);
            }
        }
        drop(journal);
        if let count @ 1.. = writes.len().saturating_sub(owned.len()) {
            warn!(kind = host.kind, "the store has refused the writes of {count} shards, so their entities load again");
            host.doubts_fences.store(true, Relaxed);
            // The check of the fences no longer sees these shards, which may be the only ones that show a restore.
            host.was_restored.store(true, Relaxed);
        }
        discard(dropped, LOST);
        writes.retain(|write| owned.binary_search(&write.shard).is_ok());
        Committed { outputs: released, writes }
    }
}

/// Returns writes that change nothing, and only apply to the shards with these stamps.
fn empty_writes(writes: &[ShardWrite], stamp: fn(&ShardWrite) -> Stamp) -> Vec<ShardWrite> {
    let empty = |write: &ShardWrite| ShardWrite {
        shard: write.shard,
        old: stamp(write),
        new: stamp(write),
        entities: Vec::new(),
    };
    writes.iter().map(empty).collect()
}
