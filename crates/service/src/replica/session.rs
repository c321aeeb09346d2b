//! The process that serves the calls of one client. When the client exits or disconnects, its calls are abandoned.

use std::future::poll_fn;
use std::pin::pin;
use std::sync::atomic::Ordering;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use beamline_node::internal::activity::Count;
use beamline_node::internal::hosting::{self, DrainGuard, Rejection};
use beamline_node::{Process, Raise};
use beamline_term::codec::Rope;
use beamline_term::serde::from_bytes;
use beamline_term::{Atom, Term, atom};
use beamline_util::lock;
use tokio::time::Instant;

use super::lone_call::{LoneCall, MAX_INLINE_SIZE};
use super::statistics::{Ending, FunctionStatistics};
use super::{Exports, Replica, Work};
use crate::channel::{Channel, Endpoint, Outbox, Oversized, Peer, ProtocolError};
use crate::context::{CallTime, Output};
use crate::flow::Demand;
use crate::frame::{self, CallHeader, Frame};
use crate::packing::{OUTDATED, Unpacked, Unpacker};
use crate::resource::Holder;
use crate::running::{FinishedJob, RunningCalls, Streams};

/// While this much is queued for the client, functions cannot send messages, which have no other flow control.
const MAX_MESSAGE_BACKLOG: usize = 512 << 20;

pub(super) struct Session {
    replica: Arc<Replica>,
    /// The access rules for this process's node apply.
    client: Peer,
    outbox: Arc<Outbox>,
    calls: RunningCalls,
    lone_call: LoneCall,
    /// The exports that the client knows.
    announced: Mutex<Arc<Exports>>,
    unpacker: Mutex<Unpacker>,
}

/// What the calls that arrive together have in common.
struct Batch<'a> {
    arrived: Instant,
    exports: &'a Exports,
    undefined: &'a Arc<FunctionStatistics>,
    /// The function of the previous call, which the next one often repeats.
    last_function: Option<Function<'a>>,
    finished: Option<FinishedJob>,
    unpacker: &'a mut Unpacker,
}

/// An exported function.
#[derive(Clone, Copy)]
struct Function<'a> {
    key: &'a (Atom, usize),
    /// The atom's text. It is kept here because `Atom::as_str` checks the UTF-8 each time.
    name: &'a str,
    statistics: &'a Arc<FunctionStatistics>,
}

impl<'a> Batch<'a> {
    fn find(&mut self, key: &(Atom, usize)) -> Option<Function<'a>> {
        if self.last_function.is_none_or(|last| last.key != key) {
            let found = self.exports.functions.get_key_value(key);
            self.last_function = found.map(|(key, statistics)| Function { key, name: key.0.as_str(), statistics });
        }
        self.last_function
    }
}

impl Session {
    pub(super) fn new(replica: Arc<Replica>, client: Peer) -> Session {
        replica.clients.fetch_add(1, Ordering::Relaxed);
        let outbox = Arc::new(Outbox::new(Some(replica.node.clone())));
        let holder = Holder::new(client.pid.clone(), Some(replica.node.name().to_atom()));
        let calls = RunningCalls::new(Arc::clone(&outbox) as _, client.level, Some(holder), Some(replica.node.clone()));
        replica.add_calls(client.pid.node(), calls.table());
        Session {
            replica,
            client,
            outbox,
            calls,
            lone_call: LoneCall::default(),
            announced: Mutex::default(),
            unpacker: Mutex::default(),
        }
    }

    pub(super) async fn run(self, me: Process) {
        let Some(channel) = Channel::accept(me, self.client.clone()).await else { return };
        self.announce(&self.replica.exports.load());
        let mut channel = pin!(channel.run(&self.replica.node, &self));
        poll_fn(|context| {
            self.lone_call.finish_or_spawn(&self.outbox, context);
            let polled = channel.as_mut().poll(context);
            self.lone_call.start(context);
            polled
        })
        .await;
    }

    /// Describes the exports to the client, unless it knows them.
    fn announce(&self, exports: &Arc<Exports>) {
        let mut announced = lock(&self.announced);
        if !Arc::ptr_eq(&announced, exports) {
            *announced = Arc::clone(exports);
            self.outbox.push_term(frame::READY, 0, exports.description.clone());
        }
    }

