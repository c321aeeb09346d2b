//! Helpers for tests that connect an in-process Rust node to a BEAM node.

use beamline::prelude::*;
use tokio::runtime::Runtime;
use tokio::sync::oneshot;
use tokio::time::timeout;

use whole_clusters::{Beam, DEADLINE};

/// Runs `work` in a process on the Rust node and returns its result.
pub(crate) fn run_in_process<T, F, Fut>(runtime: &Runtime, node: &Node, work: F) -> T
where
    T: Send + 'static,
    F: FnOnce(Process) -> Fut,
    Fut: Future<Output = T> + Send + 'static,
{
    let (tx, rx) = oneshot::channel();
    node.spawn(|me| {
        let work = work(me);
        async move { drop(tx.send(work.await)) }
    });
    runtime
        .block_on(async { timeout(DEADLINE, rx).await })
        .expect("should not time out")
        .expect("the task should finish")
}

/// Returns the pid bound to `variable` on the BEAM node.
pub(crate) fn remote_pid(beam: &mut Beam, variable: &str, runtime: &Runtime, node: &Node) -> Pid {
    beam.eval(&format!(":persistent_term.put(:pid, {variable})"));
    let peer = beam.name().parse().expect("a name");
    runtime.block_on(node.call(&peer, ("persistent_term", "get"), (atom("pid"),))).expect("a pid")
}
