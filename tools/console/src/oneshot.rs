//! Evaluates one expression on a node and formats the value for scripts. This implements `beamline rpc`.

use std::collections::HashSet;
use std::io::Write;
use std::sync::Arc;
use std::time::Duration;

use beamline_elixir::Limits;
use beamline_node::{CallError, Node};
use beamline_proto::NodeName;
use beamline_remsh::{CallScope, InputStatus, Outcome, Prompt};
use beamline_term::print::Erlang;
use beamline_term::{Inspect, Map, Term, atom};

use crate::evaluator::{DeviceOutput, GroupLeader};
use crate::io_server::Device;
use crate::kind::Kind;

/// Effectively unlimited. The caller decides when to cancel.
const EVAL_TIMEOUT: Duration = Duration::from_secs(24 * 60 * 60);

/// The output format of a value.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Format {
    /// Elixir syntax, like `inspect`.
    #[default]
    Elixir,
    /// Erlang syntax, like `~p`.
    Erlang,
    /// JSON. Values without a JSON equivalent become strings in Elixir syntax.
    Json,
}

/// An error from evaluating an expression.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum OneshotError {
    /// The code is not a valid expression. Nothing was run.
    #[error("{0}")]
    Wrong(String),
    /// The expression failed. Contains the error as Elixir formats it.
    #[error("{0}")]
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
            Err(OneshotError::Wrong(beamline_remsh::format_syntax_error(&error, text)))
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
/// # async fn example(node: beamline_node::Node) -> Result<(), Box<dyn std::error::Error>> {
/// let timeout = std::time::Duration::from_secs(5);
/// let expression = beamline_console::Oneshot::new("Node.list()");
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
    device: Arc<dyn Device>,
}

impl Oneshot {
    /// Creates an expression. By default, its value is formatted as Elixir in 80 columns and its output goes to stdout.
    pub fn new(text: &str) -> Oneshot {
        Oneshot { text: text.to_owned(), format: Format::default(), width: Some(80), device: Arc::new(Stdout) }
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
                        OneshotError::Wrong(beamline_remsh::format_syntax_error(&syntax_error, &self.text))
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
        let mut prompt = prompt.with_group_leader(leader.pid().clone());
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
        let binding =
            [(atom("code"), self.text.as_str().into()), (atom("shown"), shown.into()), (atom("width"), width)];
        let arguments = vec![Term::from(include_str!("oneshot.exs")), Term::list(binding.map(Term::from))];
        let call = node.call(peer, ("Elixir.Code", "eval_string"), arguments).group_leader(leader.pid());
        let reply: Term = call.timeout(EVAL_TIMEOUT).await?;
        let result = match reply.as_tuple() {
            Some([result, _]) => result.as_tuple().unwrap_or_default(),
            _ => &[],
        };
        let text = |message: &Term| message.as_str().unwrap_or_default().to_owned();
        match result {
            [tag, value] if tag.is_atom("value") && shown => Ok(text(value)),
            [tag, value] if tag.is_atom("value") => Ok(self.format_value(value)),
            [tag, message] if tag.is_atom("wrong") => Err(OneshotError::Wrong(text(message))),
            [_, message] => Err(OneshotError::Failed(text(message))),
            _ => Err(OneshotError::Failed(format!("unexpected reply from {peer}: {reply}"))),
        }
    }

    fn format_value(&self, value: &Term) -> String {
        match (self.format, self.width) {
            (Format::Elixir, Some(width)) => Inspect::new(value).width(width).to_string(),
            (Format::Elixir, None) => Inspect::new(value).to_string(),
            (Format::Erlang, _) => Erlang::new(value).to_string(),
            (Format::Json, _) => json(value),
        }
    }
}

/// A term as JSON: atoms and binaries as strings, `nil` as null, keyword lists and maps as objects, tuples and sets as arrays,
/// dates and times as ISO 8601 writes them.
pub fn json(value: &Term) -> String {
    let mut out = String::new();
    write_json(value, &mut out, 0);
    out
}

fn write_json(value: &Term, out: &mut String, depth: usize) {
    let list = |items: &[Term], out: &mut String| {
        out.push('[');
        for (place, item) in items.iter().enumerate() {
            if place > 0 {
                out.push(',');
            }
            write_json(item, out, depth + 1);
        }
        out.push(']');
    };
    match value {
        _ if depth > 500 => quoted("...", out),
        Term::Atom(name) => match name.as_str() {
            "nil" => out.push_str("null"),
            text @ ("true" | "false") => out.push_str(text),
            text => quoted(text.strip_prefix("Elixir.").unwrap_or(text), out),
        },
        Term::Integer(_) | Term::BigInteger(_) => out.push_str(&value.to_string()),
        Term::Float(number) if number.is_finite() => out.push_str(&format!("{number:?}")),
        Term::Binary(_) if value.as_str().is_some() => quoted(value.as_str().unwrap_or_default(), out),
        Term::Tuple(items) => list(items, out),
        Term::List(items) => {
            let items = items.to_vec();
            match pairs(&items) {
                Some(pairs) => object(&pairs, out, depth),
                None => list(&items, out),
            }
        }
        Term::Map(map) if map.struct_name().is_some_and(|name| name.as_str() == "Elixir.MapSet") => {
            let inner = map.get_atom("map").and_then(Term::as_map);
            let elements = inner.map(|inner| inner.iter().map(|(element, _)| element.clone()).collect());
            list(&elements.unwrap_or_else(Vec::new), out);
        }
        Term::Map(map) if let Some(text) = iso_8601(value, map) => quoted(&text, out),
        Term::Map(map) => {
            let pairs: Vec<(String, &Term)> = map
                .iter()
                .filter(|(key, _)| !key.is_atom("__struct__"))
                .map(|(key, value)| (key_text(key), value))
                .collect();
            object(&pairs, out, depth);
        }
        other => quoted(&other.to_string(), out),
    }
}

