//! The stores. Each keeps the rows of `protocol::rows` and the leases, and knows nothing of entities.

#[cfg(feature = "contract")]
pub mod contract;
pub(crate) mod default_file;
mod memory;
#[cfg(feature = "postgres")]
mod postgres;
mod questions;
mod schema;
#[cfg(feature = "sqlite")]
mod sqlite;
mod test_clock;

use std::fmt;
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::sync::{Arc, Weak};
use std::time::{Duration, SystemTime};

use beamline_entities::Leases;
use beamline_macro_runtime::EntityClient;
use beamline_util::lock;
use futures_util::future::BoxFuture;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use self::default_file::FileOverride;
pub use self::memory::Memory;
pub(crate) use self::questions::{Questions, rows};
pub use self::schema::{POSTGRES_STEPS, SQLITE_STEPS, postgres_schema};
pub(crate) use self::test_clock::Worker;
use crate::entity::Receiver;
use crate::error::{Problem, StoreError};
use crate::protocol::event_batch::EventBatch;
use crate::protocol::queries::{Question, ask};
use crate::protocol::rows::{Claim, EventRange, Fence, Shard, ShardWrite, Time};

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

    /// Returns the events in a range that are JSON and not too large for it, in order. It may leave out others too, so only the
    /// query `Events` shows that one is gone.
    fn read_events(&self, kind: &'static str, range: EventRange) -> StoreFuture<'_, EventBatch>;

    /// Removes some keys and events that have expired in this period. Returns the time from which others may be left.
    fn expire(&self, since: Time, until: Time) -> StoreFuture<'_, Option<Time>>;

    /// Returns the record of a kind's fields.
    fn read_fields(&self, kind: &'static str) -> StoreFuture<'_, Option<String>>;

    /// Replaces that record.
    fn write_fields(&self, kind: &'static str, record: String) -> StoreFuture<'_, ()>;

    /// Returns whether a kind can have rows of entities, existing or not.
    fn has_rows(&self, kind: &'static str) -> StoreFuture<'_, bool>;

    /// Returns who has access, if the database has roles.
    fn roles(&self) -> StoreFuture<'_, Option<Roles>> {
        Box::pin(async { Ok(None) })
    }

    /// Returns the time for alarms and expiry.
    fn now(&self) -> Time {
        Time(0).after(SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default())
    }
}

/// Returns the name of a kind's record of fields in the table of leases. Every schema has that table, hosts can write it, and
/// they only read the rows that they name.
fn fields_name(kind: &str) -> String {
    format!("fields/{kind}")
}

/// The database of stored entities, which also keeps their leases. Clones share its connections.
///
/// Creating one does not connect. Give the same store to all kinds on all nodes.
///
/// `docs/deploy/storage.md` shows how to set up, upgrade and back up the database. The sections below have the details.
///
/// # PostgreSQL
///
/// A store needs version 13 or later, and is tested with 13, 15 and 18. The database's encoding must be UTF8. Hosts
/// create no store in another one, and warn about a store that is already there.
///
/// | subject | what a host does |
/// | --- | --- |
/// | connections | It opens at most six, however many kinds it has, except during an outage. PgBouncer can be in any mode. Of several servers in a URL, it uses the primary. |
/// | transactions | Each request is one statement, so it never leaves a transaction open. A commit without an answer is sent again, and applies once. |
/// | timeouts | It ends a statement after 7.5 s, and waits 0.5 s for a lock. For leases, the limits are 3.75 s and 2 s. |
/// | a slow server | It slows down in proportion. A write must take less than about a third of the store's `lease_time`, or its leases lapse. |
/// | polling | While idle, it makes a few queries a second. |
/// | other hosts | It ends a backend of its own role that holds locks for a frozen or dead host. So give all hosts the same role. |
///
/// Users' data travels as parameters, so the statements in `pg_stat_activity` and in the server's log do not contain
/// it. If you log statements, as with `log_min_duration_statement`, set `log_parameter_max_length = 0` too. The message
/// of a constraint or an index can still quote a value.
///
/// Most requests call functions whose names start with `beamline_`. Set `pg_stat_statements.track = all` to see each of
/// their queries. Without a pooler, a host makes its most frequent reads straight from the tables, which costs the server far
/// less. For that, it changes `lock_timeout` and some of the planner's settings in the sessions that read.
///
/// ## Poolers and managed services
///
/// Hosts do not depend on cancel requests, and send none to a pooler. To end a slow statement there, a host closes its
/// connection, finds the statement in `pg_stat_activity`, and calls `pg_terminate_backend`. Every role can do that for
/// its own backends by default. Leave `track_activities` on, and keep the pooler's pool below the server's connection
/// limit.
///
/// Hosts use READ COMMITTED. Behind a pooler they keep the default isolation level, since a setting would reach your
/// application's transactions. A stricter one is safe, but commits then abort each other, and under SERIALIZABLE a slow
/// database can stall them.
///
/// | service | what we ran | what we only read | what to know |
/// | --- | --- | --- | --- |
/// | PgBouncer | version 1.18, in all three modes and with a full pool | | `server_connect_timeout = 1` and `server_login_retry = 0` speed up a failover. |
/// | RDS Proxy | a stand-in that drops cancel requests | parts of its manual | Hosts call `set_config`, so expect it to pin each connection. |
/// | Supavisor | a stand-in that delays cancel requests | its source | It can pass a cancel request on too late. |
/// | Neon | PostgreSQL with Neon's identifying setting | parts of its source | Hosts ignore its timeline. |
/// | Aurora | PostgreSQL with Aurora's identifying function | parts of its manual | Hosts ignore its timeline. |
/// | Cloud SQL | nothing | parts of its manual | It replicates the disk, so a failover should look like a restart. |
/// | Azure Database | nothing | parts of its manual | Its built-in pooler is PgBouncer. |
///
/// ## Rights
///
/// The tables of a new store get the schema's default privileges, and its views and its outbox do not.
///
/// The views bypass row security. They read the tables with their owner's rights, so a role that can read a view
/// sees all entities of all kinds, whatever policies the tables have for that role. To show it less, grant it a view of
/// your own:
///
/// ```sql
/// CREATE VIEW account_balances WITH (security_barrier) AS
///     SELECT id, (state ->> 'balance')::numeric AS balance FROM beamline_states WHERE kind = 'account';
/// ```
///
/// ## Tables and indexes
///
/// | table | has a row for each | which is removed |
/// | --- | --- | --- |
/// | `beamline_states_v1` | entity that was ever stored | never; deleting or erasing the entity only removes its state |
/// | `beamline_events_v1` | event | after the kind's `event_retention`, and **by default never** |
/// | `beamline_keys_v1` | idempotency key, with its request and reply | after the kind's `key_retention`, by default 24 hours |
/// | `beamline_tasks_v1` | alarm, job or undelivered message | once it has run, or is cancelled or discarded |
/// | `beamline_fences_v1` | shard of a kind | never |
/// | `beamline_leases_v1` | singleton, and two for each kind: its lease and the names of its fields | never |
/// | `beamline_store_v1` | store; it holds a random identity | never |
///
/// A transaction that stays open keeps vacuum from removing anything newer. So do `pg_dump`, and a long query on a
/// standby with `hot_standby_feedback`. The store stays usable during that time, but its tables grow with every write,
/// and commits get slower. Vacuum then makes the space reusable.
///
/// You can run `VACUUM FULL`, `CLUSTER`, `REINDEX`, `pg_repack` or an `ALTER TABLE` that rewrites a table while hosts
/// run, whatever the default isolation level is. While a table is locked, the requests that need it wait or fail.
///
/// You can index a field of the state. Create the index `CONCURRENTLY`, or it blocks all commits while it is built. It
/// costs more than its size suggests:
///
/// - Without one, PostgreSQL usually updates a state within its page and touches no index (a HOT update). With one,
///   every change of a state adds an entry to the primary key and to each index that covers the row, even if the
///   indexed field is the same. That holds for **all kinds**, also if the index has a `WHERE kind = ..`. Compare
///   `n_tup_hot_upd` with `n_tup_upd` in `pg_stat_user_tables`.
/// - The column has the type `json`, so each index expression parses the whole state again, on every write.
/// - If the expression fails, as when a text is cast to a number, that entity's change is rejected.
///
/// ## Steps of the schema
///
/// Several hosts can start at once, and a step that is interrupted changes nothing. No step rewrites a table or makes
/// commits wait. Step 2 adds the column `data` to the views. It skips a view that an open transaction has read, and the
/// next host that starts, or the output of `beamline stored schema`, adds it later.
///
/// A step keeps what you have granted, revoked or set, and ignores default privileges. A new function takes its rights
/// from the functions before it, and the outbox and its sequence take theirs from `beamline_tasks_v1`. If that table
/// has row security, only the roles that bypass it can send.
///
/// | database | where the number of the last step is | without a number |
/// | --- | --- | --- |
/// | PostgreSQL | `SELECT obj_description('beamline_store_v1'::regclass, 'pg_class')` | the store is at step 1 |
/// | SQLite | `SELECT max(number) FROM beamline_steps_v1` | the store is at step 1 |
///
/// ## Failover
///
/// Hosts raise `synchronous_commit` to `on` for their own commits, whatever the role or the database sets, and leave
/// `remote_apply` as it is.
///
/// While the standby is unreachable, hosts acknowledge no write, and stop their entities once their leases have lapsed.
/// Cancelling or terminating a waiting backend does not change that, although the primary then shows the commit in the
/// views. Hosts also hold back any reply, state or event that depends on such a commit. To go on without the standby,
/// clear `synchronous_standby_names`. With two standbys and `ANY 1 (a, b)`, one can be down; promote the one that is
/// further ahead.
///
/// Once a host's requests have waited 2 s without any answer, it looks for a promoted standby. Twice a second, it
/// resolves the URL's names again and tries their addresses, with at most one more connection to each. When it finds
/// the successor, it sends the waiting requests there. So clients are usually served again within 3 s of the promotion,
/// whether the old primary has crashed, vanished or frozen. The search ends no request on a server that is only slow,
/// and opens no connection to it, except through a pooler or a proxy.
///
/// If the server does not reveal its timeline, hosts cannot recognise its successor. They move on once their
/// connections time out, which takes longest if the server is frozen. After an upgrade of PostgreSQL, they refuse the
/// old server once they have written to the new one.
///
/// **Fencing the old primary is your job.** Hosts are only a second line of defence. Each promotion starts a timeline
/// with a higher number, and hosts tell each other the highest one that they have used. They refuse a server on an
/// older one, log `it is a superseded primary`, and try the next server in the URL. That has limits:
///
/// - Hosts keep this knowledge in memory. If all of them restart, or none has reached the new primary yet, they accept
///   the old one.
/// - Neon, Aurora and some other services show no useful timeline, which hosts read with `pg_control_system()` and
///   `pg_walfile_name()`. Failovers work there too, but a host only refuses a server that it has left itself, and only
///   until that server restarts.
///
/// To go back to an older timeline on purpose, stop all hosts, and only then start them again.
///
/// ## Copies and restores
///
/// A host on a logical replica or a promoted physical backup counts as being on a copy, despite the backup's higher
/// timeline. It takes over if the old hosts have had no database for three lease times since it started. It also does
/// if they vanish before its check of about 10 s has ended, and stay away for three lease times.
///
/// - The role that restores must also own the backup's extensions and default privileges.
/// - If a view of yours is newer than the backup and depends on ours, drop that first. `--clean` also cannot drop a
///   schema other than `public` that has newer functions.
/// - Running hosts upgrade a backup's older schema. If their role cannot, they log the command for you to run, and no
///   new host starts until then.
/// - Running hosts also go on with the backup of another store, and log that.
/// - A recovery to a point in time starts a new timeline, so hosts treat it like a failover.
///
/// Running hosts refuse to write on top of the older data, and reload their entities within about a second. Until then,
/// a read can still show a lost write. An event reader that has seen a lost event gets an error. The backup also has
/// the leases of its time, so hosts can wait for one lease time before they take the shards.
///
/// If the tables disappear under a running host, it logs that, is not ready, and waits for a restore. Only in development
/// does it create them again, after 5 s, so there you can drop the database or delete the SQLite file while the node runs.
/// An `App` is in development if it has a loopback name and was given no cookie. For any other node, the name is enough.
///
/// ## Moving to a logical replica
///
/// Logical replication moves a store to another server or version while it runs. It does not copy changes of the
/// schema, so run no migration and no `pg_repack` during the move, and neither upgrade Beamline nor add a kind.
///
/// Run the steps as a superuser. **First give each of your own tables a primary key or a replica identity**, or its
/// updates and deletes fail from step 2 on. Your own sequences are not replicated, so advance them on the new server
/// before your application writes there.
///
/// 1. Set `wal_level = logical` on the old server, and restart it. Create the role and the database on the new one, and
///    run `pg_dump --schema-only "$OLD" | psql -v ON_ERROR_STOP=1 "$NEW"`.
/// 2. On the old server, run `CREATE PUBLICATION move FOR ALL TABLES`. On the new one, run
///    `CREATE SUBSCRIPTION move CONNECTION '..' PUBLICATION move WITH (synchronous_commit = local)`, and wait until
///    `SELECT bool_and(srsubstate = 'r') FROM pg_subscription_rel` is true.
/// 3. Hosts do not check the replica's lag, so make it synchronous. Set `synchronous_standby_names = 'move'` on the old
///    server, and wait until `pg_stat_replication` shows `sync`. From now on, commits wait if the replication fails;
///    clear that setting to give up the move.
/// 4. If the URL changes, deploy it now. The new hosts log an error, and pass requests on until the last old one has
///    drained. Then go on at once: a host that starts with the old URL now would keep overwriting their leases.
/// 5. On the old server, shut out the hosts and the applications that send messages: run `ALTER ROLE .. NOLOGIN`, and
///    terminate their backends. On the new one, run `DROP SUBSCRIPTION move`.
/// 6. If the URL stays the same, point its name or proxy at the new server. Running hosts follow within a few seconds.
///
/// The outbox repairs its own sequence. If you send from SERIALIZABLE transactions, the clocks of the two servers must
/// agree, or new messages can overtake waiting ones. If you have given `beamline_send_v1` another owner, that role
/// needs `UPDATE` on the sequence and `SELECT` on `beamline_tasks_v1`.
///
/// # SQLite
///
/// While the disk is full, requests wait or fail.
///
/// SQLite has one writer at a time, and no queue for the others. So a host that writes or waits to write for more than
/// three quarters of its time pauses for 200 ms every 2 s, at the same moment as other such hosts. If your application
/// writes to the file too, give it a `busy_timeout` of at least 5 s. A commit that takes over 100 ms can use up a
/// pause, so allow more on a very slow disk.
///
/// Cargo links one SQLite into a program. The feature works next to sqlx 0.9. If an older sqlx or another crate
/// conflicts with it, leave it out.
#[derive(Clone)]
pub struct Store {
    pub(crate) backend: Arc<dyn Backend>,
    pub(crate) leases: Leases,
    /// Whether it is a local file that the user has not asked for.
    pub(crate) is_default: bool,
    /// Whether the program has only inherited its URL, from `DATABASE_URL`.
    pub(crate) is_inherited: bool,
    /// A host logs this when it starts, because a program can read the URL before it has set up its log.
    pub(crate) file_override: Option<FileOverride>,
    /// The hash of its URL. The kinds of a node share the connections of stores with the same one.
    pub(crate) source: Option<u64>,
    memory: Option<Memory>,
}

/// Wraps a backend of our own tests.
pub fn custom_store(backend: impl Backend + 'static, leases: Leases) -> Store {
    Store {
        backend: Arc::new(backend),
        leases,
        is_default: false,
        is_inherited: false,
        file_override: None,
        source: None,
        memory: None,
    }
}

/// Returns a store's backend, for our own tests.
pub fn backend(store: &Store) -> &dyn Backend {
    &*store.backend
}

impl Store {
    /// Uses the database in `DATABASE_URL`. Without that, a node on loopback uses the SQLite file `beamline.db` in the
    /// current directory or the one in `BEAMLINE_SQLITE_FILE`, and any other node cannot host. An `App` that was given a
    /// cookie only uses `beamline.db` if that file exists.
    ///
    /// A node of `beamline::testing` cannot host in the database of that variable, which may have real data. A test that needs it
    /// passes the URL to [`from_url`](Store::from_url).
    ///
    /// # Errors
    /// Fails like [`from_url`](Store::from_url).
    pub fn from_env() -> Result<Store, StoreError> {
        let store = Store::from_url(&std::env::var_os("DATABASE_URL").unwrap_or_default().to_string_lossy())?;
        Ok(Store { is_inherited: !store.is_default, ..store })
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
            None if url.is_empty() => {
                return Ok(Store { is_default: true, file_override: None, ..Store::from_url(&default_file::url())? });
            }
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
        store.map(|store| Store { source, file_override: FileOverride::find(url), ..store })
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
        Ok(self.read(kind, ask::Ids { first }).await?.into_iter().map(|row| row.name).collect())
    }
}

impl fmt::Debug for Store {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Store").finish_non_exhaustive()
    }
}
