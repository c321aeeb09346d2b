//! A client's channel to one replica, with the calls that wait on it and the replica's health.

mod attempt;
mod frames;
mod lookout;

use std::collections::VecDeque;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::task::Waker;
use std::time::Duration;

use arc_swap::ArcSwap;
use beamline_node::internal::hosting;
use beamline_node::{Node, NodeName, Process};
use beamline_term::{Atom, Pid, Term, term};
use beamline_util::lock;
use bytes::Bytes;
use serde::Deserialize;
use serde::de::IgnoredAny;
use tokio::sync::{Notify, watch};
use tokio::time::{Instant, sleep};
use tracing::warn;

pub(super) use self::attempt::Attempt;
use self::lookout::Lookout;
use super::arguments::Arguments;
use super::choice::Load;
use super::distance::{Candidate, Outlook};
use super::failures::Failures;
use super::headroom::Headroom;
use super::latency::Latency;
use super::options::ClientOptions;
use super::round_trip::RoundTrip;
use crate::channel::{Channel, Outbox};
use crate::flow::{Batch, Credit, Demand};
use crate::level::Level;
use crate::{HashMap, frame};

/// Silence is counted in ticks instead of time, so that a pause of this program does not count against the replica.
const TICK: Duration = Duration::from_millis(100);
/// The link asks for a sign of life after a third of the freeze time, so that time needs at least this many ticks.
const MIN_FROZEN_TICKS: u32 = 3;
/// The ticks that follow a link's last call before it rests.
const LINGER_TICKS: u32 = 10;

/// What a link does after a tick.
enum Next {
    Tick,
    /// It has no timer until something rouses it. Its [`Lookout`] has the replica probed.
    Rest,
    Close,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Status {
    Opening,
    Ready,
    /// The replica gets no new calls until it sends anything.
    Frozen,
    /// The replica has left, or is turned away. The link closes when its calls have ended.
    Retiring,
    Closed,
}

/// News about a call. The first three carry a frame's term.
pub(super) enum Event {
    Returned(Bytes),
    Raised(Bytes),
    Rejected(Bytes),
    Items(Batch),
    /// The method wants more items for its source, or makes progress.
    Demand(Demand),
    /// The method has waited too long for such an item. Its call still runs.
    Expired,
    /// A result or an item was dropped for its size. The call counts as running, so dropping its attempt cancels a stream.
    Oversized(beamline_node::internal::TooLarge),
    /// The replica is silent, but may still reply.
    Frozen,
    Lost,
}

pub(super) struct Link {
    /// The member of the service's group.
    pub(super) replica: Pid,
    pub(super) node: NodeName,
    local: Node,
    options: Arc<ArcSwap<ClientOptions>>,
    outbox: Outbox,
    /// Whether the status is `Ready`, so that choosing a replica need not lock them all.
    is_ready: AtomicBool,
    /// The round trip in microseconds, for the same reason. It is `u64::MAX` until it is known.
    round_trip: AtomicU64,
    changed: watch::Sender<()>,
    roused: Notify,
    state: Mutex<State>,
}

struct State {
    status: Status,
    /// The level that both ends have, once the channel is open.
    level: Level,
    silent_ticks: u32,
    /// The silent ticks after which the replica counts as frozen. It only changes when a silence begins.
    frozen_ticks: u32,
    /// The ticks until the link may rest, or `None` while it does.
    linger_ticks: Option<u32>,
    /// Set from the link's first rest on.
    lookout: Option<Arc<Lookout>>,
    /// Whether the link alerts its lookout if its probe is late.
    is_scout: bool,
    /// Whether the outbox was above its limit at the latest tick.
    is_full: bool,
    last_id: u64,
    /// The id of the last call that started before the latest tick.
    last_overdue_id: u64,
    /// When the latest call that is not a stream started.
    called_at: Option<Instant>,
    /// When the latest frames arrived. Reading the clock once serves all the calls that they end.
    heard_at: Instant,
    calls: HashMap<u64, PendingCall>,
    latency: Latency,
    failures: Failures,
    headroom: Headroom,
    round_trip: RoundTrip,
    description: Description,
}

#[derive(Default)]
struct PendingCall {
    /// The items, and warnings that the replica is frozen.
    events: VecDeque<Event>,
    /// The last event. Most calls have no other, and so never allocate the queue.
    ending: Option<Event>,
    waker: Option<Waker>,
    /// What the replica may still send.
    credit: Credit,
    /// The number of calls that the link had when this one started.
    ahead: usize,
    is_stream: bool,
    has_source: bool,
    has_item: bool,
    has_ended: bool,
    /// A quick failure must not make the replica look fast.
    has_failed: bool,
}

/// The term of a `READY` frame.
#[derive(Default, Deserialize)]
struct Description {
    idempotent: Vec<(Atom, usize)>,
    /// The marked functions of an Elixir replica, whose arities have no sink. It takes precedence.
    idempotent_without_sink: Option<Vec<(Atom, usize)>>,
    /// Only a Rust replica before 0.1.7 has this key.
    packing: Option<IgnoredAny>,
}

impl PendingCall {
    /// Queues an event, and returns the waker of its reader.
    fn add(&mut self, event: Event) -> Option<Waker> {
        if self.has_ended {
            return None;
        }
        self.has_ended = matches!(event, Event::Returned(_) | Event::Raised(_) | Event::Rejected(_) | Event::Lost);
        match self.has_ended {
            true => self.ending = Some(event),
            false => self.events.push_back(event),
        }
        self.waker.take()
    }
}

impl State {
    /// Adds an event to every call, in the order in which they started.
    fn notify_all(&mut self, event: fn() -> Event) {
        self.wake_after(0, |call| call.add(event()));
    }

