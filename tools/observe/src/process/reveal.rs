//! Reads the messages, dictionary or state of a process without endangering its node.
//!
//! The BEAM can only copy these in full. The size of the process is therefore checked first, and the copy is truncated
//! on the node, in a process with a heap limit. `erl_eval` interprets `reveal.erl`, so no module of ours is loaded.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::time::Duration;

use beamline_term::{Inspect, Pid, Term, atom};

use super::SensitiveData;
use crate::client::NodeClient;
use crate::error::QueryError;
use crate::script::Script;
use crate::terms::{local, truncate};
use crate::unit;

/// The state and dictionary of a larger process are not read.
const MAX_STATE_BYTES: u64 = 32 << 20;

/// The messages of a larger process are not read. This is about half a million small messages.
const MAX_QUEUE_BYTES: u64 = 64 << 20;

/// The reader's heap limit, as a multiple of the size limit. The BEAM counts the space for a garbage collection too.
const HEAP_FACTOR: u64 = 4;

const MAX_MESSAGES: u64 = 50;
const MAX_SHAPES: usize = 20;
const MAX_MESSAGE_CHARS: usize = 1000;
const MAX_CHARS: usize = 20_000;
const TIMEOUT: Duration = Duration::from_secs(15);

/// Returns a formatted, truncated view of the messages, dictionary or state of a process. The caller must check the
/// viewer's permission first.
///
/// Fails with [`QueryError::Absent`] if the process uses more than 32 MiB, or 64 MiB for its messages.
pub async fn reveal(client: &NodeClient<'_>, pid: &Pid, what: SensitiveData) -> Result<String, QueryError> {
    let refuse = |reason: &str| QueryError::Absent {
        what: format!("cannot show the {} of {}: {reason}", what.name(), local(pid)),
    };
    let limit = if what == SensitiveData::Messages { MAX_QUEUE_BYTES } else { MAX_STATE_BYTES };
    let size = client.call("erlang", "process_info", (pid, atom("memory"))).await?;
    let size = second(&size).and_then(Term::as_u64).ok_or_else(|| refuse("the process has exited"))?;
    if size > limit {
        let (size, limit) = (unit::bytes(size), unit::bytes(limit));
        return Err(refuse(&format!(
            "the process uses {size}, which the node would have to copy; the limit is {limit}"
        )));
    }
    let reply = evaluate(client, pid, what, limit * HEAP_FACTOR).await.map_err(|error| match error {
        QueryError::Missing { .. } => refuse("only BEAM nodes support this"),
        QueryError::Failed { reason, .. } if reason.contains(":killed") => {
            refuse(&format!("the copy needed more than {} on the node", unit::bytes(limit * HEAP_FACTOR)))
        }
        error => error,
    })?;
    let text = match reply.as_tuple() {
        Some([_, value]) => Some(format_value(value)),
        Some([total, shapes, first]) => format_queue(total, shapes, first),
        _ => return Err(refuse("the process did not reply within 1 s; it is busy, or it is not an OTP process")),
    };
    text.ok_or_else(|| client.unexpected_reply("erl_eval:exprs"))
}

async fn evaluate(client: &NodeClient<'_>, pid: &Pid, what: SensitiveData, max_heap: u64) -> Result<Term, QueryError> {
    let client = client.clone().with_timeout(TIMEOUT);
    let bindings = vec![
        ("MaxHeapBytes", Term::from(max_heap)),
        ("Pid", pid.clone().into()),
        ("Shown", MAX_MESSAGES.into()),
        ("What", Term::atom(what.name())),
    ];
    Script::parse(&client, include_str!("reveal.erl")).await?.evaluate(&client, bindings).await
}

fn second(tuple: &Term) -> Option<&Term> {
    tuple.as_tuple()?.get(1)
}

fn format_value(value: &Term) -> String {
    let text = Inspect::new(value).width(98).limit(500).printable_limit(4096).to_string();
    match text.char_indices().nth(MAX_CHARS) {
        Some((end, _)) => format!("{}…", &text[..end]),
        None => text,
    }
}

/// Formats the count of each shape, scaled from the sample to the whole queue, and then the first messages.
fn format_queue(total: &Term, shapes: &Term, first: &Term) -> Option<String> {
    let (total, shapes, first) = (total.as_u64()?, shapes.as_list()?, first.as_list()?);
    if shapes.is_empty() {
        return Some("[]".to_owned());
    }
    let line = |term: &Term| truncate(Inspect::new(term).to_string(), MAX_MESSAGE_CHARS);
    let mut counts = BTreeMap::<String, u64>::new();
    shapes.iter().for_each(|shape| *counts.entry(line(&shape)).or_default() += 1);
    let mut counts = Vec::from_iter(counts);
    counts.sort_by_key(|(_, count)| Reverse(*count));

    let sampled = shapes.len() as u64;
    let basis = if sampled < total { format!(", estimated from a sample of {sampled}") } else { String::new() };
    let mut lines = vec![format!("Queued messages: {total}"), String::new(), format!("By shape{basis}:")];
    for (shape, count) in counts.iter().take(MAX_SHAPES) {
        lines.push(format!("{:>8}  {shape}", count.saturating_mul(total) / sampled));
    }
    if counts.len() > MAX_SHAPES {
        lines.push(format!("and {} more shapes", counts.len() - MAX_SHAPES));
    }
    lines.push(format!("\nFirst {}:", first.len()));
    lines.extend(first.iter().map(|message| line(&message)));
    Some(lines.join("\n"))
}
