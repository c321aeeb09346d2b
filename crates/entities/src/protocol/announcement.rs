//! What a host tells all other nodes about itself.
//!
//! Hosts share a kind if their *layouts* are equal: the number of shards, the use of leases, and an optional
//! *requirement*.
//!
//! On a busy machine, a host collects its inputs before it announces again: for the duration of its last step times the
//! number of its listeners, and for at most 1 s or a tenth of its lease time.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use beamline_service::internal::{LEVEL_NAMED, Level};
use beamline_term::Binary;
use beamline_term::serde::{from_bytes, to_bytes};
use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::{HostId, MAX_SHARDS, Shard, Token};

/// Every host announces this capability, because 0.1.7 turns away one that does not.
const HINTS: &str = "hints";
/// The capability of a host that answers `SAMPLE` frames.
pub(crate) const SAMPLES: &str = "samples";

/// The whole public state of one host. The defaults keep an outdated host's announcement readable, so that a log can name it.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Announcement {
    pub(crate) id: HostId,
    /// What its release knows of the protocol.
    #[serde(default = "Level::unnamed")]
    pub(crate) level: Level,
    pub(crate) node: String,
    /// When the host started, in microseconds since 1970.
    pub(crate) started: u64,
    pub(crate) layout: Layout,
    pub(crate) status: Status,
    /// The hosts that it counts as members, including itself.
    pub(crate) members: BTreeSet<HostId>,
    pub(crate) holdings: BTreeMap<Shard, Holding>,
    /// The shards that it asks their owners for, or is receiving.
    pub(crate) wants: BTreeSet<Shard>,
    /// The offers that it has taken, by shard and token, for as long as their owners announce them.
    pub(crate) taken: BTreeMap<Shard, (HostId, Token)>,
    /// The shards without an owner that it takes once every member has seen this `round`.
    pub(crate) claims: BTreeSet<Shard>,
    /// Grows whenever a shard is added to `claims`.
    pub(crate) round: u64,
    /// The latest round that it has seen from each host with claims.
    pub(crate) seen: BTreeMap<HostId, u64>,
    /// What the settings of its kind let it do. What its release can do follows from its level.
    #[serde(default)]
    pub(crate) capabilities: BTreeSet<String>,
    /// The hosts that do not respond, and still keep their shards. A new host cannot ask them itself.
    #[serde(default)]
    pub(crate) absent: BTreeMap<HostId, Absent>,
    /// The nodes whose hosts keep crashing: the last such host, and for how many milliseconds the next takes no shards.
    #[serde(default)]
    pub(crate) probation: BTreeMap<String, (HostId, u64)>,
    /// For an offered shard, the later tokens that the store may have issued, and under which it never ran.
    #[serde(default)]
    pub(crate) unused: BTreeMap<Shard, BTreeSet<Token>>,
    /// Whether it is on standby, but keeps the states that it is offered.
    #[serde(default)]
    pub(crate) keeps_states: bool,
    /// Whether it is on standby, but fit to pass requests on.
    #[serde(default)]
    pub(crate) forwards: bool,
    /// The hosts in the lease record as it last read it, and none while it has no lease.
    #[serde(default)]
    pub(crate) entries: Option<BTreeSet<HostId>>,
    /// The latest timeline of its database, as a system and a number. Only a host that has been a member announces it.
    #[serde(default)]
    pub(crate) timeline: Option<(i64, u32)>,
    /// Whether it is on standby until it gets into the lease record again.
    #[serde(default)]
    pub(crate) awaits_lease: bool,
    /// Whether its stored entities cannot commit.
    #[serde(default)]
    pub(crate) cannot_commit: bool,
    /// Whether it drains, and its node still runs calls that may need any host's entities.
    #[serde(default)]
    pub(crate) finishes_calls: bool,
    /// The version of the states that it writes, if its kind has one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) version: Option<u16>,
    /// For a shard without an owner, the version of its last one, if some host has a lower version.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) orphan_versions: BTreeMap<Shard, u16>,
    /// Only the host of a stored kind before 0.1.7 has this key. It has the real announcement, which is not read.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    actual: Option<Binary>,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Absent {
    pub(crate) node: String,
    pub(crate) shards: BTreeSet<Shard>,
    /// Whether its connection is still open, so that it has probably not crashed.
    pub(crate) is_connected: bool,
}

