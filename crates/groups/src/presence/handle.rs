//! The [`Presence`] handle, its builder, and the handles of entries and subscriptions.

use std::collections::HashSet;
use std::fmt;
use std::future::poll_fn;
use std::pin::Pin;
use std::sync::{Arc, Mutex, MutexGuard};
use std::task::{Context, Poll};
use std::time::Duration;

use crate::pubsub::{PubSub, atom_text, check_json};
use beamline_term::serde::to_term;
use beamline_term::{Map, Pid, Term};
use beamline_util::lock;
use futures_core::Stream;
use serde::Serialize;

use crate::presence::entry::Entry;
use crate::presence::error::PresenceError;
use crate::presence::protocol::Timeouts;
use crate::presence::shard::{Identity, Shard};
use crate::presence::topics::Diff;

const MAX_POOL_SIZE: u32 = 1024;

/// Phoenix's defaults.
const BROADCAST_PERIOD: Duration = Duration::from_millis(1500);
const DOWN_PERIODS: u32 = 20;
const FORGET_PERIOD: Duration = Duration::from_secs(20 * 60);

const BROADCAST_PERIODS: std::ops::RangeInclusive<Duration> = Duration::from_millis(1)..=Duration::from_secs(3600);

/// Converting the key would silently change what a plain tracker, or a Phoenix before 1.8.17, finds under it.
const KEY_IS_NO_STRING: &str = "the key is not a string, and Phoenix.Presence only finds strings; pass \
                                `key.to_string()`, or start the presence with `allow_any_term()` for a plain \
                                Phoenix.Tracker";

/// A handle to a presence on this node.
///
/// Clones share the same presence. The node's entries leave when it drains, or once all clones, [`Tracked`] guards and
/// [`Diffs`] have been dropped.
#[derive(Clone)]
#[must_use = "the node's entries leave when the last handle is dropped"]
pub struct Presence(Arc<Pool>);

struct Pool {
    name: String,
    shards: Vec<Arc<Shard>>,
    allows_any_term: bool,
    running: Arc<Running>,
}

/// The names of a node's presences. Two with one name would each replace the other on all peers.
#[derive(Default)]
struct Running(Mutex<HashSet<String>>);

impl Running {
    fn names(&self) -> MutexGuard<'_, HashSet<String>> {
        lock(&self.0)
    }
}

impl Drop for Pool {
    fn drop(&mut self) {
        self.shards.clear();
        self.running.names().remove(&self.name);
    }
}

/// A builder for a [`Presence`]. Its options have the names and defaults of `Phoenix.Tracker`'s.
#[derive(Debug)]
#[must_use = "call `start`"]
pub struct PresenceBuilder {
    pubsub: PubSub,
    name: String,
    pool_size: u32,
    broadcast_period: Duration,
    down_period: Option<Duration>,
    allows_any_term: bool,
}

impl PresenceBuilder {
    /// Sets the number of shards, from 1 to 1024. Defaults to 1. It must be the same on all nodes, or they do not see each
    /// other's entries in most topics.
    pub fn pool_size(mut self, size: u32) -> PresenceBuilder {
        self.pool_size = size;
        self
    }

    /// Sets how often changes are sent to the other nodes. Defaults to 1.5 s.
    ///
    /// Phoenix scans a whole shard for each broadcast with changes. With tens of thousands of entries in a shard, a
    /// short period can make calls to its tracker time out. All entries of a topic are in one shard.
    pub fn broadcast_period(mut self, period: Duration) -> PresenceBuilder {
        self.broadcast_period = period;
        self
    }

    /// Sets how long a node can be silent before its entries leave. Defaults to 20 broadcast periods. Use the same value on
    /// all nodes, because a node sends two heartbeats in this time.
    pub fn down_period(mut self, period: Duration) -> PresenceBuilder {
        self.down_period = Some(period);
        self
    }

    /// Allows any term as a key, such as an integer, and metadata that JSON cannot hold, such as tuples and pids.
    ///
    /// Use this with Rust nodes and a plain `Phoenix.Tracker`, which keep a key as it is. `Phoenix.Presence` only finds keys
    /// that are strings. It also sends entries to browsers, and crashes on one that it cannot encode.
    pub fn allow_any_term(mut self) -> PresenceBuilder {
        self.allows_any_term = true;
        self
    }

