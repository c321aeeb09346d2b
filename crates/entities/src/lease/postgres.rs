//! The lease store in a PostgreSQL table. The requests of all kinds and singletons that arrive together share one statement.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use beamline_postgres::client::{Database, Failure, Limits, Pool, SERVICE, Statement};
use beamline_util::{ExternalError, lock};
use tokio::sync::oneshot;
use tokio::time::sleep;
use tokio_postgres::error::SqlState;
use tokio_postgres::types::Type;

use super::known_lists::{KnownLists, PARTS, Part};
use super::{LeaseStore, Leases, Renewed, Renewer, StoreError, renewing_leases};

const CREATE: &str = "CREATE TABLE IF NOT EXISTS beamline_leases_v1 (name text PRIMARY KEY, record text NOT NULL)";

/// Under REPEATABLE READ, a statement that has waited while the table was rebuilt sees none of its rows, or older ones. It then
/// also sees the table's former file in `pg_class`, and returns an empty text. It also returns that until a restore has built the
/// index, which comes after the rows.
///
/// A write needs no such check, because it then fails or finds nothing, and the record is read again.
const READ: &str = "SELECT coalesce((
    SELECT (SELECT coalesce(json_object_agg(name, {parts}), '{}') FROM beamline_leases_v1 WHERE name = ANY ($1))::text
    FROM pg_class WHERE oid = to_regclass('beamline_leases_v1') AND relname = 'beamline_leases_v1'
        AND relfilenode = coalesce(pg_relation_filenode(oid), 0) AND EXISTS (SELECT FROM pg_index WHERE indrelid = pg_class.oid)
), '') FROM server";

/// The rows are locked in the order of their names, so that two nodes cannot deadlock.
const SWAP: &str = ", swaps AS (
    SELECT * FROM unnest($1, $2, $3) AS swap (name, expected, replacement) WHERE EXISTS (TABLE server)
), locked AS MATERIALIZED (
    SELECT name, replacement FROM beamline_leases_v1 lease JOIN swaps USING (name) WHERE record = expected
    ORDER BY name FOR NO KEY UPDATE OF lease
), replaced AS (
    UPDATE beamline_leases_v1 lease SET record = replacement FROM locked WHERE lease.name = locked.name RETURNING lease.name
), added AS (
    INSERT INTO beamline_leases_v1 (name, record) SELECT name, replacement FROM swaps WHERE expected IS NULL ORDER BY name
    ON CONFLICT DO NOTHING RETURNING name
) SELECT (SELECT coalesce(json_object_agg(name, ''::text), '{}') FROM (TABLE replaced UNION ALL TABLE added) swapped)::text FROM server";

/// After a wait for a row's lock, both the search and the replacement see the row's newest text.
///
/// All hosts share the row, so none may keep its lock while it waits for a slow disk or standby. [`CONFIRM`] does that waiting.
const RENEW: &str = ", renewals AS (
    SELECT * FROM unnest($1, $2, $3) AS renewal (name, expected, replacement) WHERE EXISTS (TABLE server)
), locked AS MATERIALIZED (
    SELECT name, expected, replacement FROM beamline_leases_v1 lease JOIN renewals USING (name) WHERE strpos(record, expected) > 0
    ORDER BY name FOR NO KEY UPDATE OF lease
), renewed AS (
    UPDATE beamline_leases_v1 lease SET record = replace(record, expected, replacement) FROM locked
    WHERE lease.name = locked.name RETURNING lease.name
) SELECT (SELECT coalesce(json_object_agg(name, ''::text), '{}') FROM renewed)::text,
    set_config('synchronous_commit', 'off', true) FROM server";

/// Finds a text in a record, and makes it durable. The lock holds up no write, but it is logged, so the commit waits for all earlier ones.
const CONFIRM: &str = ", found AS MATERIALIZED (
    SELECT name FROM beamline_leases_v1 lease JOIN unnest($1, $2, $3) AS wanted (name, expected, unused) USING (name)
    WHERE strpos(record, expected) > 0 AND EXISTS (TABLE server) ORDER BY name FOR KEY SHARE OF lease
) SELECT (SELECT coalesce(json_object_agg(name, ''::text), '{}') FROM found)::text FROM server";

/// The second connection serves while the first one hangs.
const LIMITS: Limits =
    Limits { connections: 2, statement_time: Duration::from_millis(3750), lock_time: Duration::from_secs(2) };

