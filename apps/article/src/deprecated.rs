//! The two halves of [`run`](crate::run), for copies of the applications that still call them.

use std::io;

use beamline::Node;
use beamline::node::internal::shutdown_signal;
use beamline::registry::Entry;

/// Waits for Ctrl-C or SIGTERM. Fails if the node stops or loses its name.
#[deprecated(since = "0.1.1", note = "use `run`")]
pub async fn wait_for_shutdown(node: &Node, entry: &mut Entry) -> io::Result<()> {
    tokio::select! {
        biased;
        () = shutdown_signal() => Ok(()),
        reason = node.stopped() => Err(io::Error::other(format!("the node has stopped: {reason}"))),
        () = entry.lost() => Err(crate::lost_name(entry)),
    }
}

/// The old name of [`wait_for_shutdown`].
#[deprecated(since = "0.1.1", note = "use `run`")]
#[allow(deprecated)]
pub async fn told_to_stop(node: &Node, entry: &mut Entry) -> io::Result<()> {
    wait_for_shutdown(node, entry).await
}

/// Finishes running calls and stops the node.
#[deprecated(since = "0.1.1", note = "use `run`")]
pub async fn drain(node: &Node) -> io::Result<()> {
    node.drain_on_signal_or(crate::DRAIN_TIME, async {}).await;
    Ok(())
}
