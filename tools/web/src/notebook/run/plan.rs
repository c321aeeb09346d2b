//! Decides when cells run and whether their results are current. This is pure logic, with no I/O, tasks or clock.
//!
//! Freshness is computed rather than stored. A cell is fresh if its source is unchanged since it ran, it ran after the
//! latest evaluation of the cell above, and that cell is also fresh. No sequence of edits, moves and runs can therefore
//! leave a cell fresh when a run from the start would give it different inputs.

use std::collections::hash_map::Entry;
use std::collections::{HashMap, HashSet};
use std::sync::Arc;

use serde::Serialize;

use super::outline::{CellGraph, CellId, CodeCell, Lane, Language, Outline, SectionId};

/// The ID of one evaluation of a cell. Later evaluations have higher IDs.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize)]
pub(crate) struct EvaluationId(pub u64);

/// The evaluation status of a cell.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub(crate) enum CellStatus {
    /// The cell has never run.
    New,
    /// The cell is waiting to run.
    Queued,
    /// The cell is running.
    Evaluating,
    /// The cell succeeded and its result is current.
    Fresh,
    /// The cell failed, and nothing has changed since.
    Failed,
    /// The cell or one above it has changed since it ran, or the node was lost.
    Stale,
    /// The cell was cancelled, the node was lost, or a cell above it failed.
    Aborted,
    /// The cell's language is not supported.
    NotRun,
}

/// A selection of cells to run.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub(crate) enum RunScope {
    /// One cell, preceded by any cells above it that have not run.
    Cell(CellId),
    /// Every cell in a section.
    Section(SectionId),
    /// Every new, stale or aborted cell. Unchanged failed cells are skipped.
    Stale,
    /// Every cell.
    All,
}

/// The way an evaluation finished.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Termination {
    /// The cell succeeded, so cells below see its variables.
    Value,
    /// The cell failed, so cells below see only the variables bound above it.
    Failed,
    /// The cell was interrupted.
    Aborted,
}

/// A cell that is ready to run.
#[derive(Debug, Clone)]
pub(super) struct Job {
    pub(super) cell: CodeCell,
    pub(super) number: EvaluationId,
    pub(super) lane: Lane,
    /// The nearest cell above that provides this cell's variables.
    pub(super) context: Option<CellId>,
}

/// The scheduling state of one notebook on one node.
#[derive(Debug, Default)]
pub(super) struct Plan {
    graph: CellGraph,
    records: HashMap<CellId, Record>,
    pending: HashMap<CellId, Pending>,
    aborted: HashSet<CellId>,
    last: u64,
}

/// The last completed evaluation of a cell.
#[derive(Debug)]
struct Record {
    number: EvaluationId,
    source: Arc<str>,
    /// The latest evaluation of the cell above at the time this one started.
    above: Option<(CellId, Option<EvaluationId>)>,
    is_value: bool,
    /// Whether the variables were lost with the node.
    is_lost: bool,
}

#[derive(Debug)]
enum Pending {
    Queued,
    Evaluating { number: EvaluationId, source: Arc<str>, above: Option<(CellId, Option<EvaluationId>)>, lane: Lane },
}

/// The deleted cells that need cleaning up on the node.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Removed {
    /// Cells whose variables should be discarded.
    pub(super) cells: Vec<CellId>,
    /// Evaluations that should be interrupted.
    pub(super) running: Vec<(CellId, EvaluationId)>,
}

impl Plan {
    /// Replaces the outline and returns the cells that were deleted.
    pub(super) fn outline(&mut self, outline: &Outline) -> Removed {
        self.graph = CellGraph::of(outline);
        let graph = &self.graph;
        let is_removed = |cell: &CellId| graph.at(*cell).is_none();
        let mut removed = Removed::default();
        for (cell, pending) in &self.pending {
            if let (true, Pending::Evaluating { number, .. }) = (is_removed(cell), pending) {
                removed.running.push((*cell, *number));
            }
        }
        removed.cells.extend(self.records.keys().filter(|cell| is_removed(cell)));
        self.records.retain(|cell, _| !is_removed(cell));
        self.pending.retain(|cell, pending| !is_removed(cell) || matches!(pending, Pending::Evaluating { .. }));
        self.aborted.retain(|cell| !is_removed(cell));
        removed.cells.sort();
        removed.running.sort();
        removed
    }

    /// Returns the cells in notebook order.
    pub(super) fn cells(&self) -> impl Iterator<Item = &CodeCell> {
        self.graph.vertices.iter().map(|vertex| &vertex.cell)
    }

    pub(super) fn cell(&self, cell: CellId) -> Option<&CodeCell> {
        Some(&self.graph.get(self.graph.at(cell)?)?.cell)
    }

