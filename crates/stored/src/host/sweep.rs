//! The pass over all due tasks of each kind. It finds those that the polls have missed, or that came with a shard.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use beamline_entities::internal::running_shards;
use tokio::time::Instant;

use super::Host;
use super::kinds::Kinds;
use super::poller::SLOW;
use crate::lock;
use crate::protocol::queries::{DueGroup, ask};
use crate::protocol::rows::Time;
use crate::protocol::scan::Scan;
use crate::store::Questions;

/// Routine work rests for this multiple of the time that it has taken, which limits what it costs next to an old transaction.
const REST_FACTOR: u32 = 50;
const MAX_REST: Duration = Duration::from_secs(120);

pub(super) fn rest_after(work: Duration) -> Duration {
    MAX_REST.min(REST_FACTOR * work)
}

#[derive(Default)]
pub(super) struct Sweeps(BTreeMap<&'static str, Sweep>);

struct Sweep {
    scan: Scan,
    phase: Phase,
    /// The time that this pass's queries have taken.
    work: Duration,
    was_slow: bool,
    /// The earliest time among the host's tasks, in this pass and in the last.
    oldest: [Option<Time>; 2],
}

#[derive(Clone, Copy, PartialEq)]
enum Phase {
    Resting {
        until: Instant,
    },
    Routine,
    /// The host may know none of the tasks, so it does not pause between pages.
    Urgent,
}

impl Sweeps {
    /// Reads the next page of each pass, in one request. Returns the pause until the next, if a pass is urgent.
    ///
    /// A routine pass only reads at a tick, and only begins with a round, so that those of all kinds coincide.
    pub(super) async fn step(&mut self, kinds: &Kinds, is_tick: bool, is_round: bool) -> Option<Duration> {
        let mut hosts = Vec::new();
        let mut questions = Questions::default();
        for host in kinds.hosts() {
            let sweep = self.0.entry(host.kind).or_insert_with(Sweep::new);
            if let Some(query) = sweep.query(&host, is_tick, is_round) {
                hosts.push((questions.add(host.kind, query), host));
            }
        }
        if !questions.is_empty() {
            let started = Instant::now();
            let Ok(mut answers) = kinds.observe(kinds.store.read_all(&questions).await) else {
                for sweep in self.0.values_mut() {
                    sweep.record_time(started.elapsed());
                }
                return None;
            };
            for (ticket, host) in hosts {
                if let Some(sweep) = self.0.get_mut(host.kind) {
                    sweep.record_time(started.elapsed());
                    sweep.advance(&host, kinds.observe(answers.take(ticket)).ok()?);
                }
            }
        }
        let is_urgent = |host: &&Arc<Host>| self.0.get(host.kind).is_some_and(|sweep| sweep.phase == Phase::Urgent);
        kinds.hosts().iter().filter(is_urgent).map(|host| host.page_pause()).min()
    }

    /// Returns the earliest time at which a kind is known to have had a due task.
    pub(super) fn oldest(&self, kind: &str) -> Option<Time> {
        self.0.get(kind)?.oldest.into_iter().flatten().min()
    }
}

impl Sweep {
    fn new() -> Sweep {
        let phase = Phase::Resting { until: Instant::now() };
        Sweep { scan: Scan::new(Time::MIN), phase, work: Duration::ZERO, was_slow: false, oldest: [None; 2] }
    }

    fn query(&mut self, host: &Host, is_tick: bool, is_round: bool) -> Option<ask::DueEntities> {
        if host.must_sweep.swap(false, Relaxed) {
            self.begin(Phase::Urgent);
        }
        match self.phase {
            Phase::Resting { until } if is_round && Instant::now() >= until => self.begin(Phase::Routine),
            Phase::Resting { .. } => return None,
            Phase::Routine if !is_tick => return None,
            Phase::Routine | Phase::Urgent => {}
        }
        let shards = running_shards(&host.node, host.kind);
        if shards.is_empty() || host.node.is_draining() {
            self.phase = Phase::Resting { until: Instant::now() };
            return None;
        }
        let agenda = lock(&host.agenda);
        (!agenda.is_full()).then(|| self.scan.query(shards, &agenda, host.now()))
    }

    fn begin(&mut self, phase: Phase) {
        if !std::mem::take(&mut self.was_slow) {
            self.scan.widen();
        }
        self.scan.move_to(Time::MIN);
        self.phase = phase;
        self.work = Duration::ZERO;
    }

    fn record_time(&mut self, time: Duration) {
        self.work += time;
        if time > SLOW {
            self.was_slow = true;
            self.scan.narrow();
        }
    }

    fn advance(&mut self, host: &Host, groups: Vec<DueGroup>) {
        let own = groups.iter().filter(|group| group.id.is_some()).map(|group| group.since);
        self.oldest[0] = own.chain(self.oldest[0]).min();
        if host.advance(&mut self.scan, groups).is_some() {
            self.phase = Phase::Resting { until: Instant::now() + rest_after(self.work) };
            self.oldest = [None, self.oldest[0]];
        }
    }
}
