//! Finds the hosts that cannot run entities or commit, rejected changes, and messages to a kind without a host.

use std::collections::BTreeSet;

use beamline_node::{CallError, NodeName};
use beamline_stored::internal::{Concern, concerns_on};

use super::check::{Check, Coverage, Outcome, ROUND, Subject};
use crate::client::DEFAULT_TIMEOUT;
use crate::error::QueryError;
use crate::rules::finding::Finding;

/// The start of the key of a finding about messages without a host.
const UNHOSTED: &str = "unhosted ";

#[derive(Default)]
pub(super) struct Entities;

impl Check for Entities {
    const TOPIC: &'static str = "entities and their store";

    async fn run(&mut self, subject: &Subject<'_>) -> Result<Outcome, QueryError> {
        let name = subject.name();
        let outcome = Outcome::new(Vec::new()).with_pause(3 * ROUND);
        if !subject.is_rust() {
            return Ok(outcome);
        }
        match concerns_on(subject.sampler.node(), name, DEFAULT_TIMEOUT).await {
            Ok((_, concerns)) => {
                Ok(Outcome { findings: concerns.iter().map(|it| finding(name, it)).collect(), ..outcome })
            }
            Err(CallError::Refused { reason, .. }) => {
                Ok(outcome
                    .with_coverage(Coverage::Partial(format!("the node refuses the query ({})", reason.as_str()))))
            }
            Err(error) => Err(QueryError::of(name, "Beamline.Entities.list", error)),
        }
    }
}

fn finding(node: &NodeName, concern: &Concern) -> Finding {
    let key = match concern {
        Concern::Trouble { kinds, .. } => format!("entities {}", kinds.join(" ")),
        Concern::Standby { kind } => format!("standby {kind}"),
        Concern::Rejection { kind, .. } => format!("rejection {kind}"),
        Concern::Unreadable { kind, .. } => format!("unreadable {kind}"),
        Concern::Stranded { kind, method, .. } => format!("stranded {kind} {method}"),
        Concern::Held { kind, jobs } => format!("held {kind} {} {:?}", jobs.method, jobs.hold),
        Concern::UnhostedJobs { kind, .. } => format!("{UNHOSTED}{kind} jobs"),
        Concern::Unhosted { kind, .. } => format!("{UNHOSTED}{kind}"),
    };
    Finding::for_doctor(node, key, concern.to_string()).error_if(concern.is_error())
}

/// Every host of a store sees the same waiting messages. This keeps the first node's finding about them.
pub(super) fn merge_unhosted(findings: &mut Vec<Finding>) {
    let mut seen = BTreeSet::new();
    findings.retain(|finding| !finding.key.starts_with(UNHOSTED) || seen.insert(finding.key.clone()));
}
