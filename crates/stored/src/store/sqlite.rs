//! The store in an SQLite file, which the nodes of one machine share.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use beamline_entities::{LeaseStore, Leases};
use rusqlite::types::{Value as SqlValue, ValueRef};
use rusqlite::{Connection, ErrorCode, TransactionBehavior};
use serde::Serialize;
use serde_json::{Map, Value, json};
use tokio::sync::Mutex;

use super::{Backend, SQLITE_SCHEMA, Store, StoreFuture, custom_store, rows};
use crate::error::{Problem, StoreError};
use crate::protocol::rows::{Claim, Fence, Query, Shard, ShardWrite, TaskStep, Time};

/// How often and how long a write waits for another process. SQLite's own pauses grow, so a busy host would starve the others.
const BUSY_ATTEMPTS: i32 = 5000;
const BUSY_PAUSE: Duration = Duration::from_millis(1);

const QUEUE: &str = "(kind, id, sender_kind, name) = (:kind, :id, :sender_kind, :name)";
const OWN_TASKS: &str =
    "beamline_tasks_v1 WHERE kind = :kind AND shard >= 0 AND shard IN (SELECT value FROM json_each(:shards))";
const REPORT: &str =
    "SELECT kind, id, sender_kind, name, delivery_id, method, due, attempts, error FROM beamline_tasks_v1";

type Lazy = Arc<Mutex<Option<Connection>>>;

#[derive(Clone)]
struct Sqlite {
    path: Arc<PathBuf>,
    writer: Lazy,
    reader: Lazy,
}

pub(super) fn store(path: &str) -> Result<Store, StoreError> {
    // sqlx's URLs can end with options.
    let path = std::path::absolute(path.split('?').next().unwrap_or(path))?;
    let sqlite = Sqlite { path: Arc::new(path), writer: Lazy::default(), reader: Lazy::default() };
    Ok(custom_store(sqlite.clone(), Leases::new(sqlite)))
}

fn wait_while_busy(attempts: i32) -> bool {
    std::thread::sleep(BUSY_PAUSE);
    attempts < BUSY_ATTEMPTS
}

fn connect(path: &Path) -> rusqlite::Result<Connection> {
    #[allow(unused_mut, reason = "only the newer versions of rusqlite need it")]
    let mut connection = Connection::open(path)?;
    connection.busy_handler(Some(wait_while_busy))?;
    connection.set_prepared_statement_cache_capacity(32);
    // Switching to WAL can fail without calling the handler, if another node does the same.
    let mut attempts = 0;
    while let Err(error) =
        connection.execute_batch("PRAGMA journal_mode = WAL; PRAGMA synchronous = FULL; PRAGMA fullfsync = ON")
    {
        attempts += 1;
        if error.sqlite_error_code() != Some(ErrorCode::DatabaseBusy) || attempts == 10 {
            return Err(error);
        }
        std::thread::sleep(50 * BUSY_PAUSE);
    }
    Ok(connection)
}

impl Sqlite {
    /// Runs one transaction on the blocking pool. An immediate one writes.
    async fn transaction<T: Send + 'static>(
        &self,
        behavior: TransactionBehavior,
        work: impl FnOnce(&Connection) -> rusqlite::Result<T> + Send + 'static,
    ) -> Result<T, StoreError> {
        let lazy = if matches!(behavior, TransactionBehavior::Immediate) { &self.writer } else { &self.reader };
        let mut slot = Arc::clone(lazy).lock_owned().await;
        let path = Arc::clone(&self.path);
        let task = tokio::task::spawn_blocking(move || {
            let connection = match &mut *slot {
                Some(connection) => connection,
                empty => empty.insert(connect(&path)?),
            };
            let transaction = connection.transaction_with_behavior(behavior)?;
            let value = work(&transaction)?;
            transaction.commit().map(|()| value)
        });
        task.await.map_err(StoreError::unavailable)?.map_err(|error| match error.sqlite_error_code() {
            // An expression in an index fails with the generic code.
            Some(ErrorCode::ConstraintViolation | ErrorCode::Unknown) => {
                StoreError::new(Problem::Rejected(error.to_string()))
            }
            _ => StoreError::unavailable(format!("{}: {error}", self.path.display())),
        })
    }
}

