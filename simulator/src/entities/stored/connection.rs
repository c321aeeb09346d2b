//! One program's connection to the database. It applies writes late, twice or without answering.
//!
//! It stands in for the PostgreSQL pool, and asks the real [`Primaries`] at the same points.

use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use beamline::entities::LeaseStore;
use beamline::stored::{Json, Store, StoreError};
use beamline_entities::internal::{Renewed, Renewer, renewing_leases};
use beamline_postgres::primaries::Primaries;
use beamline_stored::internal::{
    Backend, Cause, Claim, EventBatch, EventRange, Fence, IfMissing, Memory, PAGE, Query, Question, ShardWrite,
    StoreFuture, Time, custom_store, store_error,
};
use beamline_util::lock;
use tokio::time::{Instant, sleep};

use super::database::{Database, Request, renew, stamp_of};
use super::defect::{Defect, damage};
use super::delays::Traffic;
use super::server::{Server, at_once};
use crate::entities::LEASE_TIME;
use crate::entities::store::StoreClient;
use crate::network::Host;
use crate::random_millis;
use crate::trace::now;

/// How often a write that waits asks whether the standby has it.
const STANDBY_POLL: Duration = Duration::from_millis(5);

/// How far each machine's clock is behind that of the one before it.
pub(super) const CLOCK_LAG: Duration = Duration::from_millis(100);

/// The documented time for which a commit confirms its shards.
const TRUST_TIME: Duration = Duration::from_millis(500);

#[derive(Clone)]
pub(super) struct Connection {
    database: Database,
    pub(super) host: Host,
    created: Instant,
    primaries: Arc<Mutex<Primaries>>,
    state: Arc<Mutex<State>>,
}

#[derive(Default)]
struct State {
    server: Option<Server>,
    /// The latest timeline that a server has shown to this program. The checks must not rely on [`Primaries`] for that.
    latest_timeline: u32,
    /// How many of the last successful commits in a row were too slow to confirm anything.
    slow_commits: u32,
    is_dead: bool,
}

/// What a write has done on its server.
#[derive(Clone, Copy)]
enum Written {
    /// It has changed no row, so it waits for nothing.
    Nothing,
    Rows,
    /// A defect keeps it from waiting.
    RowsWithoutWait,
}

impl Written {
    fn new(has_changed_rows: bool, skips_wait: bool) -> Written {
        match (has_changed_rows, skips_wait) {
            (false, _) => Written::Nothing,
            (true, false) => Written::Rows,
            (true, true) => Written::RowsWithoutWait,
        }
    }
}

impl Connection {
    pub(super) fn new(database: &Database, host: Host) -> Connection {
        let database = database.clone();
        Connection { database, host, created: Instant::now(), primaries: Arc::default(), state: Arc::default() }
    }

    /// Returns a store with a short lease.
    pub(super) fn store(&self) -> Store {
        self.store_with_default_lease().lease_time(LEASE_TIME)
    }

    pub(super) fn store_with_default_lease(&self) -> Store {
        let mut leases = renewing_leases(self.clone());
        if !self.has(Defect::NoTimelines) {
            leases = leases.with_primaries(Arc::clone(&self.primaries));
        }
        custom_store(self.clone(), leases)
    }

    pub(super) fn latest_timeline(&self) -> u32 {
        lock(&self.state).latest_timeline
    }

    /// Lets no further request through. The world only removes a program between its steps.
    pub(super) fn die(&self) {
        lock(&self.state).is_dead = true;
    }

    pub(super) fn is_dead(&self) -> bool {
        lock(&self.state).is_dead
    }

    pub(super) fn has_had_two_slow_commits(&self) -> bool {
        lock(&self.state).slow_commits >= 2
    }

    fn has(&self, defect: Defect) -> bool {
        self.database.defect == Some(defect)
    }

    fn connect(&self) -> Result<Server, StoreError> {
        let mut state = lock(&self.state);
        let mut primaries = lock(&self.primaries);
        // A pool opens a new connection now and then.
        let is_kept = |server: &Server| {
            server.is_up() && primaries.current() == Some(server.describe()) && !rand::random_ratio(1, 50)
        };
        if let Some(server) = state.server.clone().filter(is_kept) {
            return Ok(server);
        }
        let mut error = "no server accepts connections".to_owned();
        for server in self.database.candidates(self.host).into_iter().filter(Server::is_up) {
            state.latest_timeline = state.latest_timeline.max(server.timeline.number);
            if self.has(Defect::AnyPrimary) {
                *primaries = Primaries::default();
            }
            match primaries.admit(server.describe(), self.created.elapsed()) {
                Ok(()) => return Ok(state.server.insert(server).clone()),
                Err(rejection) => error = rejection.to_string(),
            }
        }
        Err(store_error(Cause::Outage, &error))
    }

    fn connect_for_leases(&self) -> Result<Server, StoreError> {
        if self.has(Defect::OriginalLeases) { Ok(self.database.primary()) } else { self.connect() }
    }

