//! An entity's pending timers, and the rules by which they go on after a move.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Mutex;
use std::time::Duration;

use beamline_entities::internal::Losses;
use beamline_node::internal::hosting::TimerWatch;
use beamline_node::{ErrorChain, Node, Timer};
use beamline_term::codec::Decoder;
use beamline_term::serde::{read, write};
use beamline_term::{Binary, Pid, Term};
use beamline_util::lock;
use beamline_util::warning_limit::WarningLimit;
use serde::{Deserialize, Serialize};
use tokio::time::Instant;
use tracing::warn;

use super::server::Signal;
use super::{Context, EntityType, Incoming};

/// An entity with more timers is not searched for a doubled loop, because each turn of each loop would look at all of them.
const MAX_SEARCHED: usize = 256;

/// A number that no timer has, so the entity ignores its signal.
const NO_TIMER: u64 = 0;

/// The kind of method that an entity is running.
#[derive(Clone, Copy)]
pub(super) enum Callback {
    Request,
    Start,
    Stop,
    Timer,
}

/// Whether a timer keeps its idle entity running.
#[derive(Clone, Copy, PartialEq, Deserialize, Serialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Stay {
    Never,
    /// `#[on_start]` has set it, perhaps as a deadline. That matters unless the state is still the default.
    WithState,
    /// A request has set it, or the timer that it follows from.
    Always,
}

/// Where a timer comes from.
#[derive(Clone, Copy)]
struct Lineage {
    /// The method of the first timer in the chain that has led to this one.
    first: &'static str,
    /// Whether setting that method starts the whole chain again.
    is_loop: bool,
    stay: Stay,
    /// How often the chain has been restored from a saved state. Chains that began in the same run of the entity have the same count.
    moves: u32,
}

struct Pending {
    method: &'static str,
    request: Binary,
    due: Instant,
    lineage: Lineage,
    watch: TimerWatch,
}

impl Pending {
    fn save(&self, now: Instant) -> SavedTimer {
        let Pending { request, due, lineage, watch, .. } = self;
        SavedTimer {
            request: request.clone(),
            micros: due.saturating_duration_since(now).as_micros().try_into().unwrap_or(u64::MAX),
            is_held: watch.is_held(),
            first: lineage.first.to_owned(),
            is_loop: lineage.is_loop,
            stay: lineage.stay,
            moves: lineage.moves,
        }
    }
}

/// Returns whether a request relies on a timer to move. The next release sets any other one again, under its own names.
fn is_awaited(stay: Stay, is_held: bool) -> bool {
    stay == Stay::Always && !is_held
}

/// A timer in a saved state. Other releases read this.
#[derive(Deserialize, Serialize)]
pub(super) struct SavedTimer {
    request: Binary,
    /// The time left. Unlike a time of day, it does not depend on two hosts' clocks.
    micros: u64,
    is_held: bool,
    first: String,
    is_loop: bool,
    pub(super) stay: Stay,
    moves: u32,
}

/// The timers that have not run yet. Most entities never have one.
#[derive(Default)]
pub(super) struct Timers(Mutex<Option<Box<Table>>>);

#[derive(Default)]
struct Table {
    pending: BTreeMap<u64, Pending>,
    last_number: u64,
    /// The length at which the cancelled timers are removed.
    prune_at: usize,
    /// The lineage of the timer that has fired last.
    fired: Option<Lineage>,
    /// The request of that timer, if its chain has moved here.
    moved_request: Option<Binary>,
}

impl Table {
    fn live(&self) -> impl Iterator<Item = &Pending> {
        self.pending.values().filter(|timer| !timer.watch.is_cancelled())
    }

    /// Returns whether a moved timer that sets itself again can end instead, because the entity has started the same loop since.
    ///
    /// That happens if the flag which guards the loop has stayed behind. Such a flag allows one loop in each run of the entity. So
    /// if one run has started two, the entity wants several, and all go on.
    fn pass_loop_on(&mut self, request: &Binary, delay: Duration) -> bool {
        let is_repeat = self.moved_request.as_ref() == Some(request) && self.pending.len() <= MAX_SEARCHED;
        let Some(fired) = self.fired.filter(|_| is_repeat) else { return false };
        let now = Instant::now();
        let mut runs = BTreeSet::from([fired.moves]);
        let mut successor = None;
        for timer in self.pending.values_mut().filter(|timer| timer.request == *request && !timer.watch.is_cancelled())
        {
            if !runs.insert(timer.lineage.moves) {
                return false;
            }
            if timer.lineage.moves < fired.moves && timer.due.saturating_duration_since(now) <= delay {
                successor = Some(timer);
            }
        }
        let Some(successor) = successor else { return false };
        if fired.stay == Stay::Always {
            successor.lineage.stay = Stay::Always;
        }
        true
    }
}

