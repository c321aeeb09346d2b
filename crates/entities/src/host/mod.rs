//! Hosting one kind of entity on this node.
//!
//! A [`Host`] feeds the protocol's [`Member`] with news from the router, the table and the lease store. Its task carries
//! out the effects on the [`table`], and then sends the new announcement through every [`session`].

mod builder;
mod entity;
mod exports;
mod lru;
mod session;
mod slot;
mod table;
mod telemetry;

use std::pin::pin;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, Mutex, Weak};
use std::time::Duration;

use beamline_node::internal::hosting::{self, DrainGuard};
use beamline_node::{Node, Pg};
use beamline_service::internal::listen;
use beamline_term::serde::to_bytes;
use tokio::sync::{Notify, mpsc, watch};
use tokio::task::JoinSet;
use tokio::time::{MissedTickBehavior, interval, sleep};
use tracing::debug;

pub use self::builder::EntitiesBuilder;
pub use self::entity::{EntityContext, IntoEntity};
use self::entity::{Exit, Launcher};
use self::session::Client;
use self::table::Table;
use crate::client::{Observer, Router};
use crate::clock::{Clock, new_host_id};
use crate::lease::{Keeper, Leases, Tenant};
use crate::protocol::{Announcement, Effect, HostId, Layout, Member, Needs, Outcome, Shard, Token};
use crate::status::HostStatus;
use crate::{frame, lock};

/// How often the table looks for entities that are idle or do not stop.
const SWEEP_INTERVAL: Duration = Duration::from_millis(250);

/// The pause before a failed fetch is repeated.
const FETCH_RETRY_DELAY: Duration = Duration::from_millis(100);

/// The number of exits that the host handles before it checks its other inputs.
const EXIT_BATCH: usize = 1024;