    /// Wakes the calls that have no timer yet, so that they start one.
    fn wake_overdue(&mut self) {
        let previous = std::mem::replace(&mut self.last_overdue_id, self.last_id);
        if previous < self.last_id {
            self.wake_after(previous, |call| call.waker.take());
        }
    }

    fn wake_after(&mut self, id: u64, waker: impl Fn(&mut PendingCall) -> Option<Waker>) {
        let mut calls: Vec<_> = self.calls.iter_mut().filter(|(other, _)| **other > id).collect();
        calls.sort_by_key(|(id, _)| **id);
        for (_, call) in calls {
            if let Some(waker) = waker(call) {
                waker.wake();
            }
        }
    }
}

/// Closes the link when its process ends, however that happens.
struct CloseGuard(Arc<Link>);

impl Drop for CloseGuard {
    fn drop(&mut self) {
        let mut state = lock(&self.0.state);
        self.0.set_status(&mut state, Status::Closed);
        self.0.outbox.close();
        if let Some(lookout) = state.lookout.take() {
            lookout.leave(&self.0);
        }
        state.notify_all(|| Event::Lost);
    }
}

/// The life of a link.
impl Link {
    /// Starts a link, unless the replica's node is not connected. Connecting is left to discovery.
    pub(super) fn open(
        local: &Node,
        replica: &Pid,
        options: &Arc<ArcSwap<ClientOptions>>,
        changed: watch::Sender<()>,
    ) -> Option<Arc<Link>> {
        let node = NodeName::from_atom(replica.node()).ok().filter(|_| local.can_reach(replica))?;
        let state = State {
            status: Status::Opening,
            level: Level::OLDEST,
            silent_ticks: 0,
            frozen_ticks: MIN_FROZEN_TICKS,
            linger_ticks: Some(0),
            lookout: None,
            is_scout: false,
            is_full: false,
            last_id: 0,
            last_overdue_id: 0,
            called_at: None,
            heard_at: Instant::now(),
            calls: HashMap::default(),
            latency: Latency::default(),
            failures: Failures::default(),
            headroom: Headroom::default(),
            round_trip: RoundTrip::default(),
            description: Description::default(),
        };
        let link = Arc::new(Link {
            replica: replica.clone(),
            node,
            local: local.clone(),
            options: Arc::clone(options),
            outbox: Outbox::new(None),
            is_ready: AtomicBool::new(false),
            round_trip: AtomicU64::new(u64::MAX),
            changed,
            roused: Notify::new(),
            state: Mutex::new(state),
        });
        local.add_participant(Arc::downgrade(&link) as _);
        let guard = CloseGuard(Arc::clone(&link));
        hosting::spawn_system_process(local, "service_link", async move |me| guard.0.run(me).await);
        Some(link)
    }

