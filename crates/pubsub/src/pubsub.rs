//! The [`PubSub`] handle, its builder, and broadcasting.

use std::collections::HashSet;
use std::future::poll_fn;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::Poll;

use beamline_node::{ErrorChain, Node, Pg, PgError, SendError};
use beamline_proto::NodeName;
use beamline_term::codec::Decoder;
use beamline_term::{Atom, Binary, DecodeError, Pid, Term, atom};
use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::pool::{CloseGuard, group, supervise};
use crate::topics::Topics;

/// The scope in which the adapter's processes find each other.
const SCOPE: Atom = atom("Elixir.Phoenix.PubSub");

/// The default dispatcher module on Elixir nodes, which sends the message unchanged to each subscriber.
const DISPATCHER: Atom = atom("Elixir.Phoenix.PubSub");

/// A handle to a PubSub on this node.
///
/// Clones share the same PubSub. The node leaves it once all clones and all subscriptions have been dropped.
#[derive(Debug, Clone)]
#[must_use = "the node leaves the PubSub when the last handle is dropped"]
pub struct PubSub {
    inner: Arc<PubSubState>,
}

#[derive(Debug)]
pub(crate) struct PubSubState {
    pub(crate) node: Node,
    pub(crate) scope: Pg,
    /// The groups to broadcast to. Each has a local worker registered under the group's name.
    pub(crate) groups: Vec<Atom>,
    /// The workers and their supervisor.
    processes: Mutex<Vec<Pid>>,
    topics: Arc<Topics>,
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
        self.processes.lock().unwrap_or_else(PoisonError::into_inner)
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

    /// Parses `{forward_to_local, Topic, Message, Dispatcher}`.
    pub(crate) fn parse(encoded: &Bytes) -> Option<Broadcast> {
        let mut decoder = Decoder::new(encoded);
        if decoder.tuple_header().ok()? != 4 || decoder.atom().ok()? != "forward_to_local" {
            return None;
        }
        let topic = decoder.binary().ok()?;
        let message = decoder.skip().ok()?;
        let dispatcher = decoder.term().ok()?;
        Some(Broadcast(Arc::new(Contents { topic: std::str::from_utf8(&topic).ok()?.into(), message, dispatcher })))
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
}

/// A builder for a [`PubSub`].
#[derive(Debug)]
pub struct PubSubBuilder {
    node: Node,
    name: String,
    adapter: Option<String>,
    pool_size: usize,
}

impl PubSubBuilder {
    /// Sets the adapter's name, which must match the `adapter_name` option on Elixir nodes. As in Phoenix, it defaults
    /// to the PubSub's name followed by `.Adapter`.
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
        let adapter = elixir_module_name(&self.adapter.unwrap_or_else(|| format!("{}.Adapter", self.name)));
        let groups: Vec<Atom> = (1..=self.pool_size).map(|number| group(&adapter, number)).collect::<Result<_, _>>()?;
        let scope = self.node.pg(SCOPE)?;
        scope.stay_while_draining();
        let topics = Arc::new(Topics::new());
        let close_guard = Arc::new(CloseGuard(Arc::clone(&topics)));
        let inner = Arc::new(PubSubState { node: self.node, scope, groups, processes: Mutex::default(), topics });
        let mut workers = Vec::new();
        for group in &inner.groups {
            workers.push((group.clone(), inner.start_worker(group, Arc::clone(&close_guard)).await?));
        }
        let weak = Arc::downgrade(&inner);
        let scope = inner.scope.clone();
        let supervisor = inner.node.spawn(|me| supervise(me, weak, scope, workers, close_guard));
        inner.processes().push(supervisor);
        Ok(PubSub { inner })
    }
}

/// Converts an Elixir alias to its atom text, so `MyApp.PubSub` becomes `Elixir.MyApp.PubSub`.
fn elixir_module_name(name: &str) -> String {
    match name.starts_with("Elixir.") || !name.starts_with(|first: char| first.is_ascii_uppercase()) {
        true => name.to_owned(),
        false => format!("Elixir.{name}"),
    }
}

impl PubSub {
    /// Starts a PubSub with Phoenix's default options. `name` is the name used in Elixir, such as `MyApp.PubSub`.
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

    /// Sends a message to all subscribers of a topic, on this node and on every connected node.
    ///
    /// Returns once the message has been queued for every node. A slow node delays the return, but not delivery to
    /// other nodes. As in Phoenix, it is not an error if a node disconnects during the broadcast.
    ///
    /// # Errors
    /// Fails if the message cannot be serialised or is too large.
    pub async fn broadcast(&self, topic: &str, message: &impl Serialize) -> Result<(), PubSubError> {
        self.broadcast_with_dispatcher(topic, message, &DISPATCHER).await
    }

    /// Sends a message like [`broadcast`](PubSub::broadcast), with a custom dispatcher. Elixir nodes deliver the
    /// message by calling that module's `dispatch/3`.
    ///
    /// # Errors
    /// See [`broadcast`](PubSub::broadcast).
    pub async fn broadcast_with_dispatcher(
        &self,
        topic: &str,
        message: &impl Serialize,
        dispatcher: &Atom,
    ) -> Result<(), PubSubError> {
        let message = forward_to_local(topic, message, dispatcher)?;
        self.deliver(&message);
        // Send concurrently, so that a node with a full queue does not delay the others.
        let workers = self.remote_workers(topic);
        let mut sends: Vec<_> = workers.iter().map(|pid| Box::pin(self.send(pid, &message))).collect();
        let mut error = None;
        poll_fn(|context| {
            sends.retain_mut(|send| {
                let Poll::Ready(sent) = send.as_mut().poll(context) else { return true };
                error = error.take().or(sent.err());
                false
            });
            if sends.is_empty() { Poll::Ready(error.take().map_or(Ok(()), Err)) } else { Poll::Pending }
        })
        .await
    }

