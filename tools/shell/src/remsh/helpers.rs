//! The shell helpers: the subset of `IEx.Helpers` that works without a BEAM.

use beamline_elixir::{Call, Exception};
use beamline_node::ErrorChain;
use beamline_proto::{Creation, NodeName};
use beamline_term::{Atom, Inspect, Origin, Pid, Port, Reference, Term, atom};

use crate::remsh::dispatcher::Dispatcher;

/// The name, arities and description of each helper.
pub(crate) const HELPERS: [(&str, &[usize], &str); 14] = [
    ("h", &[0, 1], "show this help, or documentation: h Enum, h Enum.map"),
    ("v", &[0, 1], "return the last value, that of line 3 with v(3), or the one before last with v(-2)"),
    ("i", &[0, 1], "describe a value, by default the last one"),
    ("exports", &[1], "list the functions of a module: exports(AppA)"),
    ("flush", &[0], "print and remove the messages sent to self()"),
    ("process_info", &[1], "show information about a process"),
    ("pid", &[1, 3], "build a pid on the node: pid(\"0.12.0\"), pid(0, 12, 0)"),
    ("port", &[1, 2], "build a port on the node: port(\"0.8\"), port(0, 8)"),
    ("ref", &[1, 4], "build a reference on the node: ref(\"0.1.2.3\"), ref(0, 1, 2, 3)"),
    ("t", &[1], "show the types of a module"),
    ("runtime_info", &[0], "show information about the node's runtime"),
    ("clear", &[0], "clear the screen"),
    ("respawn", &[0], "reset all variables and the value history"),
    ("nl", &[1], "always returns an error, because loading code needs a BEAM"),
];

/// The IEx helpers that are not supported, with the reason.
pub(crate) const UNSUPPORTED: [(&[&str], &str); 5] = [
    (&["b"], "listing the callbacks of a behaviour needs a BEAM"),
    (&["open"], "module source locations are not available"),
    (&["c", "l", "r", "recompile", "import_file"], "this shell cannot compile or load code"),
    (&["break!", "breaks", "continue", "next", "whereami", "s"], "debugging needs a BEAM"),
    (&["cd", "ls", "pwd"], "expressions have no access to local or remote files"),
];

/// The result of a helper: text to print, or a value.
pub(crate) enum HelperResult {
    Text(String),
    Value(Term),
}

/// Returns the text that `h` prints without arguments.
pub(crate) fn help() -> String {
    let mut text = String::from(
        "Elixir expressions run in this shell. Functions that are not built in are called on the node.\n\n",
    );
    for (name, arities, description) in HELPERS {
        let arities: Vec<String> = arities.iter().map(|arity| format!("{name}/{arity}")).collect();
        text.push_str(&format!("  {:<16} {description}\n", arities.join(", ")));
    }
    let unsupported: Vec<&str> = UNSUPPORTED.iter().flat_map(|(names, ..)| names.iter().copied()).collect();
    text.push_str(&format!("\nOnly available in IEx on a BEAM: {}.\n", unsupported.join(", ")));
    text.push_str(
        "\nCtrl-C cancels the line or the running expression. #iex:break discards an incomplete expression.\n",
    );
    text.push_str("Ctrl-D exits the shell and leaves a remote node running.\n");
    text
}

