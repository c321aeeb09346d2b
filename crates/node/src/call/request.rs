//! Sending the request of a call and decoding its reply.

use std::pin::pin;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use ::serde::de::DeserializeOwned;
use beamline_proto::NodeName;
use beamline_proto::control::{Caller, Signal, Target};
use beamline_term::Pid;
use beamline_term::codec::Decoder;
use beamline_term::serde::{self, Error};
use bytes::Bytes;
use tokio::time::Instant;

use super::Outcome;
use super::server::{AskHere, ServerCall};
use crate::connection::{Closed, Connection, Unsent};
use crate::erpc::{self, Answer};
use crate::error::CallError;
use crate::error_chain::ErrorChain;
use crate::functions::{By, FunctionName, Kind};
use crate::inner::Inner;
use crate::metrics::Since;
use crate::patience::{Patience, deadline};
use crate::process::caught_as_term;
use crate::waiting::{OfNode, Place};

/// A request that has not been sent yet.
pub(super) struct Request {
    node: Arc<Inner>,
    pub(super) peer: Peer,
    work: Work,
    body: Result<Vec<u8>, Error>,
    pub(super) timeout: Duration,
    rare: Option<Box<Rare>>,
}

pub(super) enum Work {
    Function(FunctionName),
    Server(Target),
}

/// Rarely used options.
#[derive(Default)]
pub(super) struct Rare {
    /// The sender, if it is not the node's own caller process.
    pub(super) from: Option<Pid>,
    /// The node whose access rules apply, if it is not this node.
    pub(super) behalf: Option<NodeName>,
    /// The group leader.
    pub(super) leader: Option<Pid>,
}

/// The node that a call goes to. Holding the connection is as cheap as holding the name, and saves a lookup.
pub(super) enum Peer {
    Connected(Arc<Connection>),
    Named(NodeName),
}

impl Peer {
    pub(super) fn name(&self) -> &NodeName {
        match self {
            Peer::Connected(connection) => &connection.peer.name,
            Peer::Named(name) => name,
        }
    }
}

/// A function call that has been sent and is waiting for its reply.
pub(super) struct Sent {
    place: Place<OfNode>,
    peer: Peer,
    started: Instant,
    timeout: Duration,
}

impl Sent {
    pub(super) fn poll_outcome(&mut self, context: &mut Context<'_>) -> Poll<Outcome> {
        std::pin::Pin::new(&mut self.place).poll(context)
    }

    pub(super) fn finish<T: DeserializeOwned>(&self, outcome: Outcome) -> Result<T, CallError> {
        let (node, peer) = (self.place.node(), self.peer.name());
        let reply = match outcome {
            Outcome::Returned(value) => {
                node.metrics.made.record(true, Since(self.started));
                return read(Decoder::of_slice(value.as_bytes()), peer);
            }
            outcome => into_result(outcome, node, peer, self.place.number(), self.timeout),
        };
        node.metrics.made.record(reply.is_ok(), Since(self.started));
        read(Decoder::new(&reply?), peer)
    }
}

fn read<T: DeserializeOwned>(mut reply: Decoder<'_>, node: &NodeName) -> Result<T, CallError> {
    serde::read(&mut reply).map_err(|source| CallError::Answer { node: node.clone(), source })
}

/// Extracts the encoded return value, or the error, from the outcome of a function call.
fn into_result(
    outcome: Outcome,
    local: &Inner,
    peer: &NodeName,
    number: u64,
    timeout: Duration,
) -> Result<Bytes, CallError> {
    let node = peer.clone();
    let reason = match outcome {
        Outcome::Down(reason) => reason,
        Outcome::Refused(reason) => return Err(CallError::Refused { node, reason }),
        Outcome::Late => return Err(CallError::Timeout { node, after: timeout }),
        Outcome::Returned(_) | Outcome::Reply(_) | Outcome::Lost => return Err(CallError::NodeDown { node }),
    };
    match erpc::read(reason, local.numbers.origin(), local.numbers.words(number)) {
        Ok(Answer::Returned(value)) => Ok(value),
        Ok(Answer::Thrown(value)) => Err(CallError::Thrown { node, value }),
        Ok(Answer::Exited(reason)) => Err(CallError::Exited { node, reason }),
        Ok(Answer::Raised { reason, stack }) => Err(CallError::Raised { node, reason, stack }),
        Err(source) => Err(CallError::Answer { node, source: source.into() }),
    }
}

