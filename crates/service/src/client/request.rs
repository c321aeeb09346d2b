//! One call on its way through the replicas. This file has all rules for retries, like `Beamline.Service.Request`.

use std::sync::Arc;
use std::time::Duration;

use ::serde::Serialize;
use ::serde::de::DeserializeOwned;
use beamline_node::internal::activity::{MethodName, record_failed_call};
use beamline_node::internal::{detaching_decoder, discovery};
use beamline_node::{CallFailure, FailureKind};
use beamline_term::internal::read_reply;
use beamline_term::serde;
use beamline_term::{Atom, atom};
use bytes::Bytes;
use rand::RngExt;
use tokio::task::coop::consume_budget;
use tokio::time::{Instant, timeout};

use super::arguments::Arguments;
use super::chance::draw;
use super::choice;
use super::distance::{self, Candidate, TRIAL_INTERVAL};
use super::error::{Exception, Failure, ServiceError};
use super::link::{Attempt, Event, Link};
use super::pool::Pool;
use super::round_trip::hint_for;
use super::telemetry::RetryReason;
use super::upload::Feed;
use crate::flow::Demand;
use crate::frame::{self, CallHeader};

/// The most characters that an atom can have.
const MAX_NAME_LENGTH: usize = 255;

/// The room for the function's name in a frame.
const MAX_NAME_SIZE: usize = 1024;

/// The replicas that a call may go to.
#[derive(Clone)]
pub(super) enum Target {
    Any,
    Key(String),
    Only(Arc<Link>),
}

#[derive(Clone)]
pub(super) struct Request {
    pub(super) pool: Arc<Pool>,
    function: &'static str,
    arity: usize,
    is_stream: bool,
    arguments: Arguments,
    /// The items for the method's source.
    pub(super) feed: Option<Feed>,
    pub(super) timeout: Duration,
    pub(super) target: Target,
    pub(super) trace: Option<Bytes>,
    /// When the caller of the method that makes the call gives up.
    pub(super) needed_by: Option<Instant>,
}

/// The replicas that a call has been sent to.
#[derive(Default)]
struct History {
    /// The replicas that rejected the call, or failed during it.
    tried: Vec<Arc<Link>>,
    /// The last replica on which the call may have run.
    may_have_run: Option<Arc<Link>>,
    repeats: u8,
    /// The error to return if no other replica is left.
    rejection: Option<ServiceError>,
}

impl Request {
    pub(super) fn new(
        pool: &Arc<Pool>,
        function: &'static str,
        arguments: &impl Serialize,
        is_stream: bool,
    ) -> Result<Request, ServiceError> {
        let name = || format!("{:?}.{function}", atom(pool.service));
        if function.len() > MAX_NAME_LENGTH && function.chars().count() > MAX_NAME_LENGTH {
            return Err(Failure::LongName { function: name() }.into());
        }
        let list = Arguments::encode(arguments, is_stream);
        let list = list.map_err(|source| Failure::Arguments { function: name(), source })?;
        if MAX_NAME_SIZE + list.size() >= frame::MAX_TERM_SIZE {
            return Err(Failure::TooLarge { function: name() }.into());
        }
        Ok(Request {
            pool: Arc::clone(pool),
            function,
            arity: list.arity(),
            is_stream,
            arguments: list,
            feed: None,
            timeout: pool.node.limits().call_timeout,
            target: Target::Any,
            trace: None,
            needed_by: None,
        })
    }

    /// Sends the call to its first replica, if one is ready. Continue with [`Self::finish`].
    pub(super) fn start(&self, started: Instant) -> Option<Attempt> {
        self.pool.earn_retries();
        self.try_start(&[], self.timeout, started)
    }

