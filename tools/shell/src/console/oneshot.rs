//! Evaluates one expression on a node and formats the value for scripts. This implements `beamline rpc`.

use std::io::Write;
use std::sync::Arc;
use std::time::Duration;

use crate::remsh::{CallScope, InputStatus, Outcome, Prompt};
use beamline_elixir::Limits;
use beamline_node::{CallError, Node};
use beamline_proto::NodeName;
use beamline_term::print::Erlang;
use beamline_term::{Inspect, Term};

use crate::console::evaluator::{DeviceOutput, GroupLeader};
use crate::console::io_server::Device;
use crate::console::json::json;
use crate::console::kind::Kind;
use crate::console::printable::{printable, printable_error};
use crate::console::redact::redact;

/// Effectively unlimited. The caller decides when to cancel.
pub(crate) const EVAL_TIMEOUT: Duration = Duration::from_secs(24 * 60 * 60);

/// The output format of a value.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Format {
    /// Elixir syntax, like `inspect`.
    #[default]
    Elixir,
    /// Erlang syntax, like `~p`. This shows the raw term, including fields that `inspect` hides.
    Erlang,
    /// JSON. Values without a JSON equivalent become strings in Elixir syntax. Fields that an Elixir node's
    /// `inspect` hides are omitted, unless you call [`Oneshot::raw`].
    Json,
}

/// An error from evaluating an expression.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum OneshotError {
    /// The code is not a valid expression. Nothing was run.
    #[error("{}", printable_error(.0))]
    Wrong(String),
    /// The expression failed. Contains the error as Elixir formats it.
    #[error("{}", printable_error(.0))]
    Failed(String),
    /// The call to the node failed.
    #[error(transparent)]
    Call(#[from] CallError),
}

/// Checks for mistakes that would fail on any node.
///
/// # Errors
/// Fails if the expression is empty or incomplete. The error shows where it is incomplete.
pub fn check(text: &str) -> Result<(), OneshotError> {
    match beamline_elixir::parse(text) {
        Err(error) if error.is_incomplete() => {
            Err(OneshotError::Wrong(crate::remsh::format_syntax_error(&error, text)))
        }
        _ if Prompt::input_status(text) == InputStatus::Nothing => {
            Err(OneshotError::Wrong("no expression given; pass one, such as 'Node.list()'".into()))
        }
        _ => Ok(()),
    }
}

/// An expression to evaluate once on one or more nodes.
///
/// ```no_run
/// # async fn example(node: beamline::node::Node) -> Result<(), Box<dyn std::error::Error>> {
/// let timeout = std::time::Duration::from_secs(5);
/// let expression = beamline_shell::console::Oneshot::new("Node.list()");
/// let nodes = expression.evaluate(&node, &"app_a@127.0.0.1".parse()?, timeout).await?;
/// # Ok(())
/// # }
/// ```
#[derive(Clone)]
#[must_use = "an expression does nothing until you call `evaluate`"]
pub struct Oneshot {
    text: String,
    format: Format,
    width: Option<usize>,
    is_raw: bool,
    device: Arc<dyn Device>,
}

impl Oneshot {
    /// Creates an expression. By default, its value is formatted as Elixir in 80 columns and its output goes to stdout.
    pub fn new(text: &str) -> Oneshot {
        Oneshot {
            text: text.to_owned(),
            format: Format::default(),
            width: Some(80),
            is_raw: false,
            device: Arc::new(Stdout),
        }
    }

    /// Sets the output format of the value.
    pub fn format(mut self, format: Format) -> Oneshot {
        self.format = format;
        self
    }

    /// Formats the value on a single line, regardless of its length.
    pub fn one_line(mut self) -> Oneshot {
        self.width = None;
        self
    }

    /// Shows all fields of every struct, including those that its `Inspect` implementation hides.
    pub fn raw(mut self) -> Oneshot {
        self.is_raw = true;
        self
    }

    /// Sends the expression's output to `device`.
    pub fn prints_to(mut self, device: Arc<dyn Device>) -> Oneshot {
        self.device = device;
        self
    }

