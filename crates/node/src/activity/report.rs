//! The reply of `net_kernel:beamline_activity/0`. Its size and its cost are bounded, however many entities a node has.
//!
//! Counts run from the start of the program, and times are in milliseconds. A later release can add keys.

use beamline_term::Pid;
use serde::{Deserialize, Serialize};

/// A report has this many calls, and this many entities.
pub const MAX_ROWS: usize = 20;

/// What a node is doing.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Report {
    /// The version of this format.
    pub version: u32,
    /// The runtime's workers.
    pub workers: u64,
    /// The runtime's tasks that are neither a process nor a service's call.
    pub tasks: u64,
    /// The work that waits for a thread of the blocking pool.
    pub waiting_for_pool: u64,
    /// The methods that have been called.
    pub methods: Vec<MethodRow>,
    /// The oldest running call of each method and calling node, oldest first.
    pub calls: Vec<CallRow>,
    /// The entities whose requests time out or fail, then those with the longest queues, and then those in the oldest requests.
    pub entities: Vec<EntityRow>,
    /// The kinds that the node hosts.
    pub kinds: Vec<KindRow>,
    /// The methods that have held a worker within the last minute.
    pub stalls: Vec<HeldThread>,
    /// Set while the runtime is saturated.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub saturation: Option<Saturation>,
    /// The routes, functions, servers and outgoing calls. They have their own key, because the tools of 0.1.7 read both.
    pub work: Vec<MethodRow>,
    /// What this node counts.
    pub counted: Vec<Counted>,
    /// The number of modules that an access rule hides from the caller.
    pub hidden_modules: u64,
    /// The places that have panicked.
    pub panics: Vec<PanicRow>,
    /// The places that have logged an error.
    pub errors: Vec<ErrorRow>,
}

/// Something that a node counts. A report says nothing about what it does not list.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[expect(missing_docs, reason = "the names say it")]
pub enum Counted {
    Routes,
    Functions,
    Servers,
    Calls,
    Panics,
    Errors,
    Jobs,
    Methods,
    /// Something that a later release counts.
    #[serde(other)]
    Unknown,
}

/// What a [`MethodRow`] counts.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum WorkKind {
    /// A method of a service or an entity, or a job.
    #[default]
    Method,
    /// An HTTP route, such as `POST /orders`.
    Route,
    /// A function of a plain module.
    Function,
    /// The calls to a `GenServer`.
    Server,
    /// The node's own calls to one function on other nodes.
    Call,
    /// A LiveView or a channel.
    Page,
    /// The messages of a Broadway pipeline.
    Message,
    /// Another `:telemetry` span.
    Span,
    /// A kind of a later release.
    #[serde(other)]
    Unknown,
}

/// One way in which a unit of work has failed.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct FailureRow {
    /// A status such as `502`, or the name of an exception or a failure. It is never a message.
    pub reason: String,
    /// The step that failed inside it, such as `a request to pay.example.com`.
    pub step: Option<String>,
    /// Why that step failed.
    pub step_reason: Option<String>,
    /// How often this has happened.
    pub count: u64,
}

/// A place that has panicked.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct PanicRow {
    /// The file and the line.
    pub at: String,
    /// Its panics.
    pub count: u64,
    /// The time since the last one.
    pub last_ms_ago: u64,
    /// The panics that were in no counted unit of work, such as those of a background task.
    pub outside_work: u64,
}

/// A place that has logged an error.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ErrorRow {
    /// A file and a line, or a function.
    pub site: String,
    /// The exception's module, if there is one.
    pub kind: Option<String>,
    /// Whether a process has crashed there.
    pub has_crashed: bool,
    /// Its errors.
    pub count: u64,
    /// The module of the process that has logged them. On a Rust node, it is the unit of work.
    pub process: Option<String>,
}

/// A time in which so many tasks are ready that each waits long for a worker.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Saturation {
    /// How long a task has last waited for its turn.
    pub wait_ms: u64,
    /// How long this has gone on.
    pub lasted_ms: u64,
}

