//! The [`PubSub`] handle, its builder, its errors and the messages that it delivers.

use std::sync::atomic::AtomicUsize;
use std::sync::{Arc, Mutex, MutexGuard, Once};

use beamline_node::{Node, Pg, PgError, SendError};
use beamline_term::codec::Decoder;
use beamline_term::{Atom, DecodeError, Pid, Term, atom};
use beamline_util::{SyncBoxFuture, lock};
use bytes::Bytes;
use serde::Deserialize;

use crate::pubsub::names;
use crate::pubsub::pool::{CloseGuard, group, supervise};
use crate::pubsub::silence::SilentPeers;
use crate::pubsub::topics::Topics;

/// The scope in which the adapter's processes find each other.
const SCOPE: Atom = atom("Elixir.Phoenix.PubSub");

/// A handle to a PubSub on this node.
///
/// Clones share the same PubSub. The node leaves it once all clones and all subscriptions have been dropped.
#[derive(Debug, Clone)]
#[must_use = "the node leaves the PubSub when the last handle is dropped"]
pub struct PubSub {
    pub(crate) inner: Arc<PubSubState>,
}

#[derive(Debug)]
pub(crate) struct PubSubState {
    pub(crate) node: Node,
    pub(crate) scope: Pg,
    /// The name under which Elixir nodes register the PubSub, unless it is too long for an atom.
    pub(crate) name: Option<Atom>,
    /// The groups to broadcast to. Each group has a local worker registered under the group's name.
    pub(crate) pool: Vec<Atom>,
    /// The workers and their supervisor.
    processes: Mutex<Vec<Pid>>,
    topics: Arc<Topics>,
    pub(crate) silent: Arc<SilentPeers>,
    /// Guards the warning about subscribers that may be channels.
    pub(crate) unchecked_warning: Once,
}

impl Drop for PubSubState {
    fn drop(&mut self) {
        for process in self.processes().iter() {
            self.node.send_exit(process, atom("kill"));
        }
    }
}

impl PubSubState {
    pub(crate) fn processes(&self) -> MutexGuard<'_, Vec<Pid>> {
        lock(&self.processes)
    }
}

/// A message received from a topic.
#[derive(Debug, Clone)]
pub struct Broadcast(Arc<Contents>);

/// The parts of a broadcast, which all subscribers share.
#[derive(Debug)]
struct Contents {
    topic: Box<str>,
    /// The encoded term, without the version byte.
    message: Bytes,
    dispatcher: Term,
    /// The number of backlogs that hold the message.
    backlogs: AtomicUsize,
}

impl Broadcast {
    /// Returns the topic that the message was broadcast to.
    pub fn topic(&self) -> &str {
        &self.0.topic
    }

    /// Returns the module that dispatches the message on Elixir nodes: `Phoenix.PubSub` by default, or for example
    /// `Phoenix.Channel.Server` for channel broadcasts.
    pub fn dispatcher(&self) -> &Term {
        &self.0.dispatcher
    }

    /// Decodes the message as a term.
    ///
    /// # Errors
    /// Fails if the message is not a valid term.
    pub fn term(&self) -> Result<Term, DecodeError> {
        Decoder::new(&self.0.message).term()
    }

    /// Deserialises the message into a `T`.
    ///
    /// # Errors
    /// Fails if the message does not match the type.
    pub fn decode<'de, T: Deserialize<'de>>(&'de self) -> Result<T, beamline_term::serde::Error> {
        beamline_term::serde::read(&mut Decoder::new(&self.0.message))
    }

    /// Returns the number of bytes that count towards a subscriber's queue limit.
    pub(crate) fn size(&self) -> usize {
        self.0.topic.len() + self.0.message.len()
    }

    pub(crate) fn backlogs(&self) -> &AtomicUsize {
        &self.0.backlogs
    }

    /// Parses `{forward_to_local, Topic, Message, Dispatcher}`.
    pub(crate) fn parse(encoded: &Bytes) -> Option<Broadcast> {
        let mut decoder = Decoder::new(encoded);
        if decoder.tuple_header().ok()? != 4 || decoder.atom().ok()? != "forward_to_local" {
            return None;
        }
        let topic = decoder.binary().ok()?;
        let message = decoder.skip().ok()?;
        let dispatcher = decoder.term().ok()?;
        Some(Broadcast(Arc::new(Contents {
            topic: std::str::from_utf8(&topic).ok()?.into(),
            message,
            dispatcher,
            backlogs: AtomicUsize::new(0),
        })))
    }
}

