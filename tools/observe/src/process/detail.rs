//! The details of one process.

use beamline_proto::NodeName;
use beamline_term::{Pid, Term};
use serde::{Deserialize, Serialize};

use super::super::client::{NodeClient, optional};
use super::super::error::QueryError;
use super::super::identity::Identity;
use super::super::terms::{Props, function, local, present, text, truncate};
use super::describe::{
    PROC_LIB_CALL, binary_bytes, describe, has_room_for_label, process_info, should_translate, try_process_info,
};
use super::sizes;

/// The maximum length of each list of links or monitors.
const MAX_RELATED: usize = 200;

const MAX_STACK_FRAMES: usize = 50;

/// What a Rust node needs to report one link.
const BYTES_PER_LINK: u64 = 200;

const FIRST_ITEMS: [&str; 2] = ["status", "message_queue_len"];

const ITEMS: &[&str] = &[
    "registered_name",
    "initial_call",
    "current_function",
    "message_queue_len",
    "links",
    "monitors",
    "monitored_by",
    "trap_exit",
    "priority",
    "group_leader",
    "parent",
    "heap_size",
    "stack_size",
    "total_heap_size",
    "memory",
    "reductions",
    "garbage_collection",
    "garbage_collection_info",
    "suspending",
    "error_handler",
    "current_stacktrace",
];

/// The `process_info` items that non-BEAM nodes also support.
const BASIC_ITEMS: &[&str] = &[
    "registered_name",
    "initial_call",
    "current_function",
    "message_queue_len",
    "links",
    "monitors",
    "monitored_by",
    "trap_exit",
    "group_leader",
    "memory",
    "reductions",
];

/// A process, port or name that a process refers to, for example through a link or monitor.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Related {
    /// The display text.
    pub text: String,
    /// The pid in local form, if this is a process that can be inspected.
    pub pid: Option<String>,
    /// The node of that process, as `app@host`.
    pub node: Option<String>,
}

/// The details of a process. Sizes are in machine words unless stated otherwise.
#[derive(Debug, Clone, Default, Serialize)]
pub struct Detail {
    /// The pid in local form, such as `<0.100.0>`.
    pub pid: String,
    /// The locally registered name, if any.
    pub name: Option<String>,
    /// The label set with `proc_lib:set_label/1` (OTP 27 and later).
    pub label: Option<String>,
    /// The initial call as translated by `proc_lib`, such as `AppB.init/1`.
    pub initial_call: Option<String>,
    /// The current function, such as `gen_server:loop/7`. For a Rust process, this is the initial call.
    pub current: Option<String>,
    /// `waiting`, `running`, `runnable`, `garbage_collecting`, `suspended` or `exiting`.
    pub status: Option<String>,
    /// The number of queued messages (`message_queue_len`).
    pub queue: Option<u64>,
    /// The bytes in its heap, stack and messages, and in the binaries that it refers to.
    pub memory: Option<u64>,
    /// Reductions since the process started. For a Rust process, the number of messages handled.
    pub reductions: Option<u64>,
    /// Whether exit signals from linked processes arrive as messages.
    pub trap_exit: Option<bool>,
    /// `low`, `normal`, `high` or `max`.
    pub priority: Option<String>,
    /// The process that handles this process's I/O.
    pub group_leader: Option<Related>,
    /// The process that spawned this one. `None` for the node's first process, and before OTP 25.
    pub parent: Option<Related>,
    /// The size of the youngest heap generation (`heap_size`).
    pub heap: Option<u64>,
    /// The total heap size, including the stack and on-heap messages (`total_heap_size`).
    pub total_heap: Option<u64>,
    /// The stack size (`stack_size`).
    pub stack: Option<u64>,
    /// The linked processes and ports.
    pub links: Vec<Related>,
    /// The processes, ports and names that this process monitors.
    pub monitors: Vec<Related>,
    /// The processes that monitor this one.
    pub monitored_by: Vec<Related>,
    /// The number of entries omitted from `links`, `monitors` and `monitored_by`.
    pub more: usize,
    /// Garbage collection settings and statistics, such as `minor_gcs`, as name and value.
    pub garbage_collection: Vec<(String, String)>,
    /// The number of processes that this process has suspended.
    pub suspending: usize,
    /// The module that handles calls to undefined functions, usually `error_handler`.
    pub error_handler: Option<String>,
    /// Up to 50 stack frames, innermost first, with file and line where known.
    pub stack_trace: Vec<String>,
}