impl Dispatcher {
    /// Runs a helper that does not depend on the session state.
    pub(crate) async fn run_helper(&self, name: &str, arguments: &[Term]) -> Result<HelperResult, Exception> {
        match (name, arguments) {
            ("i", [value]) => Ok(HelperResult::Text(describe(value))),
            ("exports", [Term::Atom(module)]) => {
                let names = self.exports(module).await;
                Ok(HelperResult::Text(if names.is_empty() {
                    format!("{} exports no functions on this node\n", module_name(module))
                } else {
                    columns(&names)
                }))
            }
            ("process_info", [pid @ Term::Pid(_)]) => {
                let call =
                    Call { module: Some(atom("Elixir.Process")), function: atom("info"), arguments: vec![pid.clone()] };
                self.call(call).await.map(HelperResult::Value)
            }
            ("t", [Term::Atom(module)]) => {
                Ok(HelperResult::Text(format!("No type information for {} was found\n", module_name(module))))
            }
            ("nl", [module]) => Ok(HelperResult::Value((atom("error"), atom("nofile"), module.clone()).into())),
            ("pid" | "port" | "ref", _) => self.identifier(name, arguments).await.map(HelperResult::Value),
            ("runtime_info", []) => self.runtime_info().await.map(HelperResult::Text),
            _ => Err(Exception::error("ArgumentError", format!("invalid arguments for {name}; see h()"))),
        }
    }

    /// Removes the messages of `self()`, and returns them as text.
    pub(crate) async fn flush(&self) -> String {
        let (messages, dropped) = self.mailbox().take().await;
        let mut text: String =
            messages.iter().map(|message| format!("{}\n", Inspect::new(message).width(80))).collect();
        if dropped > 0 {
            text.push_str(&format!("{dropped} more were dropped because the mailbox was full\n"));
        }
        text
    }

    /// Implements `pid("0.12.0")`, `port(0, 8)` and `ref("0.1.2.3")`, using the target's current creation.
    async fn identifier(&self, name: &str, arguments: &[Term]) -> Result<Term, Exception> {
        let input = match arguments {
            [text] => text.as_str().unwrap_or_default().to_owned(),
            numbers => numbers.iter().map(Term::to_string).collect::<Vec<_>>().join("."),
        };
        let inner = input.trim_start_matches(|next: char| next != '<' && !next.is_ascii_digit());
        let inner = inner.trim_start_matches('<').trim_end_matches('>');
        let call_arguments = vec![atom("creation").into()];
        let creation =
            self.call_on(None, (atom("erlang"), atom("system_info")), call_arguments, Some(LOOKUP_TIMEOUT)).await;
        let creation = creation.ok().and_then(|creation| u32::try_from(creation.as_u64()?).ok()).unwrap_or(0);
        let origin = Origin::new(self.target().to_atom(), Creation::new(creation));
        let parsed = match name {
            "pid" => Pid::parse_local(&format!("#PID<{inner}>"), &origin).map(Term::from),
            "port" => Port::parse_local(&format!("#Port<{inner}>"), &origin).map(Term::from),
            _ => Reference::parse_local(&format!("#Reference<{inner}>"), &origin).map(Term::from),
        };
        parsed.map_err(|error| Exception::error("ArgumentError", error.to_string()))
    }

    /// Returns the functions that a module exports on the target, sorted.
    pub async fn exports(&self, module: &Atom) -> Vec<(String, usize)> {
        self.exports_of(None, module).await
    }

    /// Returns the functions that a module exports on `node` (by default the target), sorted.
    pub(crate) async fn exports_of(&self, node: Option<&NodeName>, module: &Atom) -> Vec<(String, usize)> {
        let call_arguments = vec![module.clone().into(), atom("exports").into()];
        let reply =
            self.call_on(node, (atom("erlang"), atom("get_module_info")), call_arguments, Some(LOOKUP_TIMEOUT)).await;
        let entries = reply.ok().and_then(|reply| Some(reply.as_list()?.to_vec())).unwrap_or_default();
        let named = entries.iter().filter_map(|entry| match entry.as_tuple() {
            Some([Term::Atom(name), arity]) => Some((name.as_str().to_owned(), usize::try_from(arity.as_u64()?).ok()?)),
            _ => None,
        });
        let mut names: Vec<_> = named.collect();
        names.sort();
        names.dedup();
        names
    }

    /// Returns the modules loaded on the target.
    pub async fn modules(&self) -> Vec<String> {
        let reply = self.call_on(None, (atom("code"), atom("all_loaded")), Vec::new(), Some(LOOKUP_TIMEOUT)).await;
        let entries = reply.ok().and_then(|reply| Some(reply.as_list()?.to_vec())).unwrap_or_default();
        let named = entries.iter().filter_map(|entry| match entry.as_tuple() {
            Some([Term::Atom(name), _]) => Some(name.as_str().to_owned()),
            _ => None,
        });
        named.collect()
    }