/// An error from starting a PubSub or broadcasting a message.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum PubSubError {
    /// The name, including its suffix, exceeds the 255-character limit for atoms.
    #[error("cannot start the PubSub: the name {name} exceeds the 255-character limit for atoms; use a shorter name")]
    Name {
        /// The name that is too long.
        name: String,
    },
    /// Another process on this node is registered under the adapter's name.
    #[error(
        "cannot start the PubSub: the name {name} is already registered to {pid:?}; check whether the PubSub is \
         already running on this node"
    )]
    Taken {
        /// The adapter's name.
        name: Atom,
        /// The process that holds the name.
        pid: Pid,
    },
    /// The node has stopped.
    #[error("the node has stopped")]
    Stopped,
    /// The `pg` scope `Phoenix.PubSub` could not be started.
    #[error(transparent)]
    Scope(#[from] PgError),
    /// The message could not be sent.
    #[error(transparent)]
    Send(#[from] SendError),
    /// The message could not be serialised as a term.
    #[error("cannot encode the message")]
    Message(#[from] beamline_term::serde::Error),
    /// Phoenix could not encode the channel event, so it was not sent.
    #[error("cannot broadcast the channel event: {reason}")]
    #[non_exhaustive]
    Payload {
        /// What is wrong with the event, and what to use instead.
        reason: String,
    },
}

beamline_node::__raise_from! { PubSubError }

/// A builder for a [`PubSub`].
#[derive(Debug)]
pub struct PubSubBuilder {
    node: Node,
    name: String,
    adapter: Option<String>,
    pool_size: usize,
}

impl PubSubBuilder {
    /// Sets the adapter's name, which must be the same on all nodes. Phoenix always uses the default,
    /// `Module.concat(name, "Adapter")`.
    pub fn adapter(mut self, name: impl Into<String>) -> PubSubBuilder {
        self.adapter = Some(name.into());
        self
    }

    /// Sets the number of processes that receive broadcasts, like Phoenix's `pool_size` option. Defaults to 1. The pool
    /// grows automatically if another node has a larger one.
    pub fn pool_size(mut self, count: usize) -> PubSubBuilder {
        self.pool_size = count.max(1);
        self
    }

    /// Starts the PubSub's processes and joins the `pg` scope.
    ///
    /// # Errors
    /// Fails if a process name is too long or is already registered on this node.
    pub async fn start(self) -> Result<PubSub, PubSubError> {
        self.start_boxed().await
    }

    /// An `async fn` would be compiled again in each crate that calls it.
    fn start_boxed(self) -> SyncBoxFuture<'static, Result<PubSub, PubSubError>> {
        Box::pin(self.start_pool())
    }

    async fn start_pool(self) -> Result<PubSub, PubSubError> {
        let adapter = match &self.adapter {
            Some(adapter) => names::atom_text(adapter),
            None => names::adapter(&self.name),
        };
        let pool = (1..=self.pool_size).map(|number| group(&adapter, number)).collect::<Result<_, _>>()?;
        let name = Atom::new(&names::atom_text(&self.name)).ok();
        let scope = self.node.pg(SCOPE)?;
        scope.stay_while_draining();
        let topics = Arc::new(Topics::new(&self.node));
        let close_guard = Arc::new(CloseGuard(Arc::clone(&topics)));
        let inner = Arc::new(PubSubState {
            node: self.node,
            scope,
            name,
            pool,
            processes: Mutex::default(),
            topics,
            silent: Arc::default(),
            unchecked_warning: Once::new(),
        });
        let mut workers = Vec::new();
        for group in &inner.pool {
            workers.push((group.clone(), inner.start_worker(group, Arc::clone(&close_guard)).await?));
        }
        let weak = Arc::downgrade(&inner);
        let scope = inner.scope.clone();
        let supervisor = inner.node.spawn(|me| supervise(me, weak, scope, workers, close_guard));
        inner.processes().push(supervisor);
        Ok(PubSub { inner })
    }
}

impl PubSub {
    /// Starts a PubSub with Phoenix's default options. `name` is the name used in Elixir, such as `MyApp.PubSub`, or
    /// `my_pubsub` for the atom `:my_pubsub`.
    ///
    /// # Errors
    /// See [`PubSubBuilder::start`].
    pub async fn new(node: &Node, name: impl Into<String>) -> Result<PubSub, PubSubError> {
        PubSub::builder(node, name).start().await
    }

    /// Returns a builder for a PubSub with custom options.
    pub fn builder(node: &Node, name: impl Into<String>) -> PubSubBuilder {
        PubSubBuilder { node: node.clone(), name: name.into(), adapter: None, pool_size: 1 }
    }

    pub(crate) fn node(&self) -> &Node {
        &self.inner.node
    }

    pub(crate) fn table(&self) -> &Topics {
        &self.inner.topics
    }

    /// Returns the number of topics that have subscribers on this node.
    pub fn topic_count(&self) -> usize {
        self.inner.topics.count()
    }
}
