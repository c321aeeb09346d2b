//! The metrics of clients and replicas.

use metrics_util::debugging::{DebugValue, DebuggingRecorder};

use crate::common::Cluster;

#[tokio::test(start_paused = true)]
async fn both_sides_record_each_function() -> beamline::Result<()> {
    let recorder = DebuggingRecorder::new();
    let _guard = metrics::set_default_local_recorder(&recorder);
    let cluster = Cluster::start().await;
    let _replicas = [cluster.add(1).await, cluster.add(2).await];
    cluster.client.call::<u8>("sleep", 10).key(1).await?;
    cluster.client.call::<u8>("missing", ()).await.expect_err("no replica has it");

    let mut lines = Vec::new();
    for (key, _, _, value) in recorder.snapshotter().snapshot().into_vec() {
        let amount = match value {
            DebugValue::Counter(count) => count as usize,
            DebugValue::Gauge(level) => level.0 as usize,
            DebugValue::Histogram(samples) => samples.len(),
        };
        let labels: Vec<&str> = key.key().labels().skip(1).map(|label| label.value()).collect();
        if let Some(name) = key.key().name().strip_prefix("beamline_service_").filter(|_| amount > 0) {
            lines.push(format!("{name} {} {amount}", labels.join(" ")));
        }
    }
    lines.sort();
    let expected = [
        "call_seconds Elixir.Probe missing/0 made error 1",
        "call_seconds Elixir.Probe sleep/1 made ok 1",
        "call_seconds Elixir.Probe sleep/1 served ok 1",
        "call_seconds Elixir.Probe undefined served refused 1",
        "call_seconds Elixir.Probe undefined served refused 1",
        "replicas Elixir.Probe 2",
        "retries_total Elixir.Probe not_understood 1",
    ];
    assert_eq!(lines, expected);
    Ok(())
}