/// How often a statement is sent while its snapshot is outdated. Under REPEATABLE READ, another node's write causes that too.
const ATTEMPTS: usize = 5;

/// How long a request waits for others. A node renews all of its leases at the same moment.
const GATHER_TIME: Duration = Duration::from_millis(2);

/// Who creates the table.
#[derive(Clone, Copy, PartialEq)]
pub enum LeaseTable {
    /// The lease store does, whenever it is missing.
    Own,
    /// It is part of the schema of stored entities.
    Migrated,
}

/// Returns the leases in a database.
pub fn postgres_leases(database: &Arc<Database>, table: LeaseTable) -> Leases {
    let shared = Shared {
        pool: Pool::new(database, LIMITS),
        table,
        queue: Mutex::default(),
        last_read_was_shared: AtomicBool::new(false),
        known_lists: Mutex::default(),
    };
    renewing_leases(PostgresStore(Arc::new(shared))).with_primaries(Arc::clone(database.primaries_handle()))
}

#[derive(Clone)]
struct PostgresStore(Arc<Shared>);

struct Shared {
    pool: Arc<Pool>,
    table: LeaseTable,
    queue: Mutex<Vec<Request>>,
    last_read_was_shared: AtomicBool,
    /// Those of each record's last read.
    known_lists: Mutex<BTreeMap<String, KnownLists>>,
}

#[derive(Clone, Copy, PartialEq)]
enum Operation {
    Read,
    Swap,
    Renew,
    Confirm,
}

struct Request {
    operation: Operation,
    name: String,
    expected: Option<String>,
    replacement: Option<String>,
    /// A read gets the record. A write gets a text if it has applied.
    answer: oneshot::Sender<Result<Option<String>, Failure>>,
}

impl PostgresStore {
    async fn ask(
        &self,
        operation: Operation,
        name: &str,
        expected: Option<&str>,
        replacement: Option<&str>,
    ) -> Result<Option<String>, StoreError> {
        let (answer, answered) = oneshot::channel();
        let expected = expected.map(str::to_owned);
        let replacement = replacement.map(str::to_owned);
        lock(&self.0.queue).push(Request { operation, name: name.to_owned(), expected, replacement, answer });
        // One task for each request is always enough to empty the queue. Most of them find it empty.
        tokio::spawn(Arc::clone(&self.0).send_batch(operation));
        Ok(answered.await??)
    }

    /// Replaces a part of a record or all of it, and waits until that is durable. A crash in between loses `heading` too.
    fn replace<'a>(&'a self, name: &'a str, old: &'a str, new: &'a str, heading: &'a str) -> Renewed<'a> {
        Box::pin(async move {
            let replaced = self.ask(Operation::Renew, name, Some(old), Some(new)).await?;
            // The second copy of a slow request waits too, or its failure would overtake the success of the first.
            let confirmed = self.ask(Operation::Confirm, name, Some(heading), None).await?;
            Ok(replaced.is_some() && confirmed.is_some())
        })
    }
}

impl Shared {
    async fn send_batch(self: Arc<Self>, operation: Operation) {
        // A swap that waits is more likely to collide with another node's, so it only does if others are about to follow.
        if operation == Operation::Read || self.last_read_was_shared.load(Relaxed) {
            sleep(GATHER_TIME).await;
        }
        let mut batch = self.take_batch(operation);
        if batch.is_empty() {
            return;
        }
        if operation == Operation::Read {
            self.last_read_was_shared.store(batch.len() > 1, Relaxed);
        }
        let names: Vec<String> = batch.iter().map(|request| request.name.clone()).collect();
        let expected: Vec<_> = batch.iter_mut().map(|request| request.expected.take()).collect();
        let replacements: Vec<_> = batch.iter_mut().map(|request| request.replacement.take()).collect();
        let bind = |statement: Statement| {
            statement
                .bind(&names, Type::TEXT_ARRAY)
                .bind(&expected, Type::TEXT_ARRAY)
                .bind(&replacements, Type::TEXT_ARRAY)
        };
        let known = self.known_lists(&names);
        let digests = Vec::from_iter(known.digests().cloned());
        let read = READ.replace("{parts}", PARTS);
        let statement = || match operation {
            Operation::Read => Statement::read(&read).bind(&names, Type::TEXT_ARRAY).bind(&digests, Type::TEXT_ARRAY),
            Operation::Swap => bind(Statement::write(SWAP)),
            // A deposed primary takes this too, so it must not count as a write there.
            Operation::Renew => bind(Statement::read(RENEW)),
            Operation::Confirm => bind(Statement::write(CONFIRM)),
        };
        let result = tokio::select! {
            result = self.run(statement) => result,
            // Without this, requests would pile up behind a server that hangs.
            () = wait_until_abandoned(&mut batch) => return,
        };
        let parse = |text: String| match operation {
            Operation::Read => self.records(&text, &known),
            _ => serde_json::from_str(&text).ok(),
        };
        let mut found = match result.map(parse) {
            Ok(Some(found)) => Ok(found),
            // Dropping the requests fails them.
            Ok(None) => return,
            Err(failure) => Err(failure),
        };
        for Request { name, answer, .. } in batch {
            let _ = answer.send(found.as_mut().map(|found| found.remove(&name)).map_err(|failure| failure.clone()));
        }
    }

