//! Routes one node's requests to the hosts of a kind. Its task opens the links, notices silent hosts, and enforces timeouts.

use std::collections::BTreeMap;
use std::future::poll_fn;
use std::sync::{Arc, Mutex, MutexGuard, Weak};
use std::task::Waker;
use std::time::Duration;

use beamline_node::internal::hosting;
use beamline_node::{Node, Pg};
use beamline_service::internal::{OUTDATED, ProtocolError};
use beamline_term::{Pid, Term};
use beamline_util::lock;
use metrics::{Gauge, Histogram, gauge, histogram};
use tokio::sync::Notify;
use tokio::time::{Instant, sleep_until};
use tracing::{info, warn};

use super::link::Link;
use super::request::Request;
use super::routes::{Host, LinkId, Routes};
use super::waiter::Waiter;
use crate::clock::Cadence;
use crate::error::{Failure, SetupError};
use crate::frame::Kind;
use crate::parts::Assembly;
use crate::protocol::times::SILENCE_TIME;
use crate::protocol::{Announcement, HostId, Shard, States, Status, Token, hash};
use crate::status::Location;
use crate::{SCOPE, frame};

/// Silence is counted in ticks instead of time, so that a pause of this program does not count against a host.
const TICK: Duration = Duration::from_millis(100);
/// After a late tick, the next ones return to the node's cadence in small steps, or a host would count as silent too soon.
const SHORTEST_TICK: Duration = Duration::from_millis(95);
/// The time between two ticks while they have nothing to watch.
const RESTING_TICK: Duration = Duration::from_secs(1);
/// The silent ticks after which the router asks for a sign of life.
const PROBE_TICKS: u32 = 4;
/// The silent ticks after which a host's requests wait.
const SILENT_TICKS: u32 = (SILENCE_TIME.as_millis() / TICK.as_millis()) as u32;

/// While more than this waits to be sent to a host, new requests for it are rejected.
const MAX_QUEUED_BYTES: usize = 1 << 30;

/// How long the owner of a shard gets for one part of its states.
const FETCH_TIMEOUT: Duration = Duration::from_secs(30);

/// The host on this node, which learns about its peers through the router. It must not call back.
pub(crate) trait Observer: Send + Sync {
    fn announced(&self, announcement: Announcement);
    fn set_silent(&self, peer: HostId, is_silent: bool);
    fn disconnected(&self, peer: HostId);
}

pub(crate) struct Router {
    pub(super) node: Node,
    pub(crate) kind: &'static str,
    observer: Option<Weak<dyn Observer>>,
    routes: Mutex<Routes>,
    /// Notified about a timeout that can end before the next tick, and about the first request during a rest.
    short_timeout: Notify,
    /// The durations of failed and successful requests.
    pub(super) durations: [Histogram; 2],
    waiting: Gauge,
}

/// The routers of one node, by kind.
#[derive(Default)]
struct Routers(Mutex<BTreeMap<&'static str, Arc<Router>>>);

/// Fails all requests when the router's task is cancelled.
struct StopGuard(Arc<Router>);

impl Drop for StopGuard {
    fn drop(&mut self) {
        self.0.routes().stop();
    }
}

/// A request that is in the routes. Dropping it makes the router ignore the reply.
pub(super) struct Pending<'a> {
    pub(super) router: &'a Router,
    pub(super) number: u64,
}

impl Drop for Pending<'_> {
    fn drop(&mut self) {
        self.router.routes().cancel(self.number);
    }
}

/// Starting.
impl Router {
    pub(crate) fn get_or_start(node: &Node, kind: &'static str) -> Result<Arc<Router>, SetupError> {
        let known = lock(&node.extension::<Routers>().0).get(kind).cloned();
        if let Some(router) = known {
            return Ok(router);
        }
        let router = Router::new(node, kind, None);
        router.start(scope(node, kind)?);
        Ok(router)
    }

    pub(crate) fn new(node: &Node, kind: &'static str, observer: Option<Weak<dyn Observer>>) -> Arc<Router> {
        let labels = [("node", node.name().to_string()), ("kind", kind.to_owned())];
        let durations = ["error", "ok"].map(|outcome| {
            let mut labels = labels.to_vec();
            labels.push(("outcome", outcome.to_owned()));
            histogram!("beamline_entity_call_seconds", &labels)
        });
        Arc::new(Router {
            node: node.weak(),
            kind,
            observer,
            routes: Mutex::new(Routes::new()),
            short_timeout: Notify::new(),
            durations,
            waiting: gauge!("beamline_entity_waiting_requests", &labels),
        })
    }

    /// Starts the task, and makes this the router that the node's new clients get.
    pub(crate) fn start(self: &Arc<Self>, pg: Pg) {
        lock(&self.node.extension::<Routers>().0).insert(self.kind, Arc::clone(self));
        self.node.add_participant(Arc::downgrade(self) as _);
        self.node.spawn_task(run(StopGuard(Arc::clone(self)), pg));
    }
}

