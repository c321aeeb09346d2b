//! Calling functions and servers on other nodes.

mod arguments;
mod request;
mod server;

use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use ::serde::Serialize;
use ::serde::de::DeserializeOwned;
use beamline_proto::NodeName;
use beamline_proto::control::Target;
use beamline_term::serde;
use beamline_term::{Atom, Pid};
use bytes::Bytes;

pub(crate) use self::arguments::argument_list;
use self::request::{CallTarget, Request, SentCall};
pub(crate) use self::server::ServerCall;
use crate::destination::Destination;
use crate::erpc::InlineValue;
use crate::error::CallError;
use crate::functions::FunctionName;
use crate::inner::Inner;

/// The undecoded result of a call.
#[derive(Debug, Clone)]
pub(crate) enum Outcome {
    /// The function's return value, for callers that [accept](crate::pending_calls::PendingCall::for_function) this
    /// form.
    Returned(InlineValue),
    /// A message to the call's alias.
    Reply(Bytes),
    /// The process that served the call exited with this reason.
    Down(Bytes),
    /// The peer did not spawn the process.
    Refused(Atom),
    /// The connection closed.
    Disconnected,
    /// The deadline passed.
    TimedOut,
}

/// A future for the result of a call. The request is sent when you `.await` it, so set a [`timeout`](Call::timeout)
/// first.
#[must_use = "a call does nothing until it is awaited"]
pub struct Call<T>(State<T>);

enum State<T> {
    New(Request),
    /// The fast path: the request is queued and only the reply is pending.
    Sent(SentCall),
    /// The slow path, which also waits for something else. It is boxed because it is rarer and larger.
    Running(Pin<Box<dyn Future<Output = Result<T, CallError>> + Send>>),
    Done,
}

impl<T> std::fmt::Debug for Call<T> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let mut call = f.debug_struct("Call");
        if let State::New(request) = &self.0 {
            call.field("peer", request.peer.name()).field("timeout", &request.timeout);
        }
        call.finish_non_exhaustive()
    }
}

impl<T> Call<T> {
    pub(crate) fn function(
        node: &Arc<Inner>,
        peer: &NodeName,
        function: FunctionName,
        arguments: &impl Serialize,
    ) -> Call<T> {
        Call::new(Request::new(node, peer, CallTarget::Function(function), argument_list(arguments)))
    }

    /// Creates a call to a local or remote server.
    pub(crate) fn to(node: &Arc<Inner>, server: Destination, request: &impl Serialize) -> Call<T> {
        let local = || node.name.clone();
        match server {
            Destination::Pid(pid) => {
                // A pid with an invalid node name cannot exist. Calling it locally produces the right error.
                let peer = NodeName::from_atom(pid.node()).unwrap_or_else(|_| local());
                Call::server(node, &peer, Target::Pid(pid), request)
            }
            Destination::Name(name) => Call::server(node, &local(), Target::Name(name), request),
            Destination::Remote(name, peer) => Call::server(node, &peer, Target::Name(name), request),
            Destination::Alias(_) => Call::server(node, &local(), Target::Name(Atom::from_static("")), request),
        }
    }

    pub(crate) fn server(node: &Arc<Inner>, peer: &NodeName, server: Target, request: &impl Serialize) -> Call<T> {
        let mut out = Vec::new();
        let body = serde::write(request, &mut out).map(|()| out);
        Call::new(Request::new(node, peer, CallTarget::Server(server), body))
    }

    fn new(request: Request) -> Call<T> {
        Call(State::New(request))
    }

    /// Modifies the request, unless it has already been sent.
    fn with(mut self, change: impl FnOnce(&mut Request)) -> Call<T> {
        if let State::New(request) = &mut self.0 {
            change(request);
        }
        self
    }

    /// Makes a call to a local function as if it came from `node`, so that the [`Access`](crate::Access) rules for that
    /// node apply. Has no effect on remote calls.
    pub fn on_behalf_of(self, node: &NodeName) -> Call<T> {
        self.with(|request| request.options().on_behalf_of = Some(node.clone()))
    }

    /// Sets the group leader of the process that serves the call.
    ///
    /// The group leader receives the function's input and output as Erlang I/O protocol requests. By default, the
    /// output of a remote function is logged on this node with the target `beamline::output`.
    pub fn group_leader(self, leader: &Pid) -> Call<T> {
        self.with(|request| request.options().leader = Some(leader.clone()))
    }

    /// The old name of [`group_leader`](Call::group_leader).
    #[deprecated(since = "0.2.0", note = "use `group_leader`")]
    pub fn led_by(self, leader: &Pid) -> Call<T> {
        self.group_leader(leader)
    }

    /// Sets the sender's pid. Defaults to the node's own caller process.
    pub(crate) fn sent_from(self, from: Pid) -> Call<T> {
        self.with(|request| request.options().from = Some(from))
    }

    /// Sets how long to wait for the reply, including the time to connect.
    ///
    /// Defaults to [`Limits::call_timeout`](crate::Limits::call_timeout), which is 5 s like in OTP. A timeout of one
    /// second or more can fire up to 25 ms late.
    pub fn timeout(self, timeout: Duration) -> Call<T> {
        self.with(|request| request.timeout = timeout)
    }
}

impl<T: DeserializeOwned + Send + 'static> Future for Call<T> {
    type Output = Result<T, CallError>;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Self::Output> {
        let state = &mut self.0;
        let result = match state {
            State::New(_) => {
                let State::New(request) = std::mem::replace(state, State::Done) else { return Poll::Pending };
                match request.start(context.waker()) {
                    Ok(sent) => {
                        *state = State::Sent(sent);
                        return Poll::Pending;
                    }
                    Err(request) => {
                        *state = State::Running(Box::pin((*request).run()));
                        return self.poll(context);
                    }
                }
            }
            State::Sent(sent) => {
                let outcome = ready!(sent.poll_outcome(context));
                sent.finish(outcome)
            }
            State::Running(run) => ready!(run.as_mut().poll(context)),
            State::Done => unreachable!("`Call` polled after completion"),
        };
        *state = State::Done;
        Poll::Ready(result)
    }
}
