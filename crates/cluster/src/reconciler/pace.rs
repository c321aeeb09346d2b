//! Limits on dialing: a backoff for each peer, and a rate limit for the whole topology.

use std::time::Duration;

use rand::{RngExt, rngs::StdRng};

/// The backoff after the first failed dial to a node. It doubles with each further failure.
pub const FIRST_PAUSE: Duration = Duration::from_millis(500);
/// The upper limit of the exponential backoff.
pub const LONGEST_PAUSE: Duration = Duration::from_secs(8);
/// The backoff after two cookie mismatches in a row, which mean that the node belongs to another cluster.
pub const FOREIGN_PAUSE: Duration = Duration::from_secs(60);
/// The number of dials that can start in a burst before [`DIALS_PER_SECOND`] applies.
pub const BURST: u32 = 128;
/// The sustained rate at which a topology can start dials.
pub const DIALS_PER_SECOND: u32 = 64;

pub(super) fn longer(pause: Duration) -> Duration {
    (pause * 2).clamp(FIRST_PAUSE, LONGEST_PAUSE)
}

/// Returns 50% to 100% of `pause`, so that nodes that lose a connection at the same moment do not redial together.
pub(super) fn jittered(random: &mut StdRng, pause: Duration) -> Duration {
    pause.mul_f64(random.random_range(0.5..=1.0))
}

/// A token bucket that limits the dial rate. Times are measured from the start of the topology.
#[derive(Debug)]
pub(super) struct Budget {
    left: f64,
    at: Duration,
}

impl Budget {
    pub(super) fn new() -> Self {
        Self { left: f64::from(BURST), at: Duration::ZERO }
    }

    pub(super) fn spend(&mut self, now: Duration) -> bool {
        let earned = now.saturating_sub(self.at).as_secs_f64() * f64::from(DIALS_PER_SECOND);
        self.left = (self.left + earned).min(f64::from(BURST));
        self.at = now;
        let enough = self.left >= 1.0;
        if enough {
            self.left -= 1.0;
        }
        enough
    }

    /// Returns when the next token is available.
    pub(super) fn next(&self) -> Duration {
        self.at + Duration::from_secs(1) / DIALS_PER_SECOND
    }
}
