//! Dispatches the function calls of a prompt. Each becomes one call to a node's function table, except for a few that
//! concern the prompt's own node.

mod multicall;
mod send;
mod time;

use std::collections::HashSet;
use std::hash::{BuildHasher as _, RandomState};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use beamline_elixir::{Call, Exception};
use beamline_node::internal::explanation;
use beamline_node::{AliasKind, CallError, ErrorChain, Node};
use beamline_proto::NodeName;
use beamline_term::{Atom, Term, atom};
use beamline_util::lock;
use tokio::sync::oneshot;

use crate::remsh::group_leaders::GroupLeaders;
use crate::remsh::mailbox::Mailbox;
use crate::remsh::wrappers::{ErlangEquivalent, erlang_equivalent};

/// Effectively unlimited, because the user can press Ctrl-C.
const CALL_TIMEOUT: Duration = Duration::from_secs(24 * 60 * 60);

/// The target of a prompt's calls, and the permissions that they have.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub enum CallScope {
    /// The operator of the local node. The prompt can also connect to nodes and call them.
    Own,
    /// A tool attached to another node. Calls go to that node, and `:rpc.call` goes directly to the node that it names.
    Other(NodeName),
    /// A remote user from the given node. The prompt can only call local functions that this peer is allowed to call.
    Guest(NodeName),
}

/// The dispatcher for the function calls of a prompt.
#[derive(Debug, Clone)]
pub struct Dispatcher {
    node: Node,
    scope: CallScope,
    mailbox: Arc<Mailbox>,
    leaders: Option<Arc<dyn GroupLeaders>>,
    /// The Elixir wrappers that the target lacks. A BEAM node searches its disk on every call to a missing module.
    missing: Arc<Mutex<HashSet<(Atom, Atom, usize)>>>,
}

impl Dispatcher {
    pub(crate) fn new(node: &Node, scope: CallScope) -> Dispatcher {
        Dispatcher {
            node: node.clone(),
            scope,
            mailbox: Arc::new(Mailbox::start(node)),
            leaders: None,
            missing: Arc::default(),
        }
    }

    /// Sets the group leaders that handle the I/O of remote functions.
    pub(crate) fn with_group_leaders(self, leaders: Arc<dyn GroupLeaders>) -> Dispatcher {
        Dispatcher { leaders: Some(leaders), ..self }
    }

    /// Returns the mailbox of `self()`.
    pub(crate) fn mailbox(&self) -> &Mailbox {
        &self.mailbox
    }

    /// Returns the name of the target node.
    pub fn target(&self) -> &NodeName {
        match &self.scope {
            CallScope::Other(target) => target,
            CallScope::Own | CallScope::Guest(_) => self.node.name(),
        }
    }

    /// Returns the local node, which makes the calls.
    pub fn node(&self) -> &Node {
        &self.node
    }

    /// Returns the scope of the calls.
    pub fn scope(&self) -> &CallScope {
        &self.scope
    }

    /// Calls a function on `node`, or on the target if `node` is `None`. The function is killed if the call times out
    /// or is dropped.
    pub(crate) async fn call_on(
        &self,
        node: Option<&NodeName>,
        function: (Atom, Atom),
        arguments: Vec<Term>,
        timeout: Option<Duration>,
    ) -> Result<Term, CallError> {
        let timeout = timeout.unwrap_or(CALL_TIMEOUT);
        self.new_call(node.unwrap_or(self.target()), function, arguments, timeout).await?.kill_on_drop().await
    }

    /// Creates a call with the prompt's group leader and permissions.
    async fn new_call(
        &self,
        node: &NodeName,
        function: (Atom, Atom),
        arguments: Vec<Term>,
        timeout: Duration,
    ) -> Result<beamline_node::Call<Term>, CallError> {
        let mut call = self.node.call(node, function, arguments).timeout(timeout);
        if let Some(leaders) = &self.leaders {
            let Ok(leader) = tokio::time::timeout(timeout, leaders.on(node)).await else {
                return Err(CallError::timeout(node.clone(), timeout));
            };
            call = call.group_leader(&leader?);
        }
        Ok(match &self.scope {
            CallScope::Guest(guest) => call.on_behalf_of(guest),
            CallScope::Own | CallScope::Other(_) => call,
        })
    }