    /// Queues the selected cells, and any of their dependencies that have not run.
    pub(super) fn queue(&mut self, scope: RunScope) {
        let statuses = self.compute_statuses();
        let selected: Vec<usize> = match scope {
            RunScope::Cell(cell) => self.graph.at(cell).into_iter().collect(),
            _ => (0..self.graph.vertices.len())
                .filter(|at| match scope {
                    RunScope::Section(section) => {
                        self.graph.get(*at).is_some_and(|vertex| vertex.section == Some(section))
                    }
                    RunScope::Stale => {
                        matches!(statuses.get(*at), Some(CellStatus::New | CellStatus::Stale | CellStatus::Aborted))
                    }
                    _ => true,
                })
                .collect(),
        };
        let needs_run = |at: &usize| {
            self.graph.get(*at).is_some_and(|vertex| {
                let record = self.records.get(&vertex.cell.id);
                record.is_none_or(|record| record.is_lost) && !self.pending.contains_key(&vertex.cell.id)
            })
        };
        let dependencies: Vec<usize> =
            selected.iter().flat_map(|at| self.graph.ancestors(*at).filter(needs_run).collect::<Vec<_>>()).collect();
        for at in dependencies.into_iter().chain(selected) {
            self.enqueue(at);
        }
    }

    fn enqueue(&mut self, at: usize) {
        let Some(vertex) = self.graph.get(at).filter(|vertex| vertex.is_runnable) else { return };
        // A running cell is not queued again. It can be requested once it has finished.
        if let Entry::Vacant(free) = self.pending.entry(vertex.cell.id) {
            free.insert(Pending::Queued);
            self.aborted.remove(&vertex.cell.id);
        }
    }

    /// Starts and returns every queued cell whose lane is free and whose dependencies are neither queued nor running.
    pub(super) fn start(&mut self) -> Vec<Job> {
        let mut busy: HashSet<Lane> = HashSet::new();
        for pending in self.pending.values() {
            if let Pending::Evaluating { lane, .. } = pending {
                busy.insert(*lane);
            }
        }
        let mut blocked = vec![false; self.graph.vertices.len()];
        let mut jobs = Vec::new();
        for at in 0..self.graph.vertices.len() {
            let Some(vertex) = self.graph.get(at) else { continue };
            let id = vertex.cell.id;
            let is_blocked = vertex.above.is_some_and(|above| blocked.get(above) == Some(&true));
            if let Some(flag) = blocked.get_mut(at) {
                *flag = is_blocked || self.pending.contains_key(&id);
            }
            if is_blocked || !matches!(self.pending.get(&id), Some(Pending::Queued)) || !busy.insert(vertex.lane) {
                continue;
            }
            self.last += 1;
            let number = EvaluationId(self.last);
            let job = Job { cell: vertex.cell.clone(), number, lane: vertex.lane, context: self.context(at) };
            let (source, lane) = (Arc::clone(&vertex.cell.source), vertex.lane);
            let evaluating = Pending::Evaluating { number, source, above: self.evaluation_above(at), lane };
            self.pending.insert(id, evaluating);
            jobs.push(job);
        }
        jobs
    }

    /// Returns the nearest cell above whose variables still exist on the node.
    fn context(&self, at: usize) -> Option<CellId> {
        let id = |at: usize| Some(self.graph.get(at)?.cell.id);
        let known = |id: &CellId| self.records.get(id).is_some_and(|record| record.is_value && !record.is_lost);
        self.graph.ancestors(at).filter_map(id).find(known)
    }

    /// Returns the cell that provides the variables in scope at the start of `cell`.
    pub(super) fn context_of(&self, cell: CellId) -> Option<CellId> {
        self.context(self.graph.at(cell)?)
    }

    fn evaluation_above(&self, at: usize) -> Option<(CellId, Option<EvaluationId>)> {
        let above = self.graph.get(self.graph.get(at)?.above?)?.cell.id;
        Some((above, self.records.get(&above).map(|record| record.number)))
    }

