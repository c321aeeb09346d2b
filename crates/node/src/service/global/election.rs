//! Elects the holder of a singleton's name, and keeps the older holder when two partitions merge.
//!
//! Nodes compare durations instead of timestamps, so their clocks need not agree.

use std::future::ready;
use std::sync::Arc;
use std::time::Duration;

use beamline_term::{Pid, Term, escape_controls};
use tokio::time::{Instant, sleep};
use tracing::info;

use super::rules::{remote_age, upgrade};
use super::{Global, NameRegistry, RegisterError, Resolve};
use crate::functions::{Access, Module};

const MODULE: &str = "Elixir.Beamline.Singleton";
/// The pause after a failed registration.
const RETRY_DELAY: Duration = Duration::from_millis(50);

/// A guard that records a process as the holder of a singleton's name.
pub(crate) struct Tenure {
    registry: Arc<NameRegistry>,
    pid: Pid,
}

impl Tenure {
    fn start(registry: &Arc<NameRegistry>, pid: &Pid) -> Tenure {
        registry.elected.pin().insert(pid.clone(), Instant::now());
        Tenure { registry: Arc::clone(registry), pid: pid.clone() }
    }

    /// Counts the holder's age from now on.
    pub(crate) fn restart(&self) {
        self.registry.elected.pin().insert(self.pid.clone(), Instant::now());
    }
}

impl Drop for Tenure {
    fn drop(&mut self) {
        self.registry.elected.pin().remove(&self.pid);
    }
}

impl Global {
    /// Returns the functions that a node must export before it calls [`win`](Global::win).
    pub(crate) fn election_modules(&self) -> [Module; 2] {
        // The node owns its functions, so strong references would form a cycle.
        let weak = Arc::downgrade(&self.registry);
        let age = move |pid: Pid| ready(upgrade(&weak).map(|registry| local_age(&registry, &pid)));
        let weak = Arc::downgrade(&self.registry);
        let resolver = move |name: Term, theirs: Pid, ours: Pid| {
            let registry = upgrade(&weak);
            async move { Ok(resolve(&*registry?, &name, theirs, ours).await) }
        };
        [
            Module::new(MODULE).function("age", age).built_in(),
            Module::new(MODULE).function("resolve", resolver).access(Access::Local).built_in(),
        ]
    }

    /// Waits until `name` is free and registers `pid` under it. Returns `None` if the node drains or stops.
    pub(crate) async fn win(&self, name: &Term, pid: &Pid) -> Option<Tenure> {
        let resolve = Resolve::Function((MODULE, "resolve").into());
        loop {
            // A node that has just connected may hold the name.
            self.sync().await;
            if let Some(holder) = self.whereis(name) {
                info!("singleton {name} runs on {}, standing by", escape_controls(holder.node().as_str()));
                self.wait_for_release(name, &holder).await;
                continue;
            }
            let tenure = Tenure::start(&self.registry, pid);
            match self.register_in_own_table(name.clone(), pid, &resolve).await {
                Ok(()) => return Some(tenure),
                Err(RegisterError::Stopped { .. }) => return None,
                Err(_) => sleep(RETRY_DELAY).await,
            }
        }
    }

    /// Waits until `holder` no longer has `name`.
    pub(crate) async fn wait_for_release(&self, name: &Term, holder: &Pid) {
        let mut changes = self.registry.changed.subscribe();
        // The registry owns the sender, so this cannot fail.
        let _ = changes.wait_for(|()| self.whereis(name).as_ref() != Some(holder)).await;
    }

    /// Returns whether a local process holds the name of a singleton.
    pub(crate) fn is_elected(&self, pid: &Pid) -> bool {
        self.registry.elected.pin().contains_key(pid)
    }
}

/// Stops the newer holder and returns the older one. A holder whose node does not reply counts as newer.
async fn resolve(registry: &NameRegistry, name: &Term, theirs: Pid, ours: Pid) -> Pid {
    let their_age = remote_age(registry, &theirs, (MODULE, "age"), (&theirs,)).await;
    let (winner, loser) = if their_age > local_age(registry, &ours) { (theirs, ours) } else { (ours, theirs) };
    // Highlander stops its child in response to this reason. Any other process might trap and ignore it.
    let is_highlander = matches!(name.as_tuple(), Some([module, _]) if module.is_atom("Elixir.Highlander"));
    let reason = Term::atom(if is_highlander { "name_conflict" } else { "kill" });
    let processes = registry.processes();
    processes.exit(processes.caller_process(), &loser, &reason);
    winner
}

/// Returns the milliseconds for which a local process has held its name.
fn local_age(registry: &NameRegistry, pid: &Pid) -> Option<u64> {
    registry.elected.pin().get(pid).and_then(|since| since.elapsed().as_millis().try_into().ok())
}
