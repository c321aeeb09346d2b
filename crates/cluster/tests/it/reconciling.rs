//! Tests how the reconciler reacts to answers and errors from custom strategies, using tokio's paused clock.

use std::assert_matches;
use std::{
    collections::BTreeSet,
    sync::{
        Arc, Mutex,
        atomic::{AtomicU32, Ordering},
    },
    time::Duration,
};

use beamline_cluster::{
    Cluster, ClusterBuilder, ClusterEvent, ClusterEvents, Connector, PeerState, Reports, Running, StartFailure,
    Strategy, Topologies, Topology,
};
use beamline_proto::NodeName;
use metrics_util::debugging::{DebugValue, DebuggingRecorder};
use tokio::{sync::watch, time::Instant};

/// A strategy that reports each result the test sends it.
#[derive(Debug)]
struct Scripted(watch::Receiver<Result<Vec<NodeName>, String>>);

impl Strategy for Scripted {
    fn name(&self) -> &str {
        "Scripted"
    }

    fn start(&self, reports: Reports) -> Result<Running, StartFailure> {
        let mut results = self.0.clone();
        results.mark_changed();
        Ok(Box::pin(async move {
            while results.changed().await.is_ok() {
                let answer = results.borrow_and_update().clone();
                match answer {
                    Ok(nodes) => reports.answer(nodes).await,
                    Err(error) => reports.failed(error).await,
                }
            }
        }))
    }
}

/// A strategy that panics in its first run and in its second start, and then works.
#[derive(Debug, Default)]
struct Flaky(AtomicU32);

impl Strategy for Flaky {
    fn name(&self) -> &str {
        "Flaky"
    }

    fn start(&self, reports: Reports) -> Result<Running, StartFailure> {
        let start = self.0.fetch_add(1, Ordering::Relaxed);
        assert!(start != 1, "deliberate panic in the second start");
        Ok(Box::pin(async move {
            assert!(start != 0, "deliberate panic in the first run");
            reports.answer(names(&["a@h"])).await;
            std::future::pending().await
        }))
    }
}

/// A connector whose dials hang or are refused for selected nodes.
#[derive(Clone)]
struct FakeNetwork {
    name: NodeName,
    connected: watch::Sender<BTreeSet<NodeName>>,
    refusing: Arc<Mutex<BTreeSet<NodeName>>>,
}

#[derive(Debug, thiserror::Error)]
#[error("refused")]
struct Refused;

impl Connector for FakeNetwork {
    type Error = Refused;

    fn name(&self) -> &NodeName {
        &self.name
    }

    fn is_connected(&self, node: &NodeName) -> bool {
        self.connected.borrow().contains(node)
    }

    fn changes(&self) -> impl Future<Output = ()> + Send + 'static {
        let mut changes = self.connected.subscribe();
        async move {
            if changes.changed().await.is_err() {
                std::future::pending().await
            }
        }
    }

    async fn connect(&self, node: &NodeName) -> Result<(), Refused> {
        if node.alive() == "hanging" {
            std::future::pending().await
        }
        if self.refusing.lock().unwrap().contains(node) {
            return Err(Refused);
        }
        self.connected.send_modify(|connected| {
            connected.insert(node.clone());
        });
        Ok(())
    }

    async fn disconnect(&self, node: &NodeName) -> Result<bool, Refused> {
        let mut was_connected = false;
        self.connected.send_modify(|connected| was_connected = connected.remove(node));
        Ok(was_connected)
    }
}

fn net() -> FakeNetwork {
    FakeNetwork { name: "me@here".parse().unwrap(), connected: watch::Sender::default(), refusing: Arc::default() }
}

fn names(names: &[&str]) -> Vec<NodeName> {
    names.iter().map(|name| name.parse().unwrap()).collect()
}

fn scripted(name: &str) -> (watch::Sender<Result<Vec<NodeName>, String>>, Topology) {
    let (sender, receiver) = watch::channel(Ok(vec![]));
    (sender, Topology::new(name, Scripted(receiver)))
}

fn builder(
    net: &FakeNetwork,
    topologies: impl IntoIterator<Item = Topology>,
) -> (ClusterBuilder<FakeNetwork>, ClusterEvents) {
    let builder = Cluster::builder(net, topologies.into_iter().collect::<Topologies>());
    let events = builder.events();
    (builder, events)
}

/// Returns the next event other than `Discovered`.
async fn next(events: &mut ClusterEvents) -> ClusterEvent {
    loop {
        match events.next().await.unwrap() {
            ClusterEvent::Discovered { .. } => {}
            event => return event,
        }
    }
}

fn node_of(event: ClusterEvent) -> (&'static str, String) {
    match event {
        ClusterEvent::Connected { node, .. } => ("connected", node.to_string()),
        ClusterEvent::Disconnected { node, .. } => ("disconnected", node.to_string()),
        ClusterEvent::Lost { node, .. } => ("lost", node.to_string()),
        ClusterEvent::Unreachable { node, .. } => ("unreachable", node.to_string()),
        other => panic!("{other:?}"),
    }
}

