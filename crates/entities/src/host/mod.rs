//! Hosting one kind of entity on this node.
//!
//! A [`Host`] feeds the protocol's [`Member`] with news from the router, the table and the lease store. Its task carries
//! out the effects on the [`table`], and then sends the new announcement through every [`session`].

mod builder;
mod entity;
mod exports;
mod inputs;
mod load;
mod lru;
mod overload;
mod patience;
mod reply;
pub(crate) mod saver;
mod session;
mod slot;
mod solitude;
pub(crate) mod storage;
mod table;
mod telemetry;
mod transfer;
mod trouble;

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::{Arc, Mutex, Weak};
use std::time::Duration;

use beamline_node::internal::discovery;
use beamline_node::internal::hosting::{self, Participant};
use beamline_node::{Node, NodeSet, Pg, TickTime, tool_name};
use beamline_postgres::primaries::Primaries;
use beamline_service::internal::listen;
use beamline_util::{boxed, lock};
use tokio::sync::{Notify, mpsc, watch};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep_until};
use tracing::debug;

pub use self::builder::EntitiesBuilder;
pub use self::entity::{EntityContext, IntoEntity};
use self::entity::{Exit, Launcher};
pub use self::exports::unready_kinds;
use self::patience::PatienceRequests;
use self::reply::Client;
pub use self::solitude::set_solitude_check;
use self::storage::Storage;
use self::table::Table;
use self::trouble::Trouble;
use crate::client::Router;
use crate::clock::{Cadence, Clock, micros, new_host_id};
use crate::frame;
use crate::frame::Kind;
use crate::lease::{Keeper, Leases};
use crate::protocol::times::GRACE_PERIOD;
use crate::protocol::{Announcement, Effect, Layout, Member, Needs, Shard, Status, Surroundings, Token, hash};
use crate::status::HostStatus;

/// How often the table looks for entities that are idle or do not stop.
const SWEEP_INTERVAL: Duration = Duration::from_millis(250);

/// How long a host looks for others by default.
const JOIN_TIMEOUT: Duration = Duration::from_secs(3);

/// A pause counts from half of the tick time, but not before this. No peer gives up on a host that soon.
const MIN_PAUSE: Duration = GRACE_PERIOD;

/// The longest time for which a busy host collects its inputs before it acts on them, and at most a tenth of its lease.
const MAX_REST: Duration = Duration::from_secs(1);

/// The number of exits that the host handles before it checks its other inputs.
const EXIT_BATCH: usize = 1024;

struct Settings {
    shards: u16,
    idle_timeout: Duration,
    /// Whether the user has chosen the idle timeout, so that states and timers end with it.
    has_expiry: bool,
    max_entities: usize,
    stop_timeout: Duration,
    join_timeout: Duration,
    leases: Option<Leases>,
    storage: Option<Storage>,
    /// The version of the states that this release writes, if they have one.
    version: Option<u16>,
}

impl Settings {
    /// Returns whether stopping an entity loses nothing.
    fn is_stored(&self) -> bool {
        self.storage.is_some()
    }
}

struct Host {
    node: Node,
    clock: Clock,
    table: Arc<Table>,
    router: Arc<Router>,
    /// The router calls the observer under its own lock, so never use the router under this one.
    member: Mutex<Member>,
    /// Notified when the member has a new input.
    changed: Notify,
    /// What the lease store was last asked for.
    needs: watch::Sender<Needs>,
    patience: watch::Sender<PatienceRequests>,
    audience: Mutex<Audience>,
    /// The shards that it has taken from dead hosts, each with its token and the time.
    abandoned: Mutex<BTreeMap<Shard, (Token, Duration)>>,
    /// Set by the keeper, before it writes an entry that lets another host evict this one for being slow.
    expects_eviction: AtomicBool,
    /// Set with that, if a working host can take its calls.
    has_successor: AtomicBool,
    /// Whether a peer has taken its shards, and the keeper has not yet found out whether that was for being slow.
    was_replaced: AtomicBool,
    trouble: Mutex<Trouble>,
    /// Whether a drain has nothing more to wait for.
    has_left: AtomicBool,
}

