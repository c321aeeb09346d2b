//! Reads requests and runs them. A quick call runs on the reading thread, so it wakes no other thread.

use std::sync::Arc;

use beamline_node::Raise;
use beamline_node::dispatcher::Dispatcher;
use beamline_service::internal::RunningCalls;
use beamline_term::serde::from_bytes;

use crate::BoxError;
use crate::frame::{self, Frame};
use crate::pipes::{self, BUFFER_SIZE, Input, Pipe};

/// Serves requests until the VM stops the program. The replies to one batch of requests go out in one write.
pub(crate) fn serve(input: &mut Input, dispatcher: &Dispatcher) -> Result<(), BoxError> {
    let calls = RunningCalls::new(Arc::new(Pipe));
    let mut replies = Vec::new();
    loop {
        let Frame { kind, call: id, payload } = input.read()?;
        match kind {
            frame::CALL | frame::STREAM => {
                let (function, arguments) = frame::read_request(&payload)?;
                let call = dispatcher.dispatch(function.as_str(), arguments);
                let mut job = calls.prepare(id, call, kind == frame::STREAM);
                match job.try_inline() {
                    Some(outcome) => append_reply(&mut replies, id, outcome),
                    None => calls.spawn(job, None, move |outcome| write_reply(id, outcome)),
                }
            }
            frame::DEMAND => calls.add_demand(id, from_bytes(&payload)?),
            frame::CANCEL => calls.cancel(id),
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

/// Ends a call that ran in a task. A cancelled call also gets a reply, so that the VM can detect a stuck program.
fn write_reply(id: u64, outcome: Option<Result<Vec<u8>, Raise>>) {
    let mut reply = Vec::new();
    append_reply(&mut reply, id, outcome.unwrap_or_else(|| Err(Raise::exit("cancelled"))));
    pipes::write(&reply);
}

fn append_reply(out: &mut Vec<u8>, id: u64, outcome: Result<Vec<u8>, Raise>) {
    let (kind, term) = frame::reply(outcome);
    frame::append(out, kind, id, &term);
}