    async fn run(self: &Arc<Self>, me: Process) {
        let exchange = async {
            if let Some(channel) = Channel::open(me, &self.replica).await {
                lock(&self.state).level = channel.level();
                channel.run(&self.local, &**self).await;
            }
        };
        let ticks = async {
            loop {
                match self.tick() {
                    Next::Tick => {}
                    Next::Rest => self.roused.notified().await,
                    Next::Close => return,
                }
                sleep(TICK).await;
            }
        };
        tokio::select! {
            biased;
            // Timeouts depend on the ticks, so a flood of frames must not starve them.
            () = ticks => {}
            () = exchange => {}
        }
    }

    /// Checks the replica's health.
    fn tick(self: &Arc<Self>) -> Next {
        let mut state = lock(&self.state);
        if state.status == Status::Retiring && state.calls.is_empty() {
            return Next::Close;
        }
        state.wake_overdue();
        state.headroom.survey.tick(Instant::now());
        state.headroom.streams = state.calls.values().filter(|call| call.has_item || call.has_source).count();
        state.is_full = self.outbox.size() > self.options.load().max_queued_bytes;
        self.read_freeze_time(&mut state);
        if self.try_rest(&mut state) {
            return Next::Rest;
        }
        state.silent_ticks = state.silent_ticks.saturating_add(1);
        let is_measurement_due = state.status == Status::Ready && state.round_trip.tick();
        if is_measurement_due || state.silent_ticks == state.frozen_ticks / 3 {
            self.probe(&mut state);
        }
        let silent_ticks = state.silent_ticks;
        let has_frozen = silent_ticks == state.frozen_ticks;
        if has_frozen {
            if state.status != Status::Retiring {
                self.set_status(&mut state, Status::Frozen);
            }
            state.notify_all(|| Event::Frozen);
        }
        let is_late = state.is_scout && state.round_trip.is_late(Instant::now());
        state.is_scout &= !is_late;
        let lookout = state.lookout.clone().filter(|_| is_late);
        drop(state);
        if let Some(lookout) = lookout {
            lookout.alert(silent_ticks);
        }
        if has_frozen {
            let seconds = (TICK * silent_ticks).as_secs_f64();
            warn!(peer = %self.node, "a replica has been silent for {seconds} s, so it gets no calls until it responds");
        }
        Next::Tick
    }

    fn read_freeze_time(&self, state: &mut State) {
        if state.silent_ticks == 0 {
            let ticks = self.options.load().freeze_time.as_millis().div_ceil(TICK.as_millis());
            state.frozen_ticks = u32::try_from(ticks).unwrap_or(u32::MAX).max(MIN_FROZEN_TICKS);
        }
    }

    fn probe(&self, state: &mut State) {
        state.round_trip.probe_sent(Instant::now());
        self.outbox.push_term(frame::PROBE, 0, frame::encoded(&Term::nil()));
    }

    /// Leaves the probing to a lookout, if the link has nothing else to do and has just heard from its replica.
    fn try_rest(self: &Arc<Self>, state: &mut State) -> bool {
        let linger_ticks = if state.calls.is_empty() { state.linger_ticks.unwrap_or(0) } else { LINGER_TICKS };
        state.linger_ticks = Some(linger_ticks.saturating_sub(1));
        let period = state.frozen_ticks / 3;
        let is_idle = linger_ticks == 0 && !state.is_full && state.headroom.survey.lag.is_zero();
        let is_healthy = state.status == Status::Ready && state.silent_ticks == 0 && !state.round_trip.is_waiting();
        // After an alert, a farther replica would not have the time to answer.
        let is_near = state.round_trip.estimate().is_some_and(|time| time <= TICK * period / 2);
        if !(is_idle && is_healthy && is_near) {
            return false;
        }
        if let Some(lookout) = state.lookout.take_if(|lookout| lookout.period != period) {
            lookout.leave(self);
        }
        state.lookout.get_or_insert_with(|| Lookout::join(self, period));
        state.linger_ticks = None;
        true
    }

    /// Makes the link tick, for at least this many ticks.
    fn rouse(&self, state: &mut State, ticks: u32) {
        if state.linger_ticks.is_none() {
            self.roused.notify_one();
        }
        state.linger_ticks = state.linger_ticks.max(Some(ticks));
    }

    /// Takes over the silence of the replica's node, and probes. Returns `false` if the link waits for an answer already.
    fn check(&self, silent_ticks: u32, is_scout: bool) -> bool {
        let mut state = lock(&self.state);
        self.read_freeze_time(&mut state);
        let unheard =
            u32::try_from(state.heard_at.elapsed().as_millis().div_ceil(TICK.as_millis())).unwrap_or(u32::MAX);
        state.silent_ticks = state.silent_ticks.max(silent_ticks.min(unheard).min(state.frozen_ticks - 1));
        self.rouse(&mut state, 0);
        if state.round_trip.is_waiting() {
            return false;
        }
        state.is_scout = is_scout;
        self.probe(&mut state);
        true
    }

