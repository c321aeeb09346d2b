//! The times that depend on each other. A time that stands alone is next to its use.
//!
//! The PostgreSQL client knows no lease time, and is set for the default one. It searches for a new primary after one
//! renewal interval without an answer, and counts a server as in use for longer than that.

use std::time::Duration;

/// How long a host can rely on a shard after it has sent a write there. All releases must agree on this.
pub const TRUST_TIME: Duration = Duration::from_millis(500);

/// How long a seized shard rests after it was fenced. The clocks' rates can differ by a tenth.
pub(super) const REST_TIME: Duration = Duration::from_millis(TRUST_TIME.as_millis() as u64 * 112 / 100);

/// After this long without a sign of life, a host counts as silent.
pub(crate) const SILENCE_TIME: Duration = Duration::from_secs(1);

/// How long a witness can take to read the record and to report that, in addition to the time between two renewals. A
/// frozen witness counts as silent before then.
pub(super) const WITNESS_TIME: Duration = SILENCE_TIME.saturating_mul(3);

/// How long a host keeps its shards after its connection has closed. Calls outlast it with their default timeout.
pub(crate) const GRACE_PERIOD: Duration = Duration::from_secs(3);

/// How often a host reads the record while it waits for another host, or suspects one.
pub(super) const POLL_INTERVAL: Duration = Duration::from_millis(250);

/// The same while shards are seized, which only lasts a moment.
pub(super) const EVICTION_INTERVAL: Duration = Duration::from_millis(50);

/// After a longer time without a read, the store may have been down for the suspect too.
pub(super) const MAX_READ_GAP: Duration = POLL_INTERVAL.saturating_mul(4);

/// From this delay on its runtime, a host is slow. A call to a stored entity takes about four times as long, and so misses its
/// default timeout.
const MIN_SLOW_DELAY: Duration = Duration::from_millis(1500);

/// The time that a host reserves for reporting to the caller of its service that a call did not run. It is at most a
/// tenth of the timeout.
pub(crate) const MAX_MARGIN: Duration = Duration::from_millis(250);

/// The host waits this much longer than that caller, which expects the error of its own timeout.
pub(crate) const OVERTIME: Duration = Duration::from_secs(1);

/// A caller waits for its reply at most this long after the deadline for the start.
pub(crate) const REPLY_TIME: Duration = MAX_MARGIN.saturating_add(OVERTIME);

/// The longest time for which an entity keeps a long poll. It also leaves a fifth of the poll's timeout for the reply.
pub(crate) const LONG_POLL_TIME: Duration = Duration::from_secs(120);

/// The timeout that allows for all of that time. The Mix package has the same.
pub(crate) const LONG_POLL_TIMEOUT: Duration = Duration::from_secs(LONG_POLL_TIME.as_secs() * 5 / 4);

/// How long such a poll waits for its shard, and its timeout if it cannot be long. An entity answers it within half of this.
pub(crate) const SHORT_POLL_TIMEOUT: Duration = Duration::from_secs(2);

/// The times that follow from the lease time. A renewal that is dropped as too slow can be repeated before the entities
/// stop, because `renewal_interval + request_limit < stop_after`.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct LeaseTimes {
    pub(crate) whole: Duration,
    pub(super) renewal_interval: Duration,
    /// The [`Validity`](super::Validity) of a renewal.
    pub(super) stop_after: Duration,
    pub(super) kill_after: Duration,
    /// How long a renewal can be held up by a slow request, by new fences or by a busy host's rest.
    pub(crate) slack: Duration,
    /// When an exchange with the store is dropped. A host whose runtime has such a delay starts none.
    pub(crate) request_limit: Duration,
    /// The delay from which a host is slow.
    pub(crate) slow_delay: Duration,
    /// The time from one exchange to the next, if it fails.
    pub(crate) retry_delay: Duration,
    /// A host that could not read the record for this long gives the others as long to renew.
    pub(super) outage: Duration,
    /// How long a host is cut off before it stands by.
    pub(super) cut_off_delay: Duration,
    /// How long a new host waits for a witness to return. After that, its own store is the replacement.
    pub(super) witness_outage: Duration,
}

impl LeaseTimes {
    pub(crate) fn new(whole: Duration) -> LeaseTimes {
        LeaseTimes {
            whole,
            renewal_interval: whole / 5,
            stop_after: whole * 6 / 10,
            kill_after: whole * 9 / 10,
            slack: whole / 10,
            request_limit: whole / 3,
            slow_delay: MIN_SLOW_DELAY.max(whole * 3 / 20),
            retry_delay: Duration::from_millis(500).min(whole / 20),
            outage: whole / 2,
            cut_off_delay: whole / 3,
            witness_outage: whole * 3,
        }
    }
}
