//! The servers of the simulated database, which of them each machine reaches, and the requests that arrive late.

use std::collections::BTreeMap;
use std::sync::atomic::AtomicUsize;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use beamline::entities::LeaseStore;
use beamline::stored::Json;
use beamline_postgres::primaries::Timeline;
use beamline_stored::internal::{Backend, Claim, Memory, Query, Question, ShardWrite, Stamp};
use beamline_util::lock;
use serde::de::DeserializeOwned;
use tracing::info;

use super::defect::Defect;
use super::delays::Delays;
use super::lease_watch::LeaseWatch;
use super::poison::Poison;
use super::server::{Server, at_once};
use crate::entities::store::Store;
use crate::network::Host;
use crate::random_millis;
use crate::trace::now;

#[derive(Clone)]
pub(super) enum Request {
    Take(&'static str, Vec<Claim>),
    Commit(&'static str, Vec<ShardWrite>),
    Swap { name: String, old: Option<String>, new: String },
    Renew { name: String, old: String, new: String },
}

/// Where a machine's URL leads while there is a second server.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub(super) enum Route {
    #[default]
    Primary,
    /// To the primary only if the second server is down or rejected, as with a list of hosts.
    SecondFirst,
    /// To both in a random order, as with a name that has two addresses.
    Either,
    /// To the second server alone, as with a wrong URL or an outdated address.
    Second,
}

#[derive(Clone)]
pub(super) struct Database {
    pub(super) defect: Option<Defect>,
    /// The machines' links to the database, with their outages.
    pub(super) links: Store,
    /// Whether requests are lost or repeated now and then, even without an outage.
    pub(super) is_flaky: bool,
    pub(super) delays: Delays,
    pub(super) lease_watch: LeaseWatch,
    pub(super) poison: Poison,
    /// How many pages of events above the usual size hosts have read.
    pub(super) large_pages: Arc<AtomicUsize>,
    servers: Arc<Mutex<Servers>>,
    /// The copies of requests that arrive later.
    stuck: Arc<Mutex<Vec<(Server, Request)>>>,
}

struct Servers {
    primary: Server,
    /// The one that the last promotion has replaced.
    former: Option<Server>,
    /// An old primary or a copy. What it accepts is lost.
    second: Option<Server>,
    routes: BTreeMap<Host, Route>,
    starts: u64,
}

impl Servers {
    fn start(&mut self, timeline: Timeline, memory: Memory, has_standby: bool) -> Server {
        self.starts += 1;
        Server::start(self.starts, timeline, memory, has_standby)
    }
}

impl Database {
    pub(super) fn new(has_standby: bool, defect: Option<Defect>) -> Database {
        let primary = Server::start(0, Timeline { system: 1, number: 1 }, Memory::default(), has_standby);
        let servers = Servers { primary, former: None, second: None, routes: BTreeMap::new(), starts: 0 };
        Database {
            defect,
            links: Store::default(),
            is_flaky: true,
            delays: Delays::default(),
            lease_watch: LeaseWatch::default(),
            poison: Poison::default(),
            large_pages: Arc::default(),
            servers: Arc::new(Mutex::new(servers)),
            stuck: Arc::default(),
        }
    }

    pub(super) fn primary(&self) -> Server {
        lock(&self.servers).primary.clone()
    }

    pub(super) fn has_second(&self) -> bool {
        lock(&self.servers).second.is_some()
    }

    pub(super) fn promotions(&self) -> u32 {
        self.primary().timeline.number - 1
    }

    /// Returns the servers that a new connection tries.
    pub(super) fn candidates(&self, host: Host) -> Vec<Server> {
        let servers = lock(&self.servers);
        let primary = servers.primary.clone();
        let Some(second) = servers.second.clone() else { return vec![primary] };
        match servers.routes.get(&host).copied().unwrap_or_default() {
            Route::Primary => vec![primary],
            Route::Second => vec![second],
            Route::Either if rand::random() => vec![primary, second],
            Route::Either | Route::SecondFirst => vec![second, primary],
        }
    }

    pub(super) fn set_route(&self, host: Host, route: Route) {
        info!("the URL of {host} leads to: {route:?}");
        lock(&self.servers).routes.insert(host, route);
    }

    /// Answers a query from the rows that would survive a promotion now.
    pub(super) fn query(&self, kind: &'static str, query: Query) -> Json {
        at_once(Backend::read(&self.primary().durable(), &[Question { kind, query }])).remove(0)
    }

    pub(super) fn row(&self, kind: &'static str, id: u8) -> Json {
        self.query(kind, Query::State { id: id.to_string().into() })[0].clone()
    }

    pub(super) fn state<E: DeserializeOwned + Default>(&self, kind: &'static str, id: u8) -> E {
        let row = self.row(kind, id);
        row["state"].as_str().map(|text| serde_json::from_str(text).expect("a state")).unwrap_or_default()
    }

