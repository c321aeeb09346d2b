//! Taking the shards of a host before its lease has expired. Only hosts of stored entities do that, or allow it.
//!
//! Such a host trusts a shard for `TRUST_TIME` after it has sent a write that the shard's fence let through. So another host can
//! *evict* it at any time: it moves the shards into its own entry as *seized*, replaces their fences, and frees them once that trust
//! has run out. A wrong suspicion only costs a reload. To keep it rare, a suspect can first answer by writing its entry.
//!
//! A suspect is a host with shards that neither the evictor nor any responding peer hears. A living host writes its
//! entry as soon as it misses a peer, which is its answer.
//!
//! | the suspect | is evicted if its entry stays the same for |
//! | --- | --- |
//! | has a successor with the same node name | no time. A name on loopback also needs the same `machine`. |
//! | has closed its connection | 250 ms |
//! | is silent, or is one of several hosts of which the evictor hears none | 1 s and its `patience` |
//! | has answered, or was never met | its renewal interval more than that |
//!
//! Each wait grows by three times the duration of the evictor's own slow requests, and starts over after a second
//! without a read. A host raises its `patience` whenever it survives an eviction. A host without an entry that hears
//! nobody only evicts a lone host, and only a new host evicts one of its own name. No host evicts one with a longer
//! lease than its own.
//!
//! A saturated host keeps renewing its lease, and so is no suspect. If it is too slow for its entities' calls, it marks its entry as
//! `slow`. A host that works and is quick then evicts it at once, and it stays out for as long as it is slow and another host is not.
//! If all hosts are busy, each keeps its shards.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::record::Entry;
use super::times::{EVICTION_INTERVAL, LeaseTimes, MAX_READ_GAP, POLL_INTERVAL, REST_TIME, SILENCE_TIME};
use super::{HostId, Record, Shard, Token};

/// How long a suspect has to answer. A living host notices a closed connection at once, and silence about when its peer does.
const PATIENCE_IF_DISCONNECTED: Duration = Duration::from_millis(250);
const PATIENCE_IF_SILENT: Duration = SILENCE_TIME;

/// A host that was evicted while it lived asks for another second of patience each time, up to this, and for this long.
const MAX_EXTRA_PATIENCE: Duration = Duration::from_secs(5);
const EVICTION_MEMORY: Duration = Duration::from_secs(600);

/// What a host's connections say about the others.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Evidence {
    /// The hosts that respond to this one or to one of its peers.
    pub(crate) living: BTreeSet<HostId>,
    pub(crate) silent: BTreeSet<HostId>,
    pub(crate) disconnected: BTreeSet<HostId>,
    /// The nodes of the peers that respond. Any other host there is gone.
    pub(crate) nodes: BTreeSet<String>,
    /// Whether the host has finished looking for others.
    pub(crate) has_searched: bool,
}

pub(crate) struct Evictor {
    /// Tells apart the nodes whose names are only unique on one machine.
    pub(super) machine: Option<u64>,
    suspicions: BTreeMap<HostId, Suspicion>,
    seized: BTreeMap<Shard, Seizure>,
    read_at: Duration,
    /// The time of a slow exchange with the store, which fades with each quick one.
    latency: Duration,
    extra_patience: Duration,
    /// The last renewal before this host was evicted.
    evicted_after: Option<Duration>,
    /// When a suspect's time is up or a shard becomes free.
    deadline: Duration,
}

#[derive(Clone, Copy)]
struct Suspicion {
    since: Duration,
    renewed: u64,
    /// Whether it has nothing more to say until its next renewal.
    has_answered: bool,
}

#[derive(Clone, Copy)]
struct Seizure {
    token: Token,
    is_fenced: bool,
    /// Until the shard is fenced, this is the end of the evicted host's lease.
    free_at: Duration,
}

/// The host that plans an eviction.
pub(super) struct Judge<'a> {
    pub(super) id: HostId,
    pub(super) node: &'a str,
    pub(super) lease_time: Duration,
    /// Whether it has never had an entry.
    pub(super) is_new: bool,
    /// Whether it has no entry, and hears none of the hosts in the record.
    pub(super) is_stranger: bool,
    /// Whether it runs entities, and has room for the work of a slow host.
    pub(super) is_quick: bool,
}

impl Evictor {
    pub(super) fn new(machine: Option<u64>) -> Evictor {
        Evictor {
            machine,
            suspicions: BTreeMap::new(),
            seized: BTreeMap::new(),
            read_at: Duration::ZERO,
            latency: Duration::ZERO,
            extra_patience: Duration::ZERO,
            evicted_after: None,
            deadline: Duration::MAX,
        }
    }

    /// Records how long an exchange with the store has taken, which a suspect's answer takes too.
    pub(crate) fn record_latency(&mut self, time: Duration) {
        self.latency = time.max(self.latency * 3 / 4);
    }

    /// Records that this host's entry has gone since this renewal. Returns whether that is news.
    pub(super) fn record_own_eviction(&mut self, renewed_at: Duration) -> bool {
        if self.evicted_after == Some(renewed_at) {
            return false;
        }
        self.extra_patience = MAX_EXTRA_PATIENCE.min(self.extra_patience(renewed_at) + Duration::from_secs(1));
        self.evicted_after = Some(renewed_at);
        true
    }

    pub(super) fn extra_patience(&self, now: Duration) -> Duration {
        let is_recent = self.evicted_after.is_some_and(|time| now < time + EVICTION_MEMORY);
        if is_recent { self.extra_patience } else { Duration::ZERO }
    }

    /// Returns when the record must be read again.
    pub(super) fn deadline(&self) -> Duration {
        self.deadline
    }

