//! The tools' side of counting, retrying and discarding. A host keeps nothing between two requests, so a tool can stop at any time.

use std::collections::{BTreeMap, HashSet};
use std::time::Duration;

use beamline_node::{CallError, Node, NodeName};
use serde::Serialize;
use tokio::time::Instant;

use super::verdicts::PAGE_TIME;
use crate::host::jobs::MODULE;
use crate::protocol::bulk_pages::{BulkPages, Page};
use crate::protocol::queries::TaskEntry;
use crate::protocol::wire::Verdict;
use crate::protocol::work::{Bookmark, Decision, Selection, WorkGroup, WorkList, WorkState};

/// A client for the work of one kind, on all of its hosts.
#[derive(Clone, Debug)]
pub struct Operator {
    /// The tool's node.
    pub node: Node,
    /// The host that it asks.
    pub peer: NodeName,
    /// The kind of entity.
    pub kind: String,
    /// The time limit of each request. In bulk, the entities get another minute.
    pub timeout: Duration,
}

/// A kind's work by method and state. It is no snapshot: work that changes during the count can be missed or counted twice.
#[derive(Clone, Debug, Serialize)]
pub struct WorkSummary {
    /// The groups, in the order of their methods.
    pub groups: Vec<WorkGroup>,
    /// Whether the count has ended in time.
    pub is_complete: bool,
}

/// The tasks that a selection has matched at one time. The tool keeps them, at about 200 bytes each.
#[derive(Debug)]
pub struct Selected {
    order: (Selection, Verdict),
    /// Each queue's head comes after the messages behind it.
    tasks: Vec<TaskEntry>,
    /// The delivery ids of the running jobs among them.
    running: HashSet<String>,
}

impl Selected {
    /// Returns the number of tasks.
    pub fn count(&self) -> u64 {
        self.tasks.len() as u64
    }
}

/// What a bulk command has done so far.
#[derive(Clone, Debug, Default, Serialize)]
pub struct Tally {
    /// The number of tasks for each decision.
    pub decisions: BTreeMap<Decision, u64>,
    /// Whether it has stopped at its limit, with selected work left.
    pub has_more: bool,
}

impl Tally {
    /// Returns the number of tasks.
    pub fn total(&self) -> u64 {
        self.decisions.values().sum()
    }

    fn add(&mut self, decisions: Vec<Decision>) {
        for decision in decisions {
            *self.decisions.entry(decision).or_default() += 1;
        }
    }

    /// Returns whether all counted work was changed, or no longer needed that. At the limit, newer work may have taken its place.
    pub fn is_success(&self) -> bool {
        !self.has_more && self.decisions.keys().all(|decision| decision.is_success())
    }
}

impl Operator {
    /// Counts the work, for about this long at most.
    pub async fn count(&self, limit: Duration) -> Result<WorkSummary, CallError> {
        let started = Instant::now();
        let mut groups = BTreeMap::new();
        let mut next = Some(Bookmark::default());
        while let Some(from) = next.take_if(|_| started.elapsed() < limit) {
            let call = self.node.call(&self.peer, (MODULE, "count_page"), (&self.kind, from));
            let (page, rest): (Vec<WorkGroup>, _) = call.timeout(self.timeout).await?;
            for part in page {
                let key = (part.method.clone(), part.state, part.sort.clone());
                let group = groups.entry(key).or_insert(WorkGroup { count: 0, ..part });
                group.count += part.count;
                group.age_seconds = group.age_seconds.max(part.age_seconds);
            }
            next = rest;
        }
        Ok(WorkSummary { groups: groups.into_values().collect(), is_complete: next.is_none() })
    }

    /// Lists the tasks that a verdict is for.
    pub async fn select(&self, selection: &Selection, verdict: Verdict) -> Result<Selected, CallError> {
        let order = (selection.clone(), verdict);
        let mut tasks: Vec<TaskEntry> = Vec::new();
        let mut seen = HashSet::new();
        let mut running = HashSet::new();
        let mut starts = vec![Bookmark::default()];
        if selection.states.contains(&WorkState::Running) {
            // Beyond the first page of running jobs, one that snoozes or fails during a walk can be in neither of its lists.
            starts.push(Bookmark { list: WorkList::WaitingJobs, ..Bookmark::default() });
        }
        for start in starts {
            let mut next = Some(start);
            while let Some(from) = next {
                let are_running = from.list == WorkList::RunningJobs;
                let call = self.node.call(&self.peer, (MODULE, "select_page"), (&self.kind, &order, from));
                let (page, rest): (Vec<TaskEntry>, _) = call.timeout(self.timeout).await?;
                if are_running {
                    running.extend(page.iter().map(|job| job.delivery_id.clone()));
                }
                tasks.extend(page.into_iter().filter(|task| seen.insert(task.delivery_id.clone())));
                next = rest;
            }
        }
        tasks.reverse();
        Ok(Selected { order, tasks, running })
    }

    /// Retries or discards exactly these tasks, and reports its progress after each page.
    pub async fn decide_selected(
        &self,
        selected: &Selected,
        mut report: impl FnMut(&Tally),
    ) -> Result<Tally, CallError> {
        let mut tally = Tally::default();
        let mut pages = BulkPages::new(&selected.tasks, &selected.running, selected.order.1);
        while let Some(Page { tasks, held_back }) = pages.next() {
            tally.add(vec![Decision::HeldBack; held_back]);
            if !tasks.is_empty() {
                let call = self.node.call(&self.peer, (MODULE, "decide_tasks"), (&self.kind, &selected.order, &tasks));
                let decisions: Vec<Decision> = call.timeout(self.timeout.saturating_add(PAGE_TIME)).await?;
                pages.record(&tasks, &decisions);
                tally.add(decisions);
            }
            report(&tally);
        }
        Ok(tally)
    }

    /// Retries or discards up to `limit` selected tasks, and reports its progress after each page.
    ///
    /// The limit is the number that the operator has agreed to. If there is more by now, a discard changes nothing.
    pub async fn decide_all(
        &self,
        selection: &Selection,
        verdict: Verdict,
        limit: u64,
        mut report: impl FnMut(&Tally),
    ) -> Result<Tally, CallError> {
        let mut selected = self.select(selection, verdict).await?;
        let has_more = selected.count() > limit;
        // Nothing tells the new work from the counted, and a discard cannot be undone.
        let limit = if has_more && matches!(verdict, Verdict::Discard) { 0 } else { limit };
        selected.tasks.truncate(limit.try_into().unwrap_or(usize::MAX));
        let tally = self.decide_selected(&selected, |tally| report(&Tally { has_more, ..tally.clone() })).await?;
        Ok(Tally { has_more, ..tally })
    }

    /// Retries or discards an entity's task with this delivery id, or its job with this name.
    pub async fn decide(&self, id: &str, text: &str, verdict: Verdict) -> Result<Decision, CallError> {
        let call = self.node.call(&self.peer, (MODULE, "decide"), (&self.kind, id, text, verdict));
        call.timeout(self.timeout).await
    }
}
