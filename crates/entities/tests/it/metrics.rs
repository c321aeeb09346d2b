//! The metrics of hosts and callers.

use std::collections::BTreeMap;

use metrics_util::debugging::{DebugValue, DebuggingRecorder};

use crate::common::{Cluster, Command, call, settled};

#[tokio::test(start_paused = true)]
async fn counts_entities_shards_and_moves() {
    let recorder = DebuggingRecorder::new();
    let _guard = metrics::set_default_local_recorder(&recorder);
    let mut cluster = Cluster::new();
    let lists = cluster.add(1).await;
    call(&lists, "a", Command::Stop).await.unwrap();
    call(&lists, "broken", Command::Get).await.unwrap_err();
    cluster.add(2).await;
    settled(&lists, &[1, 2]).await;

    let mut values = BTreeMap::new();
    for (key, _, _, value) in recorder.snapshotter().snapshot().into_vec() {
        let labels: Vec<&str> = key.key().labels().map(|label| label.value()).collect();
        let value = match value {
            DebugValue::Counter(count) => count as f64,
            DebugValue::Gauge(value) => value.0,
            DebugValue::Histogram(values) => values.len() as f64,
        };
        values.insert(format!("{} {}", key.key().name(), labels.join(" ")), value);
    }
    for (name, expected) in [
        ("beamline_entities n1@memory list", 0.0),
        ("beamline_entity_shards n1@memory list", 6.0),
        ("beamline_entity_starts_total n1@memory list ok", 1.0),
        ("beamline_entity_starts_total n1@memory list error", 1.0),
        ("beamline_entity_stops_total n1@memory list stopped", 1.0),
        ("beamline_entity_moves_total n1@memory list out", 6.0),
        ("beamline_entity_moves_total n2@memory list in", 6.0),
        ("beamline_entity_losses_total n2@memory list crashed", 0.0),
        ("beamline_entity_conflicts_total n2@memory list", 0.0),
        ("beamline_entity_call_seconds n1@memory list error", 1.0),
    ] {
        assert_eq!(values.get(name), Some(&expected), "{name}");
    }
}
