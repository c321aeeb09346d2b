//! One host's part in the placement of shards.
//!
//! The inputs only record facts. [`Member::step`] then draws the conclusions, as [effects](Effect) and as a new
//! announcement. The host must carry out the effects before it sends that announcement.
//!
//! A host that cannot run a shard *parks* it: it keeps the states, until it runs the shard again or hands it over. States
//! leave a host only with a confirmed move, or with [`Effect::Discard`].

// | Module | Contents |
// | --- | --- |
// | `status` | whether this host may run shards |
// | `peers` | the hosts that are silent, lost or crashing |
// | `moves` | the hand-over of a shard |
// | `evacuation` | giving all shards away |
// | `transit` | how many bytes move at a time |
// | `trial` | whether a new host can read its peers' states |
// | `versions` | keeping shards away from older releases |
// | `claims` | the shards with no owner or with two |
// | `leases` | the rules that only apply with a lease store |
// | `sharing` | whether the peers have the same lease store |

mod claims;
mod effect;
mod evacuation;
mod leases;
mod moves;
mod peers;
mod sharing;
mod status;
mod transit;
mod trial;
mod versions;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

pub(crate) use self::effect::{Effect, Loss, Notice, StopReason};
use self::evacuation::Drain;
use self::leases::Lease;
use self::peers::{Departure, Peer};
use self::sharing::Sharing;
use self::status::Phase;
pub(crate) use self::transit::MAX_PART_SIZE;
use self::transit::Sizes;
use self::trial::Trial;
use super::announcement::{Absent, Holding};
use super::shares::Shares;
use super::{Announcement, HostId, Layout, Shard, Stage, Token};

pub(crate) struct Member {
    own: Announcement,
    now: Duration,
    /// The earliest time that the last step was waiting for.
    next_deadline: Option<Duration>,
    effects: VecDeque<Effect>,

    phase: Phase,
    surroundings: Surroundings,
    /// Why the host is on standby, as last reported.
    obstacle: Option<Notice>,
    /// Until when it takes no shards, because its predecessors have crashed.
    probation: Option<Duration>,
    /// Set until the host is first ready, if its kind can try states.
    trial: Option<Trial>,
    drain: Option<Drain>,
    sizes: Sizes,
    lease: Option<Lease>,
    sharing: Sharing,
    /// The member that has yet to confirm or deny this host. It stays here if it crashes, but not if it drains.
    awaited_witness: Option<HostId>,
    /// Whether it has been a member, or has waited long enough for a witness.
    is_established: bool,
    /// A node in the lease record, while the host stays out of that.
    stranger: Option<String>,
    /// Since when this host has had no lease while a peer has one.
    outlasted_since: Option<Duration>,

    peers: BTreeMap<HostId, Peer>,
    has_had_peers: bool,
    /// The silent hosts that only a former peer knew, and until when they keep their shards.
    unmet: BTreeMap<HostId, (Absent, Duration)>,
    departures: VecDeque<Departure>,

    /// The highest token that any host has announced for each shard.
    highest: Vec<Option<Token>>,
    /// The version of the host that had that token.
    last_versions: Vec<Option<u16>>,
    /// The peer that each shard was last seen moving to.
    destinations: BTreeMap<Shard, HostId>,
    /// The offers whose states are being fetched, with their tokens.
    fetching: BTreeMap<Shard, Token>,
    /// What the announcement does not say about the holdings.
    notes: BTreeMap<Shard, Notes>,
}

#[derive(Default)]
struct Notes {
    /// When the stage last changed.
    since: Duration,
    /// When the successor got the last part of an offer. From then on, it may be running the shard.
    served_at: Option<Duration>,
    /// Why the states are dropped once the entities have stopped.
    loss: Option<Loss>,
    unused: BTreeSet<Token>,
    /// The size of the states, once the entities have stopped.
    bytes: usize,
}

