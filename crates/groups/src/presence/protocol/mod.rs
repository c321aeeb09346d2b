//! One replica of a `Phoenix.Tracker` shard, as a state machine. Messages and ticks go in, and messages and changes come
//! out. It has no I/O and no clock.
//!
//! A replica speaks only for itself, and believes another only about that one's own entries. Elixir's replicas also relay
//! each other's entries, which is an optimisation.

mod own;
mod remote;
#[cfg(test)]
mod tests;
pub(crate) mod wire;

use std::collections::{BTreeMap, BTreeSet};

use beamline_term::{Atom, Map, Pid, Term};

use self::own::Own;
use self::remote::Remote;
use self::wire::{Message, Replica, State, Tag, UNNAMED};
use super::entry::Entry;

/// The size of this replica's entries. They must fit into one message.
const MAX_OWN_BYTES: usize = 128 << 20;
/// The size of all other replicas' entries. Further ones are ignored.
const MAX_REMOTE_BYTES: usize = 1 << 30;
/// The number of other replicas. Further ones are ignored.
const MAX_REPLICAS: usize = 10_000;

/// The timeouts, in ticks. Ticks do not pass while the node is paused, so a pause does not make its peers look silent.
#[derive(Clone, Copy)]
pub(crate) struct Timeouts {
    /// The silence after which a replica's entries are hidden. Heartbeats are twice as frequent.
    pub(crate) down: u64,
    /// The silence after which they are deleted.
    pub(crate) forget: u64,
}

#[derive(Debug)]
pub(crate) enum Output {
    Joined(Entry),
    Left(Entry),
    Broadcast(Message),
    Send(Atom, Message),
    /// This many entries or replicas were ignored, because a limit was reached.
    Ignored(usize),
}

/// The error for an entry that would exceed [`MAX_OWN_BYTES`].
#[derive(Debug)]
pub(crate) struct Full;

/// The place of a replica among the others. A new run replaces the previous one in its place.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
enum Place {
    Node(Atom),
    /// Several VMs can have unnamed replicas, so each run has a place of its own.
    Unnamed {
        version: i64,
    },
}

impl Place {
    fn of(replica: &Replica) -> Place {
        if replica.node == UNNAMED {
            Place::Unnamed { version: replica.version }
        } else {
            Place::Node(replica.node.clone())
        }
    }
}

pub(crate) struct Tracker {
    me: Replica,
    timeouts: Timeouts,
    own: Own,
    remotes: BTreeMap<Place, Remote>,
    remote_bytes: usize,
    max_remote_bytes: usize,
    /// The number of entries that were ever created.
    serial: u64,
    ticks_until_heartbeat: u64,
    /// The replicas that got the whole state since the last tick. Each gets it once, however often it asks.
    answered: BTreeSet<Replica>,
    is_closed: bool,
    outputs: Vec<Output>,
}

impl Tracker {
    pub(crate) fn new(me: Replica, timeouts: Timeouts) -> Tracker {
        Tracker {
            me,
            timeouts,
            own: Own::default(),
            remotes: BTreeMap::new(),
            remote_bytes: 0,
            max_remote_bytes: MAX_REMOTE_BYTES,
            serial: 0,
            ticks_until_heartbeat: 0,
            answered: BTreeSet::new(),
            is_closed: false,
            outputs: Vec::new(),
        }
    }

    pub(crate) fn replica(&self) -> &Replica {
        &self.me
    }

    pub(crate) fn is_closed(&self) -> bool {
        self.is_closed
    }

    pub(crate) fn take_outputs(&mut self) -> Vec<Output> {
        std::mem::take(&mut self.outputs)
    }

    /// Adds an entry in place of `previous`. No other entry may have the same pid, topic and key.
    pub(crate) fn join(
        &mut self,
        (pid, topic, key): (&Pid, &str, &Term),
        meta: &Map,
        previous: Option<Tag>,
    ) -> Result<Tag, Full> {
        let replaced = previous.and_then(|tag| Some((tag, self.own.get(tag)?.size())));
        let tag = self.own.counter() + if replaced.is_some() { 2 } else { 1 };
        let mut pairs: Vec<(Term, Term)> = Vec::new();
        for (key, value) in meta.iter() {
            let name = key.as_str().or(key.as_atom().map(Atom::as_str));
            if !matches!(name, Some("phx_ref" | "phx_ref_prev")) {
                pairs.push((key.clone(), value.clone()));
            }
        }
        pairs.push((Term::atom("phx_ref"), self.reference(tag)));
        pairs.extend(replaced.map(|(tag, _)| (Term::atom("phx_ref_prev"), self.reference(tag))));
        self.serial += 1;
        let entry = Entry::new(self.serial, pid.clone(), topic, key, &Term::map(pairs));
        if self.own.bytes() - replaced.map_or(0, |(_, size)| size) + entry.size() > MAX_OWN_BYTES {
            return Err(Full);
        }
        if let Some((tag, _)) = replaced {
            self.leave(tag);
        }
        self.outputs.push(Output::Joined(entry.clone()));
        Ok(self.own.join(entry))
    }

    /// Returns the text by which browsers tell the versions of entries apart.
    fn reference(&self, tag: Tag) -> Term {
        format!("{:x}-{tag:x}", self.me.version).into()
    }

    pub(crate) fn leave(&mut self, tag: Tag) {
        self.outputs.extend(self.own.leave(tag).map(Output::Left));
    }

