//! The locker, which acquires the `global` lock on both partitions for one session at a time.
//!
//! This module follows "The locker is a satellite process" in OTP's `global`. Both sides use the sorted pair of their
//! lockers as the requester, so both can lock a node that is in both partitions.
//!
//! The initiator first locks the node in its partition whose name sorts last (OTP calls it "the boss"), so that
//! competing lockers fail early. It then locks itself and the peer, then the remaining nodes, and sends `lock_set` as
//! an offer. The peer locks its partition and replies. This cannot deadlock: a side only waits once it holds its
//! partition and the peer, so the peer cannot be waiting for a third node.
//!
//! OTP waits 0.2 s before a session, or 1 to 3 s if it knows other nodes. We start within milliseconds, and only back
//! off towards OTP's delays after failures. A BEAM node replies to an offer immediately.

use std::collections::VecDeque;
use std::time::Duration;

use beamline_term::{Pid, Term};

use super::call::{Command, Owner};
use super::effect::{Effect, LockId};
use super::message::{self, ACK_VERSION, Tag};
use super::session::{Peer, Session};
use super::{GLOBAL, Global, MAX_NODES};
use crate::NodeName;

/// How long a session can keep our partition locked before it is restarted. A peer abandons a session without notice if
/// it learns about us from another member. The time doubles with each stall, so that slow sessions finish eventually.
const STALL_TIMEOUT: Duration = Duration::from_secs(3);

/// How many releases without progress trigger an early retry. A failed attempt releases the lock too, so without a
/// limit, waiting nodes would wake each other forever and starve BEAM nodes, which retry slowly.
const MAX_FUTILE_RELEASES: u32 = 32;

#[derive(Debug, Default)]
pub(super) struct Locker {
    state: State,
    /// Peers that have locked their partition and are waiting for us to lock ours.
    invitations: VecDeque<(NodeName, Tag)>,
    next_try: Option<Duration>,
    failures: u32,
    /// When the current session locked our partition.
    locked_at: Duration,
    /// The number of sessions that have stalled since one finished or a node went down.
    pub(super) stalls: u32,
    /// The number of times that the lock was released since the names or members last changed.
    pub(super) futile_releases: u32,
}

#[derive(Debug, Default)]
enum State {
    #[default]
    Idle,
    Locking(Attempt, Stage),
    /// Our partition is locked and the peer has been notified.
    Offered(SessionLock),
    /// Both partitions are locked.
    Held(SessionLock),
    /// The lock is being released on all nodes except the boss.
    Releasing(LockId, NodeName),
}

#[derive(Debug)]
struct Attempt {
    hold: SessionLock,
    /// Whether we initiated the attempt. If not, the peer is waiting for our reply.
    offering: bool,
    /// Whether the session ended during the attempt.
    is_cancelled: bool,
}

/// A session's lock, and the nodes on which it is held.
#[derive(Debug)]
struct SessionLock {
    node: NodeName,
    tag: Tag,
    lock: LockId,
    nodes: Vec<NodeName>,
}

#[derive(Debug)]
enum Stage {
    Boss(NodeName),
    /// This node and the peer.
    Pair(Vec<NodeName>),
    Rest(Vec<NodeName>),
}

impl SessionLock {
    fn is_for(&self, node: &NodeName, tag: &Tag) -> bool {
        self.node == *node && self.tag == *tag
    }
}

/// Returns the ID of the `global` lock for `requester`.
pub(super) fn global_lock(requester: Term) -> LockId {
    LockId { resource: Term::Atom(GLOBAL), requester }
}

impl Global {
    pub(super) fn locker_deadline(&self) -> Option<Duration> {
        match &self.locker.state {
            State::Idle => self.locker.next_try,
            // Older peers cannot cancel a session.
            State::Offered(hold) | State::Held(hold) if self.version_of(&hold.node) >= ACK_VERSION => {
                Some(self.locker.locked_at + STALL_TIMEOUT * (1 << self.locker.stalls.min(10)))
            }
            _ => None,
        }
    }

    /// Schedules an attempt if any session needs the lock.
    pub(super) fn wake_locker(&mut self) {
        if self.locker.next_try.is_none() && self.waiting_sessions().next().is_some() {
            self.locker.next_try = Some(self.now + self.delay());
        }
    }

    pub(super) fn lock_was_freed(&mut self) {
        self.locker.futile_releases = self.locker.futile_releases.saturating_add(1);
        if self.locker.futile_releases > MAX_FUTILE_RELEASES {
            return;
        }
        let soon = self.now + self.random.within(Duration::from_millis(10));
        if let Some(next) = &mut self.locker.next_try {
            *next = soon.min(*next);
        }
        self.wake_registrar(soon);
    }

    fn delay(&mut self) -> Duration {
        let first = if self.known.is_empty() { 4 } else { 16 };
        let longest = (1000 + 100 * self.known.len() as u64).min(3000);
        self.random.within(Duration::from_millis((first << self.locker.failures.min(12)).min(longest)))
    }