    /// Fails a call whose frame was dropped for its size, in a form that no client repeats until its timeout.
    #[cold]
    fn reject_oversized(&self, frame: &Frame, work: Work) -> Result<(), ProtocolError> {
        let Oversized { kind, too_large, .. } = Oversized::read(&frame.payload)?;
        if kind == frame::ITEM {
            self.calls.end_items(frame.call, Err(too_large.to_string()));
            return Ok(());
        }
        if !matches!(kind, frame::CALL | frame::STREAM) {
            return Err(ProtocolError("a term above the limit for a message"));
        }
        if work == Work::Forwarding {
            let text = format!("{} dropped the request, because {too_large}", self.replica.node.name());
            reply(&self.outbox, frame.call, Err(Raise::error((atom("entity"), atom("invalid_request"), text))));
        } else {
            reject(&self.outbox, frame.call, "not_understood", Raise::error(too_large.reason()));
        }
        Ok(())
    }

    fn start_call(
        &self,
        Frame { kind, call: id, mut payload }: Frame,
        batch: &mut Batch<'_>,
    ) -> Result<(), ProtocolError> {
        let Replica { node, name: module, .. } = &*self.replica;
        let size = payload.len();
        let header = CallHeader::split(&mut payload).ok_or(ProtocolError("a call without a header"))?;
        let (function, arguments) = frame::read_request(payload).map_err(|_| ProtocolError("an invalid call"))?;
        let (function, has_source) = frame::split_source(function);
        let fingerprint = |arity| node.fingerprint((module, function.as_str()), arity);
        let unpacked = batch.unpacker.read(arguments, fingerprint).ok_or(ProtocolError("an invalid packed call"))?;
        let Unpacked::Arguments(arguments, form) = unpacked else {
            self.outbox.push_term(frame::RETURN, id, OUTDATED.into());
            return Ok(());
        };
        let size = size.max(arguments.len());
        let started = batch.arrived;
        let key = (function, hosting::arity(&arguments));
        let (function, statistics) = match batch.find(&key) {
            Some(Function { name, statistics, .. }) => (name, statistics),
            None => (key.0.as_str(), batch.undefined),
        };

        if let Some(reason) = hosting::node_rejection(node, &self.client.pid) {
            let why = if reason == "draining" { reason } else { "overloaded" };
            statistics.record(reject(&self.outbox, id, why, Raise::error(atom(reason))), started);
            return Ok(());
        }
        let is_stream = kind == frame::STREAM;
        let call = hosting::dispatch(node, self.client.pid.node(), (module, function), arguments, header.trace);
        let time = CallTime { arrived: started, timeout: header.timeout, hint: header.hint };
        let streams = Streams { items: is_stream.then(|| form.clone()), has_source };
        let mut job = self.calls.prepare_after(batch.finished.take(), id, call, streams, time);
        if let Some(outcome) = job.try_inline() {
            batch.finished = Some(job.finish());
            statistics.record(reply(&self.outbox, id, form.apply(outcome)), started);
            return Ok(());
        }
        let drain_guard = DrainGuard::for_call(node, &self.client.pid);
        let permit = hosting::count_call(node, size);
        let running = statistics.start();
        let outbox = Arc::clone(&self.outbox);
        let (name, method) = job.method().unzip();
        let label = name.filter(|_| !is_stream && !has_source).map(|name| (name, started));
        let timeout = header.timeout.filter(|_| !has_source);
        let call = self.calls.register(job, timeout, label, move |outcome| {
            let ending = match outcome {
                Some(outcome) => reply(&outbox, id, form.apply(outcome)),
                None if is_stream => Ending::Ok,
                None => {
                    // The caller's own timer can end a moment before ours.
                    let is_late = timeout.is_some_and(|timeout| started.elapsed() >= timeout - timeout / 10);
                    method.unwrap_or_default().count(if is_late { Count::Timeouts } else { Count::Abandoned });
                    Ending::Cancelled
                }
            };
            running.record(ending, started);
            drop(drain_guard);
            (running, permit)
        });
        if batch.exports.work == Work::Forwarding && size <= MAX_INLINE_SIZE {
            self.lone_call.keep_or_spawn(call);
        } else {
            tokio::spawn(call);
        }
        Ok(())
    }
}