    /// Performs a call to a function that is not built into the language.
    ///
    /// # Errors
    /// Returns an Elixir exception if the function fails or the node cannot be reached.
    pub async fn call(&self, call: Call) -> Result<Term, Exception> {
        let Some(module) = &call.module else { return Err(call.undefined()) };
        let arguments = call.arguments.as_slice();
        match (module.as_str(), call.function.as_str(), arguments) {
            ("erlang", "self", []) => return Ok(self.mailbox.pid().clone().into()),
            // Random numbers and references are generated locally, because not every node exports these functions.
            ("rand", "uniform", [Term::Integer(max @ 1..)]) => {
                return Ok((RandomState::new().hash_one(max) % max.unsigned_abs() + 1).into());
            }
            ("erlang", "make_ref", []) => return self.make_ref().await,
            ("Elixir.Process", "sleep", [time]) => return time::sleep(time).await,
            ("Elixir.DateTime", "utc_now", []) => return time::utc_now(self).await,
            // The `self()` process only exists on the local node.
            ("Elixir.Process", "alive?", [Term::Pid(pid)]) | ("erlang", "is_process_alive", [Term::Pid(pid)])
                if pid == self.mailbox.pid() =>
            {
                return Ok(true.into());
            }
            ("Elixir.Process", "info", [Term::Pid(pid), ..]) | ("erlang", "process_info", [Term::Pid(pid), ..])
                if pid == self.mailbox.pid() =>
            {
                let (own, name) = (self.node.name(), (atom("erlang"), atom("process_info")));
                let reply = self.call_on(Some(own), name, call.arguments.clone(), None).await;
                return reply.map_err(|error| to_exception(&call, error));
            }
            ("erlang", "node", []) => return Ok(self.target().to_atom().into()),
            ("erlang", "node", [Term::Pid(pid)]) => return Ok(pid.node().clone().into()),
            ("erlang", "node", [Term::Reference(reference)]) => return Ok(reference.node().clone().into()),
            ("rpc" | "erpc", "call", [node, module, function, list] | [node, module, function, list, _]) => {
                return self.rpc_call(&call, node, (module, function), list, arguments.get(4)).await;
            }
            _ => {}
        }
        if self.scope == CallScope::Own
            && let Some(value) = self.call_as_operator(&call).await
        {
            return value;
        }
        self.call_target(module, &call).await
    }

    /// Creates a unique reference, which requires a process.
    async fn make_ref(&self) -> Result<Term, Exception> {
        let (sender, receiver) = oneshot::channel();
        self.node.spawn(move |me| async move {
            // The caller may have cancelled.
            let _ = sender.send(me.alias(AliasKind::Explicit));
        });
        let stopped = |_| Exception::error("RuntimeError", "the shell's node has stopped");
        receiver.await.map(Term::from).map_err(stopped)
    }

    /// Calls a function on the target. If it is an Elixir function that the node lacks, calls its Erlang equivalent.
    async fn call_target(&self, module: &Atom, call: &Call) -> Result<Term, Exception> {
        let equivalent = erlang_equivalent(module.as_str(), call.function.as_str(), call.arguments.len());
        let key = (module.clone(), call.function.clone(), call.arguments.len());
        let missing = || lock(&self.missing);
        if let Some(equivalent) = &equivalent
            && missing().contains(&key)
            && let Some(result) = self.call_equivalent(equivalent, call).await
        {
            return result;
        }
        let name = (module.clone(), call.function.clone());
        let error = match self.call_on(None, name, call.arguments.clone(), None).await {
            Ok(value) => return Ok(value),
            Err(error) => error,
        };
        if let Some(equivalent) = &equivalent
            && is_undefined(call, &error)
            && let Some(result) = self.call_equivalent(equivalent, call).await
        {
            missing().insert(key);
            return result;
        }
        // A Rust node exports none of these, so the prompt runs them itself.
        match (module.as_str(), call.function.as_str(), call.arguments.len()) {
            ("rpc", "multicall", 3..=5) if is_undefined(call, &error) => multicall::rpc(self, call).await,
            ("erpc", "multicall", 4 | 5) if is_undefined(call, &error) => multicall::erpc(self, call).await,
            ("erlang", "send", 2) | ("Elixir.Process", "send", 3) if is_undefined(call, &error) => {
                send::send(self, call).await
            }
            ("timer", "sleep", 1) if is_undefined(call, &error) => time::sleep(&call.arguments[0]).await,
            _ => Err(self.explain_failure(None, call, error).await),
        }
    }

