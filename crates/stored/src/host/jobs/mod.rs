//! Runs the jobs of one kind on a node. It never writes a job's row, but asks the job's entity to.

mod attempt;
mod cancellation;
mod held;
mod lane;
mod orphans;
mod pool;
mod quarantine;
mod search;
mod threads;
mod ticket;

use std::collections::HashMap;
use std::sync::atomic::AtomicBool;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use beamline_entities::Sharding;
use beamline_entities::internal::Retry;
use beamline_node::Node;
use beamline_node::internal::hosting::{DrainGuard, Participant};
use beamline_util::lock;
use futures_util::future::BoxFuture;
use serde::de::DeserializeOwned;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, watch};
use tokio::time::{sleep, timeout};

pub(crate) use self::attempt::Executor;
use self::cancellation::Owners;
use self::held::Register;
pub use self::held::{HeldJobs, Hold};
use self::lane::Lane;
pub(crate) use self::orphans::Liveness;
pub use self::orphans::MODULE;
use self::orphans::Orphans;
pub(super) use self::search::search_page;
pub(crate) use self::threads::Threads;
use self::ticket::{Stop, Taken};
use super::Host;
use crate::error::StoreError;
use crate::protocol::columns::{Content, JobLists, Stage, job_owner};
use crate::protocol::jobs::{Assignment, JobKey, Report, Runner};
use crate::protocol::journal::Position;
use crate::protocol::queries::{DueJob, ask};
use crate::protocol::rows::{Queue, TaskRow, Time};
use crate::protocol::task::{Isolation, Limits, Task};
use crate::protocol::wire::Builtin;

/// How long one request to an entity is repeated, and the pause before the next.
const CALL_TIMEOUT: Duration = Duration::from_secs(30);
const CALL_PAUSE: Duration = Duration::from_secs(1);

/// How many bytes of waiting jobs' rows a host caches for each kind. A cached job starts without a query.
const WAITING_ROWS_SIZE: usize = 8 << 20;
/// The size of a cached row without its terms, assuming short names.
const ROW_OVERHEAD: usize = 600;

/// Runs one attempt, for the entity with this id. The flag is set when the attempt should stop.
pub(crate) type Function = Box<dyn Fn(&str, &Assignment, Arc<AtomicBool>) -> BoxFuture<'static, Report> + Send + Sync>;

pub(crate) struct Jobs {
    pub(crate) lists: JobLists,
    runner: Runner,
    executors: Vec<Arc<Executor>>,
    lanes: Vec<Arc<Lane>>,
    /// The jobs that this host has taken, by id: from before it asks their entities, until those have its reports.
    taken: Mutex<HashMap<String, Arc<Taken>>>,
    /// The jobs whose code runs, also after their attempt.
    live: Register,
    /// The jobs that wait for the quarantine.
    suspects: Register,
    pub(super) owners: Owners,
    orphans: Orphans,
    waiting_rows: Arc<Semaphore>,
    drain_limit: watch::Sender<Option<Duration>>,
}

impl Jobs {
    pub(crate) fn new(node: &Node, lists: JobLists, executors: Vec<Arc<Executor>>) -> Jobs {
        let mut lanes = Vec::new();
        for executor in &executors {
            lanes.extend(executor.names.iter().map(|name| Lane::new(name, executor)));
        }
        Jobs {
            lists,
            runner: Runner { node: node.name().to_string(), incarnation: rand::random() },
            executors,
            lanes,
            taken: Mutex::default(),
            live: Register::default(),
            suspects: Register::default(),
            owners: Owners::default(),
            orphans: Orphans::default(),
            waiting_rows: Arc::new(Semaphore::new(WAITING_ROWS_SIZE)),
            drain_limit: watch::Sender::new(None),
        }
    }

    pub(super) fn count_lanes(&self) -> usize {
        self.lanes.len()
    }

    /// Returns the names and aliases of the jobs that this host can run.
    pub(crate) fn methods(&self) -> Vec<String> {
        self.lanes.iter().map(|lane| lane.method.to_owned()).collect()
    }

    fn lane(&self, method: &str) -> Option<&Arc<Lane>> {
        self.lanes.iter().find(|lane| lane.method == method)
    }

    pub(super) fn can_run(&self, task: &TaskRow) -> bool {
        [self.lists.waiting, self.lists.running].contains(&&*task.queue.kind) && self.lane(&task.method).is_some()
    }

    pub(crate) fn limits(&self, method: &str) -> Option<Limits> {
        Some(self.lane(method)?.executor.limits)
    }

    /// Returns whether an entity may write a job's start, after this position. It may not for its former host, whose slots
    /// it cannot see.
    pub(crate) fn admit(&self, runner: &Runner, id: &str, isolation: Isolation, position: Position) -> bool {
        *runner == self.runner && lock(&self.taken).get(id).is_some_and(|taken| taken.admit(isolation, position))
    }

    /// Returns room to remember a waiting job's row, if any is left.
    pub(crate) fn reserve_memory(&self, task: &TaskRow) -> Option<OwnedSemaphorePermit> {
        let size = u32::try_from(task.size() + ROW_OVERHEAD).ok()?;
        Arc::clone(&self.waiting_rows).try_acquire_many_owned(size).ok()
    }

    /// Acts on a job's row that has just been committed.
    pub(super) fn notice(&self, TaskRow { queue, delivery_id, method, due, .. }: &TaskRow) {
        let Some(due) = *due else { return };
        match queue.content() {
            Content::Job(Stage::Waiting) => {
                if let Some(taken) = lock(&self.taken).get(delivery_id) {
                    taken.has_new_row.notify_one();
                }
                if let Some(lane) = self.lane(method) {
                    lane.look_from(due);
                }
            }
            Content::Job(Stage::Running) => self.adopt(DueJob::of(queue, delivery_id, due)),
            _ => self.stop(delivery_id),
        }
    }

