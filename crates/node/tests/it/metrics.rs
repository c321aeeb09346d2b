//! Tests for a node's metrics, as an exporter sees them.

use std::net::Ipv4Addr;
use std::time::Duration;

use beamline_node::transport::{Memory, Transport};
use beamline_node::{Epmd, Listen, Module, Node, NodeName, Raise, Route};
use beamline_term::Term;
use metrics::{SharedString, Unit};
use metrics_util::CompositeKey;
use metrics_util::debugging::{DebugValue, DebuggingRecorder};
use test_support::until;

/// The metrics recorded since the previous snapshot.
struct Snapshot(Vec<(CompositeKey, Option<Unit>, Option<SharedString>, DebugValue)>);

impl Snapshot {
    /// Returns the value of the only metric with this name and these labels. For a histogram, returns the number of
    /// samples.
    #[track_caller]
    fn get(&self, name: &str, labels: &[(&str, &str)]) -> f64 {
        let mut all = self.0.iter().filter(|(key, ..)| key_matches(key, name, labels));
        match (all.next().map(|(.., value)| value), all.next()) {
            (Some(DebugValue::Counter(count)), None) => *count as f64,
            (Some(DebugValue::Gauge(value)), None) => value.0,
            (Some(DebugValue::Histogram(values)), None) => {
                assert!(values.iter().all(|seconds| seconds.0 < 10.0));
                values.len() as f64
            }
            (found, more) => panic!("{name} {labels:?}: {found:?}, more: {}", more.is_some()),
        }
    }

    fn has(&self, name: &str, labels: &[(&str, &str)]) -> bool {
        self.0.iter().any(|(key, ..)| key_matches(key, name, labels))
    }
}

fn key_matches(key: &CompositeKey, name: &str, labels: &[(&str, &str)]) -> bool {
    let has = |&(label, value): &(&str, &str)| key.key().labels().any(|l| l.key() == label && l.value() == value);
    key.key().name() == name && labels.iter().all(has)
}

