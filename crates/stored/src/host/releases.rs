//! Checks a starting release against the store's record of its kind's fields, and keeps that record up to date.
//!
//! A rollback need not start a host: the old ones can simply outlast a canary. So a host records its release whenever it
//! has taken over shards. A new release that never gets one has stored nothing, and does not replace the one that runs.

use std::sync::Arc;
use std::time::Duration;

use beamline_entities::internal::{Cadence, app_mode};
use beamline_macro_runtime::internal::{Fields, StateType};
use beamline_node::Node;
use tokio::time::{Instant, sleep, timeout, timeout_at};
use tracing::warn;

use super::Host;
use super::backoff::Pauses;
use crate::entity::Definition;
use crate::error::{Cause, Problem, StoreError};
use crate::protocol::fields::{Record, Release};
use crate::protocol::times::{FAILOVER_TIME, ROUND, TICK};
use crate::store::Store;

/// How long a start waits for its record to be written. A store without its standby must not hold it up.
const WRITE_PATIENCE: Duration = Duration::from_secs(2);

/// Returns this release, unless it has renamed a field of a kind that has rows.
pub(crate) async fn check(
    node: &Node,
    store: &Store,
    Definition { kind, version, .. }: Definition,
    state: StateType,
) -> Result<Release, StoreError> {
    let Some(record) = read_at_start(node, store, kind).await? else {
        warn!(kind, "cannot check for renamed fields: the store's record of them is damaged, or from a later Beamline");
        return Ok(Release { version, fields: Fields::default() });
    };
    let release = Release { version, fields: state.fields(record.latest(version).unwrap_or(&Fields::default())) };
    match record.find_rename(&release) {
        Some(rename) if store.backend.has_rows(kind).await? => Err(StoreError::new(Problem::Rename(kind, rename))),
        _ => Ok(release),
    }
}

/// The record is next to the leases, whose table can be locked while the store opens.
async fn read_at_start(node: &Node, store: &Store, kind: &'static str) -> Result<Option<Record>, StoreError> {
    let deadline = Instant::now() + if app_mode(node).is_some() { FAILOVER_TIME } else { ROUND };
    let mut backoff = Pauses::default();
    loop {
        match read(store, kind).await {
            Err(error) if error.cause() != Cause::Settings && Instant::now() < deadline => backoff.pause().await,
            result => return result,
        }
    }
}

async fn read(store: &Store, kind: &'static str) -> Result<Option<Record>, StoreError> {
    Ok(Record::parse(store.backend.read_fields(kind).await?.as_deref()))
}

/// Records a host's release after each takeover. The first of its version, and a rollback, are also recorded at once.
pub(crate) async fn keep_recorded(host: &Arc<Host>, release: Release) {
    // If this fails, the host's first shards lead to another attempt.
    let _ = timeout(WRITE_PATIENCE, write(host, &release, |record| !record.is_successor(&release))).await;
    host.spawn(watch_shards(Arc::clone(host), release));
}

async fn watch_shards(host: Arc<Host>, release: Release) {
    let cadence = Cadence::of(&host.node);
    let mut recorded = Vec::new();
    loop {
        let _ = timeout_at(cadence.next(TICK), host.has_claims.notified()).await;
        let shards = host.placement.tokens();
        let has_gained = shards.iter().any(|shard| recorded.binary_search(shard).is_err());
        let must_write = has_gained && !host.node.is_draining();
        if must_write && host.telemetry.observe(write(&host, &release, |_| true).await).is_err() {
            sleep(ROUND).await;
        } else {
            recorded = shards;
        }
    }
}

/// Of two hosts that write at once, one wins. The other's release is recorded when it next takes over a shard.
async fn write(host: &Host, release: &Release, is_due: impl Fn(&Record) -> bool) -> Result<(), StoreError> {
    if let Some(mut record) = read(&host.store, host.kind).await?
        && is_due(&record)
        && record.add(release)
    {
        host.store.backend.write_fields(host.kind, record.to_json()).await?;
    }
    Ok(())
}
