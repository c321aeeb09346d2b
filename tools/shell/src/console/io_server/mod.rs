//! The server side of the Erlang I/O protocol, modelled on kernel's `group`. It acts as group leader for remote code,
//! and connects that code's input and output to a local device.

mod library;
mod read;

use std::pin::{Pin, pin};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use beamline_node::internal::io_protocol::{IoFunction, IoOptions, IoRequest, error_reply, is_error};
use beamline_node::{Message, Node, Process};
use beamline_proto::NodeName;
use beamline_term::{Atom, Encoding, Pid, Term, atom};
use beamline_util::lock;
use tokio::sync::oneshot;

pub use library::{LibraryCall, LibraryReply};
use read::Reader;

/// A future for one line of input, including its newline, or `None` at the end of input. Dropping it cancels the read.
pub type ReadLineFuture = Pin<Box<dyn Future<Output = Option<String>> + Send>>;

/// A terminal, or anything else that can show output and provide input.
#[diagnostic::on_unimplemented(
    message = "`{Self}` is not an I/O device",
    note = "a device prints text: `impl Device for Screen {{ fn print(&self, text: &str) {{ .. }} }}`"
)]
pub trait Device: Send + Sync + 'static {
    /// Prints text.
    fn print(&self, text: &str);

    /// Prints the prompt and reads a line. The default implementation reports the end of input.
    fn read_line(self: Arc<Self>, _prompt: String) -> ReadLineFuture {
        Box::pin(std::future::ready(None))
    }

    /// Returns the size in columns and rows, if the device has one.
    fn size(&self) -> Option<(u16, u16)> {
        None
    }

    /// Returns how long a process should pause after printing, for backpressure. The default is zero.
    fn pressure(&self) -> Duration {
        Duration::ZERO
    }

    /// Returns whether the device supports input. If it does not, read requests fail with `enotsup`.
    fn reads(&self) -> bool {
        true
    }

    /// Runs a library function in place of the node, without blocking. Returns `None` if the device does not implement
    /// the module, which is the default.
    fn call(&self, _call: LibraryCall<'_>) -> Option<LibraryReply> {
        None
    }
}

/// The memory limit for queued output. Clients normally wait for each reply, but nothing forces them to.
const MAILBOX_LIMIT: usize = 32 << 20;

/// A device's options, which its evaluator also changes.
pub(crate) type SharedOptions = Arc<Mutex<IoOptions>>;

/// Spawns a process that serves `device` until `stopped` completes or the node stops.
pub(crate) fn serve(
    node: &Node,
    device: Arc<dyn Device>,
    options: SharedOptions,
    stopped: oneshot::Receiver<()>,
) -> Pid {
    let weak = node.weak();
    let reader = Reader::new(&weak, Arc::clone(&device), Arc::clone(&options));
    let mut server = Server { responder: Responder { node: weak, device, options }, reader };
    node.spawn(move |mut me| async move {
        me.set_mailbox_limit(MAILBOX_LIMIT);
        tokio::select! {
            () = server.run(&mut me) => {}
            _ = stopped => {}
        }
        // Exit with a reason other than `normal`, so that linked workers exit too.
        match me.exit(atom("shutdown")).await {}
    })
}

/// An `{io_request, From, ReplyAs, Request}` message.
struct IoMessage {
    from: Pid,
    reply_as: Term,
    requests: Vec<IoRequest>,
}

impl IoMessage {
    fn read(message: &Message) -> Option<IoMessage> {
        if !message.is_tagged("io_request", 4) {
            return None;
        }
        match message.term().ok()?.as_tuple()? {
            [_, Term::Pid(from), reply_as, request] => Some(IoMessage {
                from: from.clone(),
                reply_as: reply_as.clone(),
                requests: IoRequest::parse_all(request),
            }),
            _ => None,
        }
    }

    async fn reply(&self, me: &Process, result: Term) {
        let reply = Term::from((atom("io_reply"), self.reply_as.clone(), result));
        // The client may have exited.
        let _ = me.send(&self.from, &reply).await;
    }

    /// Returns whether the message asks for input, and so must wait for an earlier read.
    fn reads(&self) -> bool {
        self.requests.iter().any(|request| matches!(request, IoRequest::Read(..)))
    }
}

struct Server {
    responder: Responder,
    reader: Reader,
}

impl Server {
    async fn run(&mut self, me: &mut Process) {
        while let Some(message) = me.receive().await {
            if let Some(message) = IoMessage::read(&message)
                && let Some(reply) = self.handle(me, &message).await
            {
                message.reply(me, reply).await;
            }
        }
    }