    /// Returns `None` if the Erlang function is undefined too.
    async fn call_equivalent(&self, equivalent: &ErlangEquivalent, call: &Call) -> Option<Result<Term, Exception>> {
        let name = (atom(equivalent.module), atom(equivalent.function));
        let result = self.call_on(None, name.clone(), call.arguments.clone(), None).await;
        let call = Call { module: Some(name.0), function: name.1, arguments: call.arguments.clone() };
        match result {
            Ok(value) => Some(Ok(equivalent.convert_result(value))),
            Err(error) if is_undefined(&call, &error) => None,
            Err(error) => Some(Err(self.explain_failure(None, &call, error).await)),
        }
    }

    /// Converts a call error into an exception, with suggestions if a function is undefined. `node` defaults to the
    /// target.
    async fn explain_failure(&self, node: Option<&NodeName>, call: &Call, error: CallError) -> Exception {
        let CallError::Raised { reason, stack, .. } = &error else { return to_exception(call, error) };
        if !reason.is_atom("undef") {
            return to_exception(call, error);
        }
        // The undefined function can be a nested call rather than the one that was typed.
        let (module, function, arity) = top_frame(stack)
            .or_else(|| Some((call.module.clone()?, call.function.clone(), call.arguments.len())))
            .unwrap_or((atom("nil"), call.function.clone(), call.arguments.len()));
        if arity == 1 && changes_connections(module.as_str(), function.as_str()) {
            let target = node.unwrap_or(self.target());
            let message = format!(
                "a remote call cannot make {target} connect or disconnect; to join two nodes, connect your own \
                 visible node to both, or configure discovery"
            );
            return Exception::error("RuntimeError", message);
        }
        let exports = self.exports_of(node, &module).await;
        Exception::undefined(module.as_str(), function.as_str(), arity, &exports)
    }

    /// Implements `:rpc.call` and `:erpc.call`.
    async fn rpc_call(
        &self,
        call: &Call,
        node: &Term,
        (module, function): (&Term, &Term),
        list: &Term,
        timeout: Option<&Term>,
    ) -> Result<Term, Exception> {
        let (Some(node), Some(module), Some(function), Some(list)) =
            (node.as_atom(), module.as_atom(), function.as_atom(), list.as_list())
        else {
            return Err(Exception::error(
                "ArgumentError",
                "expected a node, a module, a function and a list of arguments",
            ));
        };
        let node = self.callable_node(node)?;
        let name = (module.clone(), function.clone());
        let result = self.call_within(&node, name, list.to_vec(), timeout.and_then(Term::as_u64)).await;
        match (result, call.module.as_ref().is_some_and(|module| module == "rpc")) {
            (Ok(value), _) => Ok(value),
            (Err(error), true) => Ok(badrpc(error)),
            (Err(error), false) => {
                let (module, function) = (Some(module.clone()), function.clone());
                let call = Call { module, function, arguments: list.to_vec() };
                Err(self.explain_failure(Some(&node), &call, error).await)
            }
        }
    }

