//! Limits the number of running calls from peers and the size of their arguments, for both spawn requests and `rex`.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use crate::drain::DRAINING;
use crate::inner::Inner;
use crate::metrics::GaugeGuard;

/// A guard that counts a call as running until it is dropped.
pub(super) struct CallPermit {
    node: Arc<Inner>,
    size: usize,
    _counted: GaugeGuard,
}

impl CallPermit {
    /// Returns whether another call is within the limits. Concurrent checks can all succeed and overshoot them
    /// slightly.
    pub(super) fn is_allowed(node: &Inner) -> bool {
        let limits = &node.settings.limits;
        node.running_calls.load(Ordering::Relaxed) < limits.running_calls
            && node.running_bytes.load(Ordering::Relaxed) < limits.running_bytes
    }

    /// Returns the reason to refuse a peer's call, if any. `is_awaited` is whether the caller would notice a refusal.
    pub(super) fn refusal(node: &Inner, is_awaited: bool) -> Option<&'static str> {
        if is_awaited && node.drain.refuses_calls() {
            return Some(DRAINING);
        }
        (!CallPermit::is_allowed(node)).then_some("system_limit")
    }

    /// Starts counting a call whose arguments take `size` bytes.
    pub(super) fn start(node: &Arc<Inner>, size: usize) -> CallPermit {
        node.running_calls.fetch_add(1, Ordering::Relaxed);
        node.running_bytes.fetch_add(size, Ordering::Relaxed);
        CallPermit { node: Arc::clone(node), size, _counted: GaugeGuard::new(&node.metrics.running_calls) }
    }
}

impl Drop for CallPermit {
    fn drop(&mut self) {
        self.node.running_calls.fetch_sub(1, Ordering::Relaxed);
        self.node.running_bytes.fetch_sub(self.size, Ordering::Relaxed);
    }
}
