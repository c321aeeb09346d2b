//! The loop that keeps one host's entry in a store's record up to date.
//!
//! - A request without a response is sent again after a tenth of the lease time, and dropped after a third. A write is
//!   not sent again before twice the duration of the last one.
//! - In PostgreSQL, a write releases the record's lock without waiting for the disk or a standby. A second statement
//!   finds the host's new `renewed`, and waits for both. Only then does the write count.
//! - A node renews all of its leases at the same moment, so that PostgreSQL gets one statement for them.

use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use beamline_node::internal::{hosting, is_loopback_host, short_host};
use beamline_node::{ErrorChain, Node};
use beamline_term::escape_controls;
use metrics::{Counter, counter};
use tokio::sync::watch;
use tokio::time::{sleep, timeout};
use tracing::{error, info, warn};

use super::{Fencer, Leases, StoreError, StoreFuture};
use crate::clock::Clock;
use crate::protocol::{HostId, Needs, Outcome, Record, Renewal, Tenancy, hash};

/// The longest pause after another host has written first, unless requests are slow.
const COLLISION_DELAY: Duration = Duration::from_millis(20);

/// The host or singleton that a keeper works for.
pub(crate) trait Tenant: Sync {
    fn needs(&self) -> Needs;
    /// Reports what a write will bring, before it is sent.
    fn attempt(&self, _outcome: &Outcome) {}
    fn apply(&self, outcome: Outcome);
    /// Reports that the whole plan for these needs has been carried out.
    fn recorded(&self, _needs: &Needs) {}
    /// Reports why the store is failing, or that it works again.
    fn set_error(&self, _error: Option<&str>) {}
}

/// The times at which a node renews all of its leases, so that a store can send those requests together.
struct Rhythm {
    clock: Clock,
    /// This is random, so that two nodes rarely write at the same moment.
    phase: Duration,
}

impl Default for Rhythm {
    fn default() -> Rhythm {
        Rhythm { clock: Clock::start(), phase: Duration::from_millis(rand::random_range(0..3_600_000)) }
    }
}

/// How far an exchange with the store has come.
enum Exchanged {
    /// The lease is renewed. The plan's other changes need another write, and that gets its own time limit.
    Renewal,
    WholePlan {
        next_read: Duration,
    },
    /// The tenant is done.
    Last,
}

pub(crate) struct Keeper {
    leases: Leases,
    name: String,
    clock: Clock,
    tenancy: Tenancy,
    fencer: Option<Arc<dyn Fencer>>,
    errors: Counter,
    evictions: Counter,
    /// Whether its last attempt to replace the record has failed. A renewal that is due then goes first.
    has_collided: bool,
    /// How long its last successful write has taken.
    write_time: Duration,
    /// The error that was logged last, while the store is failing.
    last_error: Option<String>,
}

impl Keeper {
    pub(crate) fn new(leases: &Leases, node: &Node, name: String, id: HostId, shards: u16, clock: Clock) -> Keeper {
        let rhythm = hosting::extension::<Rhythm>(node);
        let phase = (rhythm.phase + rhythm.clock.now()).saturating_sub(clock.now());
        let node = node.name().to_string();
        Keeper {
            leases: leases.clone(),
            clock,
            tenancy: Tenancy::new(id, node.clone(), clock.started, shards, leases.times.whole).with_phase(phase),
            fencer: None,
            errors: counter!("beamline_lease_errors_total", "node" => node, "name" => name.clone()),
            evictions: Counter::noop(),
            name,
            has_collided: false,
            write_time: Duration::ZERO,
            last_error: None,
        }
    }

    pub(crate) fn with_evictions(self, fencer: Arc<dyn Fencer>, node: &Node) -> Keeper {
        let machine = is_loopback_host(node.name().host()).then(|| hash(&short_host()));
        let labels = [("node", node.name().to_string()), ("name", self.name.clone())];
        let evictions = counter!("beamline_lease_evictions_total", &labels);
        Keeper { tenancy: self.tenancy.with_evictions(machine), fencer: Some(fencer), evictions, ..self }
    }

    /// Runs until the tenant is done. `changes` fires when its needs may have changed.
    pub(crate) async fn run<T>(&mut self, tenant: &impl Tenant, mut changes: watch::Receiver<T>) {
        loop {
            changes.mark_unchanged();
            let is_done = tenant.needs().is_done;
            let limit = self.leases.times.request_limit;
            let started = self.clock.now();
            let result = timeout(limit, self.exchange(tenant)).await;
            let result = result.unwrap_or_else(|_| Err(format!("no response within {limit:.1?}").into()));
            let was_working = self.last_error.is_none();
            self.log(tenant, result.as_ref().err());
            match result {
                Ok(Exchanged::Last) => return,
                Ok(Exchanged::Renewal) => {}
                Ok(Exchanged::WholePlan { next_read }) => {
                    let next_read = next_read.min(self.continue_evictions(started).await);
                    tokio::select! {
                        biased;
                        Ok(()) = changes.changed() => {}
                        () = self.clock.sleep_until(next_read) => {}
                    }
                }
                // If the entry could not be removed, it expires.
                Err(_) if is_done => return,
                // The store may just have found its new primary.
                Err(_) if was_working => {}
                Err(_) => self.clock.sleep_until(started + self.leases.times.retry_delay).await,
            }
        }
    }