/// Returns the `pg` scope in which hosts are found. A draining host stays there to hand its shards over.
pub(crate) fn scope(node: &Node, kind: &'static str) -> Result<Pg, SetupError> {
    let pg = node.pg(SCOPE).map_err(|source| SetupError::Scope { kind, source })?;
    pg.stay_while_draining();
    Ok(pg)
}

/// Requests and queries.
impl Router {
    pub(super) fn routes(&self) -> MutexGuard<'_, Routes> {
        lock(&self.routes)
    }

    /// Returns the request's number, or `None` if it is a cast that is confirmed already.
    pub(super) fn send(
        self: &Arc<Self>,
        mut request: Request,
        waiter: Option<&Arc<Waiter>>,
        waker: &Waker,
    ) -> Result<Option<u64>, Failure> {
        let timeout = request.timeout;
        let mut routes = self.routes();
        if request.is_long_poll {
            // A drain waits for the calls that it passes on, and a stopping shard for those of its entities.
            let is_awaited = (request.is_forwarded && self.node.is_draining()) || waiter.is_some();
            if is_awaited || routes.has_silent_owner() {
                request.shorten();
            }
        }
        if let Some(waiter) = waiter {
            // A host on another thread must find the request here as soon as it is sent.
            waiter.add(self, routes.next_number());
            request.set_waiter(waiter);
        }
        let Some(number) = routes.start(request, waker)? else { return Ok(None) };
        let was_resting = std::mem::take(&mut routes.is_resting);
        drop(routes);
        if timeout < TICK || was_resting {
            self.short_timeout.notify_one();
        }
        Ok(Some(number))
    }

    /// Returns the states of a shard that `from` offers, or `None` if that fails.
    pub(crate) async fn fetch(&self, from: HostId, shard: Shard, token: Token) -> Option<States> {
        self.receive_parts(Kind::Fetch, from, shard, token).await
    }

    /// Returns a sample of a host's states, or `None` if that fails.
    pub(crate) async fn sample(&self, from: HostId) -> Option<States> {
        self.receive_parts(Kind::Sample, from, frame::SAMPLE_LANE, Token::ANY).await
    }

    async fn receive_parts(&self, kind: Kind, from: HostId, lane: Shard, token: Token) -> Option<States> {
        let mut assembly = Assembly::default();
        loop {
            let request = Request::new(kind, 0, assembly.position().encode(), Instant::now(), FETCH_TIMEOUT);
            let pending = Pending { router: self, number: self.send_to(from, lane, token, request)? };
            let part = poll_fn(|context| self.routes().poll(pending.number, context.waker())).await.ok()?;
            if part.is_empty() {
                return assembly.finish().ok();
            }
            assembly.add(&part).ok()?;
        }
    }

    fn send_to(&self, to: HostId, shard: Shard, token: Token, request: Request) -> Option<u64> {
        let mut routes = self.routes();
        let link = *routes.hosts.iter().find(|(_, host)| id_of(host) == Some(to))?.0;
        routes.start_on(link, shard, token, request)
    }

    pub(crate) fn locate(&self, id: &str) -> Location {
        let routes = self.routes();
        let shard = routes.shard_of(hash(id));
        let owner = routes.owner(shard);
        Location { shard, node: owner.map(|(node, _)| node.to_string()), token: owner.map(|(_, token)| token.get()) }
    }

    /// Returns an entity's shard if a request would have to wait for that.
    pub(crate) fn missing_shard(&self, id: &str) -> Option<u16> {
        let routes = self.routes();
        Some(routes.shard_of(hash(id))).filter(|shard| routes.would_wait(*shard))
    }

    /// Returns whether a responding host is up and can commit. If this node is a host, it must be such a host, or fit to pass requests on.
    pub(crate) fn is_ready(&self) -> bool {
        let routes = self.routes();
        let responding =
            || routes.hosts.values().filter(|host| !host.is_silent).filter_map(|host| host.announcement.as_ref());
        let is_working =
            |host: &Announcement| host.status == Status::Up && !host.cannot_commit && !host.layout.is_outdated;
        let own = responding().find(|host| host.node == self.node.name().as_str());
        let is_fit = self.observer.is_none() || own.is_some_and(|own| is_working(own) || own.forwards);
        is_fit && responding().any(is_working)
    }

    /// Returns whether a host on another node was found, and has not introduced itself yet.
    pub(crate) fn awaits_announcement(&self) -> bool {
        self.routes().hosts.values().any(|host| host.announcement.is_none() && host.node != *self.node.name())
    }
}

impl hosting::Participant for Router {
    fn pending_calls(&self) -> Vec<u64> {
        self.routes().awaited_by_drain().into_iter().collect()
    }