    /// Sends the call until a replica runs it, and returns that replica's first reply.
    pub(super) async fn finish(
        &self,
        first: Option<Attempt>,
        started: Instant,
    ) -> Result<(Attempt, Event), ServiceError> {
        let mut history = History::default();
        let remaining = self.timeout.saturating_sub(started.elapsed());
        match timeout(remaining, self.try_replicas(first, &mut history, started)).await {
            Ok(Ok(reply)) => Ok(reply),
            // The last replica did not run the call, but an earlier one may have.
            Ok(Err(error)) => Err(history.may_have_run.map_or(error, |link| self.lost(&link))),
            Err(_) => Err(match (history.may_have_run, history.rejection) {
                (Some(link), _) => self.timed_out(&link),
                (None, Some(rejection)) => rejection,
                (None, None) => self.no_replica(),
            }),
        }
    }

    async fn try_replicas(
        &self,
        mut first: Option<Attempt>,
        history: &mut History,
        started: Instant,
    ) -> Result<(Attempt, Event), ServiceError> {
        loop {
            let mut attempt = match first.take() {
                Some(attempt) => attempt,
                None => self.start_attempt(history, started).await?,
            };
            let earlier = history.may_have_run.replace(Arc::clone(&attempt.link));
            loop {
                match attempt.next().await {
                    Event::Rejected(term) => {
                        history.may_have_run = earlier;
                        self.handle_rejection(&attempt.link, &term, history)?;
                        break;
                    }
                    Event::Lost if self.repeat(&attempt.link, history) => break,
                    Event::Frozen => {
                        if self.has_alternative(&attempt.link, history) && self.repeat(&attempt.link, history) {
                            break;
                        }
                    }
                    event => return Ok((attempt, event)),
                }
            }
            history.tried.push(Arc::clone(&attempt.link));
        }
    }

    /// Sends the call to a replica that has not been tried, and waits for one if necessary.
    async fn start_attempt(&self, history: &mut History, started: Instant) -> Result<Attempt, ServiceError> {
        let mut changes = None;
        loop {
            let now = Instant::now();
            if let Some(attempt) = self.try_start(&history.tried, self.timeout.saturating_sub(now - started), now) {
                return Ok(attempt);
            }
            self.check_worth_waiting(history)?;
            match &mut changes {
                // Look once more after subscribing, so that no change is missed.
                None => changes = Some(self.pool.changes()),
                Some(changes) if self.pool.links().is_empty() => {
                    self.pool.node.hurry_dials();
                    drop(timeout(discovery::HURRY_INTERVAL, changes.changed()).await);
                }
                Some(changes) => drop(changes.changed().await),
            }
        }
    }

    fn try_start(&self, tried: &[Arc<Link>], remaining: Duration, now: Instant) -> Option<Attempt> {
        let link = self.choose(tried, now)?;
        // A stream's timeout applies to each item, so the replica has no deadline for it.
        let timeout = (!self.is_stream).then_some(remaining);
        let kind = if self.is_stream { frame::STREAM } else { frame::CALL };
        let attempt = if self.feed.is_some() {
            let header = CallHeader { timeout: timeout.and(Some(self.timeout)), hint: None, trace: self.trace.clone() };
            let name = [self.function, frame::SOURCE_SUFFIX].concat();
            header.with_pieces(&name, |head| link.start(kind, true, head, &self.arguments, now))?
        } else {
            let left = self.needed_by.filter(|time| *time > now).map(|time| time - now);
            let hint = hint_for(remaining, left, timeout.and(link.round_trip()));
            let header = CallHeader { timeout, hint, trace: self.trace.clone() };
            header.with_pieces(self.function, |head| link.start(kind, false, head, &self.arguments, now))?
        };
        if self.is_stream {
            attempt.add_demand(Demand::FIRST);
        }
        Some(attempt)
    }

    fn choose(&self, tried: &[Arc<Link>], now: Instant) -> Option<Arc<Link>> {
        let links = self.pool.links();
        let untried = links.iter().filter(|link| !contains(tried, link));
        let link = match &self.target {
            Target::Any => {
                let is_trial = || draw(|rng| rng.random_ratio(1, TRIAL_INTERVAL));
                distance::choose(untried.filter(|link| link.is_ready()), now, is_trial)
            }
            // Wait for a link that is opening, or the key would go to whichever replica answers first.
            Target::Key(key) => {
                untried.filter(|link| link.is_expected()).max_by_key(|link| choice::rank(key, link.node.as_str()))
            }
            Target::Only(link) => Some(link).filter(|link| !contains(tried, link)),
        };
        link.cloned()
    }

