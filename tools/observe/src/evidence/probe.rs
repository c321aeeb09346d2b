//! A close look at the few processes that may be stuck, and at what they wait for. It is cheap enough to repeat each second.

use std::collections::BTreeSet;
use std::time::Duration;

use beamline_scripts::{PacedScript, erlang};
use beamline_term::{Atom, Pid, Term};
use futures_util::future::join_all;
use serde::{Deserialize, Serialize};

use super::code::Code;
use super::names::{Address, Frame, Identified, Process, to_terms};
use super::{Activity, Source};
use crate::error::QueryError;
use crate::terms::{Props, function, local, present, text};

const TIMEOUT: Duration = Duration::from_secs(20);

/// The most processes that one probe of a Rust node asks. The script has its own limit.
const MAX_RUST_PROCESSES: usize = 100;

/// What to look at. Processes of the node itself are local pids or names.
#[derive(Debug, Default, PartialEq)]
pub(crate) struct Plan {
    /// These only count if they have unread messages.
    pub(crate) suspects: BTreeSet<String>,
    /// Processes of other nodes wait for these.
    pub(crate) wanted: BTreeSet<String>,
    /// Processes of Rust nodes that may be in a call to this one.
    pub(crate) callers: Vec<Pid>,
    pub(crate) senders: BTreeSet<String>,
    pub(crate) has_pools: bool,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Probe {
    pub(crate) at: Duration,
    pub(crate) processes: Vec<Followed>,
    /// The Ecto pools without a free connection.
    pub(crate) pools: Vec<Pool>,
    /// The processes that the VM has suspended while they sent something.
    pub(crate) senders: Vec<Sender>,
    /// The peers whose connections have a backlog.
    pub(crate) full: Vec<String>,
    /// The processes with too many links or monitors to copy.
    #[serde(default)]
    pub(crate) omitted: Vec<String>,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Followed {
    pub(crate) process: Process,
    /// For a Rust process, the messages that it has taken.
    pub(crate) reductions: u64,
    pub(crate) queue: u64,
    pub(crate) status: String,
    /// The used part of its young heap, and the size of all heaps, in words.
    pub(crate) heap: (u64, u64),
    /// All functions on its stack, and the frames outside OTP and Elixir, innermost first.
    pub(crate) stack: Vec<String>,
    pub(crate) frames: Vec<Frame>,
    /// If it waits for a reply, that comes from one of these. For a Rust process, these are its ordinary monitors.
    pub(crate) targets: Vec<Address>,
    /// Whether it has further monitors, whose processes seem idle.
    pub(crate) has_more_targets: bool,
    /// The number of monitors on it, and those of other nodes. On a Rust node, the list has all of them.
    pub(crate) monitors: u64,
    pub(crate) watchers: Vec<Address>,
    /// A hash of who has those monitors, in the order of their age.
    pub(crate) line: u64,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Pool {
    pub(crate) pid: String,
    /// The name of the pool or of its supervisor, which for Ecto is the repo.
    pub(crate) name: Option<String>,
    pub(crate) size: u64,
    pub(crate) waiters: u64,
    pub(crate) holders: Vec<Holder>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Holder {
    pub(crate) process: Process,
    /// Tells the pool's connections apart.
    pub(crate) connection: u64,
    pub(crate) reductions: u64,
    pub(crate) frames: Vec<Frame>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Sender {
    pub(crate) process: Process,
    pub(crate) reductions: u64,
    pub(crate) queue: u64,
}

/// The reply of `follow/reply.erl`.
#[derive(Deserialize)]
struct Reply {
    processes: Vec<FollowedReply>,
    pools: Vec<PoolReply>,
    senders: (Vec<Identified>, Vec<(Pid, u64, u64)>),
    full: Vec<Atom>,
    omitted: Vec<Pid>,
}

#[derive(Deserialize)]
struct FollowedReply {
    identity: Identified,
    reductions: u64,
    queue: u64,
    status: Atom,
    heap: (u64, u64),
    stack: Vec<Term>,
    frames: Vec<Term>,
    targets: Vec<Term>,
    monitors: (u64, u64),
    remote: Vec<Pid>,
}

#[derive(Deserialize)]
struct PoolReply {
    pid: Pid,
    name: Term,
    size: u64,
    waiters: u64,
    holders: Vec<(Identified, u64, u64, Vec<Term>)>,
}

pub(crate) struct Prober(PacedScript);

impl Default for Prober {
    fn default() -> Prober {
        Prober(PacedScript::new(erlang::follow))
    }
}

impl Prober {
    /// Returns the probe and its cost.
    pub(crate) async fn run(&mut self, source: &Source, plan: &Plan) -> Result<(Probe, Duration), QueryError> {
        if *plan == Plan::default() {
            return Ok((Probe { at: source.now(), ..Probe::default() }, Duration::ZERO));
        }
        if source.is_rust() {
            let processes = follow_rust(source, plan).await?;
            return Ok((Probe { at: source.now(), processes, ..Probe::default() }, Duration::ZERO));
        }
        let variables = vec![
            ("Suspects", Term::list(to_terms(source, &plan.suspects))),
            ("Wanted", Term::list(to_terms(source, &plan.wanted))),
            ("Callers", Term::list(plan.callers.iter().cloned().map(Term::from))),
            ("Senders", Term::list(to_terms(source, &plan.senders))),
            ("HasPools", plan.has_pools.into()),
        ];
        let code = source.code().await;
        let script = (&mut self.0, "the query of its waits");
        let (reply, cost): (Reply, _) = source.run(script, Activity::Probe, variables, TIMEOUT).await?;
        let (identities, counts) = reply.senders;
        let sender = |(pid, reductions, queue): (Pid, u64, u64)| {
            Some(Sender { process: Process::of(identities.iter().find(|it| it.1 == pid)?), reductions, queue })
        };
        let probe = Probe {
            at: source.now(),
            processes: reply.processes.into_iter().map(|it| it.convert(source.name.as_str(), &code)).collect(),
            pools: reply.pools.into_iter().map(|pool| pool.convert(&code)).collect(),
            senders: counts.into_iter().filter_map(sender).collect(),
            full: reply.full.iter().map(|peer| text(&peer.clone().into())).collect(),
            omitted: reply.omitted.iter().map(local).collect(),
        };
        Ok((probe, cost))
    }
}

impl FollowedReply {
    fn convert(self, node: &str, code: &Code) -> Followed {
        let (more, targets): (Vec<_>, Vec<_>) = self.targets.iter().partition(|it| it.as_list().is_some());
        Followed {
            process: Process::of(&self.identity),
            reductions: self.reductions,
            queue: self.queue,
            status: text(&self.status.into()),
            heap: self.heap,
            stack: self.stack.iter().filter_map(function).collect(),
            frames: code.frames(&self.frames),
            targets: targets.into_iter().filter_map(|target| Address::parse(target, node)).collect(),
            has_more_targets: !more.is_empty(),
            monitors: self.monitors.0,
            line: self.monitors.1,
            watchers: self.remote.iter().map(Address::of).collect(),
        }
    }
}

impl PoolReply {
    fn convert(self, code: &Code) -> Pool {
        let holder = |(identity, connection, reductions, frames): (_, _, _, Vec<Term>)| Holder {
            process: Process::of(&identity),
            connection,
            reductions,
            frames: code.frames(&frames),
        };
        let holders = self.holders.into_iter().map(holder).collect();
        Pool {
            pid: local(&self.pid),
            name: present(&self.name).map(text),
            size: self.size,
            waiters: self.waiters,
            holders,
        }
    }
}

async fn follow_rust(source: &Source, plan: &Plan) -> Result<Vec<Followed>, QueryError> {
    let mut targets = to_terms(source, plan.wanted.iter().chain(&plan.suspects));
    if !plan.callers.is_empty() {
        let names = source.client().for_counters().call("erlang", "registered", ()).await?;
        targets.extend(names.as_list().into_iter().flat_map(|names| names.to_vec()));
    }
    targets.truncate(MAX_RUST_PROCESSES);
    let node = source.name.as_str();
    let callers: Vec<Address> = plan.callers.iter().map(Address::of).collect();
    let mut processes: Vec<Followed> = Vec::new();
    for found in join_all(targets.into_iter().map(|target| ask_rust(source, target))).await {
        let Some(found) = found? else { continue };
        let is_wanted = |it: &String| Address { node: node.to_owned(), process: it.clone() }.is(node, &found.process);
        let matters = found.queue > 0
            || plan.wanted.iter().any(is_wanted)
            || found.watchers.iter().any(|it| callers.contains(it));
        if matters && processes.iter().all(|other| other.process.pid != found.process.pid) {
            processes.push(found);
        }
    }
    Ok(processes)
}

async fn ask_rust(source: &Source, mut target: Term) -> Result<Option<Followed>, QueryError> {
    const ITEMS: [&str; 6] =
        ["registered_name", "initial_call", "reductions", "message_queue_len", "monitors", "monitored_by"];
    let client = source.client().for_counters();
    if target.as_atom().is_some() {
        target = client.call("erlang", "whereis", (target,)).await?;
    }
    let Some(pid) = target.as_pid() else { return Ok(None) };
    let reply = client.call("erlang", "process_info", (pid, Term::list(ITEMS.map(Term::atom)))).await?;
    let Some(info) = Props::parse(&reply) else { return Ok(None) };
    let list = |key| info.get(key).and_then(Term::as_list).map(|list| list.to_vec()).unwrap_or_default();
    let address = |term: &Term| Address::parse(term, source.name.as_str());
    let watchers: Vec<Address> = list("monitored_by").iter().filter_map(address).collect();
    let kind = info.get("initial_call").and_then(function).unwrap_or_default();
    Ok(Some(Followed {
        process: Process { pid: local(pid), name: info.text("registered_name"), kind },
        reductions: info.number("reductions").unwrap_or_default(),
        queue: info.number("message_queue_len").unwrap_or_default(),
        targets: list("monitors").iter().filter_map(|monitor| address(monitor.as_tuple()?.get(1)?)).collect(),
        monitors: watchers.len() as u64,
        watchers,
        ..Followed::default()
    }))
}