struct Settings {
    shards: u16,
    idle_timeout: Duration,
    max_entities: usize,
    stop_timeout: Duration,
    join_timeout: Duration,
    leases: Option<Leases>,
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
    audience: Mutex<Audience>,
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
        let clock = Clock::start();
        let layout = Layout { shards: settings.shards, is_leased: settings.leases.is_some() };
        let member = Member::new(new_host_id(), node.name().to_string(), clock.started, layout, settings.join_timeout);
        // An entity reports one exit, so the number of entities limits this queue.
        let (exits_tx, exits_rx) = mpsc::unbounded_channel();
        let host = Arc::new_cyclic(|host: &Weak<Host>| Host {
            node: node.weak(),
            clock,
            table: Arc::new(Table::new(node, kind, settings, clock, launcher, exits_tx)),
            router: Router::new(node, kind, Some(host.clone())),
            changed: Notify::new(),
            needs: watch::Sender::default(),
            audience: Mutex::new(Audience { clients: Vec::new(), announcement: member.announcement().clone() }),
            member: Mutex::new(member),
        });
        (host, exits_rx)
    }

    async fn start(self: &Arc<Self>, exits: mpsc::UnboundedReceiver<Exit>, pg: Pg) {
        hosting::spawn_task(&self.node, Arc::clone(self).run(exits));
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
            let host = Arc::clone(&self);
            keepers.spawn(async move { keeper.run(&*host, host.needs.subscribe()).await });
        }
        let mut fetches = JoinSet::new();
        let mut sweeps = interval(SWEEP_INTERVAL);
        sweeps.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let mut draining = pin!(self.node.draining());
        let mut is_draining = false;
        let mut drain_guard = Some(DrainGuard::new(&self.node));
        let mut batch = Vec::new();
        let mut deadline = self.step(&mut fetches);
        loop {
            tokio::select! {
                biased;
                () = self.clock.sleep_until(deadline) => deadline = self.step(&mut fetches),
                () = self.changed.notified() => deadline = self.step(&mut fetches),
                () = &mut draining, if !is_draining => {
                    is_draining = true;
                    self.input(|member| member.leave(self.clock.now()));
                }
                _ = sweeps.tick() => self.table.sweep(),
                _ = exits.recv_many(&mut batch, EXIT_BATCH) => {
                    for shard in batch.drain(..).filter_map(|exit| self.table.exited(exit)) {
                        self.input(|member| member.stopped(shard));
                    }
                }
                Some(_) = fetches.join_next() => {}
                Some(_) = keepers.join_next() => {}
            }
            if is_draining && keepers.is_empty() && lock(&self.member).has_left() {
                drain_guard.take();
            }
        }
    }

    fn input(&self, input: impl FnOnce(&mut Member)) {
        input(&mut lock(&self.member));
        self.changed.notify_one();
    }

    /// Lets the member act on its inputs, and returns when it must do so again.
    fn step(self: &Arc<Self>, fetches: &mut JoinSet<()>) -> Duration {
        let mut member = lock(&self.member);
        member.step(self.clock.now());
        let mut stopped = Vec::new();
        while let Some(effect) = member.next_effect() {
            match effect {
                Effect::Open(shard, token) => self.table.open(shard, token),
                Effect::Close(shard, reason) => stopped.extend(self.table.close(shard, reason).then_some(shard)),
                Effect::Kill(shard) => drop(self.table.kill(shard)),
                Effect::Store(shard, states) => self.table.set_states(shard, states),
                Effect::Fetch { from, shard, token } => drop(fetches.spawn(Arc::clone(self).fetch(from, shard, token))),
                Effect::Extend(end) => self.table.extend_lease(end),
                Effect::Report(notice) => self.table.metrics.report(notice, member.announcement().layout),
            }
        }
        self.announce(member.announcement());
        // This comes after the announcement, because the peers must see even a shard that this host gives up at once.
        for shard in stopped {
            member.stopped(shard);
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

    async fn fetch(self: Arc<Self>, from: HostId, shard: Shard, token: Token) {
        let Some(states) = self.router.fetch(from, shard, token).await else {
            sleep(FETCH_RETRY_DELAY).await;
            return self.input(|member| member.fetch_failed(shard, token));
        };
        self.input(|member| member.fetched(shard, token, states));
    }

    fn announce(&self, announcement: &Announcement) {
        let mut audience = lock(&self.audience);
        if audience.announcement == *announcement {
            return;
        }
        debug!(kind = self.table.kind, ?announcement, "announcing");
        audience.announcement = announcement.clone();
        self.table.metrics.shards.set(announcement.running().count() as f64);
        let encoded = encode(announcement);
        for client in audience.clients.iter().filter_map(Weak::upgrade) {
            client.outbox.push_slice(frame::ANNOUNCE, frame::ANNOUNCEMENT_LANE, &[], &encoded);
        }
    }

    /// Sends a router the current announcement, and all later ones.
    fn subscribe(&self, client: &Arc<Client>) {
        let mut audience = lock(&self.audience);
        client.outbox.push_slice(frame::ANNOUNCE, frame::ANNOUNCEMENT_LANE, &[], &encode(&audience.announcement));
        audience.clients.retain(|client| client.strong_count() > 0);
        audience.clients.push(Arc::downgrade(client));
    }

    fn status(&self) -> HostStatus {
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
        }
    }
}

fn encode(announcement: &Announcement) -> Vec<u8> {
    to_bytes(announcement).expect("an announcement holds only numbers, strings and atoms")
}

impl Observer for Host {
    fn announced(&self, announcement: Announcement) {
        self.input(|member| member.observe(announcement));
    }

    fn set_silent(&self, peer: HostId, is_silent: bool) {
        self.input(|member| member.set_silent(peer, is_silent));
    }

    fn disconnected(&self, peer: HostId) {
        self.input(|member| member.disconnected(peer));
    }
}

impl Tenant for Host {
    fn needs(&self) -> Needs {
        lock(&self.member).needs()
    }

    fn apply(&self, outcome: Outcome) {
        self.input(|member| member.apply(outcome, self.clock.now()));
    }
}
