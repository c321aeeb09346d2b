//! The functions through which the tools see a node's stored kinds. They never show the arguments of an alarm, a message or a job.

mod operator;
mod survey;
mod verdicts;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use beamline_entities::Sharding;
use beamline_entities::internal::hosting_nodes;
use beamline_node::{CallError, Module, Node, NodeName, Raise};
use beamline_service::status::empty_if_missing;
use beamline_term::Atom;
use beamline_util::lock;
use futures_util::future::join_all;
use serde::{Deserialize, Serialize};
use tracing::info;

pub use self::operator::{Operator, Selected, Tally, WorkSummary};
use crate::client::{EraseErrorKind, EraseRequest};
pub use crate::concern::{Concern, concerns_on};
use crate::host::Host;
pub use crate::host::Status;
use crate::host::jobs::Liveness;
pub use crate::host::jobs::{HeldJobs, Hold, MODULE};
use crate::protocol::columns::job_sender;
use crate::protocol::queries::{Ask, TaskEntry, ask};
pub use crate::protocol::queries::{Backlog, TaskReport, Unhosted, WALK};
pub use crate::protocol::rows::LIST;
use crate::protocol::rows::{Id, StateRow};
pub use crate::protocol::wire::{Erasure, Verdict};
use crate::protocol::work::Bookmark;
pub use crate::protocol::work::{Decision, Selection, WorkGroup, WorkState};
pub use crate::store::Roles;

/// How long a host waits for the others to report their jobs.
const PEER_TIMEOUT: Duration = Duration::from_secs(1);

