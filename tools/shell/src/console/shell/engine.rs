//! Evaluates the shell's input: on the target node if it has Elixir, otherwise in this process.

use std::sync::Arc;
use std::time::Duration;

use beamline_node::{CallError, Node};
use beamline_proto::NodeName;

use super::screen::Screen;
use crate::console::evaluator::{
    Completion, Context, EvalOptions, EvalRequest, Evaluated, Evaluator, GroupLeader, Lane, Language,
};
use crate::console::kind::Kind;
use crate::remsh::continuation::Previous;

/// A shell has one context, which every entry extends.
const CONTEXT: Context = Context(0);
const LANE: Lane = Lane(0);

pub(crate) struct Engine {
    evaluator: Evaluator,
    leader: GroupLeader,
    counter: usize,
    previous: Previous,
}

impl Engine {
    /// Starts an engine for `peer`, or for the local node if `peer` is `None`.
    pub(crate) async fn start(
        node: &Node,
        peer: Option<&NodeName>,
        screen: &Arc<Screen>,
        timeout: Duration,
    ) -> Result<Engine, CallError> {
        let device: Arc<Screen> = Arc::clone(screen);
        let leader = GroupLeader::new(node, device);
        let options = EvalOptions { colours: screen.colours(), recalls: true, ..EvalOptions::default() };
        let evaluator = Evaluator::start(node, peer.unwrap_or(node.name()), options, &leader, timeout).await?;
        Ok(Engine { evaluator, leader, counter: 1, previous: Previous::Value })
    }

    pub(crate) fn kind(&self) -> Kind {
        self.evaluator.kind()
    }

    pub(crate) fn target(&self) -> &NodeName {
        self.evaluator.target()
    }

    /// Returns the number of the next entry.
    pub(crate) fn counter(&self) -> usize {
        self.counter
    }

    /// Evaluates an entry, and interrupts it if `interrupted` completes first.
    pub(crate) async fn evaluate(
        &mut self,
        entry: &str,
        screen: &Screen,
        interrupted: impl Future<Output = ()>,
    ) -> Evaluated {
        if entry.trim().is_empty() {
            self.previous = Previous::Blank;
            return Evaluated::Silent;
        }
        let code = match self.previous.code_for(entry) {
            Ok(code) => code,
            Err(message) => {
                self.previous = Previous::Failure;
                self.counter += 1;
                return Evaluated::Failed { told: message.to_owned(), line: None };
            }
        };
        let evaluated = self.run(&code, screen, interrupted).await;
        self.previous = match evaluated {
            Evaluated::Value { .. } => Previous::after(&code, Previous::Value),
            // After `respawn`, the empty history rejects a continuation.
            Evaluated::Silent if self.counter == 1 => Previous::Value,
            Evaluated::Silent | Evaluated::Clear => Previous::after(&code, Previous::Helper),
            Evaluated::Failed { .. } | Evaluated::Ended(_) | Evaluated::Lost => Previous::Failure,
        };
        evaluated
    }

    async fn run(&mut self, code: &str, screen: &Screen, interrupted: impl Future<Output = ()>) -> Evaluated {
        match code.trim().trim_end_matches("()") {
            "clear" => return Evaluated::Clear,
            "respawn" => {
                self.evaluator.forget(&[CONTEXT]).await;
                self.counter = 1;
                return Evaluated::Silent;
            }
            _ => {}
        }
        let (file, line, width) = ("iex", self.counter, screen.width());
        let (language, lane, context, above) = (Language::Elixir, LANE, CONTEXT, Some(CONTEXT));
        let request = EvalRequest { code, language, file, line, width, rows: 0, lane, context, above };
        let mut evaluation = std::pin::pin!(self.evaluator.evaluate(&request, &self.leader));
        let evaluated = tokio::select! {
            biased;
            () = interrupted => {
                self.evaluator.interrupt(LANE).await;
                evaluation.as_mut().await
            }
            evaluated = &mut evaluation => evaluated,
        };
        self.counter += 1;
        evaluated
    }

    /// Returns the completions for the code up to the cursor.
    pub(crate) async fn complete(&self, before: &str) -> Vec<Completion> {
        self.evaluator.complete(Some(CONTEXT), before).await
    }
}
