//! The `global_name_server` process: calls, node events and `prevent_overlapping_partitions`. It must never block.

mod session;

use std::collections::{BTreeMap, BTreeSet};
use std::task::Poll;

use beamline_node::{Events, Message, NodeEvent, NodeName, Process};
use beamline_term::{Atom, Pid, Term, term};
use tokio::sync::mpsc::UnboundedSender;
use tokio::task::coop::unconstrained;

use super::locker::Command;
use super::names::Entry;
use super::tables::LockId;
use super::{Peer, VERSION, atom_list, backoff, poll_once, tagged};
use session::Session;

pub(super) struct NameServer {
    peer: Peer,
    me: Process,
    locker: Pid,
    commands: UnboundedSender<Command>,
    sessions: BTreeMap<Atom, Session>,
    /// The tag and locker from each `init_connect` that arrived without a session.
    early: BTreeMap<Atom, (Term, Pid)>,
    /// The nodes that are being disconnected on purpose, so their loss is not reported.
    removing: BTreeSet<Atom>,
    /// The incarnation and serial number of the last `lost_connection`, by reporter and lost node.
    losses: BTreeMap<(Atom, Atom), (Term, i64)>,
    incarnation: u64,
    serial: i64,
}

impl NameServer {
    pub(super) fn new(peer: &Peer, me: Process, locker: Pid, commands: UnboundedSender<Command>) -> NameServer {
        me.set_mailbox_limit(usize::MAX / 2);
        let (sessions, early, removing, losses, serial) = Default::default();
        let (peer, incarnation) = (peer.clone(), rand::random::<u64>() >> 5);
        NameServer { peer, me, locker, commands, sessions, early, removing, losses, incarnation, serial }
    }

    pub(super) async fn run(mut self, mut events: Events) {
        loop {
            tokio::select! {
                biased;
                event = unconstrained(events.next()) => match event {
                    Some(NodeEvent::Up { node, hidden: false }) => self.open(node.as_atom()),
                    Some(NodeEvent::Down { node, hidden: false, .. }) => self.node_down(node.as_atom()),
                    Some(NodeEvent::Missed(count)) => panic!("the OTP model missed {count} node events"),
                    Some(_) => {}
                    None => return,
                },
                message = self.me.receive() => {
                    let Some(message) = message else { return };
                    self.handle(&message);
                }
            }
        }
    }

    /// Returns `None` if the message is malformed or out of date.
    fn handle(&mut self, message: &Message) -> Option<()> {
        let message = message.term().ok()?;
        match tagged(&message)? {
            ("$gen_call", [from, request]) => {
                let reply = self.call(from.as_tuple()?.first()?.as_pid()?, request)?;
                self.peer.outbox.reply(from, reply);
            }
            ("$gen_cast", [body]) => self.session_cast(body)?,
            ("DOWN", [Term::Reference(fired), ..]) => self.peer.tables().purge(&self.me, |_, monitor| monitor == fired),
            ("whereis", [_, _]) if self.peer.tables().global_lock().is_some() => {
                self.me.send_after(backoff(5), self.me.pid(), &message);
            }
            ("whereis", [name, from]) => {
                self.peer.outbox.reply(from, self.peer.whereis(name).map_or(term!(:undefined), Term::from));
            }
            ("lost_connection", [Term::Atom(reporter), incarnation, Term::Integer(serial), Term::Atom(lost)]) => {
                let key = (reporter.clone(), lost.clone());
                if self.losses.get(&key).is_some_and(|last| last.0 == *incarnation && last.1 >= *serial) {
                    return None;
                }
                self.losses.insert(key, (incarnation.clone(), *serial));
                self.broadcast(&message, reporter);
                let node = if *lost == self.peer.name() { reporter } else { lost };
                if self.members().contains(node) {
                    self.peer.notify(node, term!({:remove_connection, (self.peer.name())}));
                    self.removing.insert(node.clone());
                    self.forget(node);
                }
            }
            ("remove_connection", [Term::Atom(node)]) if self.members().contains(node) => {
                self.removing.insert(node.clone());
                self.forget(node);
                self.peer.node.disconnect(&NodeName::from_atom(node).ok()?);
            }
            ("cancel_connect", [Term::Atom(node), tag]) if self.is_current(node, tag) => self.cancelled(node),
            ("init_connect_ack", [Term::Atom(node), ours, theirs]) => self.check_tags(node, ours, theirs),
            _ => return None,
        }
        Some(())
    }

    fn call(&self, caller: &Pid, request: &Term) -> Option<Term> {
        Some(match tagged(request)? {
            ("set_lock", [id]) => self.peer.tables().lock(&self.me, LockId::parse(id)?, caller).into(),
            ("del_lock", [id]) => {
                self.peer.tables().unlock(&self.me, &LockId::parse(id)?, caller);
                term!(true)
            }
            ("register", fields) => {
                self.peer.tables().insert(&self.me, Entry::parse(fields)?, |lock| lock.holders.contains_key(caller));
                term!(:yes)
            }
            ("unregister", [name]) => {
                self.peer.tables().remove(&self.me, name);
                term!(:ok)
            }
            ("get_known", []) => atom_list(&self.peer.known()),
            ("get_protocol_version", []) => VERSION.into(),
            ("get_names_ext", []) => Term::list([]),
            ("info", []) => term!({:state, {:conf, true, true}}),
            _ => return None,
        })
    }

    fn node_down(&mut self, node: &Atom) {
        while let Poll::Ready(Some(message)) = poll_once(self.me.receive()) {
            self.handle(&message);
        }
        self.forget(node);
        if !self.removing.remove(node) {
            self.serial += 1;
            let loss = term!({:lost_connection, (self.peer.name()), (self.incarnation), (self.serial), (node.clone())});
            self.broadcast(&loss, node);
        }
    }

    fn forget(&mut self, node: &Atom) {
        self.abort(node);
        self.peer.tables().known.remove(node);
        self.command(Command::Left(node.clone()));
    }

    /// Returns the nodes that are known or about to merge.
    fn members(&self) -> BTreeSet<Atom> {
        let pending = self.sessions.iter().filter(|(_, session)| session.their_tag.is_some());
        pending.map(|(node, _)| node.clone()).chain(self.peer.known()).collect()
    }

    fn broadcast(&self, message: &Term, except: &Atom) {
        self.members().iter().filter(|node| *node != except).for_each(|node| self.peer.notify(node, message.clone()));
    }

    fn command(&self, command: Command) {
        let _ = self.commands.send(command);
    }
}
