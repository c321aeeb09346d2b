//! Serves `iex --remsh`: exports the functions that it calls, and runs a session for each client.
//!
//! The calls were observed with Elixir 1.14, 1.18 and 1.20. After them, the session drives the client's terminal
//! through the I/O protocol.

use std::collections::HashMap;
use std::sync::{Arc, Mutex as StdMutex};
use std::time::Duration;

use beamline_elixir::Limits;
use beamline_elixir::complete::{CursorContext, NodeSymbols, cursor};
use beamline_node::{ErrorChain, Message, Module, Node, Origin, Process, Raise};
use beamline_proto::NodeName;
use beamline_term::{Atom, Inspect, Pid, Reference, Term, atom};
use beamline_util::lock;
use sha2::{Digest, Sha256};
use tokio::sync::{Mutex, OwnedSemaphorePermit, Semaphore};
use tracing::{debug, info, warn};

use crate::remsh::continuation::Previous;
use crate::remsh::dispatcher::CallScope;
use crate::remsh::io_client::{Line, Terminal};
use crate::remsh::prompt::{InputStatus, Outcome, Prompt};

/// A service that lets `iex --remsh` open a shell on this node. It is off unless the program calls [`Remsh::serve`].
///
/// Any client with the cookie can open a shell. Its expressions run inside this process, within
/// [limits](Remsh::limits), and can only call the exported functions that the client's node is allowed to call. Each
/// expression is logged under the target `beamline::remsh`, with the client's pid, its node and a hash of the code.
///
/// ```no_run
/// # async fn example(node: beamline::node::Node) {
/// beamline::remsh::Remsh::new().sessions(2).serve(&node);
/// # }
/// ```
///
/// The evaluator has no I/O, and rejects `:rpc.call` and `send` to other nodes. The client's node sends the messages of
/// `send`, so they have that node's permissions. The logged hash is the first half of the code's
/// SHA-256; the code itself is not logged. `erl -remsh` gets a message that the node cannot evaluate Erlang.
#[derive(Debug, Clone)]
pub struct Remsh {
    sessions: usize,
    limits: Limits,
}

impl Default for Remsh {
    fn default() -> Remsh {
        let limits = Limits { steps: 5_000_000, memory_bytes: 32 << 20, ..Limits::default() };
        Remsh { sessions: 4, limits }
    }
}

/// The open prompts, by session pid.
type Prompts = HashMap<Pid, (Atom, Arc<Mutex<Prompt>>)>;
type OpenPrompts = Arc<StdMutex<Prompts>>;

#[derive(Clone)]
struct Service {
    node: Node,
    settings: Remsh,
    permits: Arc<Semaphore>,
    open: OpenPrompts,
}

impl Remsh {
    /// Creates the service with the default limits.
    pub fn new() -> Remsh {
        Remsh::default()
    }

    /// Sets the maximum number of concurrent sessions. The default is 4.
    pub fn sessions(mut self, sessions: usize) -> Remsh {
        self.sessions = sessions;
        self
    }

    /// Sets the limits for each expression. The default is 5 million steps and 32 MiB, including the session's
    /// variables.
    pub fn limits(mut self, limits: Limits) -> Remsh {
        self.limits = limits;
        self
    }

    /// Exports the functions that `iex --remsh` calls. Open sessions do not keep the node running.
    pub fn serve(self, node: &Node) {
        let own = node.weak();
        let permits = Arc::new(Semaphore::new(self.sessions));
        let service = Service { node: own.clone(), settings: self, permits, open: OpenPrompts::default() };
        let start = || {
            let service = service.clone();
            move |origin: Origin, arguments: Vec<Term>| {
                let service = service.clone();
                async move { service.start(origin, &arguments) }
            }
        };
        let expand = || {
            let service = service.clone();
            move |origin: Origin, arguments: Vec<Term>| {
                let service = service.clone();
                async move { Ok(service.expand(&origin, &arguments).await) }
            }
        };
        let erl = move |origin: Origin, _: Vec<Term>| {
            let node = own.clone();
            async move { reject_erlang_shell(&node, origin) }
        };
        let export = |module: Module| node.export(module.built_in());
        export(Module::new("Elixir.IEx").function_with_origin("start", 2, start()));
        export(Module::new("iex").function_with_origin("start", 2, start()));
        export(Module::new("shell").function_with_origin("start", 0, erl));
        export(Module::new("edlin_expand").function_with_origin("expand", 1, expand()).function_with_origin(
            "expand",
            2,
            expand(),
        ));
        export(
            Module::new("Elixir.IEx.Autocomplete").function_with_origin("expand", 1, expand()).function_with_origin(
                "expand",
                2,
                expand(),
            ),
        );
        // The client calls this to look up the banner, and passes the default as an argument.
        export(
            Module::new("application")
                .function("get_env", |_: Atom, _: Atom, default: Term| async move { Ok(default) }),
        );
    }
}