    /// Lets a resting link notice that the client's options have changed.
    pub(super) fn apply_options(&self) {
        self.rouse(&mut lock(&self.state), 0);
    }

    /// Sends no more calls to the replica.
    pub(super) fn retire(&self) {
        let mut state = lock(&self.state);
        if !matches!(state.status, Status::Retiring | Status::Closed) {
            self.set_status(&mut state, Status::Retiring);
            self.rouse(&mut state, 0);
        }
    }

    fn set_status(&self, state: &mut State, status: Status) {
        state.status = status;
        self.is_ready.store(status == Status::Ready, Ordering::Relaxed);
        self.changed.send_replace(());
    }
}

impl hosting::Participant for Link {
    /// A stream may never end, so a drain does not wait for it.
    fn pending_calls(&self) -> Vec<u64> {
        lock(&self.state)
            .calls
            .iter()
            .filter(|(_, call)| !call.has_ended && !call.is_stream)
            .map(|(id, _)| *id)
            .collect()
    }
}

/// What a request needs to know and do.
impl Link {
    pub(super) fn is_ready(&self) -> bool {
        self.is_ready.load(Ordering::Relaxed)
    }

    /// Returns whether the link is ready, or will probably be ready soon.
    pub(super) fn is_expected(&self) -> bool {
        self.is_ready() || matches!(lock(&self.state).status, Status::Opening | Status::Ready)
    }

    /// Returns whether the link will never be ready again.
    pub(super) fn has_left(&self) -> bool {
        matches!(lock(&self.state).status, Status::Retiring | Status::Closed)
    }

    pub(super) fn is_idempotent(&self, function: &str, arity: usize, is_stream: bool) -> bool {
        let description = &lock(&self.state).description;
        let (marks, arity) = match &description.idempotent_without_sink {
            Some(marks) => (marks, arity - usize::from(is_stream)),
            None => (&description.idempotent, arity),
        };
        marks.iter().any(|marked| marked.0 == function && marked.1 == arity)
    }

    /// Sends a `CALL` or `STREAM` frame. Returns `None`, without sending, if the link is not ready.
    pub(super) fn start(
        self: Arc<Self>,
        kind: u8,
        has_source: bool,
        head: &[&[u8]],
        arguments: &Arguments,
        now: Instant,
    ) -> Option<Attempt> {
        let mut state = lock(&self.state);
        if state.status != Status::Ready {
            return None;
        }
        self.rouse(&mut state, LINGER_TICKS);
        state.last_id += 1;
        let id = state.last_id;
        let ahead = state.calls.len();
        if state.is_full {
            state.headroom.record_rejection(ahead, now);
            let rejection = frame::encoded(&term!({:overloaded, {:error, :overloaded, []}}));
            state.calls.entry(id).or_default().add(Event::Rejected([frame::TERM_VERSION, &rejection].concat().into()));
            drop(state);
            return Some(Attempt::new(self, id, None));
        }
        state
            .calls
            .insert(id, PendingCall { ahead, is_stream: kind == frame::STREAM, has_source, ..PendingCall::default() });
        let measured_from = (kind == frame::CALL && !has_source).then_some(now);
        state.called_at = measured_from.or(state.called_at);
        if measured_from.is_some() {
            state.headroom.record_start(now);
            state.headroom.survey.record_start(id, now);
        }
        drop(state);
        arguments.push(&self.outbox, kind, id, head);
        Some(Attempt::new(self, id, measured_from))
    }
}

impl Candidate for &Arc<Link> {
    fn round_trip(self) -> Option<Duration> {
        let microseconds = self.round_trip.load(Ordering::Relaxed);
        (microseconds != u64::MAX).then(|| Duration::from_micros(microseconds))
    }

    fn load(self, now: Instant) -> Load {
        let state = lock(&self.state);
        Load { calls: state.calls.len(), latency: state.latency.estimate(now), failures: state.failures.count(now) }
    }

    fn outlook(self, now: Instant) -> Outlook {
        let state = lock(&self.state);
        Outlook::new(state.calls.len(), &state.latency, &state.headroom, now)
    }
}