#[derive(Clone, Copy, Default)]
struct NextStep {
    /// Inputs wait until then.
    earliest: Duration,
    latest: Duration,
}

/// The routers that follow this host, and what they last heard.
struct Audience {
    clients: Vec<Weak<Client>>,
    announcement: Announcement,
}

impl Host {
    fn new(
        node: &Node,
        kind: &'static str,
        settings: Settings,
        launcher: Arc<dyn Launcher>,
    ) -> (Arc<Host>, mpsc::UnboundedReceiver<Exit>) {
        let clock = Clock::start_on(node);
        let requirement = settings.storage.as_ref().map(|storage| hash(&storage.identity));
        let layout =
            Layout { shards: settings.shards, is_leased: settings.leases.is_some(), requirement, is_outdated: false };
        let mut member =
            Member::new(new_host_id(), node.name().to_string(), clock.started, layout, settings.join_timeout);
        member.set_version(settings.version);
        // An entity reports one exit, so the number of entities limits this queue.
        let (exits_tx, exits_rx) = mpsc::unbounded_channel();
        let table = Arc::new(Table::new(node, kind, settings, clock, launcher, exits_tx));
        if table.reads_states() {
            member.exchange_samples();
        }
        let host = Arc::new_cyclic(|host: &Weak<Host>| Host {
            node: node.weak(),
            clock,
            table,
            router: Router::new(node, kind, Some(host.clone())),
            changed: Notify::new(),
            needs: watch::Sender::default(),
            patience: watch::Sender::default(),
            audience: Mutex::new(Audience { clients: Vec::new(), announcement: member.announcement().clone() }),
            abandoned: Mutex::default(),
            expects_eviction: AtomicBool::new(false),
            has_successor: AtomicBool::new(false),
            was_replaced: AtomicBool::new(false),
            trouble: Mutex::default(),
            has_left: AtomicBool::new(false),
            member: Mutex::new(member),
        });
        (host, exits_rx)
    }

    async fn start(self: &Arc<Self>, exits: mpsc::UnboundedReceiver<Exit>, pg: Pg) {
        self.node.add_participant(Arc::downgrade(self) as _);
        if self.node.is_draining() {
            self.drain_started(Duration::ZERO);
        }
        self.node.spawn_task(Arc::clone(self).run(exits));
        self.router.start(pg.clone());
        let host = Arc::clone(self);
        let accept = move |router| {
            let session = |me| session::run(Arc::clone(&host), me, router);
            hosting::spawn_system_process(&host.node, "entity_session", session);
            true
        };
        listen(&self.node, pg, self.table.kind, "entity_host", accept).await;
    }

    async fn run(self: Arc<Self>, mut exits: mpsc::UnboundedReceiver<Exit>) {
        let mut keepers = JoinSet::new();
        if let Some(leases) = &self.table.settings.leases {
            let id = lock(&self.member).announcement().id;
            let name = format!("entities/{}", self.table.kind);
            let mut keeper = Keeper::new(leases, &self.node, name, id, self.table.settings.shards, self.clock);
            if let Some(Storage { fencer: Some(fencer), .. }) = &self.table.settings.storage {
                keeper = keeper.with_evictions(Arc::clone(fencer), &self.node);
            }
            keepers.spawn(keeper.run(Arc::clone(&self), self.needs.subscribe()));
        }
        let mut fetches = JoinSet::new();
        let cadence = Cadence::of(&self.node);
        let mut next_sweep = Instant::now();
        let mut batch = Vec::new();
        let mut next = NextStep::default();
        loop {
            let input = async {
                self.clock.sleep_until(next.earliest).await;
                self.changed.notified().await;
            };
            tokio::select! {
                biased;
                () = self.clock.sleep_until(next.latest) => next = self.paced_step(&mut fetches),
                () = input => next = self.paced_step(&mut fetches),
                () = sleep_until(next_sweep) => {
                    self.sweep();
                    next_sweep = cadence.next(SWEEP_INTERVAL);
                }
                _ = exits.recv_many(&mut batch, EXIT_BATCH) => self.exited(batch.drain(..)),
                Some(_) = fetches.join_next() => {}
                Some(_) = keepers.join_next() => {}
            }
            let member = lock(&self.member);
            // A loss among the effects must be reported first.
            self.has_left.fetch_or(keepers.is_empty() && member.has_left() && !member.has_effects(), Relaxed);
        }
    }

