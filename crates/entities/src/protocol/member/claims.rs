//! Shards that have no owner, and shards that have two.
//!
//! A host takes a shard without an owner only after every responding host has confirmed its claim, and all members hear the
//! same ones. Hosts that are all connected therefore never run a shard twice. After a partition they do, and one copy stops.
//!
//! A member only confirms a claim if it knows no owner. For 3 s after it has lost a peer that may know other owners, a
//! host claims nothing. Of two claims, the lower host id wins.

use std::collections::BTreeMap;

use super::{Effect, Loss, Member, Notice, StopReason};
use crate::protocol::{Announcement, Shard, Stage, Status};

impl Member {
    /// Withdraws the claims that lose against a peer.
    pub(super) fn observe_claims(&mut self, peer: &Announcement) {
        let yields = peer.id < self.own.id;
        let is_lost = |shard| peer.holdings.contains_key(&shard) || yields && peer.claims.contains(&shard);
        self.own.claims.retain(|shard| !is_lost(*shard));
    }

    pub(super) fn update_claims(&mut self) {
        let is_owned = self.owned_shards();
        self.announce_orphan_versions(&is_owned);
        let is_free = |shard: &Shard| !is_owned[usize::from(*shard)];
        // A claimant may not see the owner that this host sees.
        let claimants = self.responding().filter(|peer| !peer.claims.is_empty() && peer.claims.iter().all(is_free));
        let confirmed: Vec<_> = claimants.map(|peer| (peer.id, peer.round)).collect();
        self.own.seen.extend(confirmed);
        if self.own.status != Status::Up || self.may_miss_owners() {
            return self.own.claims.clear();
        }
        let reserved = self.reserved_orphans(&is_owned);
        let mut claims = std::mem::take(&mut self.own.claims);
        claims.retain(|shard| is_free(shard) && !self.own.is_older_than(reserved.get(shard).copied()));
        self.own.claims = claims;
        // Hosts that start together join when they see the first one's claim, and need not fetch their shares from it.
        let unreserved = self.own.claims.iter().rev().filter(|shard| !reserved.contains_key(shard));
        for shard in unreserved.take(self.shares().own_surplus()).copied().collect::<Vec<_>>() {
            self.own.claims.remove(&shard);
        }
        let shares = self.shares();
        let orphans = if shares.are_agreed() { shares.orphans_to_claim(is_owned, &reserved) } else { Vec::new() };
        if !orphans.is_empty() {
            self.own.claims.extend(orphans);
            self.own.round += 1;
        }
        if self.are_claims_confirmed() {
            for shard in std::mem::take(&mut self.own.claims) {
                self.take(shard, None, None);
            }
        }
    }

    fn are_claims_confirmed(&self) -> bool {
        // A host that is still joining may be about to claim the same shards.
        self.responding().all(|peer| {
            (!peer.is_member() || peer.agrees_with(&self.own))
                && peer.seen.get(&self.own.id) == Some(&self.own.round)
                && peer.claims.is_disjoint(&self.own.claims)
        })
    }

    pub(super) fn resolve_conflicts(&mut self) {
        let mut losses: BTreeMap<String, usize> = BTreeMap::new();
        for (shard, holding) in self.holdings() {
            let Some(own_rank) = self.own.rank(shard) else { continue };
            // A host that had the shard earlier may not have announced yet that it has given it away.
            let is_predecessor = |peer: &Announcement| {
                let theirs = peer.holdings[&shard];
                let is_parked = holding.stage == Stage::Acquiring && holding.token.is_some();
                is_parked && theirs.origin == holding.origin && theirs.token <= holding.token
            };
            let is_winner =
                |peer: &&Announcement| peer.rank(shard).is_some_and(|rank| rank > own_rank) && !is_predecessor(peer);
            let winner = self.responding().find(is_winner).map(|peer| peer.node.clone());
            let is_running = holding.stage == Stage::Running;
            if let Some(winner) = winner {
                if is_running {
                    *losses.entry(winner).or_default() += 1;
                }
                self.abandon(shard, StopReason::Conflict, Loss::Conflict);
            } else if is_running && !self.own.layout.is_leased && self.may_open() && self.is_superseded(shard, holding)
            {
                // The other copy had a higher token, which would fence off every entity that starts here from now on.
                self.take(shard, holding.token, holding.origin);
            }
        }
        for (winner, shards) in losses {
            self.effects.push_back(Effect::Report(Notice::Conflict { shards, winner }));
        }
    }
}