    /// Parses a node's name, and checks that this prompt is allowed to call that node.
    fn callable_node(&self, node: &Atom) -> Result<NodeName, Exception> {
        let node = NodeName::from_atom(node).map_err(|error| Exception::error("ArgumentError", error.to_string()))?;
        if matches!(self.scope, CallScope::Guest(_)) && node != *self.node.name() {
            let message = format!(
                "a remote shell on {} cannot call other nodes; call {node} from your own node",
                self.node.name()
            );
            return Err(Exception::error("RuntimeError", message));
        }
        Ok(node)
    }

    /// Calls a function with the user's own timeout, if any. As in OTP, that does not stop the function.
    async fn call_within(
        &self,
        node: &NodeName,
        function: (Atom, Atom),
        arguments: Vec<Term>,
        millis: Option<u64>,
    ) -> Result<Term, CallError> {
        match millis {
            Some(millis) => self.new_call(node, function, arguments, Duration::from_millis(millis)).await?.await,
            None => self.call_on(Some(node), function, arguments, None).await,
        }
    }

    /// Handles the calls that only the node's own prompt is allowed to make.
    async fn call_as_operator(&self, call: &Call) -> Option<Result<Term, Exception>> {
        let module = call.module.as_ref()?.as_str();
        Some(Ok(match (module, call.function.as_str(), call.arguments.as_slice()) {
            ("Elixir.Node", "connect", [peer]) | ("net_kernel", "connect_node", [peer]) => match peer_name(peer) {
                Ok(Some(peer)) => self.connect(&peer).await,
                Ok(None) => false.into(),
                Err(error) => return Some(Err(error)),
            },
            ("Elixir.Node", "disconnect", [peer]) | ("erlang", "disconnect_node", [peer]) => match peer_name(peer) {
                Ok(peer) => peer.is_some_and(|peer| self.node.disconnect(&peer)).into(),
                Err(error) => return Some(Err(error)),
            },
            ("Elixir.Node", "ping", [peer]) | ("net_adm", "ping", [peer]) => match peer_name(peer) {
                Ok(Some(peer)) if self.node.ping(&peer).await.is_ok() => Term::atom("pong"),
                Ok(_) => Term::atom("pang"),
                Err(error) => return Some(Err(error)),
            },
            ("erlang", "send", [_, _]) | ("Elixir.Process", "send", [_, _, _]) => {
                return Some(send::send(self, call).await);
            }
            ("global", "whereis_name", [name]) => match self.node.global().whereis(name) {
                Some(pid) => pid.into(),
                None => Term::atom("undefined"),
            },
            ("global", "registered_names", []) => {
                Term::list(self.node.global().names().into_iter().map(|(name, _)| name))
            }
            ("Elixir.Process", "whereis", [Term::Atom(name)]) => match self.node.whereis(name.as_str()) {
                Some(pid) => pid.into(),
                None => Term::atom("nil"),
            },
            ("Elixir.Process", "alive?", [Term::Pid(pid)]) if pid.node() == self.node.name().as_atom() => {
                self.node.is_alive(pid).into()
            }
            _ => return None,
        }))
    }

    /// Connects to `peer` and returns `true` or `false`, like `Node.connect`.
    async fn connect(&self, peer: &NodeName) -> Term {
        if peer == self.node.name() {
            return true.into();
        }
        match self.node.connect(peer).await {
            Ok(()) => true.into(),
            Err(error) => {
                tracing::warn!("{}", ErrorChain(&error));
                false.into()
            }
        }
    }
}

/// Parses the argument of `Node.connect` and its relatives. As in OTP, an atom that no node can have is not an error.
fn peer_name(argument: &Term) -> Result<Option<NodeName>, Exception> {
    let Some(name) = argument.as_atom() else {
        let message = format!("a node name must be an atom, such as :\"app@127.0.0.1\", got: {argument}");
        return Err(Exception::error("ArgumentError", message));
    };
    Ok(NodeName::from_atom(name).inspect_err(|error| tracing::warn!("{error}")).ok())
}