    /// Watches a running job, unless this host runs it.
    fn adopt(&self, job: DueJob) {
        if !lock(&self.taken).contains_key(&job.delivery_id) {
            self.orphans.add(job);
        }
    }

    /// Ends any attempt at a job that has its result.
    fn stop(&self, id: &str) {
        if let Some(taken) = lock(&self.taken).get(id) {
            taken.stop(Stop::HasResult);
        }
        self.orphans.stop(id);
    }

    /// Answers the host that now has a job's entity.
    pub(crate) fn liveness(&self, incarnation: u64, id: &str) -> Liveness {
        if incarnation != self.runner.incarnation {
            Liveness::Dead
        } else if lock(&self.taken).contains_key(id) {
            Liveness::Running
        } else {
            Liveness::NotRunning
        }
    }

    /// Returns a time before which no job of this host waits.
    pub(super) fn oldest(&self) -> Time {
        self.lanes.iter().map(|lane| lane.oldest()).min().unwrap_or(Time::MAX)
    }

    pub(crate) fn running(&self) -> u64 {
        self.executors.iter().map(|executor| executor.running()).sum()
    }

    pub(crate) fn full_methods(&self) -> Vec<String> {
        let full = self.executors.iter().filter(|executor| executor.slots.available_permits() == 0);
        full.filter_map(|executor| executor.names.last().map(|name| (*name).to_owned())).collect()
    }

    pub(crate) fn held(&self) -> Vec<HeldJobs> {
        let mut held = self.live.report(Hold::Thread, |id| !lock(&self.taken).contains_key(id));
        held.extend(self.suspects.report(Hold::Suspect, |_| true));
        held
    }

    async fn wait_until_idle(&self) {
        while !lock(&self.taken).is_empty() {
            sleep(Duration::from_millis(5)).await;
        }
    }
}

pub(super) fn start(host: &Arc<Host>) {
    for lane in &host.jobs.lanes {
        host.spawn(lane::run(Arc::clone(host), Arc::clone(lane)));
    }
    host.spawn(orphans::run(Arc::clone(host)));
    host.spawn(drain(Arc::clone(host)));
    host.node.add_participant(Arc::downgrade(host) as _);
}

impl Participant for Host {
    fn drain_started(&self, limit: Duration) {
        self.jobs.drain_limit.send_replace(Some(limit));
    }
}

/// Keeps a draining node and its last entities running for the jobs. Entities stop after three quarters of the limit, and must
/// hear before that which jobs were interrupted, or that would count as a crash.
async fn drain(host: Arc<Host>) {
    let jobs = &host.jobs;
    let Ok(Some(limit)) = jobs.drain_limit.subscribe().wait_for(Option::is_some).await.map(|limit| *limit) else {
        return;
    };
    let _guard = DrainGuard::new(&host.node);
    let _ = timeout(limit / 10 * 7, jobs.wait_until_idle()).await;
    for taken in lock(&jobs.taken).values() {
        taken.stop(Stop::Drain);
    }
    let _ = timeout(limit / 10, jobs.wait_until_idle()).await;
}

impl DueJob {
    fn of(queue: &Queue, delivery_id: &str, due: Time) -> DueJob {
        DueJob {
            sender_kind: queue.sender_kind.clone(),
            name: queue.name.clone(),
            delivery_id: delivery_id.to_owned(),
            due,
        }
    }

    fn entity_id(&self) -> &str {
        job_owner(&self.sender_kind).map_or("", |(_, id)| id)
    }

    fn key(&self) -> JobKey {
        JobKey { name: self.name.clone(), id: self.delivery_id.clone() }
    }
}

/// Returns the answer to [`ask::DueJobs`] in order, and the time from which its list goes on.
async fn read_page(host: &Host, list: &'static str, query: ask::DueJobs) -> Result<(Vec<DueJob>, Time), StoreError> {
    let mut jobs: Vec<DueJob> = host.telemetry.observe(host.store.read(list, query).await)?;
    let rest = jobs.extract_if(.., |job| job.sender_kind.is_empty()).next().map_or(Time::MAX, |marker| marker.due);
    jobs.sort_by_key(|job| job.due);
    Ok((jobs, rest))
}

/// Reads a job in any stage.
async fn read_job(host: &Host, job: &DueJob) -> Result<Option<Task>, Arc<StoreError>> {
    let query = ask::NamedJobs { sender_kind: job.sender_kind.clone(), names: vec![job.name.clone()] };
    Ok(host.read(query).await?.pop().filter(|row| row.delivery_id == job.delivery_id).map(TaskRow::decode))
}

/// Sends a request that is safe to repeat to an entity, wherever that runs. Returns `None` after a failure and a pause.
async fn ask_entity<T: DeserializeOwned>(host: &Host, id: &str, request: &Builtin) -> Option<T> {
    if let Ok(entities) = host.node.entity_client::<()>(host.kind) {
        let call = entities.get(id).call_server(request.wrap()).timeout(CALL_TIMEOUT);
        if let Ok(reply) = call.with_retry(Retry::InAnyOrder).await {
            return Some(reply);
        }
    }
    sleep(CALL_PAUSE).await;
    None
}

/// Returns once the job's entity has committed a report, however long that takes.
async fn report(host: &Host, job: &DueJob, start: u32, report: Report) {
    let request = Builtin::EndJob(job.key(), start, report);
    while ask_entity::<bool>(host, job.entity_id(), &request).await.is_none() {}
}
