//! The future of a call to a service.
//!
//! Most calls get a quick result from the first replica, so they need no timer and no boxed future. A slow or failed
//! call moves into a boxed future, which applies the retry rules in `request`.

use std::fmt::{self, Display};
use std::future::poll_fn;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use beamline_node::NodeName;
use beamline_node::internal::hosting::blocking::UnseenWait;
use beamline_node::internal::{gate, hosting, overload};
use bytes::Bytes;
use foldhash::HashSet;
use serde::de::{DeserializeOwned, IgnoredAny};
use tokio::task::JoinSet;
use tokio::task::coop::consume_budget;
use tokio::time::{Instant, sleep};

use super::error::{Failure, ServiceError};
use super::exchange::{Exchange, Step};
use super::link::{Attempt, Event};
use super::request::{Request, Target, fail};
use super::upload::Feed;

/// A call with at least this timeout only starts its timer at the link's next tick. A shorter one starts it at once.
const MIN_LAZY_TIMEOUT: Duration = Duration::from_millis(500);

/// In a call to all replicas, larger results are decoded in parallel.
const MAX_SMALL_RESULT: usize = 16 << 10;

/// A future for the result of a call to a service. The request is sent when you `.await` it, and a function that has begun
/// runs to its end even if you drop the future, unless it is [cancellable](beamline_node::Module::cancellable).
#[must_use = "a call does nothing until it is awaited"]
pub struct Call<T>(State<T>, UnseenWait);

enum State<T> {
    New(Result<Request, ServiceError>),
    /// The first replica has the call, and its link has not ticked since.
    Sent(Request, Attempt, Instant),
    Running(Pin<Box<dyn Future<Output = Result<T, ServiceError>> + Send>>),
    Done,
}

impl<T> fmt::Debug for Call<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Call").finish_non_exhaustive()
    }
}

impl<T: DeserializeOwned + Send + 'static> Call<T> {
    pub(super) fn new(request: Result<Request, ServiceError>) -> Call<T> {
        Call(State::New(request), UnseenWait::default())
    }

    /// Sets how long to wait, including retries and the wait for a replica. Defaults to
    /// [`Limits::call_timeout`](beamline_node::Limits::call_timeout), which is 5 s.
    pub fn timeout(mut self, timeout: Duration) -> Call<T> {
        if let State::New(Ok(request)) = &mut self.0 {
            request.timeout = timeout;
        }
        self
    }

    /// Sends all calls with this key to the same replica, for example to use its cache. Rust and Elixir callers agree
    /// on the replica if their keys have the same text.
    ///
    /// If that replica cannot take the call, the key's next replica gets it. A key therefore is not a lock.
    ///
    /// The replica depends on the key's text and the nodes' names. When a replica joins or leaves, only its own keys
    /// move. They also move while it is frozen or overloaded, but stay with a replica whose calls fail.
    pub fn key(mut self, key: impl Display) -> Call<T> {
        if let State::New(Ok(request)) = &mut self.0 {
            request.target = Target::Key(key.to_string());
        }
        self
    }

    /// Adds the items for the method's source. It is for generated clients.
    #[doc(hidden)]
    pub fn with_feed(mut self, feed: Feed) -> Call<T> {
        if let State::New(Ok(request)) = &mut self.0 {
            request.feed = Some(feed);
        }
        self
    }

    /// Sends the call to every replica at once, without retries, and returns their results sorted by node.
    ///
    /// It reaches the replicas on all connected nodes. The first call asks each of those nodes for its services, and waits
    /// up to 5 s for one that is silent. That does not delay the work on the other replicas.
    ///
    /// # Errors
    /// Fails if the request is invalid, or if there is no replica before the timeout.
    ///
    /// # Panics
    /// Panics if the call has already been polled.
    pub async fn all(self) -> Result<Vec<(NodeName, Result<T, ServiceError>)>, ServiceError> {
        let State::New(request) = self.0 else { panic!("`Call::all` needs a call that has not been polled") };
        consume_budget().await;
        gate::opened().await;
        let request = request?;
        if request.feed.is_some() {
            return Err(Failure::SharedSource { callee: request.callee() }.into());
        }
        let started = Instant::now();
        let mut deadline = pin!(sleep(request.timeout));
        let mut search = pin!(request.pool.find_all_replicas());
        let mut has_found_all = false;
        let mut changes = request.pool.changes();
        let mut called = HashSet::default();
        let mut calls = Calls { sent: Vec::new(), tasks: JoinSet::new(), results: Vec::new() };
        loop {
            if called.is_empty() {
                request.check_pool()?;
            }
            for link in request.pool.links().iter().filter(|link| !link.has_left()) {
                if called.insert(link.replica.clone()) {
                    let mut request = request.clone();
                    request.timeout = request.timeout.saturating_sub(started.elapsed());
                    request.target = Target::Only(Arc::clone(link));
                    calls.add(link.node.clone(), request);
                }
            }
            if has_found_all && !called.is_empty() {
                break;
            }
            tokio::select! {
                biased;
                () = &mut deadline => break,
                () = &mut search, if !has_found_all => has_found_all = true,
                _ = changes.changed() => {}
                () = poll_fn(|context| calls.poll_sent(context)), if !calls.sent.is_empty() => {}
            }
        }
        if called.is_empty() {
            return Err(request.no_replica());
        }
        Ok(calls.finish().await)
    }
}