#[derive(Default)]
struct Hosts(Mutex<BTreeMap<&'static str, Arc<Host>>>);

/// What the store has for one entity.
#[derive(Debug, Deserialize, Serialize)]
pub struct EntityReport {
    /// The version of its state, if it exists.
    pub version: Option<u16>,
    /// The size of its state in bytes.
    pub size: usize,
    /// Its JSON, if that was asked for.
    pub state: Option<Arc<str>>,
    /// The number of its last event.
    pub last_event: u64,
    /// Its alarms and jobs, and the undelivered messages to and from it.
    pub tasks: Vec<TaskReport>,
}

/// Returns the stored kinds that `peer` hosts.
pub async fn statuses_on(node: &Node, peer: &NodeName, timeout: Duration) -> Result<Vec<Status>, CallError> {
    empty_if_missing(node.call(peer, (MODULE, "statuses"), ()).timeout(timeout)).await
}

/// Returns the jobs of a kind that the hosts other than `peer` hold back.
pub async fn held_jobs_on(
    node: &Node,
    peer: &NodeName,
    kind: &str,
    timeout: Duration,
) -> Result<Vec<(NodeName, HeldJobs)>, CallError> {
    let held: Vec<(Atom, HeldJobs)> = node.call(peer, (MODULE, "held_elsewhere"), (kind,)).timeout(timeout).await?;
    Ok(held.into_iter().filter_map(|(name, jobs)| Some((NodeName::from_atom(&name).ok()?, jobs))).collect())
}

/// Returns who has access to the store of `peer`, unless it has none with roles.
pub async fn roles_on(node: &Node, peer: &NodeName, timeout: Duration) -> Result<Option<Roles>, CallError> {
    empty_if_missing(node.call(peer, (MODULE, "roles"), ()).timeout(timeout)).await
}

pub(crate) fn register(host: &Arc<Host>) {
    let hosts = host.node.extension::<Hosts>();
    lock(&hosts.0).insert(host.kind, Arc::clone(host));
    let hosts = Arc::downgrade(&hosts);
    let all = move || hosts.upgrade().map(|hosts| lock(&hosts.0).clone()).unwrap_or_default();
    let finder = || {
        let all = all.clone();
        move |kind: String| all().remove(kind.as_str()).ok_or_else(|| not_hosted(&kind))
    };
    let [for_ids, for_show, for_erase, for_liveness, for_held] = [(); 5].map(|()| finder());
    let [for_decide, for_select, for_tasks] = [(); 3].map(|()| finder());
    // Any host can read the work of a kind that is gone.
    let [for_parked, for_count] = [(); 2].map(|()| {
        let all = all.clone();
        move |kind: &str| {
            let mut hosts = all();
            let host = hosts.remove(kind).or_else(|| hosts.into_values().next());
            host.ok_or_else(|| not_hosted(kind))
        }
    });
    let for_roles = all.clone();
    let status = |host: &Arc<Host>| Status {
        running_jobs: host.jobs.running(),
        held_jobs: host.jobs.held(),
        full_job_methods: host.jobs.full_methods(),
        ..host.telemetry.status()
    };
    let statuses = move || std::future::ready(Ok(all().values().map(status).collect::<Vec<_>>()));
    let module = Module::new(MODULE)
        .function("statuses", statuses)
        .function("roles", move || roles(for_roles().into_values().next()))
        .function("ids", move |kind, after| ids(for_ids(kind), after))
        .function("show", move |kind, id, with_state| show(for_show(kind), id, with_state))
        .function("parked", move |kind: String| parked(for_parked(&kind), kind))
        .function("count_page", move |kind: String, from| count_page(for_count(&kind), kind, from))
        .function("decide", move |kind, id, text, verdict| decide(for_decide(kind), id, text, verdict))
        .function("select_page", move |kind, order, from| select_page(for_select(kind), order, from))
        .function("decide_tasks", move |kind, order, tasks| decide_tasks(for_tasks(kind), order, tasks))
        .function("held_elsewhere", move |kind| held_elsewhere(for_held(kind)))
        .function("job_liveness", move |kind, incarnation, id| job_liveness(for_liveness(kind), incarnation, id))
        .function("erase", move |kind, id, is_forced, timeout_ms| erase(for_erase(kind), id, is_forced, timeout_ms));
    host.node.export(module.built_in());
}

type Found = Result<Arc<Host>, Raise>;

fn not_hosted(kind: &str) -> Raise {
    Raise::runtime_error(format!("this node hosts no stored kind {kind:?}"))
}

/// All kinds of a node have the same store, so any of their hosts can answer.
async fn roles(host: Option<Arc<Host>>) -> Result<Option<Roles>, Raise> {
    let Some(host) = host else { return Ok(None) };
    host.store.backend.roles().await.map_err(Raise::from_error)
}

async fn ids(host: Found, after: Option<String>) -> Result<Vec<String>, Raise> {
    let host = host?;
    host.store.ids(host.kind, after.as_deref()).await.map_err(Raise::from_error)
}

async fn show(host: Found, id: Id, with_state: bool) -> Result<EntityReport, Raise> {
    let host = host?;
    let Host { store, kind, .. } = &*host;
    if with_state {
        info!(kind, ?id, "showing an entity's state to an operator");
    }
    let row: Option<StateRow> =
        store.read(kind, ask::State { id: Arc::clone(&id) }).await.map_err(Raise::from_error)?.pop();
    let state = row.as_ref().and_then(|row| row.state.clone());
    let jobs = read_tasks(&host, kind, ask::Jobs { sender_kind: job_sender(kind, &id) }).await?;
    let mut tasks = read_tasks(&host, kind, ask::Tasks { id }).await?;
    // A finished job is in both lists.
    tasks.retain(|task| jobs.iter().all(|job| job.delivery_id != task.delivery_id));
    tasks.extend(jobs);
    tasks.truncate(LIST);
    Ok(EntityReport {
        version: row.as_ref().filter(|_| state.is_some()).map(|row| row.version),
        size: state.as_deref().map_or(0, str::len),
        state: state.filter(|_| with_state),
        last_event: row.map_or(0, |row| row.last_event),
        tasks,
    })
}

async fn parked(host: Found, kind: String) -> Result<Vec<TaskReport>, Raise> {
    let host = host?;
    let mut tasks = Vec::new();
    if host.kind == kind {
        for kind in [host.kind, host.jobs.lists.waiting, host.jobs.lists.running] {
            tasks.extend(read_tasks(&host, kind, ask::Parked {}).await?);
        }
    }
    let stranded = survey::stranded_jobs(&host, &kind).await.map_err(Raise::from_error)?;
    let has_messages = host.telemetry.status().unhosted.iter().any(|gone| gone.kind == kind);
    if host.kind != kind && stranded.is_empty() && !has_messages {
        return Err(not_hosted(&kind));
    }
    let ids = BTreeSet::from_iter(stranded.iter().map(|job| &job.delivery_id));
    tasks.retain(|task| !ids.contains(&task.delivery_id));
    tasks.extend(stranded);
    tasks.truncate(LIST);
    Ok(tasks)
}

async fn count_page(host: Found, kind: String, from: Bookmark) -> Result<(Vec<WorkGroup>, Option<Bookmark>), Raise> {
    survey::count(&*host?, &kind, from).await.map_err(Raise::from_error)
}

async fn decide(host: Found, id: Id, text: String, verdict: Verdict) -> Result<Decision, Raise> {
    verdicts::decide_one(&*host?, id, &text, verdict).await
}

async fn select_page(
    host: Found,
    (selection, verdict): (Selection, Verdict),
    from: Bookmark,
) -> Result<(Vec<TaskEntry>, Option<Bookmark>), Raise> {
    survey::select(&*host?, &selection, verdict, from).await.map_err(Raise::from_error)
}

async fn decide_tasks(host: Found, order: (Selection, Verdict), tasks: Vec<TaskEntry>) -> Result<Vec<Decision>, Raise> {
    Ok(verdicts::decide_tasks(&*host?, order, &tasks).await)
}

async fn held_elsewhere(host: Found) -> Result<Vec<(Atom, HeldJobs)>, Raise> {
    let Host { node, kind, .. } = &*host?;
    let mut peers = hosting_nodes(node, kind);
    peers.retain(|peer| peer != node.name());
    let replies = join_all(peers.iter().map(|peer| statuses_on(node, peer, PEER_TIMEOUT))).await;
    let mut held = Vec::new();
    for (peer, statuses) in peers.iter().zip(replies) {
        for status in statuses.unwrap_or_default().into_iter().filter(|status| status.kind == *kind) {
            held.extend(status.held_jobs.into_iter().map(|jobs| (peer.to_atom(), jobs)));
        }
    }
    Ok(held)
}

async fn read_tasks(
    host: &Host,
    kind: &'static str,
    query: impl Ask<Row = TaskReport>,
) -> Result<Vec<TaskReport>, Raise> {
    let tasks: Vec<TaskReport> = host.store.read(kind, query).await.map_err(Raise::from_error)?;
    Ok(tasks.into_iter().map(TaskReport::for_operator).collect())
}

async fn job_liveness(host: Found, incarnation: u64, id: String) -> Result<Liveness, Raise> {
    Ok(host.map_or(Liveness::Dead, |host| host.jobs.liveness(incarnation, &id)))
}

async fn erase(host: Found, id: String, is_forced: bool, timeout_ms: u32) -> Result<Erasure, Raise> {
    let host = host?;
    let entity = host.node.entity_client::<()>(host.kind).map_err(Raise::from_error)?.get(&id);
    let request = EraseRequest::new(entity, id).timeout(Duration::from_millis(timeout_ms.into()));
    let request = if is_forced { request.force() } else { request };
    match request.await {
        Ok(()) => Ok(Erasure::Erased),
        Err(error) if error.kind() == EraseErrorKind::MessagesWaiting => Ok(Erasure::MessagesWaiting),
        Err(error) => Err(Raise::from_error(error)),
    }
}