#[tokio::test(start_paused = true)]
async fn error_keeps_last_answer_and_hanging_dial_blocks_no_other() {
    let net = net();
    let (results, topology) = scripted("ours");
    let (builder, mut events) = builder(&net, [topology]);
    results.send(Ok(names(&["hanging@h", "a@h"]))).unwrap();
    let cluster = builder.start().await.unwrap();
    assert_eq!(node_of(next(&mut events).await), ("connected", "a@h".to_owned()));
    for _ in 0..3 {
        results.send(Err("403".to_owned())).unwrap();
        tokio::time::sleep(Duration::from_secs(1000)).await;
    }
    assert_matches!(next(&mut events).await, ClusterEvent::AnswerKept { reason, .. } if &*reason == "403");
    let status = &cluster.status().topologies[0];
    assert_eq!(status.last_answer.as_ref().map(|(nodes, _)| nodes.len()), Some(2));
    assert_eq!(status.last_error.as_ref().map(|(reason, _)| &**reason), Some("403"));
    let states: Vec<_> = status.peers.iter().map(|peer| (peer.node.as_str(), peer.state)).collect();
    assert_eq!(states, [("a@h", PeerState::Connected), ("hanging@h", PeerState::Connecting)]);
    // A lost connection is restored without a new answer.
    net.connected.send_modify(BTreeSet::clear);
    assert_eq!(node_of(next(&mut events).await).0, "lost");
    assert_eq!(node_of(next(&mut events).await), ("connected", "a@h".to_owned()));
}

#[tokio::test(start_paused = true)]
async fn disconnects_after_grace_period_unless_another_topology_lists_the_node() {
    let net = net();
    net.connected.send_modify(|connected| connected.extend(names(&["other@h"])));
    let (first_results, first) = scripted("first");
    let (second_results, second) = scripted("second");
    let grace = Duration::from_secs(7);
    let (builder, mut events) = builder(&net, [first.grace(grace), second.grace(grace)]);
    first_results.send(Ok(names(&["a@h", "b@h"]))).unwrap();
    second_results.send(Ok(names(&["b@h"]))).unwrap();
    let cluster = builder.start().await.unwrap();
    while net.connected.borrow().len() < 3 {
        next(&mut events).await;
    }
    let begin = Instant::now();
    first_results.send(Ok(vec![])).unwrap();
    tokio::time::sleep(Duration::from_secs(2)).await;
    let peers = cluster.status().topologies[0].peers.clone();
    assert!(peers.iter().all(|peer| matches!(peer.state, PeerState::Leaving { disconnect_in } if disconnect_in <= grace - Duration::from_secs(2))), "{peers:?}");
    loop {
        if let ("disconnected", node) = node_of(next(&mut events).await) {
            assert_eq!(node, "a@h");
            break;
        }
    }
    assert!(begin.elapsed() >= grace && begin.elapsed() < grace + Duration::from_secs(1), "{:?}", begin.elapsed());
    tokio::time::sleep(Duration::from_secs(100)).await;
    assert_eq!(*net.connected.borrow(), names(&["b@h", "other@h"]).into_iter().collect());
    // Now neither topology lists the node.
    second_results.send(Ok(vec![])).unwrap();
    assert_eq!(node_of(next(&mut events).await), ("disconnected", "b@h".to_owned()));
}

#[tokio::test(start_paused = true)]
async fn longer_grace_period_wins() {
    let net = net();
    let (short_results, short) = scripted("short");
    let (long_results, long) = scripted("long");
    let seconds = Duration::from_secs;
    let (builder, mut events) = builder(&net, [short.grace(seconds(1)), long.grace(seconds(30))]);
    for results in [&short_results, &long_results] {
        results.send(Ok(names(&["a@h"]))).unwrap();
    }
    let _cluster = builder.start().await.unwrap();
    next(&mut events).await;
    let begin = Instant::now();
    for results in [&short_results, &long_results] {
        results.send(Ok(vec![])).unwrap();
    }
    while node_of(next(&mut events).await).0 != "disconnected" {}
    assert!(begin.elapsed() >= seconds(30), "{:?}", begin.elapsed());
}

