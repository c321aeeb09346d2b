//! The function table. Peers, shells and pages can only call the functions in it.
//!
//! Functions are identified by module, name and arity, like on any Erlang node. Arguments and results are passed as
//! encoded terms, so a call from a peer is decoded directly into the closure's argument types.

pub(crate) mod apply;
mod closure;
mod docs;
mod inline_score;
mod raise;

use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;

use arc_swap::ArcSwap;
use beamline_proto::NodeName;
use beamline_term::codec::{Decoder, encode};
use beamline_term::{Atom, Pid, Term};
use bytes::Bytes;

use crate::function_name::FunctionName;
use crate::process::{EntryPoint, Mfa, detached};

pub(crate) use apply::{CLOSURE_ADVICE, closure_reason, last_element};
pub use closure::Function;
pub(crate) use inline_score::InlineScore;
pub use raise::{Kind, Raise};

/// The calling node of a request that does not identify one. It can only call functions that are open to every node.
pub(crate) const UNKNOWN_CALLER: Atom = Atom::from_static("");

pub(crate) type CallFuture = Pin<Box<dyn Future<Output = Result<Vec<u8>, Raise>> + Send>>;
/// A map with a randomly seeded hasher that is faster than the standard one.
type HashMap<K, V> = std::collections::HashMap<K, V, foldhash::fast::RandomState>;
#[derive(Clone)]
enum Handler {
    Plain(Arc<dyn Fn(Mfa, Bytes) -> CallFuture + Send + Sync>),
    /// A function that also receives its caller.
    WithOrigin(Arc<dyn Fn(Origin, Mfa, Bytes) -> CallFuture + Send + Sync>),
}

/// The access rule that decides which nodes can call a module's functions.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum Access {
    /// Every node that knows the cookie.
    #[default]
    Everybody,
    /// The listed nodes and this node.
    Nodes(Vec<NodeName>),
    /// Only this node.
    Local,
}

impl Access {
    fn allows(&self, caller: &Atom) -> bool {
        match self {
            Access::Everybody => true,
            Access::Nodes(nodes) => nodes.iter().any(|node| node.as_atom() == caller),
            Access::Local => false,
        }
    }
}

/// Information about the caller of a function. See [`Module::function_with_origin`].
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Origin {
    /// The name of the calling node. Empty if a legacy `rpc` request does not include it.
    pub node: Atom,
    /// The caller's group leader, if the request includes it.
    pub group_leader: Option<Pid>,
    /// The process that runs the function, if there is one.
    pub process: Option<Pid>,
}

impl Origin {
    /// Creates an origin with only a node name, for use in tests.
    pub fn new(node: Atom) -> Origin {
        Origin { node, group_leader: None, process: None }
    }
}

/// A module of functions that a node exports.
///
/// ```
/// use beamline::node::{Module, Raise};
/// use beamline::term::atom;
///
/// let module = Module::new("Elixir.Sum")
///     .function("add", |a: i64, b: i64| async move { Ok(a + b) })
///     .function("half", |a: i64| async move {
///         if a % 2 == 0 { Ok(a / 2) } else { Err(Raise::error(atom("odd"))) }
///     });
/// ```
#[derive(Clone)]
pub struct Module {
    name: &'static str,
    access: Access,
    functions: HashMap<(&'static str, usize), Entry>,
    docs: docs::Docs,
    /// The most recently added function.
    last: Option<(&'static str, usize)>,
}

/// A function and its access rule. The rule is stored per function, so that exporting another module with the same name
/// cannot change it.
#[derive(Clone)]
struct Entry {
    function: Arc<ExportedFunction>,
    access: Access,
}

/// An exported function.
pub(crate) struct ExportedFunction {
    mfa: Mfa,
    handler: Handler,
    /// `None` if the function needs a process and can never run inline.
    inline_score: Option<InlineScore>,
}

impl ExportedFunction {
    pub(crate) fn inline_score(&self) -> Option<&InlineScore> {
        self.inline_score.as_ref()
    }
}

/// The available information about a caller.
#[derive(Clone, Copy)]
pub(crate) struct CallerInfo<'a> {
    /// The calling node.
    pub(crate) node: &'a Atom,
    /// Evaluated lazily, because few functions need it.
    pub(crate) group_leader: &'a dyn Fn() -> Option<Pid>,
    /// The process that the function will run in.
    pub(crate) process: Option<&'a Pid>,
}

/// A call that has been dispatched.
pub(crate) struct RunningCall {
    pub(crate) future: CallFuture,
    /// The function, if it was found.
    pub(crate) function: Option<Arc<ExportedFunction>>,
}

impl RunningCall {
    /// Returns the initial call to report for the process that runs this call.
    pub(crate) fn entry_point(&self) -> EntryPoint {
        self.function.as_ref().map_or(EntryPoint::service("undefined"), |function| EntryPoint::Function(function.mfa))
    }