    /// Runs a message's requests and returns the reply, or `None` if the client exits during a read.
    async fn handle(&mut self, me: &mut Process, message: &IoMessage) -> Option<Term> {
        let mut reply = Term::atom("ok");
        for request in &message.requests {
            reply = match request {
                IoRequest::Read(encoding, prompt, amount) if self.responder.device.reads() => {
                    let reading = self.reader.read(&message.from, amount, prompt, *encoding);
                    respond_while_reading(me, &self.responder, &message.from, reading).await?
                }
                _ => self.responder.respond(&message.from, request).await,
            };
            if is_error(&reply) {
                break;
            }
        }
        Some(reply)
    }
}

/// Waits for input while serving all other requests. If the client exits first, cancels the read and returns `None`.
async fn respond_while_reading(
    me: &mut Process,
    responder: &Responder,
    from: &Pid,
    reading: impl Future<Output = Term>,
) -> Option<Term> {
    let monitor = me.monitor(from);
    let mut reading = pin!(reading);
    let reply = loop {
        let is_down = |message: &Message| message.as_down().is_some_and(|down| down.reference == monitor);
        let needs_no_input = |message: &Message| IoMessage::read(message).is_some_and(|message| !message.reads());
        let message = tokio::select! {
            reply = &mut reading => break Some(reply),
            message = me.receive_matching(|message| is_down(message) || needs_no_input(message)) => message?,
        };
        let Some(message) = IoMessage::read(&message) else { break None };
        let mut reply = Term::atom("ok");
        for request in &message.requests {
            reply = responder.respond(&message.from, request).await;
            if is_error(&reply) {
                break;
            }
        }
        message.reply(me, reply).await;
    };
    me.demonitor_flush(&monitor).await;
    reply
}

/// The part of the server that never waits for input.
struct Responder {
    node: Node,
    device: Arc<dyn Device>,
    options: SharedOptions,
}

impl Responder {
    async fn respond(&self, from: &Pid, request: &IoRequest) -> Term {
        let unsupported = || error_reply("enotsup");
        match request {
            IoRequest::Print(encoding, characters) => self.print(characters, *encoding).await,
            IoRequest::PrintResult(encoding, IoFunction { module, function, arguments }) => {
                match call_client(&self.node, from, (module.clone(), function.clone()), arguments.clone()).await {
                    Some(characters) => self.print(&characters, *encoding).await,
                    None => error_reply("put_chars"),
                }
            }
            IoRequest::Columns => self.device.size().map_or_else(unsupported, |size| i64::from(size.0).into()),
            IoRequest::Rows => self.device.size().map_or_else(unsupported, |size| i64::from(size.1).into()),
            IoRequest::GetOptions => lock(&self.options).get(),
            IoRequest::SetOptions(list) => lock(&self.options).set(list),
            IoRequest::Read(..) | IoRequest::Unsupported => unsupported(),
            IoRequest::Unknown(request) => self.call_library(from, request).await.unwrap_or(error_reply("request")),
        }
    }

    async fn print(&self, characters: &Term, encoding: Encoding) -> Term {
        let Some(text) = characters.chardata(encoding) else { return error_reply("put_chars") };
        self.device.print(&text);
        self.throttle().await;
        Term::atom("ok")
    }

    /// Returns `None` unless the request calls a library that the device implements.
    async fn call_library(&self, from: &Pid, request: &Term) -> Option<Term> {
        let (_, call) = request.as_tuple()?.split_first().filter(|(tag, _)| tag.is_atom("beamline_call"))?;
        let call = IoFunction::parse(call)?;
        let module = call.module.as_str();
        let function = call.function.as_str();
        let reply = self.device.call(LibraryCall { module, function, arguments: &call.arguments, caller: Some(from) });
        self.throttle().await;
        reply.map(LibraryReply::into_term)
    }

    /// Delays a reply to slow the client down, instead of buffering its output.
    async fn throttle(&self) {
        let pressure = self.device.pressure();
        if !pressure.is_zero() {
            tokio::time::sleep(pressure).await;
        }
    }
}

/// Calls a function that formats or parses, on the client's node. Returns `None` if the call fails.
async fn call_client(node: &Node, client: &Pid, function: (Atom, Atom), arguments: Vec<Term>) -> Option<Term> {
    let peer = NodeName::from_atom(client.node()).ok()?;
    node.call(&peer, function, arguments).kill_on_drop().await.ok()
}
