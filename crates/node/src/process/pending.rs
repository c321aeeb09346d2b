//! The outgoing signals of a process that are waiting for a connection or for queue capacity.
//!
//! They stay in order, and the process's later signals to the same node wait behind them, including its exit signals.
//! If the connection attempt fails, each pending link and monitor fires with `noconnection`.
//!
//! Signals to a node that is not connected are limited by `Limits::queue_reserve`. Further ones are treated as if the
//! node were down. Replies that wait for capacity share the connection's `Limits::backlog_bytes` with function results.

use std::collections::{HashMap, VecDeque};
use std::sync::Arc;

use beamline_proto::control::{Control, Target};
use beamline_term::{Atom, Pid, Reference, Term};
use bytes::Bytes;
use tokio::sync::{Notify, oneshot};

use crate::connection::{Connection, OwnedWaitingReply};

/// The size charged for a signal, in addition to its payload.
const OVERHEAD: usize = 96;

/// A signal that a process sends to another node.
#[derive(Debug)]
pub(crate) enum OutgoingSignal {
    Link(Pid),
    Monitor {
        reference: Reference,
        target: Target,
        tag: Option<Term>,
    },
    Exit {
        to: Pid,
        reason: Bytes,
    },
    GroupLeader {
        leader: Pid,
        to: Pid,
    },
    Message {
        to: Target,
        payload: Bytes,
    },
    AliasMessage {
        to: Reference,
        payload: Bytes,
    },
    /// A marker that wakes a sender once all earlier signals have been sent or dropped.
    Barrier(oneshot::Sender<()>),
}

impl OutgoingSignal {
    /// Returns the control message and payload, if this signal is a message.
    pub(super) fn message(&self, from: &Pid) -> Option<(Control, &Bytes)> {
        let from = from.clone();
        Some(match self {
            OutgoingSignal::Message { to: Target::Pid(to), payload } => {
                (Control::Send { from: Some(from), to: to.clone() }, payload)
            }
            OutgoingSignal::Message { to: Target::Name(to), payload } => {
                (Control::RegSend { from, to: to.clone() }, payload)
            }
            OutgoingSignal::AliasMessage { to, payload } => (Control::AliasSend { from, to: to.clone() }, payload),
            _ => return None,
        })
    }

    /// Returns the payload size to reserve capacity for: that of a message, or of the exit reason that follows a link
    /// from an exited process. Other signals need no reservation.
    pub(super) fn capacity_needed(&self, exit_reason: Option<&Bytes>) -> Option<usize> {
        match self {
            OutgoingSignal::Message { payload, .. } | OutgoingSignal::AliasMessage { payload, .. } => {
                Some(payload.len())
            }
            OutgoingSignal::Link(_) => exit_reason.map(Bytes::len),
            _ => None,
        }
    }

    fn size(&self) -> usize {
        let payload = match self {
            OutgoingSignal::Exit { reason, .. } => reason.len(),
            _ => self.capacity_needed(None).unwrap_or(0),
        };
        payload + OVERHEAD
    }

    /// Returns whether a sender is waiting for this entry, in which case the limit must not reject it.
    fn is_barrier(&self) -> bool {
        matches!(self, OutgoingSignal::Barrier(_))
    }
}

/// The pending signals to one node.
#[derive(Debug, Default)]
struct Queue {
    /// A cancelled signal leaves an empty slot. The first slot is never empty.
    signals: VecDeque<(Option<OutgoingSignal>, Option<OwnedWaitingReply>)>,
    /// The sequence number of the first slot.
    first: u64,
    /// The number of empty slots.
    cancelled: usize,
    bytes: usize,
    index: SignalIndex,
    /// Whether the size limit has been exceeded.
    is_full: bool,
    /// The connection whose capacity the signals wait for, or `None` while connecting.
    connection: Option<Arc<Connection>>,
    /// Notified when a signal leaves the queue.
    progress: Arc<Notify>,
}

/// The sequence numbers of the pending monitors and links. There is at most one link per pid.
#[derive(Debug, Default)]
struct SignalIndex {
    links: HashMap<Pid, u64>,
    monitors: HashMap<Reference, u64>,
}

