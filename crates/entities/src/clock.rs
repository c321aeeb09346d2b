//! The time as the `protocol` module counts it.

use std::time::{Duration, SystemTime};

use tokio::time::{Instant, sleep};

use crate::protocol::HostId;

/// The start of one host or singleton.
#[derive(Clone, Copy)]
pub(crate) struct Clock {
    origin: Instant,
    /// The same moment in microseconds since 1970.
    pub(crate) started: u64,
}

impl Clock {
    pub(crate) fn start() -> Clock {
        let since_1970 = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
        Clock { origin: Instant::now(), started: since_1970.as_micros() as u64 }
    }

    pub(crate) fn now(self) -> Duration {
        self.origin.elapsed()
    }

    /// Returns the time in microseconds, which fits into an atomic.
    pub(crate) fn micros(self) -> u64 {
        micros(self.now())
    }

    pub(crate) async fn sleep_until(self, time: Duration) {
        sleep(time.saturating_sub(self.now())).await;
    }
}

/// Converts a duration, and saturates.
pub(crate) fn micros(time: Duration) -> u64 {
    time.as_secs().saturating_mul(1_000_000).saturating_add(time.subsec_micros().into())
}

/// Returns a new id. It has 53 bits, so that any JSON tool shows it exactly.
pub(crate) fn new_host_id() -> HostId {
    HostId(rand::random::<u64>() >> 11)
}