/// Runs a statement whose named parameters are the fields of `values`, and returns its rows as objects.
fn run(db: &Connection, sql: &str, kind: &str, values: &impl Serialize) -> rusqlite::Result<Vec<Value>> {
    let mut values = json!(values);
    let mut statement = db.prepare_cached(sql)?;
    for index in 1..=statement.parameter_count() {
        let name = statement.parameter_name(index).unwrap_or_default().trim_start_matches(':');
        let value = match values.get_mut(name).map(Value::take) {
            None if name == "kind" => kind.to_owned().into(),
            None | Some(Value::Null) => SqlValue::Null,
            Some(Value::Number(number)) => number.as_i64().into(),
            Some(Value::String(text)) => text.into(),
            Some(list) => list.to_string().into(),
        };
        statement.raw_bind_parameter(index, value)?;
    }
    let mut columns = Vec::new();
    for name in statement.column_names() {
        columns.push(name.to_owned());
    }
    let mut rows = statement.raw_query();
    let mut objects = Vec::new();
    while let Some(row) = rows.next()? {
        let mut object = Map::new();
        for (index, column) in columns.iter().enumerate() {
            let value = match row.get_ref(index)? {
                ValueRef::Null => Value::Null,
                ValueRef::Integer(number) => number.into(),
                // A value that is no text fails only the entity whose row has it.
                other => other.as_str().map_or(Value::Bool(false), Value::from),
            };
            object.insert(column.clone(), value);
        }
        objects.push(object.into());
    }
    Ok(objects)
}

/// Returns whether the shard has its new stamp.
fn apply(db: &Connection, kind: &str, write: &ShardWrite) -> rusqlite::Result<bool> {
    let fence = json!({ "shard": write.shard, "stamp": write.new });
    let stamp = run(db, "SELECT stamp FROM beamline_fences_v1 WHERE (kind, shard) = (:kind, :shard)", kind, &fence)?;
    let stamp = stamp.first().and_then(|row| row["stamp"].as_i64());
    if stamp != Some(write.old.0) {
        return Ok(stamp == Some(write.new.0));
    }
    let find =
        format!("SELECT 1 FROM beamline_tasks_v1 WHERE {QUEUE} AND number = :number AND delivery_id = :delivery_id");
    for step in &write.steps {
        if matches!(step, TaskStep::Finish { queue, .. } if !queue.is_alarm()) && run(db, &find, kind, step)?.is_empty()
        {
            return Ok(false);
        }
    }
    run(db, "UPDATE beamline_fences_v1 SET stamp = :stamp WHERE (kind, shard) = (:kind, :shard)", kind, &fence)?;
    for row in &write.states {
        // REPLACE would delete another entity that a user's unique index finds.
        let sql = "INSERT INTO beamline_states_v1
            VALUES (:kind, :id, :version, :encoding, :state, :last_event, :last_tag, :last_message)
            ON CONFLICT (kind, id) DO UPDATE SET (version, encoding, state, last_event, last_tag, last_message) =
                (:version, :encoding, :state, :last_event, :last_tag, :last_message)";
        run(db, sql, kind, row)?;
    }
    for row in &write.events {
        let sql = "INSERT INTO beamline_events_v1
            VALUES (:kind, :id, :number, :tag, :previous_tag, :name, :encoding, :event, :created, :expires)";
        run(db, sql, kind, row)?;
    }
    for row in &write.keys {
        run(db, "REPLACE INTO beamline_keys_v1 VALUES (:kind, :id, :key, :request, :reply, :expires)", kind, row)?;
    }
    for step in &write.steps {
        run(db, &step_sql(step), kind, step)?;
    }
    Ok(true)
}

