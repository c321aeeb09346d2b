//! How long a replica has recently taken to reply.

use std::time::Duration;

use tokio::time::Instant;

/// An estimate is forgotten after ten times its own duration, within these bounds. The replica is then tried again.
const MIN_MEMORY: Duration = Duration::from_secs(1);
const MAX_MEMORY: Duration = Duration::from_secs(10);

/// The durations of the last three calls. The shortest counts, so one slow function or one pause changes nothing.
#[derive(Default)]
pub(super) struct Latency {
    samples: [Duration; 3],
    recorded_at: Option<Instant>,
}

impl Latency {
    pub(super) fn record(&mut self, duration: Duration, now: Instant) {
        self.samples = [duration, self.samples[0], self.samples[1]];
        self.recorded_at = Some(now);
    }

    /// Records a call that was cancelled. It would have taken longer, so it can only raise the estimate.
    pub(super) fn record_at_least(&mut self, duration: Duration, now: Instant) {
        if duration > self.estimate(now) {
            self.record(duration, now);
        }
    }

    /// Returns the estimate, or zero if there is no recent one.
    pub(super) fn estimate(&self, now: Instant) -> Duration {
        let shortest = self.shortest();
        let memory = (10 * shortest).clamp(MIN_MEMORY, MAX_MEMORY);
        if self.recorded_at.is_some_and(|at| now < at + memory) { shortest } else { Duration::ZERO }
    }

    /// Returns the longest of the last three durations, however old they are.
    pub(super) fn longest(&self) -> Duration {
        self.samples.into_iter().max().unwrap_or_default()
    }

    fn shortest(&self) -> Duration {
        self.samples.into_iter().min().unwrap_or_default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn three_slow_calls_count_until_they_are_forgotten() {
        let now = Instant::now();
        let slow = Duration::from_millis(300);
        let mut latency = Latency::default();
        for _ in 0..3 {
            assert_eq!(latency.estimate(now), Duration::ZERO);
            latency.record(slow, now);
        }
        latency.record_at_least(Duration::from_millis(1), now);
        assert_eq!(latency.estimate(now + 9 * slow), slow);
        assert_eq!(latency.estimate(now + 10 * slow), Duration::ZERO);
        latency.record(Duration::from_millis(1), now);
        assert_eq!(latency.estimate(now), Duration::from_millis(1));
    }
}