/// One method, or another unit of work. The enum `Count` describes the counts.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
#[expect(missing_docs, reason = "most fields are counts")]
pub struct MethodRow {
    /// The method with its service or kind, as [`display_name`] formats it.
    pub name: String,
    pub kind: WorkKind,
    pub is_job: bool,
    /// The calls that have returned or panicked, including the failed ones.
    pub ended: u64,
    pub faults: u64,
    pub declined: u64,
    pub panics: u64,
    pub timeouts: u64,
    pub abandoned: u64,
    pub overloaded: u64,
    pub unavailable: u64,
    pub failed_calls: u64,
    pub cycles: u64,
    pub on_worker_ms: u64,
    pub blocked_ms: u64,
    /// The threads of the blocking pool that it has now.
    pub pool_threads: u64,
    /// The method or the kind that it has last failed to call.
    pub failed_callee: Option<String>,
    /// The file and the line of its last panic.
    pub panicked_at: Option<String>,
    /// The calls that run now.
    pub running: u64,
    /// The age of the oldest of them.
    pub oldest_ms: u64,
    /// The summed duration of the calls that have ended, or 0 if they are not timed.
    pub total_ms: u64,
    /// The longest queue among the servers of this type.
    pub queue: u64,
    /// On an Elixir node, the jobs that it has inserted to run at once.
    pub inserted: u64,
    /// A few of the ways in which it has failed.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub failures: Vec<FailureRow>,
    /// On an Elixir node, a few of the processes that run it now.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub pids: Vec<Pid>,
}

/// The running calls of one method of a service, from one node.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct CallRow {
    /// The service.
    pub owner: String,
    /// The method.
    pub method: String,
    /// The calling node.
    pub caller: String,
    /// Their number.
    pub running: u64,
    /// The age of the oldest.
    pub age_ms: u64,
}

/// An entity that is slow or busy.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct EntityRow {
    /// Its kind.
    pub kind: String,
    /// Its id, if the node shows ids.
    pub id: Option<String>,
    /// A number that distinguishes the entity from the others on its node, even without its id.
    pub token: u64,
    /// The method that it is in, if that is known.
    pub method: Option<String>,
    /// Whether it has not started yet.
    pub is_starting: bool,
    /// How long it has been in this request.
    pub age_ms: u64,
    /// The requests that wait for it.
    pub queue: u64,
    /// How many of the first thousand waiting requests are calls, and not casts.
    pub waiting_calls: u64,
    /// Its requests so far.
    pub counts: EntityCounts,
    /// Whether a request has timed out or failed in the last 30 s.
    pub has_trouble: bool,
}

/// The requests of one entity. Each count wraps around at 2³², so compare two of them with `wrapping_sub`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct EntityCounts {
    /// The requests that it has taken.
    pub taken: u32,
    /// The requests that have timed out, or found its queue full.
    pub timeouts: u32,
    /// The requests whose methods have failed.
    pub faults: u32,
}

/// One kind of entity on this node.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct KindRow {
    /// Its name.
    pub kind: String,
    /// The entities that run.
    pub entities: u64,
    /// The requests that they have taken.
    pub taken: u64,
    /// The requests that have timed out, or found a queue full.
    pub timeouts: u64,
}

/// The longest recent stall of one method, or one that goes on.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct HeldThread {
    /// The service, kind, module, route or server. It is empty for code outside all units of work.
    pub owner: String,
    /// The method.
    pub method: String,
    /// The entity's id, if the node shows ids.
    pub id: Option<String>,
    /// How long it has held the thread.
    pub held_ms: u64,
    /// How long ago it has let go, unless it still holds it.
    pub ended_ms_ago: Option<u64>,
    /// What the thread did.
    pub state: ThreadState,
}

/// What Linux reports about a thread.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[expect(missing_docs, reason = "the names say it")]
pub enum ThreadState {
    Computes,
    WaitsForLock,
    Waits,
    #[default]
    #[serde(other)]
    Unknown,
}

impl ThreadState {
    /// Returns a clause such as `, and computes`, or nothing.
    pub fn clause(self) -> &'static str {
        match self {
            ThreadState::Computes => ", and computes",
            ThreadState::WaitsForLock => ", and waits for a lock or another thread",
            ThreadState::Waits => ", and waits in a blocking call",
            ThreadState::Unknown => "",
        }
    }
}

/// Formats a method as its callers know it, such as `Pricing.quote`. Without a method, that is its owner.
pub fn display_name(owner: &str, method: &str) -> String {
    let owner = owner.strip_prefix("Elixir.").unwrap_or(owner);
    if method.is_empty() { owner.to_owned() } else { format!("{owner}.{method}") }
}
