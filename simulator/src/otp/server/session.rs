//! The merge with a newly connected node, from `init_connect` to `new_nodes`.

use beamline_term::{Atom, Pid, Term, term};

use super::NameServer;
use crate::otp::locker::{Candidate, Command};
use crate::otp::names::{self, Entry};
use crate::otp::tables::LockId;
use crate::otp::{VERSION, elements, tagged};

/// One attempt to merge. Each side picks a tag, so that it can ignore messages from earlier attempts.
#[derive(Default)]
pub(super) struct Session {
    our_tag: i64,
    pub(super) their_tag: Option<Term>,
    lock: Option<Term>,
    their_names: Option<Vec<Term>>,
    resolver: Option<Pid>,
    our_operations: Option<Vec<Term>>,
    /// The operations that the other node has decided on, and the nodes that it knows.
    their_result: Option<(Vec<Term>, Vec<Atom>)>,
}

impl NameServer {
    pub(super) fn open(&mut self, node: &Atom) {
        if self.sessions.contains_key(node) || self.peer.tables().known.contains(node) {
            return;
        }
        self.serial += 1;
        self.sessions.insert(node.clone(), Session { our_tag: self.serial, ..Session::default() });
        let known = Term::map(self.peer.known().into_iter().map(|node| (node.into(), VERSION.into())));
        let locker = term!({:locker, :no_longer_a_pid, known, (self.locker.clone())});
        self.peer.cast(node, term!({:init_connect, {(VERSION), (self.serial)}, (self.peer.name()), locker}));
        if let Some((tag, locker)) = self.early.remove(node) {
            self.accept(node, tag, locker);
        }
    }

    fn accept(&mut self, node: &Atom, their_tag: Term, locker: Pid) {
        match self.sessions.get_mut(node) {
            None => drop(self.early.insert(node.clone(), (their_tag, locker))),
            Some(Session { their_tag: Some(_), .. }) => self.restart(node, &their_tag),
            Some(session) => {
                let our_tag = session.our_tag;
                session.their_tag = Some(their_tag.clone());
                self.peer.notify(node, term!({:init_connect_ack, (self.peer.name()), (their_tag.clone()), our_tag}));
                self.command(Command::Add(Candidate { locker, our_tag, their_tag }));
            }
        }
    }

    pub(super) fn is_current(&self, node: &Atom, tag: &Term) -> bool {
        self.sessions.get(node).is_some_and(|session| tag.as_i64() == Some(session.our_tag))
    }

    pub(super) fn check_tags(&mut self, node: &Atom, ours: &Term, theirs: &Term) {
        if !self.is_current(node, ours) || self.sessions[node].their_tag.as_ref() != Some(theirs) {
            self.restart(node, theirs);
        }
    }

    fn restart(&mut self, node: &Atom, their_tag: &Term) {
        self.peer.notify(node, term!({:cancel_connect, (self.peer.name()), (their_tag.clone())}));
        self.cancelled(node);
    }

    /// Drops the node's names and locks, even if it is already known and no merge will restore them.
    pub(super) fn cancelled(&mut self, node: &Atom) {
        let had_session = self.sessions.contains_key(node);
        self.abort(node);
        self.peer.tables().purge(&self.me, |pid, _| pid.node() == node);
        if had_session {
            self.open(node);
        }
    }

    /// Ends a session and notifies the other node.
    pub(super) fn abort(&mut self, node: &Atom) {
        if let Some(tag) = self.sessions.get(node).and_then(|session| session.their_tag.clone()) {
            self.peer.notify(node, term!({:cancel_connect, (self.peer.name()), tag}));
        }
        self.close(node, Vec::new());
    }

    fn close(&mut self, node: &Atom, casts: Vec<(Atom, Term)>) {
        self.early.remove(node);
        let session = self.sessions.remove(node);
        if let Some(Session { resolver: Some(resolver), .. }) = &session {
            self.me.send_exit(resolver, term!(:kill));
        }
        self.command(Command::End { node: node.clone(), tag: session.map(|session| session.our_tag), casts });
    }

    /// Returns the session with this tag. If the tag is out of date, the locker is asked to drop it.
    fn session(&mut self, node: &Atom, tag: &Term) -> Option<&mut Session> {
        if !self.is_current(node, tag) {
            self.command(Command::End { node: node.clone(), tag: tag.as_i64(), casts: Vec::new() });
            return None;
        }
        self.sessions.get_mut(node)
    }

