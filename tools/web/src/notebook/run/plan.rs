//! Decides when cells run and whether their results are current. This is pure logic, with no I/O, tasks or clock.
//!
//! Freshness is computed rather than stored. A cell is fresh if its source is unchanged since it ran, it ran after the
//! latest evaluation of the cell above, and that cell is also fresh. No sequence of edits, moves and runs can therefore
//! leave a cell fresh when a run from the start would give it different inputs.

use std::collections::hash_map::Entry;
use std::collections::{HashMap, HashSet};
use std::sync::Arc;

use serde::Serialize;

use super::outline::{CellId, CodeCell, Lane, Language, Order, Outline, SectionId};

/// The ID of one evaluation of a cell. Later evaluations have higher IDs.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize)]
pub(crate) struct Evaluation(pub u64);

/// The evaluation status of a cell.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub(crate) enum Mark {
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
pub(crate) enum Ask {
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
pub(super) enum End {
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
    pub(super) number: Evaluation,
    pub(super) lane: Lane,
    /// The nearest cell above that provides this cell's variables.
    pub(super) context: Option<CellId>,
}

/// The scheduling state of one notebook on one node.
#[derive(Debug, Default)]
pub(super) struct Plan {
    order: Order,
    records: HashMap<CellId, Record>,
    pending: HashMap<CellId, Pending>,
    aborted: HashSet<CellId>,
    last: u64,
}

/// The last completed evaluation of a cell.
#[derive(Debug)]
struct Record {
    number: Evaluation,
    source: Arc<str>,
    /// The latest evaluation of the cell above at the time this one started.
    above: Option<(CellId, Option<Evaluation>)>,
    is_value: bool,
    /// Whether the variables were lost with the node.
    is_lost: bool,
}

#[derive(Debug)]
enum Pending {
    Queued,
    Evaluating { number: Evaluation, source: Arc<str>, above: Option<(CellId, Option<Evaluation>)>, lane: Lane },
}

/// The deleted cells that need cleaning up on the node.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Gone {
    /// Cells whose variables should be discarded.
    pub(super) cells: Vec<CellId>,
    /// Evaluations that should be interrupted.
    pub(super) running: Vec<(CellId, Evaluation)>,
}

impl Plan {
    /// Replaces the outline and returns the cells that were deleted.
    pub(super) fn outline(&mut self, outline: &Outline) -> Gone {
        self.order = Order::of(outline);
        let order = &self.order;
        let is_removed = |cell: &CellId| order.at(*cell).is_none();
        let mut gone = Gone::default();
        for (cell, pending) in &self.pending {
            if let (true, Pending::Evaluating { number, .. }) = (is_removed(cell), pending) {
                gone.running.push((*cell, *number));
            }
        }
        gone.cells.extend(self.records.keys().filter(|cell| is_removed(cell)));
        self.records.retain(|cell, _| !is_removed(cell));
        self.pending.retain(|cell, pending| !is_removed(cell) || matches!(pending, Pending::Evaluating { .. }));
        self.aborted.retain(|cell| !is_removed(cell));
        gone.cells.sort();
        gone.running.sort();
        gone
    }

    /// Returns the cells in notebook order.
    pub(super) fn cells(&self) -> impl Iterator<Item = &CodeCell> {
        self.order.places.iter().map(|place| &place.cell)
    }

    pub(super) fn cell(&self, cell: CellId) -> Option<&CodeCell> {
        Some(&self.order.get(self.order.at(cell)?)?.cell)
    }

    /// Queues the selected cells, and any of their dependencies that have not run.
    pub(super) fn queue(&mut self, ask: Ask) {
        let marks = self.all_marks();
        let selected: Vec<usize> = match ask {
            Ask::Cell(cell) => self.order.at(cell).into_iter().collect(),
            _ => (0..self.order.places.len())
                .filter(|at| match ask {
                    Ask::Section(section) => self.order.get(*at).is_some_and(|place| place.section == Some(section)),
                    Ask::Stale => matches!(marks.get(*at), Some(Mark::New | Mark::Stale | Mark::Aborted)),
                    _ => true,
                })
                .collect(),
        };
        let needs_run = |at: &usize| {
            self.order.get(*at).is_some_and(|place| {
                let record = self.records.get(&place.cell.id);
                record.is_none_or(|record| record.is_lost) && !self.pending.contains_key(&place.cell.id)
            })
        };
        let dependencies: Vec<usize> =
            selected.iter().flat_map(|at| self.order.all_above(*at).filter(needs_run).collect::<Vec<_>>()).collect();
        for at in dependencies.into_iter().chain(selected) {
            self.enqueue(at);
        }
    }