/// Explains to an `erl -remsh` client that this node cannot evaluate Erlang.
fn reject_erlang_shell(node: &Node, origin: Origin) -> Result<Term, Raise> {
    let leader = origin.group_leader.ok_or_else(|| Raise::error(atom("badarg")))?;
    let message = format!(
        "{} is a Rust node and cannot evaluate Erlang; use `iex --remsh {}` or `beamline shell --remsh {}`\n",
        node.name(),
        node.name(),
        node.name()
    );
    let pid = node.spawn(move |me| async move {
        let mut terminal = Terminal { me, leader };
        terminal.print(&message).await;
    });
    Ok(pid.into())
}

impl Service {
    /// Implements `IEx.start(Options, {Module, Function, [Parent, Ref]})` by spawning a session for the caller's
    /// terminal.
    fn start(&self, origin: Origin, arguments: &[Term]) -> Result<Term, Raise> {
        let leader = origin.group_leader.clone().ok_or_else(|| Raise::error(atom("badarg")))?;
        let begin = match arguments.get(1).and_then(Term::as_tuple) {
            Some([_, _, list]) => match list.as_list().map(|list| list.to_vec()).as_deref() {
                Some([Term::Pid(parent), Term::Reference(reference)]) => Some((parent.clone(), reference.clone())),
                _ => None,
            },
            _ => None,
        };
        let permit = Arc::clone(&self.permits).try_acquire_owned().ok();
        let service = self.clone();
        let pid = self.node.spawn(move |me| async move {
            let terminal = Terminal { me, leader };
            service.run_session(terminal, origin, begin, permit).await;
        });
        Ok(pid.into())
    }

    async fn run_session(
        self,
        mut terminal: Terminal,
        origin: Origin,
        begin: Option<(Pid, Reference)>,
        permit: Option<OwnedSemaphorePermit>,
    ) {
        let Ok(guest) = NodeName::from_atom(&origin.node) else { return };
        // Get a completion function from the client's node that calls back here. Without it, the terminal uses its
        // default.
        let own = self.node.name().to_atom();
        let expand = self.node.call(&guest, ("Elixir.IEx.Autocomplete", "remsh"), (own,));
        let expand: Option<Term> = match expand.timeout(Duration::from_secs(2)).await {
            Ok(expand) => Some(expand),
            Err(error) => {
                debug!(error = %ErrorChain(&error), "using the terminal's default completion");
                None
            }
        };
        terminal.set_up(expand).await;
        if let Some((parent, reference)) = begin {
            greet(&mut terminal.me, &parent, &reference).await;
        }
        let Some(_permit) = permit else {
            warn!(target: "beamline::remsh", node = %guest, "remote shell rejected: all {} sessions are in use", self.settings.sessions);
            terminal.print("All shell sessions on this node are in use. Try again later.\n").await;
            return;
        };
        let this = terminal.me.pid().clone();
        let prompt = Prompt::new(&self.node, CallScope::Guest(guest.clone()), self.settings.limits.clone());
        let prompt = Arc::new(Mutex::new(prompt.with_group_leader(terminal.leader.clone())));
        self.lock().insert(this.clone(), (origin.node.clone(), Arc::clone(&prompt)));
        // The guard removes the entry however this process exits.
        let _guard = OpenPromptGuard { open: Arc::clone(&self.open), pid: this };
        info!(target: "beamline::remsh", node = %guest, "remote shell opened");
        let version = env!("CARGO_PKG_VERSION");
        let banner = format!(
            "Interactive Elixir on {}, a Rust node (Beamline {version}) - press Ctrl+C to exit (type h() ENTER for help)\n",
            self.node.name()
        );
        if terminal.print(&banner).await {
            self.read_eval_loop(&mut terminal, &prompt, &guest).await;
        }
        info!(target: "beamline::remsh", node = %guest, "remote shell closed");
    }

