//! Estimates how fast a size grows. Garbage makes a heap rise and fall, so the estimate compares low points.

use std::time::Duration;

use tokio::time::Instant;

/// Older samples are dropped, as long as [`MIN_SAMPLES`] remain.
pub(super) const WINDOW: Duration = Duration::from_secs(60);

/// The number of samples that it takes to call growth steady.
pub(crate) const MIN_SAMPLES: usize = 6;

/// A smaller rise counts as none. Even idle processes produce this much garbage.
const NOISE_BYTES: u64 = 32 << 10;

/// Recent samples of one size, oldest first.
#[derive(Debug, Clone, Default)]
pub(super) struct Trend(Vec<(Instant, u64)>);

impl Trend {
    pub(super) fn add(&mut self, at: Instant, bytes: u64) {
        self.0.push((at, bytes));
        let expired = self.0.partition_point(|(then, _)| at.duration_since(*then) > WINDOW);
        self.0.drain(..expired.min(self.0.len().saturating_sub(MIN_SAMPLES)));
    }

    /// Returns the bytes per minute between the low points of the older and the newer half.
    pub(super) fn per_minute(&self) -> Option<u64> {
        let (older, newer) = self.0.split_at(self.0.len() / 2);
        let time = newer.first()?.0.duration_since(older.first()?.0);
        let rise = range(newer).0.saturating_sub(range(older).0);
        Some(if rise < NOISE_BYTES { 0 } else { per_second(rise.saturating_mul(60), time) })
    }

    /// Returns whether the size rose through each third of the samples. One jump or a sawtooth does not count.
    pub(super) fn is_steady(&self) -> bool {
        let (length, third) = (self.0.len(), self.0.len() / 3);
        let [first, middle, last] =
            [0..third, third..length - third, length - third..length].map(|part| range(&self.0[part]));
        length >= MIN_SAMPLES && first.0 < middle.0 && middle.0 < last.0 && first.1 < last.0 && middle.1 < last.1
    }
}

fn range(samples: &[(Instant, u64)]) -> (u64, u64) {
    samples.iter().fold((u64::MAX, 0), |(low, high), (_, bytes)| (low.min(*bytes), high.max(*bytes)))
}

pub(super) fn per_second(amount: u64, time: Duration) -> u64 {
    (amount as f64 / time.as_secs_f64().max(0.001)) as u64
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Takes one size per second, in MiB.
    fn estimate(sizes: impl IntoIterator<Item = u64>) -> (Option<u64>, bool) {
        let (mut trend, start) = (Trend::default(), Instant::now());
        sizes
            .into_iter()
            .zip(0..)
            .for_each(|(size, second)| trend.add(start + Duration::from_secs(second), size << 20));
        (trend.per_minute().map(|bytes| bytes >> 20), trend.is_steady())
    }

    #[test]
    fn distinguishes_a_leak_from_garbage_and_from_one_jump() {
        assert_eq!(estimate([1]), (None, false));
        assert_eq!(estimate(1..=6), (Some(60), true));
        assert_eq!(estimate((0..60).map(|second| second + second % 5 * 3)), (Some(60), true));
        assert_eq!(estimate((0..60).map(|second| second % 7)), (Some(0), false));
        assert!(!estimate([1, 1, 1, 9, 9, 9]).1);
    }

    #[test]
    fn forgets_growth_after_a_minute() {
        assert_eq!(estimate((0..100).map(|second| second.min(30))), (Some(0), false));
    }
}
