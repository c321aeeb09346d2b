//! Reads requests and runs them. A quick call runs on the reading thread, so it wakes no other thread.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use beamline_node::dispatcher::{DispatchedCall, Dispatcher};
use beamline_node::{Kind, Raise};
use beamline_term::codec::{Decoder, encode};
use beamline_term::serde::{from_bytes, read};
use beamline_term::{Atom, atom};
use bytes::Bytes;
use tokio::sync::{Semaphore, oneshot};

use crate::BoxError;
use crate::frame::{self, Frame};
use crate::pipes::{self, BUFFER_SIZE, Input};

/// A call that runs in a task. Dropping this cancels it.
struct RunningCall {
    /// The number of items that the call may still send, if it is a stream.
    demand: Option<Arc<Semaphore>>,
    _cancel: oneshot::Sender<()>,
}

impl Drop for RunningCall {
    fn drop(&mut self) {
        if let Some(demand) = &self.demand {
            demand.close();
        }
    }
}

fn running() -> MutexGuard<'static, BTreeMap<u64, RunningCall>> {
    static RUNNING: Mutex<BTreeMap<u64, RunningCall>> = Mutex::new(BTreeMap::new());
    RUNNING.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Returns the demand of a stream that is still running.
pub(crate) fn demand(call: u64) -> Option<Arc<Semaphore>> {
    running().get(&call)?.demand.clone()
}

/// Serves requests until the VM stops the program. The replies to one batch of requests go out in one write.
pub(crate) fn serve(input: &mut Input, dispatcher: &Dispatcher) -> Result<(), BoxError> {
    let mut replies = Vec::new();
    loop {
        let Frame { kind, call: id, term } = input.read()?;
        match kind {
            frame::CALL => {
                let mut call = dispatch(dispatcher, &term)?;
                match call.try_inline() {
                    Some(outcome) => append_reply(&mut replies, id, outcome),
                    None => spawn(id, call, None),
                }
            }
            frame::STREAM => spawn(id, dispatch(dispatcher, &term)?, Some(Arc::new(Semaphore::new(0)))),
            frame::DEMAND => {
                if let Some(demand) = demand(id) {
                    demand.add_permits(from_bytes::<u8>(&term)?.into());
                }
            }
            frame::CANCEL => drop(running().remove(&id)),
            frame::STOP => return Ok(()),
            _ => return Err(format!("cannot read a request: its kind {kind} is unknown").into()),
        }
        if !input.has_frame() || replies.len() >= BUFFER_SIZE {
            pipes::write(&replies);
            replies.clear();
            replies.shrink_to(2 * BUFFER_SIZE);
        }
    }
}

/// Prepares the call for `{Function, Arguments}`.
fn dispatch(dispatcher: &Dispatcher, request: &Bytes) -> Result<DispatchedCall, BoxError> {
    let mut decoder = Decoder::new(request);
    decoder.version()?;
    decoder.tuple_header()?;
    let function: Atom = read(&mut decoder)?;
    Ok(dispatcher.dispatch(function.as_str(), decoder.rest()))
}

fn spawn(id: u64, call: DispatchedCall, demand: Option<Arc<Semaphore>>) {
    let (_cancel, cancelled) = oneshot::channel();
    running().insert(id, RunningCall { demand, _cancel });
    tokio::spawn(async move {
        let outcome = tokio::select! {
            biased;
            _ = cancelled => Err(Raise::exit("cancelled")),
            outcome = call.run() => outcome,
        };
        running().remove(&id);
        let mut reply = Vec::new();
        append_reply(&mut reply, id, outcome);
        pipes::write(&reply);
    });
}

fn append_reply(out: &mut Vec<u8>, id: u64, outcome: Result<Vec<u8>, Raise>) {
    let (kind, term) = match outcome {
        Ok(value) => (frame::RETURN, value),
        Err(raise) => (frame::RAISE, encode_exception(raise)),
    };
    if let Err(too_large) = frame::append(out, kind, id, &term) {
        append_reply(out, id, Err(too_large));
    }
}

/// Encodes `{Class, Reason, Stack}`.
fn encode_exception(raise: Raise) -> Vec<u8> {
    let class = match raise.kind {
        Kind::Error => "error",
        Kind::Throw => "throw",
        Kind::Exit => "exit",
    };
    let mut out = Vec::new();
    let stack = raise.stack();
    encode::term(&mut out, &(atom(class), raise.reason, stack).into());
    out
}
