//! What a host tells all other nodes about itself.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use serde::{Deserialize, Serialize};

use super::{HostId, MAX_SHARDS, Shard, Token};

/// The whole public state of one host.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Announcement {
    pub(crate) id: HostId,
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
}

/// The settings that all hosts of a kind must share.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Layout {
    pub(crate) shards: u16,
    pub(crate) is_leased: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Status {
    /// It is looking for the other hosts.
    Joining,
    Up,
    /// Its node is draining, so it gives its shards away.
    Leaving,
    /// It must not host, because it has no lease or another layout.
    Standby,
}

/// A shard that a host is responsible for.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Holding {
    pub(crate) stage: Stage,
    /// While the stage is `Acquiring`, this is the previous owner's token, or 0 if the shard had none.
    pub(crate) token: Token,
    /// The token with which the shard was last claimed. A hand-over keeps it. With leases, it is always 0.
    pub(crate) origin: Token,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Stage {
    /// The host is waiting for the shard's lease.
    Acquiring,
    Running,
    /// The entities are stopping. The shard then goes to this host, or has no owner.
    Stopping(Option<HostId>),
    /// The entities have stopped, and the host is giving up the lease.
    Releasing(HostId),
    /// The entities' states are ready for this host to fetch.
    Offered(HostId),
}

impl Announcement {
    /// Returns whether every shard number is within the layout.
    pub(crate) fn is_valid(&self) -> bool {
        let mut shards = self.holdings.keys().chain(&self.wants).chain(&self.claims);
        (1..=MAX_SHARDS).contains(&self.layout.shards) && shards.all(|shard| *shard < self.layout.shards)
    }

    /// Returns whether the host may own shards.
    pub(crate) fn is_member(&self) -> bool {
        matches!(self.status, Status::Up | Status::Leaving)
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
        write!(f, "{} shards {} a lease store", self.shards, if self.is_leased { "with" } else { "without" })
    }
}
