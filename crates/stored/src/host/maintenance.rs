//! The task that does a store's slow work for all kinds: sweeps, gauges and expiry, and opening the store again after a restore.
//!
//! It makes one request at a time, so it never takes the last connection from the entities.

use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use beamline_entities::internal::{hosted_kinds, running_shards};
use beamline_node::internal::is_loopback_host;
use beamline_term::escape_controls;
use tokio::time::{Instant, timeout};
use tracing::warn;

use super::health::Activity;
use super::jobs::Searches;
use super::kinds::Kinds;
use super::sweep::{Sweeps, rest_after};
use crate::error::StoreError;
use crate::protocol::columns::job_lists;
use crate::protocol::queries::ask;
use crate::protocol::rows::Time;
use crate::store::{IfMissing, Questions};

/// The pause between the pages of a routine sweep, which thus reads 2000 rows a second however many are due.
const TICK: Duration = Duration::from_millis(500);

const INTERVAL: Duration = Duration::from_secs(5);

/// The gauges rest this long for each task that they have counted.
const REST_PER_TASK: Duration = Duration::from_micros(500);

/// The pause between two batches of expired rows.
const EXPIRY_PAUSE: Duration = Duration::from_millis(10);

/// Expiry goes back this far each time. It starts from the beginning once an hour, for rows that were locked or restored.
const EXPIRY_OVERLAP: Duration = Duration::from_secs(10);
const FULL_EXPIRY_INTERVAL: Duration = Duration::from_secs(3600);

/// How long a node on loopback waits for a restore before it creates a dropped store again.
const RESTORE_GRACE: Duration = Duration::from_secs(5);

struct Maintenance {
    kinds: Arc<Kinds>,
    sweeps: Sweeps,
    next_gauges: Instant,
    expiry: Expiry,
    missing_since: Option<Instant>,
}

struct Expiry {
    since: Time,
    has_more: bool,
    next_full: Instant,
}

pub(super) async fn run(kinds: Arc<Kinds>) {
    let now = Instant::now();
    let expiry = Expiry { since: Time::MIN, has_more: false, next_full: now };
    let mut work = Maintenance { kinds, sweeps: Sweeps::default(), next_gauges: now, expiry, missing_since: None };
    let mut searches = Searches::default();
    let mut next_round = now;
    let mut next_tick = now;
    loop {
        let is_tick = Instant::now() >= next_tick;
        let is_round = is_tick && Instant::now() >= next_round;
        if is_tick {
            next_tick = Instant::now() + TICK;
            work.notice_restore().await;
        }
        let sweep_pause = work.sweeps.step(&work.kinds, is_tick, is_round).await;
        let sweep_pause = searches.step(&work.kinds.hosts()).await.or(sweep_pause);
        if is_round {
            next_round = Instant::now() + INTERVAL - TICK / 2;
            work.update_gauges().await;
        }
        if is_round || work.expiry.has_more {
            work.expire().await;
        }
        let pause = sweep_pause.or(work.expiry.has_more.then_some(EXPIRY_PAUSE)).unwrap_or(next_tick - Instant::now());
        let _ = timeout(pause, work.kinds.has_sweeps.notified()).await;
    }
}

impl Maintenance {
    async fn notice_restore(&mut self) {
        let kinds = Arc::clone(&self.kinds);
        for host in kinds.hosts().iter().filter(|host| host.was_restored.swap(false, Relaxed)) {
            kinds.must_reopen.store(true, Relaxed);
            kinds.sweep_now(host);
            self.expiry.since = Time::MIN;
        }
        if kinds.must_reopen.swap(false, Relaxed) || kinds.is_incomplete.load(Relaxed) {
            self.reopen().await;
        }
    }

