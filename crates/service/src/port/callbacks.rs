//! Calls from this program to the functions that the Elixir application has allowed.

use std::collections::BTreeMap;
use std::sync::Mutex;
use std::sync::atomic::{AtomicU64, Ordering};

use beamline_node::internal::hosting::argument_list;
use beamline_node::{FunctionName, Raise};
use beamline_term::codec::{Decoder, encode};
use beamline_term::internal::read_reply;
use beamline_term::serde::from_bytes;
use beamline_term::{Atom, Term};
use beamline_util::lock;
use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::sync::oneshot;

use crate::context::call_id;
use crate::port::frame::{self, Frame};
use crate::port::pipes;

static LAST_ID: AtomicU64 = AtomicU64::new(0);
static PENDING: Mutex<BTreeMap<u64, oneshot::Sender<Frame>>> = Mutex::new(BTreeMap::new());

tokio::task_local! {
    /// Set while the program's `init` runs, when no thread reads the replies.
    pub(crate) static IN_INIT: ();
}

/// Cancels a call that is dropped before its reply.
struct PendingCall(u64);

impl Drop for PendingCall {
    fn drop(&mut self) {
        let is_pending = lock(&PENDING).remove(&self.0).is_some();
        if is_pending {
            let _ = pipes::send(frame::CANCEL, self.0, &());
        }
    }
}

/// Encodes a call. This happens before the future runs, so that the arguments need not be `Send`.
pub(crate) fn request(name: &FunctionName, arguments: &impl Serialize) -> Result<Vec<u8>, Raise> {
    let mut term = Vec::new();
    if let Some(call) = call_id() {
        term.push(0);
        term.extend(call.to_be_bytes());
    }
    encode::tuple_header(&mut term, 3);
    encode::atom(&mut term, &name.module);
    encode::atom(&mut term, &name.function);
    term.extend(argument_list(arguments)?);
    frame::check_size(&term)?;
    Ok(term)
}

pub(crate) async fn call<T: DeserializeOwned>(request: Vec<u8>) -> Result<T, Raise> {
    if !pipes::is_open() {
        return Err(Raise::runtime_error("cannot call Elixir: `beamline::port::serve` is not running"));
    }
    if IN_INIT.try_with(|()| ()).is_ok() {
        return Err(Raise::runtime_error("cannot call Elixir from the program's `init`; spawn a task for the call"));
    }
    let call = PendingCall(LAST_ID.fetch_add(1, Ordering::Relaxed) + 1);
    let (sender, receiver) = oneshot::channel();
    lock(&PENDING).insert(call.0, sender);
    pipes::write_frame(frame::CALLBACK, call.0, request.into());
    let Frame { kind, payload, .. } = receiver.await.map_err(Raise::from_error)?;
    if kind == frame::RETURN {
        let mut decoder = Decoder::new(&payload);
        decoder.version().map_err(Raise::from_error)?;
        return Ok(read_reply(&mut decoder)?);
    }
    let (class, reason): (Atom, Term) = from_bytes(&payload)?;
    Err(match class.as_str() {
        "throw" => Raise::throw(reason),
        "exit" => Raise::exit(reason),
        _ => Raise::error(reason),
    })
}

/// Passes the VM's reply to its caller, unless that has given up.
pub(crate) fn finish(reply: Frame) {
    if let Some(caller) = lock(&PENDING).remove(&reply.call) {
        let _ = caller.send(reply);
    }
}
