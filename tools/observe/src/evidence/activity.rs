//! What a Rust node reports about its methods, entities, stores and threads.

use std::time::Duration;

use beamline_node::internal::activity::{Report, report_of};
use beamline_stored::internal::{Status, statuses_on};
use serde::{Deserialize, Serialize};

use super::Source;
use crate::error::QueryError;

/// A node whose workers are held answers late, and its report then matters most.
const TIMEOUT: Duration = Duration::from_secs(20);

/// One reading.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Activity {
    pub(crate) at: Duration,
    pub(crate) report: Report,
    pub(crate) stores: Vec<Status>,
}

/// Returns `None` for a node that is older than 0.1.5.
pub(crate) async fn read(source: &Source) -> Result<Option<Activity>, QueryError> {
    let node = source.client().node();
    let (report, stores) =
        tokio::join!(report_of(node, &source.name, TIMEOUT), statuses_on(node, &source.name, TIMEOUT));
    let report = report.map_err(|error| QueryError::of(&source.name, "net_kernel:beamline_activity", error))?;
    // The check of the entities reports a node that keeps its stores to itself.
    Ok(report.map(|report| Activity { at: source.now(), report, stores: stores.unwrap_or_default() }))
}
