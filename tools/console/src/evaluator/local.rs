//! Evaluates Elixir in this process, for nodes that cannot do it themselves. Each call to a function that is not built
//! in becomes one call to the node.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use beamline_elixir::Limits;
use beamline_elixir::complete::cursor;
use beamline_node::{Node, NodeEvent};
use beamline_proto::NodeName;
use beamline_remsh::{CallScope, Line, Outcome, Output, Prompt, completion_names};
use beamline_term::Inspect;
use tokio::sync::oneshot;

use super::{Completion, Context, EvalRequest, Evaluated, GroupLeader, Lane, Table};
use crate::io_server::Device;

/// Longer values are truncated.
const MAX_VALUE_BYTES: usize = 200_000;

pub(super) struct LocalEvaluator {
    node: Node,
    scope: CallScope,
    contexts: Mutex<HashMap<Context, Prompt>>,
    running: Mutex<HashMap<Lane, oneshot::Sender<()>>>,
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl LocalEvaluator {
    pub(super) fn new(node: &Node, target: &NodeName) -> LocalEvaluator {
        let scope = if target == node.name() { CallScope::Own } else { CallScope::Other(target.clone()) };
        LocalEvaluator { node: node.clone(), scope, contexts: Mutex::default(), running: Mutex::default() }
    }

    /// Returns a session with the bindings of a context.
    pub(super) fn prompt(&self, context: Option<Context>) -> Prompt {
        let saved = context.and_then(|context| lock(&self.contexts).get(&context).cloned());
        let fresh = || Prompt::new(&self.node, self.scope.clone(), Limits::default());
        saved.unwrap_or_else(fresh)
    }

    pub(super) async fn evaluate(&self, request: &EvalRequest<'_>, leader: &GroupLeader) -> Evaluated {
        let mut prompt = self.prompt(request.above).with_group_leader(leader.pid.clone());
        prompt.set_counter(request.line);
        let mut output = DeviceOutput(&leader.device);
        let outcome = match self.run_interruptible(request.lane, prompt.evaluate(request.code, &mut output)).await {
            Some(outcome) => outcome,
            None => {
                self.save_context(request, prompt, false);
                return Evaluated::Ended("interrupted".into());
            }
        };
        self.save_context(request, prompt, !matches!(outcome, Outcome::Failed { .. }));
        match outcome {
            Outcome::Value(value) => {
                let mut shown = Inspect::new(&value).width(request.width).to_string();
                if shown.len() > MAX_VALUE_BYTES {
                    shown.truncate(shown.floor_char_boundary(MAX_VALUE_BYTES));
                    shown.push_str(" ...");
                }
                Evaluated::Value { text: shown, table: Table::of(&value, request.rows) }
            }
            Outcome::Failed { told: message, line, .. } => {
                Evaluated::Failed { told: message, line: Some(request.line.max(1) - 1 + line) }
            }
            Outcome::Clear => Evaluated::Clear,
            _ => Evaluated::Silent,
        }
    }

    /// Saves the bindings after an evaluation. A failed evaluation leaves no context, unless it continues its own
    /// context.
    pub(super) fn save_context(&self, request: &EvalRequest<'_>, prompt: Prompt, succeeded: bool) {
        let mut contexts = lock(&self.contexts);
        if succeeded || request.above == Some(request.context) {
            contexts.insert(request.context, prompt);
        } else {
            contexts.remove(&request.context);
        }
    }

    /// Runs a future in a lane. Returns `None` if the lane is interrupted.
    pub(super) async fn run_interruptible<T>(&self, lane: Lane, run: impl Future<Output = T>) -> Option<T> {
        let (interrupt, interrupted) = oneshot::channel();
        lock(&self.running).insert(lane, interrupt);
        let result = tokio::select! {
            result = run => Some(result),
            Ok(()) = interrupted => None,
        };
        lock(&self.running).remove(&lane);
        result
    }

    pub(super) fn interrupt(&self, lane: Lane) {
        if let Some(interrupt) = lock(&self.running).remove(&lane) {
            // The evaluation may have just finished.
            let _ = interrupt.send(());
        }
    }

    pub(super) fn forget(&self, removed: &[Context]) {
        lock(&self.contexts).retain(|context, _| !removed.contains(context));
    }

    /// Returns completions from the built-in functions and the node's exports.
    pub(super) async fn complete(&self, context: Option<Context>, before: &str) -> Vec<Completion> {
        let (prompt, cursor) = (self.prompt(context), cursor(before));
        let names = completion_names(&prompt, &cursor.place).await;
        let found = prompt.session().complete(before, &names).into_iter();
        found.map(|found| Completion { start: cursor.start, text: found.text, shown: found.shown }).collect()
    }
}

/// Waits until a peer disconnects.
pub(super) async fn wait_for_disconnect(node: &Node, peer: &NodeName) {
    let mut events = node.events();
    while node.is_connected(peer) {
        match events.next().await {
            Some(NodeEvent::Down { node, .. }) if node == *peer => return,
            Some(_) => {}
            None => return,
        }
    }
}

/// Connects the input and output of local evaluations to a device.
pub(crate) struct DeviceOutput<'a>(pub(crate) &'a Arc<dyn Device>);

impl Output for DeviceOutput<'_> {
    async fn write(&mut self, text: &[u8]) {
        self.0.print(&String::from_utf8_lossy(text));
        let pressure = self.0.pressure();
        if !pressure.is_zero() {
            tokio::time::sleep(pressure).await;
        }
    }

    async fn read_line(&mut self, prompt: &str) -> Line {
        if !self.0.reads() {
            return Line::Refused;
        }
        Arc::clone(self.0).read_line(prompt.to_owned()).await.map_or(Line::End, Line::Text)
    }
}
