//! The receiving end of a stream.

use std::fmt::{self, Display};
use std::future::poll_fn;
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use beamline_node::internal::{gate, hosting};
use futures_core::Stream;
use serde::de::DeserializeOwned;
use tokio::time::{Instant, timeout};

use super::error::ServiceError;
use super::link::{Attempt, Event};
use super::request::{MAX_DEMAND, Request, Target, fail};

/// While calls share its link, a stream asks for no more than this many bytes, or two items. A reply waits behind all the
/// items that are in transit.
const SHARED_WINDOW: usize = 256 << 10;

/// The items of a streaming function. See [`Client::stream`](super::Client::stream).
///
/// The call is sent when you ask for the first item, and the replica stays at most 32 items ahead of you. An error is the
/// last item. Dropping the stream cancels the function.
///
/// Replies wait behind the items that are in transit. While the client also makes calls to the same replica, its
/// streams therefore stay at most 256 KiB or two items ahead.
#[must_use = "a stream does nothing until it is polled"]
pub struct CallStream<T>(State<T>);

/// An item, with the reader for the next one unless the stream has ended.
type Step<T> = (Option<Result<T, ServiceError>>, Option<Box<Reader>>);

enum State<T> {
    New(Result<Request, ServiceError>),
    Reading(Pin<Box<dyn Future<Output = Step<T>> + Send>>),
    Ended,
}

/// A stream that a replica is running.
struct Reader {
    request: Request,
    attempt: Attempt,
    started: Instant,
    /// The number of items that were asked for, but not read yet.
    ahead: u8,
}

impl<T> fmt::Debug for CallStream<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("CallStream").finish_non_exhaustive()
    }
}

impl<T: DeserializeOwned + Send + 'static> CallStream<T> {
    pub(super) fn new(request: Result<Request, ServiceError>) -> CallStream<T> {
        CallStream(State::New(request))
    }

    /// Sets how long to wait for each item. Defaults to [`Limits::call_timeout`](beamline_node::Limits::call_timeout),
    /// which is 5 s.
    pub fn timeout(mut self, timeout: Duration) -> CallStream<T> {
        if let State::New(Ok(request)) = &mut self.0 {
            request.timeout = timeout;
        }
        self
    }

    /// Chooses the replica by a key, like [`Call::key`](super::Call::key).
    pub fn key(mut self, key: impl Display) -> CallStream<T> {
        if let State::New(Ok(request)) = &mut self.0 {
            request.target = Target::Key(key.to_string());
        }
        self
    }

    /// Waits for the next item. Returns `None` once the stream has ended. This method is cancel safe.
    pub async fn next(&mut self) -> Option<Result<T, ServiceError>> {
        poll_fn(|context| Pin::new(&mut *self).poll_next(context)).await
    }
}

impl<T: DeserializeOwned + Send + 'static> Stream for CallStream<T> {
    type Item = Result<T, ServiceError>;

    fn poll_next(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        if let State::Reading(step) = &mut self.0 {
            let (item, reader) = ready!(step.as_mut().poll(context));
            self.0 = reader.map_or(State::Ended, |reader| State::Reading(Box::pin(reader.read())));
            return Poll::Ready(item);
        }
        let State::New(request) = std::mem::replace(&mut self.0, State::Ended) else { return Poll::Ready(None) };
        self.0 = State::Reading(Box::pin(open(request)));
        self.poll_next(context)
    }
}

async fn open<T: DeserializeOwned>(request: Result<Request, ServiceError>) -> Step<T> {
    let mut request = match request {
        Ok(request) => request,
        Err(error) => return (Some(fail(error).await), None),
    };
    gate::opened().await;
    let started = Instant::now();
    request.trace = hosting::current_trace();
    match request.finish(request.start(started), started).await {
        Ok((attempt, event)) => Box::new(Reader { request, attempt, started, ahead: MAX_DEMAND }).handle(event),
        Err(error) => {
            request.record(Some(&error), started);
            (Some(fail(error).await), None)
        }
    }
}

impl Reader {
    async fn read<T: DeserializeOwned>(mut self: Box<Self>) -> Step<T> {
        let next = async {
            loop {
                match self.attempt.next().await {
                    // The reader has seen items, so the stream cannot move to another replica.
                    Event::Frozen => {}
                    event => return event,
                }
            }
        };
        match timeout(self.request.timeout, next).await {
            Ok(event) => self.handle(event),
            Err(_) => self.end(Some(self.request.timed_out(&self.attempt.link))),
        }
    }

    fn handle<T: DeserializeOwned>(mut self: Box<Self>, event: Event) -> Step<T> {
        if let Event::Returned(result) = &event {
            return self.end(self.request.check_ending(&self.attempt.link, result).err());
        }
        let size = if let Event::Item(term) = &event { term.len() } else { 0 };
        let item = match self.request.value(&self.attempt.link, event) {
            Ok(item) => item,
            Err(error) => return self.end(Some(error)),
        };
        self.ask_for_more(size);
        (Some(Ok(item)), Some(self))
    }

    /// Renews the demand once half of it is used. `size` is that of the item that was just read.
    fn ask_for_more(&mut self, size: usize) {
        self.ahead = self.ahead.saturating_sub(1);
        let fitting = (SHARED_WINDOW / size.max(1)).clamp(2, MAX_DEMAND.into()) as u8;
        let window = if fitting < MAX_DEMAND && self.attempt.shares_link() { fitting } else { MAX_DEMAND };
        if self.ahead <= window / 2 {
            self.attempt.add_demand(window - self.ahead);
            self.ahead = window;
        }
    }

    fn end<T>(&self, error: Option<ServiceError>) -> Step<T> {
        self.request.record(error.as_ref(), self.started);
        (error.map(Err), None)
    }
}
