//! One host's part in the placement of shards.
//!
//! The inputs only record facts. [`Member::step`] then draws the conclusions, as [effects](Effect) and as a new
//! announcement. The host must carry out the effects before it sends that announcement.
//!
//! This file has the host's status. `moves` has the hand-over of a shard, `claims` the shards with no owner or with two,
//! and `leases` the rules that only apply with a lease store.

mod claims;
mod leases;
mod moves;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use self::leases::Lease;
use super::announcement::Holding;
use super::shares::Shares;
use super::{Announcement, HostId, Layout, Shard, Stage, States, Status, Token, next_token};

pub(crate) struct Member {
    own: Announcement,
    peers: BTreeMap<HostId, Peer>,
    now: Duration,
    /// When the host stops looking for others, and assumes that it is the first. `None` once it has joined.
    join_deadline: Option<Duration>,
    /// When a draining host stops waiting for others to ask for its shards. `None` unless it drains.
    leave_deadline: Option<Duration>,
    /// The highest token that any host has announced for each shard.
    highest: Vec<Token>,
    /// The offers whose states are being fetched, with their tokens.
    fetching: BTreeMap<Shard, Token>,
    lease: Option<Lease>,
    /// Why the host is on standby, as last reported.
    obstacle: Option<Notice>,
    effects: VecDeque<Effect>,
}

struct Peer {
    announcement: Announcement,
    is_silent: bool,
}

/// Something that the host must do.
#[derive(Debug, PartialEq)]
pub(crate) enum Effect {
    /// Take calls for the shard under this token, and under no other.
    Open(Shard, Token),
    /// Stop the shard's entities, and then call [`Member::stopped`].
    Close(Shard, StopReason),
    /// Kill the entities that are left in a closed shard.
    Kill(Shard),
    /// Replace the states that are stored for a shard that has no entities.
    Store(Shard, States),
    /// Get the states of an offered shard, and then call [`Member::fetched`] or [`Member::fetch_failed`].
    Fetch {
        from: HostId,
        shard: Shard,
        token: Token,
    },
    /// Let entities run until this time.
    Extend(Duration),
    Report(Notice),
}

/// Why an entity stops.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum StopReason {
    Idle,
    Moved,
    /// The node drains, and no other takes the shard.
    Shutdown,
    Conflict,
    LeaseLost,
}

impl StopReason {
    pub(crate) fn name(self) -> &'static str {
        match self {
            StopReason::Idle => "idle",
            StopReason::Moved => "moved",
            StopReason::Shutdown => "shutdown",
            StopReason::Conflict => "conflict",
            StopReason::LeaseLost => "lease_lost",
        }
    }
}

/// An event for the log and the metrics.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Notice {
    MovedIn,
    MovedOut,
    /// This host's copies of some shards stop, because `winner` has older ones.
    Conflict {
        shards: usize,
        winner: String,
    },
    OtherLayout {
        layout: Layout,
        node: String,
    },
    LeaseLapsed,
    /// The store is reachable, but most hosts are not.
    CutOff,
    /// The host is no longer on standby.
    Recovered,
}

impl Member {
    /// Creates a host that looks for others for at most `join_timeout`. `started` is in microseconds since 1970.
    pub(crate) fn new(id: HostId, node: String, started: u64, layout: Layout, join_timeout: Duration) -> Member {
        let own = Announcement {
            id,
            node,
            started,
            layout,
            status: Status::Joining,
            members: BTreeSet::new(),
            holdings: BTreeMap::new(),
            wants: BTreeSet::new(),
            taken: BTreeMap::new(),
            claims: BTreeSet::new(),
            round: 0,
            seen: BTreeMap::new(),
        };
        Member {
            own,
            peers: BTreeMap::new(),
            now: Duration::ZERO,
            join_deadline: Some(join_timeout),
            leave_deadline: None,
            highest: vec![0; layout.shards.into()],
            fetching: BTreeMap::new(),
            lease: None,
            obstacle: None,
            effects: VecDeque::new(),
        }
    }

    pub(crate) fn announcement(&self) -> &Announcement {
        &self.own
    }

    pub(crate) fn next_effect(&mut self) -> Option<Effect> {
        self.effects.pop_front()
    }

    /// Records a peer's valid announcement. Pass every one, in order: a shard may be listed in only one of them.
    pub(crate) fn observe(&mut self, announcement: Announcement) {
        if announcement.id == self.own.id {
            return;
        }
        if announcement.layout == self.own.layout {
            for (shard, holding) in &announcement.holdings {
                let highest = &mut self.highest[usize::from(*shard)];
                *highest = holding.token.max(*highest);
            }
            self.observe_claims(&announcement);
            self.observe_moves(&announcement);
        }
        self.peers.insert(announcement.id, Peer { announcement, is_silent: false });
    }

    /// Records whether a connected peer has stopped responding.
    pub(crate) fn set_silent(&mut self, peer: HostId, is_silent: bool) {
        if let Some(peer) = self.peers.get_mut(&peer) {
            peer.is_silent = is_silent;
        }
    }

    pub(crate) fn disconnected(&mut self, peer: HostId) {
        self.peers.remove(&peer);
        self.own.seen.remove(&peer);
        self.own.taken.retain(|_, (from, _)| *from != peer);
    }