/// Parses a pid on `node` in local form: `0.100.0` or `<0.100.0>`.
pub fn parse(text: &str, node: &NodeName, identity: &Identity) -> Result<Pid, QueryError> {
    let inner = text.trim_start_matches('<').trim_end_matches('>');
    let bracketed = format!("<{inner}>");
    Pid::parse_local(&bracketed, &identity.origin(node)).map_err(|_| QueryError::Absent {
        what: format!("{} is not a valid pid on {node}.", truncate(text.to_owned(), 40)),
    })
}

/// Returns the details of a process, or `None` if it is not alive.
pub async fn detail(client: &NodeClient<'_>, pid: &Pid) -> Result<Option<Detail>, QueryError> {
    // The other queries wake the process, which would then report that it is running.
    let status = client.call("erlang", "process_info", (pid, Term::list(FIRST_ITEMS.map(Term::atom)))).await?;
    let status = Props::parse(&status).unwrap_or_default();
    let has_room = check_room(client, pid).await?;
    let label = async { if has_room { client.call("proc_lib", "get_label", (pid,)).await } else { Ok(Term::nil()) } };
    let (info, label, max_translated) =
        tokio::join!(info(client, pid, sizes::is_long(&status)), label, client.max_translated());
    let Some(props) = info? else { return Ok(None) };
    let label = optional(label)?;
    let may_copy = sizes::allows_copy(&props, client.room());
    let initial = if may_copy && should_translate(&props, has_room && label.is_some(), max_translated) {
        optional(client.call("proc_lib", "translate_initial_call", (pid,)).await)?
    } else {
        None
    };
    let node = client.peer();
    let mut more = 0;
    let mut related = |key: &str| {
        let list = props.get(key).and_then(Term::as_list);
        more += list.map_or(0, |list| list.len().saturating_sub(MAX_RELATED));
        let list = list.into_iter().flat_map(|list| list.iter()).take(MAX_RELATED);
        list.map(|term| Related::of(&term, node)).collect::<Vec<_>>()
    };
    let (links, monitors, monitored_by) = (related("links"), related("monitors"), related("monitored_by"));
    let mfa = |key: &str| props.get(key).and_then(function);
    let one = |key: &str| props.get(key).and_then(present).map(|term| Related::of(term, node));
    let mut detail = Detail {
        pid: local(pid),
        name: props.text("registered_name"),
        label: label.as_ref().and_then(present).map(text),
        initial_call: initial
            .as_ref()
            .and_then(function)
            .filter(|call| call != PROC_LIB_CALL)
            .or_else(|| mfa("initial_call")),
        current: mfa("current_function"),
        status: status.text("status"),
        queue: props.number("message_queue_len"),
        memory: props.number("memory").map(|bytes| bytes.saturating_add(binary_bytes(&props))),
        reductions: props.number("reductions"),
        trap_exit: props.get("trap_exit").map(|value| value.is_atom("true")),
        priority: props.text("priority"),
        group_leader: one("group_leader"),
        parent: one("parent"),
        heap: props.number("heap_size"),
        total_heap: props.number("total_heap_size"),
        stack: props.number("stack_size"),
        links,
        monitors,
        monitored_by,
        more,
        garbage_collection: props
            .props("garbage_collection")
            .iter()
            .map(|(key, value)| (text(&key.clone().into()), text(value)))
            .collect(),
        suspending: props.get("suspending").and_then(Term::as_list).map_or(0, |list| list.len()),
        error_handler: props.text("error_handler"),
        stack_trace: stack(props.get("current_stacktrace")),
    };
    describe_related(client, &mut detail).await;
    Ok(Some(detail))
}

/// Fails unless the node has the room to list a process's links and monitors. Returns whether it can also copy its label.
async fn check_room(client: &NodeClient<'_>, pid: &Pid) -> Result<bool, QueryError> {
    if client.room().is_plenty() {
        return Ok(true);
    }
    let what = format!("the links and monitors of {}", local(pid));
    let infos = process_info(client, &[pid.clone().into()], &["memory", "total_heap_size", "message_queue_len"]).await;
    let Some(info) = infos.first().filter(|info| !sizes::is_long(info)) else {
        // They are not counted on a Rust node or next to a long queue, and a process can be linked to all others.
        return client.check_room(&what, &[("process_count", BYTES_PER_LINK)]).await.map(|()| infos.is_empty());
    };
    // They are what its memory has outside its heaps and its queue. Nodes are assumed to be 64-bit.
    let number = |key| info.number(key).unwrap_or_default();
    let words = number("total_heap_size").saturating_add(number("message_queue_len").saturating_mul(4));
    let bytes = number("memory").saturating_sub(words.saturating_mul(8));
    client.room().check(bytes.saturating_mul(3), &what)?;
    Ok(has_room_for_label(info, client.max_labelled().await))
}

