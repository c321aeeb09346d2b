//! Evaluates code on a node, in contexts that build on each other. Evaluations can run concurrently. The shell has one
//! context that it keeps extending; a notebook has one per cell.
//!
//! An Elixir node evaluates the code itself (`remote`). For other nodes, Elixir is evaluated in this process (`local`),
//! and each call to a function that is not built in becomes one call to the node. An Erlang node evaluates Erlang code
//! itself.

mod erlang;
mod local;
mod relays;
mod remote;
mod table;

use std::sync::{Arc, Mutex};
use std::time::Duration;

use crate::remsh::GroupLeaders;
use beamline_node::{CallError, Node};
use beamline_proto::NodeName;
use beamline_term::Pid;
use beamline_util::lock;
use tokio::sync::oneshot;

use crate::console::io_server::{self, Device, SharedOptions};
use crate::console::kind::Kind;
pub(crate) use local::DeviceOutput;
use local::LocalEvaluator;
use relays::Relays;
use remote::{Completions, RemoteEvaluator};
pub use table::Table;

/// The id of a set of bindings that earlier evaluations produced. The caller assigns the ids.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Context(pub u64);

/// The id of a sequence of evaluations that run one after another, in a single process on an Elixir node. The caller
/// assigns the ids.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Lane(pub u64);

/// The language of a piece of code.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum Language {
    /// Elixir.
    Elixir,
    /// Erlang expressions. They share variables with Elixir under capitalised names, so `count` is `Count`. Rust nodes
    /// cannot evaluate Erlang.
    Erlang,
}

/// A piece of code to evaluate, with its settings.
#[derive(Debug, Clone)]
pub struct EvalRequest<'a> {
    /// The source code.
    pub code: &'a str,
    /// The language of the code.
    pub language: Language,
    /// The file name to use in stack traces.
    pub file: &'a str,
    /// The number of the first line. If value history is enabled, `v(line)` returns this evaluation's value.
    pub line: usize,
    /// The line width for formatting the value.
    pub width: usize,
    /// The maximum number of table rows to return, or 0 for no table.
    pub rows: usize,
    /// The lane to run in.
    pub lane: Lane,
    /// The context that receives the resulting bindings. On failure it is removed, unless it is the same as `above`.
    pub context: Context,
    /// The context to start from. If it is `None` or does not exist, the evaluation starts without bindings.
    pub above: Option<Context>,
}

/// The result of an evaluation.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub enum Evaluated {
    /// The code returned a value.
    Value {
        /// The value, formatted like `inspect`.
        text: String,
        /// The value as a table, if rows were requested and it is a list of maps or keyword lists with similar keys.
        table: Option<Table>,
    },
    /// The code returned a value that should not be shown.
    Silent,
    /// The screen should be cleared.
    Clear,
    /// The code failed.
    Failed {
        /// The error as its language formats it, including the stack trace.
        told: String,
        /// The line that failed.
        line: Option<usize>,
    },
    /// The evaluation was interrupted or its process exited. Contains the reason.
    Ended(String),
    /// The node stopped or the connection closed. All contexts are lost.
    Lost,
}

/// A completion candidate.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Completion {
    /// The byte offset at which the replaced text starts.
    pub start: usize,
    /// The replacement text.
    pub text: String,
    /// The label to show in a completion menu.
    pub shown: String,
}

/// Options for an [`Evaluator`].
#[derive(Debug, Clone, Default)]
#[non_exhaustive]
pub struct EvalOptions {
    /// Whether to format values with ANSI colours.
    pub colours: bool,
    /// Whether `v()` returns earlier values. This keeps those values in memory.
    pub(crate) recalls: bool,
    /// The scripts that extend a session on an Elixir node. Programs without notebooks do not link them.
    pub(crate) notebook_scripts: &'static [beamline_scripts::elixir::Part],
    /// Their counterpart for Rust and Erlang nodes.
    pub(crate) local_library: Option<local::LibraryLink>,
}

impl EvalOptions {
    /// Returns the options for a notebook: calls to Kino and VegaLite go to [`Device::call`], and so do their values.
    pub fn notebook() -> EvalOptions {
        EvalOptions {
            notebook_scripts: beamline_scripts::elixir::NOTEBOOK,
            local_library: Some(|library| library),
            ..EvalOptions::default()
        }
    }
}

/// A handle for evaluating code on a node. Clones share the same contexts.
#[derive(Clone)]
pub struct Evaluator {
    node: Node,
    kind: Kind,
    target: NodeName,
    backend: Backend,
}

#[derive(Clone)]
enum Backend {
    Local(Arc<LocalEvaluator>),
    Remote(Arc<RemoteEvaluator>, Arc<LocalEvaluator>),
}

/// A group leader on the local node that connects remote I/O to a [`Device`]. The process exits when this is dropped.
///
/// Code on a BEAM node reaches it through a relay process on that node, so the code can also print from the other nodes
/// that it calls. Its log events go to the log of the relay's node.
pub struct GroupLeader {
    device: Arc<dyn Device>,
    pid: Pid,
    relays: Arc<dyn GroupLeaders>,
    options: SharedOptions,
    /// The language of the last evaluation.
    language: Mutex<Language>,
    _stop: oneshot::Sender<()>,
}

