//! The process that locks this partition for a merge, together with the locker of the other partition.
//!
//! It handles one merge at a time and never times out while it holds the lock.

use std::collections::VecDeque;
use std::time::Duration;

use beamline_term::{Atom, Pid, Term, term};
use tokio::sync::mpsc::UnboundedReceiver;
use tokio::time::timeout;

use super::client::{Client, split_boss};
use super::tables::LockId;
use super::{atom_list, tagged};

/// A node that is ready to merge.
#[derive(Clone)]
pub(super) struct Candidate {
    pub(super) locker: Pid,
    pub(super) our_tag: i64,
    pub(super) their_tag: Term,
}

pub(super) enum Command {
    Add(Candidate),
    /// The other locker reports whether it has locked its partition.
    LockSet {
        from: Pid,
        is_set: bool,
        tag: Option<i64>,
    },
    /// A session has ended. The casts announce a completed merge, and must be sent before the lock is released.
    End {
        node: Atom,
        tag: Option<i64>,
        casts: Vec<(Atom, Term)>,
    },
    Joined(Vec<Atom>),
    Left(Atom),
}

pub(super) struct Locker {
    client: Client,
    inbox: UnboundedReceiver<Command>,
    deferred: VecDeque<Command>,
    candidates: Vec<Candidate>,
    /// A copy of the name server's list, which falls behind during a merge.
    known: Vec<Atom>,
    has_just_merged: bool,
}

impl Locker {
    pub(super) fn new(client: Client, inbox: UnboundedReceiver<Command>) -> Locker {
        Locker { client, inbox, deferred: VecDeque::new(), candidates: vec![], known: vec![], has_just_merged: false }
    }

    pub(super) async fn run(mut self) {
        loop {
            // Every command restarts the delay.
            let is_idle = self.deferred.is_empty() && self.inbox.is_empty();
            let delay = match self.known.len() as u64 {
                _ if is_idle && std::mem::take(&mut self.has_just_merged) => 0,
                0 => 200,
                count => 1000 + 100 * count.min(20),
            };
            let command = if self.candidates.is_empty() {
                Ok(self.receive(|_| true).await)
            } else {
                timeout(Duration::from_millis(delay), self.receive(|_| true)).await
            };
            match command {
                Ok(Some(Command::LockSet { from, is_set: true, tag })) => self.answer(from, tag).await,
                Ok(Some(command)) => self.record(command),
                Ok(None) => return,
                Err(_) => self.offer().await,
            }
        }
    }

    async fn receive(&mut self, wanted: impl Fn(&Command) -> bool) -> Option<Command> {
        loop {
            if let Some(index) = self.deferred.iter().position(&wanted) {
                return self.deferred.remove(index);
            }
            tokio::select! {
                biased;
                command = self.inbox.recv() => self.deferred.push_back(command?),
                message = self.client.me.receive() => {
                    if let Ok(message) = message?.term()
                        && let Some(("lock_set", [Term::Pid(from), is_set, _])) = tagged(&message)
                    {
                        let (from, is_set) = (from.clone(), is_set.is_atom("true"));
                        self.deferred.push_back(Command::LockSet { from, is_set, tag: None });
                    }
                }
            }
        }
    }

    fn record(&mut self, command: Command) {
        match command {
            Command::Add(candidate) => self.candidates.push(candidate),
            Command::End { node, tag, .. } => self.candidates.retain(|other| !other.is_session(&node, tag)),
            Command::Joined(nodes) => self.known.extend(nodes),
            Command::Left(node) => self.known.retain(|other| *other != node),
            Command::LockSet { .. } => {}
        }
    }

    /// Offers a merge to a random candidate.
    async fn offer(&mut self) {
        if self.client.peer.tables().global_lock().is_some() {
            return;
        }
        self.candidates.retain(|other| !self.known.contains(other.locker.node()));
        let Some(index) = (rand::random::<u32>() as usize).checked_rem(self.candidates.len()) else { return };
        let other = self.candidates[index].clone();
        let id = self.lock_id(&other);
        let Some(nodes) = self.lock_partition(&id, Some(other.locker.node())).await else { return };
        self.report(&other, true);
        let answer = self.receive(|command| match command {
            Command::LockSet { from, tag, .. } => other.is_sender(from, *tag),
            _ => other.is_ended_by(command),
        });
        match answer.await {
            Some(Command::LockSet { is_set: true, .. }) => self.hold(&other, &id).await,
            Some(command) => self.record(command),
            None => {}
        }
        self.client.unlock_boss_last(&id, &nodes).await;
    }

