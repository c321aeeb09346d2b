//! A host that drains, or has lost its lease, offers its shards to the hosts that respond. That needs no agreement, so no third
//! host can hold it up.
//!
//! If a successor falls silent before it has the last part, the owner picks another. For the first half of the drain, it
//! limits the bytes in [`transit`](super::transit), and waits for a joining or silent host if all others have lower
//! [`versions`](super::versions). A host without a successor keeps its entities while it or a peer announces
//! `finishes_calls`, for up to three quarters of the drain.

use std::time::Duration;

use super::transit::QUICK_STOP;
use super::{Effect, Loss, Member, Notice, StopReason};
use crate::protocol::{Announcement, Stage, Status};

/// What a draining host does while it has no successor.
#[derive(Clone, Copy)]
pub(super) struct Drain {
    progress: Progress,
    /// When all remaining shards go at once.
    hurry_at: Duration,
    /// When the entities must stop, so that they get their whole stop timeout.
    stop_at: Duration,
    /// When their states are dropped. The rest of the drain is for the node's servers.
    give_up_at: Duration,
}

#[derive(Clone, Copy, PartialEq, PartialOrd)]
enum Progress {
    /// The node's running calls may still need the entities.
    FinishingCalls,
    CallsFinished,
    AwaitingSuccessor,
    ShuttingDown,
}

impl Member {
    /// Starts to give all shards away, within `limit`.
    pub(crate) fn leave(&mut self, now: Duration, limit: Duration, stop_timeout: Duration) {
        let give_up_at = now.saturating_add(limit / 4 * 3);
        let stop_at = give_up_at.saturating_sub(stop_timeout);
        let hurry_at = now.saturating_add(limit / 2);
        self.drain.get_or_insert(Drain { progress: Progress::FinishingCalls, hurry_at, stop_at, give_up_at });
    }

    pub(crate) fn calls_finished(&mut self) {
        self.advance(Progress::CallsFinished);
    }

    /// Returns whether the host is draining and has nothing left.
    pub(crate) fn has_left(&self) -> bool {
        self.drain.is_some() && self.own.holdings.is_empty() && self.fetching.is_empty()
    }

    /// Returns whether a shard is on its way to another host.
    pub(crate) fn is_handing_over(&self) -> bool {
        self.own.holdings.values().any(|holding| holding.stage.successor().is_some())
    }

    pub(super) fn is_shutting_down(&self) -> bool {
        self.drain.is_some_and(|drain| drain.progress == Progress::ShuttingDown)
    }

    /// Returns whether that is a step forward.
    fn advance(&mut self, progress: Progress) -> bool {
        let Some(drain) = self.drain.as_mut().filter(|drain| drain.progress < progress) else { return false };
        drain.progress = progress;
        true
    }

    pub(super) fn evacuate(&mut self) {
        self.own.finishes_calls = self.drain.is_some_and(|drain| drain.progress == Progress::FinishingCalls);
        if self.drain.is_some() || self.is_outlasted() {
            self.give_shards_to(|peer| peer.status == Status::Up);
        }
        if let Some(drain) = self.drain {
            let has_successor = self.give_shards_to(Announcement::takes_offers);
            if !has_successor && self.own.holdings.values().any(|holding| holding.stage.is_kept()) {
                self.drain_alone(drain);
            }
        }
    }

    /// Gives each shard to the suitable host that has the fewest. Returns whether some only wait for their turn.
    fn give_shards_to(&mut self, is_suitable: fn(&Announcement) -> bool) -> bool {
        let suitable = || self.responding().filter(|peer| is_suitable(peer));
        let Some(best) = suitable().map(|peer| self.preference(peer)).max() else { return false };
        let mut room = match self.is_unhurried() {
            true if self.expects_successor_above(best) => 0,
            true if self.surroundings.has_states => self.room_in_transit(),
            _ => usize::MAX,
        };
        let mut loads = Vec::new();
        for peer in suitable().filter(|peer| self.preference(peer) == best) {
            let incoming = self.own.holdings.values().filter(|holding| holding.stage.successor() == Some(peer.id));
            // A host with a higher version cannot give back what it gets beyond its quota.
            let from_others = peer.wants.iter().filter(|shard| !self.own.holdings.contains_key(shard));
            loads.push((peer.holdings.len() + incoming.count() + from_others.count(), peer.id));
        }
        for (shard, _) in self.holdings().into_iter().filter(|(_, holding)| holding.stage.is_kept()) {
            let candidates = loads.iter_mut().filter(|(_, id)| self.peers[id].announcement.stage(shard).is_none());
            if let Some((load, successor)) = candidates.min() {
                if room == 0 {
                    self.is_due(self.now + QUICK_STOP);
                    return true;
                }
                room -= 1;
                *load += 1;
                self.close(shard, Some(*successor), StopReason::Moved);
            }
        }
        false
    }

    /// Returns whether the host drains, and still has the time to move its shards with care.
    fn is_unhurried(&self) -> bool {
        self.drain.is_some_and(|drain| self.now < drain.hurry_at)
    }

    fn drain_alone(&mut self, drain: Drain) {
        let is_out_of_time = self.is_due(drain.give_up_at);
        let is_needed = self.own.finishes_calls || self.responding().any(|peer| peer.finishes_calls);
        if is_needed && drain.progress < Progress::ShuttingDown && !is_out_of_time {
            return;
        }
        let is_alone = self.is_alone();
        let is_in_cluster =
            !is_alone && (self.has_had_peers || self.surroundings.is_connected || self.surroundings.is_searching);
        let awaits_successor = is_in_cluster && self.surroundings.has_states && !is_out_of_time;
        if awaits_successor && self.advance(Progress::AwaitingSuccessor) {
            self.effects.push_back(Effect::Report(Notice::AwaitingSuccessor));
        }
        if awaits_successor && !self.is_due(drain.stop_at) {
            return;
        }
        if self.advance(Progress::ShuttingDown) && is_alone && self.surroundings.has_states {
            self.effects.push_back(Effect::Report(Notice::StoppingAlone));
        }
        for (shard, holding) in self.holdings() {
            match holding.stage {
                Stage::Running => self.close(shard, None, StopReason::Shutdown),
                Stage::Acquiring if !awaits_successor => self.abandon(shard, StopReason::Shutdown, Loss::NoHost),
                _ => {}
            }
        }
    }
}
