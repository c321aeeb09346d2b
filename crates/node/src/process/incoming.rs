//! Handlers for signals from peers to local processes. They never block.

use std::sync::Arc;

use beamline_proto::control::{Control, Target};
use beamline_proto::ties::Watcher;
use beamline_term::codec::encode;
use beamline_term::{Pid, Reference};
use bytes::Bytes;

use super::message::reason;
use super::roll::Line;
use super::{Cell, Message};
use crate::call::Outcome;
use crate::connection::Connection;
use crate::destination::Destination;
use crate::inner::Inner;

impl Inner {
    pub(crate) fn link_arrives(&self, connection: &Arc<Connection>, from: Pid, to: Pid) {
        let line = Line(Arc::clone(connection));
        let linked = self.cell(&to).and_then(|cell| {
            cell.with(|state| {
                // If the connection has closed, the peer knows that too.
                if !state.join(&line, cell.number) {
                    return;
                }
                if state.ties.linked(&from, Some(line)) {
                    cell.hear_exit(state, &from, &reason("noconnection"));
                }
                // Simultaneous link requests form one link, so drop our pending one. Keep it if the peer's request
                // predates our last unlink.
                if state.ties.is_linked(&from) {
                    state.parked.unlink(&from);
                }
            })
        });
        if linked.is_none() {
            let exit = Control::Exit { from: to, to: from };
            let _ = connection.send(&exit, |out| encode::atom_str(out, "noproc"));
        }
    }

    pub(crate) fn unlink_arrives(&self, connection: &Arc<Connection>, id: u64, from: Pid, to: Pid) {
        let line = Line(Arc::clone(connection));
        let acknowledge = |from: &Pid, to: &Pid| {
            let _ = connection.send(&Control::UnlinkIdAck { id, from: to.clone(), to: from.clone() }, |_| {});
        };
        let done = self.cell(&to).and_then(|cell| {
            cell.with(|state| {
                state.ties.unlinked(&from, &line);
                // Acknowledge under the lock, so that no other signal to that process is sent first.
                acknowledge(&from, &to);
            })
        });
        if done.is_none() {
            acknowledge(&from, &to);
        }
    }

    pub(crate) fn unlink_ack_arrives(&self, connection: &Arc<Connection>, id: u64, from: &Pid, to: &Pid) {
        if let Some(cell) = self.cell(to) {
            let line = Line(Arc::clone(connection));
            cell.with(|state| state.ties.unlink_acknowledged(from, id, &line));
        }
    }

    pub(crate) fn linked_exit_arrives(&self, connection: &Arc<Connection>, from: &Pid, to: &Pid, why: &Bytes) {
        if let Some(cell) = self.cell(to) {
            cell.linked_exit(from, Some(&Line(Arc::clone(connection))), why);
        }
    }

    /// Handles a peer's `exit/2` to a pid, name or alias.
    pub(crate) fn exit_arrives(&self, from: &Pid, to: &Destination, why: Bytes) {
        let cell = match to {
            Destination::Pid(pid) => self.cell(pid),
            Destination::Name(name) | Destination::Remote(name, _) => self.processes.named(name),
            Destination::Alias(alias) => {
                match self.numbers.number_of(alias).and_then(|number| self.processes.by_alias(number)) {
                    Some(cell) if cell.with(|state| state.is_alias(alias)) == Some(true) => Some(cell),
                    _ => None,
                }
            }
        };
        if let Some(cell) = cell {
            cell.exit(from, why);
        }
    }

    pub(crate) fn monitor_arrives(&self, connection: &Arc<Connection>, from: Pid, to: Target, reference: Reference) {
        let line = Line(Arc::clone(connection));
        let (cell, name) = self.target(&to);
        let watched = cell.and_then(|cell| {
            cell.with(|state| {
                if state.join(&line, cell.number) {
                    let watcher = Watcher { pid: from.clone(), name, line: Some(line) };
                    state.ties.watched(reference.clone(), watcher);
                }
            })
        });
        if watched.is_none() {
            let exit = Control::MonitorExit { from: to, to: from, reference };
            let _ = connection.send(&exit, |out| encode::atom_str(out, "noproc"));
        }
    }

    pub(crate) fn demonitor_arrives(&self, connection: &Arc<Connection>, to: &Target, reference: &Reference) {
        let line = Line(Arc::clone(connection));
        let unwatch = |cell: Arc<Cell>| cell.with(|state| state.ties.unwatched(reference, Some(&line))) == Some(true);
        let found = self.target(to).0.is_some_and(unwatch);
        // The name has moved to another process. Its previous owner is among the processes registered with this
        // connection.
        if !found && matches!(to, Target::Name(_)) {
            connection.roll.members().into_iter().filter_map(|number| self.processes.get(number)).any(unwatch);
        }
    }

    pub(crate) fn down_arrives(&self, connection: &Arc<Connection>, to: &Pid, reference: &Reference, why: Bytes) {
        // A call uses the pid of a process, but its DOWN belongs to the pending call.
        if self.waiting.settle(&self.numbers, reference, Outcome::Down(why.clone())) {
            return;
        }
        if let Some(cell) = self.cell(to) {
            self.down_here(&cell, reference, Some(&Line(Arc::clone(connection))), &why);
        }
    }

    /// Delivers a message to the pending call or the process that owns an alias.
    pub(crate) fn through_alias(&self, alias: &Reference, payload: Bytes) {
        let Some(number) = self.numbers.number_of(alias) else { return };
        let Some(cell) = self.processes.by_alias(number) else {
            self.waiting.settle(&self.numbers, alias, Outcome::Reply(payload));
            return;
        };
        let unwatched = cell.with(|state| {
            let through = state.ties.through(alias)?;
            if through.spent {
                self.processes.remove_alias(number);
                // The monitor signal may still be pending.
                state.parked.demonitor(alias);
            }
            cell.hear(state, Message::arrived(payload));
            self.unwatch_there(&cell.pid, through.unwatched, alias)
        });
        if let Some(Some(watch)) = unwatched {
            self.unwatch(&cell.pid, watch, alias.clone());
        }
    }

    /// Fires all links and monitors of a closed connection with the reason `noconnection`.
    pub(crate) fn ties_lost(&self, connection: &Arc<Connection>) {
        let line = Line(Arc::clone(connection));
        let noconnection = reason("noconnection");
        for number in connection.roll.close() {
            let Some(cell) = self.processes.get(number) else { continue };
            cell.with(|state| {
                let lost = state.ties.lost(&line);
                for (reference, watch) in lost.watches {
                    self.hear_down(&cell, state, &reference, &watch, &noconnection);
                }
                for from in lost.links {
                    cell.hear_exit(state, &from, &noconnection);
                }
            });
        }
    }
}
