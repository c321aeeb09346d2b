//! The task that starts the waiting jobs of one method, oldest first. It keeps one page of them in memory.
//!
//! Only this host's commits add jobs to its shards, so it knows when to look, and does not poll.

use std::collections::hash_map::Entry;
use std::collections::{BTreeMap, VecDeque};
use std::pin::pin;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use beamline_node::internal::hosting;
use tokio::sync::{Notify, OwnedSemaphorePermit};
use tokio::time::{sleep, timeout};

use super::{Executor, Taken, ask_entity, read_page, report};
use crate::host::Host;
use crate::host::backoff::Pauses;
use crate::lock;
use crate::protocol::jobs::{Assignment, Report};
use crate::protocol::queries::{DueJob, ask};
use crate::protocol::rows::{PAGE, Time};
use crate::protocol::wire::Builtin;

/// How often the clock is compared with the time of the next retry.
const TICK: Duration = Duration::from_millis(200);

/// The pause after a page without a job to start.
const PAGE_PAUSE: Duration = Duration::from_millis(1);

/// An entity that needs longer to start its jobs, as during a slow method, leaves their slots to others.
const PATIENCE: Duration = Duration::from_secs(1);

pub(super) struct Lane {
    pub(super) method: &'static str,
    pub(super) executor: Arc<Executor>,
    state: Mutex<State>,
    has_news: Notify,
}

struct State {
    /// The time from which the store may have jobs that are not in the page.
    next: Time,
    /// The time of the page's first job.
    front: Time,
    /// The slow entities by their `sender_kind`, each with the earliest time at which its jobs were passed over.
    slow: BTreeMap<String, Time>,
}

/// A job that this host has taken. Dropping it gives the job back.
struct Ticket {
    host: Arc<Host>,
    lane: Arc<Lane>,
    job: DueJob,
    stop: Arc<Notify>,
    slot: Option<OwnedSemaphorePermit>,
    _room: OwnedSemaphorePermit,
}

impl Lane {
    pub(super) fn new(method: &'static str, executor: &Arc<Executor>) -> Arc<Lane> {
        let state = Mutex::new(State { next: Time::MAX, front: Time::MAX, slow: BTreeMap::new() });
        Arc::new(Lane { method, executor: Arc::clone(executor), state, has_news: Notify::new() })
    }

    pub(super) fn look_from(&self, time: Time) {
        if time < Time::MAX {
            self.lower_next(time);
            self.has_news.notify_one();
        }
    }

    fn lower_next(&self, time: Time) {
        let mut state = lock(&self.state);
        state.next = state.next.min(time);
    }

    pub(super) fn oldest(&self) -> Time {
        let state = lock(&self.state);
        state.next.min(state.front)
    }

    /// Returns the time from which to read the next page and the entities to skip, if a job may be due.
    fn begin_page(&self, now: Time) -> Option<(Time, Vec<String>)> {
        let mut state = lock(&self.state);
        state.front = state.next;
        let since = Some(state.next).filter(|next| *next <= now)?;
        state.next = Time::MAX;
        for passed in state.slow.values_mut() {
            *passed = since.min(*passed);
        }
        Some((since, state.slow.keys().cloned().collect()))
    }

    /// Takes a job, and returns the signal that stops it. If that has to wait, the lane comes back to it later.
    fn take(&self, host: &Host, job: &DueJob) -> Option<Arc<Notify>> {
        if let Some(passed) = lock(&self.state).slow.get_mut(&job.sender_kind) {
            *passed = job.due.min(*passed);
            return None;
        }
        match lock(&host.jobs.taken).entry(job.delivery_id.clone()) {
            Entry::Vacant(entry) => {
                Some(Arc::clone(&entry.insert(Taken { stop: Arc::default(), passed: Time::MAX }).stop))
            }
            Entry::Occupied(mut entry) => {
                entry.get_mut().passed = job.due;
                None
            }
        }
    }
}

pub(super) async fn run(host: Arc<Host>, lane: Arc<Lane>) {
    tokio::select! {
        biased;
        () = host.node.draining() => {}
        () = dispatch(&host, &lane) => {}
    }
}

