//! Sends a process's signals to other nodes, either immediately or after its pending signals.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use beamline_proto::NodeName;
use beamline_proto::control::{Control, Target};
use beamline_proto::ties::Watch;
use beamline_term::Atom;
use beamline_term::codec::encode;
use bytes::Bytes;

use super::cell::{Cell, State};
use super::message::reason;
use super::parked::Parcel;
use super::roll::Line;
use crate::connection::{Connection, Held};
use crate::error_chain::ErrorChain;
use crate::inner::Inner;

/// The exit signals of a process that cannot be sent immediately, by connection.
pub(super) type Late = Vec<(Line, Vec<Control>)>;

impl Inner {
    /// Sends a signal to another node, after any pending ones. With `waits`, a message waits for queue capacity instead
    /// of using the reserve.
    pub(super) fn post(self: &Arc<Self>, own: &Arc<Cell>, node: &Atom, parcel: Parcel, waits: bool) {
        /// A new queue of pending signals, with its connection if that is established.
        struct NewQueue(Option<Arc<Connection>>);
        let parked = own.with(|state| {
            if state.parked.is_waiting(node) {
                if let Err(parcel) = state.parked.push(node, parcel, self.settings.limits.queue_reserve) {
                    self.fail_signal(own, state, node, parcel);
                }
                return None;
            }
            let (parcel, connection) = match self.slots.get(node) {
                Some(connection) => match parcel.message(&own.pid).filter(|_| waits) {
                    Some((control, payload)) => match connection.offer(&control, payload) {
                        Some(()) => return None,
                        None => (parcel, Some(connection)),
                    },
                    None => match self.emit(own, state, &connection, parcel) {
                        Ok(()) => return None,
                        Err(parcel) => (parcel, None),
                    },
                },
                None => (parcel, None),
            };
            state.parked.open(node, connection.clone(), parcel);
            own.has_parked.store(true, Ordering::Release);
            Some(NewQueue(connection))
        });
        if let Some(Some(NewQueue(connection))) = parked {
            let (this, own, node) = (Arc::clone(self), Arc::clone(own), node.clone());
            self.spawn(async move { this.flush_pending(&own, &node, connection).await });
        }
    }

    /// Connects if necessary, and sends the pending signals as capacity allows. This continues after the process exits,
    /// because it sent them before that.
    async fn flush_pending(self: &Arc<Self>, own: &Arc<Cell>, node: &Atom, connection: Option<Arc<Connection>>) {
        let connection = match (connection, NodeName::from_atom(node)) {
            (Some(connection), _) => Some(connection),
            (None, Ok(peer)) => self.reach(&peer).await.ok(),
            (None, Err(_)) => None,
        };
        let fail_all = || {
            own.with_parked(|state| {
                for parcel in state.parked.take(node) {
                    self.fail_signal(own, state, node, parcel);
                }
            });
        };
        let Some(connection) = connection else { return fail_all() };
        own.with_parked(|state| state.parked.connected(node, &connection));
        while let Some(size) = own.with_parked(|state| self.emit_parked(own, state, &connection, node)) {
            let Ok(room) = connection.room(size).await else { return fail_all() };
            let _promise = connection.promise(room);
            own.with_parked(|state| {
                if let Some(parcel) = state.parked.next(node) {
                    // This cannot fail, because it adds no link or monitor.
                    let _ = self.emit(own, state, &connection, parcel);
                }
            });
        }
    }

    /// Sends pending signals until one needs capacity, and returns its payload size. Returns `None` once the queue is
    /// empty.
    fn emit_parked(&self, own: &Cell, state: &mut State, connection: &Arc<Connection>, node: &Atom) -> Option<usize> {
        while let Some(first) = state.parked.first(node) {
            if let Some(size) = first.needs_room(state.exit_reason()) {
                return Some(size);
            }
            if let Some(parcel) = state.parked.next(node)
                && let Err(parcel) = self.emit(own, state, connection, parcel)
            {
                self.fail_signal(own, state, node, parcel);
            }
        }
        state.parked.take(node);
        None
    }

    /// Handles a signal whose node is unreachable.
    fn fail_signal(&self, own: &Cell, state: &mut State, node: &Atom, parcel: Parcel) {
        match parcel {
            Parcel::Link(pid) => own.hear_exit(state, &pid, &reason("noconnection")),
            Parcel::Monitor { reference, target, tag } => {
                // This also removes the monitor's alias.
                state.ties.unwatch(&reference);
                let watch = Watch { target, node: node.clone(), line: None, tag };
                self.hear_down(own, state, &reference, &watch, &reason("noconnection"));
            }
            _ => {}
        }
    }

