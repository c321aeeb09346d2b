//! The entities on this node, by shard. Sessions deliver requests here, and the host opens and closes the shards.
//!
//! The locks are taken in this order: a shard, the list of last uses, a slot.

use std::collections::HashMap;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering::Relaxed};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use beamline_node::Node;
use beamline_node::internal::hosting;
use beamline_term::{Term, atom, escape_controls};
use tokio::sync::mpsc;
use tracing::{error, warn};

use super::Settings;
use super::entity::{End, Exit, Launcher};
use super::lru::Lru;
use super::slot::{Request, Slot};
use super::telemetry::HostMetrics;
use crate::clock::{Clock, micros};
use crate::frame::{self, Refusal};
use crate::lock;
use crate::protocol::{self, Shard, States, StopReason, Token};

/// How long an entity that has failed to start is not tried again. It doubles with each failure.
const FIRST_START_DELAY: Duration = Duration::from_millis(100);
const MAX_START_DELAY: Duration = Duration::from_secs(1);

/// A page of states takes no more once it has this size.
const PAGE_SIZE: usize = 1 << 20;

pub(crate) struct Table {
    pub(super) node: Node,
    pub(super) kind: &'static str,
    pub(super) settings: Settings,
    pub(super) metrics: HostMetrics,
    clock: Clock,
    launcher: Arc<dyn Launcher>,
    shards: Vec<Mutex<ShardTable>>,
    lru: Mutex<Lru>,
    /// The number of slots, and of those that were not chosen to stop.
    slots: AtomicUsize,
    in_use: AtomicUsize,
    /// Until when entities may run, in microseconds. Without leases, it is the maximum.
    lease_end: AtomicU64,
    exits: mpsc::UnboundedSender<Exit>,
}

#[derive(Default)]
struct ShardTable {
    phase: Phase,
    token: Token,
    slots: HashMap<Arc<str>, Arc<Slot>>,
    states: States,
    /// When the shard opened. The states that it inherited are as idle as an entity that was last used then.
    opened: Duration,
    failures: HashMap<Arc<str>, StartFailure>,
}

#[derive(Clone, Copy, Default, PartialEq)]
enum Phase {
    #[default]
    Closed,
    Open,
    /// The entities are finishing their work. Those that are left at the deadline are killed.
    Closing(Duration),
    Killed,
}

struct StartFailure {
    reason: String,
    delay: Duration,
    retry_at: Duration,
}

/// What sessions and entities do.
impl Table {
    /// Queues a request for an entity, and starts that if necessary.
    pub(super) fn deliver(
        self: &Arc<Self>,
        shard: Shard,
        token: Token,
        id: &str,
        request: Request,
    ) -> Result<(), (Refusal, String)> {
        let now = self.clock.now();
        let mut table = match self.shards.get(usize::from(shard)).map(lock) {
            Some(table) if table.phase == Phase::Open && table.token == token => table,
            _ => return Err((Refusal::Moved, String::new())),
        };
        let limit = hosting::limits(&self.node).mailbox_bytes;
        if let Some(slot) = table.slots.get(id) {
            let pushed = slot.push(request, micros(now), limit).map_err(|refusal| (refusal, String::new()))?;
            if pushed.was_evicted {
                self.track(slot, now);
            }
            drop(table);
            if let Some(waker) = pushed.waker {
                waker.wake();
            }
            return Ok(());
        }
        if protocol::shard_of(protocol::hash(id), self.settings.shards) != shard {
            return Err((Refusal::NotUnderstood, "the id belongs to another shard".to_owned()));
        }
        if let Some(failure) = table.failures.get(id).filter(|failure| now < failure.retry_at) {
            return Err((Refusal::StartFailed, failure.reason.clone()));
        }
        let slot = Arc::new(Slot::new(id.into(), shard));
        slot.push(request, micros(now), usize::MAX).map_err(|refusal| (refusal, String::new()))?;
        table.slots.insert(Arc::clone(&slot.id), Arc::clone(&slot));
        self.slots.fetch_add(1, Relaxed);
        self.track(&slot, now);
        self.launch(&table, &slot);
        Ok(())
    }