    fn exited(&self, exits: impl Iterator<Item = Exit>) {
        for shard in exits.filter_map(|exit| self.table.exited(exit)) {
            self.input(|member| self.report_stopped(member, shard));
        }
        if self.table.count() == 0 && self.node.is_draining() {
            self.sweep();
        }
    }

    fn sweep(&self) {
        for shard in self.table.sweep() {
            self.input(|member| self.report_stopped(member, shard));
        }
        self.table.metrics.log_losses();
        let surroundings = self.surroundings();
        let now = self.clock.now();
        if lock(&self.member).set_surroundings(surroundings, now) || self.check_for_pause(now) {
            self.changed.notify_one();
        }
    }

    fn surroundings(&self) -> Surroundings {
        let is_draining = self.node.is_draining();
        let is_joining = lock(&self.audience).announcement.status == Status::Joining;
        // A program that connects its nodes itself raises the timeout.
        let expects_late_peers = self.table.settings.join_timeout > JOIN_TIMEOUT;
        Surroundings {
            tick_time: tick_time(&self.node),
            is_searching: discovery::is_running(&self.node) || self.router.awaits_announcement(),
            lacks_list: discovery::lacks_list(&self.node),
            is_connected: (is_joining || is_draining) && has_peers(&self.node),
            is_alone: (is_draining || (is_joining && !expects_late_peers)) && solitude::is_alone(&self.node),
            has_states: is_draining && self.table.count_states() > 0,
        }
    }

    /// Returns whether the program has been paused for a long time. With leases, their expiry deals with that.
    fn check_for_pause(&self, now: Duration) -> bool {
        let is_thawing = self.table.is_thawing(micros(now));
        if self.table.settings.leases.is_none() {
            self.table.stay_awake(now.saturating_add(MIN_PAUSE.max(tick_time(&self.node) / 2)));
        }
        is_thawing
    }

    fn input(&self, input: impl FnOnce(&mut Member)) {
        input(&mut lock(&self.member));
        self.changed.notify_one();
    }

    /// Takes a step. Each can cost every other node an announcement, so many hosts on a busy machine would otherwise keep each
    /// other from renewing their leases.
    fn paced_step(self: &Arc<Self>, fetches: &mut JoinSet<()>) -> NextStep {
        let started = self.clock.now();
        let latest = self.step(fetches);
        let now = self.clock.now();
        let listeners = u32::try_from(lock(&self.audience).clients.len()).unwrap_or(u32::MAX);
        let limit = self.table.settings.leases.as_ref().map_or(MAX_REST, |leases| MAX_REST.min(leases.times.slack));
        let rest = now.saturating_sub(started).saturating_mul(listeners).min(limit);
        // A timer would take longer than that.
        let earliest = if rest < Duration::from_millis(1) { now } else { now + rest };
        NextStep { earliest, latest }
    }

