//! The checks section of the cluster page.

use std::time::UNIX_EPOCH;

use beamline_observe::Sampler;
use beamline_observe::checks::{Finding, Report};
use beamline_observe::internal::{self, NodeSummary};
use maud::{Markup, html};
use serde::Serialize;

use super::super::view::{findings, unit};
use crate::site::Site;

/// The section's data, also served as JSON.
#[derive(Debug, Serialize)]
pub(crate) struct Checks {
    summary: String,
    findings: Vec<Finding>,
    notes: Vec<String>,
    #[serde(skip)]
    pub(super) nodes: Vec<NodeSummary>,
}

impl Checks {
    pub(super) async fn load(sampler: &Sampler) -> Checks {
        let report = Report::current(sampler).await;
        let nodes = internal::nodes(&report).to_vec();
        let Report { summary, findings, notes, .. } = report;
        Checks { summary, findings, notes, nodes }
    }

    pub(super) fn section(&self, site: &Site) -> Markup {
        let now_ms = unit::milliseconds(UNIX_EPOCH.elapsed().unwrap_or_default());
        html! {
            section.panel #checks aria-label="Checks" {
                h2 { "Checks: " (self.summary) }
                (findings::list(site, &self.findings, now_ms))
                details #coverage {
                    summary.hint { "What was checked" }
                    @for note in &self.notes { p.hint { (note) } }
                }
            }
        }
    }
}
