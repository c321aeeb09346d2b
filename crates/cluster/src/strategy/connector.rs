//! The TCP connector of the HTTP clients. It must never call the system's resolver itself, which can crash a static program.

use std::task::{Context, Poll};
use std::{io, net::SocketAddr, vec};

use beamline_node::{internal::lookup_service, transport::BoxFuture};
use hyper_util::client::legacy::connect::{HttpConnector, dns::Name};
use tower_service::Service;

pub(super) type TcpConnector = HttpConnector<ServiceResolver>;

/// Returns a connector that accepts any scheme, so that TLS can be put on top of it.
pub(super) fn tcp_connector() -> TcpConnector {
    let mut tcp = HttpConnector::new_with_resolver(ServiceResolver);
    tcp.enforce_http(false);
    tcp
}

#[derive(Clone, Debug)]
pub(super) struct ServiceResolver;

impl Service<Name> for ServiceResolver {
    type Response = vec::IntoIter<SocketAddr>;
    type Error = io::Error;
    type Future = BoxFuture<'static, io::Result<Self::Response>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, name: Name) -> Self::Future {
        // The connector sets the port.
        let lookup = lookup_service(name.as_str().to_owned(), 0);
        Box::pin(async { Ok(lookup.await?.into_iter()) })
    }
}
