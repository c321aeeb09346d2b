//! Keeps the queries about processes from walking a long message queue on a BEAM node.
//!
//! For a few items of `process_info`, the VM visits every queued message without yielding. They are estimated for a
//! long queue, in the same way as in the script `sizes.erl`.

use beamline_scripts::erlang;
use beamline_term::{Term, atom};

use crate::client::NodeClient;
use crate::error::QueryError;
use crate::room::Room;
use crate::terms::Props;

/// The longest queue that is measured, which takes the node less than a millisecond.
pub(crate) const MAX_WALKED: u64 = 10_000;

const WALKING_ITEMS: [&str; 3] = ["memory", "total_heap_size", "garbage_collection_info"];

/// A small message has about this many words, and the queue needs as many again to hold it.
const MESSAGE_WORDS: u64 = 5;

/// The items that an estimate is made from.
pub(super) const BASIS: [&str; 2] = ["message_queue_len", "heap_size"];

pub(super) fn is_long(info: &Props) -> bool {
    info.number("message_queue_len").is_some_and(|length| length > MAX_WALKED)
}

/// An estimate can be far too low, so it allows a copy only on a node with plenty of room.
pub(super) fn allows_copy(info: &Props, room: Room) -> bool {
    room.is_plenty() || !is_long(info)
}

pub(super) fn walks_queue(item: &str) -> bool {
    WALKING_ITEMS.contains(&item)
}

/// Returns the items to ask for in place of `items`, if the process has a long queue.
pub(super) fn without_walk(items: &[&'static str]) -> Term {
    Term::list(items.iter().filter(|item| !walks_queue(item)).chain(&BASIS).map(|item| Term::atom(item)))
}

/// Adds the estimates to a reply that has the items of [`BASIS`]. Nodes are assumed to be 64-bit.
pub(super) fn with_estimates(info: &Props) -> Props {
    let Some((queued, young)) = info.number("message_queue_len").zip(info.number("heap_size")) else {
        return Props::default();
    };
    let messages = queued.saturating_mul(MESSAGE_WORDS);
    let words = young.saturating_add(messages);
    let bytes = words.saturating_add(messages).saturating_mul(8);
    let known = info.iter().map(|(item, value)| (item.clone(), value.clone()));
    let estimates = [(atom("memory"), bytes.into()), (atom("total_heap_size"), words.into())];
    Props::parse(&Term::list(known.chain(estimates).map(Term::from))).unwrap_or_default()
}

/// Returns whether a BEAM node may have a long queue. That is also the answer if it has no room for the search.
pub(super) async fn may_have_long_queue(client: &NodeClient<'_>) -> Result<bool, QueryError> {
    let script = match client.parse(&erlang::longest_queue()).await {
        Err(QueryError::Absent { .. } | QueryError::Missing { .. }) => return Ok(true),
        parsed => parsed?,
    };
    Ok(client.evaluate(&script, Vec::new()).await?.as_u64().is_none_or(|length| length > MAX_WALKED))
}
