//! The loop that polls a service for its list of nodes.

use std::time::Duration;

use beamline_proto::NodeName;
use beamline_util::backoff::Backoff;
use tokio::time::sleep;

use super::{ExternalError, Probe};
use crate::{
    Reports, Running,
    reports::{Answer, clamp_interval},
};

pub(crate) const DEFAULT_INTERVAL: Duration = Duration::from_secs(5);
const MAX_THROTTLED_INTERVAL: Duration = Duration::from_secs(60);
const MAX_RETRY_AFTER: Duration = Duration::from_secs(300);

/// A service that can list the nodes of a cluster.
pub(crate) trait Directory: Send + 'static {
    /// Returns the complete list. A list without nodes is [`ExternalError::Empty`].
    fn list(&mut self) -> impl Future<Output = Result<Answer, ExternalError>> + Send;
}

/// Reports the directory's list until the cluster is dropped.
pub(crate) fn run(mut directory: impl Directory, reports: Reports, interval: Duration) -> Running {
    let interval = clamp_interval(interval);
    Box::pin(async move {
        let mut has_found_nodes = false;
        let mut delay = interval;
        loop {
            let result = match directory.list().await {
                Err(ExternalError::Empty { .. }) if has_found_nodes => Ok(Answer::default()),
                result => result,
            };
            delay = next_delay(delay, interval, result.as_ref().err());
            match result {
                Ok(answer) => {
                    has_found_nodes = true;
                    reports.answer_with(Answer { is_polled: true, ..answer }).await;
                }
                Err(error) => reports.failed(error).await,
            }
            // Nodes that start together share one rate limit, so they must not poll together.
            sleep(delay.mul_f64(rand::random_range(1.0..=1.1))).await;
        }
    })
}

fn next_delay(last: Duration, interval: Duration, error: Option<&ExternalError>) -> Duration {
    let Some(ExternalError::Throttled { retry_after, .. }) = error else { return interval };
    let requested = retry_after.unwrap_or_default().min(MAX_RETRY_AFTER);
    Backoff::new(interval, MAX_THROTTLED_INTERVAL).after(last).max(requested)
}

pub(crate) fn probe(directory: Result<impl Directory, ExternalError>) -> Probe {
    Box::pin(async move { Ok(directory?.list().await?.into_listing()) })
}

/// Checks that the value of `key` can be the part of a node name before the `@`.
pub(crate) fn check_basename(key: &'static str, basename: &str) -> Result<(), ExternalError> {
    format!("{basename}@127.0.0.1").parse().map(|_: NodeName| ()).map_err(|_| ExternalError::Setting {
        key,
        reason: format!("{basename:?} is not the part of a node name before the @, such as \"app\""),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn slows_down_only_while_throttled() {
        let seconds = Duration::from_secs;
        let throttled = |after: Option<u64>| ExternalError::Throttled { service: "S", retry_after: after.map(seconds) };
        for (last, interval, error, expected) in [
            (5, 5, Some(throttled(None)), 10),
            (40, 5, Some(throttled(None)), 60),
            (90, 90, Some(throttled(None)), 90),
            (5, 5, Some(throttled(Some(120))), 120),
            (5, 5, Some(throttled(Some(u64::MAX))), 300),
            (60, 5, Some(ExternalError::Query { service: "S", reason: String::new() }), 5),
            (60, 5, None, 5),
        ] {
            assert_eq!(next_delay(seconds(last), seconds(interval), error.as_ref()), seconds(expected), "{error:?}");
        }
    }
}
