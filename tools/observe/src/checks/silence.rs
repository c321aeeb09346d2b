//! Finds connections that are open, but no longer carry anything. The nodes only notice that after their tick time.
//!
//! Idle connections are silent for up to half of that time, so silence alone proves nothing. A BEAM node pings its
//! peers instead. A Rust node sends nothing for a tool, so the byte counts of both ends are compared.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use beamline_node::NodeName;
use beamline_scripts::{Script, erlang};
use beamline_term::Term;
use tokio::time::Instant;

use super::check::{Check, Coverage, Evidence, Outcome, ROUND, Subject};
use crate::error::QueryError;
use crate::metrics::MAX_PEERS;
use crate::terms::{Props, nodes};

/// How long a peer must be silent. The script waits for the same time.
pub(super) const SILENCE: Duration = Duration::from_secs(5);

/// A BEAM node sends at most ten pings a second, and a Rust node reports 50 connections.
const PAUSE_PER_PING: Duration = Duration::from_millis(100);
const PAUSE_PER_CONNECTION: Duration = Duration::from_millis(20);

/// One end of a Rust node's connection.
#[derive(Clone, Copy)]
pub(super) struct Traffic {
    /// The bytes that had been sent when [`SILENCE`] began.
    sent: u64,
    /// The bytes received, if none have arrived for [`SILENCE`].
    stalled_at: Option<u64>,
}

impl Traffic {
    /// Returns whether something that this end sent has still not reached the other.
    pub(super) fn is_lost_on(self, other: Traffic) -> bool {
        other.stalled_at.is_some_and(|received| received < self.sent)
    }
}

/// The bytes received from and sent to each peer.
type Counts = BTreeMap<NodeName, (u64, u64)>;

#[derive(Default)]
pub(super) struct Silence {
    script: Option<Script>,
    /// A Rust node's counts, back to the last ones that are older than [`SILENCE`].
    readings: VecDeque<(Instant, Counts)>,
}

impl Check for Silence {
    const TOPIC: &'static str = "silent peers";

    async fn run(&mut self, subject: &Subject<'_>) -> Result<Outcome, QueryError> {
        if subject.is_rust() { self.count(subject).await } else { self.ping(subject).await }
    }
}

impl Silence {
    async fn ping(&mut self, subject: &Subject<'_>) -> Result<Outcome, QueryError> {
        let client = subject.client().with_timeout(3 * SILENCE);
        let script = client.parse_once(&mut self.script, erlang::silence).await?;
        // Only members are asked, because a C node need not answer a ping.
        let mut peers = subject.sampler.names();
        peers.retain(|peer| peer != subject.name());
        let pause = SILENCE.max(PAUSE_PER_PING * peers.len() as u32);
        let reply = client.evaluate(script, vec![("Peers", Term::list(peers.iter().map(Term::from)))]).await?;
        let silent = nodes(&reply, MAX_PEERS).ok_or_else(|| client.unexpected_reply("the ping of its peers"))?;
        Ok(Outcome::new(Vec::new()).with_evidence(Evidence::Silent(silent)).with_pause(pause))
    }

    async fn count(&mut self, subject: &Subject<'_>) -> Result<Outcome, QueryError> {
        let reply = subject.client().for_counters().call("net_kernel", "nodes_info", ()).await?;
        let Some(counts) = parse_counts(&reply) else {
            let reason = "the node does not count its traffic".to_owned();
            return Ok(Outcome::new(Vec::new()).with_coverage(Coverage::Partial(reason)));
        };
        let pause = ROUND.max(PAUSE_PER_CONNECTION * counts.len() as u32);
        let traffic = self.add(Instant::now(), counts);
        let outcome = Outcome::new(Vec::new()).with_evidence(Evidence::Traffic(traffic));
        Ok(outcome.measuring_until(subject.started + SILENCE + 2 * pause).with_pause(pause))
    }

    fn add(&mut self, now: Instant, counts: Counts) -> BTreeMap<NodeName, Traffic> {
        while self.readings.get(1).is_some_and(|(at, _)| now - *at >= SILENCE) {
            self.readings.pop_front();
        }
        let mut traffic = BTreeMap::new();
        if let Some((_, earlier)) = self.readings.front().filter(|(at, _)| now - *at >= SILENCE) {
            for (peer, (received, sent)) in &counts {
                let Some((had_received, had_sent)) = earlier.get(peer) else { continue };
                // The counts start again with a new connection.
                let sent = *had_sent.min(sent);
                traffic.insert(
                    peer.clone(),
                    Traffic { sent, stalled_at: Some(*received).filter(|it| it == had_received) },
                );
            }
        }
        self.readings.push_back((now, counts));
        traffic
    }
}

/// Parses `{ok, [{Peer, [{in_bytes, _}, {out_bytes, _}, ..]}]}`.
fn parse_counts(reply: &Term) -> Option<Counts> {
    let mut counts = Counts::new();
    for (peer, info) in Props::parse(reply.as_tuple()?.get(1)?)?.iter().take(MAX_PEERS) {
        let info = Props::parse(info)?;
        counts.insert(NodeName::from_atom(peer).ok()?, (info.number("in_bytes")?, info.number("out_bytes")?));
    }
    Some(counts)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Takes one reading a second, and returns the last result.
    fn traffic(readings: &[(u64, u64)]) -> Traffic {
        let peer: NodeName = "b@h".parse().unwrap();
        let start = Instant::now();
        let mut silence = Silence::default();
        let mut last = BTreeMap::new();
        for (counts, second) in readings.iter().zip(0..) {
            last = silence.add(start + Duration::from_secs(second), Counts::from([(peer.clone(), *counts)]));
        }
        last[&peer]
    }

    #[test]
    fn only_bytes_that_are_overdue_count_as_lost() {
        let idle = traffic(&[(100, 100); 7]);
        assert!(!idle.is_lost_on(idle));
        assert!(traffic(&[(100, 104); 7]).is_lost_on(idle));
        let just_sent = [[(100, 100); 6].as_slice(), &[(100, 104)]].concat();
        assert!(!traffic(&just_sent).is_lost_on(idle));
        let slow: Vec<_> = (0..7).map(|received| (received, 100)).collect();
        assert!(!idle.is_lost_on(traffic(&slow)));
    }
}