    /// Starts the presence. The entries of the other nodes arrive shortly afterwards.
    ///
    /// # Errors
    /// Fails if an option is out of range, or if the node already runs a presence of this name.
    pub fn start(self) -> Result<Presence, PresenceError> {
        if !(1..=MAX_POOL_SIZE).contains(&self.pool_size) {
            return Err(PresenceError::PoolSize { size: self.pool_size });
        }
        let broadcast = self.broadcast_period;
        let down = self.down_period.unwrap_or(broadcast.saturating_mul(DOWN_PERIODS));
        if !BROADCAST_PERIODS.contains(&broadcast) || down < 2 * broadcast {
            return Err(PresenceError::Periods { broadcast, down });
        }
        let name = atom_text(&self.name);
        let running: Arc<Running> = self.pubsub.node().extension();
        if !running.names().insert(name.clone()) {
            return Err(PresenceError::AlreadyRunning { name: self.name });
        }
        let ticks = |period: Duration| period.div_duration_f64(broadcast) as u64;
        let timeouts = Timeouts { down: ticks(down), forget: ticks(FORGET_PERIOD.max(down.saturating_mul(2))) };
        let start =
            |number| Shard::start(&self.pubsub, format!("phx_presence:{name}_shard{number}"), broadcast, timeouts);
        let shards = (0..self.pool_size).map(start).collect();
        Ok(Presence(Arc::new(Pool { name, shards, allows_any_term: self.allows_any_term, running })))
    }
}

impl Presence {
    /// Starts a presence with Phoenix's default options. `name` is the module that has `use Phoenix.Presence`, such as
    /// `MyAppWeb.Presence`, or the `:name` of a `Phoenix.Tracker`.
    ///
    /// # Errors
    /// See [`PresenceBuilder::start`].
    pub fn new(pubsub: &PubSub, name: impl Into<String>) -> Result<Presence, PresenceError> {
        Presence::builder(pubsub, name).start()
    }

    /// Returns a builder for a presence with custom options.
    pub fn builder(pubsub: &PubSub, name: impl Into<String>) -> PresenceBuilder {
        PresenceBuilder {
            pubsub: pubsub.clone(),
            name: name.into(),
            pool_size: 1,
            broadcast_period: BROADCAST_PERIOD,
            down_period: None,
            allows_any_term: false,
        }
    }

    /// Adds an entry that stays until the returned guard is dropped. This node lists it at once, and the others after the
    /// next broadcast.
    ///
    /// # Errors
    /// Fails unless `key` is a string, and `meta` is a struct or map that JSON can hold. `Phoenix.Presence` converts its own
    /// keys to strings, so pass `id.to_string()` for a number. [`PresenceBuilder::allow_any_term`] lifts both rules.
    /// Also fails if the node is draining.
    pub fn track(&self, topic: &str, key: impl Into<Term>, meta: &impl Serialize) -> Result<Tracked, PresenceError> {
        let identity = self.shard(topic).track(None, topic, self.check_key(key.into())?, &self.check_meta(meta)?)?;
        Ok(Tracked { presence: self.clone(), identity })
    }

    /// Adds an entry that stays until the process `pid` exits, like `Phoenix.Presence.track/4`.
    ///
    /// # Errors
    /// Fails like [`track`](Presence::track), if the process is on another node, or if it already has this entry.
    pub fn track_process(
        &self,
        pid: &Pid,
        topic: &str,
        key: impl Into<Term>,
        meta: &impl Serialize,
    ) -> Result<(), PresenceError> {
        let shard = self.shard(topic);
        // Its own node could track the same entry, and Elixir keeps only one of them.
        if pid.node() != shard.node().name().as_atom() {
            return Err(invalid("the process is on another node; track it there"));
        }
        shard.track(Some(pid), topic, self.check_key(key.into())?, &self.check_meta(meta)?).map(drop)
    }

    /// Replaces the metadata of a process's entry.
    ///
    /// # Errors
    /// Fails like [`track`](Presence::track), or if this node has no such entry.
    pub fn update(
        &self,
        pid: &Pid,
        topic: &str,
        key: impl Into<Term>,
        meta: &impl Serialize,
    ) -> Result<(), PresenceError> {
        let identity = Identity { pid: pid.clone(), topic: topic.to_owned(), key: self.check_key(key.into())? };
        self.shard(topic).update(&identity, &self.check_meta(meta)?)
    }