    /// Evaluates the expression on `peer` and returns the formatted value. The timeout only applies to detecting the
    /// kind of peer.
    ///
    /// An Elixir node evaluates the expression itself, until it finishes or `node` disconnects. For other nodes it is
    /// evaluated locally, and each call to a function that is not built in becomes one call to the node.
    ///
    /// # Errors
    /// Fails if the expression is invalid or raises, or if the peer cannot be reached.
    pub async fn evaluate(&self, node: &Node, peer: &NodeName, timeout: Duration) -> Result<String, OneshotError> {
        check(&self.text)?;
        let kind = match Kind::of(node, peer, timeout).await {
            Ok(kind) => kind,
            Err(error) => {
                // A syntax error is more useful to the user than a connection error.
                return Err(match beamline_elixir::parse(&self.text) {
                    Err(syntax_error) => {
                        OneshotError::Wrong(crate::remsh::format_syntax_error(&syntax_error, &self.text))
                    }
                    Ok(_) => error.into(),
                });
            }
        };
        match kind {
            Kind::Elixir(_) => self.evaluate_remotely(node, peer).await,
            Kind::Erlang | Kind::Rust => self.evaluate_locally(node, peer).await,
        }
    }

    async fn evaluate_locally(&self, node: &Node, peer: &NodeName) -> Result<String, OneshotError> {
        let leader = GroupLeader::new(node, Arc::clone(&self.device));
        let prompt = Prompt::new(node, CallScope::Other(peer.clone()), Limits::default());
        let mut prompt = prompt.with_group_leaders(leader.relays());
        match prompt.evaluate(&self.text, &mut DeviceOutput(&self.device)).await {
            Outcome::Value(value) => Ok(self.format_value(&value)),
            Outcome::Failed { told: message, is_wrong: true, .. } => Err(OneshotError::Wrong(message)),
            Outcome::Failed { told: message, .. } => Err(OneshotError::Failed(message)),
            _ => Ok(self.format_value(&Term::atom("ok"))),
        }
    }

    async fn evaluate_remotely(&self, node: &Node, peer: &NodeName) -> Result<String, OneshotError> {
        let leader = GroupLeader::new(node, Arc::clone(&self.device));
        let shown = self.format == Format::Elixir;
        let width = self.width.map_or_else(|| Term::atom("infinity"), |width| (width as u64).into());
        let arguments = beamline_scripts::elixir::oneshot(vec![
            ("code", self.text.as_str().into()),
            ("shown", shown.into()),
            ("structs", (!self.is_raw).into()),
            ("width", width),
        ]);
        let call = node.call(peer, ("Elixir.Code", "eval_string"), arguments).group_leader(leader.pid());
        let reply: Term = call.timeout(EVAL_TIMEOUT).await?;
        let result = match reply.as_tuple() {
            Some([result, _]) => result.as_tuple().unwrap_or_default(),
            _ => &[],
        };
        let text = |message: &Term| message.as_str().unwrap_or_default().to_owned();
        match result {
            [tag, value] if tag.is_atom("value") && shown => Ok(text(value)),
            [tag, value] if tag.is_atom("value") && self.format == Format::Json && !self.is_raw => {
                Ok(json(&redact(node, peer, leader.pid(), value).await?))
            }
            [tag, value] if tag.is_atom("value") => Ok(self.format_value(value)),
            [tag, message] if tag.is_atom("wrong") => Err(OneshotError::Wrong(text(message))),
            [_, message] => Err(OneshotError::Failed(text(message))),
            _ => Err(OneshotError::Failed(format!("unexpected reply from {peer}: {reply}"))),
        }
    }

    fn format_value(&self, value: &Term) -> String {
        match (self.format, self.width) {
            (Format::Elixir, Some(width)) => Inspect::new(value).structs(!self.is_raw).width(width).to_string(),
            (Format::Elixir, None) => Inspect::new(value).structs(!self.is_raw).to_string(),
            (Format::Erlang, _) => Erlang::new(value).to_string(),
            (Format::Json, _) => json(value),
        }
    }
}

struct Stdout;

/// Provides no input, because the script itself may have come from stdin.
impl Device for Stdout {
    fn print(&self, text: &str) {
        // A closed pipe is not an error.
        let mut out = std::io::stdout().lock();
        let _ = out.write_all(printable(text).as_bytes()).and_then(|()| out.flush());
    }
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use super::*;

    #[test]
    fn rejects_incomplete_expression_without_connecting() {
        assert_matches!(check("AppB.hello("), Err(OneshotError::Wrong(message)) if message.contains("column"));
        assert_matches!(check("  "), Err(OneshotError::Wrong(_)));
        assert!(check("AppB.hello()").is_ok());
    }
}