    /// Returns the states after the first `skipped` ones, if the shard has stopped under this token.
    pub(super) fn page(&self, shard: Shard, token: Token, skipped: u64) -> Option<Vec<u8>> {
        let table = lock(self.shards.get(usize::from(shard))?);
        if table.phase != Phase::Closed || table.token != token {
            return None;
        }
        let mut page = Vec::new();
        for (id, state) in table.states.iter().skip(usize::try_from(skipped).ok()?) {
            if !page.is_empty() && page.len() + state.len() > PAGE_SIZE {
                break;
            }
            frame::append_state(&mut page, id, state);
        }
        Some(page)
    }

    /// Drops what was kept for an entity's next attempt to start.
    pub(super) fn started(&self, slot: &Slot) {
        let mut table = self.shard(slot.shard);
        table.states.remove(&slot.id);
        table.failures.remove(&slot.id);
        self.metrics.record_start(true);
    }

    pub(super) fn has_lease(&self) -> bool {
        let end = self.lease_end.load(Relaxed);
        end == u64::MAX || self.clock.micros() < end
    }

    /// Passes an exit to the host's task. This takes no lock, because spawning a process can drop it at once.
    pub(super) fn report(&self, exit: Exit) {
        // The receiver is gone if the node has stopped.
        let _ = self.exits.send(exit);
    }
}

/// What the host does.
impl Table {
    pub(super) fn new(
        node: &Node,
        kind: &'static str,
        settings: Settings,
        clock: Clock,
        launcher: Arc<dyn Launcher>,
        exits: mpsc::UnboundedSender<Exit>,
    ) -> Table {
        Table {
            node: node.weak(),
            kind,
            metrics: HostMetrics::new(node, kind),
            clock,
            launcher,
            shards: (0..settings.shards).map(|_| Mutex::default()).collect(),
            lru: Mutex::default(),
            slots: AtomicUsize::new(0),
            in_use: AtomicUsize::new(0),
            lease_end: AtomicU64::new(if settings.leases.is_some() { 0 } else { u64::MAX }),
            exits,
            settings,
        }
    }

    pub(super) fn count(&self) -> usize {
        self.slots.load(Relaxed)
    }

    pub(super) fn extend_lease(&self, end: Duration) {
        self.lease_end.store(micros(end), Relaxed);
    }

    pub(super) fn open(&self, shard: Shard, token: Token) {
        let mut table = self.shard(shard);
        table.phase = Phase::Open;
        table.token = token;
        table.opened = self.clock.now();
    }

    /// Replaces the states of a closed shard. It is no longer the shard that was offered.
    pub(super) fn set_states(&self, shard: Shard, states: States) {
        *self.shard(shard) = ShardTable { states, ..ShardTable::default() };
    }

    /// Asks a shard's entities to stop. Returns whether it has none.
    pub(super) fn close(&self, shard: Shard, reason: StopReason) -> bool {
        let mut table = self.shard(shard);
        table.phase = Phase::Closing(self.clock.now().saturating_add(self.settings.stop_timeout));
        for slot in table.slots.values() {
            slot.return_calls();
            self.stop(slot, reason);
        }
        table.finish_closing()
    }

    /// Kills the entities of a shard that is closing, and returns their number.
    pub(super) fn kill(&self, shard: Shard) -> usize {
        let mut table = self.shard(shard);
        if !matches!(table.phase, Phase::Closing(_)) {
            return 0;
        }
        table.phase = Phase::Killed;
        for pid in table.slots.values().filter_map(|slot| slot.state().pid.clone()) {
            self.node.send_exit(&pid, atom("kill"));
        }
        table.slots.len()
    }

    /// Removes or restarts an entity whose process is gone. Returns its shard if that has now stopped.
    pub(super) fn exited(self: &Arc<Self>, Exit { slot, end, reason }: Exit) -> Option<Shard> {
        let mut table = self.shard(slot.shard);
        let may_run = table.phase != Phase::Killed && self.has_lease();
        match end {
            End::Stopped(state) => {
                self.metrics.record_stop(reason.map_or("stopped", StopReason::name));
                table.states.extend(state.map(|state| (Arc::clone(&slot.id), *state)));
            }
            End::StartFailed(reason) => self.start_failed(&mut table, &slot, &reason),
            End::NotStarted | End::Started if may_run => {
                self.start_failed(&mut table, &slot, &"it exited before its first request".into());
            }
            End::NotStarted | End::Started | End::Working => self.metrics.record_stop("crashed"),
        }
        if !may_run {
            self.log_lost_casts(&slot, slot.refuse_all(Refusal::Moved, ""));
        } else if slot.state().has_requests() {
            self.launch(&table, &slot);
            return None;
        }
        // This keeps the count of slots in use right, whether or not the entity was chosen to stop.
        self.stop(&slot, StopReason::Idle);
        table.slots.remove(&slot.id);
        self.slots.fetch_sub(1, Relaxed);
        table.finish_closing().then_some(slot.shard)
    }

