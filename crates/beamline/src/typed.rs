//! Requests that carry their reply type, so that the compiler checks both sides of a call.
//!
//! The same definitions work for a client of an Elixir server, a client of a Rust server, and the Rust server itself.
//! The [`Request`](macro@Request) macro lists the terms that are sent.
//! The derives need the dependency to be named `beamline`.
//!
//! ```
//! use beamline::prelude::*;
//! use beamline::typed::{Handler, Protocol, Reply, Request, dispatch};
//!
//! #[derive(Request)]
//! #[request(reply = bool)]
//! struct Has(String); // {:has, "pear"}
//!
//! #[derive(Request)]
//! #[request(reply = usize)]
//! struct Count; // :count
//!
//! #[derive(Protocol)]
//! enum Stock {
//!     Has(Has),
//!     Count(Count),
//! }
//!
//! struct Shelf(Vec<String>);
//!
//! impl GenServer for Shelf {
//!     type Call = Stock;
//!     type Reply = Reply;
//!     type Cast = ();
//!     type Info = ();
//!
//!     async fn call(&mut self, request: Stock, caller: Caller<Reply>, me: &mut Process) -> Answer<Reply> {
//!         dispatch(self, request, caller, me).await
//!     }
//! }
//!
//! impl Handler<Has> for Shelf {
//!     async fn handle(&mut self, Has(fruit): Has, _: Caller<bool>, _: &mut Process) -> Answer<bool> {
//!         self.0.contains(&fruit).into()
//!     }
//! }
//!
//! impl Handler<Count> for Shelf {
//!     async fn handle(&mut self, _: Count, _: Caller<usize>, _: &mut Process) -> Answer<usize> {
//!         self.0.len().into()
//!     }
//! }
//!
//! # #[tokio::main(flavor = "current_thread")]
//! # async fn main() -> beamline::Result<()> {
//! # let node = Node::builder("a@127.0.0.1").cookie("secret").listen(beamline::node::Listen::Off).start().await?;
//! node.start_server(Shelf(vec!["pear".into()])).name("stock").await?;
//! let stock = node.client::<Stock>("stock");
//! assert!(stock.call(Has("pear".into())).await?);
//! assert_eq!(stock.call(Count).await?, 1);
//! # Ok(())
//! # }
//! ```

pub use beamline_derive::{Protocol, Request};
pub use beamline_node::typed::{Accepts, Client, FunctionRequest, Handler, Reply, Request, dispatch};