fn step_sql(step: &TaskStep) -> String {
    match step {
        TaskStep::Put(_) => "REPLACE INTO beamline_tasks_v1 VALUES (:kind, :id, :sender_kind, :name, :number, :shard,
            :delivery_id, :method, :request, :on_refusal, :trace, :due, :attempts, :error)"
            .into(),
        TaskStep::Finish { .. } => format!("DELETE FROM beamline_tasks_v1 WHERE {QUEUE} AND number = :number"),
        TaskStep::Cancel(_) => format!("DELETE FROM beamline_tasks_v1 WHERE {QUEUE}"),
        TaskStep::CancelAlarms { .. } => {
            "DELETE FROM beamline_tasks_v1 WHERE (kind, id, sender_kind) = (:kind, :id, '')".into()
        }
        TaskStep::Block(_) => {
            format!("UPDATE beamline_tasks_v1 SET due = NULL WHERE {QUEUE} AND due NOT NULL AND attempts = 0")
        }
        TaskStep::Unblock { .. } => format!(
            "UPDATE beamline_tasks_v1 SET due = :due
            WHERE rowid = (SELECT rowid FROM beamline_tasks_v1 WHERE {QUEUE} ORDER BY number DESC LIMIT 1)"
        ),
    }
}

fn query_sql(query: &Query) -> String {
    let entity = "(kind, id) = (:kind, :id)";
    match query {
        Query::Fences => "SELECT * FROM beamline_fences_v1 WHERE kind = :kind".into(),
        Query::State { .. } => format!("SELECT * FROM beamline_states_v1 WHERE {entity}"),
        Query::Key { .. } => format!("SELECT * FROM beamline_keys_v1 WHERE {entity} AND key = :key AND expires > :now"),
        Query::Keys { .. } => format!("SELECT key AS name FROM beamline_keys_v1 WHERE {entity} LIMIT 64"),
        Query::Events { .. } => {
            format!("SELECT * FROM beamline_events_v1 WHERE {entity} AND number > :after ORDER BY number LIMIT 64")
        }
        Query::DueTasks { .. } => format!(
            "SELECT task.* FROM (
                SELECT sender_kind, name, min(due) AS since FROM (
                    SELECT * FROM beamline_tasks_v1 WHERE {entity} AND due <= :now AND attempts >= 0
                    ORDER BY due LIMIT 64
                ) GROUP BY sender_kind, name
            ) queue CROSS JOIN beamline_tasks_v1 task WHERE task.rowid IN (
                SELECT rowid FROM beamline_tasks_v1
                WHERE {entity} AND (sender_kind, name) = (queue.sender_kind, queue.name) ORDER BY number LIMIT 64
            ) ORDER BY since, task.sender_kind, task.name, number LIMIT 64"
        ),
        Query::DueEntities { .. } => format!(
            "SELECT id AS name FROM {OWN_TASKS} AND due <= :now AND id NOT IN (SELECT value FROM json_each(:busy))
            ORDER BY due LIMIT 1000"
        ),
        Query::Backlog { .. } => format!(
            "SELECT (SELECT count(*) FROM (SELECT 1 FROM {OWN_TASKS} AND due <= :now LIMIT 100000)) AS due,
                (SELECT count(*) FROM (SELECT 1 FROM {OWN_TASKS} AND due IS NULL AND error NOT NULL LIMIT 100000)) AS parked"
        ),
        Query::Ids { .. } => "SELECT id AS name FROM beamline_states_v1
            WHERE kind = :kind AND id >= :first AND state IS NOT NULL ORDER BY id LIMIT 1000"
            .into(),
        Query::Tasks { .. } => format!(
            "{REPORT} WHERE {entity} OR (sender_kind, name) = (:kind, :id) AND number > 0
            ORDER BY kind, id, sender_kind, name, number LIMIT 1000"
        ),
        Query::Parked => {
            format!("{REPORT} WHERE kind = :kind AND error IS NOT NULL ORDER BY due LIMIT 1000")
        }
        Query::Task { .. } => format!("SELECT * FROM beamline_tasks_v1 WHERE {entity} AND delivery_id = :delivery_id"),
    }
}

