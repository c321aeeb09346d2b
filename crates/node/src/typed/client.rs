//! The typed client for a Rust or Elixir server.

use std::fmt;

use serde::de::DeserializeOwned;

use super::{Accepts, Request};
use crate::actor::Process;
use crate::actor::gen_server::Server;
use crate::call::Call;

/// A handle to a Rust or Elixir server with the protocol `P`. Create one with [`Node::client`](crate::Node::client).
pub struct Client<P>(pub(crate) Server<P>);

impl<P> Client<P> {
    /// Sends a request and waits for its reply, like [`Server::call`].
    pub fn call<R>(&self, request: R) -> Call<R::Reply>
    where
        R: Request<Reply: DeserializeOwned>,
        P: Accepts<R>,
    {
        self.0.call_untyped(&request)
    }

    /// Returns a handle that calls on behalf of a local process, like [`Server::called_by`].
    pub fn called_by(&self, process: &Process) -> Client<P> {
        Client(self.0.with_sender(process.state()))
    }
}

impl<P> Clone for Client<P> {
    fn clone(&self) -> Client<P> {
        Client(self.0.clone())
    }
}

impl<P> fmt::Debug for Client<P> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Client").field(&self.0).finish()
    }
}
