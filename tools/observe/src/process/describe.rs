//! Finds out what the processes behind bare pids are, with a fixed number of calls.

use std::collections::HashMap;

use beamline_term::{ExportFun, Term, atom};

use super::sizes;
use crate::client::NodeClient;
use crate::error::QueryError;
use crate::terms::{Props, function, present, text};

/// The initial call of every OTP process. `proc_lib` also reports it for processes that it did not start.
pub(super) const PROC_LIB_CALL: &str = "proc_lib:init_p/5";

/// Returns whether to ask `proc_lib` for the initial call of a process. On a node without labels, which came with
/// OTP 27, that copies the whole process dictionary.
pub(super) fn should_translate(info: &Props, has_labels: bool, max_bytes: u64) -> bool {
    has_labels || info.number("memory").is_some_and(|bytes| bytes <= max_bytes)
}

/// Returns whether the node has the room to copy a process's label.
pub(super) fn has_room_for_label(info: &Props, max_bytes: u64) -> bool {
    info.number("memory").unwrap_or(u64::MAX) <= max_bytes
}

/// Returns the registered name, label or initial call for each pid in local form.
///
/// Descriptions are optional, so the result is empty if the node cannot provide them.
pub(crate) async fn describe(client: &NodeClient<'_>, pids: Vec<String>) -> HashMap<String, String> {
    let texts: Vec<Term> = pids.iter().map(|pid| Term::charlist(pid)).collect();
    let parsed = map(client, "erlang", "list_to_pid", &texts).await;
    let (infos, max_translated, max_labelled) = tokio::join!(
        process_info(client, &parsed, &["registered_name", "initial_call", "memory"]),
        client.max_translated(),
        client.max_labelled(),
    );
    let mut small = Vec::new();
    for (pid, info) in parsed.iter().zip(&infos) {
        if sizes::allows_copy(info, client.room()) && has_room_for_label(info, max_labelled) {
            small.push(pid.clone());
        }
    }
    let labels = map(client, "proc_lib", "get_label", &small).await;
    let labels: HashMap<Term, Term> = small.into_iter().zip(labels).collect();
    let mut unnamed = Vec::new();
    for (pid, info) in parsed.iter().zip(&infos) {
        let may_copy = sizes::allows_copy(info, client.room());
        if info.text("registered_name").is_none()
            && may_copy
            && should_translate(info, !labels.is_empty(), max_translated)
        {
            unnamed.push(pid.clone());
        }
    }
    let translated = map(client, "proc_lib", "translate_initial_call", &unnamed).await;
    let calls: HashMap<Term, Term> = unnamed.into_iter().zip(translated).collect();
    let description = |index: usize| {
        let info = infos.get(index)?;
        info.text("registered_name")
            .or_else(|| labels.get(parsed.get(index)?).and_then(present).map(text))
            .or_else(|| calls.get(parsed.get(index)?).and_then(function).filter(|call| call != PROC_LIB_CALL))
            .or_else(|| info.get("initial_call").and_then(function))
    };
    pids.into_iter().enumerate().filter_map(|(index, pid)| Some((pid, description(index)?))).collect()
}

/// Replaces the names that only show that `proc_lib` started a process. Takes pairs of a pid and its name.
pub(crate) async fn improve_names(client: &NodeClient<'_>, mut names: Vec<(&String, &mut String)>) {
    names.retain(|(_, name)| *name == PROC_LIB_CALL);
    let mut found = describe(client, names.iter().map(|(pid, _)| String::clone(pid)).collect()).await;
    for (pid, name) in names {
        if let Some(description) = found.remove(pid) {
            *name = description;
        }
    }
}

/// Calls `process_info/2` for all pids at once. Returns an empty list if that fails, as it does on a Rust node.
pub(crate) async fn process_info(client: &NodeClient<'_>, pids: &[Term], items: &[&'static str]) -> Vec<Props> {
    try_process_info(client, pids, items).await.unwrap_or_default()
}

/// Calls `process_info/2` for all pids at once. The sizes of a process with a long queue are estimates.
pub(super) async fn try_process_info(
    client: &NodeClient<'_>,
    pids: &[Term],
    items: &[&'static str],
) -> Result<Vec<Props>, QueryError> {
    let list = |items: &[&'static str]| Term::list(items.iter().map(|item| Term::atom(item)));
    let mut questions = vec![list(items); pids.len()];
    if !items.iter().any(|item| sizes::walks_queue(item)) {
        return ask_each(client, pids, questions).await;
    }
    let queues = ask_each(client, pids, vec![list(&["message_queue_len"]); pids.len()]).await?;
    for (question, queue) in questions.iter_mut().zip(&queues) {
        if sizes::is_long(queue) {
            *question = sizes::without_walk(items);
        }
    }
    let mut infos = ask_each(client, pids, questions).await?;
    for (info, queue) in infos.iter_mut().zip(&queues) {
        if sizes::is_long(queue) {
            *info = sizes::with_estimates(info);
        }
    }
    Ok(infos)
}

/// Asks each process for its own list of items. The reply for a process that has exited is empty.
async fn ask_each(client: &NodeClient<'_>, pids: &[Term], questions: Vec<Term>) -> Result<Vec<Props>, QueryError> {
    if pids.is_empty() {
        return Ok(Vec::new());
    }
    let function = Term::from(ExportFun { module: atom("erlang"), function: atom("process_info"), arity: 2 });
    let reply = client.call("lists", "zipwith", (function, Term::list(pids.to_vec()), Term::list(questions))).await?;
    let replies = reply.as_list().ok_or_else(|| client.unexpected_reply("lists:zipwith"))?;
    Ok(replies.iter().map(|info| Props::parse(&info).unwrap_or_default()).collect())
}

/// Applies a function to each element in one call. Returns an empty list if that fails.
pub(crate) async fn map(
    client: &NodeClient<'_>,
    module: &'static str,
    function: &'static str,
    list: &[Term],
) -> Vec<Term> {
    if list.is_empty() {
        return Vec::new();
    }
    let function = Term::from(ExportFun { module: atom(module), function: atom(function), arity: 1 });
    elements(client.call("lists", "map", (function, Term::list(list.to_vec()))).await.ok())
}

fn elements(list: Option<Term>) -> Vec<Term> {
    list.and_then(|list| Some(list.as_list()?.to_vec())).unwrap_or_default()
}

/// Returns the bytes in the large binaries that a process refers to, from its `garbage_collection_info`. Nodes are assumed to
/// be 64-bit.
pub(super) fn binary_bytes(info: &Props) -> u64 {
    let heap = info.props("garbage_collection_info");
    let words = ["bin_vheap_size", "bin_old_vheap_size"].map(|key| heap.number(key).unwrap_or_default());
    words[0].saturating_add(words[1]).saturating_mul(8)
}