    /// Removes a process's entry, if this node has it. For a key that [`track`](Presence::track) would reject, it logs an error.
    pub fn untrack(&self, pid: &Pid, topic: &str, key: impl Into<Term>) {
        let key = key.into();
        if !self.allows_key(&key) {
            tracing::error!(presence = self.0.name, "cannot untrack the entry: {KEY_IS_NO_STRING}");
            return;
        }
        self.shard(topic).untrack(&Identity { pid: pid.clone(), topic: topic.to_owned(), key });
    }

    /// Returns the entries of a topic on all nodes, in the order in which this node learned of them. It sends no message.
    pub fn list(&self, topic: &str) -> Vec<Entry> {
        self.shard(topic).with_topics(|topics| topics.list(topic))
    }

    /// Follows the joins and leaves of a topic. The entries that it already has arrive as the first joins.
    pub fn subscribe(&self, topic: impl Into<String>) -> Diffs {
        let topic = topic.into();
        let subscriber = self.shard(&topic).with_topics(|topics| topics.subscribe(&topic));
        Diffs { presence: self.clone(), topic, subscriber }
    }

    fn shard(&self, topic: &str) -> &Arc<Shard> {
        let shards = &self.0.shards;
        &shards[Term::from(topic).phash2(shards.len() as u32) as usize]
    }

    fn allows_key(&self, key: &Term) -> bool {
        self.0.allows_any_term || key.as_str().is_some()
    }

    fn check_key(&self, key: Term) -> Result<Term, PresenceError> {
        if self.allows_key(&key) { Ok(key) } else { Err(invalid(KEY_IS_NO_STRING)) }
    }

    fn check_meta(&self, meta: &impl Serialize) -> Result<Map, PresenceError> {
        let meta = to_term(meta)?;
        let map = meta.as_map().ok_or_else(|| invalid("the metadata is not a map; pass a struct or a map"))?;
        if !self.0.allows_any_term {
            check_json(&meta, "metadata").map_err(|reason| PresenceError::Invalid { reason })?;
        }
        Ok(map.clone())
    }
}

fn invalid(reason: &str) -> PresenceError {
    PresenceError::Invalid { reason: reason.to_owned() }
}

impl fmt::Debug for Presence {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Presence").field("name", &self.0.name).finish_non_exhaustive()
    }
}

/// A guard for an entry, which leaves when this is dropped.
#[must_use = "the entry leaves when this is dropped"]
pub struct Tracked {
    presence: Presence,
    identity: Arc<Identity>,
}

impl Tracked {
    /// Replaces the metadata.
    ///
    /// # Errors
    /// Fails like [`Presence::track`].
    pub fn update(&self, meta: &impl Serialize) -> Result<(), PresenceError> {
        self.presence.shard(&self.identity.topic).update(&self.identity, &self.presence.check_meta(meta)?)
    }

    /// Returns the process that stands for the entry. It ignores messages, and exits when the entry leaves.
    pub fn pid(&self) -> &Pid {
        &self.identity.pid
    }
}

impl Drop for Tracked {
    fn drop(&mut self) {
        self.presence.shard(&self.identity.topic).untrack(&self.identity);
    }
}

impl fmt::Debug for Tracked {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Tracked")
            .field("topic", &self.identity.topic)
            .field("key", &self.identity.key)
            .finish_non_exhaustive()
    }
}

/// The stream of changes to one topic. It ends when the node stops.
///
/// Changes that are not read yet are combined into one [`Diff`], so a slow reader stays correct. It does not see an entry
/// that has joined and left in the meantime.
#[derive(Debug)]
#[must_use = "the subscription ends when this is dropped"]
pub struct Diffs {
    presence: Presence,
    topic: String,
    subscriber: u64,
}

impl Diffs {
    /// Waits for the next changes. Returns `None` once the node has stopped. This method is cancel safe.
    pub async fn next(&mut self) -> Option<Diff> {
        poll_fn(|context| Pin::new(&mut *self).poll_next(context)).await
    }
}

impl Stream for Diffs {
    type Item = Diff;

    fn poll_next(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Diff>> {
        self.presence.shard(&self.topic).with_topics(|topics| topics.poll_diff(&self.topic, self.subscriber, context))
    }
}

impl Drop for Diffs {
    fn drop(&mut self) {
        self.presence.shard(&self.topic).with_topics(|topics| topics.unsubscribe(&self.topic, self.subscriber));
    }
}
