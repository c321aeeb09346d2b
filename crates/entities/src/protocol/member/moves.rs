//! The hand-over of a shard between two hosts.
//!
//! The successor *wants* the shard, the owner stops its entities and *offers* it, and the successor fetches their states
//! and takes it. The owner lists the shard until it sees that, so no third host mistakes it for one without an owner.

use std::collections::BTreeMap;
use std::time::Duration;

use super::{Effect, Loss, Member, Notice, StopReason};
use crate::protocol::announcement::Holding;
use crate::protocol::times::GRACE_PERIOD;
use crate::protocol::{Announcement, HostId, Shard, Stage, States, Status, Token};

/// How long an offer waits for the store to release its shard. The successor can also wait for that, but only polls.
const RELEASE_TIME: Duration = Duration::from_millis(500);

/// How long every offer stands, so that no announcement can make a host offer and take back in a tight loop.
const MIN_OFFER_TIME: Duration = Duration::from_millis(20);

/// A shard that a peer has offered to this host.
struct Offer {
    from: HostId,
    token: Token,
    origin: Option<Token>,
}

impl Member {
    /// Records that a closed shard has no entities left.
    pub(crate) fn stopped(&mut self, shard: Shard, now: Duration) {
        self.now = now;
        match self.own.stage(shard) {
            Some(Stage::Stopping(Some(to))) if self.own.layout.is_leased => self.set_stage(shard, Stage::Releasing(to)),
            Some(Stage::Stopping(Some(to))) => self.set_stage(shard, Stage::Offered(to)),
            Some(Stage::Stopping(None)) => match self.notes.get(&shard).and_then(|notes| notes.loss) {
                Some(loss) => self.discard(shard, loss),
                None => self.set_stage(shard, Stage::Acquiring),
            },
            _ => {}
        }
    }

    /// Returns whether the host on `node` may fetch a shard's states.
    pub(crate) fn is_offered_to(&self, node: &str, shard: Shard, token: Token) -> bool {
        let Some(holding) = self.own.holdings.get(&shard).filter(|holding| holding.token == Some(token)) else {
            return false;
        };
        self.view().any(|peer| peer.announcement.node == node && holding.stage == Stage::Offered(peer.announcement.id))
    }

    /// Records that the successor has been sent the last part of an offer.
    pub(crate) fn served(&mut self, shard: Shard, now: Duration) {
        self.notes.entry(shard).or_default().served_at = Some(now);
    }

    /// Takes an offered shard whose states have arrived, unless the offer no longer stands.
    pub(crate) fn fetched(&mut self, shard: Shard, token: Token, states: States) {
        let offer =
            self.view().filter_map(|peer| self.offer(&peer.announcement, shard)).find(|offer| offer.token == token);
        let Some(offer) = offer.filter(|_| self.fetching.get(&shard) == Some(&token)) else { return };
        self.fetching.remove(&shard);
        self.own.taken.insert(shard, (offer.from, token));
        self.effects.push_back(Effect::Store(shard, states));
        let unused = self.peers[&offer.from].announcement.unused.get(&shard);
        self.notes.entry(shard).or_default().unused = unused.cloned().unwrap_or_default();
        self.take(shard, Some(token), offer.origin);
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
        let is_offered = |shard, token| peer.holdings.get(&shard).is_some_and(|holding| holding.token == Some(token));
        self.own.taken.retain(|shard, (from, token)| *from != peer.id || is_offered(*shard, *token));
        for (shard, holding) in self.holdings() {
            if self.is_taken_by(peer, shard, holding) {
                self.complete_move(shard);
            }
        }
    }

    /// Returns whether a peer shows that the states of an offered shard have arrived.
    fn is_taken_by(&self, peer: &Announcement, shard: Shard, ours: Holding) -> bool {
        let Stage::Offered(successor) = ours.stage else { return false };
        if self.served_at(shard).is_none() {
            return false;
        }
        if peer.id == successor && peer.taken.get(&shard).copied() == ours.token.map(|token| (self.own.id, token)) {
            return true;
        }
        // A host forgets what it has taken when it loses the connection. With leases, no origin proves the descent.
        let can_descend = peer.id == successor || ours.origin.is_some();
        can_descend
            && peer.holdings.get(&shard).is_some_and(|theirs| theirs.token > ours.token && theirs.origin == ours.origin)
    }