    /// Fails if the call should not wait for a replica.
    fn check_worth_waiting(&self, history: &mut History) -> Result<(), ServiceError> {
        self.check_pool()?;
        let is_expected = |link: &Arc<Link>| link.is_expected() && !history.has_tried(link);
        let has_other = !matches!(self.target, Target::Only(_)) && self.pool.links().iter().any(is_expected);
        if let Some(rejection) = history.rejection.take_if(|_| !has_other) {
            return Err(rejection);
        }
        match &self.target {
            Target::Only(link) if link.has_left() => {
                Err(Failure::Left { callee: self.callee(), node: link.node.clone() }.into())
            }
            _ => Ok(()),
        }
    }

    /// Fails if the pool can never find a replica.
    pub(super) fn check_pool(&self) -> Result<(), ServiceError> {
        match &self.pool.scope {
            Err(error) => Err(Failure::Scope { callee: self.callee(), source: error.clone() }.into()),
            Ok(_) if self.pool.has_stopped() => Err(Failure::Stopped { callee: self.callee() }.into()),
            Ok(_) => Ok(()),
        }
    }

    /// Notes why a replica did not run the call. Fails if the call must not go to another one.
    fn handle_rejection(&self, link: &Arc<Link>, term: &Bytes, history: &mut History) -> Result<(), ServiceError> {
        let (why, exception): (Atom, Exception) = self.decode(link, term)?;
        let callee = self.callee();
        let node = link.node.clone();
        if let Some(too_large) = exception.too_large() {
            return Err(Failure::OversizedRequest { callee, node, too_large }.into());
        }
        let has_alternative = self.has_alternative(link, history);
        let reason = match why.as_str() {
            "draining" => {
                link.retire();
                RetryReason::Draining
            }
            "not_understood" => {
                // An overloaded replica might understand the call later, so its error is the more useful one.
                if history.rejection.as_ref().is_none_or(|error| error.failure_kind() != FailureKind::Overloaded) {
                    history.rejection = Some(Failure::NotUnderstood { callee, node, exception }.into());
                }
                RetryReason::NotUnderstood
            }
            _ => {
                let error = Failure::Overloaded { callee, node }.into();
                if !has_alternative || !(self.can_spill(link, history) || self.pool.spend_retry()) {
                    return Err(error);
                }
                history.rejection = Some(error);
                RetryReason::Overloaded
            }
        };
        if has_alternative {
            self.pool.metrics.record_retry(reason);
        }
        Ok(())
    }

    /// Decides whether a call that may have run on `link` goes to another replica, and pays for that.
    fn repeat(&self, link: &Link, history: &mut History) -> bool {
        let repeats = !matches!(self.target, Target::Only(_))
            && history.repeats < self.pool.options.load().max_repeats
            && link.is_idempotent(self.function, self.arity, self.is_stream)
            && !self.pool.has_stopped()
            && self.pool.spend_retry();
        if repeats {
            history.repeats += 1;
            self.pool.metrics.record_retry(RetryReason::Repeated);
        }
        repeats
    }

    /// Returns whether a farther replica has room for a call that was rejected. That retry is free, because the near
    /// replica got more than its share.
    fn can_spill(&self, near: &Arc<Link>, history: &History) -> bool {
        let has_room = |link: &Arc<Link>| {
            distance::is_farther(link.round_trip(), near.round_trip())
                && link.is_ready()
                && !history.has_tried(link)
                && !link.outlook(Instant::now()).is_full
        };
        matches!(self.target, Target::Any) && self.pool.links().iter().any(has_room)
    }

    fn has_alternative(&self, current: &Arc<Link>, history: &History) -> bool {
        let is_other = |link: &Arc<Link>| !Arc::ptr_eq(link, current) && !history.has_tried(link) && link.is_expected();
        !matches!(self.target, Target::Only(_)) && self.pool.links().iter().any(is_other)
    }
}