    fn enqueue(&mut self, at: usize) {
        let Some(place) = self.order.get(at).filter(|place| place.counts) else { return };
        // A running cell is not queued again. It can be requested once it has finished.
        if let Entry::Vacant(free) = self.pending.entry(place.cell.id) {
            free.insert(Pending::Queued);
            self.aborted.remove(&place.cell.id);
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
        let mut blocked = vec![false; self.order.places.len()];
        let mut jobs = Vec::new();
        for at in 0..self.order.places.len() {
            let Some(place) = self.order.get(at) else { continue };
            let id = place.cell.id;
            let is_blocked = place.above.is_some_and(|above| blocked.get(above) == Some(&true));
            if let Some(flag) = blocked.get_mut(at) {
                *flag = is_blocked || self.pending.contains_key(&id);
            }
            if is_blocked || !matches!(self.pending.get(&id), Some(Pending::Queued)) || !busy.insert(place.lane) {
                continue;
            }
            self.last += 1;
            let number = Evaluation(self.last);
            let job = Job { cell: place.cell.clone(), number, lane: place.lane, context: self.context(at) };
            let (source, lane) = (Arc::clone(&place.cell.source), place.lane);
            let evaluating = Pending::Evaluating { number, source, above: self.evaluation_above(at), lane };
            self.pending.insert(id, evaluating);
            jobs.push(job);
        }
        jobs
    }

    /// Returns the nearest cell above whose variables still exist on the node.
    fn context(&self, at: usize) -> Option<CellId> {
        let id = |at: usize| Some(self.order.get(at)?.cell.id);
        let known = |id: &CellId| self.records.get(id).is_some_and(|record| record.is_value && !record.is_lost);
        self.order.all_above(at).filter_map(id).find(known)
    }

    /// Returns the cell that provides the variables in scope at the start of `cell`.
    pub(super) fn context_of(&self, cell: CellId) -> Option<CellId> {
        self.context(self.order.at(cell)?)
    }

    fn evaluation_above(&self, at: usize) -> Option<(CellId, Option<Evaluation>)> {
        let above = self.order.get(self.order.get(at)?.above?)?.cell.id;
        Some((above, self.records.get(&above).map(|record| record.number)))
    }

    /// Records the end of an evaluation. Returns `false` if the result is no longer needed.
    pub(super) fn done(&mut self, cell: CellId, number: Evaluation, end: End) -> bool {
        let is_running =
            matches!(self.pending.get(&cell), Some(Pending::Evaluating { number: now, .. }) if *now == number);
        let Some(Pending::Evaluating { source, above, .. }) = is_running.then(|| self.pending.remove(&cell)).flatten()
        else {
            return false;
        };
        let Some(at) = self.order.at(cell) else { return false };
        if end == End::Aborted {
            self.records.remove(&cell);
            self.aborted.insert(cell);
        } else {
            let record = Record { number, source, above, is_value: end == End::Value, is_lost: false };
            self.records.insert(cell, record);
        }
        let continues = self.order.get(at).is_some_and(|place| place.cell.continue_on_error);
        let below = self.order.all_below(at);
        if end == End::Aborted || (end == End::Failed && !continues) {
            self.abort_queued(&below);
            return true;
        }
        for at in below {
            let should_rerun = self
                .order
                .get(at)
                .is_some_and(|place| place.cell.reevaluate_automatically && self.records.contains_key(&place.cell.id));
            if should_rerun {
                self.enqueue(at);
            }
        }
        true
    }

    /// Removes the given cells from the queue and marks them as aborted.
    fn abort_queued(&mut self, indexes: &[usize]) {
        for at in indexes {
            let Some(place) = self.order.get(*at) else { continue };
            if matches!(self.pending.get(&place.cell.id), Some(Pending::Queued)) {
                self.pending.remove(&place.cell.id);
                self.aborted.insert(place.cell.id);
            }
        }
    }

    /// Removes a cell and its dependants from the queue. Returns the evaluation to interrupt if the cell is running.
    pub(super) fn cancel(&mut self, cell: CellId) -> Option<Evaluation> {
        let at = self.order.at(cell)?;
        let below = self.order.all_below(at);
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
    pub(super) fn lane_of(&self, cell: CellId, number: Evaluation) -> Option<Lane> {
        match self.pending.get(&cell)? {
            Pending::Evaluating { number: now, lane, .. } if *now == number => Some(*lane),
            _ => None,
        }
    }

    /// Returns the running evaluations.
    pub(super) fn running(&self) -> Vec<(CellId, Evaluation)> {
        let number = |(cell, pending): (&CellId, &Pending)| match pending {
            Pending::Evaluating { number, .. } => Some((*cell, *number)),
            Pending::Queued => None,
        };
        self.pending.iter().filter_map(number).collect()
    }

    /// Aborts pending cells and invalidates all results, because the node was lost or replaced.
    pub(super) fn lost(&mut self) {
        self.aborted.extend(self.pending.drain().map(|(cell, _)| cell).filter(|cell| self.order.at(*cell).is_some()));
        self.records.values_mut().for_each(|record| record.is_lost = true);
    }

    /// Returns whether no cell is running or queued.
    pub(super) fn is_idle(&self) -> bool {
        self.pending.is_empty()
    }

    /// Returns the status of each cell, in notebook order.
    pub(super) fn marks(&self) -> Vec<(CellId, Mark)> {
        self.order.places.iter().map(|place| place.cell.id).zip(self.all_marks()).collect()
    }

    fn all_marks(&self) -> Vec<Mark> {
        let mut fresh = vec![false; self.order.places.len()];
        let mut marks = Vec::with_capacity(fresh.len());
        for (at, place) in self.order.places.iter().enumerate() {
            let id = place.cell.id;
            let record = self.records.get(&id).filter(|record| !record.is_lost);
            let pending = self.pending.get(&id);
            let is_fresh = record.is_some_and(|record| {
                record.source == place.cell.source
                    && record.above == self.evaluation_above(at)
                    && place.above.is_none_or(|above| fresh.get(above) == Some(&true))
            }) && !matches!(pending, Some(Pending::Evaluating { .. }))
                && !self.aborted.contains(&id);
            if let Some(flag) = fresh.get_mut(at) {
                *flag = is_fresh;
            }
            marks.push(match (pending, record) {
                _ if place.cell.language == Language::Python => Mark::NotRun,
                (Some(Pending::Queued), _) => Mark::Queued,
                (Some(Pending::Evaluating { .. }), _) => Mark::Evaluating,
                _ if self.aborted.contains(&id) => Mark::Aborted,
                (None, None) if !self.records.contains_key(&id) => Mark::New,
                (None, Some(record)) if is_fresh && record.is_value => Mark::Fresh,
                (None, Some(_)) if is_fresh => Mark::Failed,
                _ => Mark::Stale,
            });
        }
        marks
    }
}

#[cfg(test)]
mod tests;