    fn drain_started(&self, _limit: Duration) {
        self.routes().end_forwarded_long_polls();
    }
}

/// Changes in the state of hosts.
impl Router {
    pub(super) fn announced(&self, link: LinkId, announcement: Announcement) -> Result<(), ProtocolError> {
        let mut routes = self.routes();
        let Some(host) = routes.hosts.get_mut(&link) else { return Ok(()) };
        if id_of(host).is_some_and(|id| id != announcement.id) {
            return Err(ProtocolError("the announcement of another host"));
        }
        self.tell_observer(|observer| observer.announced(announcement.clone()));
        if announcement.layout.is_outdated && host.announcement.is_none() {
            warn!(kind = self.kind, peer = %host.node, "turning a host away, because it {OUTDATED}");
        }
        host.announcement = Some(announcement);
        routes.update();
        Ok(())
    }

    pub(super) fn set_silent(&self, host: &mut Host, is_silent: bool) {
        host.is_silent = is_silent;
        let Some(id) = id_of(host) else { return };
        self.tell_observer(|observer| observer.set_silent(id, is_silent));
        if is_silent {
            warn!(kind = self.kind, peer = %host.node, "a host has been silent for 1 s, so its entities' calls wait");
        } else {
            info!(kind = self.kind, peer = %host.node, "a silent host responds again");
        }
    }

    pub(super) fn link_closed(&self, link: LinkId) {
        // The lock keeps this ahead of the first announcement on the next link.
        let mut routes = self.routes();
        if self.node.is_stopping() {
            return routes.stop();
        }
        if let Some(id) = routes.remove_host(link).as_ref().and_then(id_of) {
            self.tell_observer(|observer| observer.disconnected(id));
        }
    }

    fn tell_observer(&self, news: impl FnOnce(&dyn Observer)) {
        if let Some(observer) = self.observer.as_ref().and_then(Weak::upgrade) {
            news(&*observer);
        }
    }

    fn count_silence(&self) {
        let mut routes = self.routes();
        let mut is_changed = false;
        for host in routes.hosts.values_mut() {
            host.is_full = host.outbox.size() > MAX_QUEUED_BYTES;
            // The answer to a probe can wait behind anything else that the host's node sends.
            if host.input.take(&self.node) > 0 {
                host.silent_ticks = 0;
                if host.is_silent {
                    self.set_silent(host, false);
                    is_changed = true;
                }
            }
            host.silent_ticks = host.silent_ticks.saturating_add(1);
            if host.round_trip.tick() || host.silent_ticks == PROBE_TICKS {
                host.round_trip.probe_sent(Instant::now());
                Kind::Probe.send(&host.outbox, frame::PROBE_LANE, &[], &[]);
            }
            if host.silent_ticks == SILENT_TICKS {
                self.set_silent(host, true);
                is_changed = true;
            }
        }
        if is_changed {
            routes.update();
        }
        self.waiting.set(routes.waiting() as f64);
    }
}

fn id_of(host: &Host) -> Option<HostId> {
    host.announcement.as_ref().map(|announcement| announcement.id)
}

async fn run(guard: StopGuard, pg: Pg) {
    let router = &guard.0;
    let group = Term::atom(router.kind);
    let (_, mut group_changes) = pg.watch(group.clone());
    let mut links: BTreeMap<Pid, LinkId> = BTreeMap::new();
    let mut last_link = 0;
    let cadence = Cadence::of(&router.node);
    let mut next_tick = cadence.next(TICK);
    loop {
        // A link ends with its host's process or connection, so leaving the group needs no action.
        links.retain(|_, link| router.routes().hosts.contains_key(link));
        let mut has_all_links = true;
        for listener in pg.members(&group).iter() {
            if !links.contains_key(listener) && Link::open(router, last_link + 1, listener) {
                last_link += 1;
                links.insert(listener.clone(), last_link);
            }
            has_all_links &= links.contains_key(listener);
        }
        let now = Instant::now();
        let is_tick = now >= next_tick;
        if is_tick {
            next_tick = cadence.next(TICK).max(now + SHORTEST_TICK);
            router.count_silence();
            router.routes().report_waiters();
            if links.is_empty() && router.routes().waiting() > 0 {
                router.node.hurry_dials();
            }
        }
        let next_timeout = {
            let mut routes = router.routes();
            // Only a tick begins a rest, so the requests of a lone caller do not each wake the router.
            routes.is_resting = is_tick && has_all_links && routes.can_rest();
            let next_look = if routes.is_resting { cadence.next(RESTING_TICK).max(next_tick) } else { next_tick };
            routes.expire(now).min(next_look - now)
        };
        tokio::select! {
            biased;
            change = group_changes.next() => if change.is_none() { return },
            () = router.short_timeout.notified() => {}
            () = sleep_until(now + next_timeout) => {}
        }
    }
}
