//! The rules of placement, hand-over and leases. There is no I/O and no clock here.
//!
//! Each host runs a [`Member`], and sends its [`Announcement`] to every peer whenever it changes. An announcement is a
//! complete state, so a lost connection needs no recovery. With a lease store, a [`Tenancy`] also decides what the host
//! writes to the store's [`Record`]. `crates/entities/protocol.md` describes the rules, and
//! `crates/entities/wire-format.md` the record.
//!
//! Times are durations since the host started.

mod announcement;
mod eviction;
mod member;
mod record;
mod shares;
mod tenancy;
#[cfg(test)]
mod tests;
pub(crate) mod times;
mod token;

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

pub(crate) use self::announcement::{Announcement, Layout, SAMPLES, Stage, Status};
pub(crate) use self::eviction::Evidence;
pub(crate) use self::member::{Effect, Loss, MAX_PART_SIZE, Member, Notice, StopReason, Surroundings};
pub(crate) use self::record::{Record, RecordError};
pub(crate) use self::tenancy::{Needs, Outcome, Pace, Renewal, Tenancy, Validity};
pub(crate) use self::token::Token;

/// The number of a shard, below the kind's number of shards.
pub(crate) type Shard = u16;

/// The encoded states of a shard's entities, by id. They wait for their entities to start, or for the next owner.
pub(crate) type States = BTreeMap<Arc<str>, Bytes>;

/// The largest number of shards. The lease record for this many fits into a Kubernetes annotation.
pub(crate) const MAX_SHARDS: u16 = 4096;

/// A random number that identifies one host for as long as it runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(transparent)]
pub(crate) struct HostId(pub(crate) u64);

/// Hashes an id with FNV-1a and [`mix`]. All releases must agree on this, so it can never change.
pub(crate) fn hash(id: &str) -> u64 {
    let mut hash = 0xcbf2_9ce4_8422_2325_u64;
    for byte in id.bytes() {
        hash = (hash ^ u64::from(byte)).wrapping_mul(0x0000_0100_0000_01b3);
    }
    mix(hash)
}

/// Spreads every bit of the input over the output, with the last step of SplitMix64.
fn mix(mut value: u64) -> u64 {
    value = (value ^ (value >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    value = (value ^ (value >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    value ^ (value >> 31)
}

/// Returns the shard of an id's hash. `shards` is not zero.
pub(crate) fn shard_of(hash: u64, shards: u16) -> Shard {
    (hash % u64::from(shards)) as Shard
}
