//! The engine runs a notebook's plan on a node and stores the results. All state is behind one mutex, which is never
//! held across an await.

mod device;
mod job;
mod question;
mod reach;

use std::collections::{HashMap, HashSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use beamline_console::{Completion, Context, Evaluator, Outlet};
use beamline_node::{Cookie, Node};
use beamline_proto::NodeName;
use tokio::sync::watch;

use super::outline::{CellId, Outline};
use super::output::{Outcome, Output};
use super::plan::{Ask, Evaluation, Mark, Plan};
use super::state::{CellState, RuntimeState, Update, kind_name};
use crate::site::{Eval, Permit};
use question::Asked;

/// The maximum size of all printed output in a notebook. Further output is counted but discarded.
const MAX_OUTPUT_BYTES: usize = 64 << 20;
/// The context that holds the notebook's initial variables, if it has any.
const ROOT: Context = Context(u64::MAX);

/// A handle that runs one notebook's cells on one node. Dropping the last clone cancels any running cells.
#[derive(Clone)]
pub(crate) struct Engine {
    shared: Arc<Shared>,
    _guard: Arc<DetachOnDrop>,
}

struct DetachOnDrop(Arc<Shared>);

impl Drop for DetachOnDrop {
    fn drop(&mut self) {
        self.0.detach(RuntimeState::Detached);
    }
}

struct Shared {
    node: Node,
    /// Whether a user can reply to input requests.
    is_watched: bool,
    state: Mutex<State>,
    /// Publishes the latest revision to viewers.
    number: watch::Sender<u64>,
}

struct State {
    plan: Plan,
    cells: HashMap<CellId, Held>,
    runtime: RuntimeState,
    /// Incremented on every attach and detach, so that results from an earlier runtime can be ignored.
    generation: u64,
    evaluator: Option<Evaluator>,
    /// The cookie that the user entered for the attached node.
    cookie: Option<(NodeName, Cookie)>,
    /// The initial variables, visible to every cell.
    given: Vec<(String, String)>,
    cancelled: HashSet<Evaluation>,
    /// The total size of the retained output.
    kept: usize,
    changed: u64,
}

#[derive(Default)]
struct Held {
    mark: Option<Mark>,
    output: Option<Arc<Output>>,
    /// The cell's I/O server. It lives as long as the cell, because spawned processes can print after the cell
    /// finishes.
    outlet: Option<Arc<Outlet>>,
    /// Pending input requests from the cell's processes.
    asked: Vec<Asked>,
    /// The visitor who last queued the cell, for the audit log.
    by: Option<Permit<Eval>>,
    changed: u64,
}

impl Engine {
    /// Creates an empty, detached engine that makes its calls from `node`.
    pub(crate) fn new(node: &Node) -> Engine {
        Engine::start(node, true)
    }

    /// Creates an engine whose cells cannot read input.
    pub(crate) fn unwatched(node: &Node) -> Engine {
        Engine::start(node, false)
    }

    fn start(node: &Node, is_watched: bool) -> Engine {
        let state = State {
            plan: Plan::default(),
            cells: HashMap::new(),
            runtime: RuntimeState::Detached,
            generation: 0,
            evaluator: None,
            cookie: None,
            given: Vec::new(),
            cancelled: HashSet::new(),
            kept: 0,
            changed: 0,
        };
        let shared = Shared { node: node.clone(), is_watched, state: Mutex::new(state), number: watch::Sender::new(0) };
        let shared = Arc::new(shared);
        Engine { _guard: Arc::new(DetachOnDrop(Arc::clone(&shared))), shared }
    }

    /// Updates the notebook's structure. Call this whenever a code cell changes or moves. It does not queue any cells.
    pub(crate) fn set_outline(&self, outline: &Outline) {
        let mut state = self.shared.lock();
        let gone = state.plan.outline(outline);
        let ids: HashSet<CellId> = state.plan.cells().map(|cell| cell.id).collect();
        let deleted: Vec<CellId> = state.cells.keys().filter(|id| !ids.contains(id)).copied().collect();
        for id in deleted {
            if let Some(output) = state.cells.remove(&id).and_then(|held| held.output) {
                state.kept = state.kept.saturating_sub(output.printed.kept().len());
            }
        }
        self.shared.interrupt(&mut state, &gone.running);
        if let Some(evaluator) = state.evaluator.clone().filter(|_| !gone.cells.is_empty()) {
            let contexts: Vec<Context> = gone.cells.iter().map(|cell| Context(cell.0)).collect();
            tokio::spawn(async move { evaluator.forget(&contexts).await });
        }
        self.shared.settle(state);
    }

    /// Sets string variables that every cell can use. They take effect on the next attach.
    pub(crate) fn give(&self, variables: Vec<(String, String)>) {
        self.shared.lock().given = variables;
    }

    /// Queues cells. Returns `false` unless the engine is attached or connecting.
    pub(crate) fn run(&self, ask: Ask, by: &Permit<Eval>) -> bool {
        let mut state = self.shared.lock();
        if !matches!(state.runtime, RuntimeState::Ready { .. } | RuntimeState::Connecting { .. }) {
            return false;
        }
        state.plan.queue(ask);
        for (id, mark) in state.plan.marks() {
            let held = state.cells.entry(id).or_default();
            if mark == Mark::Queued && held.mark != Some(Mark::Queued) {
                held.by = Some(by.clone());
            }
        }
        self.shared.settle(state);
        true
    }

    /// Removes a cell and its dependants from the queue, and interrupts the cell if it is running.
    pub(crate) fn cancel(&self, cell: CellId) {
        let mut state = self.shared.lock();
        if let Some(number) = state.plan.cancel(cell) {
            state.cancelled.insert(number);
            self.shared.interrupt(&mut state, &[(cell, number)]);
        }
        self.shared.settle(state);
    }

    /// Cancels all queued and running cells.
    pub(crate) fn cancel_all(&self) {
        let cells: Vec<CellId> = self.shared.lock().plan.cells().map(|cell| cell.id).collect();
        cells.into_iter().for_each(|cell| self.cancel(cell));
    }

    /// Restores a cell's saved output from the file. Does nothing if the cell already has output.
    pub(crate) fn restore(&self, cell: CellId, outcome: Outcome) {
        let mut state = self.shared.lock();
        if state.plan.cell(cell).is_none() {
            return;
        }
        let held = state.cells.entry(cell).or_default();
        if held.output.is_none() {
            let output = Output { result: Some(outcome), ..Output::new(Evaluation(0)) };
            held.output = Some(Arc::new(output));
            let changed = state.next();
            state.cells.entry(cell).or_default().changed = changed;
        }
        self.shared.settle(state);
    }

    /// Returns completions for the text before the cursor in a cell.
    pub(crate) async fn complete(&self, cell: CellId, before: &str) -> Vec<Completion> {
        let (evaluator, context) = {
            let state = self.shared.lock();
            let context = state.plan.context_of(cell).map(|cell| Context(cell.0));
            (state.evaluator.clone(), context.or(state.root()))
        };
        match evaluator {
            Some(evaluator) => evaluator.complete(context, before).await,
            None => Vec::new(),
        }
    }

    /// Returns the changes made after the given revision. Revision 0 returns everything.
    pub(crate) fn since(&self, number: u64) -> Update {
        let state = self.shared.lock();
        let cell = |(id, mark): (CellId, Mark)| {
            let held = state.cells.get(&id)?;
            let (output, asks) = (held.output.clone(), held.asked.iter().map(|asked| asked.question.clone()).collect());
            (held.changed > number || number == 0).then_some(CellState { id, mark, output, asks })
        };
        Update {
            number: state.changed,
            runtime: state.runtime.clone(),
            cells: state.plan.marks().into_iter().filter_map(cell).collect(),
        }
    }

    /// Waits for a change after the given revision.
    pub(crate) async fn changed(&self, number: u64) {
        let mut revisions = self.shared.number.subscribe();
        // This cannot fail, because `self` keeps the sender alive.
        let _ = revisions.wait_for(|now| *now > number).await;
    }

    /// Returns whether no cell is running or queued.
    pub(crate) fn is_idle(&self) -> bool {
        self.shared.lock().plan.is_idle()
    }

    /// Waits until no cell is running or queued.
    pub(crate) async fn idle(&self) {
        let mut revisions = self.shared.number.subscribe();
        while !self.is_idle() {
            if revisions.changed().await.is_err() {
                return;
            }
        }
    }
}

impl State {
    fn next(&mut self) -> u64 {
        self.changed += 1;
        self.changed
    }

    fn root(&self) -> Option<Context> {
        (!self.given.is_empty()).then_some(ROOT)
    }

    fn output(&mut self, cell: CellId) -> Option<&mut Output> {
        Some(Arc::make_mut(self.cells.get_mut(&cell)?.output.as_mut()?))
    }

    /// Appends to a cell's printed output, within the size limits.
    fn print(&mut self, cell: CellId, text: &str) {
        let remaining = MAX_OUTPUT_BYTES.saturating_sub(self.kept);
        let Some(output) = self.output(cell) else { return };
        let before = output.printed.kept().len();
        output.printed.push(text, remaining);
        let after = output.printed.kept().len();
        self.kept = (self.kept + after).saturating_sub(before);
        self.touch(cell);
    }

    fn touch(&mut self, cell: CellId) {
        let changed = self.next();
        if let Some(held) = self.cells.get_mut(&cell) {
            held.changed = changed;
        }
    }
}

impl Shared {
    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Starts cells that are ready, records status changes and notifies viewers. Must be called after every change.
    fn settle(self: &Arc<Self>, mut state: MutexGuard<'_, State>) {
        if let Some(evaluator) = state.evaluator.clone() {
            for job in state.plan.start() {
                self.launch(&mut state, &evaluator, job);
            }
        }
        for (id, mark) in state.plan.marks() {
            if state.cells.entry(id).or_default().mark != Some(mark) {
                let changed = state.next();
                let held = state.cells.entry(id).or_default();
                (held.mark, held.changed) = (Some(mark), changed);
            }
        }
        self.tell(state);
    }

    fn tell(&self, state: MutexGuard<'_, State>) {
        let number = state.changed;
        drop(state);
        self.number.send_if_modified(|now| std::mem::replace(now, number.max(*now)) < number);
    }

    /// Interrupts evaluations on the node. Each evaluation's task reports its own result.
    fn interrupt(&self, state: &mut State, running: &[(CellId, Evaluation)]) {
        let Some(evaluator) = state.evaluator.clone().filter(|_| !running.is_empty()) else { return };
        let lanes: Vec<_> = running.iter().filter_map(|(cell, number)| state.plan.lane_of(*cell, *number)).collect();
        tokio::spawn(async move {
            for lane in lanes {
                evaluator.interrupt(job::lane(lane)).await;
            }
        });
    }

    /// Detaches from the current node and switches to `runtime`. Returns the new generation.
    fn detach(self: &Arc<Self>, runtime: RuntimeState) -> u64 {
        let mut state = self.lock();
        let running = state.plan.running();
        self.interrupt(&mut state, &running);
        let reason = match &runtime {
            RuntimeState::Lost { told, .. } => told.clone(),
            _ => "the notebook was detached from the node".to_owned(),
        };
        for (cell, _) in running {
            if let Some(output) = state.output(cell) {
                output.result = Some(Outcome::Aborted(reason.clone()));
            }
            state.touch(cell);
        }
        state.plan.lost();
        state.cells.values_mut().for_each(|held| held.outlet = None);
        self.lend_cookie(&state, &runtime);
        (state.evaluator, state.runtime) = (None, runtime);
        state.cancelled.clear();
        state.generation += 1;
        state.changed += 1;
        let generation = state.generation;
        self.settle(state);
        generation
    }

    fn is_of(&self, generation: u64) -> bool {
        self.lock().generation == generation
    }

    /// Marks the runtime as ready. Returns `false` if `generation` has been superseded.
    fn ready(self: &Arc<Self>, generation: u64, target: &NodeName, evaluator: &Evaluator) -> bool {
        let mut state = self.lock();
        if state.generation != generation {
            return false;
        }
        state.runtime = RuntimeState::Ready { node: target.clone(), kind: kind_name(evaluator.kind()) };
        state.evaluator = Some(evaluator.clone());
        state.changed += 1;
        self.settle(state);
        true
    }

    /// Handles the loss of the connection to the node.
    fn lost(self: &Arc<Self>, generation: u64) {
        let target = {
            let state = self.lock();
            state.runtime.node().cloned().filter(|_| state.generation == generation)
        };
        if let Some(node) = target {
            let told = format!("lost the connection to {node} and all variables; reconnect and run the cells again");
            self.detach(RuntimeState::Lost { node, told });
        }
    }
}

#[cfg(test)]
mod tests;