#[tokio::test(start_paused = true)]
async fn infinite_grace_period_never_disconnects() {
    let net = net();
    let (results, topology) = scripted("one");
    let (builder, mut events) = builder(&net, [topology.grace(Duration::MAX)]);
    let cluster = builder.start().await.unwrap();
    results.send(Ok(names(&["a@h", "b@h"]))).unwrap();
    next(&mut events).await;
    next(&mut events).await;
    results.send(Ok(names(&["a@h"]))).unwrap();
    tokio::time::sleep(Duration::from_secs(1 << 20)).await;
    assert_eq!(net.connected.borrow().len(), 2);
    let status = cluster.status();
    let leaving = |peer: &beamline_cluster::PeerStatus| matches!(peer.state, PeerState::Leaving { .. });
    assert!(status.topologies[0].peers.iter().any(leaving), "{status:?}");
    // The topology's tasks are still running.
    results.send(Ok(names(&["a@h", "c@h"]))).unwrap();
    assert_eq!(node_of(next(&mut events).await), ("connected", "c@h".to_owned()));
}

#[tokio::test(start_paused = true)]
async fn never_disconnects_without_prune() {
    let net = net();
    let (results, topology) = scripted("ours");
    let (builder, mut events) = builder(&net, [topology.prune(false)]);
    results.send(Ok(names(&["a@h"]))).unwrap();
    let _cluster = builder.start().await.unwrap();
    next(&mut events).await;
    results.send(Ok(vec![])).unwrap();
    tokio::time::sleep(Duration::from_secs(1000)).await;
    assert_eq!(net.connected.borrow().len(), 1);
}

#[tokio::test(start_paused = true)]
async fn last_answer_outlives_the_strategy() {
    let net = net();
    net.refusing.lock().unwrap().extend(names(&["a@h"]));
    let (results, topology) = scripted("ours");
    let (builder, mut events) = builder(&net, [topology]);
    results.send(Ok(names(&["a@h"]))).unwrap();
    let cluster = builder.start().await.unwrap();
    assert_eq!(node_of(next(&mut events).await).0, "unreachable");
    drop(results);
    assert_eq!(node_of(next(&mut events).await).0, "unreachable");
    let peer = cluster.status().topologies[0].peers[0].clone();
    assert_matches!(peer.state, PeerState::Waiting { retry_in } if retry_in <= Duration::from_secs(1), "{peer:?}");
    assert_eq!(peer.last_failure.as_deref(), Some("refused"));
    net.refusing.lock().unwrap().clear();
    assert_eq!(node_of(next(&mut events).await).0, "connected");
}

#[tokio::test(start_paused = true)]
async fn restarts_panicking_strategy_with_backoff() {
    let net = net();
    let begin = Instant::now();
    let (builder, mut events) = builder(&net, [Topology::new("ours", Flaky::default())]);
    let _cluster = builder.start().await.unwrap();
    assert_matches!(next(&mut events).await, ClusterEvent::AnswerKept { reason, .. } if reason.contains("panicked"));
    assert_eq!(node_of(next(&mut events).await), ("connected", "a@h".to_owned()));
    assert_eq!(begin.elapsed().as_secs(), 3);
}

#[tokio::test(start_paused = true)]
async fn rejects_duplicate_topology_names() {
    let (_first, first) = scripted("ours");
    let (_second, second) = scripted("ours");
    let error = builder(&net(), [first, second]).0.start().await.unwrap_err();
    assert_eq!(error.to_string(), "two topologies are named \"ours\"; rename one of them");
}

#[tokio::test(start_paused = true)]
async fn records_metrics() {
    let recorder = DebuggingRecorder::new();
    let snapshotter = recorder.snapshotter();
    let _guard = metrics::set_default_local_recorder(&recorder);
    let net = net();
    net.refusing.lock().unwrap().extend(names(&["b@h"]));
    let (results, topology) = scripted("ours");
    let (builder, mut events) = builder(&net, [topology]);
    results.send(Ok(names(&["a@h", "b@h"]))).unwrap();
    let _cluster = builder.start().await.unwrap();
    for _ in 0..2 {
        next(&mut events).await;
    }
    results.send(Err("no".to_owned())).unwrap();
    next(&mut events).await;
    tokio::time::sleep(Duration::from_millis(1)).await;
    let values: Vec<(String, u64)> = snapshotter
        .snapshot()
        .into_vec()
        .into_iter()
        .map(|(key, _, _, value)| {
            let key = key.key();
            let outcome =
                key.labels().find(|label| label.key() == "outcome").map(|label| format!(" {}", label.value()));
            let value = match value {
                DebugValue::Counter(value) => value,
                DebugValue::Gauge(value) => value.0 as u64,
                DebugValue::Histogram(_) => panic!("unexpected histogram"),
            };
            (format!("{}{}", key.name(), outcome.unwrap_or_default()), value)
        })
        .collect();
    for (name, value) in [
        ("beamline_cluster_wanted", 2),
        ("beamline_cluster_connected", 1),
        ("beamline_cluster_answers_total ok", 1),
        ("beamline_cluster_answers_total error", 1),
        ("beamline_cluster_dials_total ok", 1),
        ("beamline_cluster_dials_total error", 1),
    ] {
        assert!(values.contains(&(name.to_owned(), value)), "{name} {value} in {values:?}");
    }
}