    fn served_at(&self, shard: Shard) -> Option<Duration> {
        self.notes.get(&shard)?.served_at
    }

    fn complete_move(&mut self, shard: Shard) {
        self.own.holdings.remove(&shard);
        self.notes.remove(&shard);
        self.effects.push_back(Effect::Store(shard, States::new()));
        self.effects.push_back(Effect::Report(Notice::MovedOut));
    }

    /// Returns whether the shard has run elsewhere under a later token.
    pub(super) fn is_superseded(&self, shard: Shard, holding: Holding) -> bool {
        self.highest[usize::from(shard)] > holding.token
    }

    /// Returns whether some peer has the shard under a later token now.
    fn has_later_copy(&self, shard: Shard, token: Option<Token>) -> bool {
        self.view().any(|peer| peer.announcement.holdings.get(&shard).is_some_and(|holding| holding.token > token))
    }

    /// Makes the offers that are due, and takes back those that their successors will not fetch.
    pub(super) fn update_offers(&mut self) {
        for (shard, holding) in self.holdings() {
            if let Stage::Releasing(successor) = holding.stage
                && self.is_due(self.notes[&shard].since + RELEASE_TIME)
            {
                self.set_stage(shard, Stage::Offered(successor));
            }
            let Some(Stage::Offered(successor)) = self.own.stage(shard) else { continue };
            if self.may_still_take(successor, shard, holding) || !self.is_due(self.notes[&shard].since + MIN_OFFER_TIME)
            {
                continue;
            }
            // Without leases, a copy that cannot descend from this one is a conflict, which this one may win.
            let can_be_outdated = self.own.layout.is_leased || self.served_at(shard).is_some();
            if can_be_outdated && self.is_superseded(shard, holding) {
                self.discard(shard, Loss::Conflict);
            } else {
                self.take(shard, holding.token, holding.origin);
            }
        }
    }

    fn may_still_take(&mut self, successor: HostId, shard: Shard, holding: Holding) -> bool {
        let Some(peer) = self.view().find(|peer| peer.announcement.id == successor) else { return false };
        if !peer.responds() {
            return self.served_at(shard).is_some();
        }
        let peer = &peer.announcement;
        if peer.holdings.contains_key(&shard) || self.has_later_copy(shard, holding.token) {
            // Its confirmation may be on the way.
            return self.served_at(shard).is_some_and(|at| !self.is_due(at + GRACE_PERIOD));
        }
        peer.takes_offers() || peer.wants.contains(&shard)
    }

    pub(super) fn update_fetches(&mut self) {
        let mut offers = BTreeMap::new();
        for peer in self.view().map(|peer| &peer.announcement) {
            offers.extend(peer.holdings.keys().filter_map(|shard| Some((*shard, self.offer(peer, *shard)?))));
        }
        self.fetching.retain(|shard, token| offers.get(shard).is_some_and(|offer| offer.token == *token));
        if !self.own.takes_offers() {
            return;
        }
        for (shard, Offer { from, token, .. }) in offers {
            if self.fetching.insert(shard, token) != Some(token) {
                self.effects.push_back(Effect::Fetch { from, shard, token });
            }
        }
    }

    fn offer(&self, peer: &Announcement, shard: Shard) -> Option<Offer> {
        let holding = peer.holdings.get(&shard).filter(|holding| holding.stage == Stage::Offered(self.own.id))?;
        let token = holding.token?;
        let is_new = self.own.taken.get(&shard) != Some(&(peer.id, token));
        let has_other_copy = self.own.holdings.contains_key(&shard) || self.has_later_copy(shard, holding.token);
        (is_new && !has_other_copy).then_some(Offer { from: peer.id, token, origin: holding.origin })
    }

    pub(super) fn update_moves(&mut self) {
        let shares = self.shares();
        // A draining host chooses its successors and its pace itself.
        let gifts = if self.drain.is_some() { BTreeMap::new() } else { shares.gifts() };
        self.own.wants = match self.own.status {
            Status::Up => shares.wants(),
            // The owners keep these offers open.
            _ => self.fetching.keys().copied().collect(),
        };
        for (shard, successor) in gifts {
            self.close(shard, Some(successor), StopReason::Moved);
        }
    }
}
