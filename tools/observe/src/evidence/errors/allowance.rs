//! What the counting of errors may take from a node over time: deep stacks, and memory in the application's processes.

use std::collections::VecDeque;
use std::time::Duration;

/// The agent deepens stacks for a little less than a second. After this pause, that is less than a tenth of the time.
const DEPTH_PAUSE: Duration = Duration::from_secs(10);

/// Memory that a process has kept counts for this long. Most processes have exited or collected it by then.
const RETENTION: Duration = Duration::from_secs(300);

/// The times count from the start of the sampler.
#[derive(Default)]
pub(super) struct Allowance {
    /// The last request for deep stacks, or else the first time that one was considered.
    deepened: Option<Duration>,
    /// The bytes that processes have kept, oldest first.
    retained: VecDeque<(Duration, u64)>,
}

impl Allowance {
    /// Returns whether to ask for a second of deep stacks now. A tool that stays open starts with a pause, so that it is within
    /// its share at any time.
    pub(super) fn deepens(&mut self, now: Duration, is_needed: bool, is_one_off: bool) -> bool {
        let last = *self.deepened.get_or_insert(now);
        let deepens = is_needed && (is_one_off || now >= last + DEPTH_PAUSE);
        if deepens {
            self.deepened = Some(now);
        }
        deepens
    }

    pub(super) fn add_retained(&mut self, now: Duration, bytes: u64) {
        if bytes > 0 {
            self.retained.push_back((now, bytes));
        }
    }

    /// Returns the bytes that the application's processes may still hold because of us.
    pub(super) fn retained(&mut self, now: Duration) -> u64 {
        self.retained.retain(|(at, _)| now < *at + RETENTION);
        self.retained.iter().fold(0, |sum, (_, bytes)| sum.saturating_add(*bytes))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tool_that_stays_open_deepens_for_at_most_a_tenth_of_the_time() {
        let mut allowance = Allowance::default();
        let mut deep = 0;
        for second in 0..100 {
            deep += u64::from(allowance.deepens(Duration::from_secs(second), true, false));
            assert!(10 * deep <= second, "{deep} of {second} s");
        }
        assert_eq!(deep, 9);
    }

    #[test]
    fn one_off_report_deepens_whenever_it_is_needed() {
        let mut allowance = Allowance::default();
        assert!(allowance.deepens(Duration::ZERO, true, true));
        assert!(!allowance.deepens(Duration::from_secs(60), false, true));
    }

    #[test]
    fn retained_memory_adds_up_and_expires() {
        let mut allowance = Allowance::default();
        allowance.add_retained(Duration::ZERO, 100);
        allowance.add_retained(RETENTION / 2, 20);
        assert_eq!(allowance.retained(RETENTION / 2), 120);
        assert_eq!(allowance.retained(RETENTION), 20);
    }
}