/// What the host knows about its node.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub(crate) struct Surroundings {
    pub(crate) tick_time: Duration,
    /// Whether discovery, or a host that was found, has yet to respond.
    pub(crate) is_searching: bool,
    /// Whether discovery cannot tell when it has found all nodes.
    pub(crate) lacks_list: bool,
    /// While the host joins or drains, whether other nodes are connected.
    pub(crate) is_connected: bool,
    /// While the host joins or drains, whether its program knows that no other node could host the kind.
    pub(crate) is_alone: bool,
    /// In a drain, whether there are states to hand over.
    pub(crate) has_states: bool,
}

impl Member {
    /// Creates a host that looks for others for `join_timeout`. `started` is in microseconds since 1970.
    pub(crate) fn new(id: HostId, node: String, started: u64, layout: Layout, join_timeout: Duration) -> Member {
        Member {
            own: Announcement::new(id, node, started, layout),
            now: Duration::ZERO,
            next_deadline: None,
            effects: VecDeque::new(),
            phase: Phase::Joining { until: join_timeout },
            surroundings: Surroundings::default(),
            obstacle: None,
            probation: None,
            trial: None,
            drain: None,
            sizes: Sizes::default(),
            lease: None,
            sharing: Sharing::Confirmed,
            awaited_witness: None,
            is_established: false,
            stranger: None,
            outlasted_since: None,
            peers: BTreeMap::new(),
            has_had_peers: false,
            unmet: BTreeMap::new(),
            departures: VecDeque::new(),
            highest: vec![None; layout.shards.into()],
            last_versions: vec![None; layout.shards.into()],
            destinations: BTreeMap::new(),
            fetching: BTreeMap::new(),
            notes: BTreeMap::new(),
        }
    }

    pub(crate) fn announcement(&self) -> &Announcement {
        &self.own
    }

    pub(crate) fn obstacle(&self) -> Option<&Notice> {
        self.obstacle.as_ref()
    }

    pub(crate) fn set_requirement(&mut self, requirement: u64) {
        self.own.layout.requirement = Some(requirement);
    }

    /// Records what the host knows about its store.
    pub(crate) fn set_store(&mut self, timeline: Option<(i64, u32)>, cannot_commit: bool) {
        // A copy that was made from a physical backup also has a higher timeline, and must not depose the original.
        if self.own.timeline.is_some() || (self.own.is_member() && self.sharing == Sharing::Confirmed) {
            self.own.timeline = timeline;
        }
        self.own.cannot_commit = cannot_commit;
    }

    pub(crate) fn next_effect(&mut self) -> Option<Effect> {
        self.effects.pop_front()
    }

    pub(crate) fn has_effects(&self) -> bool {
        !self.effects.is_empty()
    }

    /// Returns whether the effects that have not been carried out yet bring states.
    pub(crate) fn has_arriving_states(&self) -> bool {
        self.effects.iter().any(|effect| matches!(effect, Effect::Store(_, states) if !states.is_empty()))
    }

    /// Records a peer's valid announcement. Pass every one, in order: a shard may be listed in only one of them.
    pub(crate) fn observe(&mut self, announcement: Announcement, now: Duration) {
        if announcement.id == self.own.id {
            return;
        }
        if announcement.layout == self.own.layout {
            self.observe_tokens(&announcement);
            self.observe_claims(&announcement);
            self.observe_moves(&announcement);
            self.observe_probation(&announcement);
        }
        self.observe_peer(announcement, now);
    }

    fn observe_tokens(&mut self, peer: &Announcement) {
        for (shard, holding) in &peer.holdings {
            let highest = &mut self.highest[usize::from(*shard)];
            if holding.token >= *highest {
                *highest = holding.token;
                self.last_versions[usize::from(*shard)] = peer.version;
                match holding.stage.successor() {
                    Some(successor) => self.destinations.insert(*shard, successor),
                    None => self.destinations.remove(shard),
                };
            }
        }
    }

