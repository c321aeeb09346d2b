//! Decides from the duration of past calls whether a function can run inline in the reader task.
//!
//! A function that consistently finishes in its first poll needs no task. Quick calls raise its score and slow calls
//! lower it in proportion to their duration, so on average user code holds up the reader for no longer than [`QUICK`]
//! per call.

use std::sync::atomic::{AtomicI32, Ordering};
use std::time::Duration;

/// The threshold for a quick call. Spawning a task takes a tenth of this, and waking one on another core takes longer
/// than this.
const QUICK: Duration = Duration::from_micros(20);
/// The score from which a function runs inline. Each quick call adds one.
const INLINE_SCORE: i32 = 16;
/// The highest score. The margin absorbs a single call that the OS delayed.
const MAX_SCORE: i32 = 64;
/// The penalty for a call that does not finish in its first poll.
const PENDING_PENALTY: i32 = 32;
/// The lowest score, so that a function can recover from any single slow call.
const MIN_SCORE: i32 = -1000;

/// The score that decides whether a function runs inline.
#[derive(Debug, Default)]
pub(crate) struct InlineScore(AtomicI32);

impl InlineScore {
    /// Returns whether the function is expected to finish immediately.
    pub(crate) fn is_quick(&self) -> bool {
        self.0.load(Ordering::Relaxed) >= INLINE_SCORE
    }

    /// Records how long a call's first poll took, and whether it completed.
    pub(crate) fn record(&self, elapsed: Duration, completed: bool) {
        let score = self.0.load(Ordering::Relaxed);
        let times = elapsed.as_nanos() / QUICK.as_nanos();
        let cost = i32::try_from(times).unwrap_or(i32::MAX).saturating_add(if completed { 0 } else { PENDING_PENALTY });
        let new_score = if cost == 0 { (score + 1).min(MAX_SCORE) } else { score.saturating_sub(cost).max(MIN_SCORE) };
        if new_score != score {
            self.0.store(new_score, Ordering::Relaxed);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn is_quick_after(calls: &[(i32, Duration, bool)]) -> bool {
        let inline_score = InlineScore::default();
        for (count, elapsed, completed) in calls {
            for _ in 0..*count {
                inline_score.record(*elapsed, *completed);
            }
        }
        inline_score.is_quick()
    }

    #[test]
    fn score_rises_with_quick_calls_and_falls_with_slow_ones() {
        let quick = Duration::from_micros(1);
        let slow = Duration::from_millis(1);
        assert!(!is_quick_after(&[(INLINE_SCORE - 1, quick, true)]));
        assert!(is_quick_after(&[(INLINE_SCORE, quick, true)]));
        assert!(!is_quick_after(&[(1000, quick, true), (1, slow, true)]));
        assert!(is_quick_after(&[(1000, quick, true), (1, 2 * QUICK, true)]), "one slightly slow call is tolerated");
        assert!(!is_quick_after(&[(1000, quick, true), (2, quick, false)]), "a function that waits needs a task");
        assert!(
            is_quick_after(&[(1, Duration::from_secs(3600), true), (1000 + INLINE_SCORE, quick, true)]),
            "the score can recover"
        );
    }
}