    /// Enforces the times: stops idle entities, kills those that do not stop, and forgets old states and failures.
    pub(super) fn sweep(&self) {
        let now = self.clock.now();
        let Settings { idle_timeout, stop_timeout, shards, .. } = self.settings;
        while now.checked_sub(idle_timeout).is_some_and(|since| self.evict_unused_since(micros(since))) {}
        for shard in 0..shards {
            let mut table = self.shard(shard);
            table.failures.retain(|_, failure| now < failure.retry_at + 10 * MAX_START_DELAY);
            match table.phase {
                Phase::Open if now.saturating_sub(table.opened) >= idle_timeout => table.states.clear(),
                Phase::Closing(deadline) if now >= deadline => {
                    drop(table);
                    let count = self.kill(shard);
                    error!(
                        kind = self.kind,
                        shard, "killing {count} entities that did not stop within {stop_timeout:?}"
                    );
                }
                _ => {}
            }
        }
        self.metrics.entities.set(self.count() as f64);
    }
}

impl Table {
    fn shard(&self, shard: Shard) -> MutexGuard<'_, ShardTable> {
        lock(&self.shards[usize::from(shard)])
    }

    fn launch(self: &Arc<Self>, table: &ShardTable, slot: &Arc<Slot>) {
        let state = table.states.get(&slot.id).cloned();
        let pid = Arc::clone(&self.launcher).launch(Arc::clone(self), Arc::clone(slot), table.token, state);
        slot.state().pid = Some(pid);
    }

    /// Counts a slot as in use, and makes room for it.
    fn track(&self, slot: &Arc<Slot>, now: Duration) {
        let in_use = self.in_use.fetch_add(1, Relaxed) + 1;
        if in_use > self.settings.max_entities {
            self.evict_unused_since(u64::MAX);
        }
        lock(&self.lru).insert(slot, micros(now), self.count());
    }

    /// Stops the entity that has been unused for longest. Returns `false` if all were used after `time`.
    fn evict_unused_since(&self, time: u64) -> bool {
        let mut lru = lock(&self.lru);
        while let Some(slot) = lru.pop_unused_since(time) {
            if self.stop(&slot, StopReason::Idle) {
                return true;
            }
        }
        false
    }

    /// Asks an entity to stop, and returns whether it was in use.
    fn stop(&self, slot: &Slot, reason: StopReason) -> bool {
        let was_in_use = slot.stop(reason);
        if was_in_use {
            self.in_use.fetch_sub(1, Relaxed);
        }
        was_in_use
    }

    fn start_failed(&self, table: &mut ShardTable, slot: &Slot, reason: &Term) {
        let reason = reason.as_str().map_or_else(|| reason.to_string(), str::to_owned);
        let previous = table.failures.get(&slot.id).map(|failure| failure.delay);
        if previous.is_none() {
            warn!(kind = self.kind, id = ?slot.id, "cannot start an entity: {}", escape_controls(&reason));
        }
        self.metrics.record_start(false);
        self.log_lost_casts(slot, slot.refuse_all(Refusal::StartFailed, &reason));
        let delay = previous.map_or(FIRST_START_DELAY, |delay| MAX_START_DELAY.min(2 * delay));
        table.failures.insert(Arc::clone(&slot.id), StartFailure { reason, delay, retry_at: self.clock.now() + delay });
    }

    fn log_lost_casts(&self, slot: &Slot, count: usize) {
        if count > 0 {
            warn!(kind = self.kind, id = ?slot.id, "dropping {count} casts, because their entity cannot run");
        }
    }
}

impl ShardTable {
    /// Returns whether the shard was closing, and has just lost its last entity.
    fn finish_closing(&mut self) -> bool {
        let is_done = matches!(self.phase, Phase::Closing(_) | Phase::Killed) && self.slots.is_empty();
        if is_done {
            self.phase = Phase::Closed;
            self.slots = HashMap::new();
        }
        is_done
    }
}
