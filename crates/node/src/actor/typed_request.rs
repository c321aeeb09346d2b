//! Requests that carry their reply type. The `typed` module exports them, together with protocols and handlers.

use std::future::Future;

use beamline_term::Term;
use beamline_term::serde::{Error, to_term};
use serde::{Serialize, Serializer, ser};

use super::gen_server::Answer;
use crate::functions::{Module, Raise};

/// A request with a known reply type.
///
/// Derive it to get the tuples and maps that Elixir code usually expects. For any other shape, implement it for a
/// type that has its own `Serialize` implementation.
#[diagnostic::on_unimplemented(
    message = "`{Self}` is not a request",
    note = "a request declares its reply type: `#[derive(Request)] #[request(reply = u64)] struct Count;`"
)]
pub trait Request: Serialize {
    /// The type of the reply.
    type Reply;

    /// Replies to this request from a server whose reply type is [`Reply`].
    ///
    /// The compiler cannot check that this is the request that the server is handling. With a [`Handler`](crate::typed::Handler), it can.
    fn reply(&self, value: Self::Reply) -> Answer<Reply>
    where
        Self::Reply: Serialize,
    {
        Reply::to::<Self>(value).into()
    }
}

/// A request that calls a function. Send it with [`Node::request`](crate::Node::request).
#[diagnostic::on_unimplemented(
    message = "`{Self}` is not a request to a function",
    note = "name the function's module: `#[derive(Request)] #[request(module = \"Elixir.Pricing\", reply = u64)]`",
    note = "to call a server instead, use `node.client(server).call(request)`"
)]
pub trait FunctionRequest: Request + Sized {
    /// The module and the function.
    const FUNCTION: (&'static str, &'static str);

    /// Returns the function's arguments as a tuple.
    fn arguments(&self) -> impl Serialize;

    /// Returns a module that exports `handler` as this function. A node merges modules with the same name.
    fn serve<F, Fut, R>(handler: F) -> Module
    where
        Self: Request<Reply = R>,
        F: Fn(Self) -> Fut + Send + Sync + 'static,
        Fut: Future<Output = Result<R, Raise>> + Send + 'static,
        R: Serialize + 'static;
}

/// The reply type of a server whose requests have different reply types. [`dispatch`](crate::typed::dispatch) returns it.
#[derive(Debug)]
pub struct Reply(Result<Term, Error>);

impl Reply {
    /// Creates the reply to a request of type `R`, for example for [`Caller::reply`](crate::Caller::reply).
    pub fn to<R: Request<Reply: Serialize> + ?Sized>(value: R::Reply) -> Reply {
        Reply(to_term(&value))
    }
}

impl Serialize for Reply {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        self.0.as_ref().map_err(ser::Error::custom)?.serialize(serializer)
    }
}