    /// Removes this replica's entries everywhere. It keeps following the others.
    pub(crate) fn close(&mut self) {
        if std::mem::replace(&mut self.is_closed, true) {
            return;
        }
        for tag in self.own.tags() {
            self.leave(tag);
        }
        self.outputs.push(Output::Broadcast(Message::Shutdown));
    }

    /// Exchanges states with a node that has just become reachable, without waiting for its next heartbeat.
    pub(crate) fn greet(&mut self, node: Atom) {
        if !self.is_closed {
            let heartbeat = Message::Heartbeat { counter: self.own.counter(), delta: None };
            self.outputs.push(Output::Send(node.clone(), heartbeat));
        }
        // The reply names the replica, even if it has no entries because the request names none.
        self.request(node, None);
    }

    fn request(&mut self, node: Atom, known: Option<(Replica, Option<Tag>)>) {
        self.send(node, Message::TransferRequest { reference: Term::atom("nil"), known });
    }

    /// Sends a request or a reply. Nothing shows which node has an unnamed replica, so all get its messages. That does
    /// no harm, because any replica may be asked for its state, and can merge ours.
    fn send(&mut self, node: Atom, message: Message) {
        self.outputs.push(if node == UNNAMED { Output::Broadcast(message) } else { Output::Send(node, message) });
    }

    /// Records that ticks were left out, because the node was busy or paused. They only count towards its own next heartbeat.
    pub(crate) fn miss_ticks(&mut self, count: u64) {
        self.ticks_until_heartbeat = self.ticks_until_heartbeat.saturating_sub(count);
    }

    /// Call this once per broadcast period.
    pub(crate) fn tick(&mut self) {
        self.answered.clear();
        self.ticks_until_heartbeat = self.ticks_until_heartbeat.saturating_sub(1);
        if !self.is_closed && (self.own.has_changed() || self.ticks_until_heartbeat == 0) {
            self.ticks_until_heartbeat = self.timeouts.down / 2;
            let heartbeat = Message::Heartbeat { counter: self.own.counter(), delta: self.own.take_delta() };
            self.outputs.push(Output::Broadcast(heartbeat));
        }
        let mut forgotten = Vec::new();
        let mut requests = Vec::new();
        for (place, remote) in &mut self.remotes {
            remote.tick();
            if remote.is_up && remote.silent_ticks > self.timeouts.down {
                remote.is_up = false;
                self.outputs.extend(remote.entries.values().cloned().map(Output::Left));
            }
            if remote.silent_ticks > self.timeouts.forget {
                forgotten.push(place.clone());
            }
            requests.extend(remote.next_request());
        }
        for place in forgotten {
            self.forget(&place);
        }
        for (replica, counter) in requests {
            self.request(replica.node.clone(), Some((replica, counter)));
        }
    }

    pub(crate) fn receive(&mut self, sender: Replica, message: Message) {
        if sender.node == self.me.node {
            return;
        }
        match message {
            Message::Heartbeat { counter, delta } => self.merge(sender, Some(counter), delta.unwrap_or_default()),
            Message::TransferReply { state, .. } => self.merge(sender, None, state),
            Message::TransferRequest { reference, .. } => {
                if !self.is_closed && self.answered.len() < MAX_REPLICAS && self.answered.insert(sender.clone()) {
                    let reply = Message::TransferReply { reference, state: self.own.whole_state() };
                    self.send(sender.node, reply);
                }
            }
            Message::Shutdown => {
                let place = Place::of(&sender);
                if self.remotes.get(&place).is_some_and(|remote| remote.replica == sender) {
                    self.forget(&place);
                }
            }
        }
    }

    fn merge(&mut self, sender: Replica, counter: Option<Tag>, state: State) {
        let node = sender.node.clone();
        let place = Place::of(&sender);
        if self.remotes.get(&place).is_none_or(|remote| remote.replica != sender) {
            self.forget(&place);
            if self.remotes.len() >= MAX_REPLICAS {
                return self.outputs.push(Output::Ignored(1));
            }
            // A new replica would otherwise not learn of this one until the next regular heartbeat.
            self.ticks_until_heartbeat = 0;
        }
        let remote = self.remotes.entry(place).or_insert_with(|| Remote::new(sender));
        remote.silent_ticks = 0;
        if let Some(counter) = counter {
            remote.announce(counter);
        }
        let merged = remote.merge(state);
        self.remote_bytes -= merged.left.iter().map(Entry::size).sum::<usize>();
        if std::mem::replace(&mut remote.is_up, true) {
            self.outputs.extend(merged.left.into_iter().map(Output::Left));
        } else {
            self.outputs.extend(remote.entries.values().cloned().map(Output::Joined));
        }
        let mut ignored = 0;
        for (tag, value) in merged.joined {
            self.serial += 1;
            let entry = Entry::new(self.serial, value.pid, &value.topic, &value.key, &value.meta);
            if self.remote_bytes + entry.size() > self.max_remote_bytes {
                ignored += 1;
                continue;
            }
            self.remote_bytes += entry.size();
            remote.entries.insert(tag, entry.clone());
            self.outputs.push(Output::Joined(entry));
        }
        if ignored > 0 {
            self.outputs.push(Output::Ignored(ignored));
        }
        if let Some(known) = remote.next_request() {
            self.request(node, Some(known));
        }
    }

    fn forget(&mut self, place: &Place) {
        let Some(remote) = self.remotes.remove(place) else { return };
        self.remote_bytes -= remote.entries.values().map(Entry::size).sum::<usize>();
        if remote.is_up {
            self.outputs.extend(remote.entries.into_values().map(Output::Left));
        }
    }
}