    /// A backup can have an older schema, or another identity. If the store is gone, only a node in development creates a new
    /// one: in production, every account would be empty until the restore, which would then erase what was acknowledged.
    async fn reopen(&mut self) {
        let kinds = &self.kinds;
        let is_given_up = self.missing_since.is_some_and(|since| since.elapsed() >= RESTORE_GRACE);
        let creates = is_given_up && is_loopback_host(kinds.node.name().host());
        let started = Instant::now();
        let result =
            kinds.store.backend.open(if creates { IfMissing::Create(kinds.identity()) } else { IfMissing::Fail }).await;
        let was_missing = self.missing_since.is_some();
        let is_missing = result.as_ref().is_err_and(|error| error.is_missing());
        self.missing_since = is_missing.then(|| self.missing_since.unwrap_or(started));
        // A restore can also leave a newer step's functions behind, and the host then works without that step.
        let polls_fail = kinds.hosts().iter().any(|host| host.health.is_failing(Activity::Polling));
        let is_incomplete =
            is_missing || (polls_fail && result.as_ref().is_err_and(|error| error.lacks_step() || error.lacks_path()));
        kinds.is_incomplete.store(is_incomplete, Relaxed);
        if is_incomplete {
            return kinds.record(Activity::Polling, started, result.as_ref().err());
        }
        // Bypass the rate limit on errors, which the restore has usually just hit.
        if let Some(error) = result.as_ref().err().filter(|error| error.lacks_step()) {
            return warn!("new hosts will not start: {}", escape_controls(&error.to_string()));
        }
        let Ok(identity) = kinds.observe(result) else { return };
        if creates {
            warn!("the store's tables were gone, so this node has created them again, as only a node on loopback does");
        }
        if kinds.set_identity(identity) || was_missing {
            for host in kinds.hosts() {
                kinds.sweep_now(&host);
            }
        }
    }

    async fn update_gauges(&mut self) {
        let started = Instant::now();
        if started < self.next_gauges {
            return;
        }
        let counted = self.kinds.observe(self.count_tasks().await).unwrap_or(0);
        self.next_gauges = Instant::now() + rest_after(started.elapsed()).max(REST_PER_TASK * counted as u32);
    }

    /// Sets the gauges, and returns how many tasks that has counted.
    async fn count_tasks(&self) -> Result<u64, StoreError> {
        let kinds = &self.kinds;
        let hosts = kinds.hosts();
        let mut questions = Questions::default();
        let mut backlogs = Vec::new();
        for host in &hosts {
            let until = host.now();
            let since = self.sweeps.oldest(host.kind).unwrap_or(until);
            let shards = running_shards(&host.node, host.kind);
            let tasks = questions.add(host.kind, ask::Backlog { shards: shards.clone(), since, until });
            let query = ask::Backlog { shards, since: host.jobs.oldest().min(until), until };
            backlogs.push((host, tasks, questions.add(host.jobs.lists.waiting, query)));
        }
        let mut hosted = hosted_kinds(&kinds.node);
        hosted.extend(hosts.iter().map(|host| host.kind.to_owned()));
        let lists = Vec::from_iter(hosted.iter().flat_map(|kind| job_lists(kind)));
        hosted.extend(lists);
        let unhosted = questions.add("", ask::Unhosted { hosted });

        let mut answers = kinds.store.read_all(&questions).await?;
        let mut unhosted = answers.take(unhosted)?;
        unhosted.retain(|kind| kind.messages > 0);
        let mut counted = unhosted.iter().map(|kind| kind.messages).sum::<u64>();
        for (host, tasks, jobs) in backlogs {
            let backlog = answers.take(tasks)?.pop().unwrap_or_default();
            let jobs = answers.take(jobs)?.pop().unwrap_or_default();
            counted += backlog.due + backlog.parked + jobs.due;
            host.telemetry.set_waiting_jobs(jobs.due);
            host.telemetry.set_backlog(backlog, unhosted.clone());
        }
        Ok(counted)
    }

    async fn expire(&mut self) {
        let Maintenance { kinds, expiry, .. } = self;
        // A node without shards may be on a replica, which must keep the same rows as its original.
        if kinds.hosts().iter().all(|host| running_shards(&host.node, host.kind).is_empty()) {
            expiry.has_more = false;
            return;
        }
        if Instant::now() >= expiry.next_full {
            expiry.since = Time::MIN;
            expiry.next_full = Instant::now() + FULL_EXPIRY_INTERVAL;
        }
        let now = kinds.store.backend.now();
        let result = kinds.observe(kinds.store.backend.expire(expiry.since, now).await);
        expiry.has_more = matches!(result, Ok(Some(_)));
        if let Ok(rest) = result {
            expiry.since = rest.unwrap_or(now.before(EXPIRY_OVERLAP));
        }
    }
}
