//! Asks the other hosts not to evict this one for its silence, while it runs something that may block it.
//!
//! They still evict it if its connections close, and its lease still expires.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::timeout;

use super::Host;
use super::storage::Placement;

#[derive(Default)]
pub(super) struct PatienceRequests {
    open: usize,
    latest: Duration,
    /// The time of the latest request that the lease record has.
    pub(super) recorded: Option<Duration>,
}

impl PatienceRequests {
    /// Returns the time of the latest request, while any is open.
    pub(super) fn asked_at(&self) -> Option<Duration> {
        (self.open > 0).then_some(self.latest)
    }
}

/// Withdraws a request for patience when it is dropped.
pub struct PatienceGuard(Arc<Host>);

impl Placement {
    /// Renews the host's lease, and asks the other hosts to wait for all of it. Gives the store one lease time to record that.
    pub async fn ask_for_patience(&self) -> Option<PatienceGuard> {
        let host = self.host()?;
        let lease_time = host.table.settings.leases.as_ref()?.times.whole;
        let now = host.clock.now();
        host.change_patience(|requests| {
            requests.open += 1;
            requests.latest = requests.latest.max(now);
        });
        let mut requests = host.patience.subscribe();
        let guard = PatienceGuard(host);
        let _ = timeout(lease_time, requests.wait_for(|requests| requests.recorded >= Some(now))).await;
        Some(guard)
    }
}

impl Drop for PatienceGuard {
    fn drop(&mut self) {
        self.0.change_patience(|requests| requests.open -= 1);
    }
}

impl Host {
    fn change_patience(&self, change: impl FnOnce(&mut PatienceRequests)) {
        self.patience.send_modify(change);
        // This wakes the keeper.
        self.needs.send_modify(|_| {});
    }
}
