//! Keeps a test's paused clock from jumping while another thread works.
//!
//! Tokio moves such a clock to the next timer whenever no task is ready, unless its blocking pool has work. Code on that pool
//! therefore hangs if it waits for anything that needs a timer. So under a paused clock, blocking code gets a thread that Tokio does
//! not know, and a stand-in on the pool holds the clock only while that thread is not waiting.

use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, channel};
use std::time::Duration;

use beamline_util::boxed;
use tokio::runtime::Handle;
use tokio::task::spawn_blocking;
use tokio::time::sleep;

/// How long the clock stands still for a thread. After that, the thread may well be waiting for the clock in a way that we cannot see.
const STANDSTILL: Duration = Duration::from_secs(10);

/// The clock then follows real time in steps of this size, so no timeout fires sooner than it would outside a test.
const STEP: Duration = Duration::from_millis(50);

/// Holds a paused clock back until it is dropped.
pub(super) struct ClockHold {
    _release: Sender<()>,
}

impl ClockHold {
    /// Stops the clock, and lets it follow real time after [`STANDSTILL`].
    pub(super) fn stop(runtime: &Handle) -> ClockHold {
        ClockHold::new(runtime, STANDSTILL)
    }

    /// Lets the clock follow real time from now on.
    pub(super) fn pace(runtime: &Handle) -> ClockHold {
        ClockHold::new(runtime, STEP)
    }

    fn new(runtime: &Handle, standstill: Duration) -> ClockHold {
        let (release, released) = channel();
        runtime.spawn_blocking(move || stand_still(released, standstill));
        ClockHold { _release: release }
    }
}

fn stand_still(released: Receiver<()>, time: Duration) {
    if released.recv_timeout(time) == Err(RecvTimeoutError::Timeout) {
        tokio::spawn(boxed(async move {
            sleep(STEP).await;
            spawn_blocking(move || stand_still(released, STEP));
        }));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn clock_follows_real_time_after_the_standstill_and_jumps_once_released() {
        let started = std::time::Instant::now();
        let hold = ClockHold::new(&Handle::current(), 2 * STEP);
        sleep(5 * STEP).await;
        assert!(started.elapsed() >= 5 * STEP);
        drop(hold);
        sleep(Duration::from_hours(24)).await;
    }
}
