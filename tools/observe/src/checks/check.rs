//! What a check of one node is, and what each of its rounds returns.

use std::collections::BTreeMap;
use std::time::Duration;

use beamline_node::NodeName;
use tokio::time::Instant;

use super::finding::Finding;
use super::lost_nodes::Traces;
use super::silence::Traffic;
use crate::Sampler;
use crate::client::NodeClient;
use crate::error::QueryError;
use crate::identity::{Identity, Kind};
use crate::metrics::Sample;
use crate::state::Member;

/// The pause between two rounds of most checks.
pub(super) const ROUND: Duration = Duration::from_secs(1);

/// A check that measures over time reports nothing as fine before it has run for this long.
pub(super) const MIN_MEASURING: Duration = Duration::from_secs(8);

/// A check that runs in rounds, and keeps its state between them. A restart of the node resets that state.
pub(super) trait Check: Default + Send {
    /// What the check looks for, as a part of a sentence.
    const TOPIC: &'static str;

    fn run(&mut self, subject: &Subject<'_>) -> impl Future<Output = Result<Outcome, QueryError>> + Send;
}

/// The node that a round checks. It has replied to its latest poll.
pub(super) struct Subject<'a> {
    pub(super) sampler: &'a Sampler,
    pub(super) member: &'a Member,
    pub(super) identity: &'a Identity,
    pub(super) sample: &'a Sample,
    pub(super) sampled_at: Instant,
    /// The start of the check's first round on this node.
    pub(super) started: Instant,
    /// The time between the last two reports.
    pub(super) report_interval: Duration,
}

impl Subject<'_> {
    pub(super) fn name(&self) -> &NodeName {
        &self.member.name
    }

    pub(super) fn is_rust(&self) -> bool {
        self.identity.kind == Kind::Rust
    }

    pub(super) fn client(&self) -> NodeClient<'_> {
        NodeClient::new(self.sampler.node(), self.name())
    }
}

/// The result of one round.
#[derive(Clone)]
pub(super) struct Outcome {
    pub(super) findings: Vec<Finding>,
    pub(super) coverage: Coverage,
    pub(super) evidence: Evidence,
    /// The least time until the next round.
    pub(super) pause: Duration,
}

/// How far the absence of findings can be trusted.
#[derive(Clone, PartialEq, Eq)]
pub(super) enum Coverage {
    Complete,
    /// The check expects to have a verdict at this time.
    Measuring(Instant),
    /// The check cannot see everything on this node, for this reason.
    Partial(String),
    Failed(QueryError),
}

/// Facts that only become findings together with those of other nodes.
#[derive(Clone)]
pub(super) enum Evidence {
    None,
    /// The connected peers that did not answer this node.
    Silent(Vec<NodeName>),
    Traffic(BTreeMap<NodeName, Traffic>),
    Traces(Traces),
}

impl Outcome {
    pub(super) fn new(findings: Vec<Finding>) -> Outcome {
        Outcome { findings, coverage: Coverage::Complete, evidence: Evidence::None, pause: ROUND }
    }

    pub(super) fn with_coverage(self, coverage: Coverage) -> Outcome {
        Outcome { coverage, ..self }
    }

    /// Withholds the verdict until `time`, unless that has passed.
    pub(super) fn measuring_until(self, time: Instant) -> Outcome {
        if time > Instant::now() { self.with_coverage(Coverage::Measuring(time)) } else { self }
    }

    pub(super) fn with_evidence(self, evidence: Evidence) -> Outcome {
        Outcome { evidence, ..self }
    }

    pub(super) fn with_pause(self, pause: Duration) -> Outcome {
        Outcome { pause, ..self }
    }
}