type NodeResult<T> = (NodeName, Result<T, ServiceError>);

/// The calls of [`Call::all`]. A task would wake another thread, so only a slow or failed call, or a large result, gets one.
struct Calls<T> {
    sent: Vec<(Request, Attempt, Instant)>,
    tasks: JoinSet<NodeResult<T>>,
    results: Vec<NodeResult<T>>,
}

impl<T: DeserializeOwned + Send + 'static> Calls<T> {
    fn add(&mut self, node: NodeName, request: Request) {
        match start(request) {
            State::Sent(request, attempt, started) => self.sent.push((request, attempt, started)),
            state => self.spawn(Box::pin(async move { (node, Call(state, UnseenWait::default()).await) })),
        }
    }

    /// It takes a box, because Tokio's task code is compiled for each type of future.
    fn spawn(&mut self, call: Pin<Box<dyn Future<Output = NodeResult<T>> + Send>>) {
        self.tasks.spawn(call);
    }

    /// Returns `Ready` once each call has a result or a task.
    fn poll_sent(&mut self, context: &Context<'_>) -> Poll<()> {
        for index in (0..self.sent.len()).rev() {
            let (_, attempt, _) = &mut self.sent[index];
            let Poll::Ready(term) = attempt.poll_result(context) else { continue };
            let (request, attempt, started) = self.sent.swap_remove(index);
            let node = attempt.link.node.clone();
            match term {
                Some(term) if term.len() <= MAX_SMALL_RESULT => {
                    self.results.push((node, read(&request, &attempt, term, started)));
                }
                Some(term) => self.spawn(Box::pin(async move { (node, read(&request, &attempt, term, started)) })),
                None => self.spawn(Box::pin(async move { (node, run(request, Some(attempt), started).await) })),
            }
        }
        if self.sent.is_empty() { Poll::Ready(()) } else { Poll::Pending }
    }

    async fn finish(mut self) -> Vec<NodeResult<T>> {
        poll_fn(|context| self.poll_sent(context)).await;
        self.results.extend(self.tasks.join_all().await);
        self.results.sort_by(|(one, _), (other, _)| one.cmp(other));
        self.results
    }
}

/// Ends a call whose first replica has returned this term.
#[inline]
fn read<T: DeserializeOwned>(
    request: &Request,
    attempt: &Attempt,
    term: Bytes,
    started: Instant,
) -> Result<T, ServiceError> {
    let result = request.value(&attempt.link, Event::Returned(term));
    request.record(result.as_ref().err(), started);
    result
}

async fn run<T: DeserializeOwned>(
    request: Request,
    first: Option<Attempt>,
    started: Instant,
) -> Result<T, ServiceError> {
    let result = request.finish(first, started).await.and_then(|(attempt, event)| request.value(&attempt.link, event));
    request.record(result.as_ref().err(), started);
    match result {
        Ok(value) => Ok(value),
        Err(error) => fail(error).await,
    }
}

async fn upload<T: DeserializeOwned>(request: Request) -> Result<T, ServiceError> {
    let mut exchange = Exchange::open(Ok(request)).await?;
    loop {
        // The call has no sink, so its link lets no item through.
        if let Step::End(ending) = poll_fn(|context| exchange.poll_step::<IgnoredAny>(context)).await {
            return exchange.finish(ending, Request::value);
        }
    }
}

impl<T: DeserializeOwned + Send + 'static> Future for Call<T> {
    type Output = Result<T, ServiceError>;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Self::Output> {
        loop {
            let result = match &mut self.0 {
                State::Sent(request, attempt, started) => {
                    ready!(attempt.poll_result(context)).map(|term| read(request, attempt, term, *started))
                }
                State::Running(call) => Some(ready!(call.as_mut().poll(context))),
                State::New(_) | State::Done => {
                    ready!(gate::poll_opened(context));
                    self.1 = UnseenWait::begin();
                    None
                }
            };
            if let Some(result) = result {
                self.0 = State::Done;
                return Poll::Ready(result);
            }
            self.0 = match std::mem::replace(&mut self.0, State::Done) {
                State::New(Ok(request)) if request.feed.is_some() => State::Running(Box::pin(upload(request))),
                State::New(Ok(request)) => start(request),
                State::New(Err(error)) => State::Running(Box::pin(fail(error))),
                State::Sent(request, attempt, started) => {
                    State::Running(Box::pin(run(request, Some(attempt), started)))
                }
                State::Running(_) | State::Done => unreachable!("`Call` polled after completion"),
            };
        }
    }
}

fn start<T: DeserializeOwned + Send + 'static>(mut request: Request) -> State<T> {
    request.trace = hosting::current_trace();
    request.needed_by = overload::call_deadline();
    let started = Instant::now();
    match request.start(started) {
        Some(attempt) if request.timeout >= MIN_LAZY_TIMEOUT => State::Sent(request, attempt, started),
        first => State::Running(Box::pin(run(request, first, started))),
    }
}