    /// Returns the sessions that need the lock.
    fn waiting_sessions(&self) -> impl Iterator<Item = (&NodeName, &Session)> {
        self.sessions.iter().filter(|(node, session)| {
            session.peer.is_some() && session.lock.is_none() && !self.known.contains_key(*node)
        })
    }

    /// Returns the sessions to choose the next one from. As in OTP, peers on the same host take priority.
    fn candidates(&self) -> Vec<(NodeName, Tag)> {
        let host = self.config.node.host();
        let (near, far): (Vec<_>, Vec<_>) = self.waiting_sessions().partition(|(node, _)| node.host() == host);
        let chosen = if near.is_empty() { far } else { near };
        chosen.into_iter().map(|(node, session)| (node.clone(), session.tag.clone())).collect()
    }

    pub(super) fn tick_locker(&mut self) {
        if self.locker_deadline().is_none_or(|due| due > self.now) {
            return;
        }
        if let State::Offered(hold) | State::Held(hold) = &self.locker.state {
            let node = hold.node.clone();
            self.effects
                .push_back(Effect::Warn(format!("global: the name exchange with {node} stalled and is restarted")));
            self.locker.stalls += 1;
            return self.restart_session(&node, true);
        }
        self.locker.next_try = None;
        if self.locks.is_set(&Term::Atom(GLOBAL)) {
            return self.wake_locker();
        }
        let candidates = self.candidates();
        if candidates.is_empty() {
            return;
        }
        let (node, tag) = candidates[self.random.below(candidates.len())].clone();
        self.try_locking(node, tag, true);
    }

    /// Starts locking for the next invitation. Returns false if the queue is empty or the locker is busy.
    pub(super) fn next_invitation(&mut self) -> bool {
        if !matches!(self.locker.state, State::Idle) {
            return false;
        }
        let Some((node, tag)) = self.locker.invitations.pop_front() else { return false };
        self.try_locking(node, tag, false);
        true
    }

    fn try_locking(&mut self, node: NodeName, tag: Tag, offering: bool) {
        let session = self.sessions.get(&node).filter(|session| session.tag == tag && session.lock.is_none());
        let Some(peer) = session.and_then(|session| session.peer.as_ref()) else { return };
        let mut pair = [self.config.locker.clone(), peer.locker.clone()];
        pair.sort();
        let lock = global_lock(Term::list(pair.map(Term::Pid)));
        let boss = self.boss();
        let hold = SessionLock { node, tag, lock, nodes: Vec::new() };
        let attempt = Attempt { hold, offering, is_cancelled: false };
        // Locking this node first could block another node that has already locked the boss.
        if boss != self.config.node && !self.locks.can_set(&attempt.hold.lock) {
            return self.abort_attempt(attempt);
        }
        self.lock_stage(attempt, Stage::Boss(boss));
    }

    /// Returns the node in our partition whose name sorts last.
    pub(super) fn boss(&self) -> NodeName {
        self.known.keys().next_back().filter(|last| **last > self.config.node).unwrap_or(&self.config.node).clone()
    }

    fn lock_stage(&mut self, attempt: Attempt, stage: Stage) {
        let nodes = match &stage {
            Stage::Boss(boss) => vec![boss.clone()],
            Stage::Pair(nodes) | Stage::Rest(nodes) => nodes.clone(),
        };
        let command = Command::Set(attempt.hold.lock.clone());
        self.locker.state = State::Locking(attempt, stage);
        let from = self.config.locker.clone();
        self.call_all(Owner::Locker, &from, &nodes, &command);
    }

    pub(super) fn locker_step(&mut self, granted: bool) {
        match std::mem::take(&mut self.locker.state) {
            State::Locking(attempt, _) if !granted => self.abort_attempt(attempt),
            State::Locking(attempt, stage) => self.locked(attempt, stage),
            State::Releasing(lock, boss) => {
                let from = self.config.locker.clone();
                self.call_all(Owner::Detached, &from, &[boss], &Command::Release(lock));
                self.wake_locker();
            }
            other => self.locker.state = other,
        }
    }

    fn locked(&mut self, mut attempt: Attempt, stage: Stage) {
        let me = self.config.node.clone();
        let peer = attempt.hold.node.clone();
        match stage {
            Stage::Boss(boss) => {
                let mut pair = vec![me];
                pair.extend(attempt.offering.then_some(peer));
                pair.retain(|node| *node != boss);
                attempt.hold.nodes.push(boss);
                self.lock_stage(attempt, Stage::Pair(pair));
            }
            Stage::Pair(pair) => {
                attempt.hold.nodes.extend(pair);
                let taken = &attempt.hold.nodes;
                let rest = self.known.keys().filter(|node| !taken.contains(node)).cloned().collect();
                self.lock_stage(attempt, Stage::Rest(rest));
            }
            Stage::Rest(rest) => {
                attempt.hold.nodes.extend(rest);
                self.partition_locked(attempt);
            }
        }
    }

