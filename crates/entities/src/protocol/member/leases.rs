//! What a lease store adds to placement: a shard only runs while the store's record names this host.

use std::collections::BTreeSet;
use std::time::Duration;

use super::{Effect, Member, Notice, Peer, StopReason};
use crate::protocol::{HostId, Needs, Outcome, Stage, States, Validity};

/// What the host last learned from the store.
pub(super) struct Lease {
    pub(super) validity: Validity,
    /// The hosts that have a lease and are not cut off.
    active: BTreeSet<HostId>,
    /// Whether the entities have been killed because the lease was not renewed.
    is_enforced: bool,
}

impl Member {
    /// Returns what the host's entry in the record should become.
    pub(crate) fn needs(&self) -> Needs {
        let mut needs = Needs { is_done: self.has_left(), ..Needs::default() };
        for (shard, holding) in &self.own.holdings {
            match holding.stage {
                Stage::Acquiring => drop(needs.wanted.insert(*shard)),
                Stage::Running | Stage::Stopping(_) => drop(needs.kept.insert(*shard)),
                Stage::Releasing(_) | Stage::Offered(_) => {}
            }
        }
        needs.heard = Some(self.peers.iter().filter(|(_, peer)| !peer.is_silent).map(|(id, _)| *id).collect());
        needs
    }

    /// Applies the result of an exchange with the store.
    pub(crate) fn apply(&mut self, outcome: Outcome, now: Duration) {
        // A lease that has lapsed in the meantime stops the entities, even though it is now renewed.
        self.step(now);
        let Outcome { validity, held, grants, active } = outcome;
        self.effects.push_back(Effect::Extend(validity.kill_at));
        for (shard, holding) in self.holdings() {
            match holding.stage {
                Stage::Acquiring => {
                    let Some(grant) = grants.get(&shard).filter(|_| now < validity.stop_at) else { continue };
                    if grant.previous != holding.token {
                        // Another host has run the shard since the states were saved.
                        self.effects.push_back(Effect::Store(shard, States::new()));
                    }
                    self.open(shard, grant.token, 0);
                }
                _ if held.contains(&shard) => {}
                Stage::Running | Stage::Stopping(_) => {
                    self.abandon(shard, StopReason::LeaseLost);
                    self.effects.push_back(Effect::Kill(shard));
                }
                Stage::Releasing(successor) => self.set_stage(shard, Stage::Offered(successor)),
                Stage::Offered(_) => {}
            }
        }
        self.lease = Some(Lease { validity, active, is_enforced: false });
    }

    pub(super) fn lease_obstacle(&self) -> Option<Notice> {
        let lease = self.lease.as_ref()?;
        if self.now >= lease.validity.stop_at {
            Some(Notice::LeaseLapsed)
        } else {
            (!lease.active.contains(&self.own.id)).then_some(Notice::CutOff)
        }
    }

    /// Kills the entities that have not stopped when the lease is about to expire.
    pub(super) fn enforce_lease(&mut self) {
        if let Some(lease) = &mut self.lease
            && self.now >= lease.validity.kill_at
            && !lease.is_enforced
        {
            lease.is_enforced = true;
            self.effects.extend(self.own.holdings.keys().map(|shard| Effect::Kill(*shard)));
        }
    }

    /// Returns whether a peer is silent and has no lease. The connection to it can stay open for a whole tick time.
    pub(super) fn is_written_off(&self, peer: &Peer) -> bool {
        peer.is_silent && self.lease.as_ref().is_some_and(|lease| !lease.active.contains(&peer.announcement.id))
    }
}