/// Formats a date or time as ISO 8601, based on its Elixir form: `~N[2024-02-29 10:00:00]` or
/// `#DateTime<2024-02-29 10:00:00+01:00 CET Europe/Berlin>`.
fn iso_8601(value: &Term, map: &Map) -> Option<String> {
    let name = map.struct_name()?.as_str().strip_prefix("Elixir.")?;
    if !["Date", "Time", "NaiveDateTime", "DateTime"].contains(&name) {
        return None;
    }
    let shown = value.to_string();
    let (_, inner) = shown.strip_prefix(['~', '#'])?.split_once(['[', '<'])?;
    Some(inner.trim_end_matches([']', '>']).split(' ').take(2).collect::<Vec<_>>().join("T"))
}

fn key_text(key: &Term) -> String {
    match (key.as_atom(), key.as_str()) {
        (Some(name), _) => name.as_str().to_owned(),
        (_, Some(text)) => text.to_owned(),
        _ => key.to_string(),
    }
}

/// Returns the pairs of a non-empty keyword list. Returns `None` if a key repeats, because an object would lose a
/// value.
fn pairs(items: &[Term]) -> Option<Vec<(String, &Term)>> {
    if items.is_empty() {
        return None;
    }
    let mut keys = HashSet::new();
    items
        .iter()
        .map(|item| match item.as_tuple() {
            Some([Term::Atom(key), value]) if keys.insert(key) => Some((key.as_str().to_owned(), value)),
            _ => None,
        })
        .collect()
}

fn object(pairs: &[(String, &Term)], out: &mut String, depth: usize) {
    out.push('{');
    for (place, (key, value)) in pairs.iter().enumerate() {
        if place > 0 {
            out.push(',');
        }
        quoted(key, out);
        out.push(':');
        write_json(value, out, depth + 1);
    }
    out.push('}');
}

fn quoted(text: &str, out: &mut String) {
    out.push('"');
    for next in text.chars() {
        match next {
            '"' => out.push_str("\\\""),
            '\\' => out.push_str("\\\\"),
            '\n' => out.push_str("\\n"),
            '\r' => out.push_str("\\r"),
            '\t' => out.push_str("\\t"),
            next if next < ' ' => out.push_str(&format!("\\u{:04x}", u32::from(next))),
            next => out.push(next),
        }
    }
    out.push('"');
}

struct Stdout;

/// Provides no input, because the script itself may have come from stdin.
impl Device for Stdout {
    fn print(&self, text: &str) {
        // A closed pipe is not an error.
        let mut out = std::io::stdout().lock();
        let _ = out.write_all(text.as_bytes()).and_then(|()| out.flush());
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use beamline_term::term;

    #[test]
    fn converts_basic_terms() {
        let value = term!(%{name: "a\"b", list: [1, 2.5, :ok, nil, true], "k" => {:error, "x"}});
        let text = json(&value);
        assert!(text.contains(r#""name":"a\"b""#) && text.contains(r#""list":[1,2.5,"ok",null,true]"#), "{text}");
        assert!(text.contains(r#""k":["error","x"]"#), "{text}");
        assert_eq!(json(&Term::list([(atom("a"), 1).into()])), r#"{"a":1}"#);
        assert_eq!(json(&Term::nil()), "[]");
        assert_eq!(json(&Term::atom("Elixir.AppA")), r#""AppA""#);
        assert_eq!(json(&Term::binary(vec![0xff])), r#""<<255>>""#);
    }

    #[test]
    fn converts_elixir_structs() {
        let date = term!(%Date{calendar: Elixir.Calendar.ISO, year: 2026, month: 12, day: 18});
        assert_eq!(json(&date), r#""2026-12-18""#);
        let timeout = term!(%NaiveDateTime{
            calendar: Elixir.Calendar.ISO, year: 2026, month: 1, day: 8, hour: 9, minute: 0, second: 5, microsecond: {0, 0}
        });
        assert_eq!(json(&timeout), r#""2026-01-08T09:00:05""#);
        // An invalid date becomes an ordinary object.
        assert_eq!(json(&term!(%Date{year: 1})), r#"{"year":1}"#);
        // The set layouts of Elixir 1.14 and of later releases.
        for set in [term!(%MapSet{map: %{1 => []}, version: 2}), term!(%MapSet{map: %{1 => []}})] {
            assert_eq!(json(&set), "[1]");
        }
    }

    #[test]
    fn rejects_incomplete_expression_without_connecting() {
        assert!(matches!(check("AppB.hello("), Err(OneshotError::Wrong(message)) if message.contains("column")));
        assert!(matches!(check("  "), Err(OneshotError::Wrong(_))));
        assert!(check("AppB.hello()").is_ok());
    }
}