    async fn read_eval_loop(&self, terminal: &mut Terminal, prompt: &Mutex<Prompt>, guest: &NodeName) {
        let mut text = String::new();
        let mut previous = Previous::Value;
        loop {
            let before = if text.is_empty() { "iex" } else { "..." };
            let shown = {
                let prompt = prompt.lock().await;
                format!("{before}({})", prompt.target()) + &format!("{}> ", prompt.counter())
            };
            match terminal.read_line(&shown).await {
                Line::End | Line::Rejected => return,
                Line::Interrupted => {
                    text.clear();
                    continue;
                }
                Line::Text(line) => text.push_str(&line),
            }
            match Prompt::input_status(&text) {
                InputStatus::More if text.len() <= self.settings.limits.source_bytes => continue,
                InputStatus::Nothing => {
                    previous = Previous::Blank;
                    text.clear();
                    continue;
                }
                _ => {}
            }
            let entered = std::mem::take(&mut text);
            let who = terminal.leader.clone();
            let hash = short_hex(&Sha256::digest(entered.as_bytes()));
            info!(target: "beamline::remsh", %who, node = %guest, code = %hash, bytes = entered.len(), "evaluating");
            let outcome = evaluate(prompt, &mut previous, entered.trim_end(), terminal).await;
            let message = match outcome {
                Outcome::Value(value) => {
                    let width = terminal.columns().await;
                    format!("{}\n", Inspect::new(&value).width(width.min(80)))
                }
                Outcome::Failed { told: message, .. } => format!("{message}\n"),
                Outcome::Clear => "\u{1b}[2J\u{1b}[H".to_owned(),
                Outcome::Silent | Outcome::Respawned => continue,
            };
            if !terminal.print(&message).await {
                return;
            }
        }
    }

    fn lock(&self) -> std::sync::MutexGuard<'_, Prompts> {
        lock(&self.open)
    }

    /// Handles Tab. Takes the line in reverse and returns `{yes | no, Insert, Matches}`.
    async fn expand(&self, origin: &Origin, arguments: &[Term]) -> Term {
        let nothing = || Term::from((atom("no"), Term::charlist(""), Term::nil()));
        let line = arguments.first().and_then(Term::as_list).and_then(|list| list.to_text()).unwrap_or_default();
        let before: String = line.chars().rev().collect();
        let shell = arguments.get(1).and_then(Term::as_pid);
        let found = {
            let open = self.lock();
            let by_pid = |pid: &Pid| open.get(pid).filter(|(node, _)| *node == origin.node).map(|(_, prompt)| prompt);
            let any = || open.values().find(|(node, _)| *node == origin.node).map(|(_, prompt)| prompt);
            shell.and_then(by_pid).or_else(any).cloned()
        };
        let Some(prompt) = found else { return nothing() };
        let Ok(prompt) = prompt.try_lock() else { return nothing() };
        let (insert, matches) = complete(&prompt, &before).await;
        if insert.is_empty() && matches.is_empty() {
            return nothing();
        }
        let matches = Term::list(matches.iter().map(|found| Term::charlist(found)));
        (atom("yes"), Term::charlist(&insert), matches).into()
    }
}

