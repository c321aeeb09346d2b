//! Sending messages and channel events to the subscribers of a topic.

use std::collections::HashSet;
use std::future::poll_fn;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::sync::Arc;
use std::task::Poll;

use beamline_node::internal::gate;
use beamline_node::internal::hosting::send_unless_silent;
use beamline_node::{ErrorChain, SendError};
use beamline_proto::NodeName;
use beamline_term::serde::to_term;
use beamline_term::{Atom, Binary, Pid, Term, atom};
use bytes::Bytes;
use serde::Serialize;
use tokio::task::JoinSet;

use crate::pubsub::channel::{self, CHANNEL_DISPATCHER};
use crate::pubsub::handle::{Broadcast, PubSub, PubSubError};
use crate::pubsub::serializers::{Trial, Verdict};

/// The default dispatcher module on Elixir nodes. It sends the message unchanged to each subscriber, except that from Phoenix
/// 1.8.16 on, it encodes an event for a channel.
pub(crate) const DISPATCHER: Atom = atom("Elixir.Phoenix.PubSub");

impl PubSub {
    /// Sends a message to all subscribers of a topic, on this node and on every connected node.
    ///
    /// Returns once the message has been queued for every node. A slow node delays the return, but not delivery to
    /// other nodes. One that stops reading misses messages once its buffers are full; `beamline_pubsub_missed_total`
    /// counts them. As in Phoenix, it is not an error if a node disconnects during the broadcast.
    ///
    /// For channels, use [`broadcast_event`](PubSub::broadcast_event). A `%Phoenix.Socket.Broadcast{}` that is passed
    /// here is also sent as a channel event. If its payload is not plain JSON, the serializers of the channels that have
    /// joined the topic are tried first, which takes one or two calls to each node.
    ///
    /// # Errors
    /// Fails if the message cannot be serialised or is too large, or is an event that a channel could not encode.
    pub async fn broadcast(&self, topic: &str, message: &impl Serialize) -> Result<(), PubSubError> {
        let message = to_term(message)?;
        let dispatcher = default_dispatcher(&message);
        self.broadcast_term(topic, message, &dispatcher).await
    }

    /// Pushes an event with a JSON payload to all clients that have joined a Phoenix channel, like
    /// `Endpoint.broadcast(topic, event, payload)`. LiveViews and other subscribers of the topic receive a
    /// `%Phoenix.Socket.Broadcast{}`.
    ///
    /// As with Phoenix's own function, each Elixir node that subscribes to the topic needs Phoenix itself. With `phoenix_pubsub` alone, its
    /// adapter crashes, so send such a node a plain message with [`broadcast`](Self::broadcast).
    ///
    /// ```
    /// # async fn example(pubsub: beamline::pubsub::PubSub) -> beamline::Result<()> {
    /// #[derive(serde::Serialize)]
    /// struct Shipped {
    ///     id: u64,
    /// }
    ///
    /// pubsub.broadcast_event("orders:17", "shipped", &Shipped { id: 17 }).await?;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// Fails, and sends nothing, unless the payload is a struct or map that holds only maps, lists, strings, numbers,
    /// atoms and `None`. JSON has no form for tuples, enum variants with data, Elixir structs, pids or raw bytes.
    pub async fn broadcast_event(&self, topic: &str, event: &str, payload: &impl Serialize) -> Result<(), PubSubError> {
        self.broadcast_payload(topic, event, to_term(payload)?).await
    }

    /// Like [`broadcast_event`](PubSub::broadcast_event), with bytes as the payload. A browser receives an `ArrayBuffer`.
    ///
    /// # Errors
    /// Fails, and sends nothing, if the topic or the event is longer than 255 bytes.
    pub async fn broadcast_binary_event(&self, topic: &str, event: &str, payload: &[u8]) -> Result<(), PubSubError> {
        self.broadcast_payload(topic, event, (atom("binary"), Term::binary(payload.to_vec())).into()).await
    }

    async fn broadcast_payload(&self, topic: &str, event: &str, payload: Term) -> Result<(), PubSubError> {
        let event = channel::event(topic, event, payload);
        channel::check(&event).map_err(|reason| PubSubError::Payload { reason })?;
        gate::opened().await;
        self.send_to_all(&self.remote_workers(topic), forward_to_local(topic, event, &CHANNEL_DISPATCHER)).await
    }

