//! One running shard: it connects the protocol to the PubSub, to a timer, and to the processes that its entries belong to.

use std::collections::{BTreeSet, HashMap};
use std::pin::pin;
use std::sync::{Arc, Mutex, MutexGuard, Once, Weak};
use std::time::Duration;

use crate::pubsub::{Broadcast, PubSub, Subscription, envelope};
use beamline_node::internal::hosting;
use beamline_node::{Node, Process};
use beamline_term::{Atom, Map, Pid, Term, atom};
use beamline_util::lock;
use tokio::sync::oneshot;
use tokio::time::{Instant, MissedTickBehavior, interval};

use crate::presence::error::PresenceError;
use crate::presence::protocol::wire::{self, Message, Replica, Tag};
use crate::presence::protocol::{Full, Output, Timeouts, Tracker};
use crate::presence::topics::Topics;

/// What makes an entry unique.
#[derive(Clone, PartialEq, Eq, Hash)]
pub(crate) struct Identity {
    pub(crate) pid: Pid,
    pub(crate) topic: String,
    pub(crate) key: Term,
}

pub(crate) struct Shard {
    pubsub: PubSub,
    /// The PubSub topic that this shard's replicas share.
    channel: String,
    state: Mutex<State>,
    /// Guards the warning about messages in an unknown form.
    unreadable_warning: Once,
    /// Ends the shard's task when it is dropped.
    _alive: oneshot::Sender<()>,
}

struct State {
    tracker: Tracker,
    topics: Topics,
    tracked: HashMap<Arc<Identity>, Slot>,
    /// The nodes that could be reached at the last tick.
    peers: BTreeSet<Pid>,
    /// How many entries or replicas were ignored since the last tick.
    ignored: usize,
}

struct Slot {
    tag: Tag,
    /// The process that removes the entry when it exits. It monitors the entry's process, or is that process.
    holder: Pid,
}

impl Shard {
    pub(crate) fn start(pubsub: &PubSub, channel: String, period: Duration, timeouts: Timeouts) -> Arc<Shard> {
        let node = pubsub.node();
        let me = Replica { node: node.name().to_atom(), version: rand::random_range(1..1 << 59) };
        let state = State {
            tracker: Tracker::new(me, timeouts),
            topics: Topics::default(),
            tracked: HashMap::new(),
            peers: BTreeSet::new(),
            ignored: 0,
        };
        let messages = pubsub.subscribe(channel.clone());
        let (alive, dropped) = oneshot::channel();
        let shard = Arc::new(Shard {
            pubsub: pubsub.clone(),
            channel,
            state: Mutex::new(state),
            unreadable_warning: Once::new(),
            _alive: alive,
        });
        let task = Task { shard: Arc::downgrade(&shard), messages, dropped };
        node.spawn_task(task.run(period, node.draining()));
        shard
    }

    pub(crate) fn node(&self) -> &Node {
        self.pubsub.node()
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        lock(&self.state)
    }

    pub(crate) fn with_topics<T>(&self, read: impl FnOnce(&mut Topics) -> T) -> T {
        read(&mut self.lock().topics)
    }

    /// Changes the state, and carries out what the protocol asks for. Sending under the lock keeps the messages in order.
    fn change<T>(&self, change: impl FnOnce(&mut State) -> T) -> T {
        let mut state = self.lock();
        let result = change(&mut state);
        for output in state.tracker.take_outputs() {
            match output {
                Output::Joined(entry) => state.topics.join(entry),
                Output::Left(entry) => state.topics.leave(&entry),
                Output::Broadcast(message) => self.send(state.tracker.replica(), None, message),
                Output::Send(node, message) => self.send(state.tracker.replica(), Some(&node), message),
                Output::Ignored(count) => state.ignored += count,
            }
        }
        result
    }

    /// Sends without waiting, so that one frozen peer cannot delay the heartbeats to the others.
    fn send(&self, me: &Replica, only: Option<&Atom>, message: Message) {
        let mut workers = self.pubsub.connected_workers(&self.channel);
        workers.retain(|worker| only.is_none_or(|node| worker.node() == node));
        if workers.is_empty() {
            return;
        }
        let envelope = envelope(&self.channel, wire::encode(me, message));
        for worker in workers {
            hosting::send_now(self.node(), worker, envelope.clone());
        }
    }

    /// Adds an entry for `owner`, or for a new process.
    pub(crate) fn track(
        self: &Arc<Self>,
        owner: Option<&Pid>,
        topic: &str,
        key: Term,
        meta: &Map,
    ) -> Result<Arc<Identity>, PresenceError> {
        let mut result = Err(PresenceError::Stopped);
        hosting::spawn_system_process(self.node(), "presence", |me| {
            let pid = owner.unwrap_or(me.pid()).clone();
            let identity = Arc::new(Identity { pid, topic: topic.to_owned(), key });
            result = self.insert(&identity, me.pid(), meta).map(|()| Arc::clone(&identity));
            let holder = result.is_ok().then(|| Holder { shard: Arc::downgrade(self), identity, me });
            async move {
                if let Some(holder) = holder {
                    holder.run().await;
                }
            }
        });
        result
    }

    fn insert(&self, identity: &Arc<Identity>, holder: &Pid, meta: &Map) -> Result<(), PresenceError> {
        self.change(|state| {
            if state.tracker.is_closed() || self.node().is_draining() {
                return Err(PresenceError::Stopped);
            }
            if state.tracked.contains_key(identity) {
                return Err(PresenceError::AlreadyTracked);
            }
            let tag = state.tracker.join(identity.parts(), meta, None).map_err(|Full| PresenceError::Full)?;
            state.tracked.insert(Arc::clone(identity), Slot { tag, holder: holder.clone() });
            Ok(())
        })
    }

