//! The task that takes shards, commits batches and checks the fences. It does one at a time, so it always knows each stamp.

use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

use tokio::time::Instant;
use tracing::warn;

use super::backoff::Backoff;
use super::commit::{Committed, Committer};
use super::health::Activity;
use super::{Host, LOST, discard};
use crate::lock;
use crate::protocol::queries::ask;
use crate::protocol::rows::{Claim, Stamp};

pub(super) async fn run(host: Arc<Host>) {
    let mut committer = Committer::new(&host);
    let mut backoff = Backoff::default();
    let mut last = Committed::default();
    loop {
        let doubts_fences = host.doubts_fences.swap(false, Relaxed);
        if doubts_fences || !lock(&host.claims).is_empty() {
            std::mem::take(&mut last).publish(&host);
            take_shards(&host, &mut backoff).await;
        }
        if doubts_fences {
            check_fences(&host).await;
        }
        let (writes, changes) = lock(&host.journal).next_batch(Stamp(rand::random()));
        if !writes.is_empty() {
            let started = Instant::now();
            // Send the next batch first, so that the database works while the tasks that publishing wakes are running.
            let publish = async {
                tokio::task::yield_now().await;
                last.publish(&host);
            };
            (last, ()) = tokio::join!(biased; committer.commit(writes), publish);
            host.telemetry.record_commit(started.elapsed(), changes);
            continue;
        }
        std::mem::take(&mut last).publish(&host);
        if host.health.is_failing(Activity::Writing) {
            // No request may come to show that the store works again, since the host is not ready.
            backoff.pause().await;
            let _ = host.watch(Activity::Writing, host.store.backend.commit(host.kind, &[])).await;
        } else {
            host.has_writes.notified().await;
        }
    }
}

async fn take_shards(host: &Host, backoff: &mut Backoff) {
    let waiting = std::mem::take(&mut *lock(&host.claims));
    let mut claims: Vec<Claim> = waiting.iter().map(|(claim, _)| *claim).collect();
    claims.sort_by_key(|claim| (claim.shard, u64::MAX - claim.token));
    claims.dedup_by_key(|claim| claim.shard);
    claims.retain(|claim| lock(&host.journal).fence(claim.shard).is_none_or(|fence| fence.token != claim.token));
    if claims.is_empty() {
        return;
    }
    let sent_at = host.clock.now();
    let Ok(fences) = host.watch(Activity::Writing, host.store.backend.take(host.kind, &claims)).await else {
        return backoff.pause().await;
    };
    *backoff = Backoff::default();
    for fence in fences {
        let dropped = lock(&host.journal).open(fence, sent_at);
        discard(dropped, LOST);
    }
}

/// Ends the sessions whose stamps the store no longer has.
async fn check_fences(host: &Host) {
    let own = lock(&host.journal).fences();
    let stored = host.store.read(host.kind, ask::Fences {}).await;
    let Ok(stored) = host.telemetry.observe(stored) else { return };
    let mut restored = 0;
    for fence in own {
        let found = stored.iter().find(|other| other.shard == fence.shard);
        if found.is_none_or(|found| found.stamp != fence.stamp) {
            restored += usize::from(found.is_none_or(|found| found.token <= fence.token));
            let dropped = lock(&host.journal).close(fence.shard);
            discard(dropped, LOST);
        }
    }
    if restored > 0 {
        warn!(
            kind = host.kind,
            "{restored} shards have changed in the store, as after a restore, so their entities load again"
        );
        host.was_restored.store(true, Relaxed);
    }
}