/// The settings that all hosts of a kind must share.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Layout {
    pub(crate) shards: u16,
    pub(crate) is_leased: bool,
    /// The hash of whatever else a host must provide.
    #[serde(default)]
    pub(crate) requirement: Option<u64>,
    /// Whether the host is older than the last release. It then shares no kind with this release, and gets no requests.
    #[serde(skip)]
    pub(crate) is_outdated: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Status {
    /// It is looking for the other hosts, or trying their states.
    Joining,
    Up,
    /// Its node is draining, so it gives its shards away.
    Leaving,
    /// It must not host, because it has no lease, has another layout, cannot read the states, or has crashed recently.
    Standby,
}

/// A shard that a host is responsible for.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Holding {
    pub(crate) stage: Stage,
    /// Until the shard runs here, this is the token under which its states were saved, if it has any.
    #[serde(with = "super::token")]
    pub(crate) token: Option<Token>,
    /// The token with which the shard was last claimed. A hand-over keeps it. Leased shards have no origin.
    #[serde(with = "super::token")]
    pub(crate) origin: Option<Token>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Stage {
    /// The host keeps the shard's states, and waits for its lease or for a successor.
    Acquiring,
    Running,
    /// The entities are stopping. The shard then goes to this host, if there is one.
    Stopping(Option<HostId>),
    /// The entities have stopped, and the host is giving up the lease.
    Releasing(HostId),
    /// The entities' states are ready for this host to fetch.
    Offered(HostId),
}

impl Announcement {
    pub(super) fn new(id: HostId, node: String, started: u64, layout: Layout) -> Announcement {
        Announcement {
            id,
            level: Level::CURRENT,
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
            capabilities: [HINTS.to_owned()].into(),
            absent: BTreeMap::new(),
            probation: BTreeMap::new(),
            unused: BTreeMap::new(),
            keeps_states: false,
            forwards: false,
            entries: None,
            timeline: None,
            awaits_lease: false,
            cannot_commit: false,
            finishes_calls: false,
            version: None,
            orphan_versions: BTreeMap::new(),
            actual: None,
        }
    }

    pub(crate) fn encode(&self) -> Vec<u8> {
        to_bytes(self).expect("an announcement holds only numbers, strings and atoms")
    }

    /// Returns `None` if the announcement is invalid.
    pub(crate) fn decode(payload: &Bytes) -> Option<Announcement> {
        let mut announcement: Announcement = from_bytes(payload).ok()?;
        let is_before_0_1_7 = announcement.hides_holdings() || !announcement.capabilities.contains(HINTS);
        let level = announcement.level;
        announcement.layout.is_outdated = level.is_outdated() || (level < LEVEL_NAMED && is_before_0_1_7);
        Some(announcement).filter(Announcement::is_valid)
    }

    /// Returns whether the host may have shards although it announces none.
    pub(super) fn hides_holdings(&self) -> bool {
        self.actual.is_some()
    }

    /// Returns whether both hosts get responses from the same members.
    pub(super) fn agrees_with(&self, other: &Announcement) -> bool {
        self.responding_members().eq(other.responding_members())
    }

    pub(super) fn responding_members(&self) -> impl Iterator<Item = &HostId> {
        self.members.iter().filter(|id| !self.absent.contains_key(id))
    }

    /// Returns whether the host fetches the shards that it is offered.
    pub(super) fn takes_offers(&self) -> bool {
        self.status == Status::Up || self.keeps_states
    }

    /// Returns whether the host cannot read the states of this version. A missing version counts as equal to any.
    pub(super) fn is_older_than(&self, version: Option<u16>) -> bool {
        self.version.zip(version).is_some_and(|(own, other)| own < other)
    }

    /// Returns whether every shard number is within the layout.
    pub(crate) fn is_valid(&self) -> bool {
        let of_absent = self.absent.values().flat_map(|host| &host.shards);
        let orphans = self.claims.iter().chain(self.orphan_versions.keys());
        let mut shards = self.holdings.keys().chain(&self.wants).chain(orphans).chain(of_absent);
        (1..=MAX_SHARDS).contains(&self.layout.shards) && shards.all(|shard| *shard < self.layout.shards)
    }

