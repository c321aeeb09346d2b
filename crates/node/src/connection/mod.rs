//! A connection to one peer. Outgoing signals go through [`outlet`] and [`queue`], and incoming signals through
//! [`reader`] and [`dispatch`].

pub(crate) mod accept;
mod barred;
pub(crate) mod dial;
mod dispatch;
pub(crate) mod guests;
pub(crate) mod handshake;
pub(crate) mod hints;
mod incarnations;
mod outlet;
#[cfg(test)]
mod protocol_tests;
mod queue;
mod reader;
mod room;
mod route;
mod send;
pub(crate) mod slots;
pub(crate) mod start;
pub(crate) mod stream;
#[cfg(test)]
mod tests;
mod writer;

use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use beamline_proto::flags::Flags;
use beamline_proto::handshake::Peer;
use beamline_term::Port;
use tokio::sync::{Notify, watch};

use self::outlet::{Next, Outlet, Sink, Socket};
use self::queue::Cost;
pub(crate) use self::send::{Held, Unsent, payload};
use crate::config::Limits;
use crate::events::DownReason;
use crate::metrics::ConnectionMetrics;
use crate::process::Roll;

/// A connection's socket addresses, and the Erlang port that represents it in tools.
#[derive(Debug, Clone)]
pub(crate) struct Ends {
    pub(crate) port: Port,
    pub(crate) local: SocketAddr,
    pub(crate) remote: SocketAddr,
}

/// An established connection to a peer.
pub(crate) struct Connection {
    pub(crate) peer: Peer,
    pub(crate) ends: Ends,
    pub(crate) metrics: ConnectionMetrics,
    limits: Limits,
    outlet: Mutex<Outlet>,
    /// The total size of the replies that are waiting for queue capacity.
    waiting_answers: AtomicUsize,
    /// Notified when a large message has been written, which unblocks later signals from its sender.
    large_done: Notify,
    wake: Notify,
    /// Whether any data has arrived since the last tick check.
    received: AtomicBool,
    closed: watch::Sender<Option<DownReason>>,
    /// The processes that have links or monitors over this connection.
    pub(crate) roll: Roll,
}

impl std::fmt::Debug for Connection {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Connection({})", self.peer.name)
    }
}

/// The error returned when the connection is closed.
#[derive(Debug)]
pub(crate) struct Closed;

impl Connection {
    pub(crate) fn new(peer: Peer, ends: Ends, limits: &Limits, metrics: ConnectionMetrics) -> Connection {
        Connection {
            outlet: Mutex::new(Outlet::new(peer.flags, limits.queue_bytes)),
            peer,
            ends,
            metrics,
            limits: limits.clone(),
            waiting_answers: AtomicUsize::new(0),
            large_done: Notify::new(),
            wake: Notify::new(),
            received: AtomicBool::new(true),
            closed: watch::Sender::new(None),
            roll: Roll::default(),
        }
    }

    /// Returns a number that is unique among this node's connections.
    pub(crate) fn number(&self) -> u64 {
        self.ends.port.id()
    }

    fn lock(&self) -> MutexGuard<'_, Outlet> {
        self.outlet.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn is_hidden(&self) -> bool {
        !self.peer.flags.contains(Flags::PUBLISHED)
    }

    pub(crate) fn is_closed(&self) -> bool {
        self.closed.borrow().is_some()
    }

    /// Closes the connection and discards queued data. Only the first reason is kept.
    pub(crate) fn close(&self, reason: DownReason) {
        let is_stopped = reason == DownReason::Stopped;
        if !self.closed.send_if_modified(|closed| closed.is_none() && closed.replace(reason).is_none()) {
            return;
        }
        let socket = {
            let mut outlet = self.lock();
            outlet.close();
            // A stopped node has no writer task left to close the socket.
            if is_stopped { outlet.take_socket() } else { None }
        };
        drop(socket);
        self.large_done.notify_waiters();
        self.wake.notify_one();
    }