impl SignalIndex {
    fn insert(&mut self, signal: &OutgoingSignal, number: u64) {
        match signal {
            OutgoingSignal::Link(pid) => drop(self.links.insert(pid.clone(), number)),
            OutgoingSignal::Monitor { reference, .. } => drop(self.monitors.insert(reference.clone(), number)),
            _ => {}
        }
    }

    fn remove(&mut self, signal: &OutgoingSignal) {
        match signal {
            OutgoingSignal::Link(pid) => drop(self.links.remove(pid)),
            OutgoingSignal::Monitor { reference, .. } => drop(self.monitors.remove(reference)),
            _ => {}
        }
    }
}

impl Queue {
    fn push(&mut self, signal: OutgoingSignal, limit: usize) -> Result<(), OutgoingSignal> {
        let size = signal.size();
        if let OutgoingSignal::Link(pid) = &signal
            && self.index.links.contains_key(pid)
        {
            return Ok(());
        }
        if self.connection.is_none() && !signal.is_barrier() {
            self.is_full |= self.bytes > 0 && self.bytes + size > limit;
            if self.is_full {
                return Err(signal);
            }
        }
        let guard = self.connection.as_ref().map(|connection| OwnedWaitingReply::new(Arc::clone(connection), size));
        self.bytes += size;
        self.index.insert(&signal, self.first + self.signals.len() as u64);
        self.signals.push_back((Some(signal), guard));
        Ok(())
    }

    fn next(&mut self) -> Option<OutgoingSignal> {
        let signal = self.signals.pop_front()?.0?;
        self.first += 1;
        self.index.remove(&signal);
        self.bytes -= signal.size();
        self.trim();
        Some(signal)
    }

    fn trim(&mut self) {
        while self.signals.pop_front_if(|(signal, _)| signal.is_none()).is_some() {
            self.first += 1;
            self.cancelled -= 1;
        }
    }

    /// Cancels a link or monitor. Its slot stays, which keeps sequence numbers valid, until half of all slots are
    /// empty.
    fn cancel(&mut self, number: u64) {
        let Some((slot, guard)) = self.signals.get_mut((number - self.first) as usize) else { return };
        let Some(signal) = slot.take() else { return };
        *guard = None;
        self.bytes -= signal.size();
        self.cancelled += 1;
        self.trim();
        if 2 * self.cancelled > self.signals.len() {
            self.signals.retain(|(signal, _)| signal.is_some());
            self.cancelled = 0;
            let left = self.signals.iter().filter_map(|(signal, _)| signal.as_ref());
            for (signal, number) in left.zip(self.first..) {
                self.index.insert(signal, number);
            }
        }
    }
}

/// The pending signals of a process, by destination node.
#[derive(Debug, Default)]
pub(crate) struct PendingSignals(HashMap<Atom, Queue>);

impl PendingSignals {
    /// Returns whether any signals to this node are pending.
    pub(super) fn is_waiting(&self, node: &Atom) -> bool {
        self.0.contains_key(node)
    }

    /// Appends a signal to a node's queue. Returns the signal if the queue is full or does not exist.
    pub(super) fn push(&mut self, node: &Atom, signal: OutgoingSignal, limit: usize) -> Result<(), OutgoingSignal> {
        match self.0.get_mut(node) {
            Some(queue) => queue.push(signal, limit),
            None => Err(signal),
        }
    }

    /// Creates the queue for a node, to wait for capacity on `connection` or for a connection to be established.
    pub(super) fn open(&mut self, node: &Atom, connection: Option<Arc<Connection>>, first: OutgoingSignal) {
        let mut queue = Queue { connection, ..Queue::default() };
        // The first signal always fits.
        let _ = queue.push(first, usize::MAX);
        self.0.insert(node.clone(), queue);
    }

    /// Records that the connection is established, so that the signals now wait for capacity.
    pub(super) fn connected(&mut self, node: &Atom, connection: &Arc<Connection>) {
        if let Some(queue) = self.0.get_mut(node) {
            queue.connection = Some(Arc::clone(connection));
            queue.is_full = false;
        }
    }

