//! Whether a host may run shards, and what happens to its shards when that changes.

use std::time::Duration;

use super::{Effect, Loss, Member, Notice, StopReason, Surroundings};
use crate::protocol::times::GRACE_PERIOD;
use crate::protocol::{Announcement, Stage, Status, Token};

/// How long the hosts on the nodes that discovery has just connected can take to show up.
const MEETING_TIME: Duration = Duration::from_secs(1);

/// The same for stored entities, with and without such nodes. Their lease record shows any other host of the same database, so
/// the wait only serves to notice one with another database.
const STORED_MEETING_TIME: Duration = Duration::from_millis(500);
const LONE_MEETING_TIME: Duration = Duration::from_millis(50);

/// How long after its start such a host may still hear of others, if they announce themselves or start at the same moment.
pub(super) const ANNOUNCEMENT_TIME: Duration = Duration::from_secs(3);

/// How often a host checks whether discovery has finished, if that can end its wait early.
const SEARCH_INTERVAL: Duration = Duration::from_millis(20);

/// How long a host that has thawed looks for its peers.
const THAW_LIMIT: Duration = Duration::from_secs(30);

#[derive(Clone, Copy, PartialEq)]
pub(super) enum Phase {
    /// The host looks for others, and then assumes that it is the first.
    Joining {
        until: Duration,
    },
    Joined,
    /// After a long pause, it waits to learn whether others have taken its shards.
    Thawing {
        since: Duration,
    },
}

impl Member {
    /// Returns whether anything has changed.
    pub(crate) fn set_surroundings(&mut self, surroundings: Surroundings, now: Duration) -> bool {
        let before = std::mem::replace(&mut self.surroundings, surroundings);
        let is_stored = self.own.layout.requirement.is_some();
        if let Phase::Joining { until } = &mut self.phase {
            let wait = match (is_stored, before.is_searching) {
                (true, _) if surroundings.is_connected && !before.is_connected => Some(STORED_MEETING_TIME),
                (true, true) if surroundings.is_connected => Some(STORED_MEETING_TIME),
                (true, true) => Some(LONE_MEETING_TIME),
                (false, true) => Some(MEETING_TIME),
                (_, false) => None,
            };
            *until = wait.map_or(*until, |wait| (now + wait).max(*until));
            if is_stored && surroundings.lacks_list {
                *until = ANNOUNCEMENT_TIME.max(*until);
            }
        }
        before != surroundings
    }

    /// Records that the program of a host without leases was paused for so long that its peers may have replaced it.
    pub(crate) fn thawed(&mut self, now: Duration) {
        self.now = now;
        if !self.peers.is_empty() {
            self.phase = Phase::Thawing { since: now };
            self.effects.push_back(Effect::Report(Notice::Thawed));
        }
        // As if it had only claimed them now, its copies lose against any that have run in the meantime.
        let origin = Token::new(self.clock());
        for (shard, holding) in &mut self.own.holdings {
            holding.origin = origin.max(holding.origin);
            if holding.stage == Stage::Running {
                holding.stage = Stage::Acquiring;
                self.effects.push_back(Effect::Suspend(*shard));
            }
        }
    }

    pub(super) fn observe_probation(&mut self, peer: &Announcement) {
        if let Some(&(crashed, milliseconds)) = peer.probation.get(&self.own.node)
            && crashed != self.own.id
            && matches!(self.phase, Phase::Joining { .. })
        {
            self.probation = self.probation.max(Some(Duration::from_millis(milliseconds)));
        }
    }

    pub(super) fn update_status(&mut self) {
        self.update_phase();
        let obstacle = self.other_layout().or_else(|| self.other_store());
        let obstacle = obstacle.or_else(|| self.lease_obstacle()).or_else(|| self.unreadable_states());
        let obstacle = obstacle.or_else(|| self.on_probation());
        let lacks_first_lease = self.own.layout.is_leased && (self.lease.is_none() || self.awaits_witness());
        let is_draining = self.drain.is_some();
        self.own.status = match is_draining {
            _ if obstacle.is_some() => Status::Standby,
            true if self.own.is_member() => Status::Leaving,
            true => Status::Standby,
            false if self.phase != Phase::Joined || lacks_first_lease || self.is_on_trial() => Status::Joining,
            false => Status::Up,
        };
        let can_forward =
            matches!(obstacle, Some(Notice::OtherLayout { .. } | Notice::OtherStore(_) | Notice::Probation(_)));
        self.own.forwards = !is_draining && can_forward;
        let awaits_store = obstacle == Some(Notice::LeaseLapsed) || (lacks_first_lease && obstacle.is_none());
        self.own.keeps_states = !is_draining && awaits_store && !self.is_on_trial();
        self.own.awaits_lease =
            !is_draining && matches!(obstacle, Some(Notice::LeaseLapsed | Notice::Strangers(_) | Notice::Namesake));
        if obstacle != self.obstacle && !self.has_left() {
            self.effects.push_back(Effect::Report(obstacle.clone().unwrap_or(Notice::Recovered)));
        }
        self.obstacle = obstacle;
        let hosts = self.view().map(|peer| &peer.announcement).chain([&self.own]);
        self.own.members = hosts.filter(|host| host.is_member()).map(|host| host.id).collect();
    }

