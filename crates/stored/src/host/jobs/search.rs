//! Finds the jobs that came with a shard or a restore: all running ones, and the oldest that waits for each method.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use beamline_entities::internal::running_shards;
use tokio::time::Instant;

use super::read_page;
use crate::error::Cause;
use crate::host::Host;
use crate::host::sweep::rest_after;
use crate::protocol::queries::ask;
use crate::protocol::rows::Time;

/// A host also searches without a reason, since a shard can leave and return between two polls.
const INTERVAL: Duration = Duration::from_secs(30);

const PAGE_PAUSE: Duration = Duration::from_millis(1);

/// How far a search goes back after a query that took too long.
const SHORT_PERIOD: Duration = Duration::from_mins(10);

#[derive(Default)]
pub(in crate::host) struct Searches(BTreeMap<&'static str, Search>);

struct Search {
    /// The number of the lane that it has reached. It reads the running jobs first.
    lane: Option<usize>,
    since: Time,
    started: Instant,
    /// When it begins again, once it is complete.
    rests_until: Option<Instant>,
}

impl Searches {
    /// Reads one page for each kind that needs it. Returns the pause until the next.
    pub(in crate::host) async fn step(&mut self, hosts: &[Arc<Host>]) -> Option<Duration> {
        let mut pause = None;
        for host in hosts.iter().filter(|host| !host.jobs.lanes.is_empty() && !host.node.is_draining()) {
            let search = self.0.entry(host.kind).or_insert_with(Search::new);
            let has_rested = search.rests_until.is_some_and(|until| Instant::now() >= until);
            if host.jobs.must_search.swap(false, Relaxed) || has_rested {
                *search = Search::new();
            }
            if search.rests_until.is_none() && search.advance(host).await {
                pause = Some(PAGE_PAUSE);
            }
        }
        pause
    }
}

impl Search {
    fn new() -> Search {
        Search { lane: None, since: Time::MIN, started: Instant::now(), rests_until: None }
    }

    /// Returns whether to go on at once.
    async fn advance(&mut self, host: &Host) -> bool {
        let jobs = &host.jobs;
        let shards = running_shards(&host.node, host.kind);
        if shards.is_empty() || self.lane == Some(jobs.lanes.len()) {
            self.rests_until = Some(Instant::now() + INTERVAL.max(rest_after(self.started.elapsed())));
            return false;
        }
        let now = host.now();
        let lane = self.lane.map(|number| &jobs.lanes[number]);
        let (list, id, until) = match lane {
            Some(lane) => (jobs.lists.waiting, lane.method, now),
            None => (jobs.lists.running, "", Time::MAX),
        };
        let query = ask::DueJobs { id: id.to_owned(), shards, skipped: Vec::new(), since: self.since, until };
        let (page, rest) = match read_page(host, list, query).await {
            Ok(answer) => answer,
            Err(error) => {
                // Next to an old transaction, the deleted rows can be too many. The next search tries all of them again.
                if error.cause() == Cause::Stuck {
                    self.since = self.since.max(now.before(SHORT_PERIOD));
                }
                return false;
            }
        };
        let is_done = rest >= until || (lane.is_some() && !page.is_empty());
        match lane {
            Some(lane) if is_done => lane.look_from(page.first().map_or(rest, |job| job.due)),
            Some(_) => {}
            None => {
                for job in page {
                    jobs.adopt(job);
                }
            }
        }
        if is_done {
            self.lane = Some(self.lane.map_or(0, |number| number + 1));
            self.since = Time::MIN;
        } else {
            self.since = rest.max(Time(self.since.0 + 1));
        }
        true
    }
}
