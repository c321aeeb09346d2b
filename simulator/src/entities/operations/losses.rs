//! Adds up the losses that all hosts report in their metrics.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

use metrics::{Counter, Gauge, Histogram, Key, KeyName, Metadata, Recorder, SharedString, Unit};

use super::KINDS;

#[derive(Default)]
pub(super) struct Losses([Arc<AtomicU64>; KINDS.len()]);

impl Losses {
    pub(super) fn of(&self, kind: &str) -> u64 {
        self.counter(kind).map_or(0, |counter| counter.load(Relaxed))
    }

    fn counter(&self, kind: &str) -> Option<Arc<AtomicU64>> {
        KINDS.iter().position(|other| *other == kind).map(|index| Arc::clone(&self.0[index]))
    }
}

impl Recorder for Losses {
    fn register_counter(&self, key: &Key, _: &Metadata<'_>) -> Counter {
        let counter = key.labels().find_map(|label| self.counter(label.value()));
        counter.filter(|_| key.name() == "beamline_entity_losses_total").map_or_else(Counter::noop, Counter::from_arc)
    }

    fn register_gauge(&self, _: &Key, _: &Metadata<'_>) -> Gauge {
        Gauge::noop()
    }

    fn register_histogram(&self, _: &Key, _: &Metadata<'_>) -> Histogram {
        Histogram::noop()
    }

    fn describe_counter(&self, _: KeyName, _: Option<Unit>, _: SharedString) {}
    fn describe_gauge(&self, _: KeyName, _: Option<Unit>, _: SharedString) {}
    fn describe_histogram(&self, _: KeyName, _: Option<Unit>, _: SharedString) {}
}