    /// Returns when [`step`](Member::step) must run even if there is no input.
    pub(crate) fn next_deadline(&self) -> Option<Duration> {
        self.next_deadline
    }

    pub(crate) fn step(&mut self, now: Duration) {
        self.now = now;
        self.next_deadline = None;
        self.update_peers();
        self.update_sharing();
        self.update_trial();
        self.update_status();
        self.update_offers();
        self.resolve_conflicts();
        self.update_fetches();
        self.follow_status();
        self.enforce_lease();
        self.evacuate();
        self.update_claims();
        self.update_moves();
        self.announce_unused_tokens();
    }

    /// Returns whether a time has come. If not, it asks for a step at that time.
    fn is_due(&mut self, time: Duration) -> bool {
        if time > self.now {
            self.next_deadline = Some(self.next_deadline.map_or(time, |next| next.min(time)));
        }
        time <= self.now
    }

    /// Returns the time in microseconds since 1970.
    fn clock(&self) -> u64 {
        self.own.started.saturating_add(self.now.as_micros() as u64)
    }

    /// Returns the peers whose announcements count.
    fn view(&self) -> impl Iterator<Item = &Peer> {
        self.peers.values().filter(|peer| peer.announcement.layout == self.own.layout && !self.is_written_off(peer))
    }

    /// Returns those of their announcements that are current.
    fn responding(&self) -> impl Iterator<Item = &Announcement> {
        self.view().filter(|peer| peer.responds()).map(|peer| &peer.announcement)
    }

    fn shares(&self) -> Shares<'_> {
        Shares::new(&self.own, self.view().map(|peer| (&peer.announcement, !peer.responds())))
    }

    /// Becomes the owner of a shard. `previous` is the token under which its stored states were saved.
    fn take(&mut self, shard: Shard, previous: Option<Token>, origin: Option<Token>) {
        if self.own.layout.is_leased || !self.may_open() {
            self.own.holdings.insert(shard, Holding { stage: Stage::Acquiring, token: previous, origin });
            return;
        }
        let token = Token::after(self.highest[usize::from(shard)], self.clock());
        self.open(shard, token, origin.or(Some(token)));
    }

    fn open(&mut self, shard: Shard, token: Token, origin: Option<Token>) {
        self.highest[usize::from(shard)] = Some(token);
        self.last_versions[usize::from(shard)] = self.own.version;
        self.own.holdings.insert(shard, Holding { stage: Stage::Running, token: Some(token), origin });
        self.notes.remove(&shard);
        self.destinations.remove(&shard);
        self.effects.push_back(Effect::Open(shard, token));
    }

    fn set_stage(&mut self, shard: Shard, stage: Stage) {
        if let Some(holding) = self.own.holdings.get_mut(&shard) {
            holding.stage = stage;
            let notes = self.notes.entry(shard).or_default();
            notes.since = self.now;
            notes.served_at = None;
        }
    }

    /// Stops a shard's entities. Without a successor, the shard is then parked.
    fn close(&mut self, shard: Shard, successor: Option<HostId>, reason: StopReason) {
        self.set_stage(shard, Stage::Stopping(successor));
        self.effects.push_back(Effect::Close(shard, reason));
    }

    /// Stops a shard's entities, and then gives it up with their states.
    fn abandon(&mut self, shard: Shard, reason: StopReason, loss: Loss) {
        self.close(shard, None, reason);
        self.notes.entry(shard).or_default().loss = Some(loss);
    }

    /// Gives up a shard that has no entities.
    fn discard(&mut self, shard: Shard, loss: Loss) {
        self.own.holdings.remove(&shard);
        self.notes.remove(&shard);
        self.effects.push_back(Effect::Discard(shard, loss));
    }

    /// Returns a copy of the holdings, for a loop that changes them.
    fn holdings(&self) -> Vec<(Shard, Holding)> {
        self.own.holdings.iter().map(|(shard, holding)| (*shard, *holding)).collect()
    }
}