impl Backend for Sqlite {
    fn open(&self) -> StoreFuture<'_, String> {
        Box::pin(self.transaction(TransactionBehavior::Immediate, |db| {
            if run(db, "SELECT 1 FROM sqlite_schema WHERE name = 'beamline_store_v1'", "", &())?.is_empty() {
                db.execute_batch(SQLITE_SCHEMA)?;
            }
            db.execute_batch(
                "INSERT INTO beamline_store_v1
                SELECT hex(randomblob(16)) WHERE NOT EXISTS (SELECT 1 FROM beamline_store_v1)",
            )?;
            db.query_row("SELECT identity FROM beamline_store_v1", [], |row| row.get(0))
        }))
    }

    fn take<'a>(&'a self, kind: &'static str, claims: &'a [Claim]) -> StoreFuture<'a, Vec<Fence>> {
        let sql = "INSERT INTO beamline_fences_v1
            SELECT :kind, value ->> 'shard', value ->> 'token', random() FROM json_each(:claims) WHERE true
            ON CONFLICT DO UPDATE SET (token, stamp) = (excluded.token, excluded.stamp) WHERE token <= excluded.token
            RETURNING shard, token, stamp";
        let claims = json!({ "claims": claims });
        Box::pin(async move {
            rows(self.transaction(TransactionBehavior::Immediate, move |db| run(db, sql, kind, &claims)).await?.into())
        })
    }

    fn commit<'a>(&'a self, kind: &'static str, writes: &'a [ShardWrite]) -> StoreFuture<'a, Vec<Shard>> {
        let writes = writes.to_vec();
        Box::pin(self.transaction(TransactionBehavior::Immediate, move |db| {
            let mut owned = Vec::new();
            for write in writes {
                owned.extend(apply(db, kind, &write)?.then_some(write.shard));
            }
            Ok(owned)
        }))
    }

    fn read<'a>(&'a self, kind: &'static str, queries: &'a [Query]) -> StoreFuture<'a, Vec<Value>> {
        let queries = queries.to_vec();
        Box::pin(self.transaction(TransactionBehavior::Deferred, move |db| {
            queries.iter().map(|query| run(db, &query_sql(query), kind, query).map(Value::from)).collect()
        }))
    }

    fn expire(&self, Time(now): Time) -> StoreFuture<'_, usize> {
        Box::pin(self.transaction(TransactionBehavior::Immediate, move |db| {
            let remove = |table| {
                let expired = format!("SELECT rowid FROM {table} WHERE expires <= {now} ORDER BY expires LIMIT 1000");
                db.execute(&format!("DELETE FROM {table} WHERE rowid IN ({expired})"), [])
            };
            Ok(remove("beamline_keys_v1")? + remove("beamline_events_v1")?)
        }))
    }
}

impl LeaseStore for Sqlite {
    type Error = StoreError;

    async fn read(&self, name: &str) -> Result<Option<String>, StoreError> {
        let sql = "SELECT record FROM beamline_leases_v1 WHERE name = :name";
        let values = json!({ "name": name });
        let rows = self.transaction(TransactionBehavior::Deferred, move |db| run(db, sql, "", &values)).await?;
        Ok(rows.first().and_then(|row| row["record"].as_str()).map(str::to_owned))
    }

    async fn swap(&self, name: &str, old: Option<&str>, new: &str) -> Result<bool, StoreError> {
        let sql = match old {
            Some(_) => "UPDATE beamline_leases_v1 SET record = :new WHERE name = :name AND record = :old RETURNING 1",
            None => "INSERT INTO beamline_leases_v1 VALUES (:name, :new) ON CONFLICT DO NOTHING RETURNING 1",
        };
        let values = json!({ "name": name, "old": old, "new": new });
        Ok(!self.transaction(TransactionBehavior::Immediate, move |db| run(db, sql, "", &values)).await?.is_empty())
    }
}