impl GroupLeader {
    /// Starts a group leader for `device`.
    pub fn new(node: &Node, device: Arc<dyn Device>) -> GroupLeader {
        let (stop, stopped) = oneshot::channel();
        let options = SharedOptions::default();
        let pid = io_server::serve(node, Arc::clone(&device), Arc::clone(&options), stopped);
        let relays = Arc::new(Relays::new(node, pid.clone()));
        GroupLeader { pid, relays, device, options, language: Mutex::new(Language::Elixir), _stop: stop }
    }

    /// Returns the pid of the group leader.
    pub(crate) fn pid(&self) -> &Pid {
        &self.pid
    }

    /// Returns the group leaders that stand in for this one on the nodes that a prompt calls.
    pub(crate) fn relays(&self) -> Arc<dyn GroupLeaders> {
        Arc::clone(&self.relays)
    }

    /// `io:get_line` returns a charlist in the Erlang shell and a binary in IEx. The user's own `setopts` lasts until the
    /// language changes.
    fn set_language(&self, language: Language) {
        let previous = std::mem::replace(&mut *lock(&self.language), language);
        if previous != language {
            lock(&self.options).is_binary = language == Language::Elixir;
        }
    }

    /// Returns the device.
    pub fn device(&self) -> &Arc<dyn Device> {
        &self.device
    }
}

impl Evaluator {
    /// Starts an evaluator for `target`, which can be the local node or a peer. The kind of peer is detected
    /// automatically.
    ///
    /// # Errors
    /// Fails if the peer cannot be reached within the timeout.
    pub async fn start(
        node: &Node,
        target: &NodeName,
        options: EvalOptions,
        leader: &GroupLeader,
        timeout: Duration,
    ) -> Result<Evaluator, CallError> {
        let local = || Arc::new(LocalEvaluator::new(node, target, options.local_library));
        let (kind, backend) = if target == node.name() {
            (Kind::Rust, Backend::Local(local()))
        } else {
            match Kind::of(node, target, timeout).await? {
                kind @ Kind::Elixir(_) => {
                    let remote = RemoteEvaluator::start(node, target, &options, &leader.pid, timeout).await?;
                    (kind, Backend::Remote(Arc::new(remote), local()))
                }
                kind => (kind, Backend::Local(local())),
            }
        };
        Ok(Evaluator { node: node.clone(), kind, target: target.clone(), backend })
    }

    /// Returns the kind of the target node.
    pub fn kind(&self) -> Kind {
        self.kind
    }

    /// Returns the local node that is connected to the target.
    pub fn node(&self) -> &Node {
        &self.node
    }

    /// Returns the name of the target node.
    pub fn target(&self) -> &NodeName {
        &self.target
    }

    /// Evaluates code and sends its output to the group leader.
    ///
    /// Use [`Evaluator::interrupt`] to stop it early. Dropping the future may leave the code running.
    pub async fn evaluate(&self, request: &EvalRequest<'_>, leader: &GroupLeader) -> Evaluated {
        leader.set_language(request.language);
        match &self.backend {
            Backend::Remote(remote, _) => remote.evaluate(request, &leader.pid).await,
            Backend::Local(local) if request.language == Language::Erlang => {
                local.stop_listeners(request.context);
                match self.kind {
                    Kind::Erlang => local.erlang(request, leader).await,
                    _ => erlang::unavailable(request.code, &self.target),
                }
            }
            Backend::Local(local) => local.evaluate(request, leader).await,
        }
    }

    /// Interrupts the evaluation in a lane.
    ///
    /// The evaluation returns [`Evaluated::Ended`] unless it has just finished, or [`Evaluated::Lost`] if the node does
    /// not confirm the interruption within a few seconds.
    pub async fn interrupt(&self, lane: Lane) {
        match &self.backend {
            Backend::Remote(remote, _) => remote.interrupt(lane).await,
            Backend::Local(local) => local.interrupt(lane),
        }
    }

    /// Discards contexts and their bindings.
    pub async fn forget(&self, contexts: &[Context]) {
        match &self.backend {
            Backend::Remote(remote, _) => remote.forget(contexts).await,
            Backend::Local(local) => local.forget(contexts),
        }
    }

    /// Waits until the node stops or the connection closes. Never returns if the target is the local node.
    pub async fn lost(&self) {
        match &self.backend {
            Backend::Remote(remote, _) => remote.lost().await,
            Backend::Local(_) if self.target == *self.node.name() => std::future::pending().await,
            Backend::Local(_) => local::wait_for_disconnect(&self.node, &self.target).await,
        }
    }

    /// Returns the completions for `before`, the code up to the cursor.
    pub async fn complete(&self, context: Option<Context>, before: &str) -> Vec<Completion> {
        match &self.backend {
            Backend::Remote(remote, local) => match remote.complete(context, before).await {
                Completions::All(found) => found,
                Completions::Variables(variables) => {
                    let mut found = local.complete(None, before).await;
                    found.extend(variables);
                    found
                }
            },
            Backend::Local(local) => local.complete(context, before).await,
        }
    }
}