/// Returns whether a function opens or closes a connection. A Rust node exports none of these.
fn changes_connections(module: &str, function: &str) -> bool {
    matches!(
        (module, function),
        ("Elixir.Node", "connect" | "disconnect") | ("net_kernel", "connect_node") | ("erlang", "disconnect_node")
    )
}

/// Converts a call error into the value that `:rpc.call` returns.
fn badrpc(error: CallError) -> Term {
    let exit = |reason: Term| Term::from((atom("EXIT"), reason));
    let reason = match error {
        CallError::Thrown { value, .. } => return value,
        CallError::Raised { reason, stack, .. } => exit((reason, stack).into()),
        CallError::Exited { reason, .. } => exit(reason),
        CallError::Timeout { .. } | CallError::NotSent { .. } => Term::atom("timeout"),
        CallError::Rejected { reason, .. } => reason.into(),
        CallError::Connect(_) | CallError::NodeDown { .. } => Term::atom("nodedown"),
        other => exit(ErrorChain(&other).to_string().into()),
    };
    (atom("badrpc"), reason).into()
}

/// Returns the module, function and arity of the top stack frame.
fn top_frame(stack: &Term) -> Option<(Atom, Atom, usize)> {
    let first = stack.as_list()?.iter().next()?;
    let [Term::Atom(module), Term::Atom(function), last, ..] = first.as_tuple()? else { return None };
    let arity = match last.as_list() {
        Some(arguments) => arguments.len(),
        None => usize::try_from(last.as_u64()?).ok()?,
    };
    Some((module.clone(), function.clone(), arity))
}

/// Returns whether the called function itself is undefined, rather than one that it calls.
fn is_undefined(call: &Call, error: &CallError) -> bool {
    let CallError::Raised { reason, stack, .. } = error else { return false };
    reason.is_atom("undef")
        && top_frame(stack).is_none_or(|(module, function, arity)| {
            Some(&module) == call.module.as_ref() && function == call.function && arity == call.arguments.len()
        })
}

/// Converts a call error into an exception.
fn to_exception(call: &Call, error: CallError) -> Exception {
    match error {
        CallError::Raised { reason, stack, .. } => raised_exception(call, &reason, &stack),
        CallError::Thrown { value, .. } => Exception::Throw(value),
        CallError::Exited { reason, .. } => Exception::Exit(reason),
        other => Exception::error("ErlangError", format!("the call failed: {}", ErrorChain(&other))),
    }
}

/// Converts an Erlang error reason into the matching Elixir exception.
fn raised_exception(call: &Call, reason: &Term, stack: &Term) -> Exception {
    if let Some(map) = reason.as_map()
        && let Some(name) = map.struct_name()
    {
        let name = name.as_str();
        let name = name.strip_prefix("Elixir.").unwrap_or(name);
        let message = match map.get_atom("message").and_then(Term::as_str) {
            Some(message) => message.to_owned(),
            None => reason.to_string(),
        };
        return Exception::error(name, message);
    }
    let cause = explanation(stack).map(|cause| format!("\n\n{cause}")).unwrap_or_default();
    match reason.as_atom().map(Atom::as_str) {
        Some("undef") => call.undefined(),
        Some("badarg") => Exception::error("ArgumentError", "argument error"),
        Some("badarith") => Exception::error("ArithmeticError", "bad argument in arithmetic expression"),
        Some("function_clause") => {
            let module = call.module.clone().map_or_else(String::new, |module| Term::from(module).to_string());
            let name = format!("{module}.{}/{}", call.function.as_str(), call.arguments.len());
            let given: String = call.arguments.iter().map(|argument| format!("\n    {argument}")).collect();
            let given = if given.is_empty() { given } else { format!("\n\nThe arguments were:\n{given}") };
            Exception::error("FunctionClauseError", format!("no function clause matching in {name}{cause}{given}"))
        }
        Some("access_denied") => {
            Exception::error("RuntimeError", "you are not allowed to call this function (access_denied)")
        }
        _ => Exception::error("ErlangError", format!("Erlang error: {reason}{cause}")),
    }
}