    fn known_lists(&self, names: &[String]) -> KnownLists {
        let by_name = lock(&self.known_lists);
        let mut known = KnownLists::default();
        for lists in names.iter().filter_map(|name| by_name.get(name)) {
            known.extend(lists);
        }
        known
    }

    /// Puts the records of an answer together, and keeps their lists for the next read.
    fn records(&self, answer: &str, known: &KnownLists) -> Option<BTreeMap<String, String>> {
        let mut records = BTreeMap::new();
        for (name, parts) in serde_json::from_str::<BTreeMap<String, Vec<Part>>>(answer).ok()? {
            let (record, lists) = known.join(parts)?;
            lock(&self.known_lists).insert(name.clone(), lists);
            records.insert(name, record);
        }
        Some(records)
    }

    /// Takes an operation's waiting requests, but only one for each name.
    fn take_batch(&self, operation: Operation) -> Vec<Request> {
        let mut queue = lock(&self.queue);
        let mut batch: Vec<Request> = Vec::new();
        for request in std::mem::take(&mut *queue) {
            if request.operation != operation || batch.iter().any(|other| other.name == request.name) {
                queue.push(request);
            } else {
                batch.push(request);
            }
        }
        batch
    }

    async fn run(&self, statement: impl Fn() -> Statement) -> Result<String, Failure> {
        let text = self.run_with_table(statement).await?;
        if !text.is_empty() {
            return Ok(text);
        }
        let reason = "the table beamline_leases_v1 is being rebuilt or restored, or lacks its primary key".to_owned();
        Err(Failure::NoAnswer(ExternalError::Query { service: SERVICE, reason }))
    }

    async fn run_with_table(&self, statement: impl Fn() -> Statement) -> Result<String, Failure> {
        let result = self.pool.run_repeating(ATTEMPTS, &statement).await;
        let is_missing = result.as_ref().is_err_and(|failure| failure.code() == SqlState::UNDEFINED_TABLE.code());
        if !is_missing || self.table == LeaseTable::Migrated {
            return result;
        }
        // Creating it fails if another node does so at the same moment, so that error only counts if it is still missing.
        let created = self.pool.run(Statement::script(CREATE)).await;
        self.pool.run_repeating(ATTEMPTS, &statement).await.map_err(|failure| created.err().unwrap_or(failure))
    }
}

async fn wait_until_abandoned(batch: &mut [Request]) {
    for request in batch {
        request.answer.closed().await;
    }
}

impl LeaseStore for PostgresStore {
    type Error = StoreError;

    async fn read(&self, name: &str) -> Result<Option<String>, Self::Error> {
        self.ask(Operation::Read, name, None, None).await
    }

    async fn swap(&self, name: &str, old: Option<&str>, new: &str) -> Result<bool, Self::Error> {
        Ok(self.ask(Operation::Swap, name, old, Some(new)).await?.is_some())
    }
}

impl Renewer for PostgresStore {
    fn renew<'a>(&'a self, name: &'a str, old: &'a str, new: &'a str) -> Renewed<'a> {
        self.replace(name, old, new, new)
    }

    fn rewrite<'a>(&'a self, name: &'a str, old: &'a str, new: &'a str, heading: &'a str) -> Option<Renewed<'a>> {
        Some(self.replace(name, old, new, heading))
    }
}