    /// Replaces a lease record if it is unchanged, and returns whether it was.
    pub(super) fn swap(&self, server: &Server, name: &str, old: Option<&str>, new: &str) -> bool {
        let is_written = at_once(server.memory.swap(name, old, new));
        if is_written {
            self.lease_watch.observe(old, new);
        }
        is_written
    }

    pub(super) fn delay(&self, server: &Server, request: Request) {
        lock(&self.stuck).push((server.clone(), request));
    }

    /// Sometimes applies a request whose sender has given up.
    pub(super) fn deliver_stuck(&self) {
        let Some((server, request)) = lock(&self.stuck).pop_if(|_| rand::random_ratio(1, 30)) else { return };
        if !server.is_up() {
            return;
        }
        match request {
            Request::Take(kind, claims) => drop(at_once(server.memory.take(kind, &claims))),
            Request::Commit(kind, mut writes) => {
                if self.defect == Some(Defect::NoFence) {
                    for write in &mut writes {
                        write.old = stamp_of(&server.memory, kind, write.shard);
                    }
                }
                at_once(server.memory.commit(kind, &writes));
            }
            Request::Swap { name, old, new } => drop(self.swap(&server, &name, old.as_deref(), &new)),
            Request::Renew { name, old, new } => drop(renew(&server, &name, &old, &new)),
        }
        server.ship();
    }
}

/// Replaces a part of a lease record, and returns whether that was there.
pub(super) fn renew(server: &Server, name: &str, old: &str, new: &str) -> bool {
    let Some(text) = at_once(LeaseStore::read(&server.memory, name)).filter(|text| text.contains(old)) else {
        return false;
    };
    at_once(server.memory.swap(name, Some(&text), &text.replace(old, new)))
}

/// The faults.
impl Database {
    /// Sometimes cuts the standby off or promotes it, if there is one.
    pub(super) fn disturb_standby(&self) {
        if !self.primary().has_standby() {
            return;
        }
        if rand::random_ratio(1, 40) {
            self.cut_off_standby(random_millis(10..=4000));
        }
        if rand::random_ratio(1, 80) {
            self.promote();
        }
    }

    pub(super) fn cut_off_standby(&self, duration: Duration) {
        info!("fault begins: the standby is cut off for {duration:?}");
        self.primary().cut_off_standby(now() + duration);
    }

    /// Replaces the primary with its standby, which gets a standby of its own.
    pub(super) fn promote(&self) {
        info!("fault begins: the standby is promoted");
        let former = self.primary();
        former.stop();
        let timeline = Timeline { number: former.timeline.number + 1, ..former.timeline };
        let mut servers = lock(&self.servers);
        servers.primary = servers.start(timeline, former.durable().duplicate(), true);
        servers.former = Some(former);
    }

    /// Brings back the replaced primary with all that it has written, and without a standby to wait for.
    pub(super) fn revive_old_primary(&self) {
        info!("fault begins: the old primary is back");
        let mut servers = lock(&self.servers);
        let former = servers.former.take().expect("a promotion comes first");
        let mut second = servers.start(former.timeline, former.memory.duplicate(), false);
        // It may only have been out of reach.
        if rand::random() {
            second.started = former.started;
        }
        servers.second = Some(second);
    }

    /// Starts a server from a dump, from a snapshot of the disk, or from a physical backup, which begins a timeline.
    pub(super) fn start_copy(&self) {
        let original = self.primary();
        let timeline = match rand::random_range(0..3) {
            0 => Timeline { system: original.timeline.system + 1, number: 1 },
            1 => original.timeline,
            _ => Timeline { number: original.timeline.number + 1, ..original.timeline },
        };
        info!("fault begins: a copy starts on {timeline:?}");
        let mut servers = lock(&self.servers);
        servers.second = Some(servers.start(timeline, original.memory.duplicate(), false));
    }

    pub(super) fn stop_second(&self) {
        info!("the second server is shut down");
        if let Some(second) = &lock(&self.servers).second {
            second.stop();
        }
    }

    /// Ends the outages of the links and of the standby.
    pub(super) fn heal(&self) {
        self.links.heal();
        self.delays.clear();
        self.primary().cut_off_standby(Duration::ZERO);
    }
}

pub(super) fn stamp_of(memory: &Memory, kind: &'static str, shard: u16) -> Stamp {
    let fences = at_once(Backend::read(memory, &[Question { kind, query: Query::Fences {} }])).remove(0);
    let fence = fences.as_array().into_iter().flatten().find(|fence| fence["shard"] == shard);
    Stamp(fence.and_then(|fence| fence["stamp"].as_i64()).unwrap_or(0))
}
