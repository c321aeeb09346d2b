//! What a check of one node is, and what each of its rounds returns.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use beamline_node::NodeName;
use tokio::time::Instant;

use super::lost_nodes::Traces;
use super::silence::Traffic;
use crate::client::NodeClient;
use crate::error::QueryError;
use crate::evidence::Source;
use crate::metrics::Sample;
use crate::rules::finding::Finding;
use crate::rules::{Journal, Journals, Observation};
use crate::sampler::{Sampler, lock};
use crate::state::Reachability;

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
    pub(super) source: &'a Source,
    pub(super) journals: &'a JournalStore,
    pub(super) sample: &'a Sample,
    pub(super) sampled_at: Instant,
    /// The start of the check's first round on this node.
    pub(super) started: Instant,
    /// The time between the last two reports.
    pub(super) report_interval: Duration,
}

impl Subject<'_> {
    pub(super) fn name(&self) -> &NodeName {
        &self.source.name
    }

    pub(super) fn is_rust(&self) -> bool {
        self.source.is_rust()
    }

    pub(super) fn client(&self) -> NodeClient<'_> {
        self.source.client()
    }

    /// Adds evidence to the node's journal.
    pub(super) fn record(&self, observation: Observation) {
        #[cfg(test)]
        super::recorder::write(self.source, &observation);
        let mut journals = lock(&self.journals.0);
        let creation = self.source.identity.creation;
        let new = || Journal::new(self.name().as_str(), self.is_rust(), self.source.identity.schedulers);
        let entry = journals.entry(self.name().clone()).or_insert_with(|| (creation, Arc::new(new())));
        if entry.0 != creation {
            *entry = (creation, Arc::new(new()));
        }
        Arc::make_mut(&mut entry.1).add(observation);
    }

    pub(super) fn journal(&self) -> Arc<Journal> {
        lock(&self.journals.0).get(self.name()).map(|(_, journal)| Arc::clone(journal)).unwrap_or_default()
    }

    pub(super) fn journals(&self) -> Journals {
        self.journals.current(self.sampler)
    }
}

/// The journal of each node that is being checked, with the node's creation.
#[derive(Default)]
pub(super) struct JournalStore(Mutex<BTreeMap<NodeName, (u32, Arc<Journal>)>>);

impl JournalStore {
    pub(super) fn current(&self, sampler: &Sampler) -> Journals {
        let mut current = Journals::default();
        for name in sampler.names() {
            let Some(member) = sampler.peek_member(&name) else { continue };
            let creation = member.identity.map(|identity| identity.creation);
            let journal = lock(&self.0).get(&name).filter(|(its, _)| Some(*its) == creation).cloned();
            if let Reachability::Down { .. } = member.reach {
                current.silent.insert(name.to_string());
            } else if let Some((_, journal)) = journal {
                current.nodes.insert(name.to_string(), journal);
            }
        }
        current
    }

    pub(super) fn retain(&self, keeps: impl Fn(&NodeName) -> bool) {
        lock(&self.0).retain(|name, _| keeps(name));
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
    /// The check has left out something that the node could have shown.
    Skipped(String),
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