/// Sends a call's last frame.
fn reply(outbox: &Outbox, id: u64, outcome: Result<Rope, Raise>) -> Ending {
    let rejection = outcome.as_ref().err().and_then(Raise::rejection);
    match (outcome, rejection) {
        (Err(raise), Some(Rejection::NotUnderstood)) => reject(outbox, id, "not_understood", raise),
        (Err(raise), Some(Rejection::Overloaded)) => reject(outbox, id, "overloaded", raise),
        (outcome, _) => {
            let (kind, term) = frame::reply(outcome);
            let _ = outbox.send_rope(kind, id, term);
            if kind == frame::RETURN { Ending::Ok } else { Ending::Error }
        }
    }
}

fn reject(outbox: &Outbox, id: u64, why: &'static str, raise: Raise) -> Ending {
    outbox.push_term(frame::REJECTED, id, frame::encoded(&(atom(why), frame::exception(raise)).into()));
    Ending::Rejected
}

impl Endpoint for Session {
    fn outbox(&self) -> &Outbox {
        &self.outbox
    }

    fn handle(&self, frames: impl Iterator<Item = Frame>) -> Result<(), ProtocolError> {
        let Replica { node, exports, undefined, .. } = &*self.replica;
        if self.outbox.size() > node.limits().max_backlog() {
            return Err(ProtocolError("requests without reading the replies"));
        }
        let exports = exports.load();
        self.announce(&exports);
        let unpacker = &mut lock(&self.unpacker);
        let mut batch = Batch {
            arrived: Instant::now(),
            exports: &exports,
            undefined,
            last_function: None,
            finished: None,
            unpacker,
        };
        // Take the guard first, so that a drain either waits for a call or has already rejected it.
        let _drain_guard = DrainGuard::for_call(node, &self.client.pid);
        for frame in frames {
            match frame.kind {
                frame::CALL | frame::STREAM => self.start_call(frame, &mut batch)?,
                frame::DEMAND => {
                    let demand = Demand::read(&frame.payload).ok_or(ProtocolError("an invalid demand"))?;
                    self.calls.add_demand(frame.call, demand);
                }
                frame::ITEM | frame::ITEMS => self.calls.add_items(frame)?,
                frame::END => self.calls.end_items(frame.call, Ok(())),
                frame::CLOSE => {
                    let resource = from_bytes(&frame.payload).map_err(|_| ProtocolError("an invalid resource"))?;
                    self.calls.close_resource(frame.call, resource);
                }
                frame::CANCEL => {
                    self.calls.cancel(frame.call);
                    self.outbox.withdraw(frame.call, Duration::ZERO);
                }
                frame::OVERSIZED => self.reject_oversized(&frame, batch.exports.work)?,
                frame::PROBE => self.outbox.push_term(frame::PROBE, 0, frame::encoded(&Term::nil())),
                _ => {}
            }
        }
        Ok(())
    }

    fn is_busy(&self) -> bool {
        !self.calls.is_empty()
    }
}

impl Drop for Session {
    fn drop(&mut self) {
        self.outbox.close();
        self.replica.clients.fetch_sub(1, Ordering::Relaxed);
    }
}

impl Output for Outbox {
    fn send(&self, kind: u8, call: u64, term: Vec<u8>) -> Result<(), Raise> {
        if kind == frame::MESSAGE && self.size() >= MAX_MESSAGE_BACKLOG {
            return Err(Raise::runtime_error("cannot send a message: 512 MiB are queued for the caller"));
        }
        self.push_term(kind, call, term);
        Ok(())
    }

    fn send_rope(&self, kind: u8, call: u64, term: Rope) -> Result<(), Raise> {
        match term.into_buffer() {
            Ok(term) => self.push_term(kind, call, term),
            Err(term) => _ = self.push_pieces(kind, call, &[frame::TERM_VERSION], &term.into_pieces()),
        }
        Ok(())
    }

    fn is_open(&self) -> bool {
        Outbox::is_open(self)
    }
}