impl Request {
    pub(super) fn new(node: &Arc<Inner>, peer: &NodeName, work: Work, body: Result<Vec<u8>, Error>) -> Request {
        let timeout = node.settings.limits.call_timeout;
        let peer = match node.slots.get(peer.as_atom()) {
            Some(connection) => Peer::Connected(connection),
            None => Peer::Named(peer.clone()),
        };
        Request { node: Arc::clone(node), peer, work, body, timeout, rare: None }
    }

    pub(super) fn rare(&mut self) -> &mut Rare {
        self.rare.get_or_insert_default()
    }

    fn from(&self) -> &Pid {
        self.rare.as_ref().and_then(|rare| rare.from.as_ref()).unwrap_or(&self.node.caller)
    }

    fn leader(&self) -> Option<&Pid> {
        self.rare.as_ref().and_then(|rare| rare.leader.as_ref())
    }

    /// Tries the fast path: sends a remote function call if it can be queued immediately. On success, `waker` is
    /// registered as if [`Sent::poll_outcome`] had been called.
    pub(super) fn begin(self, waker: &Waker) -> Result<Sent, Box<Request>> {
        let started = Instant::now();
        match self.try_begin(started, waker) {
            Some(number) => {
                let Request { node, peer, timeout, .. } = self;
                Ok(Sent { place: Place::kept(OfNode(node), number), peer, started, timeout })
            }
            None => Err(Box::new(self)),
        }
    }

    fn try_begin(&self, started: Instant, waker: &Waker) -> Option<u64> {
        let (Work::Function(function), Peer::Connected(connection), Ok(arguments), None) =
            (&self.work, &self.peer, &self.body, &self.rare)
        else {
            return None;
        };
        // A short timeout needs a dedicated timer, so it takes the slow path.
        let (node, until) = (&*self.node, deadline(started, self.timeout)?);
        let place = Place::of_call(node, connection, until, waker.clone());
        let call = node.calls.call(node.numbers.words(place.number()));
        let write = |out: &mut Vec<u8>| call.write(out, &function.module, &function.function, arguments);
        connection.try_deliver(&call, arguments.len() + ERPC_OVERHEAD, write)?;
        Some(place.leave())
    }

    /// Runs the whole call on the slow path.
    pub(super) async fn run<T: DeserializeOwned>(mut self) -> Result<T, CallError> {
        let body = std::mem::replace(&mut self.body, Ok(Vec::new())).map_err(CallError::Arguments)?;
        let patience = Patience::new(self.timeout);
        let reply = {
            let work = Box::pin(self.work(body.into(), &patience));
            patience.bound(work).await.unwrap_or_else(|| Err(patience.over(&self.node, self.peer.name())))
        };
        self.node.metrics.made.record(reply.is_ok(), patience.since());
        read(Decoder::new(&reply?), self.peer.name())
    }

    async fn work(&self, body: Bytes, patience: &Patience) -> Result<Bytes, CallError> {
        match &self.work {
            Work::Function(function) if *self.peer.name() == self.node.name => {
                patience.sent();
                self.call_local_function(function, body).await
            }
            Work::Function(function) => self.call_remote_function(function, body, patience).await,
            Work::Server(server) if *self.peer.name() == self.node.name => {
                self.call_local_server(server, &body, patience).await
            }
            Work::Server(server) => self.call_remote_server(server, body, patience).await,
        }
    }