    /// Queues a signal on a connection, and records the link or monitor that it creates. Returns the signal if the
    /// connection is closed.
    fn emit(&self, own: &Cell, state: &mut State, connection: &Arc<Connection>, parcel: Parcel) -> Result<(), Parcel> {
        let line = Line(Arc::clone(connection));
        if matches!(parcel, Parcel::Link(_) | Parcel::Monitor { .. }) {
            if let Some(reason) = state.exit_reason() {
                // The link was requested before the exit, so the other process must get an exit signal. A monitor would
                // have no receiver.
                if let Parcel::Link(to) = parcel
                    && to.creation() == connection.peer.creation
                {
                    let from = &own.pid;
                    let _ = connection.send(&Control::Link { from: from.clone(), to: to.clone() }, |_| {});
                    send_exit_signal(connection, &Control::Exit { from: from.clone(), to }, reason);
                }
                return Ok(());
            }
            if !state.join(&line, own.number) {
                return Err(parcel);
            }
        }
        let from = own.pid.clone();
        let (control, payload) = match parcel {
            Parcel::Link(pid) => {
                // The pid is from an earlier incarnation of the peer. Do not send the link: BEAM nodes close the
                // connection if an unlink or exit follows before they have replied.
                if pid.creation() != connection.peer.creation {
                    own.hear_exit(state, &pid, &reason("noproc"));
                    return Ok(());
                }
                if !state.ties.link(&pid, Some(line)) {
                    return Ok(());
                }
                (Control::Link { from, to: pid }, None)
            }
            Parcel::Monitor { reference, target, tag } => {
                let node = connection.peer.name.to_atom();
                let watch = Watch { target: target.clone(), node, line: Some(line), tag };
                state.ties.watch(reference.clone(), watch);
                (Control::Monitor { from, to: target, reference }, None)
            }
            Parcel::Exit { to, reason } => (Control::Exit2 { from, to }, Some(reason)),
            Parcel::GroupLeader { leader, to } => (Control::GroupLeader { from: leader, to }, None),
            Parcel::Message { to: Target::Pid(to), payload } => (Control::Send { from: Some(from), to }, Some(payload)),
            Parcel::Message { to: Target::Name(to), payload } => (Control::RegSend { from, to }, Some(payload)),
            Parcel::AliasMessage { to, payload } => (Control::AliasSend { from, to }, Some(payload)),
            Parcel::Turn(waiter) => {
                // The sender may have been cancelled.
                let _ = waiter.send(());
                return Ok(());
            }
        };
        // A signal that is too large for a frame is dropped, as if the receiver did not exist.
        let _ = match payload {
            Some(payload) => connection.send_bytes(&control, &payload),
            None => connection.send(&control, |_| {}),
        };
        Ok(())
    }

    /// Waits until the process has no pending signals to a node, so that its next signal stays in order.
    pub(crate) async fn turn(&self, own: &Cell, node: &Atom) {
        if !own.has_parked.load(Ordering::Acquire) {
            return;
        }
        let (sender, receiver) = tokio::sync::oneshot::channel();
        let pushed = own.with_parked(|state| state.parked.push(node, Parcel::Turn(sender), 0));
        if pushed.is_ok() {
            let mut stopping = self.stopping.subscribe();
            tokio::select! {
                // The earlier signals have been sent or dropped.
                _ = receiver => {}
                // A stopped node never flushes its queues.
                _ = stopping.wait_for(Option::is_some) => {}
            }
        }
    }

    /// Waits while the process's buffered replies to any node exceed the size of a send queue.
    pub(crate) async fn eased(&self, own: &Cell) {
        while own.has_parked.load(Ordering::Acquire) {
            let progress = own.with_parked(|state| state.parked.crowded(self.settings.limits.queue_bytes));
            let Some(progress) = progress else { return };
            progress.notified().await;
        }
    }

    /// Sends an exit signal or DOWN to a remote process.
    ///
    /// It is deferred, along with all later ones on that connection, if the process has pending signals to that node or
    /// the reserve is running low. Otherwise a process with thousands of links could exhaust the reserve and disconnect
    /// a well-behaved peer.
    pub(super) fn post_end(&self, own: &Cell, deferred: &mut Late, line: Line, control: Control, reason: &Bytes) {
        if let Some((_, signals)) = deferred.iter_mut().find(|(other, _)| *other == line) {
            return signals.push(control);
        }
        let (Line(connection), has_parked) = (&line, own.has_parked.load(Ordering::Acquire));
        let is_behind = has_parked && own.with_parked(|state| state.parked.is_waiting(connection.peer.name.as_atom()));
        if is_behind || connection.is_strained(reason.len()) {
            deferred.push((line, vec![control]));
        } else {
            send_exit_signal(connection, &control, reason);
        }
    }

    /// Sends the deferred exit signals as capacity allows.
    pub(super) fn post_late(self: &Arc<Self>, own: &Arc<Cell>, deferred: Late, reason: &Bytes) {
        for (Line(connection), signals) in deferred {
            let (this, own, reason) = (Arc::clone(self), Arc::clone(own), reason.clone());
            self.spawn(async move {
                let _guard = Held::new(Arc::clone(&connection), reason.len() + signals.len() * size_of::<Control>());
                this.turn(&own, connection.peer.name.as_atom()).await;
                for control in signals {
                    // A closed connection has already broken the links and monitors.
                    let Ok(room) = connection.room(reason.len()).await else { return };
                    let _promise = connection.promise(room);
                    send_exit_signal(&connection, &control, &reason);
                }
            });
        }
    }
}

fn send_exit_signal(connection: &Connection, control: &Control, reason: &Bytes) {
    if let Err(error) = connection.send_bytes(control, reason) {
        // The other process must learn of the exit, even without the real reason.
        tracing::warn!(error = %ErrorChain(&error), "exit reason is too large, sending system_limit instead");
        let _ = connection.send(control, |out| encode::atom_str(out, "system_limit"));
    }
}
