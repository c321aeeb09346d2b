//! What services, entities, routes and the log add to a node's report of its activity, and how the tools read that.

use std::time::Duration;

use beamline_proto::NodeName;
use serde::de::DeserializeOwned;

use crate::activity::report::Report;
pub use crate::activity::{
    Count, ErrorCounter, MethodId, MethodName, Reporter, Route, RouteRequest, Scoped, is_probe, on_unlogged_panic,
    recent_hold_up, record_count, record_failed_call, record_function_metrics, without_tokens,
};
pub use crate::builtin::resources::open_files;
use crate::call::Call;
use crate::failure::error::CallError;
use crate::node::Node;
pub use crate::process::install_panic_hook;

/// Returns what `peer` is doing, or `None` if it is no Rust node.
#[inline]
pub fn report_of(
    node: &Node,
    peer: &NodeName,
    timeout: Duration,
) -> impl Future<Output = Result<Option<Report>, CallError>> {
    none_if_missing(node.call(peer, ("net_kernel", "beamline_activity"), ()).timeout(timeout))
}

/// Turns the failure of a node that lacks a status function into `None`.
pub async fn none_if_missing<T: DeserializeOwned + Send + 'static>(call: Call<T>) -> Result<Option<T>, CallError> {
    match call.await {
        Ok(status) => Ok(Some(status)),
        // The node serves nothing, or is a C or Java node.
        Err(error) if error.is_not_understood() => Ok(None),
        Err(CallError::Rejected { reason, .. }) if reason == "notsup" => Ok(None),
        Err(error) => Err(error),
    }
}