    /// Returns the hosts to evict from a record that lacks this host's entry.
    pub(super) fn judge(
        &mut self,
        judge: &Judge<'_>,
        others: &Record,
        evidence: &Evidence,
        now: Duration,
    ) -> Vec<HostId> {
        let has_gap = now > std::mem::replace(&mut self.read_at, now) + MAX_READ_GAP;
        let earlier = std::mem::take(&mut self.suspicions);
        self.deadline = Duration::MAX;
        let mut condemned = Vec::new();
        for (id, entry) in &others.hosts {
            // If this host dies, its own lease must outlast that of the evicted one.
            let is_evictable =
                entry.patience.is_some() && Duration::from_millis(entry.milliseconds) <= judge.lease_time;
            if is_evictable && entry.slow && judge.is_quick {
                condemned.push(*id);
                continue;
            }
            if !is_evictable || evidence.living.contains(id) {
                continue;
            }
            // Only a new host replaces one of its own name, so that two living ones cannot take turns.
            let is_predecessor = judge.is_new && entry.node == judge.node && entry.machine == self.machine;
            if is_predecessor || evidence.nodes.contains(&entry.node) {
                condemned.push(*id);
                continue;
            }
            // Several strangers may be a cluster that this host has not found yet, and whose database it has a copy of.
            let is_worthwhile = if judge.is_stranger { others.hosts.len() == 1 } else { !entry.shards.is_empty() };
            if !evidence.has_searched || !is_worthwhile {
                continue;
            }
            let suspicion = match earlier.get(id) {
                Some(suspicion) if suspicion.renewed == entry.renewed && !has_gap => *suspicion,
                Some(_) => Suspicion { since: now, renewed: entry.renewed, has_answered: true },
                None => {
                    Suspicion { since: now, renewed: entry.renewed, has_answered: entry.unheard.contains(&judge.id) }
                }
            };
            self.suspicions.insert(*id, suspicion);
            // A host that hears none of several others is probably the one that is cut off.
            let is_isolated = evidence.nodes.is_empty() && others.hosts.len() > 1;
            let end = suspicion.since + self.patience(*id, entry, suspicion, evidence, is_isolated);
            if now >= end {
                condemned.push(*id);
            } else {
                self.deadline = self.deadline.min(end).min(now + POLL_INTERVAL);
            }
        }
        // A stranger has no entry to seize shards with, unless it replaces all others.
        if judge.is_stranger && condemned.len() < others.hosts.len() {
            condemned.clear();
        }
        condemned
    }

    fn patience(
        &self,
        id: HostId,
        entry: &Entry,
        suspicion: Suspicion,
        evidence: &Evidence,
        is_isolated: bool,
    ) -> Duration {
        let is_disconnected = evidence.disconnected.contains(&id);
        let asked = Duration::from_millis(entry.patience.unwrap_or(0));
        let base = if suspicion.has_answered || !(is_disconnected || evidence.silent.contains(&id)) {
            // It only writes when its next renewal is due.
            LeaseTimes::new(Duration::from_millis(entry.milliseconds)).renewal_interval + PATIENCE_IF_SILENT + asked
        } else if is_disconnected && !is_isolated {
            PATIENCE_IF_DISCONNECTED
        } else {
            PATIENCE_IF_SILENT + asked
        };
        base + 3 * self.latency
    }

    /// Frees the shards of this host's entry that have rested, and returns those that are still seized.
    pub(super) fn free_rested(&mut self, own: Option<&Entry>, record: &mut Record, now: Duration) -> BTreeSet<Shard> {
        let earlier = std::mem::take(&mut self.seized);
        let mut remaining = BTreeSet::new();
        let Some(own) = own else { return remaining };
        for shard in &own.seized {
            let Some(token) = record.tokens.get(usize::from(*shard)).copied().and_then(Token::new) else { continue };
            // A restore can bring back an earlier seizure.
            let unknown = Seizure { token, is_fenced: false, free_at: now + Duration::from_millis(own.milliseconds) };
            let seizure = earlier.get(shard).copied().filter(|seizure| seizure.token == token).unwrap_or(unknown);
            // This stays until a record shows that the shard was freed, because the write can collide.
            self.seized.insert(*shard, seizure);
            if now >= seizure.free_at {
                record.abandoned.insert(*shard);
            } else {
                remaining.insert(*shard);
                self.deadline = self.deadline.min(seizure.free_at);
            }
        }
        remaining
    }

    pub(super) fn seize(&mut self, shard: Shard, token: Token, lease_end: Duration) {
        self.seized.insert(shard, Seizure { token, is_fenced: false, free_at: lease_end });
    }

    /// Returns the fences to set. The record that seizes their shards must be in the store, or the evicted host could neither
    /// write nor learn why.
    pub(crate) fn unfenced(&self, now: Duration) -> Vec<(Shard, Token)> {
        let unfenced = self.seized.iter().filter(|(_, seizure)| !seizure.is_fenced && now < seizure.free_at);
        unfenced.map(|(shard, seizure)| (*shard, seizure.token)).collect()
    }

    /// Records that the store has confirmed these fences, and returns when to read the record again at the latest.
    pub(crate) fn fenced(&mut self, shards: &[Shard], now: Duration) -> Duration {
        for shard in shards {
            let Some(seizure) = self.seized.get_mut(shard) else { continue };
            seizure.is_fenced = true;
            seizure.free_at = seizure.free_at.min(now + REST_TIME);
            self.deadline = self.deadline.min(seizure.free_at);
        }
        if self.unfenced(now).is_empty() { self.deadline } else { now + EVICTION_INTERVAL }
    }
}

#[cfg(test)]
mod tests;
