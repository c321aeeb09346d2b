//! The other hosts. One that is silent, or has only just lost its connection, is *absent*: it keeps its shards, but the
//! others go on without it.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::Member;
use crate::protocol::announcement::Absent;
use crate::protocol::times::GRACE_PERIOD;
use crate::protocol::{Announcement, HostId, Shard, Status};

/// How long a crash counts against a node, and how many are remembered.
const CRASH_MEMORY: Duration = Duration::from_secs(600);
const MAX_DEPARTURES: usize = 256;

/// A node's first crash only counts if its host was younger than this.
const YOUNG: Duration = Duration::from_secs(10);
const MAX_PROBATION: Duration = Duration::from_secs(300);

pub(super) struct Peer {
    pub(super) announcement: Announcement,
    pub(super) announced_at: Duration,
    contact: Contact,
    met_at: Duration,
}

#[derive(Clone, Copy, PartialEq)]
enum Contact {
    Responding,
    Silent,
    Lost { until: Duration },
}

/// A host that has disappeared without a drain.
pub(super) struct Departure {
    id: HostId,
    node: String,
    at: Duration,
    age: Duration,
}

impl Peer {
    pub(super) fn responds(&self) -> bool {
        self.contact == Contact::Responding
    }

    pub(super) fn is_in_grace_period(&self) -> bool {
        matches!(self.contact, Contact::Lost { .. })
    }
}

impl Member {
    pub(super) fn observe_peer(&mut self, announcement: Announcement, now: Duration) {
        self.has_had_peers = true;
        self.departures.retain(|departure| departure.id != announcement.id);
        let met_at = self.peers.get(&announcement.id).map_or(now, |peer| peer.met_at);
        self.peers
            .insert(announcement.id, Peer { announcement, announced_at: now, contact: Contact::Responding, met_at });
    }

    /// Records whether a connected peer has stopped responding.
    pub(crate) fn set_silent(&mut self, id: HostId, is_silent: bool) {
        if let Some(peer) = self.peers.get_mut(&id) {
            peer.contact = if is_silent { Contact::Silent } else { Contact::Responding };
        }
    }

    pub(crate) fn disconnected(&mut self, id: HostId, now: Duration) {
        self.now = now;
        let clock = self.clock();
        let Some(Peer { announcement: last, contact, met_at, .. }) = self.peers.get_mut(&id) else { return };
        let was_draining =
            matches!(last.status, Status::Leaving | Status::Standby) && !last.forwards && !last.keeps_states;
        let has_left = was_draining && last.holdings.is_empty() && last.wants.is_empty();
        *contact = Contact::Lost { until: if has_left { now } else { now + GRACE_PERIOD } };
        if was_draining {
            self.departures.retain(|departure| departure.node != last.node);
            if !last.awaits_lease {
                self.observe_drain(id);
            }
            return;
        }
        let age = Duration::from_micros(clock.saturating_sub(last.started)).max(now.saturating_sub(*met_at));
        self.departures.truncate(MAX_DEPARTURES - 1);
        self.departures.push_front(Departure { id, node: last.node.clone(), at: now, age });
    }

    pub(super) fn update_peers(&mut self) {
        for id in self.peers.keys().copied().collect::<Vec<_>>() {
            if let Contact::Lost { until } = self.peers[&id].contact
                && (self.has_host_on(&self.peers[&id].announcement.node) || self.is_due(until))
            {
                self.forget(id);
            }
        }
        for (id, (host, until)) in std::mem::take(&mut self.unmet) {
            if self.is_unmet(id, &host) && !self.is_due(until) {
                self.unmet.insert(id, (host, until));
            }
        }
        while self.departures.back().map(|oldest| oldest.at).is_some_and(|at| self.is_due(at + CRASH_MEMORY)) {
            self.departures.pop_back();
        }
        self.own.absent = self.absent_hosts();
        self.own.probation = self.crashing_nodes();
    }

    fn forget(&mut self, id: HostId) {
        let Some(Peer { announcement: last, .. }) = self.peers.remove(&id) else { return };
        self.own.seen.remove(&id);
        self.own.taken.retain(|_, (from, _)| *from != id);
        for (id, host) in last.absent {
            if host.is_connected && last.layout == self.own.layout {
                self.unmet.entry(id).or_insert((host, self.now.saturating_add(self.surroundings.tick_time)));
            }
        }
    }

    /// Returns whether a host responds on a node. Any earlier host there is then gone.
    fn has_host_on(&self, node: &str) -> bool {
        node == self.own.node || self.peers.values().any(|peer| peer.responds() && peer.announcement.node == node)
    }

    /// Returns whether this host only knows of an absent one through others.
    fn is_unmet(&self, id: HostId, host: &Absent) -> bool {
        let has_met = self.peers.contains_key(&id) || self.departures.iter().any(|departure| departure.id == id);
        !has_met && !self.has_host_on(&host.node) && !self.lacks_lease(id)
    }

    /// Returns whether a shard can seem to have no owner only because connections have just closed.
    pub(super) fn may_miss_owners(&self) -> bool {
        // A lost peer that has given up its lease may have handed its shards to another lost one.
        let has_one_left = self.peers.values().any(|peer| peer.is_in_grace_period() && self.is_written_off(peer));
        let mut lost = self.view().filter(|peer| peer.is_in_grace_period());
        lost.any(|peer| has_one_left || !self.knows_members_of(&peer.announcement))
    }

    pub(super) fn knows_members_of(&self, peer: &Announcement) -> bool {
        peer.members.iter().all(|id| *id == self.own.id || self.peers.contains_key(id) || peer.absent.contains_key(id))
    }

    fn absent_hosts(&self) -> BTreeMap<HostId, Absent> {
        let mut absent: BTreeMap<_, _> = self.unmet.iter().map(|(id, (host, _))| (*id, host.clone())).collect();
        for Peer { announcement: last, contact, .. } in self.view().filter(|peer| !peer.responds()) {
            let mut shards: BTreeSet<Shard> = last.holdings.keys().chain(&last.claims).copied().collect();
            shards.extend(self.destinations.iter().filter(|(_, to)| **to == last.id).map(|(shard, _)| *shard));
            absent
                .insert(last.id, Absent { node: last.node.clone(), shards, is_connected: *contact == Contact::Silent });
        }
        absent
    }

    /// Returns for each shard whether some host has it, or may have it.
    pub(super) fn owned_shards(&self) -> Vec<bool> {
        let mut is_owned = vec![false; self.own.layout.shards.into()];
        for host in self.view().map(|peer| &peer.announcement).chain([&self.own]) {
            let absent =
                host.absent.iter().filter(|(id, absent)| host.id == self.own.id || self.is_unmet(**id, absent));
            for shard in host.holdings.keys().chain(absent.flat_map(|(_, absent)| &absent.shards)) {
                is_owned[usize::from(*shard)] = true;
            }
        }
        is_owned
    }

    /// The next host on such a node must first outlive its predecessor twice.
    fn crashing_nodes(&self) -> BTreeMap<String, (HostId, u64)> {
        let mut crashes: BTreeMap<&str, (&Departure, u32)> = BTreeMap::new();
        for departure in &self.departures {
            crashes.entry(&departure.node).or_insert((departure, 0)).1 += 1;
        }
        let mut nodes = BTreeMap::new();
        for (latest, count) in crashes.into_values().filter(|(latest, count)| *count > 1 || latest.age < YOUNG) {
            let time = (YOUNG * count).max(2 * latest.age).min(MAX_PROBATION);
            nodes.insert(latest.node.clone(), (latest.id, time.as_millis() as u64));
        }
        nodes
    }
}
