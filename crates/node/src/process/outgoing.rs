//! Signals from local processes to local or remote ones. These methods never block: a signal that needs a connection or
//! queue capacity is held until it can be sent (see [`post`](super::post)).

use std::sync::Arc;

use beamline_proto::control::{Control, Target};
use beamline_proto::ties::{Alias, Watch, Watcher};
use beamline_term::{Atom, Pid, Reference, Term};
use bytes::Bytes;

use super::cell::{Cell, State};
use super::message::reason;
use super::parked::Parcel;
use super::roll::Line;
use super::{Message, encoded};
use crate::destination::Destination;
use crate::inner::Inner;

impl Inner {
    pub(crate) fn is_own(&self, node: &Atom) -> bool {
        node == self.name.as_atom()
    }

    pub(crate) fn link(self: &Arc<Self>, own: &Arc<Cell>, pid: &Pid) {
        // If an already linked process has exited, its exit signal is in transit, and there must not be a second one.
        if *pid == own.pid || own.with(|state| state.ties.is_linked(pid)) == Some(true) {
            return;
        }
        if !self.is_own(pid.node()) {
            return self.post(own, pid.node(), Parcel::Link(pid.clone()), false);
        }
        let Some(other) = self.cell(pid) else {
            return own.exit_signal(pid, reason("noproc"));
        };
        let exit = Cell::with_both(own, &other, |a, b| match (a.exit_reason(), b.exit_reason()) {
            (None, None) => {
                a.ties.link(pid, None);
                b.ties.linked(&own.pid, None);
                None
            }
            (None, Some(_)) => Some((own, pid, reason("noproc"))),
            // An exiting process runs until its next await and can still spawn children. They exit with it.
            (Some(why), _) => Some((&other, &own.pid, why.clone())),
        });
        if let Some((survivor, from, why)) = exit {
            survivor.exit_signal(from, why);
        }
    }

    pub(crate) fn unlink(&self, own: &Cell, pid: &Pid) {
        if *pid == own.pid {
            return;
        }
        if let Some(other) = self.cell(pid) {
            return Cell::with_both(own, &other, |a, b| {
                a.ties.unlink_here(pid);
                b.ties.unlink_here(&own.pid);
            });
        }
        own.with(|state| {
            state.parked.unlink(pid);
            // A linked local process may have exited, with its signal still in transit.
            state.ties.unlink_here(pid);
            let id = self.numbers.unlink_id();
            if let Some(Line(connection)) = state.ties.unlink(pid, id) {
                let control = Control::UnlinkId { id, from: own.pid.clone(), to: pid.clone() };
                let _ = connection.send(&control, |_| {});
            }
        });
    }

    pub(crate) fn monitor(
        self: &Arc<Self>,
        own: &Arc<Cell>,
        target: Destination,
        tag: Option<Term>,
        alias: Option<Alias>,
    ) -> Reference {
        let (reference, number) = self.numbers.reference();
        if let Some(alias) = alias {
            self.make_alias(own, reference.clone(), number, alias);
        }
        let own_node = self.name.to_atom();
        let (target, node) = match target {
            Destination::Pid(pid) => (Target::Pid(pid.clone()), pid.node().clone()),
            Destination::Name(name) => (Target::Name(name), own_node),
            Destination::Remote(name, node) => (Target::Name(name), node.to_atom()),
            // An alias cannot be monitored, so use a name that does not exist.
            Destination::Alias(alias) => (Target::Name(Atom::from_static("")), alias.node().clone()),
        };
        if !self.is_own(&node) {
            self.post(own, &node, Parcel::Monitor { reference: reference.clone(), target, tag }, false);
            return reference;
        }
        let watch = Watch { target: target.clone(), node, line: None, tag };
        // An exiting process would never remove the monitor.
        let watches = own.with(|state| state.ties.watch(reference.clone(), watch)).is_some();
        if watches && !self.watch_here(&own.pid, &target, &reference) {
            self.down_here(own, &reference, None, &reason("noproc"));
        }
        reference
    }

    /// Adds a monitor between two local processes. Returns `false` if the target does not exist.
    pub(crate) fn watch_here(&self, watcher: &Pid, target: &Target, reference: &Reference) -> bool {
        let (cell, name) = self.target(target);
        let watcher = Watcher { pid: watcher.clone(), name, line: None };
        cell.and_then(|cell| cell.with(|state| state.ties.watched(reference.clone(), watcher))).is_some()
    }

    /// Resolves a target to its process, and also returns the name if the target is one.
    pub(super) fn target(&self, target: &Target) -> (Option<Arc<Cell>>, Option<Atom>) {
        match target {
            Target::Pid(pid) => (self.cell(pid), None),
            Target::Name(name) => (self.processes.named(name), Some(name.clone())),
        }
    }

    pub(crate) fn demonitor(&self, own: &Cell, reference: &Reference) {
        let watch = own.with(|state| {
            state.parked.demonitor(reference);
            let watch = state.ties.unwatch(reference);
            if !state.is_alias(reference) {
                self.forget_alias(reference);
            }
            self.unwatch_there(&own.pid, watch, reference)
        });
        if let Some(Some(watch)) = watch {
            self.unwatch(&own.pid, watch, reference.clone());
        }
    }