/// Evaluates an entry, which can continue the previous one, and records how it ended.
async fn evaluate(prompt: &Mutex<Prompt>, previous: &mut Previous, entry: &str, terminal: &mut Terminal) -> Outcome {
    let mut prompt = prompt.lock().await;
    let code = match previous.code_for(entry) {
        Ok(code) => code,
        Err(message) => {
            *previous = Previous::Failure;
            let next = prompt.counter() + 1;
            prompt.set_counter(next);
            return Outcome::Failed { told: message.to_owned(), is_wrong: true, line: 1 };
        }
    };
    let outcome = prompt.evaluate(&code, terminal).await;
    *previous = match outcome {
        Outcome::Value(_) => Previous::after(&code, Previous::Value),
        Outcome::Silent | Outcome::Clear => Previous::after(&code, Previous::Helper),
        // The empty history rejects a continuation.
        Outcome::Respawned => Previous::Value,
        Outcome::Failed { .. } => Previous::Failure,
    };
    outcome
}

/// Returns the text that Tab inserts, or the list of candidates if there is nothing to insert.
async fn complete(prompt: &Prompt, before: &str) -> (String, Vec<String>) {
    let cursor = cursor(before);
    let names = completion_names(prompt, &cursor.place).await;
    let candidates = prompt.session().complete(before, &names);
    let typed = before.get(cursor.start..).unwrap_or_default();
    let common = candidates.iter().map(|candidate| candidate.text.as_str()).reduce(|common, text| {
        let same = common.char_indices().zip(text.chars()).take_while(|((_, one), other)| one == other);
        let end = same.last().map_or(0, |((at, last), _)| at + last.len_utf8());
        &common[..end]
    });
    let insert = common.and_then(|common| common.strip_prefix(typed)).unwrap_or_default().to_owned();
    let matches = if insert.is_empty() {
        candidates.iter().map(|candidate| candidate.shown.clone()).collect()
    } else {
        Vec::new()
    };
    (insert, matches)
}

/// Fetches the module, function or node names from the target that could complete the word at the cursor.
pub async fn completion_names(prompt: &Prompt, place: &CursorContext) -> NodeSymbols {
    let dispatcher = prompt.dispatcher();
    match place {
        CursorContext::Module { .. } => NodeSymbols { modules: dispatcher.modules().await, ..NodeSymbols::default() },
        CursorContext::Function { module, prefix } => {
            let functions = match Atom::new(module) {
                Ok(module) => dispatcher.exports(&module).await,
                Err(_) => Vec::new(),
            };
            let modules = if prefix.is_empty() { dispatcher.modules().await } else { Vec::new() };
            NodeSymbols { functions, modules, ..NodeSymbols::default() }
        }
        CursorContext::Atom { .. } => NodeSymbols {
            modules: dispatcher.modules().await,
            nodes: dispatcher.nodes().await,
            ..NodeSymbols::default()
        },
        _ => NodeSymbols::default(),
    }
}

/// Sends the `{begin, Ref, Self}` that a starting `iex` waits for, and waits for its `{done, Ref}`.
async fn greet(me: &mut Process, parent: &Pid, reference: &Reference) {
    let greeting = Term::from((atom("begin"), reference.clone(), me.pid().clone()));
    if me.send(parent, &greeting).await.is_err() {
        return;
    }
    let done = |message: &Message| {
        message.is_tagged("done", 2)
            && message.term().is_ok_and(|term| {
                term.as_tuple().and_then(|tuple| tuple.get(1)).and_then(Term::as_reference) == Some(reference)
            })
    };
    // Continue even if the client does not confirm.
    me.receive_matching_within(Duration::from_secs(2), done).await;
}

/// Removes a prompt from the open prompts when dropped.
struct OpenPromptGuard {
    open: OpenPrompts,
    pid: Pid,
}

impl Drop for OpenPromptGuard {
    fn drop(&mut self) {
        lock(&self.open).remove(&self.pid);
    }
}

/// Returns the first half of a digest in hexadecimal.
fn short_hex(digest: &[u8]) -> String {
    digest.iter().take(16).map(|byte| format!("{byte:02x}")).collect()
}

#[cfg(test)]
mod tests {
    use beamline_node::Listen;

    use super::*;

    #[tokio::test]
    async fn service_does_not_keep_node_alive() {
        let node = Node::builder("a@127.0.0.1").cookie("secret").listen(Listen::Off).start().await.expect("a node");
        Remsh::new().serve(&node);
        let weak = node.weak();
        drop(node);
        tokio::time::timeout(Duration::from_secs(10), weak.stopped()).await.expect("the node should stop");
    }
}
