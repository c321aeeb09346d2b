//! What a lease store adds to placement: a shard only runs while the store's record names this host.
//!
//! A host removes a shard from its entry before it offers it, if the store responds within 0.5 s. A host without a
//! lease *parks* its shards: it keeps their states. States count only if no host has run the shard under a later token.
//! A write whose response was lost can have issued tokens that never ran, so an offer lists those.

use std::collections::BTreeSet;
use std::time::Duration;

use super::status::ANNOUNCEMENT_TIME;
use super::{Effect, Loss, Member, Notice, Peer, Phase, StopReason};
use crate::protocol::times::LeaseTimes;
use crate::protocol::{Evidence, HostId, Needs, Outcome, Shard, Stage, Status, Token};

/// How many unconfirmed writes are remembered for a shard. If an older one arrives, its states count as outdated.
const MAX_UNUSED: usize = 16;

/// What the host last learned from the store.
pub(super) struct Lease {
    outcome: Outcome,
    learned_at: Duration,
    /// Whether the entities have been killed because the lease was not renewed.
    is_enforced: bool,
}

impl Member {
    /// Returns what the host's entry in the record should become.
    pub(crate) fn needs(&self) -> Needs {
        let mut needs = Needs { is_done: self.has_left(), evidence: self.evidence(), ..Needs::default() };
        for (shard, holding) in &self.own.holdings {
            match holding.stage {
                Stage::Acquiring if self.may_open() => drop(needs.wanted.insert(*shard)),
                Stage::Running | Stage::Stopping(_) => drop(needs.kept.insert(*shard)),
                Stage::Acquiring | Stage::Releasing(_) | Stage::Offered(_) => {}
            }
        }
        for shard in needs.wanted.iter().chain(self.own.absent.values().flat_map(|host| &host.shards)) {
            if let Some(Some(token)) = self.highest.get(usize::from(*shard)) {
                needs.announced.insert(*shard, *token);
            }
        }
        needs.heard = Some(self.peers.iter().filter(|(_, peer)| peer.responds()).map(|(id, _)| *id).collect());
        for (id, peer) in &self.peers {
            let is_missing = self.lease.as_ref().is_some_and(|lease| !lease.outcome.entries.contains(id));
            if peer.announcement.has_lease() && (is_missing || !peer.announcement.is_member()) {
                needs.newcomers.insert(*id);
            }
        }
        needs
    }

    /// Returns the hosts that are up and can commit. A change here is no reason to read the record, so [`Member::needs`] leaves it out.
    pub(crate) fn working_hosts(&self) -> BTreeSet<HostId> {
        let hosts = self.responding().chain([&self.own]);
        hosts.filter(|host| host.status == Status::Up && !host.cannot_commit).map(|host| host.id).collect()
    }

    fn evidence(&self) -> Evidence {
        let mut evidence = Evidence::default();
        if self.own.layout.requirement.is_none() {
            // Only stored entities are evicted, and any change here is a reason to read the record.
            return evidence;
        }
        evidence.has_searched = self.phase == Phase::Joined;
        for (id, peer) in &self.peers {
            if peer.responds() {
                let theirs = &peer.announcement;
                evidence.living.insert(*id);
                evidence.living.extend(theirs.responding_members());
                evidence.nodes.insert(theirs.node.clone());
            } else if peer.is_in_grace_period() {
                evidence.disconnected.insert(*id);
            } else {
                evidence.silent.insert(*id);
            }
        }
        if self.may_have_copy() {
            // An eviction inserts fences. On a replica they collide with the original's, which stops the replication.
            return Evidence { living: evidence.living, ..Evidence::default() };
        }
        evidence
    }

    /// Returns the hosts in the record, unless this host's own lease has lapsed.
    pub(super) fn valid_lease_entries(&self) -> Option<BTreeSet<HostId>> {
        let outcome = &self.lease.as_ref()?.outcome;
        (self.now < outcome.validity.stop_at).then(|| outcome.entries.clone())
    }

    pub(super) fn has_seen_renewal(&self, id: HostId) -> bool {
        self.lease.as_ref().is_some_and(|lease| lease.outcome.renewing.contains(&id))
    }

    pub(super) fn lease_times(&self) -> LeaseTimes {
        self.lease.as_ref().map(|lease| lease.outcome.times).unwrap_or_default()
    }

    /// Records a write before it is sent. If its response is lost, its tokens must not be mistaken for another host's.
    pub(crate) fn attempt(&mut self, outcome: &Outcome) {
        for (shard, grant) in &outcome.grants {
            if self.are_states_current(*shard, grant.previous) {
                let unused = &mut self.notes.entry(*shard).or_default().unused;
                if unused.len() >= MAX_UNUSED {
                    unused.pop_first();
                    unused.pop_first();
                }
                unused.extend(grant.previous.into_iter().chain([grant.token]));
            }
        }
    }