    /// Waits for a request or a response to travel. A request can also arrive later, whether or not it does now.
    async fn travel(&self, server: &Server, request: Option<Request>) -> Result<(), StoreError> {
        self.database.delays.wait(self.host, Traffic::All).await;
        let has_link = StoreClient(self.database.links.clone(), self.host).travel().await;
        if self.is_dead() {
            return std::future::pending().await;
        }
        let is_flaky = self.database.is_flaky;
        let has_arrived = has_link && server.is_up() && !(is_flaky && rand::random_ratio(1, 100));
        self.database.deliver_stuck();
        if let Some(request) = request.filter(|_| is_flaky && rand::random_ratio(1, if has_arrived { 20 } else { 3 })) {
            self.database.delay(server, request);
        }
        if has_arrived {
            return Ok(());
        }
        sleep(random_millis(0..=if rand::random_ratio(1, 20) { 4000 } else { 50 })).await;
        Err(store_error(Cause::Interrupted, "the connection was reset"))
    }

    /// Waits for the standby if the request has written, and then for the response.
    async fn finish(&self, server: &Server, written: Written, is_write: bool) -> Result<(), StoreError> {
        match written {
            Written::Nothing => {}
            Written::Rows => self.wait_for_standby(server, server.ship()).await?,
            Written::RowsWithoutWait => drop(server.ship()),
        }
        self.travel(server, None).await?;
        let counts = lock(&self.primaries).answered(server.describe(), is_write, self.created.elapsed());
        if counts || self.has(Defect::OriginalLeases) {
            return Ok(());
        }
        Err(store_error(Cause::Outage, "the server has changed"))
    }

    /// Answers a request that writes nothing.
    fn query<'a, T: Send>(&'a self, answer: impl FnOnce(&Memory) -> T + Send + 'a) -> StoreFuture<'a, T> {
        Box::pin(async move {
            let server = self.connect()?;
            self.travel(&server, None).await?;
            let answer = answer(&server.memory);
            self.finish(&server, Written::Nothing, false).await?;
            Ok(answer)
        })
    }

    /// The write stays on the primary however this ends.
    async fn wait_for_standby(&self, server: &Server, write: usize) -> Result<(), StoreError> {
        let end = Instant::now() + random_millis(20..=3000);
        while !server.is_replicated(write) {
            if server.is_up() && Instant::now() < end {
                sleep(STANDBY_POLL).await;
            } else if !server.is_up() || rand::random() {
                return Err(store_error(Cause::Interrupted, "the backend has ended"));
            } else if self.has(Defect::CancelledWait) {
                break;
            } else {
                return Err(store_error(Cause::Outage, "the wait for the standby was cancelled"));
            }
        }
        Ok(())
    }
}

