//! Lock requests from the local application: `set_lock` with retries, and `del_lock`.
//!
//! A transaction (`trans`) is a `set_lock`, followed by the work and a `del_lock`.
//!
//! A *lock peer* is a member of another partition that we are connected to as a hidden node. Its requests never reach
//! us, so it must have each of the application's locks for as long as we hold it. It never gets the `global` lock.

use std::time::Duration;

use beamline_term::{Pid, Term};

use super::call::{Command, Owner};
use super::effect::{Completion, LockId, RequestId};
use super::{GLOBAL, Global, MAX_WAITING};
use crate::NodeName;

/// A pending request to acquire or release a lock.
#[derive(Debug)]
pub(super) struct Claim {
    pid: Pid,
    lock: LockId,
    nodes: Vec<NodeName>,
    action: Action,
}

#[derive(Debug)]
enum Action {
    Set {
        retries: Option<u32>,
        tries: u32,
        retry_at: Option<Duration>,
        /// Whether `del_lock` was called during the current attempt.
        is_cancelled: bool,
    },
    Release,
}

impl Claim {
    pub(super) fn deadline(&self) -> Option<Duration> {
        match self.action {
            Action::Set { retry_at, .. } => retry_at,
            Action::Release => None,
        }
    }
}

impl Global {
    /// Acquires a lock on `nodes` and the lock peers for a local process. Retries up to `retries` times, or forever if
    /// it is `None`.
    ///
    /// Completes with `Locked`, `NotLocked` or `Busy`. `global:set_lock/1` locks this node and [`Global::visible`].
    pub fn set_lock(
        &mut self,
        request: RequestId,
        pid: Pid,
        lock: LockId,
        nodes: Vec<NodeName>,
        retries: Option<u32>,
        now: Duration,
    ) {
        let action = Action::Set { retries, tries: 1, retry_at: None, is_cancelled: false };
        self.claim(request, Claim { pid, lock, nodes, action }, now);
    }

    /// Releases a lock on `nodes` and the lock peers, or stops waiting for it. Completes with `Done`.
    pub fn del_lock(&mut self, request: RequestId, pid: Pid, lock: LockId, nodes: Vec<NodeName>, now: Duration) {
        self.withdraw(&pid, &lock);
        self.claim(request, Claim { pid, lock, nodes, action: Action::Release }, now);
    }

    /// Handles a new connection to a lock peer, and sets the locks there that the name server holds.
    pub fn lock_peer_up(&mut self, node: &NodeName, now: Duration) {
        self.now = now;
        self.lock_peers.insert(node.clone());
        self.release_unanswered(node);
        let holder = self.config.name_server.clone();
        for lock in self.locks.held_by(&holder) {
            self.call_all(Owner::Detached, &holder, std::slice::from_ref(node), &Command::Set(lock));
        }
        self.run_pending();
    }

    /// Handles a closed connection to a lock peer.
    pub fn lock_peer_down(&mut self, node: &NodeName, now: Duration) {
        self.now = now;
        self.lock_peers.remove(node);
        self.fail_calls(node);
        self.run_pending();
    }

    /// Returns whether `node` is a lock peer that should get `command`.
    pub(super) fn is_for_lock_peer(&self, node: &NodeName, command: &Command) -> bool {
        let (Command::Set(lock) | Command::Release(lock)) = command else { return false };
        self.lock_peers.contains(node) && lock.resource != Term::Atom(GLOBAL)
    }

    /// Returns `nodes` and the current lock peers.
    pub(super) fn with_lock_peers(&self, nodes: &[NodeName]) -> Vec<NodeName> {
        nodes.iter().chain(self.lock_peers.iter().filter(|peer| !nodes.contains(peer))).cloned().collect()
    }

    fn claim(&mut self, request: RequestId, claim: Claim, now: Duration) {
        self.now = now;
        // Never reject a release, or the lock would be held forever.
        if self.claims.len() >= MAX_WAITING && !matches!(claim.action, Action::Release) {
            return self.complete(request, Completion::Busy);
        }
        self.claims.insert(request, claim);
        self.try_claim(request);
        self.run_pending();
    }

    /// Cancels all attempts to acquire a lock. The outcome of an attempt in progress is ignored, because the release
    /// that follows on the same connections undoes it.
    fn withdraw(&mut self, pid: &Pid, lock: &LockId) {
        let is_match = |claim: &Claim| claim.pid == *pid && claim.lock == *lock;
        let mut waiting = Vec::new();
        for (request, claim) in self.claims.iter_mut().filter(|(_, claim)| is_match(claim)) {
            match &mut claim.action {
                Action::Set { retry_at: Some(_), .. } => waiting.push(*request),
                Action::Set { is_cancelled, .. } => *is_cancelled = true,
                Action::Release => {}
            }
        }
        for request in waiting {
            self.claims.remove(&request);
            self.complete(request, Completion::NotLocked);
        }
    }

    fn try_claim(&mut self, request: RequestId) {
        let Some(claim) = self.claims.get_mut(&request) else { return };
        let pid = claim.pid.clone();
        let nodes = claim.nodes.clone();
        let lock = claim.lock.clone();
        let command = match &mut claim.action {
            Action::Set { retry_at, .. } => {
                *retry_at = None;
                Command::Set(lock.clone())
            }
            Action::Release => Command::Release(lock.clone()),
        };
        let nodes = self.with_lock_peers(&nodes);
        let is_held_locally = matches!(command, Command::Set(_))
            && nodes.len() > 1
            && nodes.contains(&self.config.node)
            && !self.locks.can_set(&lock);
        match is_held_locally {
            true => self.claim_step(request, false),
            false => self.call_all(Owner::Claim(request), &pid, &nodes, &command),
        }
    }

    pub(super) fn claim_step(&mut self, request: RequestId, granted: bool) {
        let Some(claim) = self.claims.get_mut(&request) else { return };
        let completion = match &mut claim.action {
            Action::Release => Completion::Done,
            Action::Set { is_cancelled: true, .. } | Action::Set { retries: Some(0), .. } if !granted => {
                Completion::NotLocked
            }
            Action::Set { is_cancelled, .. } if granted => {
                if *is_cancelled {
                    Completion::NotLocked
                } else {
                    Completion::Locked
                }
            }
            Action::Set { retries, tries, retry_at, .. } => {
                *retry_at = Some(self.now + self.random.backoff(*tries));
                *tries = tries.saturating_add(1);
                *retries = retries.map(|left| left - 1);
                return;
            }
        };
        self.claims.remove(&request);
        self.complete(request, completion);
    }

    pub(super) fn tick_claims(&mut self) {
        let is_due = |(_, claim): &(&RequestId, &Claim)| claim.deadline().is_some_and(|until| until <= self.now);
        for request in self.claims.iter().filter(is_due).map(|(request, _)| *request).collect::<Vec<_>>() {
            self.try_claim(request);
        }
    }
}