impl Timers {
    /// Removes a timer that is due, and returns its request.
    pub(super) fn fire(&self, number: u64) -> Option<Binary> {
        let mut table = lock(&self.0);
        let table = table.as_mut()?;
        let timer = table.pending.remove(&number)?;
        table.fired = Some(timer.lineage);
        table.moved_request = (timer.lineage.moves > 0).then(|| timer.request.clone());
        Some(timer.request)
    }

    /// Returns whether a timer has this reason to keep the entity running.
    pub(super) fn any(&self, stay: Stay) -> bool {
        lock(&self.0).as_ref().is_some_and(|table| table.live().any(|timer| timer.lineage.stay == stay))
    }

    /// Returns the timers, the earliest first. The state must still exist, because it may have their handles.
    pub(super) fn save(&self) -> Vec<SavedTimer> {
        let Some(table) = lock(&self.0).take() else { return Vec::new() };
        let now = Instant::now();
        let mut timers = Vec::from_iter(table.live());
        timers.sort_by_key(|timer| timer.due);
        timers.into_iter().map(|timer| timer.save(now)).collect()
    }

    /// Returns one awaited timer for each method, and leaves them running.
    pub(super) fn sample(&self) -> Vec<SavedTimer> {
        let now = Instant::now();
        let mut timers = BTreeMap::new();
        for timer in lock(&self.0).iter().flat_map(|table| table.live()) {
            if is_awaited(timer.lineage.stay, timer.watch.is_held()) {
                timers.entry(timer.method).or_insert_with(|| timer.save(now));
            }
        }
        timers.into_values().collect()
    }
}

/// Runs a request in an entity's process after a delay.
pub struct Scheduler<'a> {
    pub(super) kind: &'static str,
    pub(super) node: &'a Node,
    pub(super) pid: &'a Pid,
    pub(super) timers: &'a Timers,
    pub(super) callback: Callback,
    pub(super) delay: Duration,
}

impl Scheduler<'_> {
    /// Starts the timer.
    pub fn start(self, method: &'static str, request: impl Serialize) -> Timer {
        let mut encoded = Vec::new();
        if write(&request, &mut encoded).is_err() {
            // The node fails in the same way. It logs why, and returns a timer that never fires.
            return self.node.send_after(self.delay, self.pid, &request);
        }
        let request = Binary::from(encoded);
        let is_doubled = matches!(self.callback, Callback::Timer)
            && lock(&self.timers.0).as_mut().is_some_and(|table| table.pass_loop_on(&request, self.delay));
        if is_doubled {
            self.warn_of_ended_loop(method);
            return self.node.send_after(self.delay, self.pid, &Signal::Timer(NO_TIMER));
        }
        self.arm(method, request, self.lineage(method))
    }

    /// An entity that wants a loop for each request, and has had one request on each host, makes the same calls as one with a flag.
    fn warn_of_ended_loop(&self, method: &'static str) {
        static WARNINGS: WarningLimit = WarningLimit::new();
        if WARNINGS.admit(Instant::now().into_std()).is_some() {
            warn!(
                kind = self.kind,
                method,
                "ending a timer loop that has moved here, because its entity has started the same loop again; if both should \
                 run, give them different arguments"
            );
        }
    }

    fn lineage(&self, method: &'static str) -> Lineage {
        let new = |is_loop, stay| Lineage { first: method, is_loop, stay, moves: 0 };
        match (self.callback, lock(&self.timers.0).as_ref().and_then(|table| table.fired)) {
            (Callback::Timer, Some(Lineage { first, is_loop, stay, moves })) => {
                let stay = if stay == Stay::Always { stay } else { Stay::Never };
                Lineage { first, is_loop: is_loop || method == first, stay, moves }
            }
            (Callback::Request | Callback::Timer, _) => new(false, Stay::Always),
            (Callback::Start, _) => new(true, Stay::WithState),
            (Callback::Stop, _) => new(false, Stay::Never),
        }
    }

    fn arm(&self, method: &'static str, request: Binary, lineage: Lineage) -> Timer {
        let mut table = lock(&self.timers.0);
        let table = table.get_or_insert_default();
        if table.pending.len() >= table.prune_at {
            table.pending.retain(|_, timer| !timer.watch.is_cancelled());
            table.prune_at = 2 * table.pending.len() + 8;
        }
        table.last_number += 1;
        let timer = self.node.send_after(self.delay, self.pid, &Signal::Timer(table.last_number));
        let left = timer.remaining().unwrap_or_default();
        let due = Instant::now() + left;
        table
            .pending
            .insert(table.last_number, Pending { method, request, due, lineage, watch: TimerWatch::new(&timer) });
        timer
    }
}

