//! Upper bounds on time. Wall-clock time depends on the machine's load, so its bounds belong to a benchmark.

use std::time::Duration;

use rustix::time::{ClockId, clock_gettime};

/// A reading of this thread's CPU time, which other tests do not add to.
pub struct CpuTime(Duration);

impl CpuTime {
    /// Reads the clock.
    pub fn now() -> CpuTime {
        CpuTime(clock_gettime(ClockId::ThreadCPUTime).try_into().expect("a time is not negative"))
    }

    /// Returns how long this thread has computed since the reading.
    pub fn elapsed(&self) -> Duration {
        CpuTime::now().0 - self.0
    }

    /// Panics if this thread has computed for longer than `limit` since the reading. Choose a limit that only a worse
    /// algorithm exceeds, and not a slower machine.
    #[track_caller]
    pub fn assert_within(self, what: &str, limit: Duration) {
        let took = self.elapsed();
        println!("CPU time: {what}: {took:.1?} of {limit:.1?}");
        assert!(took <= limit, "{what} took {took:?} of CPU time, and the limit is {limit:?}");
    }
}

/// Returns whether `cargo xtask bench targets` runs this test, with the machine to itself.
pub fn is_benchmark() -> bool {
    std::env::var_os("BEAMLINE_BENCHMARK").is_some()
}

/// Prints how long something took. Under `cargo xtask bench targets`, it panics if that exceeds the target.
#[track_caller]
pub fn speed_target(what: &str, took: Duration, target: Duration) {
    println!("speed target: {what}: {took:.1?} of {target:.1?}");
    if is_benchmark() {
        assert!(took <= target, "{what} took {took:?}, and the target is {target:?}");
    }
}
