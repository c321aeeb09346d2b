//! A ready-made metrics recorder for applications that do not install one.

use std::time::Duration;

use beamline_node::internal::{DURATION_BUCKETS, transient};
use metrics_exporter_prometheus::{BuildError, Matcher, PrometheusBuilder, PrometheusHandle};
use tokio::task::AbortHandle;

/// How often recorded samples are aggregated. This bounds memory use when `/metrics` is never scraped.
const UPKEEP_INTERVAL: Duration = Duration::from_secs(5);

/// A global recorder for the [`metrics`] facade that renders all metrics, including the node's, for Prometheus.
///
/// Use it if your application has no other recorder. Install it before you start the node. The series of a peer are
/// dropped 90 s after it has left.
///
/// ```no_run
/// # async fn example() -> Result<(), Box<dyn std::error::Error>> {
/// use beamline::node::Node;
/// use beamline::web::{MetricsRecorder, Web};
///
/// let recorder = MetricsRecorder::install()?;
/// let node = Node::builder("app@127.0.0.1").cookie("secret").start().await?;
/// let web = Web::new(&node).metrics(move || recorder.render());
/// # drop(web);
/// # Ok(())
/// # }
/// ```
#[derive(Debug)]
pub struct MetricsRecorder {
    handle: PrometheusHandle,
    upkeep: AbortHandle,
}

/// An error from installing a [`MetricsRecorder`].
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum RecorderError {
    /// Another recorder is already installed. Pass its output to [`Web::metrics`](crate::Web::metrics) instead.
    #[error("cannot install the metrics recorder")]
    Recorder(#[from] BuildError),
}

impl MetricsRecorder {
    /// Installs the global recorder. Must be called from within a tokio runtime.
    ///
    /// # Errors
    /// Fails if a recorder is already installed.
    pub fn install() -> Result<Self, RecorderError> {
        let builder = PrometheusBuilder::new();
        let builder = builder.set_buckets_for_metric(Matcher::Suffix("_seconds".to_owned()), &DURATION_BUCKETS)?;
        let handle = builder.install_recorder()?;
        transient::take_over();
        let upkeep_handle = handle.clone();
        let upkeep = tokio::spawn(async move {
            loop {
                tokio::time::sleep(UPKEEP_INTERVAL).await;
                upkeep_handle.run_upkeep();
            }
        });
        Ok(Self { handle, upkeep: upkeep.abort_handle() })
    }

    /// Renders the current metrics in the Prometheus text format.
    pub fn render(&self) -> String {
        let copy = PrometheusBuilder::new().build_recorder();
        transient::copy_to(&copy);
        self.handle.render() + &copy.handle().render()
    }
}

impl Drop for MetricsRecorder {
    fn drop(&mut self) {
        self.upkeep.abort();
    }
}
