//! Decides whether a node-wide counter is leaking. Load makes counters rise and fall, so only their low points count.

use std::collections::VecDeque;
use std::time::Duration;

/// A counter must rise for this long.
pub(crate) const WINDOW: Duration = Duration::from_secs(24);

/// How long a counter's earlier values count as its normal range. Returning to that range is no leak.
const MEMORY: Duration = Duration::from_secs(120);

/// The low point must rise from each of this many parts of the window to the next.
const PARTS: usize = 4;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Verdict {
    Flat,
    /// The counter has risen, but has not been measured for a whole window.
    Suspect,
    /// The counter has risen all through the window, by this much per minute.
    Rising(u64),
}

/// The recent samples of one counter, oldest first.
#[derive(Clone, Default)]
pub(crate) struct Series {
    samples: VecDeque<(Duration, u64)>,
    /// The samples that have left the window, and are younger than [`MEMORY`].
    earlier: Vec<(Duration, u64)>,
    /// The start of the window in which it was first found to rise, while it does.
    rising_since: Option<Duration>,
}

impl Series {
    /// Returns the rise per minute between the low points of the window's halves.
    pub(crate) fn rate(&self) -> u64 {
        let samples = Vec::from_iter(self.samples.iter().copied());
        let (older, newer) = samples.split_at(samples.len() / 2);
        if older.is_empty() { 0 } else { per_minute(older, newer) }
    }

    /// Returns how long the counter has been rising.
    pub(crate) fn rising_for(&self) -> Duration {
        self.samples.back().zip(self.rising_since).map(|((at, _), since)| *at - since).unwrap_or_default()
    }

    pub(crate) fn latest(&self) -> u64 {
        self.samples.back().map_or(0, |(_, value)| *value)
    }

    /// Adds a sample, and judges the counter. A rise below `limit` per minute is ignored.
    pub(crate) fn add(&mut self, at: Duration, value: u64, limit: u64) -> Verdict {
        if self.samples.back().is_none_or(|(last, _)| *last < at) {
            self.samples.push_back((at, value));
        }
        let at = self.samples.back().map_or(at, |(last, _)| *last);
        while self.samples.len() > 2 * PARTS && at - self.samples[1].0 >= WINDOW {
            self.earlier.extend(self.samples.pop_front());
        }
        self.earlier.retain(|(sampled_at, _)| at - *sampled_at < MEMORY);
        let samples: &[_] = self.samples.make_contiguous();
        if samples.len() < PARTS {
            return Verdict::Suspect;
        }
        let part = |index: usize| &samples[index * samples.len() / PARTS..(index + 1) * samples.len() / PARTS];
        let rate = |from: usize, to: usize| per_minute(part(from), part(to));
        let overall = rate(0, PARTS - 1);
        let is_measured = at - samples[0].0 >= WINDOW;
        let is_clear_of_noise = self.earlier.iter().chain(part(0)).all(|(_, value)| *value < low(part(PARTS - 1)));
        let is_steady = is_clear_of_noise && (1..PARTS).all(|index| rate(index - 1, index) >= limit / 2);
        // A leak that pauses for a moment has not ended.
        let continues = self.rising_since.is_some() && rate(1, PARTS - 1) >= limit / 2;
        let is_rising = is_measured && overall >= limit && (is_steady || continues);
        self.rising_since = self.rising_since.or(Some(samples[0].0)).filter(|_| is_rising);
        match (is_rising, is_measured) {
            (true, _) => Verdict::Rising(overall),
            (false, false) if rate(1, PARTS - 1) >= limit => Verdict::Suspect,
            (false, _) => Verdict::Flat,
        }
    }
}

fn low(samples: &[(Duration, u64)]) -> u64 {
    samples.iter().map(|(_, value)| *value).min().unwrap_or_default()
}

fn per_minute(older: &[(Duration, u64)], newer: &[(Duration, u64)]) -> u64 {
    let seconds = (newer[0].0 - older[0].0).as_secs_f64();
    (low(newer).saturating_sub(low(older)) as f64 * 60.0 / seconds) as u64
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use super::*;

    /// Takes one value per second, and returns the verdict after each.
    fn verdicts(seconds: u64, value: impl Fn(u64) -> u64) -> Vec<Verdict> {
        let mut series = Series::default();
        (0..seconds).map(|second| series.add(Duration::from_secs(second), value(second), 60)).collect()
    }

    fn first_rise(verdicts: &[Verdict]) -> Option<usize> {
        verdicts.iter().position(|verdict| matches!(verdict, Verdict::Rising(_)))
    }

    #[test]
    fn leak_is_found_after_one_window_and_dropped_when_it_ends() {
        let verdicts = verdicts(90, |second| 10 * second.min(60));
        assert_eq!(verdicts[8], Verdict::Suspect);
        assert_eq!(verdicts[24], Verdict::Rising(600));
        assert_eq!(verdicts[80], Verdict::Flat);
    }

    #[test]
    fn leak_is_found_in_bursts_under_noise_and_when_it_starts_late() {
        assert_eq!(first_rise(&verdicts(60, |second| second / 5 * 50)), Some(24));
        assert_eq!(first_rise(&verdicts(60, |second| 10 * second + second % 3 * 40)), Some(24));
        assert_matches!(first_rise(&verdicts(200, |second| 10 * second.saturating_sub(100))), Some(115..=124));
    }

    #[test]
    fn recovery_from_a_dip_is_no_leak_until_it_passes_the_earlier_level() {
        let dip = |second: u64| if second < 60 { 100 } else { 2 * (second - 60) };
        assert_eq!(first_rise(&verdicts(300, |second| dip(second).min(100))), None);
        assert_matches!(first_rise(&verdicts(300, dip)), Some(111..=120));
    }

    #[test]
    fn spike_hides_a_leak_for_two_minutes() {
        let verdicts = verdicts(300, |second| if second == 0 { 9000 } else { 10 * second });
        assert_eq!(first_rise(&verdicts), Some(120));
    }

    #[test]
    fn jump_sawtooth_warm_up_and_slow_drift_are_no_leak() {
        assert_eq!(first_rise(&verdicts(99, |second| if second > 12 { 9000 } else { 0 } + second / 9)), None);
        assert_eq!(first_rise(&verdicts(99, |second| second % 15 * 100)), None);
        assert_eq!(first_rise(&verdicts(99, |second| second.min(10) * 100)), None);
        assert_eq!(first_rise(&verdicts(99, |second| second / 2)), None);
    }
}