    /// Returns the target and its visible peers.
    pub async fn nodes(&self) -> Vec<String> {
        let reply = self.call_on(None, (atom("erlang"), atom("nodes")), Vec::new(), Some(LOOKUP_TIMEOUT)).await;
        let entries = reply.ok().and_then(|reply| Some(reply.as_list()?.to_vec())).unwrap_or_default();
        let others = entries.iter().filter_map(|name| Some(name.as_atom()?.as_str().to_owned()));
        others.chain([self.target().to_string()]).collect()
    }

    async fn runtime_info(&self) -> Result<String, Exception> {
        let mut text = String::new();
        for item in ["system_version", "otp_release", "system_architecture", "schedulers_online", "process_count"] {
            let call_arguments = vec![Atom::from_static(item).into()];
            let value =
                self.call_on(None, (atom("erlang"), atom("system_info")), call_arguments, Some(LOOKUP_TIMEOUT)).await;
            let value = value.map_err(|error| Exception::error("RuntimeError", ErrorChain(&error).to_string()))?;
            let value = value.as_list().and_then(|list| list.to_text()).unwrap_or_else(|| value.to_string());
            text.push_str(&format!("{:<22}{}\n", item.replace('_', " "), value.trim()));
        }
        Ok(text)
    }
}

/// Short, because the user is waiting at the keyboard.
pub(crate) const LOOKUP_TIMEOUT: std::time::Duration = std::time::Duration::from_secs(2);

fn module_name(module: &Atom) -> String {
    Term::from(module.clone()).to_string()
}

/// Lays out function names in columns, within a width of 80 characters.
pub(crate) fn columns(names: &[(String, usize)]) -> String {
    let names: Vec<String> = names.iter().map(|(name, arity)| format!("{name}/{arity}")).collect();
    let width = names.iter().map(|name| name.chars().count()).max().unwrap_or(0) + 2;
    let per_line = (80 / width.max(1)).max(1);
    let mut text = String::new();
    for line in names.chunks(per_line) {
        let line: String = line.iter().map(|name| format!("{name:<width$}")).collect();
        text.push_str(line.trim_end());
        text.push('\n');
    }
    text
}

/// Returns the text that `i` prints.
fn describe(value: &Term) -> String {
    let kind = match value {
        Term::Integer(_) | Term::BigInteger(_) => "Integer",
        Term::Float(_) => "Float",
        Term::Atom(_) => "Atom",
        Term::Binary(_) | Term::BitString(_) => "BitString",
        Term::Tuple(_) => "Tuple",
        Term::List(_) | Term::ImproperList(_) => "List",
        Term::Map(map) if map.struct_name().is_some() => "Struct",
        Term::Map(_) => "Map",
        Term::Pid(_) => "PID",
        Term::Port(_) => "Port",
        Term::Reference(_) => "Reference",
        Term::Export(_) => "Function",
        _ => "Term",
    };
    let mut text = format!("Term\n  {value}\nData type\n  {kind}\n");
    let mut add_field = |label: &str, value: String| text.push_str(&format!("{label}\n  {value}\n"));
    match value {
        Term::Binary(bytes) => {
            add_field("Byte size", bytes.len().to_string());
            if let Some(string) = value.as_str() {
                add_field("Length", string.chars().count().to_string());
            }
        }
        Term::List(list) => add_field("Length", list.len().to_string()),
        Term::Tuple(items) => add_field("Size", items.len().to_string()),
        Term::Map(map) => add_field("Size", map.len().to_string()),
        Term::Pid(pid) => add_field("Node", pid.node().to_string()),
        Term::Reference(reference) => add_field("Node", reference.node().to_string()),
        _ => {}
    }
    text
}