    /// Returns whether no host has run a shard since its states were saved. The record's token is lower after a restore.
    fn are_states_current(&self, shard: Shard, latest: Option<Token>) -> bool {
        let Some(holding) = self.own.holdings.get(&shard) else { return false };
        let is_unused = |token| self.notes.get(&shard).is_some_and(|notes| notes.unused.contains(&token));
        !self.is_superseded(shard, *holding) && (latest <= holding.token || latest.is_some_and(is_unused))
    }

    pub(super) fn announce_unused_tokens(&mut self) {
        self.own.unused.clear();
        for (shard, notes) in &self.notes {
            if !notes.unused.is_empty() && matches!(self.own.stage(*shard), Some(Stage::Offered(_))) {
                self.own.unused.insert(*shard, notes.unused.clone());
            }
        }
    }

    /// Applies the result of an exchange with the store.
    pub(crate) fn apply(&mut self, outcome: Outcome, now: Duration) {
        // A lease that has lapsed in the meantime stops the entities, even though it is now renewed.
        self.step(now);
        let Outcome { stranger, validity, held, grants, .. } = &outcome;
        self.stranger.clone_from(stranger);
        if self.stranger.is_some() && self.lease.is_none() {
            return;
        }
        self.effects.push_back(Effect::Extend(validity.kill_at));
        for (shard, holding) in self.holdings() {
            match holding.stage {
                Stage::Acquiring => {
                    let Some(grant) = grants.get(&shard).filter(|_| now < validity.stop_at && self.may_open()) else {
                        continue;
                    };
                    if !self.are_states_current(shard, grant.previous) {
                        self.effects.push_back(Effect::Discard(shard, Loss::Conflict));
                    }
                    self.open(shard, grant.token, None);
                }
                _ if held.contains(&shard) => {}
                Stage::Running => {
                    self.close(shard, None, StopReason::LeaseLost);
                    self.effects.push_back(Effect::Kill(shard));
                }
                Stage::Stopping(_) => self.effects.push_back(Effect::Kill(shard)),
                Stage::Releasing(successor) => self.set_stage(shard, Stage::Offered(successor)),
                Stage::Offered(_) => {}
            }
        }
        self.lease = Some(Lease { outcome, learned_at: now, is_enforced: false });
    }

    pub(super) fn lease_obstacle(&mut self) -> Option<Notice> {
        if self.phase == Phase::Joined && self.responding().all(|peer| !peer.is_member()) && self.stranger.is_some() {
            // A host of stored entities joins so soon that it would report the ones that start with it.
            let is_early =
                self.lease.is_none() && self.own.layout.requirement.is_some() && !self.is_due(ANNOUNCEMENT_TIME);
            let node = self.stranger.clone().filter(|_| !is_early)?;
            return Some(if node == self.own.node { Notice::Namesake } else { Notice::Strangers(node) });
        }
        if self.is_due(self.lease.as_ref()?.outcome.validity.stop_at) {
            return Some(Notice::LeaseLapsed);
        }
        self.lacks_lease(self.own.id).then_some(Notice::CutOff)
    }

    /// Returns whether the parked shards are better off with a peer. If the store is down for all, their leases lapse and
    /// return within a short time of each other, and each keeps its own.
    pub(super) fn is_outlasted(&mut self) -> bool {
        let has_working_peer = self.responding().any(|peer| peer.status == Status::Up);
        let times = self.lease_times();
        if !self.own.keeps_states || !has_working_peer {
            self.outlasted_since = None;
            return self.obstacle == Some(Notice::CutOff);
        }
        let since = *self.outlasted_since.get_or_insert(self.now);
        self.is_due(since + (times.kill_after - times.stop_after))
    }

    /// Kills the entities that have not stopped when the lease is about to expire.
    pub(super) fn enforce_lease(&mut self) {
        let Some(lease) = self.lease.as_ref().filter(|lease| !lease.is_enforced) else { return };
        if self.is_due(lease.outcome.validity.kill_at)
            && let Some(lease) = &mut self.lease
        {
            lease.is_enforced = true;
            self.effects.extend(self.own.holdings.keys().map(|shard| Effect::Kill(*shard)));
        }
    }

    pub(super) fn lacks_lease(&self, id: HostId) -> bool {
        self.lease.as_ref().is_some_and(|lease| !lease.outcome.active.contains(&id))
    }

    /// Returns whether a peer is silent and has no lease. The connection to it can stay open for a whole tick time.
    pub(super) fn is_written_off(&self, peer: &Peer) -> bool {
        // A peer that has said that it has no lease may still hand its states over.
        let may_return = peer.announcement.keeps_states && peer.is_in_grace_period();
        // A new peer gets its lease between two of this host's renewals.
        let is_outdated = self.lease.as_ref().is_some_and(|lease| lease.learned_at < peer.announced_at);
        !peer.responds() && self.lacks_lease(peer.announcement.id) && !may_return && !is_outdated
    }
}
