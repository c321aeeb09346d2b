//! Decides whether a BEAM node has the memory for the log handler of `beamline logs`.
//!
//! To add or remove a handler, OTP's `logger` calls `persistent_term:get/0`, which copies the keys of all persistent
//! terms into that process. This module estimates the copy from the number and the size of the terms, and never makes it.

use std::time::Duration;

use beamline_agents::Shortage;
use beamline_node::{Node, NodeName};
use tokio::time::{Instant, sleep};

use crate::client::{NodeClient, PersistentTerms};
use crate::identity::Kind;
use crate::resources::ResourceReader;
use crate::room::Room;
use crate::unit;

/// A heap that grows to hold the keys takes up to this many times their size. OTP 25 and 28 took 2.3 to 4.3.
const GROWTH: u64 = 5;

/// OTP reports only the size of keys and values together. A larger average is taken to come from the values, so that
/// a node with one huge term is not refused.
const MAX_AVERAGE_KEY: u64 = 1 << 10;

/// The time between two checks while the handler is installed.
const INTERVAL: Duration = Duration::from_secs(3);

const RETRY_PAUSE: Duration = Duration::from_millis(100);

/// A question about the persistent terms cannot be stopped, so a node that hangs gets another one only rarely.
const WATCH_TIMEOUT: Duration = Duration::from_secs(600);

/// Returns the reason why a BEAM node cannot afford to add the handler, and later to remove it.
pub async fn log_handler_refusal(node: &Node, peer: &NodeName, timeout: Duration) -> Option<String> {
    let reader = ResourceReader::new(node, peer, Kind::Erlang, Instant::now());
    let mut room = reader.room().await;
    if room == Room::Unlimited {
        return None;
    }
    let terms = match NodeClient::new(node, peer).with_timeout(timeout).persistent_terms().await {
        Ok(terms) => terms,
        Err(error) => return Some(format!("the memory that a log handler would take is unknown: {error}")),
    };
    // A node whose I/O threads are busy reads its limits late, and may have plenty of room.
    let started = Instant::now();
    while room == Room::Unknown && cost(terms) > room.budget() && started.elapsed() < timeout {
        sleep(RETRY_PAUSE).await;
        room = reader.room().await;
    }
    refusal(terms, room)
}

/// Returns once the node is running out of the memory to remove the handler.
pub async fn log_handler_shortage(node: &Node, peer: &NodeName) -> Shortage {
    let reader = ResourceReader::new(node, peer, Kind::Erlang, Instant::now());
    let client = NodeClient::new(node, peer).with_timeout(WATCH_TIMEOUT);
    loop {
        sleep(INTERVAL).await;
        let Room::Limited(limit) = reader.room().await else { continue };
        let Ok(terms) = client.persistent_terms().await else { continue };
        if let Some(shortage) = shortage(terms, limit.free) {
            return shortage;
        }
    }
}

fn cost(terms: PersistentTerms) -> u64 {
    terms.bytes.min(terms.count.saturating_mul(MAX_AVERAGE_KEY)).saturating_mul(GROWTH)
}

fn refusal(terms: PersistentTerms, room: Room) -> Option<String> {
    let cost = cost(terms);
    (cost > room.budget()).then(|| {
        format!(
            "a log handler makes OTP copy the keys of the node's {} persistent terms, which could take {}, and {}",
            terms.count,
            unit::bytes(cost),
            room.shortage()
        )
    })
}

/// The handler is added with a third of what is free, and removed at a half, so that small changes do not end it.
fn shortage(terms: PersistentTerms, free: u64) -> Option<Shortage> {
    let cost = cost(terms);
    if cost <= free / 2 {
        return None;
    }
    let can_clean_up = cost <= free;
    let action = match can_clean_up {
        true => "was removed while that was still possible",
        false => "was only switched off; the next `beamline logs` that has room removes it",
    };
    let (cost, free) = (unit::bytes(cost), unit::bytes(free));
    let reason =
        format!("removing the log handler could take {cost}, and the node has only {free} left, so it {action}");
    Some(Shortage { reason, can_clean_up })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::room::{LimitKind, MemoryLimit};

    const MIB: u64 = 1 << 20;

    fn free(mib: u64) -> Room {
        let (limit, free) = (2048 * MIB, mib * MIB);
        Room::Limited(MemoryLimit {
            kind: LimitKind::Container,
            limit,
            used: limit - free,
            free,
            includes_cache: false,
        })
    }

    #[test]
    fn refuses_many_terms_but_not_one_large_term() {
        let many = PersistentTerms { count: 200_000, bytes: 30 * MIB };
        let reason = refusal(many, free(48)).expect("a refusal");
        assert!(reason.contains("200000 persistent terms, which could take 150"), "{reason}");
        assert!(refusal(many, Room::Unknown).is_some());
        assert_eq!(refusal(many, free(450)), None);
        assert_eq!(refusal(PersistentTerms { count: 2000, bytes: 500 * MIB }, free(48)), None);
    }

    #[test]
    fn removes_the_handler_early_and_never_without_room() {
        let terms = PersistentTerms { count: 200_000, bytes: 30 * MIB };
        let can_clean_up = |mib| shortage(terms, mib * MIB).map(|it| it.can_clean_up);
        assert_eq!([300, 299, 150, 149].map(can_clean_up), [None, Some(true), Some(true), Some(false)]);
    }
}
