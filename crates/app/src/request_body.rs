//! A request's body, which fails if its client has stopped sending while a new connection needs its place.

use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use axum::body::{Body, Bytes, HttpBody};
use beamline_node::transport::BoxFuture;
use hyper::body::{Frame, SizeHint};

use crate::connection_limit::ConnectionLimit;

enum State {
    Flowing,
    /// The handler waits for the client, until the future completes.
    Stalled(BoxFuture<'static, ()>),
    Evicted,
}

pub(crate) struct RequestBody {
    body: Body,
    state: State,
    limit: Arc<ConnectionLimit>,
}

impl RequestBody {
    pub(crate) fn wrap(body: Body, limit: &Arc<ConnectionLimit>) -> Body {
        if body.is_end_stream() {
            return body;
        }
        Body::new(RequestBody { body, state: State::Flowing, limit: Arc::clone(limit) })
    }
}

impl HttpBody for RequestBody {
    type Data = Bytes;
    type Error = axum::BoxError;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Self::Error>>> {
        if !matches!(self.state, State::Evicted)
            && let Poll::Ready(frame) = Pin::new(&mut self.body).poll_frame(context)
        {
            self.state = State::Flowing;
            return Poll::Ready(frame).map_err(axum::Error::into_inner);
        }
        if let State::Flowing = self.state {
            self.state = State::Stalled(Box::pin(Arc::clone(&self.limit).expire_stalled()));
        }
        if let State::Stalled(expiry) = &mut self.state {
            ready!(expiry.as_mut().poll(context));
            self.state = State::Evicted;
        }
        let reason = "the request's body has stalled, and the server is at its limit of connections";
        Poll::Ready(Some(Err(io::Error::new(io::ErrorKind::TimedOut, reason).into())))
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}
