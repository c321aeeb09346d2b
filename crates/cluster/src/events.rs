//! Discovery events that programs can subscribe to. The same information is written to the log.

use std::future::poll_fn;
use std::panic::{RefUnwindSafe, UnwindSafe};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use beamline_proto::NodeName;
use futures_core::Stream;
use tokio::sync::broadcast;
use tokio_stream::wrappers::BroadcastStream;
use tokio_stream::wrappers::errors::BroadcastStreamRecvError;

/// The number of events buffered for a slow subscriber before the oldest are dropped.
const BACKLOG: usize = 256;

/// An event from one of a cluster's topologies.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub enum ClusterEvent {
    /// The strategy found a new node. A node that has only announced itself is reported once it is connected.
    Discovered {
        /// The topology's name.
        topology: Arc<str>,
        /// The new node.
        node: NodeName,
    },
    /// A discovered node is now connected, regardless of which side dialed.
    Connected {
        /// The topology's name.
        topology: Arc<str>,
        /// The connected node.
        node: NodeName,
    },
    /// A dial failed. It is retried with backoff for as long as the node is wanted. Announcements are easy to forge, so
    /// failures for nodes that have only announced themselves are limited to one event a minute.
    Unreachable {
        /// The topology's name.
        topology: Arc<str>,
        /// The node that was dialed.
        node: NodeName,
        /// The error code. See [`Cause::code`](beamline_node::Cause::code).
        code: &'static str,
        /// The error message.
        reason: Arc<str>,
    },
    /// The connection to a wanted node was lost. The node will be dialed again.
    Lost {
        /// The topology's name.
        topology: Arc<str>,
        /// The node whose connection was lost.
        node: NodeName,
    },
    /// A node was disconnected because the strategy no longer lists it and its grace period has expired.
    Disconnected {
        /// The topology's name.
        topology: Arc<str>,
        /// The disconnected node.
        node: NodeName,
    },
    /// The strategy failed to list the nodes, so its previous answer stays in effect. Consecutive failures with the
    /// same reason are reported once.
    AnswerKept {
        /// The topology's name.
        topology: Arc<str>,
        /// The error message.
        reason: Arc<str>,
    },
    /// The strategy received traffic from another cluster, which does not share our secret. Each kind of mismatch is
    /// reported once.
    Foreign {
        /// The topology's name.
        topology: Arc<str>,
        /// A description of the traffic.
        what: Arc<str>,
    },
    /// The subscriber fell behind, and this many events were dropped.
    Missed(u64),
}

/// The stream of [`ClusterEvent`]s. It ends when the [`Cluster`](crate::Cluster) is dropped.
#[derive(Debug)]
pub struct ClusterEvents(BroadcastStream<ClusterEvent>);

impl ClusterEvents {
    /// Waits for the next event. Returns `None` once the cluster has been dropped.
    pub async fn next(&mut self) -> Option<ClusterEvent> {
        poll_fn(|context| Pin::new(&mut *self).poll_next(context)).await
    }
}

// The channel is unwind safe, but its stream wrapper hides that in a boxed future.
impl UnwindSafe for ClusterEvents {}
impl RefUnwindSafe for ClusterEvents {}

impl Stream for ClusterEvents {
    type Item = ClusterEvent;

    fn poll_next(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<ClusterEvent>> {
        let event = ready!(Pin::new(&mut self.0).poll_next(context));
        Poll::Ready(event.map(|event| match event {
            Ok(event) => event,
            Err(BroadcastStreamRecvError::Lagged(count)) => ClusterEvent::Missed(count),
        }))
    }
}

/// The sending half of the event channel.
#[derive(Debug, Clone)]
pub(crate) struct Publisher(broadcast::Sender<ClusterEvent>);

impl Default for Publisher {
    fn default() -> Self {
        Self(broadcast::Sender::new(BACKLOG))
    }
}

impl Publisher {
    pub(crate) fn publish(&self, event: ClusterEvent) {
        // Sending only fails when there are no subscribers.
        let _ = self.0.send(event);
    }

    pub(crate) fn subscribe(&self) -> ClusterEvents {
        ClusterEvents(BroadcastStream::new(self.0.subscribe()))
    }
}
