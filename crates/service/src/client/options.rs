//! The settings of a client.

use std::time::Duration;

/// When a client gives up on a replica, and how much it retries. Apply them with [`Client::configure`](super::Client::configure).
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct ClientOptions {
    /// The silence after which a replica gets no more calls, and its idempotent calls are repeated elsewhere. Choose more than
    /// the replica's longest normal pause. Defaults to 1.5 s. It is rounded up to a multiple of 100 ms, and is at least 300 ms.
    pub freeze_time: Duration,
    /// How often an idempotent call is repeated. Defaults to 2, so that a call that crashes its replica cannot crash them all.
    pub max_repeats: u8,
    /// The number of retries that can be made at once, after an overload or a lost replica. Defaults to 1000.
    pub retry_budget: u32,
    /// The number of calls that earn one retry back. Defaults to 5. With 0, retries are free.
    pub calls_per_retry: u32,
    /// While more bytes than this wait to be sent to a replica, it counts as overloaded. Defaults to 1 GiB. It is checked
    /// every 100 ms.
    pub max_queued_bytes: usize,
}

impl Default for ClientOptions {
    fn default() -> ClientOptions {
        ClientOptions {
            freeze_time: Duration::from_millis(1500),
            max_repeats: 2,
            retry_budget: 1000,
            calls_per_retry: 5,
            max_queued_bytes: 1 << 30,
        }
    }
}