    /// Waits until the connection is closed and returns the reason.
    pub(crate) async fn closed(&self) -> DownReason {
        let mut closed = self.closed.subscribe();
        match closed.wait_for(Option::is_some).await {
            Ok(reason) => reason.clone().unwrap_or(DownReason::ConnectionClosed),
            Err(_) => DownReason::ConnectionClosed,
        }
    }

    /// Writes newly queued data or wakes the writer task, as `next` requires.
    fn proceed(&self, next: Next) {
        match next {
            Next::Nothing => {}
            Next::Wake => self.wake.notify_one(),
            Next::Write(mut sink) => match sink.write_now() {
                Ok(cost) => {
                    self.record_batch(&mut sink);
                    let (wake, queued) = {
                        let mut outlet = self.lock();
                        outlet.give_back(cost);
                        (outlet.bring_back(sink), outlet.queued())
                    };
                    self.notify_released(cost, queued);
                    if wake {
                        self.wake.notify_one();
                    }
                }
                Err(_) => self.close(DownReason::ConnectionClosed),
            },
        }
    }

    /// Records a batch in the metrics.
    fn record_batch(&self, sink: &mut Sink) {
        let flow = std::mem::take(&mut sink.batch.flow);
        self.metrics.written.add(flow.bytes, flow.messages, flow.ticks);
    }

    /// Releases the queue capacity of written data.
    fn give_back(&self, cost: Cost) {
        let queued = {
            let mut outlet = self.lock();
            outlet.give_back(cost);
            outlet.queued()
        };
        self.notify_released(cost, queued);
    }

    /// Wakes blocked senders and updates the metrics after capacity was released.
    fn notify_released(&self, cost: Cost, queued: usize) {
        if cost.large > 0 || cost.large_reserve > 0 {
            self.large_done.notify_waiters();
        }
        self.metrics.queue_bytes.set(queued as f64);
    }

    /// Returns the number of bytes waiting to be written.
    pub(crate) fn queued(&self) -> usize {
        self.lock().queued()
    }
}

/// Methods for the reader task.
impl Connection {
    /// Returns whether the connection has too many links and monitors. Each of them, and each call in progress, holds
    /// an `Arc` of the connection, so no separate counter is needed.
    fn is_overtied(self: &Arc<Connection>) -> bool {
        Arc::strong_count(self) > self.limits.ties
    }

    /// Buffers outgoing signals until [`Connection::uncork`], while the reader handles a batch of frames.
    fn cork(&self) {
        self.lock().cork();
    }

    fn uncork(&self, frames: usize) {
        let next = self.lock().uncork_batch(frames);
        self.proceed(next);
    }

    fn hear(&self) {
        self.received.store(true, Ordering::Relaxed);
    }
}

/// Methods for the writer task.
impl Connection {
    fn open(&self, socket: Socket) {
        self.lock().open(socket);
        self.wake.notify_one();
    }

    async fn woken(&self) {
        self.wake.notified().await;
    }

    fn was_heard(&self) -> bool {
        self.received.swap(false, Ordering::Relaxed)
    }

    fn tick(&self) {
        let queued = {
            let mut outlet = self.lock();
            outlet.tick();
            outlet.queued()
        };
        // Keep the gauge current even when the peer is not reading.
        self.metrics.queue_bytes.set(queued as f64);
    }

    fn gathered(&self) -> Option<usize> {
        self.lock().gathered()
    }

    /// Takes the socket with the next batch, unless another task is writing.
    fn take(&self) -> Option<Box<Sink>> {
        let mut sink = self.lock().take_gathered()?;
        self.record_batch(&mut sink);
        Some(sink)
    }

    /// Continues after a batch was written. Returns the next batch, or puts the socket back if the queue is empty or it
    /// is worth waiting for more.
    fn written(&self, mut sink: Box<Sink>) -> Option<Box<Sink>> {
        let mut outlet = self.lock();
        if outlet.gathered().is_none() && outlet.refill(&mut sink) {
            drop(outlet);
            self.record_batch(&mut sink);
            return Some(sink);
        }
        outlet.bring_back(sink);
        None
    }

    fn take_socket(&self) -> Option<Box<Sink>> {
        self.lock().take_socket()
    }
}
