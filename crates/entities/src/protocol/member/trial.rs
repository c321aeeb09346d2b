//! Stops a rollout whose release cannot read the cluster's states.
//!
//! A new host asks each peer that has shards for a sample of its states, and stays out until it has read them all. If it
//! cannot, it stands by and is not ready. The trial ends for good once the host has been ready.
//!
//! | situation | the new host |
//! | --- | --- |
//! | A peer has a higher version, or gives no samples. | does not ask it |
//! | A peer is silent. | waits for it only if no other peer has answered |
//! | The peer with the unreadable state is gone. | asks the others again, because they may have that state by now |
//! | All other hosts drain or are gone. | goes on, so that the states that it can read have a successor |

use std::collections::BTreeMap;

use super::{Effect, Member, Notice};
use crate::protocol::{Announcement, HostId, SAMPLES, Status};

#[derive(Default)]
pub(super) struct Trial {
    /// The peers that were asked, and what became of their samples.
    verdicts: BTreeMap<HostId, Verdict>,
    /// The first failure. It stays while the host asks again, so that its report does not flicker.
    failure: Option<Notice>,
    keeps_host_out: bool,
}

#[derive(Clone, Copy, PartialEq)]
enum Verdict {
    Pending,
    Readable,
    Unreadable,
}

impl Trial {
    fn has(&self, verdict: Verdict) -> bool {
        self.verdicts.values().any(|other| *other == verdict)
    }
}

impl Member {
    /// Makes the host give samples and try those of its peers. Call this before its first step.
    pub(crate) fn exchange_samples(&mut self) {
        self.own.capabilities.insert(SAMPLES.to_owned());
        self.trial = Some(Trial::default());
    }

    /// Returns whether a node may have a sample. A node that only calls entities has no use for their states.
    pub(crate) fn gives_sample_to(&self, node: &str) -> bool {
        self.own.capabilities.contains(SAMPLES) && self.view().any(|peer| peer.announcement.node == node)
    }

    /// Records whether this host can read a peer's sample, and if not, why.
    pub(crate) fn sampled(&mut self, from: HostId, result: Result<(), String>) {
        let (Some(trial), Some(peer)) = (&mut self.trial, self.peers.get(&from)) else { return };
        trial.verdicts.insert(from, if result.is_ok() { Verdict::Readable } else { Verdict::Unreadable });
        if let Err(cause) = result {
            trial.failure.get_or_insert(Notice::Unreadable { node: peer.announcement.node.clone(), cause });
        }
    }

    /// Lets the next step ask again.
    pub(crate) fn sample_failed(&mut self, from: HostId) {
        if let Some(trial) = &mut self.trial {
            trial.verdicts.remove(&from);
        }
    }

    pub(super) fn update_trial(&mut self) {
        let Some(mut trial) = self.trial.take() else { return };
        if self.own.is_member() || self.own.forwards {
            return;
        }
        let had_failed = trial.has(Verdict::Unreadable);
        trial.verdicts.retain(|id, _| self.view().any(|peer| peer.announcement.id == *id));
        if had_failed && !trial.has(Verdict::Unreadable) {
            trial.verdicts.retain(|_, verdict| *verdict == Verdict::Pending);
        }
        let mut is_waiting = false;
        let mut requests = Vec::new();
        for peer in self.view().filter(|peer| self.must_sample(&peer.announcement)) {
            let verdict = trial.verdicts.get(&peer.announcement.id);
            let is_open = verdict.is_none_or(|verdict| *verdict == Verdict::Pending);
            is_waiting |= is_open && (peer.responds() || !trial.has(Verdict::Readable));
            if verdict.is_none() && peer.responds() {
                requests.push(peer.announcement.id);
            }
        }
        let has_alternative = self.view().any(|peer| stays(&peer.announcement));
        if trial.keeps_host_out
            && !has_alternative
            && let Some(Notice::Unreadable { cause, .. }) = &trial.failure
        {
            self.effects.push_back(Effect::Report(Notice::TakingOverWithLoss(cause.clone())));
        }
        trial.keeps_host_out = has_alternative && (is_waiting || trial.has(Verdict::Unreadable));
        if trial.keeps_host_out {
            trial.verdicts.extend(requests.iter().map(|id| (*id, Verdict::Pending)));
            self.effects.extend(requests.into_iter().map(Effect::Sample));
        } else if !trial.has(Verdict::Unreadable) {
            trial.failure = None;
        }
        self.trial = Some(trial);
    }

    fn must_sample(&self, peer: &Announcement) -> bool {
        peer.capabilities.contains(SAMPLES) && !peer.holdings.is_empty() && !self.own.is_older_than(peer.version)
    }

    /// Returns whether the host must take no shard, and must not be ready.
    pub(super) fn is_on_trial(&self) -> bool {
        self.trial.as_ref().is_some_and(|trial| trial.keeps_host_out)
    }

    pub(super) fn unreadable_states(&self) -> Option<Notice> {
        self.trial.as_ref().filter(|trial| trial.keeps_host_out)?.failure.clone()
    }
}

/// Returns whether a host goes on serving the kind, or will once it has its lease back or has thawed.
fn stays(host: &Announcement) -> bool {
    let is_interrupted = host.status == Status::Joining || host.keeps_states;
    host.status == Status::Up || (is_interrupted && !host.holdings.is_empty())
}
