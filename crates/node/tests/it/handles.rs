//! Checks that a node stops when its last strong handle is dropped, even if its functions and processes refer to it.

use std::assert_matches;
use std::sync::Arc;

use crate::common::gates::node;
use crate::common::{DEADLINE, own_epmd, until};
use beamline_node::{Module, Node, NodeEvent, StopReason};
use tokio::time::timeout;

/// Returns a module whose function captures a weak node handle and `held`.
fn capturing_module(node: &Node, held: &Arc<()>) -> Module {
    let weak = node.weak();
    let held = Arc::clone(held);
    Module::new("Elixir.Handles").function("peers", move || {
        let node = weak.clone();
        let _held = Arc::clone(&held);
        async move { Ok(node.list().len()) }
    })
}

#[tokio::test]
async fn dropped_node_stops_despite_weak_handles() {
    let epmd = own_epmd();
    let a = node("a", &epmd).start().await.unwrap();
    let b = node("b", &epmd).start().await.unwrap();
    let held = Arc::new(());
    let name = b.name().clone();
    let weak = b.weak();
    b.export(capturing_module(&b, &held));
    b.spawn(|mut me| {
        let node = b.weak();
        async move { while me.receive().await.is_some_and(|_| node.port().is_some()) {} }
    });
    a.connect(&name).await.unwrap();
    assert_eq!(a.call::<usize>(&name, ("Elixir.Handles", "peers"), ()).await.unwrap(), 1);
    let mut events = a.events();
    drop((weak.clone(), b.clone()));
    a.ping(&name).await.unwrap();
    drop(b);
    let event = timeout(DEADLINE, events.next()).await.expect("timed out");
    assert_matches!(&event, Some(NodeEvent::Down { node, .. }) if *node == name);
    assert_eq!(timeout(DEADLINE, weak.stopped()).await.expect("the node stops"), StopReason::Asked);
    until("the function's captures are dropped", || Arc::strong_count(&held) == 1).await;
    weak.export(capturing_module(&weak, &held));
    assert_eq!(Arc::strong_count(&held), 1, "a stopped node keeps no exports");
    weak.connect(a.name()).await.unwrap_err();
}
