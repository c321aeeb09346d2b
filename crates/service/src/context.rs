//! What a running function knows about its call, so that it can send items and messages to its caller.

use std::any::Any;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::{Arc, Mutex, Weak};
use std::time::Duration;

use beamline_node::internal::hosting::{self, CALL_CONTEXT};
use beamline_node::{Module, Node, Raise};
use beamline_term::codec::Rope;
use beamline_term::{Pid, serde};
use beamline_util::lock;
use tokio::time::Instant;

use crate::flow::{Intake, Producer};
use crate::frame;
use crate::level::Level;
use crate::resource::Holder;

/// The way from running functions to their callers: the pipe of a port, or the channel of a session.
pub(crate) trait Output: Send + Sync + 'static {
    /// Sends a frame without waiting for its receiver. `term` has no version byte.
    fn send(&self, kind: u8, call: u64, term: Vec<u8>) -> Result<(), Raise>;

    /// Like [`send`](Output::send), for a term whose large binaries need not be copied.
    fn send_rope(&self, kind: u8, call: u64, term: Rope) -> Result<(), Raise> {
        self.send(kind, call, term.into_vec())
    }

    /// Returns whether the other end is still there.
    fn is_open(&self) -> bool;
}

/// A port or a node that can deliver the messages that are sent outside a call.
pub(crate) trait Messenger: Send + Sync + 'static {
    /// Sends an encoded message, or returns `false` if its recipient is out of reach.
    fn deliver(&self, to: &Pid, message: &[u8]) -> bool;
}

/// The messengers of this program, oldest first.
static MESSENGERS: Mutex<Vec<Weak<dyn Messenger>>> = Mutex::new(Vec::new());

/// Lets [`send`] use a messenger for as long as it lives.
pub(crate) fn add_messenger(messenger: Weak<dyn Messenger>) {
    let mut messengers = lock(&MESSENGERS);
    messengers.retain(|other| other.strong_count() > 0);
    messengers.push(messenger);
}

/// The other end of a port or a session.
pub(crate) struct Caller {
    pub(crate) output: Arc<dyn Output>,
    /// The level of the client or the VM.
    pub(crate) level: Level,
    /// `None` if it cannot receive resources.
    pub(crate) holder: Option<Holder>,
    /// The node that runs its calls, or `None` in a port.
    pub(crate) node: Option<Node>,
}

/// A call that a port or a replica is running.
pub(crate) struct CallContext {
    pub(crate) id: u64,
    pub(crate) caller: Arc<Caller>,
    /// Sends the call's items, if it is a stream.
    pub(crate) producer: Option<Arc<Producer>>,
    /// Holds the items for its source, if it has one.
    pub(crate) intake: Option<Arc<Intake>>,
    pub(crate) time: CallTime,
    pub(crate) is_abandoned: AtomicBool,
}

/// How long the callers of a call wait.
#[derive(Clone, Copy)]
pub(crate) struct CallTime {
    /// When the call arrived.
    pub(crate) arrived: Instant,
    /// How much longer its caller was going to wait then, if that is known.
    pub(crate) timeout: Option<Duration>,
    /// How soon a caller further up the chain gives up, if that is earlier. It only tells an overloaded queue what to reject.
    pub(crate) hint: Option<Duration>,
}

impl hosting::CallContext for CallContext {
    fn deadline(&self) -> Option<Instant> {
        if self.is_abandoned.load(Relaxed) {
            return None;
        }
        self.time.arrived.checked_add(self.time.hint.or(self.time.timeout)?)
    }
}

impl CallContext {
    /// Returns the call that this task or blocking thread is running.
    pub(crate) fn current() -> Option<Arc<CallContext>> {
        let context: Arc<dyn Any + Send + Sync> = CALL_CONTEXT.try_with(Option::clone).ok()??;
        context.downcast().ok()
    }

    pub(crate) fn send(&self, kind: u8, value: &(impl ::serde::Serialize + ?Sized)) -> Result<(), Raise> {
        self.caller.output.send(kind, self.id, encode(value)?)
    }
}

/// Returns the id of the running call, if it came through the pipe of a port.
#[cfg_attr(not(all(feature = "port", unix)), allow(dead_code))]
pub(crate) fn call_id() -> Option<u64> {
    let call = CallContext::current()?;
    call.caller.holder.as_ref()?.is_port().then_some(call.id)
}

/// Returns how much longer the caller of the running service call was going to wait when the call arrived.
pub fn call_timeout() -> Option<Duration> {
    CallContext::current()?.time.timeout
}

/// Makes a module's functions log their faults, and adds their names to their log lines.
pub fn mark_service(module: &Module) {
    module.mark_service(stream_has_ended);
}

/// Returns whether the running call is a stream whose reader has stopped.
fn stream_has_ended() -> bool {
    CallContext::current().is_some_and(|call| call.producer.as_deref().is_some_and(Producer::is_closed))
}

/// Sends a message to a process, for example to report progress. It works in a service and under the Mix package.
///
/// If a function sends it, it arrives before the function's result. Any other task or thread can also send, to a process
/// on a connected node. Like `send/2`, it never waits for the recipient.
///
/// # Errors
/// Fails if the message cannot be encoded or exceeds 512 MiB, or if the recipient is out of reach. In a service, it also
/// fails while 512 MiB are queued for the caller.
pub fn send(to: &Pid, message: &(impl ::serde::Serialize + ?Sized)) -> Result<(), Raise> {
    if let Some(call) = CallContext::current().filter(|call| call.caller.output.is_open()) {
        if let Some(producer) = &call.producer {
            producer.flush();
        }
        return call.send(frame::MESSAGE, &(to, message));
    }
    let message = encode(message)?;
    let messengers: Vec<Arc<dyn Messenger>> = lock(&MESSENGERS).iter().filter_map(Weak::upgrade).collect();
    for messenger in &messengers {
        if messenger.deliver(to, &message) {
            return Ok(());
        }
    }
    let reason = if messengers.is_empty() {
        "the program serves no module; call `Node::serve` or `beamline::port::serve` first"
    } else {
        "its node is not connected"
    };
    Err(Raise::runtime_error(format!("cannot send to {to:?}: {reason}")))
}

fn encode(value: &(impl ::serde::Serialize + ?Sized)) -> Result<Vec<u8>, Raise> {
    let mut term = Vec::new();
    serde::write(value, &mut term)?;
    frame::check_size(&term)?;
    Ok(term)
}