/// Results and errors.
impl Request {
    /// Returns the term that an event carries, or the error that it stands for.
    pub(super) fn value<T: DeserializeOwned>(&self, link: &Link, event: Event) -> Result<T, ServiceError> {
        match event {
            Event::Returned(term) => read_result(&term).map_err(|source| self.wrong_reply(link, source)),
            Event::Raised(term) => Err(self.raised(link, self.decode(link, &term)?)),
            Event::Oversized(too_large) => {
                Err(Failure::OversizedReply { callee: self.callee(), node: link.node.clone(), too_large }.into())
            }
            Event::Expired => Err(self.timed_out(link)),
            // A rejection only gets here after an item, when the call has run.
            Event::Rejected(_) | Event::Items(_) | Event::Demand(_) | Event::Frozen | Event::Lost => {
                Err(self.lost(link))
            }
        }
    }

    /// Fails if a stream has failed, or its function has returned `{:error, reason}`. Its reader must not take that for the end.
    pub(super) fn check_ending(&self, link: &Link, event: Event) -> Result<(), ServiceError> {
        let Event::Returned(result) = &event else { return self.value(link, event) };
        if !frame::is_tagged(result, "error") {
            return Ok(());
        }
        Err(self.raised(link, Exception::error(self.decode(link, result)?)))
    }

    fn raised(&self, link: &Link, exception: Exception) -> ServiceError {
        let is_idempotent = link.is_idempotent(self.function, self.arity, self.is_stream);
        Failure::Raised { callee: self.callee(), node: link.node.clone(), exception, is_idempotent }.into()
    }

    fn lost(&self, link: &Link) -> ServiceError {
        if self.pool.node.is_stopping() {
            return Failure::Interrupted { callee: self.callee() }.into();
        }
        Failure::ReplicaDown { callee: self.callee(), node: link.node.clone() }.into()
    }

    fn decode<T: DeserializeOwned>(&self, link: &Link, term: &Bytes) -> Result<T, ServiceError> {
        read_term(term).map_err(|source| self.wrong_reply(link, source))
    }

    pub(super) fn wrong_reply(&self, link: &Link, source: serde::Error) -> ServiceError {
        Failure::InvalidReply { callee: self.callee(), node: link.node.clone(), source }.into()
    }

    pub(super) fn timed_out(&self, link: &Link) -> ServiceError {
        Failure::Timeout { callee: self.callee(), node: link.node.clone(), after: self.timeout }.into()
    }

    pub(super) fn no_replica(&self) -> ServiceError {
        Failure::NoReplica { callee: self.callee(), after: self.timeout }.into()
    }

    pub(super) fn record(&self, error: Option<&ServiceError>, started: Instant) {
        self.pool.metrics.record_call(self.function, self.arity, error.is_none(), started);
        if let Some(error) = error {
            record_failed_call(MethodName::new(self.pool.service, self.function), error.failure_kind());
        }
    }

    pub(super) fn callee(&self) -> String {
        format!("{:?}.{}/{}", atom(self.pool.service), self.function, self.arity)
    }
}

/// Returns an error, but lets other tasks run now and then. A loop that retries a call that fails at once would never yield.
pub(super) async fn fail<T>(error: ServiceError) -> Result<T, ServiceError> {
    consume_budget().await;
    Err(error)
}

fn read_result<T: DeserializeOwned>(term: &Bytes) -> Result<T, serde::Error> {
    let mut decoder = detaching_decoder(term);
    decoder.version()?;
    read_reply(&mut decoder)
}

fn read_term<T: DeserializeOwned>(term: &Bytes) -> Result<T, serde::Error> {
    let mut decoder = detaching_decoder(term);
    decoder.version()?;
    let value = serde::read(&mut decoder)?;
    decoder.finish()?;
    Ok(value)
}

impl History {
    fn has_tried(&self, link: &Arc<Link>) -> bool {
        contains(&self.tried, link)
    }
}

fn contains(links: &[Arc<Link>], link: &Arc<Link>) -> bool {
    links.iter().any(|other| Arc::ptr_eq(other, link))
}
