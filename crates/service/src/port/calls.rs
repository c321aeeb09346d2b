//! Reads requests and runs them. A quick call runs on the reading thread, so it wakes no other thread.

use std::sync::Arc;
use std::time::Duration;

use beamline_node::Raise;
use beamline_node::dispatcher::Dispatcher;
use beamline_term::codec::Rope;
use beamline_term::serde::from_bytes;
use tokio::time::Instant;

use crate::channel::Inbox;
use crate::context::CallTime;
use crate::flow::Demand;
use crate::level::Level;
use crate::packing::{OUTDATED, Unpacked, Unpacker};
use crate::port::abandoned::AbandonedCalls;
use crate::port::frame::{self, Frame};
use crate::port::pipes::{self, BUFFER_SIZE, Input, Pipe};
use crate::port::{BoxError, callbacks};
use crate::resource::Holder;
use crate::running::{RunningCalls, Streams};

struct Server<'a> {
    /// There is at least one. The first gets the calls that name no module.
    modules: &'a [Dispatcher],
    calls: RunningCalls,
    abandoned: Arc<AbandonedCalls>,
    unpacker: Unpacker,
    /// The replies to one batch of requests, which go out in one write.
    replies: Vec<u8>,
    /// When that batch arrived.
    arrived: Option<Instant>,
}

/// How long the program can drain if the VM names no time. It kills the program after a second.
const SHORT_DRAIN_TIME: Duration = Duration::from_millis(800);

/// Serves requests until the VM stops the program. Returns the time that it has to drain, and its calls.
pub(crate) fn serve(
    input: &mut Input,
    modules: &[Dispatcher],
    level: Level,
    holder: Option<Holder>,
    abandoned: Arc<AbandonedCalls>,
) -> Result<(Duration, RunningCalls), BoxError> {
    let mut server = Server {
        modules,
        calls: RunningCalls::new(Arc::new(Pipe), level, holder, None),
        abandoned,
        unpacker: Unpacker::default(),
        replies: Vec::new(),
        arrived: None,
    };
    let mut inbox = Inbox::new(frame::MAX_TERM_SIZE);
    loop {
        let frame = input.read()?;
        match frame.kind {
            frame::STOP => {
                let drain_time = from_bytes(&frame.payload).map_or(SHORT_DRAIN_TIME, Duration::from_millis);
                return Ok((drain_time, server.calls));
            }
            frame::PART => {
                // The VM only sends a few parts ahead, so that small requests need not queue behind the rest.
                frame::append_header(&mut server.replies, frame::TAKEN, 0, 0);
                server.flush();
                let mut frames = Vec::new();
                let mut collect = |frame| {
                    frames.push(frame);
                    Ok(())
                };
                inbox.read_part(&frame, &mut collect).map_err(|error| format!("the VM sent {}", error.0))?;
                for frame in frames {
                    server.handle(frame)?;
                }
            }
            _ => server.handle(frame)?,
        }
        if !input.has_frame() || server.replies.len() >= BUFFER_SIZE {
            server.flush();
        }
    }
}

impl Server<'_> {
    fn handle(&mut self, Frame { kind, call: id, mut payload }: Frame) -> Result<(), BoxError> {
        match kind {
            frame::CALL | frame::STREAM => {
                let hint = frame::split_hint(&mut payload);
                let time = CallTime { arrived: *self.arrived.get_or_insert_with(Instant::now), timeout: None, hint };
                let (module, function, arguments) = frame::read_call(&payload)?;
                let (function, has_source) = frame::split_source(function);
                let dispatcher = match module {
                    Some(name) => self.modules.iter().find(|dispatcher| dispatcher.module() == name),
                    None => self.modules.first(),
                };
                let Some(dispatcher) = dispatcher else {
                    self.reply(id, Err(Raise::error(beamline_term::atom("undef"))));
                    return Ok(());
                };
                let fingerprint = |arity| dispatcher.fingerprint(function.as_str(), arity);
                let unpacked =
                    self.unpacker.read(arguments, fingerprint).ok_or("the VM sent an invalid packed call")?;
                let Unpacked::Arguments(arguments, form) = unpacked else {
                    self.reply(id, Ok(OUTDATED.to_vec().into()));
                    return Ok(());
                };
                let call = dispatcher.dispatch(function.as_str(), arguments);
                let streams = Streams { items: (kind == frame::STREAM).then(|| form.clone()), has_source };
                let mut job = self.calls.prepare(id, call, streams, time);
                match job.try_inline() {
                    Some(outcome) => self.reply(id, form.apply(outcome)),
                    None => self.calls.spawn(job, move |outcome| write_reply(id, form.apply(outcome))),
                }
            }
            frame::DEMAND => self.calls.add_demand(id, Demand::read(&payload).ok_or("the VM sent an invalid demand")?),
            frame::ITEM | frame::ITEMS => {
                let added = self.calls.add_items(Frame { kind, call: id, payload });
                added.map_err(|error| format!("the VM sent {}", error.0))?;
            }
            frame::END => self.calls.end_items(id, Ok(())),
            frame::CANCEL => self.cancel(id),
            frame::CLOSE => self.calls.close_resource(id, from_bytes(&payload)?),
            frame::RETURN | frame::RAISE => callbacks::finish(Frame { kind, call: id, payload }),
            _ => return Err(format!("cannot read a request: its kind {kind} is unknown").into()),
        }
        Ok(())
    }

    /// Confirms a cancellation from a new task. That shows the VM that the program still reads, and has a free worker.
    fn cancel(&self, id: u64) {
        let Some(call) = self.calls.cancel(id) else { return };
        let abandoned = Arc::clone(&self.abandoned);
        tokio::spawn(async move {
            let confirm = || write_reply(id, Err(Raise::exit("cancelled")));
            if let Some(why) = abandoned.watch(call, confirm).await {
                tracing::error!("{why}; let it check `is_cancelled()`, or give its callers a longer timeout");
                let _ = pipes::send(frame::STUCK, 0, &());
            }
        });
    }

    fn reply(&mut self, id: u64, outcome: Result<Rope, Raise>) {
        let (kind, term) = frame::reply(outcome);
        if term.len() <= frame::MAX_SMALL_SIZE {
            frame::append(&mut self.replies, kind, id, &term.into_vec());
        } else {
            write_last(kind, id, term);
        }
    }

    fn flush(&mut self) {
        pipes::write(&self.replies);
        self.replies.clear();
        self.arrived = None;
    }
}

/// Ends a call that ran in a task.
fn write_reply(id: u64, outcome: Result<Rope, Raise>) {
    let (kind, term) = frame::reply(outcome);
    write_last(kind, id, term);
}

/// Writes a call's last frame. A large one takes milliseconds, which neither the reader nor a worker can spare.
fn write_last(kind: u8, id: u64, term: Rope) {
    if term.len() <= frame::MAX_SMALL_SIZE {
        pipes::write_frame(kind, id, term);
    } else {
        beamline_util::threads::spawn_blocking(move || pipes::write_frame(kind, id, term));
    }
}
