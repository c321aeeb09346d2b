//! Times short operations.

use std::time::{Duration, Instant};

/// Returns the nanoseconds per run. Takes the best of ten 1 ms batches, to filter out interruptions by other processes.
pub fn measure(mut run: impl FnMut()) -> f64 {
    let start = Instant::now();
    (0..3).for_each(|_| run());
    let once = (start.elapsed() / 3).max(Duration::from_nanos(20));
    let times = (Duration::from_millis(1).as_nanos() / once.as_nanos()).clamp(1, 20_000) as u32;
    let batch = |_| {
        let start = Instant::now();
        (0..times).for_each(|_| run());
        start.elapsed().as_nanos() as f64 / f64::from(times)
    };
    (0..10).map(batch).fold(f64::MAX, f64::min)
}
