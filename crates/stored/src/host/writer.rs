//! The task that takes shards, commits batches and checks the fences. It does one at a time, so it always knows each stamp.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use tokio::time::{Instant, sleep, timeout_at};
use tracing::{error, warn};

use super::{Host, RETRY_DELAY, discard};
use crate::error::StoreError;
use crate::lock;
use crate::protocol::rows::{Claim, Fence, Query, Shard, ShardWrite, Stamp, TaskStep};

/// How soon a shard without writes notices that the store was restored.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// A commit that fails after this long may have been too large.
const SLOW: Duration = Duration::from_secs(3);

/// How many rejected tasks are remembered. Those of a shard that has moved are never asked for.
const MAX_REJECTED: usize = 10_000;

pub(super) async fn run(host: Arc<Host>) {
    let mut next_check = Instant::now() + CHECK_INTERVAL;
    loop {
        take_shards(&host).await;
        if Instant::now() >= next_check {
            check_fences(&host).await;
            next_check = Instant::now() + CHECK_INTERVAL;
        }
        let (writes, changes) = lock(&host.journal).next_batch(Stamp(rand::random()));
        if writes.is_empty() {
            let _ = timeout_at(next_check, host.has_writes.notified()).await;
            continue;
        }
        let started = Instant::now();
        let is_whole = commit(&host, &writes).await;
        host.telemetry.record_commit(started.elapsed(), changes);
        if !is_whole {
            next_check = Instant::now();
        }
    }
}

async fn take_shards(host: &Host) {
    let waiting = std::mem::take(&mut *lock(&host.claims));
    let mut claims: Vec<Claim> = waiting.iter().map(|(claim, _)| *claim).collect();
    claims.sort_by_key(|claim| (claim.shard, u64::MAX - claim.token));
    claims.dedup_by_key(|claim| claim.shard);
    claims.retain(|claim| lock(&host.journal).end(claim.shard, claim.token).is_none());
    if claims.is_empty() {
        return;
    }
    for fence in host.telemetry.observe(host.store.backend.take(host.kind, &claims).await).unwrap_or_default() {
        let dropped = lock(&host.journal).open(fence);
        discard(dropped);
    }
}

/// Sends a batch until the store has answered for each shard, and returns whether it took all. The stamps let a write apply
/// only once. A batch that is rejected or too slow is split, so that only the shards that cause it suffer.
async fn commit(host: &Host, writes: &[ShardWrite]) -> bool {
    let mut confirmed = 0;
    let mut parts = VecDeque::from([writes]);
    while let Some(part) = parts.pop_front() {
        let started = Instant::now();
        match host.telemetry.observe(host.store.backend.commit(host.kind, part).await) {
            Ok(mut owned) => {
                owned.sort_unstable();
                confirmed += owned.len();
                settle(host, part, &owned);
            }
            Err(error) if part.len() > 1 && (error.is_rejection() || started.elapsed() > SLOW) => {
                parts.extend(part.chunks(part.len().div_ceil(2)))
            }
            Err(error) if error.is_rejection() => {
                record_rejection(host, &part[0], &error);
                settle(host, part, &[]);
            }
            Err(_) => {
                parts.push_back(part);
                sleep(RETRY_DELAY).await;
            }
        }
    }
    confirmed == writes.len()
}

fn record_rejection(host: &Host, write: &ShardWrite, error: &StoreError) {
    error!(kind = host.kind, shard = write.shard, "{error}");
    let mut rejected = lock(&host.rejected);
    for step in &write.steps {
        if let TaskStep::Finish { delivery_id, .. } = step {
            if rejected.len() == MAX_REJECTED {
                rejected.pop_first();
            }
            rejected.insert(delivery_id.clone(), error.to_string());
        }
    }
}

fn settle(host: &Host, writes: &[ShardWrite], owned: &[Shard]) {
    let mut released = Vec::new();
    let mut dropped = Vec::new();
    let mut journal = lock(&host.journal);
    for write in writes {
        match owned.binary_search(&write.shard) {
            Ok(_) => journal.confirm(write, &mut released),
            Err(_) => dropped.extend(journal.close(write.shard)),
        }
    }
    drop(journal);
    if let count @ 1.. = writes.len().saturating_sub(owned.len()) {
        warn!(kind = host.kind, "the store has refused the writes of {count} shards, so their entities load again");
    }
    discard(dropped);
    for output in released {
        host.release(output);
    }
}

/// Ends the sessions whose stamps the store no longer has.
async fn check_fences(host: &Host) {
    let own = lock(&host.journal).fences();
    if own.is_empty() {
        return;
    }
    let Ok(stored) = host.telemetry.observe(host.store.read::<Fence>(host.kind, Query::Fences).await) else { return };
    let mut restored = 0;
    for fence in own {
        let found = stored.iter().find(|other| other.shard == fence.shard);
        if found.is_none_or(|found| found.stamp != fence.stamp) {
            restored += usize::from(found.is_none_or(|found| found.token <= fence.token));
            let dropped = lock(&host.journal).close(fence.shard);
            discard(dropped);
        }
    }
    if restored > 0 {
        warn!(
            kind = host.kind,
            "{restored} shards have changed in the store, as after a restore, so their entities load again"
        );
    }
}
