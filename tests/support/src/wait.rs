//! Polls a condition with a deadline.

use std::time::{Duration, Instant};

/// The default time limit for waits. It is generous so that tests also pass on a heavily loaded machine.
pub const DEADLINE: Duration = Duration::from_secs(60);

const MIN_PAUSE: Duration = Duration::from_millis(10);
const MAX_PAUSE: Duration = Duration::from_millis(100);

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
            // A poll can start a program or compile an expression, so a long wait polls less often.
            Err(_) => std::thread::sleep((started.elapsed() / 10).clamp(MIN_PAUSE, MAX_PAUSE)),
        }
    }
}

/// Polls `condition` on Tokio's clock until it holds, and returns the time taken. Panics after [`DEADLINE`].
pub async fn until(what: &str, mut condition: impl FnMut() -> bool) -> Duration {
    let poller = Poller::start(what);
    while !condition() {
        poller.pause("false").await;
    }
    poller.started.elapsed()
}

/// Like [`until`], for a condition that awaits something.
pub async fn until_async(what: &str, mut condition: impl AsyncFnMut() -> bool) {
    until_ok(what, async || if condition().await { Ok(()) } else { Err(false) }).await;
}

/// Polls `attempt` on Tokio's clock until it returns a value. Panics with its last error after [`DEADLINE`].
pub async fn until_ok<T, E: std::fmt::Debug>(what: &str, mut attempt: impl AsyncFnMut() -> Result<T, E>) -> T {
    let poller = Poller::start(what);
    loop {
        match attempt().await {
            Ok(value) => return value,
            Err(state) => poller.pause(&format!("{state:?}")).await,
        }
    }
}

struct Poller<'a> {
    what: &'a str,
    started: tokio::time::Instant,
}

impl Poller<'_> {
    fn start(what: &str) -> Poller<'_> {
        Poller { what, started: tokio::time::Instant::now() }
    }

    /// The pause grows, so that a short wait is exact and a long one is cheap.
    async fn pause(&self, state: &str) {
        let elapsed = self.started.elapsed();
        assert!(elapsed < DEADLINE, "timed out after {DEADLINE:?} waiting for: {}; last state: {state}", self.what);
        tokio::time::sleep((elapsed / 32).clamp(Duration::from_millis(1), Duration::from_millis(20))).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    #[should_panic(expected = "waiting for: a peer; last state: [1, 2]")]
    async fn timeout_names_the_last_state() {
        until_ok("a peer", async || Err::<(), _>([1, 2])).await;
    }
}
