//! Evaluates Erlang on an Erlang node, with one call per cell. The bindings are stored locally, together with the
//! Elixir ones.
//!
//! The node interprets our scripts, so only the user's own modules are ever loaded.

use std::collections::BTreeSet;

use crate::remsh::{Prompt, call_with_group_leader};
use beamline_node::{CallError, ErrorChain};
use beamline_proto::NodeName;
use beamline_scripts::Script;
use beamline_scripts::erlang::{self, Source};
use beamline_term::print::Erlang;
use beamline_term::{Atom, Encoding, Term};
use tokio::sync::OnceCell;

use super::local::LocalEvaluator;
use super::{EvalRequest, Evaluated, GroupLeader, Table};
use crate::console::oneshot::EVAL_TIMEOUT;

/// An error message, with the line that it refers to.
type Failed = (String, Option<usize>);

/// The funs that the scripts evaluate to. Each is created on first use.
#[derive(Default)]
pub(super) struct ErlangScripts {
    expressions: OnceCell<Term>,
    module: OnceCell<Term>,
}

impl LocalEvaluator {
    pub(super) async fn erlang(&self, request: &EvalRequest<'_>, leader: &GroupLeader) -> Evaluated {
        let mut prompt = self.prompt(request.above);
        let evaluator = ErlangEvaluator { prompt: &mut prompt, leader };
        let result = self.run_interruptible(request.lane, evaluator.run(request, self.erlang_scripts())).await;
        self.save_context(request, prompt, matches!(result, Some(Ok(_))));
        match result {
            Some(Ok(value)) => {
                Evaluated::Value { text: Erlang::new(&value).to_string(), table: Table::of(&value, request.rows) }
            }
            Some(Err((message, line))) => Evaluated::Failed { told: message, line },
            None => Evaluated::Ended("interrupted".into()),
        }
    }
}

/// Returns the error for Erlang code on a Rust node.
pub(super) fn unavailable(code: &str, target: &NodeName) -> Evaluated {
    let message = if defines_module(code) {
        format!("cannot compile the module on {target}: modules need a BEAM node; attach to an Erlang or Elixir node")
    } else {
        format!("cannot evaluate Erlang on {target}: it is a Rust node; use Elixir instead, as in `:erlang.nodes()`")
    };
    Evaluated::Failed { told: message, line: None }
}

struct ErlangEvaluator<'a> {
    prompt: &'a mut Prompt,
    leader: &'a GroupLeader,
}

impl ErlangEvaluator<'_> {
    async fn run(mut self, request: &EvalRequest<'_>, scripts: &ErlangScripts) -> Result<Term, Failed> {
        let (script, source, variables) = if defines_module(request.code) {
            (&scripts.module, erlang::module(), Term::nil())
        } else {
            (&scripts.expressions, erlang::expressions(), self.variables_in(request.code))
        };
        let script = script.get_or_try_init(|| self.interpret(&source)).await?.clone();
        let (code, file) = (Term::charlist(request.code), Term::charlist(request.file));
        let arguments = Term::list([code, file, (request.line as u64).into(), variables]);
        let reply = self.call("erlang", "apply", vec![script, arguments]).await?;
        match reply.as_tuple() {
            Some([tag, value, variables]) if tag.is_atom("ok") => self.bind(variables).map(|()| value.clone()),
            Some([_, line, message]) if let Some(message) = message.chardata(Encoding::Unicode) => {
                Err((message.trim_end().to_owned(), line.as_u64().and_then(|line| line.try_into().ok())))
            }
            _ => Err(unexpected(&reply)),
        }
    }

    async fn call(&self, module: &'static str, function: &'static str, list: Vec<Term>) -> Result<Term, Failed> {
        let (node, target) = (self.prompt.dispatcher().node(), self.prompt.target());
        let leader = self.leader.relays.on(target).await.map_err(call_failed)?;
        call_with_group_leader(node, target, &leader, (module, function), list).await.map_err(call_failed)
    }

    /// Returns the fun that a script evaluates to.
    async fn interpret(&self, source: &Source) -> Result<Term, Failed> {
        let node = self.prompt.dispatcher().node();
        let script = Script::parse(node, self.prompt.target(), source, EVAL_TIMEOUT).await.map_err(call_failed)?;
        let reply = script.evaluate(node, Vec::new()).timeout(EVAL_TIMEOUT).await.map_err(call_failed)?;
        Ok(reply.value())
    }

    /// Returns the bound variables whose names occur in the code, as `[{Name, Value}]`.
    fn variables_in(&self, code: &str) -> Term {
        let words = code.split(|next: char| !next.is_alphanumeric() && !"_@".contains(next));
        let names: BTreeSet<&str> = words.filter(|word| !word.starts_with(char::is_lowercase)).collect();
        Term::list(names.into_iter().filter_map(|name| {
            let value = elixir_names(name).iter().find_map(|name| self.prompt.session().get(name))?.to_term().ok()?;
            Some(Term::from((Atom::new(name).ok()?, value)))
        }))
    }

    fn bind(&mut self, variables: &Term) -> Result<(), Failed> {
        for pair in variables.as_list().ok_or_else(|| unexpected(variables))?.iter() {
            let Some([Term::Atom(name), value]) = pair.as_tuple() else { return Err(unexpected(&pair)) };
            let [snake_case, camel_case] = elixir_names(name.as_str());
            self.prompt.bind(&snake_case, value).map_err(|error| (error.to_string(), None))?;
            if let Some(shared) = self.prompt.session().get(&snake_case).cloned() {
                self.prompt.session_mut().set(camel_case, shared);
            }
        }
        Ok(())
    }
}

fn call_failed(error: CallError) -> Failed {
    match error {
        CallError::Exited { reason, .. } => (format!("** exception exit: {}", Erlang::new(&reason)), None),
        other => (format!("** the call failed: {}", ErrorChain(&other)), None),
    }
}

fn unexpected(reply: &Term) -> Failed {
    (format!("cannot evaluate Erlang: unexpected reply from the node: {reply}"), None)
}

/// Returns whether the code starts with an attribute, and one of its attributes is `-module`.
fn defines_module(code: &str) -> bool {
    let mut lines = code.lines().map(str::trim).filter(|line| !line.is_empty() && !line.starts_with('%')).peekable();
    lines.peek().is_some_and(|first| first.starts_with('-'))
        && lines.filter_map(|line| line.strip_prefix('-')?.split_once('(')).any(|(name, _)| name.trim() == "module")
}

/// Returns the names of an Erlang variable in Elixir: `RowCount` is both `row_count` and `rowCount`. A name with an
/// acronym or an underscore has no separate snake-case form.
fn elixir_names(name: &str) -> [String; 2] {
    let mut letters = name.chars();
    let camel_case: String = letters.next().into_iter().flat_map(char::to_lowercase).chain(letters).collect();
    if name.contains('_') || name.as_bytes().windows(2).any(|pair| pair.iter().all(u8::is_ascii_uppercase)) {
        return [camel_case.clone(), camel_case];
    }
    let mut snake_case = String::new();
    for letter in camel_case.chars() {
        snake_case.extend(letter.is_uppercase().then_some('_').into_iter().chain(letter.to_lowercase()));
    }
    [snake_case, camel_case]
}
