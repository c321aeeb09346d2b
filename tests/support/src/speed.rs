//! Upper bounds on wall-clock time. They depend on the machine and its load, so they belong to a benchmark.

use std::time::Duration;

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
