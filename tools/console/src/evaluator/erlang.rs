//! Evaluates Erlang on an Erlang node through its `erl_scan`, `erl_parse` and `erl_eval`, one expression per call. The
//! bindings are stored locally, together with the Elixir ones.

use beamline_node::{CallError, ErrorChain, Node};
use beamline_proto::NodeName;
use beamline_remsh::{Prompt, call_with_group_leader};
use beamline_term::print::Erlang;
use beamline_term::{Atom, Pid, Term, atom};

use super::local::LocalEvaluator;
use super::{EvalRequest, Evaluated, GroupLeader, Table};
use crate::io_server::text as characters;

/// An error message, with the line that it refers to.
type Failed = (String, Option<usize>);

impl LocalEvaluator {
    pub(super) async fn erlang(&self, request: &EvalRequest<'_>, leader: &GroupLeader) -> Evaluated {
        let mut prompt = self.prompt(request.above);
        let node = prompt.dispatcher().node().clone();
        let evaluator = ErlangEvaluator { node: &node, target: prompt.target().clone(), leader: leader.pid() };
        let result = self.run_interruptible(request.lane, evaluator.run(request, &mut prompt)).await;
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

struct ErlangEvaluator<'a> {
    node: &'a Node,
    target: NodeName,
    leader: &'a Pid,
}

impl ErlangEvaluator<'_> {
    async fn call(&self, module: &'static str, function: &'static str, list: Vec<Term>) -> Result<Term, CallError> {
        call_with_group_leader(self.node, &self.target, self.leader, (module, function), list).await
    }

    async fn run(&self, request: &EvalRequest<'_>, prompt: &mut Prompt) -> Result<Term, Failed> {
        let mut variables: Vec<(Atom, Term)> = Vec::new();
        for (name, value) in prompt.session().bindings() {
            if let (Ok(name), Ok(value)) = (Atom::new(&map_first_letter(name, char::to_uppercase)), value.to_term()) {
                variables.push((name, value));
            }
        }
        let mut value = Term::atom("ok");
        for form in self.forms(request).await? {
            let line = form.as_tuple().and_then(|form| line_of(form.get(1)?));
            variables.sort();
            let list = Term::list(variables.iter().cloned().map(Term::from));
            let reply = match self.call("erl_eval", "expr", vec![form, list]).await {
                Ok(reply) => reply,
                Err(error) => return Err((self.format_exception(error).await, line)),
            };
            let Some([_, result, bindings]) = reply.as_tuple() else {
                return Err((format!("unexpected reply from erl_eval: {reply}"), line));
            };
            value = result.clone();
            variables = pairs(bindings);
        }
        for (name, value) in variables {
            if let Err(error) = prompt.bind(&map_first_letter(name.as_str(), char::to_lowercase), &value) {
                return Err((error.to_string(), None));
            }
        }
        Ok(value)
    }

    /// Parses the code into a list of expressions.
    async fn forms(&self, request: &EvalRequest<'_>) -> Result<Vec<Term>, Failed> {
        let terminator = if request.code.trim_end().ends_with('.') { "" } else { "\n." };
        let code = Term::charlist(&format!("{}{terminator}", request.code));
        let scanned = self.call("erl_scan", "string", vec![code, (request.line as u64).into()]).await;
        let scanned = match scanned {
            Ok(scanned) => scanned,
            Err(error) => return Err((self.format_exception(error).await, None)),
        };
        let tokens = match scanned.as_tuple() {
            Some([ok, tokens, _]) if ok.is_atom("ok") => tokens.as_list().map(|tokens| tokens.to_vec()),
            Some([_, info, _]) => return Err(self.format_syntax_error(info).await),
            _ => None,
        };
        let mut forms = Vec::new();
        let tokens = tokens.unwrap_or_default();
        let is_dot = |token: &Term| token.as_tuple().and_then(<[Term]>::first).is_some_and(|tag| tag.is_atom("dot"));
        for one in tokens.split_inclusive(is_dot) {
            let parsed = self.call("erl_parse", "parse_exprs", vec![Term::list(one.iter().cloned())]).await;
            let parsed = match parsed {
                Ok(parsed) => parsed,
                Err(error) => return Err((self.format_exception(error).await, None)),
            };
            match parsed.as_tuple() {
                Some([ok, list]) if ok.is_atom("ok") => {
                    forms.extend(list.as_list().map(|list| list.to_vec()).unwrap_or_default());
                }
                Some([_, info]) => return Err(self.format_syntax_error(info).await),
                _ => {}
            }
        }
        Ok(forms)
    }

    /// Formats a `{Location, Module, Descriptor}` error from the scanner or parser.
    async fn format_syntax_error(&self, info: &Term) -> Failed {
        let Some([at, Term::Atom(module), descriptor]) = info.as_tuple() else { return (info.to_string(), None) };
        let line = line_of(at);
        let format = (module.clone(), atom("format_error"));
        let message =
            call_with_group_leader(self.node, &self.target, self.leader, format, vec![descriptor.clone()]).await;
        let message =
            message.ok().and_then(|message| characters(&message, false)).unwrap_or_else(|| descriptor.to_string());
        (format!("* {}: {message}", line.unwrap_or(1)), line)
    }

    /// Formats a failed call with the node's own error formatter.
    async fn format_exception(&self, error: CallError) -> String {
        let (class, reason, stack) = match error {
            CallError::Raised { reason, stack, .. } => ("error", reason, stack),
            CallError::Thrown { value, .. } => ("throw", value, Term::nil()),
            CallError::Exited { reason, .. } => ("exit", reason, Term::nil()),
            other => return format!("** the call failed: {}", ErrorChain(&other)),
        };
        let plain = format!("{class}: {}", Erlang::new(&reason));
        let list = vec![Term::atom(class), reason, stack];
        let message = self.call("erl_error", "format_exception", list).await.ok();
        let message = message.and_then(|message| characters(&message, false)).unwrap_or(plain);
        format!("** exception {message}")
    }
}

fn line_of(location: &Term) -> Option<usize> {
    let line = match location.as_tuple() {
        Some([line, _]) => line.as_u64(),
        _ => location.as_u64(),
    };
    line.and_then(|line| usize::try_from(line).ok())
}

/// Reads the bindings that `erl_eval` returns: a list of pairs or, since OTP 25, possibly a map.
fn pairs(bindings: &Term) -> Vec<(Atom, Term)> {
    match bindings {
        Term::Map(map) => {
            map.iter().filter_map(|(name, value)| Some((name.as_atom()?.clone(), value.clone()))).collect()
        }
        Term::List(list) => {
            let pair = |pair: &Term| match pair.as_tuple() {
                Some([Term::Atom(name), value]) => Some((name.clone(), value.clone())),
                _ => None,
            };
            list.to_vec().iter().filter_map(pair).collect()
        }
        _ => Vec::new(),
    }
}

/// Changes the case of the first letter: Elixir's `count` is Erlang's `Count`.
fn map_first_letter<I: Iterator<Item = char>>(name: &str, case: impl Fn(char) -> I) -> String {
    let mut letters = name.chars();
    letters.next().map(|first| case(first).chain(letters).collect()).unwrap_or_default()
}
