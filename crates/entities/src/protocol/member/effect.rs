//! What a member asks its host to do and to report.

use std::time::Duration;

use crate::protocol::{HostId, Layout, Shard, States, Token};

/// Something that the host must do.
#[derive(Debug, PartialEq)]
pub(crate) enum Effect {
    /// Take calls for the shard under this token, and under no other.
    Open(Shard, Token),
    /// Take no calls for the shard, but let its entities run.
    Suspend(Shard),
    /// Stop the shard's entities, and then call `Member::stopped`.
    Close(Shard, StopReason),
    /// Kill the entities that are left in a closed shard.
    Kill(Shard),
    /// Replace the states that are stored for a shard that has no entities.
    Store(Shard, States),
    /// Drop those states, and report their loss.
    Discard(Shard, Loss),
    /// Get the states of an offered shard, and then call `Member::fetched` or `Member::fetch_failed`.
    Fetch {
        from: HostId,
        shard: Shard,
        token: Token,
    },
    /// Try a sample of this peer's states, and then call `Member::sampled` or `Member::sample_failed`.
    Sample(HostId),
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
    /// This node does not see what the host writes to its lease store.
    OtherStore(String),
    /// This release would lose a state or a timer that the host on `node` has.
    Unreadable {
        node: String,
        cause: String,
    },
    LeaseLapsed,
    /// The store is reachable, but most hosts are not.
    CutOff,
    /// The host reaches none of those in the record, such as this node.
    Strangers(String),
    /// The record only has other hosts with this node's name, as after a crash.
    Namesake,
    /// Its predecessors on this node have crashed, so it takes no shards for this long.
    Probation(Duration),
    /// The program was paused for so long that others may have taken its shards.
    Thawed,
    /// The host has found that it would lose data, for this reason. It goes on, because no other host stays.
    TakingOverWithLoss(String),
    AwaitingSuccessor,
    /// The only program on a developer's machine stops, and its states end with it.
    StoppingAlone,
    /// The host is no longer on standby.
    Recovered,
}

/// Why the states of entities, their timers or their confirmed casts, are gone.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Loss {
    /// Another host has run the shard in the meantime.
    Conflict,
    NoHost,
    /// The drain ended during the hand-over.
    Limit,
    Killed,
    Crashed,
    Encoding,
    StartFailed,
    /// This release cannot read the state, or it has a higher version.
    Unreadable,
    /// The host has reached `max_entities`, or its budget for idle states.
    Evicted,
    Timers,
    Casts,
}

impl Loss {
    pub(crate) const ALL: [Loss; 11] = [
        Loss::Conflict,
        Loss::NoHost,
        Loss::Limit,
        Loss::Killed,
        Loss::Crashed,
        Loss::Encoding,
        Loss::StartFailed,
        Loss::Unreadable,
        Loss::Evicted,
        Loss::Timers,
        Loss::Casts,
    ];
}
