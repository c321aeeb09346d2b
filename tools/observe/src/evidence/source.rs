//! One run of one node as a source of evidence. All viewers share it, and so share its budget.

use std::collections::HashMap;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use beamline_node::{CallError, Node, NodeName};
use beamline_scripts::PacedScript;
use beamline_term::Term;
use serde::de::DeserializeOwned;
use tokio::sync::oneshot;
use tokio::task::JoinSet;
use tokio::time::Instant;

use super::budget::{Activity, Budget};
use super::resources::ResourceReader;
use super::scan::Scanner;
use crate::client::NodeClient;
use crate::error::QueryError;
use crate::identity::{Identity, Kind};
use crate::process::describe::MAX_TRANSLATED_BYTES;
use crate::sampler::{Sampler, lock};

/// After a dictionary has proved too large to copy, only those of processes up to this size are copied.
const SMALL_PROCESS_BYTES: u64 = 16 << 10;

/// How long a one-off report keeps the larger budget after its last request.
const ONE_OFF_TIME: Duration = Duration::from_secs(10);

/// The sources of a sampler's nodes.
pub(crate) struct Sources {
    clock: Arc<Clock>,
    nodes: Mutex<HashMap<NodeName, Arc<Source>>>,
    /// These end with the sampler.
    tasks: Mutex<JoinSet<()>>,
}

struct Clock {
    /// The times in all evidence count from this.
    start: Instant,
    one_off_until: Mutex<Option<Instant>>,
}

pub(crate) struct Source {
    pub(crate) name: NodeName,
    pub(crate) identity: Arc<Identity>,
    pub(super) scanner: Scanner,
    pub(super) resources: ResourceReader,
    node: Node,
    clock: Arc<Clock>,
    has_large_dictionary: AtomicBool,
}

impl Default for Sources {
    fn default() -> Sources {
        let clock = Clock { start: Instant::now(), one_off_until: Mutex::default() };
        Sources { clock: Arc::new(clock), nodes: Mutex::default(), tasks: Mutex::default() }
    }
}

impl Sources {
    pub(crate) fn of(sampler: &Sampler) -> Arc<Sources> {
        sampler.attachment()
    }

    /// Returns the source of a member. A restart of the node gives a new one.
    pub(crate) fn node(sampler: &Sampler, name: &NodeName, identity: &Arc<Identity>) -> Arc<Source> {
        let sources = Sources::of(sampler);
        let mut nodes = lock(&sources.nodes);
        if let Some(source) = nodes.get(name).filter(|source| source.identity.creation == identity.creation) {
            return Arc::clone(source);
        }
        nodes.retain(|name, _| sampler.peek_member(name).is_some());
        let source = Arc::new(Source {
            name: name.clone(),
            identity: Arc::clone(identity),
            scanner: Scanner::default(),
            resources: ResourceReader::default(),
            node: sampler.node().clone(),
            clock: Arc::clone(&sources.clock),
            has_large_dictionary: AtomicBool::new(false),
        });
        nodes.insert(name.clone(), Arc::clone(&source));
        source
    }

    /// Runs a query that must not start again from the beginning whenever its viewer reloads.
    pub(crate) fn spawn<T: Send + 'static>(
        &self,
        query: impl Future<Output = T> + Send + 'static,
    ) -> oneshot::Receiver<T> {
        let (sender, result) = oneshot::channel();
        let mut tasks = lock(&self.tasks);
        while tasks.try_join_next().is_some() {}
        tasks.spawn(async move { drop(sender.send(query.await)) });
        result
    }

    /// Grants the budget of a one-off report for a while.
    pub(crate) fn hurry(&self) {
        *lock(&self.clock.one_off_until) = Some(Instant::now() + ONE_OFF_TIME);
    }
}

impl Source {
    pub(crate) fn now(&self) -> Duration {
        self.clock.start.elapsed()
    }

    pub(crate) fn instant(&self, time: Duration) -> Instant {
        self.clock.start + time
    }

    pub(crate) fn is_rust(&self) -> bool {
        self.identity.kind == Kind::Rust
    }

    pub(crate) fn client(&self) -> NodeClient<'_> {
        NodeClient::new(&self.node, &self.name)
    }

    pub(super) fn budget(&self) -> Budget {
        let quota = self.resources.latest().and_then(|resources| Some(resources.cpu.as_ref()?.cores));
        Budget {
            cores: quota.unwrap_or(f64::MAX).min(self.identity.schedulers as f64),
            is_one_off: lock(&self.clock.one_off_until).is_some_and(|until| Instant::now() < until),
        }
    }

    /// Returns the least time from the start of a run that has used `cost` to the start of the next.
    pub(crate) fn period(&self, activity: Activity, cost: Duration) -> Duration {
        self.budget().period(activity, cost)
    }

    /// Returns whether larger processes are no longer asked for their initial call.
    pub(crate) fn has_large_dictionary(&self) -> bool {
        self.has_large_dictionary.load(Relaxed)
    }

    /// Runs a script within the budget. Returns its value, and the time that the node has used for it.
    pub(super) async fn run<T: DeserializeOwned>(
        &self,
        (script, question): (&mut PacedScript, &str),
        activity: Activity,
        variables: Vec<(&'static str, Term)>,
        timeout: Duration,
    ) -> Result<(T, Duration), QueryError> {
        loop {
            let is_careful = self.has_large_dictionary();
            let max_translated = if is_careful { SMALL_PROCESS_BYTES } else { MAX_TRANSLATED_BYTES };
            let mut variables = variables.clone();
            variables.push(("MaxTranslated", max_translated.into()));
            let percent = self.budget().percent(activity);
            match script.run((&self.node, &self.name), variables, percent, timeout).await {
                Ok((cost, reply)) => {
                    let reply = Term::decode(&reply.to_bytes()).ok();
                    let value = reply.and_then(|reply| beamline_term::serde::from_term(&reply).ok());
                    return Ok((value.ok_or_else(|| self.client().unexpected_reply(question))?, cost));
                }
                // Only the copy of a dictionary can exceed the limit on the script's heap.
                Err(CallError::Exited { reason, .. }) if reason.is_atom("killed") && !is_careful => {
                    self.has_large_dictionary.store(true, Relaxed);
                }
                Err(error) => return Err(QueryError::of(&self.name, question, error)),
            }
        }
    }
}
