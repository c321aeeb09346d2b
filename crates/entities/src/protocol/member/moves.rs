//! The hand-over of a shard between two hosts.
//!
//! The successor *wants* the shard, the owner stops its entities and *offers* it, and the successor fetches their states
//! and takes it. The owner lists the shard until it sees that, so no third host mistakes it for one without an owner.

use std::time::Duration;

use super::{Effect, Member, Notice, StopReason};
use crate::protocol::announcement::Holding;
use crate::protocol::{Announcement, HostId, Shard, Stage, States, Status, Token};

/// How long a draining host waits for a request, before it stops its remaining entities without a successor.
pub(super) const LEAVE_PATIENCE: Duration = Duration::from_secs(3);

/// A shard that a peer has offered to this host.
struct Offer {
    from: HostId,
    shard: Shard,
    token: Token,
    origin: Token,
}

impl Member {
    /// Records that a closed shard has no entities left.
    pub(crate) fn stopped(&mut self, shard: Shard) {
        match self.own.stage(shard) {
            Some(Stage::Stopping(Some(to))) if self.own.layout.is_leased => self.set_stage(shard, Stage::Releasing(to)),
            Some(Stage::Stopping(Some(to))) => self.set_stage(shard, Stage::Offered(to)),
            Some(Stage::Stopping(None)) => self.remove(shard),
            _ => {}
        }
    }

    /// Takes an offered shard whose states have arrived, unless the offer no longer stands.
    pub(crate) fn fetched(&mut self, shard: Shard, token: Token, states: States) {
        let offer = self.offers().into_iter().find(|offer| offer.shard == shard && offer.token == token);
        let Some(offer) = offer.filter(|_| self.fetching.get(&shard) == Some(&token)) else { return };
        self.fetching.remove(&shard);
        self.own.taken.insert(shard, (offer.from, token));
        self.effects.push_back(Effect::Store(shard, states));
        self.take(shard, token, Some(offer.origin));
        self.effects.push_back(Effect::Report(Notice::MovedIn));
    }

    /// Lets the next step try again.
    pub(crate) fn fetch_failed(&mut self, shard: Shard, token: Token) {
        if self.fetching.get(&shard) == Some(&token) {
            self.fetching.remove(&shard);
        }
    }

    /// Completes the hand-overs between this host and a peer, in both directions.
    pub(super) fn observe_moves(&mut self, peer: &Announcement) {
        let is_offered = |shard, token| peer.holdings.get(&shard).is_some_and(|holding| holding.token == token);
        self.own.taken.retain(|shard, (from, token)| *from != peer.id || is_offered(*shard, *token));
        for (shard, holding) in self.holdings() {
            if self.is_taken_by(peer, shard, holding) {
                self.complete_move(shard);
            }
        }
    }

    /// Returns whether this host offers a shard that its successor has, or that has run under a later token.
    fn is_taken_by(&self, peer: &Announcement, shard: Shard, ours: Holding) -> bool {
        let Stage::Offered(successor) = ours.stage else { return false };
        if peer.taken.get(&shard) == Some(&(self.own.id, ours.token)) {
            return true;
        }
        let Some(theirs) = peer.holdings.get(&shard) else { return false };
        // After a partition, two hosts can offer each other the same shard under the same token.
        let is_preferred = theirs.stage.is_kept() || theirs.token == ours.token && peer.id > self.own.id;
        theirs.token > ours.token || peer.id == successor && is_preferred
    }

    fn complete_move(&mut self, shard: Shard) {
        self.remove(shard);
        self.effects.push_back(Effect::Report(Notice::MovedOut));
    }

    /// Runs the offered shards again whose successors will not fetch them.
    pub(super) fn take_back_offers(&mut self) {
        for (shard, holding) in self.holdings() {
            let Stage::Offered(successor) = holding.stage else { continue };
            // The successor may have got another copy before this one had stopped.
            if self.view().any(|peer| self.is_taken_by(&peer.announcement, shard, holding)) {
                self.complete_move(shard);
                continue;
            }
            let will_fetch = |peer: &Announcement| peer.status == Status::Up || peer.wants.contains(&shard);
            if self.view().any(|peer| peer.announcement.id == successor && will_fetch(&peer.announcement)) {
                continue;
            }
            if self.highest[usize::from(shard)] > holding.token {
                // Another host has run the shard since, so the states are out of date.
                self.remove(shard);
            } else {
                self.take(shard, holding.token, Some(holding.origin));
            }
        }
    }

    pub(super) fn update_fetches(&mut self) {
        let offers = self.offers();
        self.fetching.retain(|shard, token| offers.iter().any(|offer| offer.shard == *shard && offer.token == *token));
        if self.own.status != Status::Up {
            return;
        }
        for Offer { from, shard, token, .. } in offers {
            if self.fetching.insert(shard, token) != Some(token) {
                self.effects.push_back(Effect::Fetch { from, shard, token });
            }
        }
    }

    fn offers(&self) -> Vec<Offer> {
        let mut offers = Vec::new();
        for peer in self.view().map(|peer| &peer.announcement) {
            for (&shard, holding) in &peer.holdings {
                let is_new = self.own.taken.get(&shard) != Some(&(peer.id, holding.token));
                if holding.stage == Stage::Offered(self.own.id) && is_new && !self.own.holdings.contains_key(&shard) {
                    offers.push(Offer { from: peer.id, shard, token: holding.token, origin: holding.origin });
                }
            }
        }
        offers
    }

    pub(super) fn update_moves(&mut self) {
        let shares = self.shares();
        let gifts = shares.gifts();
        self.own.wants = match self.own.status {
            Status::Up if shares.are_agreed() => shares.wants(),
            Status::Up => shares.incoming(),
            // The owners keep these offers open.
            _ => self.fetching.keys().copied().collect(),
        };
        for (shard, successor) in gifts {
            self.set_stage(shard, Stage::Stopping(Some(successor)));
            self.effects.push_back(Effect::Close(shard, StopReason::Moved));
        }
        if self.own.status == Status::Leaving {
            self.stop_unwanted_shards();
        }
    }

    /// Stops the shards of a draining host if no other host is going to ask for them.
    fn stop_unwanted_shards(&mut self) {
        if self.own.holdings.values().any(|holding| holding.stage.successor().is_some()) {
            self.leave_deadline = Some(self.now + LEAVE_PATIENCE);
        }
        let has_takers = self.view().any(|peer| matches!(peer.announcement.status, Status::Up | Status::Joining));
        let is_hopeless = !has_takers || self.leave_deadline.is_some_and(|deadline| self.now >= deadline);
        for (shard, holding) in self.holdings() {
            let has_nothing_to_pass_on = holding.stage == Stage::Acquiring && holding.token == 0;
            if holding.stage.is_kept() && (is_hopeless || has_nothing_to_pass_on) {
                self.abandon(shard, StopReason::Shutdown);
            }
        }
    }
}
