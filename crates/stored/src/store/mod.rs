//! The stores. Each keeps the rows of `protocol::rows` and the leases, and knows nothing of entities.

mod memory;
#[cfg(feature = "postgres")]
mod postgres;
mod schema;
#[cfg(feature = "sqlite")]
mod sqlite;
mod test_clock;

use std::fmt;
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::sync::{Arc, Weak};
use std::time::{Duration, SystemTime};

use beamline_entities::Leases;
use beamline_methods::EntityClient;
use futures_util::future::BoxFuture;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::Value;

pub use self::memory::Memory;
pub use self::schema::{POSTGRES_STEPS, SQLITE_STEPS};
pub(crate) use self::test_clock::Worker;
use crate::entity::Receiver;
use crate::error::{Problem, StoreError};
use crate::lock;
use crate::protocol::queries::{Name, Query, Question};
use crate::protocol::rows::{Claim, Fence, Shard, ShardWrite, Time};

/// The result of a request to a store. After an error, the request may still take effect, late or twice.
pub type StoreFuture<'a, T> = BoxFuture<'a, Result<T, StoreError>>;

/// What to do with a database that has no store.
#[derive(Clone, Debug)]
pub enum IfMissing {
    /// Create one with this identity.
    Create(String),
    /// Leave it as it is.
    Fail,
}

/// The roles of a database that have access to its store, apart from superusers.
#[derive(Debug, Deserialize, Serialize)]
pub struct Roles {
    /// Those that can read states or events.
    pub readers: Vec<String>,
    /// Those that can send messages to entities.
    pub senders: Vec<String>,
}

/// What a store does. Each write and each answer is atomic, and a request ends in a bounded time. A write only succeeds once it is
/// durable, together with all that could be read before it.
pub trait Backend: Send + Sync {
    /// Brings the schema up to date, and returns the store's identity.
    fn open(&self, if_missing: IfMissing) -> StoreFuture<'_, String>;

    /// Gives each claimed shard a new random stamp, unless it is busy or has a higher token. Returns those that it gave one.
    fn take<'a>(&'a self, kind: &'static str, claims: &'a [Claim]) -> StoreFuture<'a, Vec<Fence>>;

    /// Applies the writes, and returns the shards that have their new stamps, from this request or an earlier copy of it.
    fn commit<'a>(&'a self, kind: &'static str, writes: &'a [ShardWrite]) -> StoreFuture<'a, Vec<Shard>>;

    /// Returns a list of rows for each question.
    fn read<'a>(&'a self, questions: &'a [Question]) -> StoreFuture<'a, Vec<Value>>;

    /// Removes some keys and events that have expired in this period. Returns the time from which others may be left.
    fn expire(&self, since: Time, until: Time) -> StoreFuture<'_, Option<Time>>;

    /// Returns who has access, if the database has roles.
    fn roles(&self) -> StoreFuture<'_, Option<Roles>> {
        Box::pin(async { Ok(None) })
    }

    /// Returns the time for alarms and expiry.
    fn now(&self) -> Time {
        Time(0).after(SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default())
    }
}

/// The database of stored entities, which also keeps their leases. Clones share its connections.
///
/// Creating one does not connect. Give the same store to all kinds on all nodes.
#[derive(Clone)]
pub struct Store {
    pub(crate) backend: Arc<dyn Backend>,
    pub(crate) leases: Leases,
    /// Whether it is a local file that the user has not asked for.
    pub(crate) is_default: bool,
    /// The hash of its URL. The kinds of a node share the connections of stores with the same one.
    pub(crate) source: Option<u64>,
    memory: Option<Memory>,
}

/// Wraps a backend of our own tests.
pub fn custom_store(backend: impl Backend + 'static, leases: Leases) -> Store {
    Store { backend: Arc::new(backend), leases, is_default: false, source: None, memory: None }
}

/// Returns a store's backend, for our own tests.
pub fn backend(store: &Store) -> &dyn Backend {
    &*store.backend
}

impl Store {
    /// Uses the database in `DATABASE_URL`. Without that, a node on loopback uses the SQLite file `beamline.db` in the
    /// current directory or the one in `BEAMLINE_SQLITE_FILE`, and any other node cannot host.
    ///
    /// # Errors
    /// Fails like [`from_url`](Store::from_url).
    pub fn from_env() -> Result<Store, StoreError> {
        Store::from_url(&std::env::var_os("DATABASE_URL").unwrap_or_default().to_string_lossy())
    }

