//! Keeps a shard away from the hosts whose release cannot read its states.
//!
//! A shard only goes to a host with a lower version of the state when no host with a higher one is up. A host that
//! announces no version counts as equal to any. Quotas ignore versions, so a canary takes its share and no more.
//!
//! | the shard moves because | the rule |
//! | --- | --- |
//! | its owner is above its quota | A lower host does not ask for it, and is not given it. |
//! | its owner drains | It goes to the highest version that is up, where all from the owner's upwards are equal. |
//! | its owner has crashed | It is *reserved* for the same hosts, which claim it even above their quotas. |
//!
//! A host that has just joined does not know the last owner of a shard, so the others announce that owner's version.

use std::collections::BTreeMap;

use super::Member;
use crate::protocol::{Announcement, Shard, Status};

impl Member {
    /// Sets the version of the states that this host writes, before its first step.
    pub(crate) fn set_version(&mut self, version: Option<u16>) {
        self.own.version = version;
    }

    /// Ranks a host as a successor for this one's shards.
    pub(super) fn preference(&self, peer: &Announcement) -> Option<u16> {
        if peer.is_older_than(self.own.version) { peer.version } else { self.own.version }
    }

    /// Returns whether a host that would be a better successor is about to be up, or has only fallen silent.
    pub(super) fn expects_successor_above(&self, preference: Option<u16>) -> bool {
        self.view().any(|peer| {
            let is_coming = matches!(peer.announcement.status, Status::Joining | Status::Up);
            (is_coming || peer.announcement.keeps_states) && self.preference(&peer.announcement) > preference
        })
    }

    pub(super) fn announce_orphan_versions(&mut self, is_owned: &[bool]) {
        let lowest = self.responding().chain([&self.own]).filter_map(|host| host.version).min();
        self.own.orphan_versions.clear();
        for (shard, last) in (0..).zip(&self.last_versions) {
            if let (Some(last), Some(lowest)) = (*last, lowest)
                && last > lowest
                && !is_owned[usize::from(shard)]
            {
                self.own.orphan_versions.insert(shard, last);
            }
        }
    }

    /// Returns the shards without an owner that some hosts must not claim, each with the lowest version that may.
    pub(super) fn reserved_orphans(&self, is_owned: &[bool]) -> BTreeMap<Shard, u16> {
        let members = || self.responding().chain([&self.own]).filter(|host| host.is_member());
        let versions = || members().filter(|host| host.status == Status::Up).filter_map(|host| host.version);
        let mut reserved = BTreeMap::new();
        let (Some(lowest), Some(highest)) = (versions().min(), versions().max()) else { return reserved };
        for (&shard, &last) in members().flat_map(|host| &host.orphan_versions) {
            let needed = last.min(highest);
            if needed > lowest && !is_owned[usize::from(shard)] {
                let entry = reserved.entry(shard).or_insert(needed);
                *entry = needed.max(*entry);
            }
        }
        reserved
    }
}