    /// Reads the record and writes it back if necessary.
    async fn exchange(&mut self, tenant: &impl Tenant) -> Result<Exchanged, StoreError> {
        let store = Arc::clone(&self.leases.store);
        let patience = self.leases.times.slack;
        loop {
            let started = self.clock.now();
            let text = hedged(patience, || store.read(&self.name)).await?;
            let record = text.as_deref().map(Record::parse).transpose()?;
            let needs = tenant.needs();
            let now = self.clock.now();
            let plan = self.tenancy.plan(record, &needs, now)?;
            if plan.was_evicted {
                warn!(
                    name = self.name,
                    "this host's lease is gone, as after an eviction or a restore, so its entities load again"
                );
            }
            // A second copy of a write that is only slow would hold up the next request.
            let write_patience = patience.max(2 * self.write_time);
            let can_renew = |renewal: &Renewal| {
                (renewal.is_whole_plan || self.has_collided)
                    && text.as_ref().is_some_and(|text| text.contains(&renewal.old))
            };
            if let Some((renewal, renewer)) = plan.renewal.filter(can_renew).zip(self.leases.renewer.clone()) {
                if !hedged(write_patience, || renewer.renew(&self.name, &renewal.old, &renewal.new)).await? {
                    sleep(COLLISION_DELAY).await;
                    continue;
                }
                self.written(now);
                if !renewal.is_whole_plan {
                    tenant.apply(renewal.outcome);
                    return Ok(Exchanged::Renewal);
                }
            } else if let Some(record) = plan.write {
                tenant.attempt(&plan.outcome);
                let new = record.to_text();
                // A request that is dropped as too slow counts too.
                self.has_collided = true;
                let heading = self.tenancy.heading(&record);
                let renewer = self.leases.renewer.as_deref();
                let rewrite = || renewer?.rewrite(&self.name, text.as_deref()?, &new, heading.as_deref()?);
                let write = || rewrite().unwrap_or_else(|| store.swap(&self.name, text.as_deref(), &new));
                // Of two equal writes only one applies, and the other looks like a collision.
                if !hedged(write_patience, write).await? {
                    // With a pause that is shorter than an attempt, the same hosts would collide again.
                    let limit = COLLISION_DELAY.max(2 * self.clock.now().saturating_sub(started)).min(patience / 4);
                    sleep(limit.mul_f64(rand::random_range(0.1..1.0))).await;
                    continue;
                }
                self.written(now);
            }
            for node in &plan.evicted {
                self.evictions.increment(1);
                warn!(name = self.name, peer = %escape_controls(node), "evicting a host that is gone or does not respond");
            }
            tenant.apply(plan.outcome);
            tenant.recorded(&needs);
            return Ok(if plan.is_done { Exchanged::Last } else { Exchanged::WholePlan { next_read: plan.next_read } });
        }
    }

    fn written(&mut self, planned_at: Duration) {
        self.tenancy.written(planned_at);
        self.has_collided = false;
        self.write_time = self.clock.now().saturating_sub(planned_at);
    }

    /// Notes how long the last exchange took, and fences the seized shards that still need it. Returns when to read the
    /// record again at the latest.
    async fn continue_evictions(&mut self, exchange_started: Duration) -> Duration {
        let (Some(evictor), Some(fencer)) = (&mut self.tenancy.evictor, &self.fencer) else { return Duration::MAX };
        evictor.record_latency(self.clock.now().saturating_sub(exchange_started));
        let unfenced = evictor.unfenced(self.clock.now());
        if unfenced.is_empty() {
            return Duration::MAX;
        }
        let tokens = unfenced.iter().map(|(shard, token)| (*shard, token.get())).collect();
        // The next renewal must not wait for longer.
        let fenced = timeout(self.leases.times.slack, fencer.fence(tokens)).await.unwrap_or_default();
        evictor.fenced(&fenced, self.clock.now())
    }

    /// Logs each new cause of failure once, and the recovery.
    fn log(&mut self, tenant: &impl Tenant, error: Option<&StoreError>) {
        let text = error.map(|error| ErrorChain(&**error).to_string());
        self.errors.increment(text.is_some().into());
        match &text {
            _ if text == self.last_error => return,
            Some(text) => error!(name = self.name, "cannot use the lease store: {}", escape_controls(text)),
            None => info!(name = self.name, "the lease store works again"),
        }
        tenant.set_error(text.as_deref());
        self.last_error = text;
    }
}

/// Sends a request a second time if the first is slow. Giving up on the first would never get through to a slow store.
async fn hedged<'a, T>(patience: Duration, request: impl Fn() -> StoreFuture<'a, T>) -> Result<T, StoreError> {
    let mut first = pin!(request());
    if let Ok(result) = timeout(patience, &mut first).await {
        return result;
    }
    tokio::select! {
        biased;
        result = first => result,
        Ok(value) = request() => Ok(value),
    }
}
