//! A supervisor's restart limit.

use std::collections::VecDeque;
use std::time::Duration;

use tokio::time::Instant;

/// A limit on the number of restarts within a sliding window.
#[derive(Debug)]
pub(super) struct Intensity {
    pub(super) restarts: usize,
    pub(super) within: Duration,
    history: VecDeque<Instant>,
}

impl Intensity {
    pub(super) fn new(restarts: usize, within: Duration) -> Intensity {
        Intensity { restarts, within, history: VecDeque::new() }
    }

    /// Records a restart, and returns whether it is within the limit.
    pub(super) fn allows(&mut self, now: Instant) -> bool {
        self.history.retain(|time| now.duration_since(*time) <= self.within);
        self.history.push_back(now);
        self.history.len() <= self.restarts
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn counts_only_restarts_within_window() {
        let start = Instant::now();
        // The limit, the window in seconds, the restart times, and the index of the first rejected restart.
        let table: &[(usize, u64, &[u64], Option<usize>)] = &[
            (0, 5, &[0], Some(0)),
            (1, 5, &[0, 6, 12, 18], None),
            (1, 5, &[0, 5], Some(1)),
            (3, 5, &[0, 1, 2, 3], Some(3)),
            (3, 5, &[0, 1, 2, 6, 7, 8], None),
            (3, 5, &[0, 1, 2, 6, 7, 7], Some(5)),
        ];
        for (restarts, within, times, expected) in table {
            let mut intensity = Intensity::new(*restarts, Duration::from_secs(*within));
            let refused = times.iter().position(|at| !intensity.allows(start + Duration::from_secs(*at)));
            assert_eq!(refused, *expected, "{restarts} in {within} s at {times:?}");
        }
    }
}
