//! The server side of a protocol, with one handler for each request.

use std::pin::Pin;

use serde::Serialize;

use super::{Reply, Request};
use crate::actor::Process;
use crate::actor::gen_server::{Answer, Caller};

/// A server's handler for one request. The compiler checks that its reply, immediate or deferred, has the request's
/// reply type.
///
/// Implement it for every request of a protocol, and call [`dispatch`] from [`GenServer::call`](crate::GenServer::call).
#[diagnostic::on_unimplemented(
    message = "`{Self}` has no handler for the request `{R}`",
    note = "a server needs one for each request of its protocol: `impl Handler<{R}> for {Self} {{ .. }}`"
)]
pub trait Handler<R: Request> {
    /// Handles the request. To reply later, keep `caller` and return [`Answer::later`].
    fn handle(
        &mut self,
        request: R,
        caller: Caller<R::Reply>,
        me: &mut Process,
    ) -> impl Future<Output = Answer<R::Reply>> + Send;
}

/// Passes a request of a derived protocol to the server's [`Handler`] for it.
pub fn dispatch<'a, S, P: Dispatch<S>>(
    server: &'a mut S,
    request: P,
    caller: Caller<Reply>,
    me: &'a mut Process,
) -> impl Future<Output = Answer<Reply>> + Send + 'a {
    request.dispatch(server, caller, me)
}

/// The reply that a handler is working on.
pub type PendingAnswer<'a> = Pin<Box<dyn Future<Output = Answer<Reply>> + Send + 'a>>;

/// A protocol whose requests all have a handler in `S`.
pub trait Dispatch<S> {
    /// Starts the handler for this request.
    fn dispatch<'a>(self, server: &'a mut S, caller: Caller<Reply>, me: &'a mut Process) -> PendingAnswer<'a>;
}

/// A [`Handler`] with its reply type erased. Derived code names no other bound, so that it also compiles for a protocol
/// that only a client uses, whose types need not be `Send` or `Serialize`.
pub trait Serves<R> {
    /// Starts the handler.
    fn serve<'a>(&'a mut self, request: R, caller: Caller<Reply>, me: &'a mut Process) -> PendingAnswer<'a>;
}

impl<S, R> Serves<R> for S
where
    S: Handler<R> + Send,
    R: Request<Reply: Serialize> + Send + 'static,
{
    fn serve<'a>(&'a mut self, request: R, caller: Caller<Reply>, me: &'a mut Process) -> PendingAnswer<'a> {
        Box::pin(async move { self.handle(request, caller.cast(), me).await.map(Reply::to::<R>) })
    }
}
