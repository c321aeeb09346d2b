//! The pauses between attempts at a store that fails.

use std::time::Duration;

use crate::protocol::times::next_pause;

/// The last pause.
#[derive(Default)]
pub(crate) struct Pauses(Duration);

impl Pauses {
    pub(crate) async fn pause(&mut self) {
        self.0 = next_pause(self.0);
        sleep_about(self.0).await;
    }
}

/// The jitter keeps the hosts from returning all at once.
pub(super) async fn sleep_about(time: Duration) {
    tokio::time::sleep(time.mul_f64(rand::random_range(0.75..1.0))).await;
}
