//! Applies the local application's registrations in order, while holding the lock on the whole partition.
//!
//! This module follows `trans_all_known` in OTP's `global`: lock the boss, lock all other members, and start over if
//! the membership changed in the meantime. While the lock is uncontended, we save a round trip by locking all members
//! at once. After a refusal, we lock the boss first for a while. Queued requests are handled in batches under one lock.

use std::collections::VecDeque;
use std::time::Duration;

use beamline_term::{Pid, Term};

use super::call::{Command, Owner};
use super::effect::{Completion, LockId, Method, RequestId};
use super::locker::global_lock;
use super::message::Entry;
use super::{Global, MAX_WAITING};
use crate::NodeName;

/// The maximum number of requests per lock acquisition, so that other nodes get a turn.
const MAX_BATCH: usize = 64;
/// The number of attempts that lock the boss first after a refusal.
const BOSS_FIRST_ATTEMPTS: u32 = 16;

#[derive(Debug, Default)]
pub(super) struct Registrar {
    queue: VecDeque<Job>,
    state: State,
    tries: u32,
    /// The number of remaining attempts that lock the boss first.
    boss_first: u32,
}

#[derive(Debug)]
enum Job {
    Change(RequestId, Change),
    /// Resend our names to a member that has dropped them.
    ResendNames(NodeName),
}

#[derive(Debug)]
enum Change {
    Register(Entry),
    Reregister(Entry),
    Unregister(Term),
}

#[derive(Debug, Default)]
enum State {
    #[default]
    Idle,
    Waiting(Duration),
    /// All members are being locked at once.
    LockingAll(Vec<NodeName>),
    /// The boss, which is the last of these members, is being locked.
    LockingBoss(Vec<NodeName>),
    /// The members other than the boss are being locked.
    LockingRest(Vec<NodeName>),
    /// All members are locked and are applying the changes.
    Updating(Vec<NodeName>, Vec<(RequestId, Completion)>),
    /// The lock is being released on all members except the boss.
    Releasing(NodeName, Next),
}

#[derive(Debug, Clone, Copy)]
enum Next {
    Job,
    Retry,
}

impl Registrar {
    pub(super) fn deadline(&self) -> Option<Duration> {
        match self.state {
            State::Waiting(until) => Some(until),
            _ => None,
        }
    }
}

impl Global {
    /// Registers a cluster-wide name for a process, with OTP's default conflict resolution method.
    ///
    /// Completes with `Done`, `Taken`, `Named` or `Busy`.
    pub fn register(&mut self, request: RequestId, name: Term, pid: Pid, now: Duration) {
        self.register_with(request, name, pid, &Method::RandomExit, now);
    }

    /// Registers a name like [`Global::register`], with the given conflict resolution method.
    pub fn register_with(&mut self, request: RequestId, name: Term, pid: Pid, method: &Method, now: Duration) {
        self.now = now;
        self.enqueue(request, Change::Register(Entry { name, pid, method: method.to_term() }));
    }

    /// Registers a name for a process, replacing any current owner. Completes with `Done` or `Busy`.
    pub fn re_register(&mut self, request: RequestId, name: Term, pid: Pid, method: &Method, now: Duration) {
        self.now = now;
        self.enqueue(request, Change::Reregister(Entry { name, pid, method: method.to_term() }));
    }

    /// Unregisters a name, whichever process has it. Completes with `Done` or `Busy`.
    pub fn unregister(&mut self, request: RequestId, name: Term, now: Duration) {
        self.now = now;
        if self.names.get(&name).is_none() && self.registrar.queue.is_empty() {
            return self.complete(request, Completion::Done);
        }
        self.enqueue(request, Change::Unregister(name));
    }

    fn enqueue(&mut self, request: RequestId, change: Change) {
        if self.registrar.queue.len() >= MAX_WAITING {
            return self.complete(request, Completion::Busy);
        }
        self.add_job(Job::Change(request, change));
        self.run_pending();
    }

    fn add_job(&mut self, job: Job) {
        self.registrar.queue.push_back(job);
        if matches!(self.registrar.state, State::Idle) {
            self.lock_for_names();
        }
    }

    /// Queues a job that resends our names to a member once we hold the lock.
    pub(super) fn queue_name_resend(&mut self, node: NodeName) {
        let is_same = |job: &Job| matches!(job, Job::ResendNames(other) if *other == node);
        if !self.registrar.queue.iter().any(is_same) {
            self.add_job(Job::ResendNames(node));
        }
    }

    fn registrar_lock(&self) -> LockId {
        global_lock(self.config.name_server.clone().into())
    }

    fn call_as_registrar(&mut self, nodes: &[NodeName], command: &Command, owner: Owner) {
        let from = self.config.name_server.clone();
        self.call_all(owner, &from, nodes, command);
    }

    fn lock_for_names(&mut self) {
        if self.registrar.queue.is_empty() {
            self.registrar.state = State::Idle;
            return;
        }
        // Sort the nodes so that the boss is last.
        let mut nodes: Vec<NodeName> = self.known.keys().cloned().chain([self.config.node.clone()]).collect();
        nodes.sort();
        let lock = self.registrar_lock();
        if self.registrar.boss_first == 0 && self.locks.can_set(&lock) {
            self.registrar.state = State::LockingAll(nodes.clone());
            return self.call_as_registrar(&nodes, &Command::Set(lock), Owner::Registrar);
        }
        self.registrar.boss_first = self.registrar.boss_first.saturating_sub(1);
        let boss = self.boss();
        self.registrar.state = State::LockingBoss(nodes);
        self.call_as_registrar(&[boss], &Command::Set(lock), Owner::Registrar);
    }