/// Reads a timer's request.
pub(super) fn decode<E: EntityType>(request: &Binary) -> Result<Incoming<E, true>, String> {
    read(&mut Decoder::new(&request.to_bytes())).map_err(|error| ErrorChain(&error).to_string())
}

/// An awaited timer that this release cannot run.
pub(super) struct UnreadableTimer {
    pub(super) method: String,
    pub(super) cause: String,
}

pub(super) fn unreadable<E: EntityType>(saved: &[SavedTimer]) -> Vec<UnreadableTimer> {
    let mut unreadable = Vec::new();
    for timer in saved.iter().filter(|timer| is_awaited(timer.stay, timer.is_held)) {
        let Err(cause) = decode::<E>(&timer.request) else { continue };
        // A request is the method's name, or a tuple that starts with it.
        let Ok(request) = Decoder::from_slice(&timer.request).term() else { continue };
        if let Some(method) = request.as_tuple().and_then(<[Term]>::first).unwrap_or(&request).as_atom() {
            unreadable.push(UnreadableTimer { method: method.as_str().to_owned(), cause });
        }
    }
    unreadable
}

/// Sets the timers of an entity's predecessor, apart from those that `#[on_start]` has just set again.
pub(super) fn restore<E: EntityType>(cx: &Context<E>, saved: Vec<SavedTimer>, losses: &Losses) {
    let mut inherited = Vec::new();
    for timer in saved {
        match decode::<E>(&timer.request) {
            Ok(incoming) => inherited.push((E::beamline_method(&incoming.request), timer)),
            Err(cause) => losses.timer(&format!("this release cannot read it: {cause}")),
        }
    }
    resume(cx.scheduler(Duration::ZERO), E::TIMERS, inherited, losses);
}

/// Does the part of [`restore`] that does not depend on the entity's type. `known` has that type's timer methods.
fn resume(
    scheduler: Scheduler<'_>,
    known: &[&'static str],
    inherited: Vec<(&'static str, SavedTimer)>,
    losses: &Losses,
) {
    let methods = BTreeSet::from_iter(inherited.iter().map(|(method, _)| *method));
    let set_again =
        BTreeSet::from_iter(lock(&scheduler.timers.0).iter().flat_map(|table| table.live()).map(|timer| timer.method));
    let mut requested = BTreeSet::new();
    for (method, timer) in inherited {
        let first = known.iter().copied().find(|name| *name == timer.first).unwrap_or(method);
        // If the loop's first method is pending too, this timer is only something that the loop has set on its way.
        let stands_for_loop = timer.is_loop && !methods.contains(first);
        let successor = set_again.get(method).or_else(|| set_again.get(first).filter(|_| stands_for_loop));
        if let Some(successor) = successor {
            requested.extend((timer.stay == Stay::Always).then_some(*successor));
        } else if timer.is_held {
            losses.timer(&format!(
                "`{method}` cannot move, because the entity held its `Timer`; set it again in `#[on_start]`, or drop the handle"
            ));
        } else {
            let lineage =
                Lineage { first, is_loop: timer.is_loop, stay: timer.stay, moves: timer.moves.saturating_add(1) };
            Scheduler { delay: Duration::from_micros(timer.micros), ..scheduler }.arm(method, timer.request, lineage);
        }
    }
    for timer in lock(&scheduler.timers.0).iter_mut().flat_map(|table| table.pending.values_mut()) {
        if requested.contains(timer.method) {
            timer.lineage.stay = Stay::Always;
        }
    }
}