    async fn call_local_function(&self, function: &FunctionName, arguments: Bytes) -> Result<Bytes, CallError> {
        let local = self.node.name.as_atom();
        let node = self.peer.name().clone();
        let behalf = self.rare.as_ref().and_then(|rare| rare.behalf.as_ref());
        let caller = behalf.map_or(local, NodeName::as_atom);
        let call = pin!(async {
            let by = By { node: caller, group_leader: &|| self.leader().cloned(), process: None };
            self.node.functions.start(function.into(), arguments, by, local).answer.await
        });
        // A panic fails the call instead of unwinding into the caller, just like in a remote call.
        match caught_as_term(call).await {
            Err(reason) => Err(CallError::Exited { node, reason }),
            Ok(Ok(value)) => Ok(Bytes::from(value)),
            Ok(Err(raise)) => Err(match raise.kind {
                Kind::Error => CallError::Raised { node, stack: raise.stack(), reason: raise.reason },
                Kind::Throw => CallError::Thrown { node, value: raise.reason },
                Kind::Exit => CallError::Exited { node, reason: raise.reason },
            }),
        }
    }

    async fn call_remote_function(
        &self,
        function: &FunctionName,
        arguments: Bytes,
        patience: &Patience,
    ) -> Result<Bytes, CallError> {
        let connection = self.connection().await?;
        let node = &*self.node;
        let mut place = Place::new(&*node.waiting, node, Some(&connection), patience.deadline());
        let leader = self.leader().unwrap_or(&node.caller);
        let caller = Caller::new(self.from().clone(), leader.clone());
        let call = caller.call(node.numbers.words(place.number()));
        let mut payload = Vec::with_capacity(arguments.len() + ERPC_OVERHEAD);
        call.write(&mut payload, &function.module, &function.function, &arguments);
        let sent = connection.deliver(&call.to_control(), &Bytes::from(payload).into()).await;
        sent.map_err(|error| self.enqueue_failed(error))?;
        patience.hand_over();
        let outcome = (&mut place).await;
        into_result(outcome, node, self.peer.name(), place.number(), self.timeout)
    }

    /// Returns the connection, once the caller's earlier signals to the peer have been queued.
    async fn connection(&self) -> Result<Arc<Connection>, CallError> {
        if let Some(from) = self.rare.as_ref().and_then(|rare| rare.from.as_ref())
            && let Some(cell) = self.node.cell(from)
        {
            self.node.turn(&cell, self.peer.name().as_atom()).await;
        }
        Ok(self.node.reach(self.peer.name()).await?)
    }

    fn node_down(&self) -> CallError {
        CallError::NodeDown { node: self.peer.name().clone() }
    }

    fn enqueue_failed(&self, error: Unsent) -> CallError {
        match error {
            Unsent::Closed => self.node_down(),
            Unsent::TooLarge(error) => CallError::Arguments(Error::message(ErrorChain(&error))),
        }
    }

    async fn call_remote_server(
        &self,
        server: &Target,
        request: Bytes,
        patience: &Patience,
    ) -> Result<Bytes, CallError> {
        let connection = self.connection().await?;
        let room = connection.room(request.len()).await.map_err(|Closed| self.node_down())?;
        let promise = connection.promise(room);
        let (from, until) = (self.from().clone(), patience.deadline());
        let call = ServerCall::send(&self.node, Arc::clone(&connection), server, from, &request, until);
        drop(promise);
        patience.hand_over();
        call?.reply(self.timeout).await
    }

    async fn call_local_server(
        &self,
        server: &Target,
        request: &[u8],
        patience: &Patience,
    ) -> Result<Bytes, CallError> {
        let call = AskHere { node: &self.node, server, from: self.from(), until: patience.deadline() };
        patience.hand_over();
        call.run(request, self.timeout).await
    }
}

/// The bytes that `erpc:execute_call/4` adds to the function's own arguments, assuming names of typical length.
const ERPC_OVERHEAD: usize = 128;