    pub(super) fn registrar_step(&mut self, granted: bool) {
        match std::mem::take(&mut self.registrar.state) {
            State::LockingAll(_) if !granted => {
                self.registrar.boss_first = BOSS_FIRST_ATTEMPTS;
                self.retry_names();
            }
            State::LockingBoss(nodes) if granted => {
                let Some((boss, rest)) = nodes.split_last() else { return };
                if *boss != self.config.node && !self.locks.can_set(&self.registrar_lock()) {
                    return self.release_names(std::slice::from_ref(boss), Next::Retry);
                }
                let rest = rest.to_vec();
                self.registrar.state = State::LockingRest(nodes);
                self.call_as_registrar(&rest, &Command::Set(self.registrar_lock()), Owner::Registrar);
            }
            State::LockingBoss(_) => self.retry_names(),
            State::LockingRest(nodes) if !granted => self.release_names(&nodes[nodes.len() - 1..], Next::Retry),
            // The membership changed while we were locking. Names that we dropped when their node left may still exist
            // on other members, which are about to disconnect from that node or from us.
            State::LockingAll(nodes) | State::LockingRest(nodes) if !self.are_all_members(&nodes) => {
                self.release_names(&nodes, Next::Retry);
            }
            State::LockingAll(nodes) | State::LockingRest(nodes) => self.change_names(nodes),
            State::Updating(nodes, completions) => {
                for (request, completion) in completions {
                    self.complete(request, completion);
                }
                self.release_names(&nodes, Next::Job);
            }
            State::Releasing(boss, next) => {
                self.call_as_registrar(&[boss], &Command::Release(self.registrar_lock()), Owner::Detached);
                match next {
                    Next::Job => self.lock_for_names(),
                    Next::Retry => self.retry_names(),
                }
            }
            other => self.registrar.state = other,
        }
    }

    fn change_names(&mut self, nodes: Vec<NodeName>) {
        self.registrar.tries = 0;
        self.locker.futile_releases = 0;
        let from = self.config.name_server.clone();
        let mut commands = Vec::new();
        let mut completions = Vec::new();
        let jobs = self.registrar.queue.len().min(MAX_BATCH);
        for job in self.registrar.queue.drain(..jobs).collect::<Vec<_>>() {
            let (request, change) = match job {
                Job::Change(request, change) => (request, change),
                Job::ResendNames(node) => {
                    self.resend_names(&node, &self.registrar_lock());
                    continue;
                }
            };
            let (command, completion) = match change {
                Change::Register(entry) => match self.conflict(&entry) {
                    Some(conflict) => (None, conflict),
                    None => (Some(Command::Register(entry)), Completion::Done),
                },
                Change::Reregister(entry) => (Some(Command::Register(entry)), Completion::Done),
                Change::Unregister(name) => (Some(Command::Unregister(name)), Completion::Done),
            };
            completions.push((request, completion));
            let Some(command) = command else { continue };
            // Apply the change locally right away, so that the next job sees it.
            self.call_each(Owner::Detached, &from, vec![(self.config.node.clone(), command.clone())]);
            let others = nodes.iter().filter(|node| **node != self.config.node);
            commands.extend(others.map(|node| (node.clone(), command.clone())));
        }
        self.registrar.state = State::Updating(nodes, completions);
        self.call_each(Owner::Registrar, &from, commands);
    }

    /// Returns true if the sorted `nodes` are exactly the members of our partition, including this node.
    fn are_all_members(&self, nodes: &[NodeName]) -> bool {
        nodes.len() == self.known.len() + 1 && self.known.keys().all(|node| nodes.binary_search(node).is_ok())
    }

    fn conflict(&self, entry: &Entry) -> Option<Completion> {
        if let Some(pid) = self.whereis(&entry.name) {
            return Some(Completion::Taken(pid.clone()));
        }
        self.names.held_by(&entry.pid).next().map(|name| Completion::Named(name.clone()))
    }

    fn release_names(&mut self, nodes: &[NodeName], next: Next) {
        let Some((boss, others)) = nodes.split_last() else { return };
        let release = Command::Release(self.registrar_lock());
        if self.registrar.boss_first == 0 && self.registrar.queue.is_empty() {
            // As far as we know, nothing is waiting for the lock on any node.
            self.call_as_registrar(nodes, &release, Owner::Detached);
            self.registrar.state = State::Idle;
            return;
        }
        // Release the boss last, so that the next locker finds the other nodes unlocked.
        self.registrar.state = State::Releasing(boss.clone(), next);
        self.call_as_registrar(others, &release, Owner::Registrar);
    }

    fn retry_names(&mut self) {
        let wait = self.random.backoff(self.registrar.tries);
        self.registrar.tries = self.registrar.tries.saturating_add(1);
        self.registrar.state = State::Waiting(self.now + wait);
    }

    /// Brings the next attempt forward, because the lock was just released on this node.
    pub(super) fn wake_registrar(&mut self, soon: Duration) {
        if let State::Waiting(until) = &mut self.registrar.state {
            *until = soon.min(*until);
        }
    }

    pub(super) fn tick_registrar(&mut self) {
        if self.registrar.deadline().is_some_and(|until| until <= self.now) {
            self.lock_for_names();
        }
    }
}