#[tokio::test]
async fn connections_calls_and_bytes_are_counted() {
    let recorder = DebuggingRecorder::new();
    let snapshotter = recorder.snapshotter();
    // A thread-local recorder is enough, because the whole test runs on this thread.
    let _recording = metrics::set_default_local_recorder(&recorder);
    let network = Memory::new();
    let start = async |name: &str, port, cookie: &str| {
        let builder = Node::builder(name).cookie(cookie).epmd(Epmd::None).transport(network.clone());
        let builder = builder.module(
            Module::new("Elixir.Test")
                .function("hello", || async { Ok("world") })
                .function("raise", || async { Err::<(), _>(Raise::runtime_error("oops")) })
                .function("sleep", || async {
                    tokio::time::sleep(Duration::from_secs(60)).await;
                    Ok(())
                }),
        );
        let resolver =
            async |peer: NodeName| Ok(Route::port(Ipv4Addr::LOCALHOST.into(), if peer.alive() == "a" { 1 } else { 2 }));
        builder.listen(Listen::Ports(port, port)).resolver(resolver).start().await.unwrap()
    };
    let a = start("a@m", 1, "secret").await;
    let b = start("b@m", 2, "secret").await;
    let wrong_cookie = start("c@m", 3, "other").await;
    assert!(wrong_cookie.connect(a.name()).await.is_err());
    for _ in 0..10 {
        a.call::<String>(b.name(), ("Elixir.Test", "hello"), ()).await.unwrap();
    }
    assert!(a.call::<Term>(b.name(), ("Elixir.Test", "raise"), ()).await.is_err());
    let late = a.call::<Term>(b.name(), ("Elixir.Test", "sleep"), ()).timeout(Duration::from_millis(20)).await;
    assert!(late.is_err());

    let snapshot = || Snapshot(snapshotter.snapshot().into_vec());
    let all = snapshot();
    let get = |name, labels: &[(&str, &str)]| all.get(name, labels);
    assert_eq!(get("beamline_connections", &[("node", "a@m")]), 1.0);
    assert_eq!(get("beamline_half_open", &[("node", "b@m")]), 0.0);
    assert_eq!(get("beamline_connects_total", &[("node", "a@m"), ("direction", "out"), ("outcome", "ok")]), 1.0);
    assert_eq!(get("beamline_connects_total", &[("node", "b@m"), ("direction", "in"), ("outcome", "ok")]), 1.0);
    assert_eq!(get("beamline_connects_total", &[("node", "c@m"), ("direction", "out"), ("outcome", "BL501")]), 1.0);
    assert_eq!(get("beamline_connects_total", &[("node", "a@m"), ("direction", "in"), ("outcome", "BL501")]), 1.0);
    assert_eq!(get("beamline_call_seconds", &[("node", "a@m"), ("side", "made"), ("outcome", "ok")]), 10.0);
    assert_eq!(get("beamline_call_seconds", &[("node", "a@m"), ("side", "made"), ("outcome", "error")]), 2.0);
    assert_eq!(get("beamline_call_seconds", &[("node", "b@m"), ("side", "served"), ("outcome", "ok")]), 10.0);
    assert_eq!(get("beamline_call_seconds", &[("node", "b@m"), ("side", "served"), ("outcome", "error")]), 1.0);
    assert_eq!(get("beamline_running_calls", &[("node", "b@m")]), 1.0);
    let flow = |node, peer, direction| {
        let labels = [("node", node), ("peer", peer), ("direction", direction)];
        (get("beamline_bytes_total", &labels), get("beamline_frames_total", &labels))
    };
    let (bytes, frames) = flow("b@m", "a@m", "in");
    assert!(bytes > 500.0 && frames >= 12.0, "{bytes} bytes in {frames} frames");
    assert!(flow("b@m", "a@m", "out").1 >= 24.0, "a spawn reply and a DOWN for each call");
    assert_eq!(get("beamline_queue_bytes", &[("node", "a@m"), ("peer", "b@m")]), 0.0);

    a.disconnect(b.name());
    assert_eq!(snapshot().get("beamline_connections", &[("node", "a@m")]), -1.0, "one fewer than in the last snapshot");

    // A client that sends nothing counts as half-open until it disconnects.
    let silent = network.connect(b.name(), (Ipv4Addr::LOCALHOST, 2).into()).await.unwrap();
    let half_open = || snapshot().get("beamline_half_open", &[("node", "b@m")]);
    let mut open = 0.0;
    until("the connection is half-open", || {
        open += half_open();
        open == 1.0
    })
    .await;
    drop(silent);
    until("the connection closes", || {
        open += half_open();
        open == 0.0
    })
    .await;

    let quick = Node::builder("d@m").cookie("secret").epmd(Epmd::None).transport(network.clone()).listen(Listen::Off);
    let quick = quick
        .net_ticktime(Duration::from_millis(200))
        .peer_port(2)
        .resolver(async |_| Ok(Route::port(Ipv4Addr::LOCALHOST.into(), 2)));
    let quick = quick.start().await.unwrap();
    quick.connect(b.name()).await.unwrap();
    for (node, peer, direction) in [("d@m", "hidden", "out"), ("b@m", "hidden", "in")] {
        let labels = [("node", node), ("peer", peer), ("direction", direction)];
        until("ticks are counted", || {
            let all = snapshot();
            all.has("beamline_ticks_total", &labels) && all.get("beamline_ticks_total", &labels) >= 1.0
        })
        .await;
    }
}

#[tokio::test(start_paused = true)]
async fn global_repairs_are_counted() {
    let recorder = DebuggingRecorder::new();
    let _recording = metrics::set_default_local_recorder(&recorder);
    let network = Memory::new();
    let start = async |name: &str, port| {
        let builder = Node::builder(name).cookie("secret").epmd(Epmd::None).transport(network.clone());
        builder.listen(Listen::Ports(port, port)).peer_port(2).start().await.unwrap()
    };
    let a = start("a@127.0.0.1", 1).await;
    let b = start("b@127.0.0.1", 2).await;
    a.connect(b.name()).await.unwrap();
    a.global().sync().await;
    let name = Term::atom("worker");
    a.global().register(name.clone(), &a.spawn(|_| std::future::pending())).await.unwrap();
    let repairs = || {
        let snapshot = Snapshot(recorder.snapshotter().snapshot().into_vec());
        snapshot.get("beamline_global_repairs_total", &[("node", "a@127.0.0.1")])
    };
    assert_eq!(repairs(), 0.0);

    // Remove the name from one node only.
    a.call_server::<Term>(("global_name_server", b.name()), (Term::atom("unregister"), &name)).await.unwrap();
    until("the name is restored", || b.global().whereis(&name).is_some()).await;
    assert!(repairs() >= 1.0);
}