    /// Creates a call that fails without running a function.
    fn refused(raise: impl FnOnce() -> Raise + Send + 'static) -> RunningCall {
        RunningCall { future: Box::pin(async { Err(raise()) }), function: None }
    }
}

impl std::fmt::Debug for Module {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Module").field("name", &self.name).field("functions", &self.functions.keys()).finish()
    }
}

impl Module {
    /// Creates an empty module. The Elixir module `AppB` is named `Elixir.AppB`.
    pub fn new(name: &'static str) -> Module {
        Module {
            name,
            access: Access::Everybody,
            functions: HashMap::default(),
            docs: docs::Docs::default(),
            last: None,
        }
    }

    /// Adds a function, with the arity and argument types of the closure.
    ///
    /// The function must never block its thread, not even occasionally. If its recent calls finished within about 20
    /// µs, it runs in the connection's reader task, where blocking delays all traffic from that peer, including ticks.
    /// Avoid `std::thread::sleep`, synchronous file or database access, contended locks and long computations, and use
    /// [`tokio::task::spawn_blocking`] for such work. Waiting with `.await` is fine: the call then moves to a separate
    /// task.
    ///
    /// ```
    /// # use beamline::node::{Module, Raise};
    /// let module = Module::new("Elixir.Files").function("read", |path: String| async move {
    ///     let read = tokio::task::spawn_blocking(move || std::fs::read_to_string(path)).await;
    ///     Ok(read.map_err(|error| Raise::runtime_error(error.to_string()))??)
    /// });
    /// ```
    pub fn function<Arguments, F: Function<Arguments>>(mut self, name: &'static str, function: F) -> Module {
        let function = Arc::new(function);
        let handler = Handler::Plain(Arc::new(move |mfa: Mfa, arguments| {
            Arc::clone(&function).call(mfa.module, mfa.function, arguments)
        }));
        self.insert(name, F::ARITY, handler, Some(InlineScore::default()));
        self
    }

    fn insert(&mut self, function: &'static str, arity: usize, handler: Handler, inline_score: Option<InlineScore>) {
        let mfa = Mfa { module: self.name, function, arity };
        let name = (function, arity);
        self.last = Some(name);
        let function = Arc::new(ExportedFunction { mfa, handler, inline_score });
        self.functions.insert(name, Entry { function, access: self.access.clone() });
    }