    /// Uses `postgres://..` (feature `postgres`) or `sqlite:PATH` (feature `sqlite`), where `sqlite::memory:` makes no file. An empty URL selects the default of
    /// [`from_env`](Store::from_env).
    ///
    /// A PostgreSQL URL is read like libpq's or Ecto's, including its TLS parameters. A pooler can be in any mode.
    ///
    /// # Errors
    /// Fails if the URL is invalid, or its feature is not enabled.
    pub fn from_url(url: &str) -> Result<Store, StoreError> {
        let url = url.trim();
        let source = Some(BuildHasherDefault::<DefaultHasher>::default().hash_one(url));
        let store = match url.split_once(':') {
            None if url.is_empty() => return Ok(Store { is_default: true, ..Store::from_url(&default_url())? }),
            #[cfg(feature = "postgres")]
            Some(("postgres" | "postgresql" | "ecto", _)) => postgres::store(url),
            #[cfg(not(feature = "postgres"))]
            Some(("postgres" | "postgresql" | "ecto", _)) => Err(StoreError::new(Problem::Feature("postgres"))),
            #[cfg(feature = "sqlite")]
            Some(("sqlite", path)) => sqlite::store(path.strip_prefix("//").unwrap_or(path)),
            #[cfg(not(feature = "sqlite"))]
            Some(("sqlite", _)) => Err(StoreError::new(Problem::Feature("sqlite"))),
            _ => Err(StoreError::new(Problem::Url)),
        };
        store.map(|store| Store { source, ..store })
    }

    /// Returns an empty store for tests. Its clock follows Tokio's, also when that is paused.
    pub fn memory() -> Store {
        let memory = Memory::default();
        Store { memory: Some(memory.clone()), ..custom_store(memory.clone(), Leases::new(memory)) }
    }

    /// Moves the clock of a [memory](Store::memory) store forward in one jump, as after downtime. The alarms that are then
    /// due fire within a second.
    ///
    /// # Panics
    /// Panics for any other store.
    pub fn advance_clock(&self, time: Duration) {
        self.memory.as_ref().expect("only the clock of `Store::memory` can be advanced").advance(time);
    }

    /// Lets this much time pass in a [memory](Store::memory) store, and returns once all work that became due has run.
    ///
    /// The clock jumps from one alarm or retry to the next, so a daily alarm runs 30 times in 30 days. It waits for each message,
    /// job and result on the way, and so does not return while those keep causing each other. `Duration::ZERO` only waits.
    ///
    /// # Panics
    /// Panics for any other store.
    pub async fn skip_time(&self, time: Duration) {
        test_clock::skip(self.memory.as_ref().expect("only `Store::memory` can skip time"), time).await;
    }

    pub(crate) fn add_worker(&self, worker: Weak<dyn Worker>) {
        if let Some(memory) = &self.memory {
            lock(&memory.workers.all).push(worker);
        }
    }

    /// Sets the longest time for which a node that has crashed or frozen keeps its entities. Usually, other hosts take them much
    /// sooner. See [`Leases::lease_time`].
    pub fn lease_time(mut self, time: Duration) -> Store {
        self.leases = self.leases.lease_time(time);
        self
    }

    /// Returns the ids of up to 1000 existing entities, in the order of their bytes. Pass the last one to get the next.
    ///
    /// # Errors
    /// Fails if the store is not available.
    pub async fn list<E: Receiver>(&self, after: Option<&str>) -> Result<Vec<String>, StoreError> {
        self.ids(E::Target::KIND, after).await
    }

    pub(crate) async fn ids(&self, kind: &'static str, after: Option<&str>) -> Result<Vec<String>, StoreError> {
        // No id contains NUL, so this is the next possible one.
        let first = after.map(|id| format!("{id}\u{1}")).unwrap_or_default();
        Ok(self.read::<Name>(kind, Query::Ids { first }).await?.into_iter().map(|row| row.name).collect())
    }

    pub(crate) async fn read<Row: DeserializeOwned>(
        &self,
        kind: &'static str,
        query: Query,
    ) -> Result<Vec<Row>, StoreError> {
        rows(self.backend.read(&[Question { kind, query }]).await?.pop().unwrap_or_default())
    }
}

fn default_url() -> String {
    let file = std::env::var("BEAMLINE_SQLITE_FILE").ok().filter(|file| !file.is_empty());
    format!("sqlite:{}", file.as_deref().unwrap_or("beamline.db"))
}

pub(crate) fn rows<Row: DeserializeOwned>(answer: Value) -> Result<Vec<Row>, StoreError> {
    serde_json::from_value(answer).map_err(StoreError::unavailable)
}

impl fmt::Debug for Store {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Store").finish_non_exhaustive()
    }
}
