//! Sessions, in which two newly connected nodes lock their partitions, exchange names and update the other members.
//!
//! This module follows "Connection algorithm" in OTP's `global`:
//!
//! 1. Both nodes send `init_connect`, which is acknowledged from version 8 on.
//! 2. The lockers lock both partitions (see `locker`).
//! 3. Both nodes send `exchange`, resolve conflicts (see `resolve`) and send `resolved`.
//! 4. Each node sends `new_nodes` to its partition, and every member sends `in_sync` to the new nodes.

use std::collections::{HashMap, HashSet};
use std::time::Duration;

use beamline_term::{Atom, Pid, Term};

use super::effect::{Effect, LockId};
use super::message::{self, ACK_VERSION, Entry, External, MIN_VERSION, Member, Op, Tag, VERSION};
use super::resolve::Resolver;
use super::{Authority, Global, MAX_NODES};
use crate::NodeName;

/// The maximum delay before restarting a session that got out of step.
const MAX_RESTART_DELAY: Duration = Duration::from_millis(50);

#[derive(Debug)]
pub(super) struct Session {
    /// Our tag, which the peer's messages must carry.
    pub(super) tag: Tag,
    /// Set once the peer's `init_connect` has arrived.
    pub(super) peer: Option<Peer>,
    /// Set once both partitions are locked.
    pub(super) lock: Option<LockId>,
    /// The peer's names, if they arrived before our locker finished.
    early_names: Option<Vec<Entry>>,
    pub(super) resolver: Option<Resolver>,
    /// The changes to our table, once we have compared the names.
    local_ops: Option<Vec<Op>>,
    /// The peer's result, once it has arrived.
    outcome: Option<Outcome>,
}

#[derive(Debug, Clone)]
pub(super) struct Peer {
    /// The negotiated protocol version.
    pub(super) version: u32,
    pub(super) tag: Tag,
    pub(super) locker: Pid,
}

/// The contents of a peer's `resolved` message.
#[derive(Debug)]
pub(super) struct Outcome {
    pub(super) ops: Vec<Op>,
    pub(super) known: Vec<Member>,
    pub(super) externals: Vec<External>,
}

impl Global {
    /// Starts a session with a connected node that is not in our partition yet.
    pub(super) fn begin_session(&mut self, node: &NodeName) {
        self.restarts.remove(node);
        let is_started = self.known.contains_key(node) || self.sessions.contains_key(node);
        if !self.config.connect_all || is_started || !self.up.contains(node) || self.sessions.len() >= MAX_NODES {
            return;
        }
        let tag = Term::Integer((self.random.next() >> 16) as i64);
        self.send(node, message::init_connect(&self.config.node, &tag, &self.config.locker));
        let session =
            Session { tag, peer: None, lock: None, early_names: None, resolver: None, local_ops: None, outcome: None };
        self.sessions.insert(node.clone(), session);
    }

    /// Ends a session, finished or not, and releases its lock. If `notify_peer` is true, asks the peer to start over too.
    pub(super) fn end_session(&mut self, node: &NodeName, notify_peer: bool) {
        self.restarts.remove(node);
        let Some(session) = self.sessions.remove(node) else { return };
        if let (true, Some(peer)) = (notify_peer, &session.peer)
            && peer.version >= ACK_VERSION
        {
            self.send(node, message::cancel_connect(&self.config.node, &peer.tag));
        }
        self.cancel_locking(node, &session);
    }

    /// Restarts a session after a random delay.
    ///
    /// If both sides restarted immediately, they would keep cancelling each other's new attempt forever. With the
    /// delay, one side starts first, and the other joins when it receives the `init_connect`.
    pub(super) fn restart_session(&mut self, node: &NodeName, notify_peer: bool) {
        self.end_session(node, notify_peer);
        let pause = self.random.within(MAX_RESTART_DELAY);
        self.restarts.insert(node.clone(), self.now + pause);
        self.session_cancelled(node);
    }

    pub(super) fn restart_deadline(&self) -> Option<Duration> {
        self.restarts.values().min().copied()
    }

    pub(super) fn tick_restarts(&mut self) {
        let due = self.restarts.iter().filter(|(_, at)| **at <= self.now);
        for node in due.map(|(node, _)| node.clone()).collect::<Vec<_>>() {
            self.begin_session(&node);
        }
    }