    /// Adds a function that receives its caller's [`Origin`], and its `arity` arguments as untyped terms.
    ///
    /// ```
    /// use beamline::node::{Module, Origin};
    /// use beamline::term::Term;
    ///
    /// let module = Module::new("caller").function_with_origin("node", 0, |origin: Origin, _: Vec<Term>| async move {
    ///     Ok(origin.node.into())
    /// });
    /// ```
    pub fn function_with_origin<F, Fut>(mut self, name: &'static str, arity: usize, function: F) -> Module
    where
        F: Fn(Origin, Vec<Term>) -> Fut + Send + Sync + 'static,
        Fut: Future<Output = Result<Term, Raise>> + Send + 'static,
    {
        self.insert(name, arity, origin_handler(function), Some(InlineScore::default()));
        self
    }

    /// Like [`function_with_origin`](Module::function_with_origin), for a long-running function that receives messages
    /// in the spawned process. It never runs in the reader task.
    pub(crate) fn process<F, Fut>(mut self, name: &'static str, arity: usize, function: F) -> Module
    where
        F: Fn(Origin, Vec<Term>) -> Fut + Send + Sync + 'static,
        Fut: Future<Output = Result<Term, Raise>> + Send + 'static,
    {
        self.insert(name, arity, origin_handler(function), None);
        self
    }

    /// Sets which nodes can call the functions in this `Module` value. Defaults to every node that knows the cookie.
    ///
    /// Other functions that the node exports under the same module name are not affected.
    pub fn access(mut self, access: Access) -> Module {
        self.functions.values_mut().for_each(|entry| entry.access = access.clone());
        self.access = access;
        self
    }

    /// The old name of [`function_with_origin`](Module::function_with_origin).
    #[deprecated(since = "0.2.0", note = "use `function_with_origin`")]
    pub fn function_from<F, Fut>(self, name: &'static str, arity: usize, function: F) -> Module
    where
        F: Fn(Origin, Vec<Term>) -> Fut + Send + Sync + 'static,
        Fut: Future<Output = Result<Term, Raise>> + Send + 'static,
    {
        self.function_with_origin(name, arity, function)
    }
}

/// Wraps a function that takes an [`Origin`] and untyped arguments.
fn origin_handler<F, Fut>(function: F) -> Handler
where
    F: Fn(Origin, Vec<Term>) -> Fut + Send + Sync + 'static,
    Fut: Future<Output = Result<Term, Raise>> + Send + 'static,
{
    let function = Arc::new(function);
    Handler::WithOrigin(Arc::new(move |origin, mfa: Mfa, arguments: Bytes| -> CallFuture {
        let function = Arc::clone(&function);
        Box::pin(async move {
            let list = Decoder::new(&arguments).term().ok().and_then(|list| Some(list.as_list()?.to_vec()));
            let result = match list {
                Some(list) => function(origin, list).await,
                None => Err(Raise::function_clause()),
            };
            let value = result.map_err(|raise| raise.with_frame(mfa, arguments))?;
            let mut out = Vec::new();
            encode::term(&mut out, &value);
            Ok(out)
        })
    }))
}

/// A [`FunctionName`] borrowed from a request, so that most lookups need no copy.
#[derive(Clone, Copy)]
pub(crate) struct FunctionNameRef<'a> {
    pub(crate) module: &'a str,
    pub(crate) function: &'a str,
}

impl FunctionNameRef<'_> {
    /// Returns `None` if the names are not valid atoms.
    fn to_name(self) -> Option<FunctionName> {
        Some(FunctionName { module: Atom::new(self.module).ok()?, function: Atom::new(self.function).ok()? })
    }
}

impl<'a> From<&'a FunctionName> for FunctionNameRef<'a> {
    fn from(FunctionName { module, function }: &'a FunctionName) -> FunctionNameRef<'a> {
        FunctionNameRef { module: module.as_str(), function: function.as_str() }
    }
}

/// The table of a node's exported modules.
#[derive(Default)]
pub(crate) struct FunctionTable(ArcSwap<HashMap<&'static str, Module>>);

impl FunctionTable {
    #[cfg(test)]
    fn new(modules: impl IntoIterator<Item = Module>) -> FunctionTable {
        let table = FunctionTable::default();
        modules.into_iter().for_each(|module| table.add(module));
        table
    }

    /// Adds a module. If one with this name exists, its other functions are kept, with their access rules.
    pub(crate) fn add(&self, module: Module) {
        self.0.rcu(|modules| {
            let mut modules = HashMap::clone(modules);
            let module = module.clone();
            modules
                .entry(module.name)
                .and_modify(|old| {
                    old.functions.extend(module.functions.clone());
                    old.docs.extend(module.docs.clone());
                })
                .or_insert(module);
            modules
        });
    }

    /// Drops all functions and the values that they capture.
    pub(crate) fn clear(&self) {
        self.0.store(Arc::default());
    }

    pub(crate) fn has_module(&self, name: &Atom) -> bool {
        self.0.load().contains_key(name.as_str())
    }

    /// Returns the name and arity of each function in a module.
    pub(crate) fn exports(&self, module: &Atom) -> Vec<(Atom, usize)> {
        let atoms =
            |module: &Module| module.functions.keys().map(|(name, arity)| (Atom::from_static(name), *arity)).collect();
        self.0.load().get(module.as_str()).map(atoms).unwrap_or_default()
    }

    /// Returns the names of all modules.
    pub(crate) fn modules(&self) -> Vec<Atom> {
        self.0.load().keys().map(|name| Atom::from_static(name)).collect()
    }

    /// Calls a function. `arguments` is an encoded list.
    pub(crate) fn call(&self, name: &FunctionName, arguments: Bytes, caller: &Atom, local_node: &Atom) -> CallFuture {
        let caller_info = CallerInfo { node: caller, group_leader: &|| None, process: None };
        self.start(name.into(), arguments, caller_info, local_node).future
    }

    /// Like [`FunctionTable::call`], but also returns the function, whose timing history decides where it runs.
    pub(crate) fn start(
        &self,
        named: FunctionNameRef<'_>,
        arguments: Bytes,
        caller_info: CallerInfo<'_>,
        local_node: &Atom,
    ) -> RunningCall {
        self.start_nested(named, arguments, caller_info, local_node, 0)
    }

    /// Starts a call that was wrapped in `depth` calls of `apply`.
    fn start_nested(
        &self,
        named: FunctionNameRef<'_>,
        arguments: Bytes,
        caller_info: CallerInfo<'_>,
        local_node: &Atom,
        depth: usize,
    ) -> RunningCall {
        let caller = caller_info.node;
        let modules = self.0.load();
        let entry = modules.get(named.module).and_then(|module| {
            // Shorten the keys' lifetime, so that they can be compared with the borrowed name.
            let functions: &HashMap<(&str, usize), _> = &module.functions;
            functions.get(&(named.function, apply::length(&arguments).ok()?))
        });
        let Some(Entry { function, access }) = entry else {
            return match apply::unwrap(named, &arguments) {
                Ok(Some((name, arguments))) if depth < apply::MAX_DEPTH => {
                    self.start_nested((&name).into(), arguments, caller_info, local_node, depth + 1)
                }
                Ok(_) => match named.to_name() {
                    Some(name) => RunningCall::refused(|| Raise::undefined(name, arguments)),
                    None => RunningCall::refused(|| Raise::error(Term::atom("badarg"))),
                },
                Err(error) => RunningCall::refused(|| error.into_raise()),
            };
        };
        if caller != local_node && !access.allows(caller) {
            return RunningCall::refused(|| Raise::error(Term::atom("access_denied")));
        }
        // A slow function would keep the whole read buffer alive, so detach its arguments.
        let is_quick = function.inline_score().is_some_and(InlineScore::is_quick);
        let arguments = if is_quick { arguments } else { detached(arguments) };
        let future = match &function.handler {
            Handler::Plain(handler) => handler(function.mfa, arguments),
            Handler::WithOrigin(handler) => {
                let (node, group_leader, process) =
                    (caller.clone(), (caller_info.group_leader)(), caller_info.process.cloned());
                let origin = Origin { node, group_leader, process };
                handler(origin, function.mfa, arguments)
            }
        };
        RunningCall { future, function: Some(Arc::clone(function)) }
    }
}
