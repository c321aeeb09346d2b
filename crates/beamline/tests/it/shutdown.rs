//! Drains a node on an event. The tests of the example applications send the real signals.

use std::future::pending;
use std::sync::Arc;

use beamline::node::StopReason;
use beamline::prelude::*;
use beamline::testing::LocalCluster;
use tokio::sync::Notify;

const DEADLINE: Duration = Duration::from_secs(60);

/// Exports `Slow.run/0`, which returns only after its node has started to drain. The result fires once it runs.
fn export_slow(node: &Node) -> Arc<Notify> {
    let started = Arc::new(Notify::new());
    let notify = Arc::clone(&started);
    let weak = node.weak();
    node.export(Module::new("Elixir.Slow").function("run", move || {
        notify.notify_one();
        let node = weak.weak();
        async move {
            node.draining().await;
            Ok(atom("done"))
        }
    }));
    started
}

#[tokio::test]
async fn event_starts_a_drain_that_finishes_running_calls() -> beamline::Result<()> {
    let cluster = LocalCluster::start("n", 1).await?;
    let node = cluster.node(0)?;
    let started = export_slow(&node);
    assert!(!node.is_draining());
    let call = cluster.call::<Atom>(0, ("Elixir.Slow", "run"), ());
    let (reply, finished) = tokio::join!(call, node.drain_on_signal_or(DEADLINE, started.notified()));
    assert_eq!(reply?, "done");
    assert!(finished);
    assert!(node.is_draining());
    assert_eq!(node.stopped().await, StopReason::Asked);
    Ok(())
}

#[tokio::test]
async fn drain_that_started_elsewhere_is_left_to_finish() -> beamline::Result<()> {
    let cluster = LocalCluster::start("n", 1).await?;
    let node = cluster.node(0)?;
    let (_, finished) = tokio::join!(node.drain_on_signal_or(DEADLINE, node.draining()), node.drain(DEADLINE));
    assert!(finished);
    Ok(())
}

#[tokio::test]
async fn returns_when_the_node_stops() -> beamline::Result<()> {
    let cluster = LocalCluster::start("n", 1).await?;
    let node = cluster.node(0)?;
    let (finished, ()) = tokio::join!(node.drain_on_signal_or(DEADLINE, pending::<()>()), node.clone().stop());
    assert!(!finished);
    Ok(())
}