async fn dispatch(host: &Arc<Host>, lane: &Arc<Lane>) {
    let mut backoff = Pauses::default();
    loop {
        let until = host.now();
        let Some((since, skipped)) = lane.begin_page(until) else {
            let _ = timeout(TICK, lane.has_news.notified()).await;
            continue;
        };
        let shards = host.placement.running();
        let query = ask::DueJobs { id: lane.method.to_owned(), shards, skipped, since, until };
        let Ok((page, rest)) = read_page(host, host.jobs.lists.waiting, query).await else {
            lane.lower_next(since);
            backoff.pause().await;
            continue;
        };
        backoff = Pauses::default();
        lane.lower_next(rest);
        let mut page = VecDeque::from(page);
        let mut has_started = false;
        while !page.is_empty() {
            for tickets in take_some(host, lane, &mut page).await.into_values() {
                has_started = true;
                hosting::spawn_task(&host.node, start(Arc::clone(host), Arc::clone(lane), tickets));
            }
        }
        if !has_started {
            sleep(PAGE_PAUSE).await;
        }
    }
}

/// Waits for a free slot, and takes as many jobs as there are slots. Returns them by their entities.
async fn take_some(host: &Arc<Host>, lane: &Arc<Lane>, page: &mut VecDeque<DueJob>) -> BTreeMap<String, Vec<Ticket>> {
    let Executor { room, slots, .. } = &*lane.executor;
    let mut permits = Arc::clone(room).acquire_owned().await.ok().zip(Arc::clone(slots).acquire_owned().await.ok());
    let shards = host.placement.running();
    let mut groups = BTreeMap::<String, Vec<Ticket>>::new();
    for _ in 0..PAGE {
        let more = || Arc::clone(room).try_acquire_owned().ok().zip(Arc::clone(slots).try_acquire_owned().ok());
        let Some((room, slot)) = permits.take().or_else(more) else { break };
        let Some(job) = page.pop_front() else { break };
        if shards.binary_search(&host.shard_of(job.entity_id())).is_ok()
            && let Some(stop) = lane.take(host, &job)
        {
            let group = groups.entry(job.sender_kind.clone()).or_default();
            group.push(Ticket {
                host: Arc::clone(host),
                lane: Arc::clone(lane),
                job,
                stop,
                slot: Some(slot),
                _room: room,
            });
        }
    }
    groups
}

/// Asks one entity to commit the start of its jobs, and runs them.
async fn start(host: Arc<Host>, lane: Arc<Lane>, mut tickets: Vec<Ticket>) {
    let Some(first) = tickets.first().map(|ticket| ticket.job.clone()) else { return };
    let wanted = tickets.iter().map(|ticket| (ticket.job.key(), ticket.job.due)).collect();
    let request = Builtin::StartJobs(host.jobs.runner.clone(), wanted);
    let mut call = pin!(ask_entity::<Vec<Assignment>>(&host, first.entity_id(), &request));
    let reply = match timeout(PATIENCE, &mut call).await {
        Ok(reply) => reply,
        Err(_) => {
            lock(&lane.state).slow.entry(first.sender_kind.clone()).or_insert(Time::MAX);
            for ticket in &mut tickets {
                ticket.slot = None;
            }
            let reply = call.await;
            let passed = lock(&lane.state).slow.remove(&first.sender_kind);
            lane.look_from(passed.unwrap_or(Time::MAX));
            reply
        }
    };
    let Some(mut assignments) = reply else {
        // The start may or may not be committed.
        for job in tickets.into_iter().map(|ticket| ticket.job.clone()) {
            lane.look_from(job.due);
            host.jobs.adopt(job);
        }
        return;
    };
    for ticket in tickets {
        if let Some(place) = assignments.iter().position(|assignment| assignment.id == ticket.job.delivery_id) {
            hosting::spawn_task(&host.node, ticket.run(assignments.swap_remove(place)));
        } else {
            // Another host may have started it, which went unnoticed while this one had taken it.
            let job = ticket.job.clone();
            drop(ticket);
            host.jobs.adopt(job);
        }
    }
}

impl Ticket {
    async fn run(mut self, assignment: Assignment) {
        if let Some(taken) = lock(&self.host.jobs.taken).get_mut(&assignment.id) {
            taken.passed = Time::MAX;
        }
        let executor = &self.lane.executor;
        if self.slot.is_none() {
            tokio::select! {
                slot = Arc::clone(&executor.slots).acquire_owned() => self.slot = slot.ok(),
                () = self.stop.notified() => {}
            }
        }
        let outcome = match self.slot.take() {
            Some(_slot) => executor.attempt(self.job.entity_id(), &assignment, &self.stop).await,
            None => Report::Interrupted,
        };
        report(&self.host, &self.job, assignment.start, outcome).await;
    }
}

impl Drop for Ticket {
    fn drop(&mut self) {
        let taken = lock(&self.host.jobs.taken).remove(&self.job.delivery_id);
        self.lane.look_from(taken.map_or(Time::MAX, |taken| taken.passed));
    }
}
