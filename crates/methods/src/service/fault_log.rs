//! Logs a method's faults on its replica, where the operator looks for them.

use std::time::Instant;

use beamline_node::internal::WarningLimit;
use beamline_node::{ErrorChain, Raise};
use beamline_service::internal::stream_has_ended;
use beamline_service::is_cancelled;
use beamline_term::escape_controls;
use tracing::error;

use crate::BoxError;

/// The name of one method, and the rate limit for its faults.
#[derive(Debug)]
pub struct FaultLog {
    service: &'static str,
    method: &'static str,
    limit: WarningLimit,
}

impl FaultLog {
    /// Creates the log of a method.
    pub const fn new(service: &'static str, method: &'static str) -> FaultLog {
        FaultLog { service, method, limit: WarningLimit::new() }
    }

    /// Logs a fault, and converts it into the caller's exception.
    #[cold]
    pub(super) fn raise(&self, fault: BoxError) -> Raise {
        let FaultLog { service, method, limit } = self;
        // An error is the normal way for a method to stop once its caller has left.
        if !is_cancelled()
            && !stream_has_ended()
            && let Some(suppressed) = limit.admit(Instant::now())
        {
            let message = ErrorChain(&*fault).to_string();
            error!(service, method, suppressed, "a method has failed: {}", escape_controls(&message));
        }
        fault.downcast::<Raise>().map_or_else(Raise::from, |raise| *raise)
    }
}