    /// Sends a message like [`broadcast`](PubSub::broadcast), with a custom dispatcher. Elixir nodes deliver the
    /// message by calling that module's `dispatch/3`. A channel event is only checked if that is one of Phoenix's own,
    /// `Phoenix.PubSub` or `Phoenix.Channel.Server`.
    ///
    /// # Errors
    /// See [`broadcast`](PubSub::broadcast).
    pub async fn broadcast_with_dispatcher(
        &self,
        topic: &str,
        message: &impl Serialize,
        dispatcher: &Atom,
    ) -> Result<(), PubSubError> {
        self.broadcast_term(topic, to_term(message)?, dispatcher).await
    }

    async fn broadcast_term(&self, topic: &str, message: Term, dispatcher: &Atom) -> Result<(), PubSubError> {
        gate::opened().await;
        let mut workers = self.remote_workers(topic);
        let nodes = workers.iter().filter_map(|pid| self.connected_node_of(pid));
        let silent = self.protect_channels(nodes, topic, &message, dispatcher).await?;
        workers.retain(|pid| !silent.iter().any(|peer| peer.as_atom() == pid.node()));
        self.send_to_all(&workers, forward_to_local(topic, message, dispatcher)).await
    }

    /// Fails if the message is an event that the channels on one of these nodes could not encode.
    ///
    /// An event that is not plain JSON is still valid for LiveViews, for channels that intercept it, and for structs
    /// with an encoder. Only the Elixir nodes know which case applies. Returns those that do not answer, and so must not get it.
    async fn protect_channels(
        &self,
        nodes: impl Iterator<Item = NodeName>,
        topic: &str,
        message: &Term,
        dispatcher: &Atom,
    ) -> Result<Vec<NodeName>, PubSubError> {
        if ![CHANNEL_DISPATCHER, DISPATCHER].contains(dispatcher) || !channel::is_event(message) {
            return Ok(Vec::new());
        }
        let Err(reason) = channel::check(message) else { return Ok(Vec::new()) };
        let Some(name) = &self.inner.name else { return Ok(Vec::new()) };
        let (mut silent, responding): (Vec<_>, Vec<_>) = nodes.partition(|peer| self.inner.silent.contains(peer));
        let trial = Arc::new(Trial {
            pubsub: name.clone(),
            topic: topic.to_owned(),
            event: message.clone(),
            dispatcher: dispatcher.clone(),
        });
        let mut checks = JoinSet::new();
        for peer in responding {
            let node = self.inner.node.clone();
            let trial = Arc::clone(&trial);
            checks.spawn(async move { (trial.run(&node, &peer).await, peer) });
        }
        for (verdict, peer) in checks.join_all().await {
            match verdict {
                Verdict::Safe => {}
                Verdict::Unsafe => return Err(PubSubError::Payload { reason }),
                Verdict::Unknown => self.inner.unchecked_warning.call_once(|| {
                    tracing::warn!(
                        %peer,
                        "cannot tell which subscribers are channels, so an event that is not plain JSON is sent \
                         unchecked; use broadcast_event for channels. Subscribers with the application's own metadata \
                         also cause this warning, and are not at risk"
                    );
                }),
                Verdict::NoAnswer => silent.push(peer),
            }
        }
        for peer in &silent {
            self.inner.silent.record_miss(&self.inner.node, peer.clone());
        }
        Ok(silent)
    }

    async fn send_to_all(&self, workers: &[Pid], message: Term) -> Result<(), PubSubError> {
        self.deliver(&message);
        // Send concurrently, so that a node with a full queue does not delay the others.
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
        let mut workers: Vec<Pid> = Vec::new();
        let pool = &self.inner.pool;
        // A node with a smaller pool may be missing from the topic's group, but it is always in the first.
        for group in [group_for(pool, topic), &pool[0]] {
            let reached: HashSet<Atom> = workers.iter().map(|pid| pid.node().clone()).collect();
            let members = self.inner.scope.members(&group.clone().into());
            workers.extend(members.remote().iter().filter(|pid| !reached.contains(pid.node())).cloned());
        }
        workers
    }

    /// Returns the node of a group member. The group can still list members on a node that has just left, and a
    /// broadcast must never dial it.
    fn connected_node_of(&self, pid: &Pid) -> Option<NodeName> {
        NodeName::from_atom(pid.node()).ok().filter(|name| self.inner.node.is_connected(name))
    }

