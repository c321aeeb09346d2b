//! A shell session: its bindings, value history and helpers. The owner of the terminal, local or `iex --remsh`, reads
//! the lines and prints the results.

use std::future::Future;
use std::sync::Arc;

use beamline_elixir::{Call, EvalError, Event, Exception, Limits, Session, SyntaxError, Value, parse_with};
use beamline_node::Node;
use beamline_proto::NodeName;
use beamline_term::{Atom, Pid, Term};

use crate::remsh::continuation::Previous;
use crate::remsh::dispatcher::{CallScope, Dispatcher};
use crate::remsh::error_format;
use crate::remsh::group_leaders::GroupLeaders;
use crate::remsh::helpers::{HELPERS, HelperResult, UNSUPPORTED, help};
use crate::remsh::input::{input_request, read};
use crate::remsh::interceptor::Interceptor;
use crate::remsh::io_client::Line;

/// The number of values kept for `v(n)`.
const HISTORY_SIZE: usize = 20;

/// The input and output of running expressions.
#[diagnostic::on_unimplemented(
    message = "`{Self}` cannot receive the output of a prompt",
    note = "an output needs `write`: `impl Output for Log {{ async fn write(&mut self, text: &[u8]) {{ .. }} }}`"
)]
pub trait Output: Send {
    /// Writes output. It is UTF-8 unless the expression wrote raw bytes.
    fn write(&mut self, text: &[u8]) -> impl Future<Output = ()> + Send;

    /// Prints the prompt and reads a line for `IO.gets`. The default implementation reports the end of input.
    fn read_line(&mut self, _prompt: &str) -> impl Future<Output = Line> + Send {
        std::future::ready(Line::End)
    }
}

/// The state of the input typed so far.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum InputStatus {
    /// The input is blank.
    Nothing,
    /// The expression needs more lines.
    More,
    /// The input is a complete expression, or already has a syntax error.
    Whole,
}

/// The result of evaluating an expression.
#[derive(Debug, Clone, PartialEq)]
#[non_exhaustive]
pub enum Outcome {
    /// A value to print.
    Value(Term),
    /// Nothing to print, because a helper has already written its output.
    Silent,
    /// The expression failed.
    Failed {
        /// The error as Elixir formats it.
        told: String,
        /// Whether the code is invalid, in which case nothing was run.
        is_wrong: bool,
        /// The line of the error, or the first line of the failing expression, counted from 1.
        line: usize,
    },
    /// The screen should be cleared.
    Clear,
    /// The session was reset.
    Respawned,
}

/// A shell session on a node. A clone starts with the same bindings and then changes independently.
#[derive(Clone)]
pub struct Prompt {
    session: Session,
    dispatcher: Dispatcher,
    values: Vec<(usize, Value)>,
    counter: usize,
}

impl Prompt {
    /// Creates a session that makes its calls through `node`. Up to 1000 messages sent to `self()` are kept for
    /// `flush()`.
    pub fn new(node: &Node, scope: CallScope, limits: Limits) -> Prompt {
        let mut session = Session::new().with_limits(limits);
        for (name, arities, _) in HELPERS {
            arities.iter().for_each(|arity| session.register_helper(name, *arity));
        }
        for (names, reason) in UNSUPPORTED {
            names.iter().for_each(|name| session.mark_unsupported(name, reason));
        }
        Prompt { session, dispatcher: Dispatcher::new(node, scope), values: Vec::new(), counter: 1 }
    }

    /// Sets the group leader for the I/O of remote functions. Those functions are killed if the evaluation is
    /// cancelled.
    pub fn with_group_leader(self, leader: Pid) -> Prompt {
        self.with_group_leaders(Arc::new(leader))
    }

    /// Like [`Prompt::with_group_leader`], with a group leader that depends on the called node.
    pub fn with_group_leaders(self, leaders: Arc<dyn GroupLeaders>) -> Prompt {
        Prompt { dispatcher: self.dispatcher.with_group_leaders(leaders), ..self }
    }

    /// Binds a variable to a term.
    ///
    /// # Errors
    /// Fails if the term exceeds the depth or size limit.
    pub fn bind(&mut self, name: &str, value: &Term) -> Result<(), Exception> {
        self.session.bind(name, value)
    }

    /// Returns the number of the next expression.
    pub fn counter(&self) -> usize {
        self.counter
    }

    /// Sets the number of the next expression.
    pub fn set_counter(&mut self, counter: usize) {
        self.counter = counter;
    }

