//! Polls a condition with a deadline.

use std::time::{Duration, Instant};

/// The default time limit for waits. It is generous so that tests also pass on a heavily loaded machine.
pub const DEADLINE: Duration = Duration::from_secs(60);

/// Polls `condition` until it returns `Ok`, and returns the time taken. Panics with the last `Err` once `limit` has
/// passed.
#[track_caller]
pub fn wait_until<E: std::fmt::Display>(
    what: &str,
    limit: Duration,
    mut condition: impl FnMut() -> Result<(), E>,
) -> Duration {
    let started = Instant::now();
    loop {
        match condition() {
            Ok(()) => return started.elapsed(),
            Err(state) if started.elapsed() > limit => {
                panic!("timed out after {limit:?} waiting for: {what}; last state: {state}")
            }
            Err(_) => std::thread::sleep(Duration::from_millis(10)),
        }
    }
}
