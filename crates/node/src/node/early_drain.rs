//! Drains a node after a signal that arrives while its program is still setting up.

use std::sync::{Mutex, MutexGuard};

use beamline_util::{boxed, lock};
use tokio::sync::oneshot;

use super::Node;
use crate::shutdown::watchdog::Watchdog;

#[derive(Default)]
struct EarlyDrain(Mutex<State>);

#[derive(Default)]
struct State {
    /// Present until the program itself waits for signals.
    watchdog: Option<Watchdog>,
    /// The result of the drain, once it has started.
    outcome: Option<oneshot::Receiver<bool>>,
}

impl EarlyDrain {
    fn lock(&self) -> MutexGuard<'_, State> {
        lock(&self.0)
    }
}

/// Drains the node in the background if a signal arrives before [`Node::drain_on_signal`] is called.
pub fn drain_on_early_signal(node: &Node, watchdog: Watchdog) {
    let early = node.extensions().get::<EarlyDrain>();
    early.lock().watchdog = Some(watchdog.clone());
    let node = node.weak();
    // A task of the node would be cancelled at the end of the drain.
    tokio::spawn(boxed(async move {
        tokio::select! {
            biased;
            () = watchdog.first_signal() => {}
            () = node.draining() => return,
        }
        let (finished, outcome) = oneshot::channel();
        {
            let mut state = early.lock();
            if state.watchdog.is_none() || !node.context().start_draining() {
                return;
            }
            state.outcome = Some(outcome);
        }
        let _ = finished.send(node.run_drain(watchdog.time_left()).await);
        watchdog.drained();
    }));
}

/// Takes over the watchdog, with the signals that it has already seen.
pub(super) fn take_watchdog(node: &Node) -> Option<Watchdog> {
    node.extensions().get::<EarlyDrain>().lock().watchdog.take()
}

/// Takes over the result of a drain that is running in the background.
pub(super) fn take_outcome(node: &Node) -> Option<oneshot::Receiver<bool>> {
    node.extensions().get::<EarlyDrain>().lock().outcome.take()
}