    /// Returns the name of the target node.
    pub fn target(&self) -> &NodeName {
        self.dispatcher.target()
    }

    /// Returns the session, which holds the bindings.
    pub fn session(&self) -> &Session {
        &self.session
    }

    /// Returns the session, for changing its bindings or settings.
    pub fn session_mut(&mut self) -> &mut Session {
        &mut self.session
    }

    /// Returns the pid that `self()` evaluates to.
    pub fn pid(&self) -> &Pid {
        self.dispatcher.mailbox().pid()
    }

    /// Discards the values that `v()` returns.
    pub fn clear_history(&mut self) {
        self.values = Vec::new();
    }

    /// Returns the dispatcher that makes this prompt's calls.
    pub fn dispatcher(&self) -> &Dispatcher {
        &self.dispatcher
    }

    /// Returns whether the input is complete. A last line of `#iex:break` ends an incomplete expression.
    pub fn input_status(text: &str) -> InputStatus {
        if text.trim().is_empty() {
            return InputStatus::Nothing;
        }
        let code = match Previous::Value.code_for(text) {
            Ok(code) if topic(text).is_none() => code,
            _ => return InputStatus::Whole,
        };
        match parse_with(&code, &Limits::default()) {
            Err(SyntaxError::Incomplete { .. }) => InputStatus::More,
            _ => InputStatus::Whole,
        }
    }

    /// Evaluates code. Dropping the future cancels the evaluation and leaves the bindings unchanged.
    pub async fn evaluate(&mut self, text: &str, output: &mut impl Output) -> Outcome {
        self.evaluate_with(text, output, None).await
    }

    /// Like [`Prompt::evaluate`], but passes some calls to an interceptor instead of the node.
    pub async fn evaluate_with(
        &mut self,
        text: &str,
        output: &mut impl Output,
        interceptor: Option<&dyn Interceptor>,
    ) -> Outcome {
        // A variable named `h` takes precedence over the helper.
        let is_variable = text.trim() == "h" && self.session.get("h").is_some();
        if let Some(topic) = topic(text).filter(|_| !is_variable) {
            let message = if topic.is_empty() { help() } else { self.dispatcher.topic(topic).await };
            self.counter += 1;
            output.write(message.as_bytes()).await;
            return Outcome::Silent;
        }
        let (mut silent, mut offset) = (None, 0);
        let result = self.run(text, output, interceptor, &mut silent, &mut offset).await;
        let is_helper_result =
            || result.as_ref().is_ok_and(|value| value.to_printable_term() == Term::from(DO_NOT_SHOW));
        let silent = silent.filter(|outcome| *outcome != Outcome::Silent || is_helper_result());
        match (result, silent) {
            (Ok(_), Some(outcome)) => {
                self.counter += 1;
                if outcome == Outcome::Respawned {
                    self.session.clear();
                    self.values.clear();
                    self.counter = 1;
                }
                outcome
            }
            (Ok(value), None) => {
                let shown = value.to_printable_term();
                self.values.push((self.counter, value));
                if self.values.len() > HISTORY_SIZE {
                    self.values.remove(0);
                }
                self.counter += 1;
                Outcome::Value(shown)
            }
            (Err(error), _) => {
                self.counter += usize::from(!matches!(error, EvalError::Syntax(_)));
                error_format::to_outcome(error, text, offset, self.session.elixir())
            }
        }
    }

    async fn run(
        &mut self,
        text: &str,
        output: &mut impl Output,
        interceptor: Option<&dyn Interceptor>,
        silent: &mut Option<Outcome>,
        offset: &mut usize,
    ) -> Result<Value, EvalError> {
        let mut evaluation = self.session.start(text)?;
        if let Some(interceptor) = interceptor {
            evaluation.intercept(interceptor.filter());
        }
        let mut unread = String::new();
        loop {
            let event = evaluation.resume();
            *offset = evaluation.error_offset();
            match event {
                Event::Call(call) => {
                    // A helper only determines the outcome if no other call follows it.
                    *silent = None;
                    let result = match &call.module {
                        Some(_) => match input_request(&call) {
                            Some((amount, prompt)) => Ok(read(output, &mut unread, amount, &prompt).await),
                            None => self.dispatcher.call(call).await,
                        },
                        None => helper(&self.dispatcher, &self.values, &call, output, silent).await,
                    };
                    evaluation.answer(result);
                }
                Event::Intercepted(call) if let Some(interceptor) = interceptor => {
                    *silent = None;
                    evaluation.answer(interceptor.call(call).await);
                }
                Event::Output(text) => output.write(&text).await,
                Event::Done(result) => return Ok(result?),
                _ => tokio::task::yield_now().await,
            }
        }
    }
}

