//! Tests PubSub with in-process nodes connected over real sockets.

use std::assert_matches;
use std::time::Duration;

use crate::common::{own_epmd, until};
use beamline_groups::pubsub::{PubSub, PubSubError, Subscription};
use beamline_node::{Epmd, Module, Node};
use metrics_util::debugging::{DebugValue, DebuggingRecorder};
use tokio::time::timeout;

async fn connected_pair() -> (Node, Node) {
    let epmd = own_epmd();
    let start =
        |name: &'static str| Node::builder(format!("{name}@127.0.0.1")).cookie("secret").epmd(epmd.clone()).start();
    let a = start("a").await.unwrap();
    let b = start("b").await.unwrap();
    a.connect(b.name()).await.unwrap();
    (a, b)
}

async fn next_message(subscription: &mut Subscription) -> String {
    let next = timeout(Duration::from_secs(60), subscription.next()).await.unwrap().unwrap();
    next.term().unwrap().to_string()
}

/// Waits until each node sees the other's worker in `group`.
async fn wait_for_workers(a: &Node, b: &Node, group: &'static str) {
    let group = beamline_term::atom(group).into();
    let sees = |node: &Node| !node.pg("Elixir.Phoenix.PubSub").unwrap().members(&group).remote().is_empty();
    until("both nodes see the other's worker", || sees(a) && sees(b)).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn broadcast_reaches_all_nodes_in_order() {
    let (a, b) = connected_pair().await;
    let local = PubSub::new(&a, "App.PubSub").await.unwrap();
    let remote = PubSub::new(&b, "App.PubSub").await.unwrap();
    wait_for_workers(&a, &b, "Elixir.App.PubSub.Adapter").await;
    let mut local_sub = local.subscribe("t");
    let mut remote_sub = remote.subscribe("t");
    let mut other = remote.subscribe("other");
    for number in 0..100 {
        local.broadcast("t", &("n", number)).await.unwrap();
    }
    for number in 0..100 {
        assert_eq!(next_message(&mut local_sub).await, format!("{{\"n\", {number}}}"));
        assert_eq!(next_message(&mut remote_sub).await, format!("{{\"n\", {number}}}"));
    }
    local.direct_broadcast(b.name(), "t", &"direct").await.unwrap();
    local.local_broadcast("t", &"local").unwrap();
    local.broadcast("other", &1).await.unwrap();
    assert_eq!(next_message(&mut remote_sub).await, "\"direct\"");
    assert_eq!(next_message(&mut local_sub).await, "\"local\"");
    assert_eq!(next_message(&mut other).await, "1");
    assert_eq!(remote.topic_count(), 2);
    drop((remote_sub, other));
    assert_eq!(remote.topic_count(), 0, "a topic is removed with its last subscriber");
    drop(local);
    assert!(a.whereis("Elixir.App.PubSub.Adapter").is_some(), "a subscription keeps the PubSub running");
    a.stop().await;
    assert!(timeout(Duration::from_secs(60), local_sub.next()).await.unwrap().is_none(), "the node has stopped");
}

#[tokio::test]
async fn unsubscribing_leaves_the_other_subscribers() {
    let (node, _) = connected_pair().await;
    let pubsub = PubSub::new(&node, "App.PubSub").await.unwrap();
    let mut subscriptions: Vec<_> = (0..6).map(|_| pubsub.subscribe("t")).collect();
    for leaver in [0, 4, 1, 2, 0, 0] {
        drop(subscriptions.remove(leaver));
        pubsub.local_broadcast("t", &leaver).unwrap();
        for subscription in &mut subscriptions {
            assert_eq!(next_message(subscription).await, leaver.to_string());
        }
    }
    assert_eq!(pubsub.topic_count(), 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn restarts_killed_worker() {
    let (a, b) = connected_pair().await;
    let local = PubSub::new(&a, "App.PubSub").await.unwrap();
    let remote = PubSub::new(&b, "App.PubSub").await.unwrap();
    let mut remote_sub = remote.subscribe("t");
    let worker = b.whereis("Elixir.App.PubSub.Adapter").unwrap();
    a.send_exit(&worker, beamline_term::atom("kill"));
    let is_restarted = || b.whereis("Elixir.App.PubSub.Adapter").is_some_and(|pid| pid != worker);
    until("the worker has restarted", is_restarted).await;
    let group = beamline_term::atom("Elixir.App.PubSub.Adapter").into();
    let scope = a.pg("Elixir.Phoenix.PubSub").unwrap();
    let is_known = || scope.members(&group).remote().iter().any(|pid| *pid != worker);
    until("the peer sees the new worker", is_known).await;
    local.broadcast("t", &1).await.unwrap();
    assert_eq!(next_message(&mut remote_sub).await, "1");
}

#[tokio::test]
async fn subscribers_keep_a_burst_and_share_its_cost() {
    let (a, _b) = connected_pair().await;
    let pubsub = PubSub::new(&a, "App.PubSub").await.unwrap();
    let mut subscriptions: Vec<_> = (0..20).map(|_| pubsub.subscribe("t")).collect();
    let padding = beamline_term::Binary::from(vec![0; 8 << 10]);
    // Each round fills half of the budget, so reading and unsubscribing must give it back.
    for _ in 0..3 {
        let _unread = pubsub.subscribe("t");
        for number in 0..5000 {
            pubsub.local_broadcast("t", &(number, &padding)).unwrap();
        }
        for subscription in &mut subscriptions {
            assert_eq!(subscription.missed(), 0);
            for number in 0..5000 {
                let message = subscription.next().await.unwrap();
                assert_eq!(message.decode::<(i32, beamline_term::Binary)>().unwrap().0, number);
            }
        }
    }
}

#[tokio::test]
async fn slowest_subscriber_of_the_node_loses_its_oldest_messages_with_a_warning() {
    let recorder = DebuggingRecorder::new();
    let _guard = metrics::set_default_local_recorder(&recorder);
    let file = tempfile::NamedTempFile::new().unwrap();
    let _log = test_support::subscribe(tracing_subscriber::fmt().with_writer(file.reopen().unwrap()).finish());
    let (a, _b) = connected_pair().await;
    let one = PubSub::new(&a, "One").await.unwrap();
    let other = PubSub::new(&a, "Other").await.unwrap();
    let mut stalled = one.subscribe("stalled");
    let busy = other.subscribe("busy");
    let padding = beamline_term::Binary::from(vec![0; 16 << 10]);
    for number in 0..4024 {
        one.local_broadcast("stalled", &(number, &padding)).unwrap();
    }
    assert_eq!(stalled.missed(), 0);
    for number in 0..2524 {
        other.local_broadcast("busy", &(number, &padding)).unwrap();
    }
    assert_eq!(busy.missed(), 0);
    assert_eq!(stalled.missed(), 3000);
    assert_eq!(stalled.next().await.unwrap().decode::<(i32, beamline_term::Binary)>().unwrap().0, 3000);

    let mut metrics = recorder.snapshotter().snapshot().into_vec();
    metrics.retain(|(key, ..)| key.key().name() == "beamline_pubsub_dropped_total");
    assert_matches!(metrics[..], [(.., DebugValue::Counter(3000))]);
    let log = std::fs::read_to_string(&file).unwrap();
    assert_eq!(log.matches("dropping 3000 broadcasts").count(), 1, "{log}");
    assert!(log.contains("stalled"), "{log}");
}

#[tokio::test]
async fn subscriber_can_keep_only_the_latest_messages() {
    let (a, _b) = connected_pair().await;
    let pubsub = PubSub::new(&a, "App.PubSub").await.unwrap();
    let early = pubsub.subscribe("t").keep_latest(2);
    let late = pubsub.subscribe("t");
    for number in 0..2000 {
        pubsub.local_broadcast("t", &number).unwrap();
    }
    for (mut subscription, first) in [(early, 1998), (late.keep_latest(1500), 500)] {
        assert_eq!(subscription.missed(), first);
        for number in first..2000 {
            assert_eq!(next_message(&mut subscription).await, number.to_string());
        }
    }
}

#[tokio::test]
async fn large_messages_are_bounded_and_the_newest_is_always_kept() {
    let (a, _b) = connected_pair().await;
    let pubsub = PubSub::new(&a, "App.PubSub").await.unwrap();
    let mut slow = pubsub.subscribe("large");
    for (size, missed) in [(1, 0), (30, 0), (30, 0), (20, 0), (100, 4)] {
        pubsub.local_broadcast("large", &beamline_term::Binary::from(vec![0; size << 20])).unwrap();
        assert_eq!(slow.missed(), missed, "{size}");
    }
    assert_eq!(slow.next().await.unwrap().decode::<beamline_term::Binary>().unwrap().len(), 100 << 20);
}

#[tokio::test(flavor = "multi_thread")]
async fn pool_uses_phoenix_process_names() {
    let (a, b) = connected_pair().await;
    let pool = |node: &Node| PubSub::builder(node, "App").adapter("bus").pool_size(3).start();
    let local = pool(&a).await.unwrap();
    let remote = pool(&b).await.unwrap();
    for name in ["bus", "bus_2", "bus_3"] {
        assert!(a.whereis(name).is_some(), "{name}");
        wait_for_workers(&a, &b, name).await;
    }
    let mut remote_sub: Vec<Subscription> = (0..20).map(|topic| remote.subscribe(topic.to_string())).collect();
    for topic in 0..20 {
        local.broadcast(&topic.to_string(), &topic).await.unwrap();
    }
    for (topic, subscription) in remote_sub.iter_mut().enumerate() {
        assert_eq!(next_message(subscription).await, topic.to_string());
    }
    assert_matches!(pool(&a).await, Err(PubSubError::Taken { .. }));
    drop(local);
    until("the worker names are unregistered", || a.whereis("bus").is_none()).await;
    assert_matches!(PubSub::new(&a, "x".repeat(300)).await, Err(PubSubError::Name { .. }));
}

#[tokio::test]
async fn stalled_node_misses_broadcasts_and_delays_nobody() {
    let recorder = DebuggingRecorder::new();
    let _guard = metrics::set_default_local_recorder(&recorder);
    let (a, b, gates) = crate::common::gates::apart().await;
    let local = PubSub::new(&a, "App").await.unwrap();
    let stalled = PubSub::new(&b, "App").await.unwrap();
    wait_for_workers(&a, &b, "Elixir.App.Adapter").await;
    let c = Node::builder("c@127.0.0.1").cookie("secret").epmd(Epmd::None).peer_port(a.port().unwrap());
    let c = c.connect_all(false).start().await.unwrap();
    c.connect(a.name()).await.unwrap();
    let remote = PubSub::new(&c, "App").await.unwrap();
    let group = beamline_term::atom("Elixir.App.Adapter").into();
    until("both peers are in the group", || a.pg("Elixir.Phoenix.PubSub").unwrap().members(&group).remote().len() == 2)
        .await;
    let mut remote_sub = remote.subscribe("t");
    let mut late = stalled.subscribe("t");
    gates.from_a.send_replace(false);
    let payload = beamline_term::Binary::from(vec![0; 64 << 10]);
    for number in 0..600 {
        timeout(Duration::from_secs(30), local.broadcast("t", &(number, &payload))).await.unwrap().unwrap();
        let received = timeout(Duration::from_secs(60), remote_sub.next()).await.unwrap().unwrap();
        assert_eq!(received.decode::<(i32, beamline_term::Binary)>().unwrap().0, number);
    }
    let mut metrics = recorder.snapshotter().snapshot().into_vec();
    metrics.retain(|(key, ..)| key.key().name() == "beamline_pubsub_missed_total");
    let [(.., DebugValue::Counter(missed @ 1..))] = metrics[..] else { panic!("{metrics:?}") };

    // Each message was either counted, or arrives in its order.
    gates.from_a.send_replace(true);
    let mut last = -1;
    for _ in missed..600 {
        let (number, _): (i32, beamline_term::Binary) = late.next().await.unwrap().decode().unwrap();
        assert!(std::mem::replace(&mut last, number) < number);
    }
    local.broadcast("t", &1).await.unwrap();
    assert_eq!(next_message(&mut late).await, "1");
}

#[tokio::test(flavor = "multi_thread")]
async fn broadcast_skips_disconnected_node_without_dialing() {
    let (a, b) = connected_pair().await;
    let local = PubSub::new(&a, "App").await.unwrap();
    let _remote = PubSub::new(&b, "App").await.unwrap();
    wait_for_workers(&a, &b, "Elixir.App.Adapter").await;
    assert!(a.disconnect(b.name()));
    local.broadcast("t", &1).await.unwrap();
    assert!(!a.is_connected(b.name()));
}

#[tokio::test(flavor = "multi_thread")]
async fn pools_of_different_sizes_interoperate() {
    let (a, b) = connected_pair().await;
    let small = PubSub::new(&a, "App").await.unwrap();
    let large = PubSub::builder(&b, "App").pool_size(4).start().await.unwrap();
    until("the small pool has grown", || a.whereis("Elixir.App.Adapter_4").is_some()).await;
    wait_for_workers(&a, &b, "Elixir.App.Adapter_4").await;
    // Simulate an Elixir pool, which does not grow and only joins the first group.
    let (sender, mut receiver) = tokio::sync::mpsc::unbounded_channel();
    let fixed = a.spawn(|mut me| async move {
        while let Some(message) = me.receive().await {
            sender.send(message.term().unwrap().to_string()).unwrap();
        }
    });
    a.pg("Elixir.Phoenix.PubSub").unwrap().join(beamline_term::atom("Elixir.Other.Adapter"), &[fixed]).await;
    let other = PubSub::builder(&b, "Other").pool_size(4).start().await.unwrap();
    let group = beamline_term::atom("Elixir.Other.Adapter").into();
    until("the peer sees the worker", || !b.pg("Elixir.Phoenix.PubSub").unwrap().members(&group).remote().is_empty())
        .await;
    for topic in 0..20 {
        let topic = topic.to_string();
        let mut local_sub = small.subscribe(&topic);
        let mut remote_sub = large.subscribe(&topic);
        large.broadcast(&topic, &1).await.unwrap();
        assert_eq!(
            (next_message(&mut local_sub).await, next_message(&mut remote_sub).await),
            ("1".to_owned(), "1".to_owned())
        );
        other.broadcast(&topic, &2).await.unwrap();
        let message = timeout(Duration::from_secs(60), receiver.recv()).await.unwrap().unwrap();
        assert!(message.contains(&format!("\"{topic}\"")), "{message}");
    }
}

/// Phoenix derives `Elixir.my_pubsub.Adapter` from the name.
#[tokio::test(flavor = "multi_thread")]
async fn plain_atom_name_reaches_each_kind_of_node_once() {
    for adapter in [Some("Elixir.my_pubsub.Adapter"), None] {
        let (a, b) = connected_pair().await;
        a.disconnect(b.name());
        let current = PubSub::new(&a, "my_pubsub").await.unwrap();
        let mut builder = PubSub::builder(&b, "my_pubsub").pool_size(2);
        if let Some(adapter) = adapter {
            builder = builder.adapter(adapter);
        }
        let other = builder.start().await.unwrap();
        let mut here = current.subscribe("from other");
        let mut there = other.subscribe("from current");
        // The nodes are not connected, so the peer's workers are unknown.
        current.direct_broadcast(b.name(), "from current", &"early").await.unwrap();
        assert_eq!(next_message(&mut there).await, "\"early\"", "{adapter:?}");

        wait_for_workers(&a, &b, "Elixir.my_pubsub.Adapter").await;
        for number in 0..3 {
            current.broadcast("from current", &number).await.unwrap();
            other.broadcast("from other", &number).await.unwrap();
            assert_eq!(next_message(&mut there).await, number.to_string(), "{adapter:?}");
            assert_eq!(next_message(&mut here).await, number.to_string(), "{adapter:?}");
        }
    }
}

#[tokio::test]
async fn silent_node_is_only_asked_about_its_channels_once() {
    let (a, b, gates) = crate::common::gates::apart().await;
    let local = PubSub::new(&a, "App").await.unwrap();
    let remote = PubSub::new(&b, "App").await.unwrap();
    wait_for_workers(&a, &b, "Elixir.App.Adapter").await;
    let mut subscription = remote.subscribe("t");
    let event = |name: &str| beamline_term::term!(%{__struct__: :"Elixir.Phoenix.Socket.Broadcast", topic: "t", event: name, payload: {1}});
    gates.from_b.send_replace(false);
    // The proxy passes on one more read after its gate has closed.
    while a.ping(b.name()).await.is_ok() {}
    local.broadcast("t", &event("missed")).await.unwrap();
    timeout(Duration::ZERO, local.broadcast("t", &event("missed"))).await.unwrap().unwrap();

    gates.from_b.send_replace(true);
    let repeat = async {
        loop {
            local.broadcast("t", &event("checked")).await.unwrap();
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    };
    tokio::select! {
        message = next_message(&mut subscription) => assert!(message.contains("checked"), "{message}"),
        () = repeat => {}
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn draining_node_gets_an_event_that_is_not_json() {
    let (a, b) = connected_pair().await;
    let local = PubSub::new(&a, "App").await.unwrap();
    let remote = PubSub::new(&b, "App").await.unwrap();
    wait_for_workers(&a, &b, "Elixir.App.Adapter").await;
    let mut subscription = remote.subscribe("t");
    // A running call keeps the drain from ending.
    let (started, mut is_running) = tokio::sync::mpsc::unbounded_channel();
    b.export(Module::new("work").function("hang", move || {
        let _ = started.send(());
        std::future::pending::<Result<(), beamline_node::Raise>>()
    }));
    let limit = Duration::from_secs(600);
    let hang = a.call::<()>(b.name(), ("work", "hang"), ()).timeout(limit);
    let drain = async {
        is_running.recv().await;
        b.drain(limit).await
    };
    let broadcast = async {
        let is_rejecting = async || a.call::<beamline_term::Term>(b.name(), ("erlang", "node"), ()).await.is_err();
        test_support::until_async("the node rejects calls", is_rejecting).await;
        let event = beamline_term::term!(%{__struct__: :"Elixir.Phoenix.Socket.Broadcast", topic: "t", event: "late", payload: {1}});
        local.broadcast("t", &event).await.unwrap();
        next_message(&mut subscription).await
    };
    tokio::select! {
        message = broadcast => assert!(message.contains("late"), "{message}"),
        ended = async { tokio::join!(hang, drain) } => panic!("the drain has ended: {ended:?}"),
    }
}
