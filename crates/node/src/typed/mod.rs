//! Requests that carry their reply type. `beamline::typed` re-exports these items together with the derive macros.

mod client;
#[doc(hidden)]
pub mod derive_support;
mod handler;
mod readable;

pub use crate::actor::typed_request::{FunctionRequest, Reply, Request};
pub use client::Client;
pub use handler::{Handler, dispatch};

/// A protocol that includes the request `R`. `#[derive(Protocol)]` implements it for each variant of an enum. Every
/// request is also a protocol that includes only itself.
#[diagnostic::on_unimplemented(
    message = "a server with the protocol `{Self}` does not accept `{R}`",
    note = "a protocol has a variant for each request: `#[derive(Protocol)] enum Stock {{ Left(Left), Take(Take) }}`"
)]
pub trait Accepts<R> {}

impl<R: Request> Accepts<R> for R {}
