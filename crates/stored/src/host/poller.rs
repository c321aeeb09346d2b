//! The task that looks for the tasks that have just become due, and for a restore, in one request for all kinds.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use beamline_entities::internal::running_shards;
use tokio::time::{Instant, sleep};

use super::Host;
use super::backoff::Backoff;
use super::health::Activity;
use super::kinds::Kinds;
use crate::error::StoreError;
use crate::lock;
use crate::protocol::queries::{DueGroup, ask};
use crate::protocol::rows::{Fence, LIST, Shard};
use crate::protocol::scan::Scan;
use crate::store::{Answers, Questions, Ticket};

const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// A query that takes longer covers less the next time.
pub(super) const SLOW: Duration = Duration::from_secs(1);

/// Each poll goes back this far, for a message that was committed late and whose notification was lost.
const OVERLAP: Duration = Duration::from_secs(1);

/// A message that is younger than this is left to its sender's notification. Most are on their way, and a turn would find nothing.
const DELIVERY_TIME: Duration = Duration::from_millis(300);

/// A poll goes back this far when a shard arrives. The sweep finds those tasks too, but only after any older backlog.
const FAILOVER_TIME: Duration = Duration::from_secs(30);

/// How soon a shard without writes notices that the store was restored.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

struct Front {
    scan: Scan,
    shards: Vec<Shard>,
}

/// What an answer is for.
enum Purpose {
    Scan(Ticket<ask::DueEntities>, Arc<Host>),
    Fences(Ticket<ask::Fences>, Arc<Host>),
    Identity(Ticket<ask::Identity>),
}

pub(super) async fn run(kinds: Arc<Kinds>) {
    let mut fronts = BTreeMap::new();
    let mut next_check = Instant::now();
    let mut backoff = Backoff::default();
    loop {
        let started = Instant::now();
        let mut questions = Questions::default();
        let mut purposes = Vec::new();
        for host in kinds.hosts() {
            let front =
                fronts.entry(host.kind).or_insert_with(|| Front { scan: Scan::new(host.now()), shards: Vec::new() });
            if let Some(query) = front.query(&host, &kinds) {
                purposes.push(Purpose::Scan(questions.add(host.kind, query), Arc::clone(&host)));
            }
            if started >= next_check {
                purposes.push(Purpose::Fences(questions.add(host.kind, ask::Fences {}), host));
            }
        }
        if started >= next_check {
            purposes.push(Purpose::Identity(questions.add("", ask::Identity {})));
            next_check = started + CHECK_INTERVAL;
        }
        match poll(&kinds, &mut fronts, &questions, purposes).await {
            Some(pause) => {
                backoff = Backoff::default();
                sleep(pause).await;
            }
            None => backoff.pause().await,
        }
    }
}

/// Returns the pause until the next poll, or `None` if this one has failed.
async fn poll(
    kinds: &Kinds,
    fronts: &mut BTreeMap<&'static str, Front>,
    questions: &Questions,
    purposes: Vec<Purpose>,
) -> Option<Duration> {
    if questions.is_empty() {
        return Some(POLL_INTERVAL);
    }
    let started = Instant::now();
    let result = kinds.store.read_all(questions).await;
    for front in fronts.values_mut() {
        if started.elapsed() > SLOW {
            front.scan.narrow();
        } else if result.is_ok() {
            front.scan.widen();
        }
    }
    let result = result.and_then(|answers| apply(kinds, fronts, purposes, answers));
    kinds.must_reopen.fetch_or(result.is_err(), Relaxed);
    // The maintenance task has the better error if the tables or a step are missing.
    if !kinds.is_incomplete.load(Relaxed) {
        kinds.record(Activity::Polling, started, result.as_ref().err());
    }
    result.ok()
}

/// Returns the pause until the next poll.
fn apply(
    kinds: &Kinds,
    fronts: &mut BTreeMap<&'static str, Front>,
    purposes: Vec<Purpose>,
    mut answers: Answers,
) -> Result<Duration, StoreError> {
    let mut pause = POLL_INTERVAL;
    for purpose in purposes {
        match purpose {
            Purpose::Scan(ticket, host) => {
                let groups = answers.take(ticket)?;
                if fronts.get_mut(host.kind).is_some_and(|front| !front.advance(&host, groups)) {
                    pause = pause.min(host.page_pause());
                }
            }
            Purpose::Fences(ticket, host) => compare_fences(&host, &answers.take(ticket)?),
            Purpose::Identity(ticket) => {
                let found = answers.take(ticket)?.pop().map(|row| row.name);
                kinds.must_reopen.fetch_or(found != Some(kinds.identity()), Relaxed);
            }
        }
    }
    Ok(pause)
}

impl Front {
    fn query(&mut self, host: &Host, kinds: &Kinds) -> Option<ask::DueEntities> {
        let shards = running_shards(&host.node, host.kind);
        if shards.iter().any(|shard| self.shards.binary_search(shard).is_err()) {
            kinds.sweep_now(host);
            self.scan.move_to(self.scan.position().min(host.now().before(FAILOVER_TIME)));
        }
        self.shards = shards;
        if self.shards.is_empty() || host.node.is_draining() {
            self.scan.move_to(host.now());
            return None;
        }
        let mut agenda = lock(&host.agenda);
        if let Some(missed) = agenda.take_missed().filter(|missed| *missed < self.scan.position()) {
            self.scan.move_to(missed);
        }
        (!agenda.is_full()).then(|| self.scan.query(self.shards.clone(), &agenda, host.now()))
    }

    /// Returns whether the scan has reached the present.
    fn advance(&mut self, host: &Host, mut groups: Vec<DueGroup>) -> bool {
        // The scan needs all of a full page to get past it.
        if groups.iter().map(|group| group.count).sum::<usize>() < LIST {
            let recent = host.now().before(DELIVERY_TIME);
            groups.retain(|group| group.unannounced > 0 || group.since <= recent);
        }
        let end = host.advance(&mut self.scan, groups);
        if let Some(end) = end {
            self.scan.move_to(end.before(OVERLAP));
        }
        end.is_some()
    }
}

/// A commit may have changed a stamp during the poll, so only the writer can tell for sure.
fn compare_fences(host: &Host, stored: &[Fence]) {
    let stamps = BTreeMap::from_iter(stored.iter().map(|fence| (fence.shard, fence.stamp)));
    let own = lock(&host.journal).fences();
    if own.iter().any(|fence| stamps.get(&fence.shard) != Some(&fence.stamp)) {
        host.doubts_fences.store(true, Relaxed);
        host.has_writes.notify_one();
    }
}
