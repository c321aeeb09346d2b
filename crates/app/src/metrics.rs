//! The program's metrics, for Prometheus.

use std::time::Duration;

use axum::Router;
use axum::http::header::CONTENT_TYPE;
use axum::routing::get;
use beamline_node::internal::{DURATION_BUCKETS, transient};
use metrics_exporter_prometheus::{Matcher, PrometheusBuilder};

pub(crate) const TEXT_FORMAT: &str = "text/plain; version=0.0.4; charset=utf-8";

/// Aggregating the samples bounds their memory if `/metrics` is never read.
const UPKEEP_INTERVAL: Duration = Duration::from_secs(5);

/// **Feature `axum`:** Installs a recorder for the `metrics` crate, and returns the route `/metrics`. Call it before you
/// start the node. It returns `None` if the program already has a recorder.
///
/// The series of a peer are dropped 90 s after it has left. Your own series are never dropped.
pub fn metrics_route() -> Option<Router> {
    let durations = Matcher::Suffix("_seconds".to_owned());
    let recorder =
        PrometheusBuilder::new().set_buckets_for_metric(durations, &DURATION_BUCKETS).ok()?.install_recorder().ok()?;
    transient::take_over();
    let upkeep = recorder.clone();
    tokio::spawn(async move {
        loop {
            tokio::time::sleep(UPKEEP_INTERVAL).await;
            upkeep.run_upkeep();
        }
    });
    let render = async move || {
        let copy = PrometheusBuilder::new().build_recorder();
        transient::copy_to(&copy);
        ([(CONTENT_TYPE, TEXT_FORMAT)], recorder.render() + &copy.handle().render())
    };
    Some(Router::new().route("/metrics", get(render)))
}