    /// Records the end of an evaluation. Returns `false` if the result is no longer needed.
    pub(super) fn done(&mut self, cell: CellId, number: EvaluationId, end: Termination) -> bool {
        let is_running =
            matches!(self.pending.get(&cell), Some(Pending::Evaluating { number: now, .. }) if *now == number);
        let Some(Pending::Evaluating { source, above, .. }) = is_running.then(|| self.pending.remove(&cell)).flatten()
        else {
            return false;
        };
        let Some(at) = self.graph.at(cell) else { return false };
        if end == Termination::Aborted {
            self.records.remove(&cell);
            self.aborted.insert(cell);
        } else {
            let record = Record { number, source, above, is_value: end == Termination::Value, is_lost: false };
            self.records.insert(cell, record);
        }
        let continues = self.graph.get(at).is_some_and(|vertex| vertex.cell.continue_on_error);
        let below = self.graph.descendants(at);
        if end == Termination::Aborted || (end == Termination::Failed && !continues) {
            self.abort_queued(&below);
            return true;
        }
        for at in below {
            let should_rerun = self.graph.get(at).is_some_and(|vertex| {
                vertex.cell.reevaluate_automatically && self.records.contains_key(&vertex.cell.id)
            });
            if should_rerun {
                self.enqueue(at);
            }
        }
        true
    }

    /// Removes the given cells from the queue and marks them as aborted.
    fn abort_queued(&mut self, indexes: &[usize]) {
        for at in indexes {
            let Some(vertex) = self.graph.get(*at) else { continue };
            if matches!(self.pending.get(&vertex.cell.id), Some(Pending::Queued)) {
                self.pending.remove(&vertex.cell.id);
                self.aborted.insert(vertex.cell.id);
            }
        }
    }

    /// Removes a cell and its dependants from the queue. Returns the evaluation to interrupt if the cell is running.
    pub(super) fn cancel(&mut self, cell: CellId) -> Option<EvaluationId> {
        let at = self.graph.at(cell)?;
        let below = self.graph.descendants(at);
        self.abort_queued(&below);
        match self.pending.get(&cell)? {
            Pending::Evaluating { number, .. } => Some(*number),
            Pending::Queued => {
                self.abort_queued(&[at]);
                None
            }
        }
    }

    /// Returns the lane of an evaluation if it is still running.
    pub(super) fn lane_of(&self, cell: CellId, number: EvaluationId) -> Option<Lane> {
        match self.pending.get(&cell)? {
            Pending::Evaluating { number: now, lane, .. } if *now == number => Some(*lane),
            _ => None,
        }
    }

    /// Returns the running evaluations.
    pub(super) fn running(&self) -> Vec<(CellId, EvaluationId)> {
        let number = |(cell, pending): (&CellId, &Pending)| match pending {
            Pending::Evaluating { number, .. } => Some((*cell, *number)),
            Pending::Queued => None,
        };
        self.pending.iter().filter_map(number).collect()
    }

    /// Aborts pending cells and invalidates all results, because the node was lost or replaced.
    pub(super) fn lost(&mut self) {
        self.aborted.extend(self.pending.drain().map(|(cell, _)| cell).filter(|cell| self.graph.at(*cell).is_some()));
        self.records.values_mut().for_each(|record| record.is_lost = true);
    }

    /// Returns whether no cell is running or queued.
    pub(super) fn is_idle(&self) -> bool {
        self.pending.is_empty()
    }

    /// Returns the status of each cell, in notebook order.
    pub(super) fn statuses(&self) -> Vec<(CellId, CellStatus)> {
        self.graph.vertices.iter().map(|vertex| vertex.cell.id).zip(self.compute_statuses()).collect()
    }

    fn compute_statuses(&self) -> Vec<CellStatus> {
        let mut fresh = vec![false; self.graph.vertices.len()];
        let mut statuses = Vec::with_capacity(fresh.len());
        for (at, vertex) in self.graph.vertices.iter().enumerate() {
            let id = vertex.cell.id;
            let record = self.records.get(&id).filter(|record| !record.is_lost);
            let pending = self.pending.get(&id);
            let is_fresh = record.is_some_and(|record| {
                record.source == vertex.cell.source
                    && record.above == self.evaluation_above(at)
                    && vertex.above.is_none_or(|above| fresh.get(above) == Some(&true))
            }) && !matches!(pending, Some(Pending::Evaluating { .. }))
                && !self.aborted.contains(&id);
            if let Some(flag) = fresh.get_mut(at) {
                *flag = is_fresh;
            }
            statuses.push(match (pending, record) {
                _ if vertex.cell.language == Language::Python => CellStatus::NotRun,
                (Some(Pending::Queued), _) => CellStatus::Queued,
                (Some(Pending::Evaluating { .. }), _) => CellStatus::Evaluating,
                _ if self.aborted.contains(&id) => CellStatus::Aborted,
                (None, None) if !self.records.contains_key(&id) => CellStatus::New,
                (None, Some(record)) if is_fresh && record.is_value => CellStatus::Fresh,
                (None, Some(_)) if is_fresh => CellStatus::Failed,
                _ => CellStatus::Stale,
            });
        }
        statuses
    }
}

#[cfg(test)]
mod tests;
