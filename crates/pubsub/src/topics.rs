//! Local subscriptions and their message queues.

use std::collections::{HashMap, VecDeque};
use std::future::poll_fn;
use std::pin::Pin;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, RwLock};
use std::task::{Context, Poll, Waker};

use futures_core::Stream;

use crate::{Broadcast, PubSub};

/// The maximum number of messages queued for a subscriber. When more arrive, the oldest are dropped.
const MAX_QUEUED: usize = 1024;

/// The maximum total size of a subscriber's queue, the same as for a process mailbox. A single message can exceed it.
const MAX_QUEUED_BYTES: usize = 64 << 20;

/// The table of subscribers by topic. Holds `None` once the node has stopped.
#[derive(Debug)]
pub(crate) struct Topics(RwLock<Option<HashMap<String, Vec<Arc<Inbox>>>>>);

/// The messages that are queued for one subscriber.
#[derive(Debug, Default)]
pub(crate) struct Inbox(Mutex<Queue>);

#[derive(Debug, Default)]
struct Queue {
    messages: VecDeque<Broadcast>,
    bytes: usize,
    missed: u64,
    closed: bool,
    /// The subscriber's waker, if it is waiting for a message.
    waker: Option<Waker>,
    /// The position among the topic's subscribers, so that unsubscribing needs no search.
    position: usize,
}

impl Queue {
    fn pop(&mut self) -> Option<Broadcast> {
        let message = self.messages.pop_front()?;
        self.bytes -= message.size();
        Some(message)
    }
}

impl Inbox {
    fn lock(&self) -> MutexGuard<'_, Queue> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn push(&self, message: Broadcast) {
        let mut queue = self.lock();
        let byte_limit = MAX_QUEUED_BYTES.saturating_sub(message.size());
        while (queue.messages.len() >= MAX_QUEUED || queue.bytes > byte_limit) && queue.pop().is_some() {
            queue.missed += 1;
        }
        queue.bytes += message.size();
        queue.messages.push_back(message);
        wake(queue);
    }

    fn close(&self) {
        let mut queue = self.lock();
        queue.closed = true;
        wake(queue);
    }

    fn poll_next(&self, context: &mut Context<'_>) -> Poll<Option<Broadcast>> {
        let mut queue = self.lock();
        let next = queue.pop();
        if next.is_some() || queue.closed {
            return Poll::Ready(next);
        }
        queue.waker = Some(context.waker().clone());
        Poll::Pending
    }
}

/// Releases the lock and then wakes the subscriber.
fn wake(mut queue: MutexGuard<'_, Queue>) {
    let waker = queue.waker.take();
    drop(queue);
    if let Some(waker) = waker {
        waker.wake();
    }
}

impl Topics {
    pub(crate) fn new() -> Topics {
        Topics(RwLock::new(Some(HashMap::new())))
    }

    /// Adds a subscriber. If the table is closed, the returned inbox is closed too.
    pub(crate) fn subscribe(&self, topic: &str) -> Arc<Inbox> {
        let mut topics = self.0.write().unwrap_or_else(PoisonError::into_inner);
        let inbox: Arc<Inbox> = Arc::default();
        match topics.as_mut() {
            Some(topics) => {
                let subscribers = topics.entry(topic.to_owned()).or_default();
                inbox.lock().position = subscribers.len();
                subscribers.push(Arc::clone(&inbox));
            }
            None => inbox.close(),
        }
        inbox
    }

    /// Queues a message for every subscriber of its topic.
    pub(crate) fn deliver(&self, message: &Broadcast) {
        let topics = self.0.read().unwrap_or_else(PoisonError::into_inner);
        let subscribers = topics.as_ref().and_then(|topics| topics.get(message.topic()));
        for inbox in subscribers.into_iter().flatten() {
            inbox.push(message.clone());
        }
    }

    pub(crate) fn count(&self) -> usize {
        self.0.read().unwrap_or_else(PoisonError::into_inner).as_ref().map_or(0, HashMap::len)
    }

    /// Ends all subscriptions.
    pub(crate) fn close(&self) {
        let topics = self.0.write().unwrap_or_else(PoisonError::into_inner).take();
        for inbox in topics.into_iter().flat_map(HashMap::into_values).flatten() {
            inbox.close();
        }
    }

    fn unsubscribe(&self, topic: &str, inbox: &Arc<Inbox>) {
        let mut topics = self.0.write().unwrap_or_else(PoisonError::into_inner);
        if let Some(topics) = topics.as_mut()
            && let Some(subscribers) = topics.get_mut(topic)
        {
            let position = inbox.lock().position;
            subscribers.swap_remove(position);
            if let Some(moved) = subscribers.get(position) {
                moved.lock().position = position;
            }
            if subscribers.is_empty() {
                topics.remove(topic);
            }
        }
    }
}

/// The stream of messages of one topic. It ends when the node stops; dropping it ends the subscription.
///
/// Up to 1024 messages and 64 MiB are queued. When more arrive before they are read, the oldest are dropped;
/// [`Subscription::missed`] counts them.
#[derive(Debug)]
#[must_use = "the subscription ends when this is dropped"]
pub struct Subscription {
    /// Keeps the PubSub running.
    pubsub: PubSub,
    topic: String,
    inbox: Arc<Inbox>,
}

impl PubSub {
    /// Subscribes to a topic.
    pub fn subscribe(&self, topic: impl Into<String>) -> Subscription {
        let topic = topic.into();
        let inbox = self.table().subscribe(&topic);
        Subscription { pubsub: self.clone(), topic, inbox }
    }
}

impl Subscription {
    /// Returns the subscribed topic.
    pub fn topic(&self) -> &str {
        &self.topic
    }

    /// Waits for the next message. Returns `None` once the node has stopped. This method is cancel safe.
    pub async fn next(&mut self) -> Option<Broadcast> {
        poll_fn(|context| self.inbox.poll_next(context)).await
    }

    /// Returns the number of messages that were dropped because they were not read in time.
    pub fn missed(&self) -> u64 {
        self.inbox.lock().missed
    }
}

impl Stream for Subscription {
    type Item = Broadcast;

    fn poll_next(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Broadcast>> {
        self.inbox.poll_next(context)
    }
}

impl Drop for Subscription {
    fn drop(&mut self) {
        self.pubsub.table().unsubscribe(&self.topic, &self.inbox);
    }
}