    /// Returns whether the host may own shards.
    pub(crate) fn is_member(&self) -> bool {
        matches!(self.status, Status::Up | Status::Leaving)
    }

    /// Returns whether the host has recently written its entry to its lease store.
    pub(super) fn has_lease(&self) -> bool {
        self.layout.is_leased && self.entries.as_ref().is_some_and(|entries| entries.contains(&self.id))
    }

    /// The host with the greatest seniority decides on the layout. A new node therefore cannot stop a running cluster.
    pub(crate) fn seniority(&self) -> impl Ord + use<> {
        (self.is_member(), Reverse(self.started), self.id)
    }

    /// Ranks the hosts that own the same shard after a partition. The copy that was there first survives.
    pub(crate) fn rank(&self, shard: Shard) -> Option<impl Ord + use<>> {
        let holding = self.holdings.get(&shard).filter(|holding| holding.stage.is_kept())?;
        Some((holding.stage == Stage::Running, Reverse(holding.origin), holding.token, self.id))
    }

    /// Returns whether the other host has taken the lease of a shard that this one still runs.
    pub(crate) fn is_replaced_by(&self, other: &Announcement) -> bool {
        let token = |host: &Announcement, shard: Shard| host.holdings.get(&shard).and_then(|holding| holding.token);
        let is_taken =
            |shard: Shard| other.stage(shard) == Some(Stage::Running) && token(other, shard) > token(self, shard);
        let is_successor = self.layout.is_leased && other.layout == self.layout && other.status == Status::Up;
        is_successor && self.running().any(is_taken)
    }

    pub(crate) fn stage(&self, shard: Shard) -> Option<Stage> {
        self.holdings.get(&shard).map(|holding| holding.stage)
    }

    /// Returns the shards whose entities take calls.
    pub(crate) fn running(&self) -> impl Iterator<Item = Shard> {
        self.holdings.iter().filter(|(_, holding)| holding.stage == Stage::Running).map(|(shard, _)| *shard)
    }
}

impl Stage {
    /// Returns whether the host intends to keep the shard.
    pub(super) fn is_kept(self) -> bool {
        matches!(self, Stage::Acquiring | Stage::Running)
    }

    /// Returns the host that the shard is moving to.
    pub(super) fn successor(self) -> Option<HostId> {
        match self {
            Stage::Acquiring | Stage::Running => None,
            Stage::Stopping(successor) => successor,
            Stage::Releasing(successor) | Stage::Offered(successor) => Some(successor),
        }
    }
}

impl Status {
    pub(crate) fn name(self) -> &'static str {
        match self {
            Status::Joining => "joining",
            Status::Up => "up",
            Status::Leaving => "leaving",
            Status::Standby => "standby",
        }
    }
}

impl fmt::Display for Layout {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} shards {} a lease store", self.shards, if self.is_leased { "with" } else { "without" })?;
        self.requirement.map_or(Ok(()), |hash| write!(f, " (requirement {hash:016x})"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn host(id: u64, stage: Stage, token: u64) -> Announcement {
        let layout = Layout { shards: 1, is_leased: true, requirement: None, is_outdated: false };
        let holdings = BTreeMap::from([(0, Holding { stage, token: Token::new(token), origin: None })]);
        Announcement { status: Status::Up, holdings, ..Announcement::new(HostId(id), format!("n{id}"), 0, layout) }
    }

    #[test]
    fn only_a_host_that_runs_its_shard_under_a_later_token_replaces_another() {
        let own = host(1, Stage::Running, 5);
        let successor = host(2, Stage::Running, 6);
        assert!(own.is_replaced_by(&successor));
        assert!(!successor.is_replaced_by(&own));
        assert!(!own.is_replaced_by(&own));
        assert!(!own.is_replaced_by(&host(2, Stage::Acquiring, 6)));
        assert!(!host(1, Stage::Offered(HostId(2)), 5).is_replaced_by(&successor));
        assert!(!own.is_replaced_by(&Announcement { status: Status::Leaving, ..successor }));
    }
}
