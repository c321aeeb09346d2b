//! Calling a service.
//!
//! A [`pool`] has a [`link`] to each replica. A [`request`] asks [`choice`] for one, and decides whether to try another.

mod arguments;
mod call;
mod choice;
mod error;
mod failures;
mod latency;
mod link;
mod options;
mod pool;
mod request;
mod stream;
mod telemetry;

use std::fmt;
use std::sync::Arc;
use std::task::{Context, Poll};

use beamline_node::typed::FunctionRequest;
use beamline_node::{Node, NodeName};
use serde::Serialize;
use serde::de::DeserializeOwned;

pub use self::call::Call;
use self::error::Failure;
pub use self::error::{ErrorKind, ServiceError};
pub use self::options::ClientOptions;
use self::pool::Pool;
use self::request::Request;
pub use self::stream::CallStream;

/// A handle that calls a service, on whichever replica suits each call. Get one from
/// [`Services::service`](crate::Services::service).
///
/// It is cheap to clone, and does not keep its node running. It is also a `tower::Service` for every typed request. As
/// such it is always ready, because a call waits for a replica by itself.
#[derive(Clone)]
pub struct Client {
    pool: Arc<Pool>,
}

impl fmt::Debug for Client {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Client").field(&self.pool.service).finish()
    }
}

impl Client {
    pub(crate) fn new(node: &Node, service: &'static str) -> Client {
        Client { pool: Pool::get_or_start(node, service) }
    }

    /// Changes the options of this node's client for the service. All handles share them.
    ///
    /// ```
    /// # use beamline::prelude::*;
    /// # fn example(node: &Node) {
    /// node.service("Elixir.Pricing").configure(|options| options.freeze_time = Duration::from_secs(5));
    /// # }
    /// ```
    pub fn configure(&self, change: impl FnOnce(&mut ClientOptions)) {
        let mut options = ClientOptions::clone(&self.pool.options.load());
        change(&mut options);
        self.pool.options.store(Arc::new(options));
    }

    /// Calls a function. Pass the arguments as a tuple, like for [`Node::call`].
    pub fn call<T: DeserializeOwned + Send + 'static>(
        &self,
        function: &'static str,
        arguments: impl Serialize,
    ) -> Call<T> {
        Call::new(Request::new(&self.pool, function, &arguments, false))
    }

    /// Calls the function that a typed request names. The request's module must be this service.
    pub fn request<R: FunctionRequest<Reply: DeserializeOwned + Send + 'static>>(&self, request: R) -> Call<R::Reply> {
        let (module, function) = R::FUNCTION;
        if module != self.pool.service {
            return Call::new(Err(Failure::OtherModule { module, function, service: self.pool.service }.into()));
        }
        self.call(function, request.arguments())
    }

    /// Returns the items of a Rust function that takes a [`Sink`](crate::Sink) after these arguments, or of an Elixir
    /// function that returns an enumerable.
    ///
    /// ```
    /// # async fn example(node: beamline::Node) -> beamline::Result<()> {
    /// use beamline::prelude::*;
    ///
    /// let mut numbers = node.service("Elixir.Numbers").stream::<u64>("below", (100,));
    /// while let Some(number) = numbers.next().await {
    ///     println!("{}", number?);
    /// }
    /// # Ok(())
    /// # }
    /// ```
    pub fn stream<T: DeserializeOwned + Send + 'static>(
        &self,
        function: &'static str,
        arguments: impl Serialize,
    ) -> CallStream<T> {
        CallStream::new(Request::new(&self.pool, function, &arguments, true))
    }

    /// Returns the nodes whose replicas take calls now, sorted by name. A new client knows none at first.
    pub fn replicas(&self) -> Vec<NodeName> {
        let links = self.pool.links();
        links.iter().filter(|link| link.is_ready()).map(|link| link.node.clone()).collect()
    }
}

impl<R: FunctionRequest<Reply: DeserializeOwned + Send + 'static>> tower_service::Service<R> for Client {
    type Response = R::Reply;
    type Error = ServiceError;
    type Future = Call<R::Reply>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), ServiceError>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: R) -> Call<R::Reply> {
        self.request(request)
    }
}