    /// Returns the worker on each remote node that receives broadcasts for `topic`.
    fn remote_workers(&self, topic: &str) -> Vec<Pid> {
        let members = |group: &Atom| self.inner.scope.members(&group.clone().into());
        let mut workers = members(self.group(topic)).remote().to_vec();
        // A node with a smaller pool may be missing from this group, but it is always in the first.
        let nodes: HashSet<_> = workers.iter().map(|pid| pid.node().clone()).collect();
        let first = members(&self.inner.groups[0]);
        workers.extend(first.remote().iter().filter(|pid| !nodes.contains(pid.node())).cloned());
        workers
    }

    /// Sends to a group member, unless its node has disconnected.
    async fn send(&self, pid: &Pid, message: &Term) -> Result<(), PubSubError> {
        let node = &self.inner.node;
        // Never dial here. The group can still list members on a node that has just left or is unresponsive.
        if !NodeName::from_atom(pid.node()).is_ok_and(|name| node.is_connected(&name)) {
            return Ok(());
        }
        match node.send(pid, message).await {
            Err(error @ (SendError::Connect(_) | SendError::NodeDown { .. })) => {
                tracing::debug!("skipped a broadcast to a disconnected node: {}", ErrorChain(&error));
                Ok(())
            }
            sent => Ok(sent?),
        }
    }

    /// Sends a message to the subscribers of a topic on one node.
    ///
    /// # Errors
    /// Fails if the message cannot be serialised or is too large, or if the node cannot be reached.
    pub async fn direct_broadcast(
        &self,
        node: &NodeName,
        topic: &str,
        message: &impl Serialize,
    ) -> Result<(), PubSubError> {
        let message = forward_to_local(topic, message, &DISPATCHER)?;
        if node == self.inner.node.name() {
            self.deliver(&message);
            return Ok(());
        }
        match self.remote_workers(topic).iter().find(|pid| pid.node() == node.as_atom()) {
            Some(pid) => Ok(self.inner.node.send(pid, &message).await?),
            // The node's workers are not known yet. If it runs this PubSub, its first worker is registered under this
            // name.
            None => Ok(self.inner.node.send((self.inner.groups[0].clone(), node), &message).await?),
        }
    }

    /// Sends a message to the subscribers of a topic on this node only.
    ///
    /// # Errors
    /// Fails if the message cannot be serialised.
    pub fn local_broadcast(&self, topic: &str, message: &impl Serialize) -> Result<(), PubSubError> {
        self.deliver(&forward_to_local(topic, message, &DISPATCHER)?);
        Ok(())
    }

    pub(crate) fn table(&self) -> &Topics {
        &self.inner.topics
    }

    /// Returns the number of topics that have subscribers on this node.
    pub fn topic_count(&self) -> usize {
        self.inner.topics.count()
    }

    /// Returns the group for `topic`. A topic always uses the same group, which keeps its messages in order.
    fn group(&self, topic: &str) -> &Atom {
        let mut hasher = DefaultHasher::new();
        topic.hash(&mut hasher);
        &self.inner.groups[(hasher.finish() % self.inner.groups.len() as u64) as usize]
    }

    fn deliver(&self, message: &Term) {
        let mut encoded = Vec::new();
        beamline_term::codec::encode::term(&mut encoded, message);
        if let Some(broadcast) = Broadcast::parse(&encoded.into()) {
            self.inner.topics.deliver(&broadcast);
        }
    }
}

fn forward_to_local(topic: &str, message: &impl Serialize, dispatcher: &Atom) -> Result<Term, PubSubError> {
    let message = beamline_term::serde::to_term(message)?;
    Ok(Term::from((atom("forward_to_local"), Binary::from(topic), message, dispatcher.clone())))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn converts_aliases_to_elixir_module_names() {
        assert_eq!(elixir_module_name("MyApp.PubSub"), "Elixir.MyApp.PubSub");
        assert_eq!(elixir_module_name("Elixir.MyApp.PubSub"), "Elixir.MyApp.PubSub");
        assert_eq!(elixir_module_name("my_pubsub"), "my_pubsub");
    }

    #[test]
    fn parses_only_valid_broadcasts() {
        let parse = |term: Term| {
            let mut encoded = Vec::new();
            beamline_term::codec::encode::term(&mut encoded, &term);
            Broadcast::parse(&encoded.into())
        };
        let valid = parse(forward_to_local("t", &("a", 1), &DISPATCHER).expect("a term")).expect("a broadcast");
        assert_eq!((valid.topic(), valid.decode::<(String, i64)>().expect("a pair")), ("t", ("a".to_owned(), 1)));
        assert_eq!(valid.dispatcher(), &DISPATCHER.into());
        for invalid in [
            Term::from(1),
            (atom("forward_to_local"), "t", 1).into(),
            (atom("other"), "t", 1, 2).into(),
            (atom("forward_to_local"), Term::binary(vec![0xff_u8]), 1, 2).into(),
        ] {
            assert!(parse(invalid).is_none());
        }
    }
}