impl Backend for Connection {
    fn open(&self, if_missing: IfMissing) -> StoreFuture<'_, String> {
        let identity = at_once(self.database.primary().memory.open(if_missing));
        Box::pin(std::future::ready(Ok(identity)))
    }

    fn take<'a>(&'a self, kind: &'static str, claims: &'a [Claim]) -> StoreFuture<'a, Vec<Fence>> {
        Box::pin(async move {
            let server = self.connect()?;
            self.travel(&server, Some(Request::Take(kind, claims.to_vec()))).await?;
            let is_skipped = self.has(Defect::SkippedRestamp) && self.database.lease_watch.is_evicting(self.host);
            let memory = if is_skipped { server.memory.duplicate() } else { server.memory.clone() };
            let fences = at_once(memory.take(kind, claims));
            let written = Written::new(!fences.is_empty(), self.has(Defect::UnreplicatedTakeover));
            self.finish(&server, written, true).await?;
            Ok(fences)
        })
    }

    fn commit<'a>(&'a self, kind: &'static str, writes: &'a [ShardWrite]) -> StoreFuture<'a, Vec<u16>> {
        Box::pin(async move {
            let server = self.connect()?;
            let sent = Instant::now();
            self.database.delays.wait(self.host, Traffic::Commits).await;
            let mut writes = writes.to_vec();
            for write in &mut writes {
                write.damage(|| damage(self.database.defect));
            }
            // The rows of a shard with another stamp never reach a table.
            let is_current = |write: &ShardWrite| stamp_of(&server.memory, kind, write.shard) == write.old;
            self.database.poison.examine(&writes, is_current, self.database.defect).await?;
            let request = Request::Commit(kind, writes.clone());
            if self.has(Defect::EarlyAnswer) && rand::random_ratio(1, 10) {
                self.database.delay(&server, request);
                return Ok(writes.iter().map(|write| write.shard).collect());
            }
            self.travel(&server, Some(request)).await?;
            let is_repeat = |write: &ShardWrite| stamp_of(&server.memory, kind, write.shard) == write.new;
            let skips_wait = (self.has(Defect::UnreplicatedResend) && writes.iter().all(is_repeat))
                || (self.has(Defect::UnreplicatedEmpty) && writes.iter().all(ShardWrite::is_empty));
            let mut owned = at_once(server.memory.commit(kind, &writes));
            if self.has(Defect::UncheckedEmpty) && writes.iter().all(ShardWrite::is_empty) {
                owned = writes.iter().map(|write| write.shard).collect();
            }
            let written = Written::new(!owned.is_empty(), skips_wait);
            self.finish(&server, written, true).await?;
            let mut state = lock(&self.state);
            state.slow_commits = if sent.elapsed() >= TRUST_TIME { state.slow_commits + 1 } else { 0 };
            Ok(owned)
        })
    }

    fn read<'a>(&'a self, questions: &'a [Question]) -> StoreFuture<'a, Vec<Json>> {
        self.query(|memory| {
            let mut answers = at_once(Backend::read(memory, questions));
            let is_alarm = |queue: &Json| queue["sender_kind"] == "";
            for (Question { query, .. }, answer) in questions.iter().zip(&mut answers) {
                match (self.database.defect, query, answer) {
                    (Some(Defect::WrongOrder), Query::NextTasks { .. }, Json::Array(tasks)) => tasks.reverse(),
                    (Some(Defect::StaleReads), Query::State { .. }, Json::Array(rows)) => rows.clear(),
                    (Some(Defect::AlarmsFirst), Query::DueQueues { .. }, Json::Array(queues))
                        if queues.iter().any(is_alarm) =>
                    {
                        queues.retain(is_alarm)
                    }
                    // Half of the entities seem to have too many keys to know all of them, so they look them up.
                    (_, Query::Keys { .. }, Json::Array(keys)) if rand::random() => {
                        keys.resize(PAGE, serde_json::json!({ "name": "old" }));
                    }
                    _ => {}
                }
            }
            answers
        })
    }

    fn read_events(&self, kind: &'static str, range: EventRange) -> StoreFuture<'_, EventBatch> {
        self.database.large_pages.fetch_add(1, Relaxed);
        self.query(move |memory| at_once(memory.read_events(kind, range)))
    }

    fn read_fields(&self, kind: &'static str) -> StoreFuture<'_, Option<String>> {
        self.query(move |memory| at_once(memory.read_fields(kind)))
    }

    fn write_fields(&self, kind: &'static str, record: String) -> StoreFuture<'_, ()> {
        Box::pin(async move {
            let server = self.connect()?;
            self.travel(&server, None).await?;
            at_once(server.memory.write_fields(kind, record));
            self.finish(&server, Written::Rows, true).await
        })
    }

    fn has_rows(&self, kind: &'static str) -> StoreFuture<'_, bool> {
        self.query(move |memory| at_once(memory.has_rows(kind)))
    }

    /// No run lasts long enough for a key or an event to expire.
    fn expire(&self, _: Time, _: Time) -> StoreFuture<'_, Option<Time>> {
        Box::pin(std::future::ready(Ok(None)))
    }

    /// Each machine's clock is a little further behind, but never before 1970.
    fn now(&self) -> Time {
        Time(now().saturating_sub(CLOCK_LAG * u32::from(self.host.0)).as_millis() as i64)
    }
}

impl LeaseStore for Connection {
    type Error = StoreError;

    async fn read(&self, name: &str) -> Result<Option<String>, StoreError> {
        let server = self.connect_for_leases()?;
        self.travel(&server, None).await?;
        let text = at_once(LeaseStore::read(&server.memory, name));
        self.finish(&server, Written::Nothing, false).await?;
        Ok(text)
    }

    async fn swap(&self, name: &str, old: Option<&str>, new: &str) -> Result<bool, StoreError> {
        let server = self.connect_for_leases()?;
        let request = Request::Swap { name: name.to_owned(), old: old.map(str::to_owned), new: new.to_owned() };
        self.database.delays.wait(self.host, Traffic::LeaseWrites).await;
        self.travel(&server, Some(request)).await?;
        let is_written = self.database.swap(&server, name, old, new);
        self.finish(&server, Written::new(is_written, self.has(Defect::UnreplicatedTakeover)), true).await?;
        Ok(is_written)
    }
}

impl Renewer for Connection {
    fn renew<'a>(&'a self, name: &'a str, old: &'a str, new: &'a str) -> Renewed<'a> {
        Box::pin(async move {
            let server = self.connect_for_leases()?;
            let request = Request::Renew { name: name.to_owned(), old: old.to_owned(), new: new.to_owned() };
            self.database.delays.wait(self.host, Traffic::LeaseWrites).await;
            self.travel(&server, Some(request)).await?;
            let is_written = renew(&server, name, old, new);
            self.finish(&server, Written::new(is_written, self.has(Defect::UnreplicatedTakeover)), true).await?;
            Ok(is_written)
        })
    }
}