    pub(super) fn init_connect(&mut self, node: &NodeName, version: u32, tag: Tag, locker: Pid) {
        if version < MIN_VERSION {
            let text = format!(
                "global: cannot sync with {node}: it uses protocol version {version}, and the oldest supported \
                     version is {MIN_VERSION}"
            );
            return self.effects.push_back(Effect::Warn(text));
        }
        let peer = Peer { version: version.min(VERSION), tag, locker };
        // OTP does not reply in this case, which makes a `sync` on the peer wait forever.
        if !self.config.connect_all {
            return self.send(node, message::in_sync(&self.config.node, false));
        }
        if self.restarts.contains_key(node) {
            self.begin_session(node);
        }
        let Some(session) = self.sessions.get_mut(node) else {
            return self.record_mismatch(node, Some(peer));
        };
        if session.peer.is_some() {
            // The session is out of step: one side missed that the other had cancelled.
            if peer.version < ACK_VERSION {
                return self.effects.push_back(Effect::Disconnect(node.clone()));
            }
            self.send(node, message::cancel_connect(&self.config.node, &peer.tag));
            return self.restart_session(node, true);
        }
        let ack = message::init_connect_ack(&self.config.node, &peer.tag, &session.tag);
        let version = peer.version;
        session.peer = Some(peer);
        if version >= ACK_VERSION {
            self.send(node, ack);
        }
        self.wake_locker();
    }

    pub(super) fn init_connect_ack(&mut self, node: &NodeName, mine: &Tag, theirs: &Tag) {
        let Some(session) = self.sessions.get(node) else { return };
        let in_step = session.tag == *mine && session.peer.as_ref().is_some_and(|peer| peer.tag == *theirs);
        if !in_step {
            self.send(node, message::cancel_connect(&self.config.node, theirs));
            self.restart_session(node, true);
        }
    }

    pub(super) fn cancel_connect(&mut self, node: &NodeName, tag: &Tag) {
        if self.sessions.get(node).is_some_and(|session| session.tag == *tag) {
            return self.restart_session(node, false);
        }
        self.session_cancelled(node);
    }

    /// Sends our names to the peer, now that both partitions are locked.
    pub(super) fn both_locked(&mut self, node: &NodeName, lock: LockId) {
        let Some(session) = self.sessions.get_mut(node) else { return };
        let Some(peer) = &session.peer else { return };
        let names = message::exchange(&self.config.node, self.names.terms(), &peer.tag);
        session.lock = Some(lock);
        let early = session.early_names.take();
        self.send(node, names);
        if let Some(names) = early {
            self.start_comparing(node, names);
        }
    }

    pub(super) fn exchange(&mut self, node: &NodeName, names: Vec<Entry>, tag: &Tag) {
        let Some(session) = self.sessions.get_mut(node).filter(|session| session.tag == *tag) else { return };
        if session.lock.is_none() {
            session.early_names = Some(names);
        } else if session.resolver.is_none() {
            self.start_comparing(node, names);
        }
    }

    fn start_comparing(&mut self, node: &NodeName, names: Vec<Entry>) {
        if let Some(session) = self.sessions.get_mut(node) {
            session.resolver = Some(Resolver::new(names));
            self.compare_names(node);
        }
    }

    /// Sends `resolved` after the comparison, with the changes to the peer's table and our member list.
    pub(super) fn names_compared(&mut self, node: &NodeName) {
        let Some(session) = self.sessions.get_mut(node) else { return };
        let (Some(resolver), Some(peer)) = (&mut session.resolver, &session.peer) else { return };
        let peer_ops = std::mem::take(&mut resolver.peer_ops);
        session.local_ops = Some(std::mem::take(&mut resolver.local_ops));
        let version = peer.version;
        let tag = peer.tag.clone();
        let known = self.known_terms(version);
        let message = message::resolved(&self.config.node, &peer_ops, known, self.external_terms(), &tag);
        self.send(node, message);
        self.finish_session(node);
    }

