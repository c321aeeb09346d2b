//! The task that takes shards, commits batches and checks the fences. It does one at a time, so it always knows each stamp.

use std::sync::Arc;
use std::time::Duration;

use beamline_node::ErrorChain;
use tokio::time::{Instant, sleep, timeout_at};
use tracing::{error, warn};

use super::{Host, RETRY_DELAY, discard};
use crate::error::StoreError;
use crate::lock;
use crate::protocol::rows::{Claim, Fence, Query, Shard, ShardWrite, Stamp};

/// How soon a shard without writes notices that the store was restored.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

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
        let owned = commit_apart(&host, &writes).await;
        host.telemetry.record_commit(started.elapsed(), changes);
        settle(&host, &writes, &owned);
        if owned.len() < writes.len() {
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

/// Commits a batch. If the store rejects its data, only the shards that have such data fail.
async fn commit_apart(host: &Host, writes: &[ShardWrite]) -> Vec<Shard> {
    let mut owned = Vec::new();
    let mut parts = vec![writes];
    while let Some(part) = parts.pop() {
        match commit(host, part).await {
            Ok(shards) => owned.extend(shards),
            Err(_) if part.len() > 1 => parts.extend(part.chunks(part.len().div_ceil(2))),
            Err(rejection) => error!(kind = host.kind, shard = part[0].shard, "{}", ErrorChain(&rejection)),
        }
    }
    owned.sort_unstable();
    owned
}

/// Sends the same writes until the store answers. Their stamps let them apply only once.
async fn commit(host: &Host, writes: &[ShardWrite]) -> Result<Vec<Shard>, StoreError> {
    loop {
        match host.telemetry.observe(host.store.backend.commit(host.kind, writes).await) {
            Err(error) if !error.is_rejection() => sleep(RETRY_DELAY).await,
            result => return result,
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