    async fn answer(&mut self, from: Pid, tag: Option<i64>) {
        let Some(other) = self.candidates.iter().rfind(|other| other.is_sender(&from, tag)).cloned() else {
            // Without a session there is no tag, so the refusal goes directly to the other locker.
            let refusal = term!({:lock_set, (self.client.me.pid().clone()), false, (atom_list(&self.known))});
            return self.client.peer.outbox.send(from.node(), &from, refusal);
        };
        let id = self.lock_id(&other);
        let nodes = self.lock_partition(&id, None).await;
        self.report(&other, nodes.is_some());
        self.has_just_merged = false;
        if let Some(nodes) = nodes {
            self.hold(&other, &id).await;
            self.client.unlock_boss_last(&id, &nodes).await;
        }
    }

    /// Lets the name server exchange names, and waits until the session ends.
    async fn hold(&mut self, other: &Candidate, id: &LockId) {
        let peer = self.client.peer.clone();
        peer.cast(&peer.name(), term!({:lock_is_set, (other.locker.node().clone()), (other.our_tag), (id.to_term())}));
        if let Some(Command::End { casts, .. }) = self.receive(|command| other.is_ended_by(command)).await {
            casts.into_iter().for_each(|(node, body)| peer.cast(&node, body));
        }
        self.candidates.retain(|candidate| candidate.our_tag != other.our_tag);
        self.has_just_merged = true;
    }

    /// Locks the boss, then this node and `partner`, then the rest. Returns the nodes to release afterwards.
    async fn lock_partition(&mut self, id: &LockId, partner: Option<&Atom>) -> Option<Vec<Atom>> {
        let mut pair = vec![self.client.peer.name()];
        let (boss, _) = split_boss(&[&pair[..], &self.known].concat());
        let is_busy = boss != pair && !self.client.peer.tables().is_available(id);
        if is_busy || !self.client.try_lock(id, &boss).await {
            return None;
        }
        self.refresh_known();
        pair.extend(partner.cloned());
        let mut held = boss.clone();
        for stage in [&pair, &self.known] {
            let nodes: Vec<_> = stage.iter().filter(|node| !boss.contains(node)).cloned().collect();
            if !self.client.try_lock(id, &nodes).await {
                self.client.unlock(id, &held).await;
                return None;
            }
            held.extend(nodes);
        }
        // Like OTP, this omits a boss that has left since it was locked.
        Some([pair, self.known.clone()].concat())
    }

    fn refresh_known(&mut self) {
        self.deferred.extend(std::iter::from_fn(|| self.inbox.try_recv().ok()));
        for command in std::mem::take(&mut self.deferred) {
            match command {
                Command::Joined(_) | Command::Left(_) => self.record(command),
                _ => self.deferred.push_back(command),
            }
        }
    }

    fn lock_id(&self, other: &Candidate) -> LockId {
        let mut lockers = [self.client.me.pid(), &other.locker].map(|pid| Term::from(pid.clone()));
        lockers.sort();
        LockId::global(Term::list(lockers))
    }

    fn report(&self, other: &Candidate, is_set: bool) {
        let (me, known) = (self.client.me.pid().clone(), atom_list(&self.known));
        self.client.peer.cast(other.locker.node(), term!({:lock_set, me, is_set, known, (other.their_tag.clone())}));
    }
}

impl Candidate {
    fn is_session(&self, node: &Atom, tag: Option<i64>) -> bool {
        self.locker.node() == node && tag == Some(self.our_tag)
    }

    fn is_sender(&self, from: &Pid, tag: Option<i64>) -> bool {
        self.is_session(from.node(), tag.or(Some(self.our_tag)))
    }

    fn is_ended_by(&self, command: &Command) -> bool {
        matches!(command, Command::End { node, tag, .. } if self.is_session(node, *tag))
    }
}