    /// Returns the process on each connected node that receives a topic's broadcasts.
    pub(crate) fn connected_workers(&self, topic: &str) -> Vec<Pid> {
        let mut workers = self.remote_workers(topic);
        workers.retain(|pid| self.connected_node_of(pid).is_some());
        workers
    }

    /// Sends to a group member, unless its node has disconnected.
    async fn send(&self, pid: &Pid, message: &Term) -> Result<(), PubSubError> {
        let Some(peer) = self.connected_node_of(pid) else { return Ok(()) };
        match self.send_or_count(peer, pid, message).await {
            Err(error @ (SendError::Connect(_) | SendError::NodeDown { .. })) => {
                tracing::debug!("skipped a broadcast to a disconnected node: {}", ErrorChain(&error));
                Ok(())
            }
            sent => Ok(sent?),
        }
    }

    async fn send_or_count(&self, peer: NodeName, pid: &Pid, message: &Term) -> Result<(), SendError> {
        if !send_unless_silent(&self.inner.node, pid, message).await? {
            self.inner.silent.record_miss(&self.inner.node, peer);
        }
        Ok(())
    }

    /// Sends a message to the subscribers of a topic on one node.
    ///
    /// # Errors
    /// Fails like [`broadcast`](PubSub::broadcast), or if the node cannot be reached.
    pub async fn direct_broadcast(
        &self,
        node: &NodeName,
        topic: &str,
        message: &impl Serialize,
    ) -> Result<(), PubSubError> {
        let message = to_term(message)?;
        let dispatcher = default_dispatcher(&message);
        gate::opened().await;
        if node == self.inner.node.name() {
            self.deliver(&forward_to_local(topic, message, &dispatcher));
            return Ok(());
        }
        if self.protect_channels([node.clone()].into_iter(), topic, &message, &dispatcher).await?.contains(node) {
            return Ok(());
        }
        let message = forward_to_local(topic, message, &dispatcher);
        match self.remote_workers(topic).iter().find(|pid| pid.node() == node.as_atom()) {
            Some(pid) => Ok(self.send_or_count(node.clone(), pid, &message).await?),
            None => Ok(self.inner.node.send((self.inner.pool[0].clone(), node), &message).await?),
        }
    }

    /// Sends a message to the subscribers of a topic on this node only.
    ///
    /// # Errors
    /// Fails if the message cannot be serialised.
    pub fn local_broadcast(&self, topic: &str, message: &impl Serialize) -> Result<(), PubSubError> {
        self.deliver(&forward_to_local(topic, to_term(message)?, &DISPATCHER));
        Ok(())
    }

    fn deliver(&self, message: &Term) {
        if let Some(broadcast) = Broadcast::parse(&encode(message)) {
            self.table().deliver(&broadcast);
        }
    }
}

fn default_dispatcher(message: &Term) -> Atom {
    if channel::is_event(message) { CHANNEL_DISPATCHER } else { DISPATCHER }
}

/// Returns the group of a pool for `topic`. A topic always uses the same group, which keeps its messages in order.
fn group_for<'a>(pool: &'a [Atom], topic: &str) -> &'a Atom {
    let mut hasher = DefaultHasher::new();
    topic.hash(&mut hasher);
    &pool[(hasher.finish() % pool.len() as u64) as usize]
}

fn forward_to_local(topic: &str, message: Term, dispatcher: &Atom) -> Term {
    Term::from((atom("forward_to_local"), Binary::from(topic), message, dispatcher.clone()))
}

/// Encodes a worker's message, without the version byte.
fn encode(message: &Term) -> Bytes {
    let mut encoded = Vec::new();
    beamline_term::codec::encode::term(&mut encoded, message);
    encoded.into()
}

/// Encodes the message that makes a worker deliver `message` to its node's subscribers.
pub(crate) fn envelope(topic: &str, message: Term) -> Bytes {
    encode(&forward_to_local(topic, message, &DISPATCHER))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_only_valid_broadcasts() {
        let parse = |term: Term| Broadcast::parse(&encode(&term));
        let valid = parse(forward_to_local("t", ("a", 1).into(), &DISPATCHER)).expect("a broadcast");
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
