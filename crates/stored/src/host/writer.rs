//! The task that carries out the requests and the effects of a host's `Writer`.

use std::sync::Arc;

use beamline_util::lock;
use tokio::time::Instant;
use tracing::{error, warn};

use super::backoff::{Pauses, sleep_about};
use super::health::Activity;
use super::{Host, Kinds, Output, discard};
use crate::error::Cause;
use crate::protocol::queries::ask;
use crate::protocol::rows::Stamp;
use crate::protocol::writer::{Answer, Effect, Request};

pub(super) async fn run(host: Arc<Host>, kinds: Arc<Kinds>) {
    let mut backoff = Pauses::default();
    loop {
        let (request, effects) = step(&host);
        let answer = match request {
            // Send the next batch first, so that the database works while the tasks that the effects wake are running.
            Some(request @ Request::Commit(_)) => {
                let afterwards = async {
                    tokio::task::yield_now().await;
                    carry_out(&host, &kinds, effects);
                };
                tokio::join!(biased; send(&host, request), afterwards).0
            }
            Some(request) => {
                carry_out(&host, &kinds, effects);
                send(&host, request).await
            }
            None => {
                carry_out(&host, &kinds, effects);
                idle(&host, &mut backoff).await;
                continue;
            }
        };
        let now = host.clock.now();
        lock(&host.writer).answered(answer, now);
    }
}

fn step(host: &Host) -> (Option<Request>, Vec<Effect<Output>>) {
    let now = host.clock.now();
    let mut writer = lock(&host.writer);
    let request = writer.next_request(now, Stamp(rand::random()));
    for shard in writer.journal.take_losses() {
        host.has_losses[usize::from(shard)].notify_waiters();
    }
    (request, writer.take_effects())
}

async fn idle(host: &Host, backoff: &mut Pauses) {
    if host.health.is_failing(Activity::Writing) {
        // No request may come to show that the store works again, since the host is not ready.
        backoff.pause().await;
        send(host, Request::Probe { writes: Vec::new(), shows_health: true }).await;
    } else {
        *backoff = Pauses::default();
        host.has_writes.notified().await;
    }
}

async fn send(host: &Host, request: Request) -> Answer {
    let started = Instant::now();
    match request {
        Request::Take(claims) => {
            let result = host.store.backend.take(host.kind, &claims).await;
            host.record(Activity::Writing, started, result.as_ref().err());
            Answer::Fences(result)
        }
        Request::Commit(writes) => {
            let result = host.timed_commit(&writes).await;
            // Data that is rejected says nothing against the store, and is reported with its entity.
            let error = result.as_ref().err().filter(|error| error.cause() != Cause::Rejected);
            host.record(Activity::Writing, started, error);
            Answer::Written(result)
        }
        Request::Probe { writes, shows_health } => {
            let result = host.store.backend.commit(host.kind, &writes).await;
            if result.is_err() || shows_health {
                host.record(Activity::Writing, started, result.as_ref().err());
            }
            Answer::Written(result)
        }
        Request::ReadFences => Answer::Fences(host.telemetry.observe(host.store.read(host.kind, ask::Fences {}).await)),
        Request::Pause(time) => {
            sleep_about(time).await;
            Answer::Paused
        }
    }
}

fn carry_out(host: &Host, kinds: &Kinds, effects: Vec<Effect<Output>>) {
    let kind = host.kind;
    for effect in effects {
        match effect {
            Effect::Release(outputs, writes) => {
                for output in outputs {
                    host.release(output);
                }
                host.announce_tasks(&writes);
            }
            Effect::Fail(outputs, reason) => discard(outputs, &reason),
            Effect::Dropped(write, error) => host.remember_rejection(&write, &error),
            Effect::Blamed { shard, id, error } => {
                host.telemetry.record_rejection(&error);
                match id {
                    Some(id) => error!(kind, ?id, "cannot commit an entity's changes: {error}"),
                    None => error!(kind, shard, "{error}"),
                }
            }
            Effect::Rejected(count) => {
                warn!(kind, "the store has rejected the writes of {count} shards, so their entities load again");
                lock(&kinds.recovery).suspect_restore();
            }
            Effect::Restored(count) => {
                warn!(
                    kind,
                    "{count} shards have changed in the store, as after a restore, so their entities load again"
                );
                lock(&kinds.recovery).suspect_restore();
            }
            Effect::Finished { time, changes } => host.telemetry.record_commit(time, changes),
        }
    }
}