    /// Returns the next signal without removing it.
    pub(super) fn first(&self, node: &Atom) -> Option<&OutgoingSignal> {
        self.0.get(node)?.signals.front()?.0.as_ref()
    }

    /// Removes and returns the next signal.
    pub(super) fn next(&mut self, node: &Atom) -> Option<OutgoingSignal> {
        let queue = self.0.get_mut(node)?;
        let signal = queue.next()?;
        queue.progress.notify_one();
        Some(signal)
    }

    /// Removes a node's queue and returns its remaining signals.
    pub(super) fn take(&mut self, node: &Atom) -> Vec<OutgoingSignal> {
        let Some(queue) = self.0.remove(node) else { return Vec::new() };
        queue.progress.notify_one();
        queue.signals.into_iter().filter_map(|(signal, _)| signal).collect()
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns the progress notifier of a queue with more than `limit` bytes waiting for capacity, if there is one.
    pub(super) fn congested(&self, limit: usize) -> Option<Arc<Notify>> {
        let congested = self.0.values().find(|queue| queue.connection.is_some() && queue.bytes > limit);
        congested.map(|queue| Arc::clone(&queue.progress))
    }

    /// Cancels a link that has not been sent.
    pub(super) fn unlink(&mut self, pid: &Pid) {
        if let Some(queue) = self.0.get_mut(pid.node())
            && let Some(number) = queue.index.links.remove(pid)
        {
            queue.cancel(number);
        }
    }

    /// Cancels a monitor that has not been sent.
    pub(super) fn demonitor(&mut self, reference: &Reference) {
        for queue in self.0.values_mut() {
            if let Some(number) = queue.index.monitors.remove(reference) {
                queue.cancel(number);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use beamline_term::{Creation, Origin, atom};

    fn link(id: u32) -> (Pid, OutgoingSignal) {
        let pid = Pid::new(atom("b@h"), id, 0, Creation::new(7));
        (pid.clone(), OutgoingSignal::Link(pid))
    }

    #[test]
    fn cancelling_links_keeps_order_and_leaks_nothing() {
        let node = atom("b@h");
        let mut pending = PendingSignals::default();
        pending.open(&node, None, link(0).1);
        for id in 1..6 {
            pending.push(&node, link(id).1, usize::MAX).unwrap();
        }
        for id in [2, 0, 5, 3] {
            pending.unlink(&link(id).0);
        }
        // A cancelled link can be added again, at the back of the queue.
        pending.push(&node, link(2).1, usize::MAX).unwrap();
        pending.push(&node, link(4).1, usize::MAX).unwrap();
        let left = std::iter::from_fn(|| pending.next(&node));
        let left: Vec<_> = left.map(|signal| matches!(signal, OutgoingSignal::Link(pid) if pid == link(1).0)).collect();
        assert_eq!(left, [true, false, false]);
        let queue = &pending.0[&node];
        assert_eq!((queue.bytes, queue.index.links.len(), queue.signals.len()), (0, 0, 0));
    }

    #[test]
    fn cancelled_monitors_free_space_behind_a_pending_one() {
        let node = atom("b@h");
        let mut pending = PendingSignals::default();
        let reference = |id| Reference::at(&Origin::new(atom("a@h"), Creation::new(7)), &[id]).unwrap();
        let monitor =
            |id| OutgoingSignal::Monitor { reference: reference(id), target: Target::Name(atom("rex")), tag: None };
        pending.open(&node, None, monitor(0));
        for id in 1..10_000 {
            pending.push(&node, monitor(id), 4 * OVERHEAD).unwrap();
            pending.demonitor(&reference(id.saturating_sub(1).max(1)));
            assert!(pending.0[&node].signals.len() <= 6);
        }
        let left: Vec<_> = pending.take(&node);
        let is = |signal: &OutgoingSignal, id| matches!(signal, OutgoingSignal::Monitor { reference: one, .. } if *one == reference(id));
        assert!(left.len() == 2 && is(&left[0], 0) && is(&left[1], 9999), "{left:?}");
    }
}
