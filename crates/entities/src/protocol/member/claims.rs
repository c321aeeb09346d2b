//! Shards that have no owner, and shards that have two.
//!
//! A host takes a shard without an owner only after every member has seen its claim, and all count the same members.
//! Hosts that are all connected therefore never run a shard twice. After a partition they do, and one copy stops.

use std::collections::BTreeMap;

use super::{Effect, Member, Notice, StopReason};
use crate::protocol::{Announcement, Stage, Status};

impl Member {
    /// Confirms a peer's claims, and withdraws those of this host that lose against it.
    pub(super) fn observe_claims(&mut self, peer: &Announcement) {
        let yields = peer.id < self.own.id;
        let is_lost = |shard| peer.holdings.contains_key(&shard) || yields && peer.claims.contains(&shard);
        self.own.claims.retain(|shard| !is_lost(*shard));
        if !peer.claims.is_empty() {
            self.own.seen.insert(peer.id, peer.round);
        }
    }

    pub(super) fn update_claims(&mut self) {
        if self.own.status != Status::Up {
            return self.own.claims.clear();
        }
        let shares = self.shares();
        let orphans = if shares.are_agreed() { shares.orphans_to_claim() } else { Vec::new() };
        if !orphans.is_empty() {
            self.own.claims.extend(orphans);
            self.own.round += 1;
        }
        if self.are_claims_confirmed() {
            for shard in std::mem::take(&mut self.own.claims) {
                self.take(shard, 0, None);
            }
        }
    }

    fn are_claims_confirmed(&self) -> bool {
        self.view().map(|peer| &peer.announcement).filter(|peer| peer.is_member()).all(|peer| {
            peer.members == self.own.members
                && peer.seen.get(&self.own.id) == Some(&self.own.round)
                && peer.claims.is_disjoint(&self.own.claims)
        })
    }

    pub(super) fn resolve_conflicts(&mut self) {
        let mut losses: BTreeMap<String, usize> = BTreeMap::new();
        for (shard, holding) in self.holdings() {
            let Some(own_rank) = self.own.rank(shard) else { continue };
            let winner = self.view().find(|peer| peer.announcement.rank(shard).is_some_and(|rank| rank > own_rank));
            if let Some(winner) = winner.map(|peer| peer.announcement.node.clone()) {
                if holding.stage == Stage::Running {
                    *losses.entry(winner).or_default() += 1;
                }
                self.abandon(shard, StopReason::Conflict);
            } else if !self.own.layout.is_leased && self.highest[usize::from(shard)] > holding.token {
                // The other copy had a higher token, which would fence off every entity that starts here from now on.
                self.take(shard, holding.token, Some(holding.origin));
            }
        }
        for (winner, shards) in losses {
            self.effects.push_back(Effect::Report(Notice::Conflict { shards, winner }));
        }
    }
}