    /// Starts to give all shards away.
    pub(crate) fn leave(&mut self, now: Duration) {
        self.leave_deadline.get_or_insert(now + moves::LEAVE_PATIENCE);
    }

    /// Returns whether the host is draining and has nothing left.
    pub(crate) fn has_left(&self) -> bool {
        self.leave_deadline.is_some() && self.own.holdings.is_empty() && self.fetching.is_empty()
    }

    /// Returns when [`step`](Member::step) must run even if there is no input.
    pub(crate) fn next_deadline(&self) -> Option<Duration> {
        let lease = self.lease.iter().flat_map(|lease| [lease.validity.stop_at, lease.validity.kill_at]);
        lease.chain(self.join_deadline).chain(self.leave_deadline).filter(|time| *time > self.now).min()
    }

    pub(crate) fn step(&mut self, now: Duration) {
        self.now = now;
        self.update_status();
        self.resolve_conflicts();
        self.take_back_offers();
        self.update_fetches();
        if !self.own.is_member() {
            self.abandon_all();
        }
        self.enforce_lease();
        self.update_claims();
        self.update_moves();
    }

    fn update_status(&mut self) {
        // Meeting one member is not enough: if that crashed, this host would take itself for the last one.
        let is_known = |id: &HostId| *id == self.own.id || self.peers.contains_key(id);
        let has_found_members =
            self.view().any(|peer| peer.announcement.is_member() && peer.announcement.members.iter().all(is_known));
        self.join_deadline = self.join_deadline.filter(|deadline| !has_found_members && self.now < *deadline);
        let obstacle = self.other_layout().or_else(|| self.lease_obstacle());
        let is_leaving = self.leave_deadline.is_some();
        self.own.status = if obstacle.is_some() || is_leaving && !self.own.is_member() {
            Status::Standby
        } else if is_leaving {
            Status::Leaving
        } else if self.join_deadline.is_some() || self.own.layout.is_leased && self.lease.is_none() {
            Status::Joining
        } else {
            Status::Up
        };
        if obstacle != self.obstacle && !self.has_left() {
            self.effects.push_back(Effect::Report(obstacle.clone().unwrap_or(Notice::Recovered)));
        }
        self.obstacle = obstacle;
        let hosts = self.view().map(|peer| &peer.announcement).chain([&self.own]);
        self.own.members = hosts.filter(|host| host.is_member()).map(|host| host.id).collect();
    }

    fn other_layout(&self) -> Option<Notice> {
        let hosts = self.peers.values().map(|peer| &peer.announcement).chain([&self.own]);
        let senior = hosts.max_by_key(|host| host.seniority()).filter(|host| host.layout != self.own.layout)?;
        Some(Notice::OtherLayout { layout: senior.layout, node: senior.node.clone() })
    }

    /// Returns the peers whose announcements count.
    fn view(&self) -> impl Iterator<Item = &Peer> {
        self.peers.values().filter(|peer| peer.announcement.layout == self.own.layout && !self.is_written_off(peer))
    }

    fn shares(&self) -> Shares<'_> {
        Shares::new(&self.own, self.view().map(|peer| (&peer.announcement, peer.is_silent)))
    }

    /// Becomes the owner of a shard. `previous` is the token under which its stored states were saved, or 0.
    fn take(&mut self, shard: Shard, previous: Token, origin: Option<Token>) {
        if self.own.layout.is_leased {
            self.own.holdings.insert(shard, Holding { stage: Stage::Acquiring, token: previous, origin: 0 });
            return;
        }
        let clock = self.own.started.saturating_add(self.now.as_micros() as u64);
        let token = next_token(self.highest[usize::from(shard)], clock);
        self.open(shard, token, origin.unwrap_or(token));
    }

    fn open(&mut self, shard: Shard, token: Token, origin: Token) {
        self.highest[usize::from(shard)] = token;
        self.own.holdings.insert(shard, Holding { stage: Stage::Running, token, origin });
        self.effects.push_back(Effect::Open(shard, token));
    }

    fn set_stage(&mut self, shard: Shard, stage: Stage) {
        if let Some(holding) = self.own.holdings.get_mut(&shard) {
            holding.stage = stage;
        }
    }

    /// Gives up a shard that has no entities.
    fn remove(&mut self, shard: Shard) {
        self.own.holdings.remove(&shard);
        self.effects.push_back(Effect::Store(shard, States::new()));
    }

    /// Gives up a shard without a successor.
    fn abandon(&mut self, shard: Shard, reason: StopReason) {
        match self.own.stage(shard) {
            Some(Stage::Running) => {
                self.set_stage(shard, Stage::Stopping(None));
                self.effects.push_back(Effect::Close(shard, reason));
            }
            Some(Stage::Acquiring | Stage::Releasing(_)) => self.remove(shard),
            Some(Stage::Stopping(_) | Stage::Offered(_)) | None => {}
        }
    }

    fn abandon_all(&mut self) {
        let has_other_layout = matches!(self.obstacle, Some(Notice::OtherLayout { .. }));
        let reason = if has_other_layout { StopReason::Conflict } else { StopReason::LeaseLost };
        for (shard, _) in self.holdings() {
            self.abandon(shard, reason);
        }
    }

    /// Returns a copy of the holdings, for a loop that changes them.
    fn holdings(&self) -> Vec<(Shard, Holding)> {
        self.own.holdings.iter().map(|(shard, holding)| (*shard, *holding)).collect()
    }
}