    fn update_phase(&mut self) {
        let has_joined = match self.phase {
            Phase::Joining { .. } if self.has_found_members() => true,
            Phase::Joining { .. } if self.surroundings.is_searching => {
                if self.own.layout.requirement.is_some() || self.now < MEETING_TIME {
                    self.is_due(self.now + SEARCH_INTERVAL);
                }
                false
            }
            // A node that discovery does not list can still have connected, and can have a host.
            Phase::Joining { until } if self.is_alone() => {
                !self.surroundings.is_connected || self.is_due(until.min(STORED_MEETING_TIME))
            }
            Phase::Joining { until } => self.is_due(until),
            Phase::Joined => true,
            // The first announcements can be from before the pause.
            Phase::Thawing { since } if self.responding().next().is_some() => self.is_due(since + GRACE_PERIOD),
            Phase::Thawing { since } => self.is_due(since + THAW_LIMIT),
        };
        if has_joined {
            self.phase = Phase::Joined;
        }
    }

    /// Returns whether there is no other host to wait for, at the start or in a drain.
    pub(super) fn is_alone(&self) -> bool {
        self.surroundings.is_alone && !self.surroundings.is_searching && self.peers.is_empty()
    }

    /// Meeting one member is not enough: if that crashed, this host would take itself for the last one.
    fn has_found_members(&self) -> bool {
        self.responding().any(|peer| peer.is_member() && self.knows_members_of(peer))
    }

    /// An outdated host takes this one for its equal, and never stands by. So it prevails exactly while it has shards.
    /// If it does not show them, its seniority decides.
    fn other_layout(&self) -> Option<Notice> {
        let hosts = self.peers.values().map(|peer| &peer.announcement).chain([&self.own]);
        let hosts = hosts.filter(|host| !host.layout.is_outdated || !host.holdings.is_empty() || host.hides_holdings());
        let senior = hosts
            .max_by_key(|host| (host.layout.is_outdated && !host.holdings.is_empty(), host.seniority()))
            .filter(|host| host.layout != self.own.layout)?;
        Some(Notice::OtherLayout { layout: senior.layout, node: senior.node.clone() })
    }

    /// A host that may crash again is still better than none.
    fn on_probation(&mut self) -> Option<Notice> {
        let until = self.probation.filter(|_| self.phase == Phase::Joined && !self.is_on_trial())?;
        let is_needed = !self.own.holdings.is_empty() || !self.responding().any(|peer| peer.status == Status::Up);
        if is_needed || self.is_due(until) {
            self.probation = None;
        }
        self.probation.map(Notice::Probation)
    }

    /// Returns whether a parked shard may run.
    pub(super) fn may_open(&self) -> bool {
        self.own.is_member() && self.phase == Phase::Joined && !self.is_shutting_down()
    }

    /// Stops the shards that must not run, and resumes those that may.
    pub(super) fn follow_status(&mut self) {
        for (shard, holding) in self.holdings() {
            match (&self.obstacle, holding.stage) {
                (Some(Notice::OtherLayout { .. } | Notice::OtherStore(_)), Stage::Running | Stage::Acquiring) => {
                    self.abandon(shard, StopReason::Conflict, Loss::Conflict);
                }
                (Some(_), Stage::Running) => self.close(shard, None, StopReason::LeaseLost),
                // It has never run here, so there is nothing to keep.
                (_, Stage::Acquiring) if holding.token.is_none() && self.own.status != Status::Up => {
                    self.discard(shard, Loss::NoHost);
                }
                (None, Stage::Acquiring) => self.take(shard, holding.token, holding.origin),
                _ => {}
            }
        }
    }
}
