//! Finds the processes, ports, atoms and tables that are close to the node's limit.

use super::check::{Check, Outcome, ROUND, Subject};
use super::finding::{Finding, count};
use crate::ObservedNode;
use crate::error::QueryError;
use crate::system::system;
use crate::unit::{self, Fullness};

#[derive(Default)]
pub(super) struct Limits;

impl Check for Limits {
    const TOPIC: &'static str = "limits";

    async fn run(&mut self, subject: &Subject<'_>) -> Result<Outcome, QueryError> {
        let observed = ObservedNode::of(subject.sampler, subject.name()).await?;
        let client = observed.client();
        let system = observed.query("system", || system(&client)).await?.value;
        let mut findings = Vec::new();
        for usage in &system.limits {
            let share = usage.used as f64 / usage.limit.max(1) as f64;
            let fullness = Fullness::of(share);
            if fullness != Fullness::Fine {
                let amount = format!("{} of {}", count(usage.used), count(usage.limit));
                let what = format!("uses {amount} {} ({})", usage.what, unit::percent(share));
                let advice = "find what creates them before the node hits the limit";
                let finding = Finding::warning(subject.name(), usage.what, what, advice);
                findings.push(finding.error_if(fullness == Fullness::Full));
            }
        }
        Ok(Outcome::new(findings).with_pause(5 * ROUND))
    }
}