    pub(crate) fn update(&self, identity: &Identity, meta: &Map) -> Result<(), PresenceError> {
        self.change(|state| {
            if state.tracker.is_closed() {
                return Err(PresenceError::Stopped);
            }
            let slot = state.tracked.get_mut(identity).ok_or(PresenceError::NotTracked)?;
            slot.tag =
                state.tracker.join(identity.parts(), meta, Some(slot.tag)).map_err(|Full| PresenceError::Full)?;
            Ok(())
        })
    }

    pub(crate) fn untrack(&self, identity: &Identity) {
        if let Some(holder) = self.change(|state| state.remove(identity)) {
            self.node().send_exit(&holder, atom("kill"));
        }
    }

    /// Removes all of this node's entries, here and on the other nodes.
    fn close(&self) {
        let tracked = self.change(|state| {
            state.tracker.close();
            std::mem::take(&mut state.tracked)
        });
        let mut holders: Vec<Pid> = tracked.into_values().map(|slot| slot.holder).collect();
        holders.sort();
        for holder in holders {
            self.node().send_exit(&holder, atom("kill"));
        }
    }

    fn tick(&self, missed: u64) {
        let peers: BTreeSet<Pid> = self.pubsub.connected_workers(&self.channel).into_iter().collect();
        let ignored = self.change(|state| {
            state.tracker.miss_ticks(missed);
            state.tracker.tick();
            for worker in peers.difference(&state.peers) {
                state.tracker.greet(worker.node().clone());
            }
            state.peers = peers;
            std::mem::take(&mut state.ignored)
        });
        if ignored > 0 {
            tracing::warn!(
                shard = self.channel,
                ignored,
                "ignored presences of other nodes, because the shard is full"
            );
        }
    }

    fn receive(&self, broadcast: &Broadcast) {
        let parsed = broadcast.term().ok().as_ref().and_then(wire::parse);
        if parsed.as_ref().is_none_or(|(_, message)| message.has_unreadable_entries()) {
            self.unreadable_warning.call_once(|| {
                tracing::warn!(
                    shard = self.channel,
                    "cannot read a tracker's message, so presences may be missing; check that topics are strings, and \
                     that Beamline supports the peers' phoenix_pubsub"
                );
            });
        }
        if let Some((sender, message)) = parsed {
            self.change(|state| state.tracker.receive(sender, message));
        }
    }
}

impl Drop for Shard {
    fn drop(&mut self) {
        self.close();
    }
}

impl Identity {
    fn parts(&self) -> (&Pid, &str, &Term) {
        (&self.pid, &self.topic, &self.key)
    }
}

impl State {
    /// Removes an entry, and returns its holder.
    fn remove(&mut self, identity: &Identity) -> Option<Pid> {
        let slot = self.tracked.remove(identity)?;
        self.tracker.leave(slot.tag);
        Some(slot.holder)
    }
}

/// The process that keeps one entry.
///
/// Entries do not share a process, because Elixir takes quadratic time to remove many entries with the same pid.
struct Holder {
    shard: Weak<Shard>,
    identity: Arc<Identity>,
    me: Process,
}

impl Holder {
    async fn run(mut self) {
        let monitor = (self.identity.pid != *self.me.pid()).then(|| self.me.monitor(&self.identity.pid));
        while let Some(message) = self.me.receive().await {
            if message.as_down().is_some_and(|down| Some(&down.reference) == monitor.as_ref()) {
                return;
            }
        }
    }
}

impl Drop for Holder {
    fn drop(&mut self) {
        let Some(shard) = self.shard.upgrade() else { return };
        shard.change(|state| {
            // The entry may have been removed, and tracked again with another holder.
            if state.tracked.get(&self.identity).is_some_and(|slot| slot.holder == *self.me.pid()) {
                state.remove(&self.identity);
            }
        });
    }
}

/// The task that feeds a shard with messages and ticks. The node cancels it when it stops.
struct Task {
    shard: Weak<Shard>,
    messages: Subscription,
    dropped: oneshot::Receiver<()>,
}

impl Task {
    async fn run(mut self, period: Duration, draining: impl Future<Output = ()>) {
        let mut ticks = interval(period);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let started = Instant::now();
        let mut last_period = 0;
        let mut draining = pin!(draining);
        let mut is_draining = false;
        loop {
            tokio::select! {
                _ = &mut self.dropped => return,
                () = &mut draining, if !is_draining => {
                    is_draining = true;
                    self.with_shard(Shard::close);
                }
                _ = ticks.tick() => {
                    let this_period = started.elapsed().div_duration_f64(period) as u64;
                    self.with_shard(|shard| shard.tick(this_period.saturating_sub(last_period + 1)));
                    last_period = this_period;
                }
                broadcast = self.messages.next() => {
                    let Some(broadcast) = broadcast else { return };
                    self.with_shard(|shard| shard.receive(&broadcast));
                    // A subscription never makes a busy task yield.
                    tokio::task::coop::consume_budget().await;
                }
            }
        }
    }

    fn with_shard(&self, act: impl FnOnce(&Shard)) {
        if let Some(shard) = self.shard.upgrade() {
            act(&shard);
        }
    }
}

impl Drop for Task {
    fn drop(&mut self) {
        self.with_shard(|shard| shard.with_topics(Topics::stop));
    }
}
