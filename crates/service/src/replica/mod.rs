//! A node's replicas. Each is a process in its service's `pg` group, which starts a [`session`] for every client.

mod lone_call;
mod reporter;
mod session;
mod statistics;

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, Weak};

use arc_swap::ArcSwap;
use beamline_node::internal::hosting;
use beamline_node::{Module, Node, PgError};
use beamline_term::{Atom, Pid, Term, atom};
use beamline_util::lock;
use bytes::Bytes;
use tokio::sync::OnceCell;

pub use self::lone_call::MAX_INLINE_SIZE;
use self::session::Session;
use self::statistics::FunctionStatistics;
use crate::channel::{Peer, listen};
use crate::context::{Messenger, add_messenger};
use crate::level::report_outdated;
use crate::running::CallTable;
use crate::status::{self, ReplicaStatus};
use crate::{HashMap, SCOPE, frame, packing};

/// The number of sessions that a replica keeps. Further clients ask again until there is room.
const MAX_CLIENTS: u64 = 10_000;

/// The replicas of one node, by service.
#[derive(Default)]
struct Replicas(Mutex<BTreeMap<&'static str, Arc<Replica>>>);

/// One service on this node.
struct Replica {
    node: Node,
    name: &'static str,
    exports: ArcSwap<Exports>,
    /// The statistics of the calls that match no function.
    undefined: Arc<FunctionStatistics>,
    clients: AtomicU64,
    /// The running calls of each session, with its client's node.
    calls: Mutex<Vec<(Atom, Weak<CallTable>)>>,
    /// The process that has joined the service's group.
    has_joined: OnceCell<Option<Pid>>,
}

/// The functions of a replica. Serving another module under its name replaces this.
#[derive(Default)]
struct Exports {
    functions: HashMap<(Atom, usize), Arc<FunctionStatistics>>,
    /// The term of the `READY` frame.
    description: Vec<u8>,
    work: Work,
}

/// What the functions of a replica do.
#[derive(Clone, Copy, Default, PartialEq)]
pub(crate) enum Work {
    #[default]
    Any,
    Forwarding,
}

/// Serves a module whose functions only pass a request on, and so can run in a session's task. They must yield before
/// they decode a reply above [`MAX_INLINE_SIZE`], which moves them to another task.
pub async fn serve_forwarder(node: &Node, module: Module) -> Result<(), PgError> {
    serve(node, module, Work::Forwarding).await
}

pub(crate) async fn serve(node: &Node, module: Module, work: Work) -> Result<(), PgError> {
    let pg = node.pg(SCOPE)?;
    let name = module.name();
    crate::context::mark_service(&module);
    node.export(module);
    let replicas = node.extension::<Replicas>();
    node.export(status_module(Arc::downgrade(&replicas)));
    let replica = {
        let mut replicas = lock(&replicas.0);
        let replica = replicas.entry(name).or_insert_with(|| Replica::new(node, name));
        replica.read_exports(work);
        Arc::clone(replica)
    };
    let listener = Arc::clone(&replica);
    let join = || listen(node, pg, name, "replica", move |client| listener.accept(client));
    replica.has_joined.get_or_init(join).await;
    Ok(())
}

/// Returns this node's replica of a service, also after it has left its group.
pub(crate) fn local(node: &Node, service: &str) -> Option<Pid> {
    lock(&node.extension::<Replicas>().0).get(service)?.has_joined.get()?.clone()
}

fn status_module(replicas: Weak<Replicas>) -> Module {
    let list = move || {
        let mut statuses = Vec::new();
        if let Some(replicas) = replicas.upgrade() {
            statuses.extend(lock(&replicas.0).values().map(|replica| replica.status()));
        }
        async { Ok(statuses) }
    };
    Module::new(status::MODULE).function("list", list).doc("Returns the services that this node serves.").built_in()
}

impl Replica {
    fn new(node: &Node, name: &'static str) -> Arc<Replica> {
        let replica = Arc::new(Replica {
            node: node.weak(),
            name,
            exports: ArcSwap::default(),
            undefined: FunctionStatistics::new(node, name, "undefined".to_owned()),
            clients: AtomicU64::new(0),
            calls: Mutex::default(),
            has_joined: OnceCell::new(),
        });
        node.add_reporter(Arc::downgrade(&replica) as _);
        add_messenger(Arc::downgrade(&replica) as _);
        replica
    }

    /// Updates the exports from the node's function table. Known functions keep their statistics.
    fn read_exports(&self, work: Work) {
        let old = self.exports.load();
        let mut names = self.node.exports(self.name);
        names.sort();
        let mut functions = HashMap::default();
        let mut idempotent = Vec::new();
        for (name, arity) in names {
            if self.node.is_idempotent(self.name, name.as_str(), arity) {
                idempotent.push(Term::from((name.clone(), arity as u64)));
            }
            let statistics = match old.functions.get(&(name.clone(), arity)) {
                Some(statistics) => Arc::clone(statistics),
                None => FunctionStatistics::new(&self.node, self.name, format!("{}/{arity}", name.as_str())),
            };
            functions.insert((name, arity), statistics);
        }
        let description = frame::encoded(&Term::map([
            (Term::atom("idempotent"), Term::list(idempotent)),
            // A client of 0.1.7 sends no hints without this key.
            (Term::atom("hints"), true.into()),
            (Term::atom("newest_packing"), packing::NEWEST_VERSION.into()),
        ]));
        self.exports.store(Arc::new(Exports { functions, description, work }));
    }

    fn accept(self: &Arc<Self>, client: Peer) -> bool {
        if client.level.is_outdated() {
            report_outdated(&self.node, "a client", &client.pid);
            return false;
        }
        if self.clients.load(Ordering::Relaxed) >= MAX_CLIENTS {
            return false;
        }
        let session = Session::new(Arc::clone(self), client);
        hosting::spawn_system_process(&self.node, "service_session", |me| session.run(me));
        true
    }

    fn status(&self) -> ReplicaStatus {
        let mut functions = Vec::new();
        for ((name, arity), statistics) in &self.exports.load().functions {
            functions.push(statistics.status(name.as_str(), *arity));
        }
        functions.sort_by(|one, other| (&one.name, one.arity).cmp(&(&other.name, other.arity)));
        ReplicaStatus {
            service: atom(self.name),
            clients: self.clients.load(Ordering::Relaxed),
            functions,
            undefined: self.undefined.rejected(),
        }
    }
}

impl Messenger for Replica {
    fn deliver(&self, to: &Pid, message: &[u8]) -> bool {
        let can_reach = self.node.can_reach(to);
        if can_reach {
            hosting::send_now(&self.node, to.clone(), Bytes::copy_from_slice(message));
        }
        can_reach
    }
}