    fn partition_locked(&mut self, attempt: Attempt) {
        if attempt.is_cancelled {
            return self.abort_attempt(attempt);
        }

        self.locker.locked_at = self.now;
        let SessionLock { node, tag, .. } = &attempt.hold;
        self.send_lock_set(node, true);
        let invited = self.locker.invitations.iter().position(|(from, their_tag)| from == node && their_tag == tag);
        let both = invited.is_some() || !attempt.offering;
        if let Some(position) = invited {
            self.locker.invitations.remove(position);
        }
        match both {
            true => self.hold(attempt.hold),
            false => self.locker.state = State::Offered(attempt.hold),
        }
    }

    fn hold(&mut self, hold: SessionLock) {
        let node = hold.node.clone();
        let lock = hold.lock.clone();
        self.locker.failures = 0;
        self.locker.state = State::Held(hold);
        self.both_locked(&node, lock);
    }

    fn abort_attempt(&mut self, attempt: Attempt) {
        if !attempt.offering && !attempt.is_cancelled {
            self.send_lock_set(&attempt.hold.node, false);
        }
        self.locker.failures += 1;
        self.release_hold(attempt.hold);
    }

    /// Releases the lock. The boss is released last, so that the next locker finds the other nodes unlocked.
    fn release_hold(&mut self, hold: SessionLock) {
        let SessionLock { lock, mut nodes, .. } = hold;
        if nodes.is_empty() {
            self.locker.state = State::Idle;
            return self.wake_locker();
        }
        nodes.sort();
        let Some(boss) = nodes.pop() else { return };
        let from = self.config.locker.clone();
        self.locker.state = State::Releasing(lock.clone(), boss);
        self.call_all(Owner::Locker, &from, &nodes, &Command::Release(lock));
    }

    fn send_lock_set(&mut self, node: &NodeName, set: bool) {
        let Some(Peer { version, tag, .. }) = self.sessions.get(node).and_then(|session| session.peer.clone()) else {
            return;
        };
        let tag = (version >= ACK_VERSION).then_some(&tag);
        let known = self.known.keys().map(Term::from).collect();
        let message = message::lock_set(&self.config.locker, set, known, tag);
        self.send(node, message);
    }

    /// Handles `lock_set`, which reports whether the peer managed to lock its partition.
    pub(super) fn lock_set(&mut self, node: &NodeName, locker: &Pid, set: bool, tag: Option<&Tag>) {
        let Some(session) = self.sessions.get(node) else {
            if set && tag.is_none() {
                self.reject_invitation(locker);
            }
            return;
        };
        if tag.is_some_and(|tag| *tag != session.tag) {
            return;
        }
        let tag = session.tag.clone();
        match std::mem::take(&mut self.locker.state) {
            State::Offered(hold) if hold.is_for(node, &tag) => match set {
                true => self.hold(hold),
                false => {
                    self.locker.failures += 1;
                    self.release_hold(hold);
                }
            },
            state => {
                let is_held = matches!(&state, State::Held(hold) if hold.is_for(node, &tag));
                self.locker.state = state;
                let invitation = (node.clone(), tag);
                let invitations = &mut self.locker.invitations;
                if set && !is_held && invitations.len() < MAX_NODES && !invitations.contains(&invitation) {
                    invitations.push_back(invitation);
                }
            }
        }
    }

    /// Releases the lock of a session that has ended, and rejects the peer's invitation if it is waiting for us.
    pub(super) fn cancel_locking(&mut self, node: &NodeName, session: &Session) {
        let mut is_peer_waiting = self.locker.invitations.contains(&(node.clone(), session.tag.clone()));
        self.locker.invitations.retain(|(from, _)| from != node);
        match std::mem::take(&mut self.locker.state) {
            State::Offered(hold) | State::Held(hold) if hold.is_for(node, &session.tag) => self.release_hold(hold),
            State::Locking(mut attempt, stage) if attempt.hold.is_for(node, &session.tag) => {
                is_peer_waiting |= !attempt.offering;
                attempt.is_cancelled = true;
                self.locker.state = State::Locking(attempt, stage);
            }
            other => self.locker.state = other,
        }
        if let (true, Some(peer)) = (is_peer_waiting && self.up.contains(node), &session.peer) {
            self.reject_invitation(&peer.locker);
        }
    }

    /// Sends the rejection without a tag, because the session no longer exists.
    fn reject_invitation(&mut self, locker: &Pid) {
        let known = self.known.keys().map(Term::from).collect();
        let message = message::untagged_lock_set(&self.config.locker, false, known);
        self.effects.push_back(Effect::SendPid { pid: locker.clone(), message });
    }
}