    pub(super) fn resolved(&mut self, node: &NodeName, outcome: Outcome, tag: &Tag) {
        let Some(session) = self.sessions.get_mut(node).filter(|session| session.tag == *tag) else { return };
        session.outcome = Some(outcome);
        self.finish_session(node);
    }

    /// Applies both results and announces the new nodes to our partition, if both sides have compared the names.
    fn finish_session(&mut self, node: &NodeName) {
        let Some(session) = self.sessions.get_mut(node) else { return };
        let (Some(_), Some(_)) = (&session.local_ops, &session.outcome) else { return };
        let (Some(peer), Some(lock)) = (session.peer.clone(), session.lock.clone()) else { return };
        let (Some(mut ops), Some(outcome)) = (session.local_ops.take(), session.outcome.take()) else { return };
        ops.extend(outcome.ops);

        let mut nodes = vec![(node.clone(), peer.version)];
        let others = outcome.known.into_iter().filter(|(other, _)| *other != self.config.node && other != node);
        nodes.extend(others.map(|(other, version)| match version {
            0 => (other.clone(), self.version_of(&other)),
            version => (other, version),
        }));
        for (other, _) in &nodes[1..] {
            self.send_in_sync(other);
        }
        self.apply(&ops, &outcome.externals, Authority::Session(Some(&lock.requester)));
        self.stop_waiting_for(node);
        for (other, _) in &nodes[1..] {
            self.end_session(other, false);
        }
        // Include the names on the new nodes that we already knew. A member may have dropped them when it lost its
        // connection to those nodes.
        let included: HashSet<&Term> = ops.iter().map(Op::name).collect();
        let joining: HashSet<&Atom> = nodes.iter().map(|(node, _)| node.as_atom()).collect();
        let is_missing = |entry: &Entry| joining.contains(entry.pid.node()) && !included.contains(&entry.name);
        let missing: Vec<Op> = self.names.entries().filter(is_missing).map(Op::Insert).collect();
        ops.extend(missing);
        for (member, version) in self.known.clone() {
            let members = message::members_term(nodes.iter().map(|(node, version)| (node, *version)), version);
            let me = &self.config.node;
            let message = message::new_nodes(me, &ops, &outcome.externals, members, peer.version, &lock);
            self.deliver(&member, Effect::Send { node: member.clone(), message });
        }
        // Release the lock after the announcements, so that the next holder has seen them.
        self.end_session(node, false);
        self.locker.stalls = 0;
        self.cancelled.remove(node);
        for member in self.add_known(nodes) {
            self.schedule_name_check(&member);
        }
        self.synced.insert(node.clone());
        self.mismatches.remove(node);
    }

    /// Handles `new_nodes`, which a member sends after merging with another partition.
    pub(super) fn new_nodes(
        &mut self,
        sender: &NodeName,
        ops: Vec<Op>,
        externals: &[External],
        nodes: Vec<Member>,
        requester: Option<&Term>,
    ) {
        if !self.up.contains(sender) && *sender != self.config.node {
            return;
        }
        for node in self.add_known(nodes) {
            self.send_in_sync(&node);
            self.schedule_name_check(&node);
        }
        self.apply(&ops, externals, Authority::Session(requester));
    }

    /// Handles `in_sync`, which confirms that a node in the other partition has our names. If `known` is false, the
    /// node does not take part in `global`, and `sync` must not wait for it.
    pub(super) fn in_sync(&mut self, node: &NodeName, known: bool) {
        if !self.up.contains(node) {
            return;
        }
        self.synced.insert(node.clone());
        self.end_session(node, false);
        self.stop_waiting_for(node);
        if known {
            self.confirm_membership(node);
        }
    }

    fn apply(&mut self, ops: &[Op], externals: &[External], authority: Authority<'_>) {
        // The nodes that registered names on behalf of processes on other nodes.
        let externals: HashMap<_, _> = externals.iter().map(|(name, pid, node)| ((name, pid), node)).collect();
        for op in ops {
            if let Op::Insert(entry) = op {
                let external = externals.get(&(&entry.name, &entry.pid)).map(|node| NodeName::clone(node));
                self.insert_name(entry.clone(), external, authority);
            }
        }
        for op in ops {
            if let Op::Delete(name) = op {
                self.remove_name(name);
            }
        }
    }
}