    pub(super) fn session_cast(&mut self, body: &Term) -> Option<()> {
        let here = self.peer.name();
        match tagged(body)? {
            ("init_connect", [version, Term::Atom(node), locker]) => {
                self.accept(node, version.as_tuple()?.get(1)?.clone(), locker.as_tuple()?.get(3)?.as_pid()?.clone());
            }
            ("lock_set", [Term::Pid(from), is_set, _, tag @ ..])
                if tag.iter().all(|tag| self.is_current(from.node(), tag)) =>
            {
                let tag = tag.first().and_then(Term::as_i64);
                self.command(Command::LockSet { from: from.clone(), is_set: is_set.is_atom("true"), tag });
            }
            ("lock_is_set", [Term::Atom(node), tag, lock]) => {
                let session = self.session(node, tag)?;
                session.lock = Some(lock.clone());
                let tag = session.their_tag.clone()?;
                let names = Term::list(self.peer.tables().entries().map(Entry::to_term));
                self.peer.cast(node, term!({:exchange, here, names, [], tag}));
                self.resolve_if_ready(node);
            }
            ("exchange", [Term::Atom(node), names, _, tag]) => {
                self.session(node, tag)?.their_names = Some(elements(names));
                self.resolve_if_ready(node);
            }
            ("exchange_ops", [Term::Atom(node), tag, ours, theirs]) => {
                let session = self.session(node, tag)?;
                session.our_operations = Some(elements(ours));
                let (tag, known) = (session.their_tag.clone()?, with_versions(&self.peer.known()));
                self.peer.cast(node, term!({:resolved, here, (theirs.clone()), known, :unused, [], tag}));
                self.commit_if_ready(node);
            }
            ("resolved", [Term::Atom(node), operations, known, _, _, tag]) => {
                self.session(node, tag)?.their_result = Some((elements(operations), without_versions(known)));
                self.commit_if_ready(node);
            }
            ("new_nodes", [_, operations, _, nodes, extra]) => {
                let lock = elements(extra).iter().find_map(|item| match tagged(item)? {
                    ("lock", [id]) => LockId::parse(id),
                    _ => None,
                });
                let added = self.add_known(without_versions(nodes));
                self.apply(&elements(operations), lock);
                self.greet(&added);
            }
            ("in_sync", [Term::Atom(node), _]) => self.close(node, Vec::new()),
            _ => return None,
        }
        Some(())
    }

    fn resolve_if_ready(&mut self, node: &Atom) -> Option<()> {
        let session = self.sessions.get_mut(node).filter(|session| session.lock.is_some())?;
        let (table, tag, peer, node) = (session.their_names.take()?, session.our_tag, self.peer.clone(), node.clone());
        session.resolver = Some(self.me.spawn(|me| async move {
            let (ours, theirs) = names::compare(&peer, &node, table).await;
            peer.cast(me.node_name().as_atom(), term!({:exchange_ops, node, tag, ours, theirs}));
        }));
        Some(())
    }

    fn commit_if_ready(&mut self, node: &Atom) -> Option<()> {
        let session = self.sessions.get(node)?;
        let ((theirs, others), lock) = (session.their_result.clone()?, session.lock.clone()?);
        let operations = [session.our_operations.clone()?, theirs].concat();
        self.apply(&operations, LockId::parse(&lock));
        others.iter().for_each(|other| self.close(other, Vec::new()));
        self.greet(&others);
        let joined = [vec![node.clone()], others].concat();
        let extra = term!([{:vsn, (VERSION)}, {:lock, lock}]);
        let cast = term!({:new_nodes, (self.peer.name()), operations, [], (with_versions(&joined)), extra});
        self.close(node, self.peer.known().into_iter().map(|member| (member, cast.clone())).collect());
        self.add_known(joined);
        Some(())
    }

    /// Applies all insertions, and then all deletions.
    fn apply(&self, operations: &[Term], id: Option<LockId>) {
        let arguments =
            |kind| operations.iter().filter_map(move |item| tagged(item).filter(|item| item.0 == kind)?.1.first());
        let mut tables = self.peer.tables();
        for entry in arguments("insert").filter_map(|entry| Entry::parse(entry.as_tuple()?)) {
            tables.insert(&self.me, entry, |lock| id.as_ref().is_some_and(|id| id.requester == lock.requester));
        }
        arguments("delete").for_each(|name| tables.remove(&self.me, name));
    }

    /// Returns the nodes that were not known before.
    fn add_known(&self, mut nodes: Vec<Atom>) -> Vec<Atom> {
        nodes.retain(|node| *node != self.peer.name() && self.peer.tables().known.insert(node.clone()));
        self.command(Command::Joined(nodes.clone()));
        nodes
    }

    /// Connects to new members. As in OTP, a member stays known if that fails.
    fn greet(&self, nodes: &[Atom]) {
        nodes.iter().for_each(|node| self.peer.cast(node, term!({:in_sync, (self.peer.name()), true})));
    }
}

fn with_versions(nodes: &[Atom]) -> Term {
    Term::list(nodes.iter().map(|node| (node.clone(), VERSION).into()))
}

fn without_versions(nodes: &Term) -> Vec<Atom> {
    elements(nodes)
        .iter()
        .filter_map(|node| node.as_atom().or_else(|| node.as_tuple()?.first()?.as_atom()).cloned())
        .collect()
}