/// The value returned by helpers that print. The prompt does not show it.
const DO_NOT_SHOW: Atom = Atom::from_static("do not show this result in output");

async fn helper(
    dispatcher: &Dispatcher,
    values: &[(usize, Value)],
    call: &Call,
    output: &mut impl Output,
    silent: &mut Option<Outcome>,
) -> Result<Term, Exception> {
    let (name, mut arguments) = (call.function.as_str(), call.arguments.as_slice());
    let last;
    if name == "i" && arguments.is_empty() {
        last = [value(values, -1)?];
        arguments = &last;
    }
    match (name, arguments) {
        ("v", []) => return value(values, -1),
        ("v", [Term::Integer(number)]) => return value(values, *number),
        ("h", _) => {
            output.write(help().as_bytes()).await;
            *silent = Some(Outcome::Silent);
        }
        ("flush", _) => {
            output.write(dispatcher.flush().await.as_bytes()).await;
            return Ok(Term::atom("ok"));
        }
        ("clear", _) => *silent = Some(Outcome::Clear),
        ("respawn", _) => *silent = Some(Outcome::Respawned),
        (name, arguments) => match dispatcher.run_helper(name, arguments).await? {
            HelperResult::Value(value) => return Ok(value),
            HelperResult::Text(text) => {
                output.write(text.as_bytes()).await;
                *silent = Some(Outcome::Silent);
            }
        },
    }
    Ok(DO_NOT_SHOW.into())
}

/// Implements `v(number)`. A positive number is a line, and a negative one counts back from the last value.
fn value(values: &[(usize, Value)], number: i64) -> Result<Term, Exception> {
    let found = match usize::try_from(number) {
        Ok(line) => values.iter().find(|(stored, _)| *stored == line),
        Err(_) => usize::try_from(number.unsigned_abs())
            .ok()
            .and_then(|back| values.len().checked_sub(back))
            .and_then(|index| values.get(index)),
    };
    let (line, value) = found.ok_or_else(|| {
        Exception::error(
            "RuntimeError",
            format!("v({number}) is out of bounds, the currently preserved history has {} values", values.len()),
        )
    })?;
    let local_function = |_| {
        format!("the value of line {line} contains a function defined in this shell; bind it to a variable instead")
    };
    value.to_term().map_err(|error| Exception::error("ArgumentError", local_function(error)))
}

/// Returns the topic of a help request such as `h Enum.map`. The topic is not evaluated.
fn topic(text: &str) -> Option<&str> {
    let rest = text.trim().strip_prefix('h')?;
    let inner = match rest.strip_prefix('(') {
        Some(rest) => rest.strip_suffix(')')?,
        None if rest.is_empty() || rest.starts_with(' ') => rest,
        None => return None,
    };
    let inner = inner.trim();
    let plain = |next: char| next.is_alphanumeric() || "_.:?!/&()".contains(next);
    (inner.chars().all(plain) && !inner.starts_with('(')).then_some(inner)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn detects_incomplete_input() {
        for (text, entered) in [
            ("  ", InputStatus::Nothing),
            ("Node.list()", InputStatus::Whole),
            ("Enum.map([1], fn x ->", InputStatus::More),
            ("Enum.map([1], fn x ->\n#iex:break", InputStatus::Whole),
            ("1 + )", InputStatus::Whole),
            ("|> Enum.sort()", InputStatus::Whole),
            ("|> Enum.map(fn x ->", InputStatus::More),
            ("h Enum.map/2", InputStatus::Whole),
            ("\"open", InputStatus::More),
        ] {
            assert_eq!(Prompt::input_status(text), entered, "{text}");
        }
    }

    #[test]
    fn recognises_help_topics() {
        assert_eq!(topic("h"), Some(""));
        assert_eq!(topic("h()"), Some(""));
        assert_eq!(topic("h Enum.map/2"), Some("Enum.map/2"));
        assert_eq!(topic("h(AppA)"), Some("AppA"));
        for text in ["hello()", "h = 1", "h + 1", "head"] {
            assert_eq!(topic(text), None, "{text}");
        }
    }
}