    pub(super) fn make_alias(&self, own: &Arc<Cell>, reference: Reference, number: u64, rule: Alias) {
        own.with(|state| {
            state.ties.alias(reference, rule);
            // Do this under the lock, so that the exit cleanup cannot miss the alias.
            self.processes.add_alias(number, own);
        });
    }

    pub(super) fn forget_alias(&self, reference: &Reference) {
        if let Some(number) = self.numbers.number_of(reference) {
            self.processes.remove_alias(number);
        }
    }

    /// Removes a remote monitor while the monitoring process is locked. A local monitor is returned instead, because
    /// removing it takes the target's lock.
    pub(super) fn unwatch_there(
        &self,
        from: &Pid,
        mut watch: Option<Watch<Line>>,
        reference: &Reference,
    ) -> Option<Watch<Line>> {
        if let Some(watch) = watch.take_if(|watch| watch.line.is_some()) {
            self.unwatch(from, watch, reference.clone());
        }
        watch
    }

    /// Removes a monitor from its local or remote target.
    pub(super) fn unwatch(&self, from: &Pid, watch: Watch<Line>, reference: Reference) {
        match watch.line {
            Some(Line(connection)) => {
                let control = Control::Demonitor { from: from.clone(), to: watch.target, reference };
                let _ = connection.send(&control, |_| {});
            }
            None => self.unwatch_here(&watch.target, &reference),
        }
    }

    pub(crate) fn unwatch_here(&self, target: &Target, reference: &Reference) {
        let unwatch = |cell: &Arc<Cell>| cell.with(|state| state.ties.unwatched(reference, None)) == Some(true);
        let found = self.target(target).0.is_some_and(|cell| unwatch(&cell));
        // The name has moved to another process. This is rare enough to search them all.
        if !found && matches!(target, Target::Name(_)) {
            self.processes.all().iter().any(unwatch);
        }
    }

    /// Fires a local process's monitor.
    pub(super) fn down_here(&self, watcher: &Cell, reference: &Reference, line: Option<&Line>, reason: &Bytes) {
        watcher.with(|state| {
            if let Some(watch) = state.ties.down(reference, line) {
                self.hear_down(watcher, state, reference, &watch, reason);
            }
        });
    }

    /// Delivers the DOWN message of a monitor that has been removed.
    pub(super) fn hear_down(
        &self,
        watcher: &Cell,
        state: &mut State,
        reference: &Reference,
        watch: &Watch<Line>,
        reason: &Bytes,
    ) {
        if !state.is_alias(reference) {
            self.forget_alias(reference);
        }
        let object = (&watch.target, &watch.node);
        watcher.hear(state, Message::down(watch.tag.as_ref(), reference, object, reason));
    }

    /// Implements `exit/2` for a local sender.
    pub(crate) fn exit(self: &Arc<Self>, own: &Arc<Cell>, pid: &Pid, why: &Term) {
        let reason = encoded(why);
        if let Some(cell) = self.cell(pid) {
            cell.exit(&own.pid, reason);
        } else if !self.is_own(pid.node()) {
            self.post(own, pid.node(), Parcel::Exit { to: pid.clone(), reason }, false);
        }
    }

    pub(crate) fn lead(self: &Arc<Self>, own: &Arc<Cell>, leader: &Pid, pid: &Pid) {
        if let Some(cell) = self.cell(pid) {
            cell.set_group_leader(leader.clone());
        } else if !self.is_own(pid.node()) {
            self.post(own, pid.node(), Parcel::GroupLeader { leader: leader.clone(), to: pid.clone() }, false);
        }
    }

    /// Sends a message without blocking. With `waits`, the message is buffered while the send queue is full, and a
    /// large backlog pauses the process's receives. Otherwise it uses the reserve.
    pub(crate) fn send_now(self: &Arc<Self>, own: &Arc<Cell>, to: &Destination, payload: Bytes, waits: bool) {
        let (node, parcel) = match to {
            Destination::Remote(name, node) if *node != self.name => {
                (node.to_atom(), Parcel::Message { to: Target::Name(name.clone()), payload })
            }
            Destination::Pid(pid) if !self.is_own(pid.node()) => {
                (pid.node().clone(), Parcel::Message { to: Target::Pid(pid.clone()), payload })
            }
            Destination::Alias(alias) if !self.is_own(alias.node()) => {
                (alias.node().clone(), Parcel::AliasMessage { to: alias.clone(), payload })
            }
            _ => return self.deliver_here(to, payload),
        };
        self.post(own, &node, parcel, waits);
    }

    /// Delivers a message to a local process, or drops it if the process does not exist.
    pub(crate) fn deliver_here(&self, to: &Destination, payload: Bytes) {
        let cell = match to {
            Destination::Pid(pid) => self.cell(pid),
            Destination::Name(name) | Destination::Remote(name, _) => self.processes.named(name),
            Destination::Alias(alias) => return self.through_alias(alias, payload),
        };
        if let Some(cell) = cell {
            cell.message(Message::new(payload));
        }
    }
}