/// Adds a name or initial call to each related process on the same node.
async fn describe_related(client: &NodeClient<'_>, detail: &mut Detail) {
    let Detail { links, monitors, monitored_by, parent, group_leader, .. } = detail;
    let mut related: Vec<_> =
        links.iter_mut().chain(monitors).chain(monitored_by).chain(parent).chain(group_leader).collect();
    related.retain(|other| other.pid.as_ref() == Some(&other.text));
    let found = describe(client, related.iter().map(|other| other.text.clone()).collect()).await;
    for other in related {
        if let Some(description) = found.get(&other.text) {
            other.text = format!("{} {description}", other.text);
        }
    }
}

async fn info(client: &NodeClient<'_>, pid: &Pid, has_long_queue: bool) -> Result<Option<Props>, QueryError> {
    if has_long_queue {
        match try_process_info(client, &[pid.clone().into()], ITEMS).await {
            // A Rust node lacks that function, and does not walk its queues.
            Err(QueryError::Missing { .. } | QueryError::Failed { .. }) => {}
            infos => return Ok(infos?.pop().filter(|info| info.iter().next().is_some())),
        }
    }
    let items = |items: &[&'static str]| Term::list(items.iter().map(|item| Term::atom(item)));
    let reply = match client.call("erlang", "process_info", (pid, items(ITEMS))).await {
        // The node does not support one of the items.
        Err(QueryError::Failed { .. }) => client.call("erlang", "process_info", (pid, items(BASIC_ITEMS))).await?,
        reply => reply?,
    };
    match Props::parse(&reply) {
        Some(props) if props.iter().next().is_some() => Ok(Some(props)),
        Some(_) => Err(client.unexpected_reply("erlang:process_info")),
        None => Ok(None),
    }
}

impl Related {
    /// Converts a pid, a port, a name or `{process, Pid | {Name, Node}}`.
    fn of(term: &Term, node: &NodeName) -> Related {
        match term {
            Term::Pid(pid) => {
                let is_local = pid.node() == node.as_atom();
                let text = if is_local { local(pid) } else { format!("{} on {}", local(pid), pid.node().as_str()) };
                Related { text, pid: Some(local(pid)), node: Some(pid.node().as_str().to_owned()) }
            }
            Term::Tuple(_) => match term.as_tuple() {
                Some([kind, target]) if kind.as_atom().is_some() && target.as_pid().is_some() => {
                    Related::of(target, node)
                }
                Some([_, target]) => match target.as_tuple() {
                    Some([name, at]) => Related::plain(format!("{} on {}", text(name), text(at))),
                    _ => Related::plain(text(target)),
                },
                _ => Related::plain(text(term)),
            },
            _ => Related::plain(text(term)),
        }
    }

    fn plain(text: String) -> Related {
        Related { text, pid: None, node: None }
    }
}

/// Formats a stack trace of the form `[{M, F, A, [{file, File}, {line, Line}]}]`.
fn stack(term: Option<&Term>) -> Vec<String> {
    let calls = term.and_then(Term::as_list).into_iter().flat_map(|list| list.iter());
    let call = |call: &Term| {
        let location = call.as_tuple().and_then(|parts| parts.get(3)).and_then(Props::parse).unwrap_or_default();
        let function = function(call)?;
        Some(match (location.text("file"), location.number("line")) {
            (Some(file), Some(line)) => format!("{function} ({file}:{line})"),
            _ => function,
        })
    };
    calls.take(MAX_STACK_FRAMES).filter_map(|it| call(&it)).collect()
}

/// A part of a process that may contain secrets.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum SensitiveData {
    /// The first 50 queued messages, and a count of all by shape.
    Messages,
    /// The process dictionary.
    Dictionary,
    /// The result of `sys:get_status/2`, which only OTP processes such as a `gen_server` support.
    State,
}

impl SensitiveData {
    /// Returns the name used in URLs.
    pub fn name(self) -> &'static str {
        match self {
            SensitiveData::Messages => "messages",
            SensitiveData::Dictionary => "dictionary",
            SensitiveData::State => "state",
        }
    }
}
