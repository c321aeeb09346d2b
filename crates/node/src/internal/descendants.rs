//! Kills a whole tree of processes. Killing its root is not enough, because a busy process that traps exits lives on.

use std::sync::Arc;

use crate::actor::Process;
use crate::process::{Family, ProcessState};

/// The local processes that one process spawns from now on, directly or through others. Dropping this kills them.
pub struct Descendants {
    root: Arc<ProcessState>,
    family: Arc<Family>,
}

impl Descendants {
    /// Creates the guard. It never kills `root` itself.
    pub fn of(root: &Process) -> Descendants {
        let root = Arc::clone(root.state());
        let family = Arc::new(Family::within(root.family()));
        root.set_family(Some(Arc::clone(&family)));
        Descendants { root, family }
    }

    /// Returns whether any of them is still running.
    pub fn is_any_alive(&self) -> bool {
        self.family.is_alive()
    }

    /// Returns a function that kills them from any thread. None of them is polled again, even if its runtime is behind.
    pub fn killer(&self) -> impl FnOnce() + Send + use<> {
        let family = Arc::clone(&self.family);
        move || family.kill()
    }
}

impl Drop for Descendants {
    fn drop(&mut self) {
        self.root.set_family(self.family.outer.clone());
        self.family.kill();
    }
}