    /// Lets the member act on its inputs, and returns when it must do so again.
    fn step(self: &Arc<Self>, fetches: &mut JoinSet<()>) -> Duration {
        let mut surroundings = self.surroundings();
        let mut member = lock(&self.member);
        surroundings.has_states |= member.has_arriving_states();
        let now = self.clock.now();
        member.set_surroundings(surroundings, now);
        let is_thawing = self.check_for_pause(now);
        if is_thawing {
            member.thawed(now);
        }
        member.step(now);
        self.update_trouble(&mut member);
        let mut stopped = Vec::new();
        while let Some(effect) = member.next_effect() {
            match effect {
                Effect::Open(shard, token) => self.table.open(shard, token),
                Effect::Close(shard, reason) => stopped.extend(self.table.close(shard, reason).then_some(shard)),
                Effect::Kill(shard) => self.table.kill(shard),
                Effect::Suspend(shard) => self.table.suspend(shard),
                Effect::Discard(shard, loss) => self.table.discard(shard, loss),
                Effect::Store(shard, states) => self.table.set_states(shard, states),
                Effect::Fetch { from, shard, token } => {
                    drop(fetches.spawn(boxed(Arc::clone(self).fetch(from, shard, token))))
                }
                Effect::Sample(from) => drop(fetches.spawn(boxed(Arc::clone(self).try_sample(from)))),
                Effect::Extend(end) => self.table.extend_lease(end),
                Effect::Report(notice) => self.table.metrics.report(notice, member.announcement().layout),
            }
        }
        if is_thawing {
            self.table.finish_thawing();
        }
        self.announce(member.announcement());
        // This comes after the announcement, because the peers must see even a shard that this host gives up at once.
        for shard in stopped {
            self.report_stopped(&mut member, shard);
            self.changed.notify_one();
        }
        if self.table.settings.leases.is_some() {
            let needs = member.needs();
            if *self.needs.borrow() != needs {
                self.needs.send_replace(needs);
            }
        }
        member.next_deadline().unwrap_or(Duration::MAX)
    }

    fn update_trouble(&self, member: &mut Member) {
        let timeline = self.primaries().and_then(|primaries| lock(primaries).timeline());
        let mut trouble = lock(&self.trouble);
        member.set_store(timeline.map(|timeline| (timeline.system, timeline.number)), trouble.commit.is_some());
        let own = member.announcement();
        trouble.update(member.obstacle(), own.is_member(), own.layout, &self.table.metrics.labels);
    }

    fn primaries(&self) -> Option<&Mutex<Primaries>> {
        self.table.settings.leases.as_ref()?.primaries.as_deref()
    }

    fn announce(&self, announcement: &Announcement) {
        let mut audience = lock(&self.audience);
        if audience.announcement == *announcement {
            return;
        }
        debug!(kind = self.table.kind, ?announcement, "announcing");
        audience.announcement = announcement.clone();
        self.table.metrics.shards.set(announcement.running().count() as f64);
        let encoded = announcement.encode();
        for client in audience.clients.iter().filter_map(Weak::upgrade) {
            Kind::Announce.send(&client.outbox, frame::ANNOUNCEMENT_LANE, &[], &encoded);
        }
    }

    /// Sends a router the current announcement, and all later ones.
    fn subscribe(&self, client: &Arc<Client>) {
        let mut audience = lock(&self.audience);
        Kind::Announce.send(&client.outbox, frame::ANNOUNCEMENT_LANE, &[], &audience.announcement.encode());
        audience.clients.retain(|client| client.strong_count() > 0);
        audience.clients.push(Arc::downgrade(client));
    }

    fn status(&self) -> HostStatus {
        let trouble = lock(&self.trouble).message();
        let own = &lock(&self.audience).announcement;
        let shards = own.running().count();
        HostStatus {
            kind: self.table.kind.to_owned(),
            node: own.node.clone(),
            status: own.status.name().to_owned(),
            is_leased: own.layout.is_leased,
            total_shards: own.layout.shards,
            shards: shards as u64,
            moving: (own.holdings.len() - shards + own.wants.len() + own.claims.len()) as u64,
            entities: self.table.count() as u64,
            moves_in: self.table.metrics.moves_in.load(Relaxed),
            moves_out: self.table.metrics.moves_out.load(Relaxed),
            trouble,
            requests: Some(self.table.load.taken.load(Relaxed)),
            timeouts: Some(self.table.load.timeouts.load(Relaxed)),
        }
    }
}

/// Returns the time after which a silent peer is disconnected.
fn tick_time(node: &Node) -> Duration {
    let (TickTime::Stable(time) | TickTime::ChangingTo(time)) = node.net_ticktime();
    time
}

/// Returns whether any node is connected, apart from shells and tools.
fn has_peers(node: &Node) -> bool {
    node.nodes(NodeSet::Connected).iter().any(|peer| !peer.alive().starts_with(tool_name::PREFIX))
}
