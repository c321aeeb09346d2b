//! The store in an SQLite file, which the nodes of one machine share.

mod commit;
mod events;
mod file;
mod gap;
mod queries;

use beamline_entities::LeaseStore;
use beamline_entities::internal::{Renewed, Renewer, renewing_leases};
use rusqlite::Connection;
use rusqlite::types::{Value as SqlValue, ValueRef};
use serde::Serialize;
use serde_json::{Map, Value, json};

use self::file::{Access, File};
use super::{Backend, IfMissing, SQLITE_STEPS, Store, StoreFuture, custom_store, fields_name, rows};
use crate::error::{Problem, StoreError};
use crate::protocol::event_batch::EventBatch;
use crate::protocol::queries::{Query, Question, ask};
use crate::protocol::rows::{Claim, EventRange, Fence, LIST, Shard, ShardWrite, Time};

const TAKE: &str = "INSERT INTO beamline_fences_v1 (kind, shard, token, stamp)
    SELECT :kind, value ->> 'shard', value ->> 'token', random() FROM json_each(:claims) WHERE EXISTS (SELECT 1 FROM beamline_store_v1)
    ON CONFLICT DO UPDATE SET (token, stamp) = (excluded.token, excluded.stamp) WHERE token <= excluded.token
    RETURNING shard, token, stamp";

pub(super) fn store(location: &str) -> Result<Store, StoreError> {
    let file = File::new(location)?;
    Ok(custom_store(file.clone(), renewing_leases(file)))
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
    let mut rows = statement.raw_query();
    let mut objects = Vec::new();
    while let Some(row) = rows.next()? {
        let mut object = Map::new();
        for (index, column) in (0..).zip(row.as_ref().column_names()) {
            let value = match row.get_ref(index)? {
                ValueRef::Null => Value::Null,
                ValueRef::Integer(number) => number.into(),
                // A value that is no text fails only the entity whose row has it.
                other => other.as_str().map_or(Value::Bool(false), Value::from),
            };
            object.insert(column.to_owned(), value);
        }
        objects.push(object.into());
    }
    Ok(objects)
}

fn answer(db: &Connection, Question { kind, query }: &Question) -> rusqlite::Result<Value> {
    if let Some(sql) = queries::precondition(query)
        && run(db, sql, kind, query)?.is_empty()
    {
        return Ok(json!([]));
    }
    run(db, queries::sql(query), kind, query).map(Value::from)
}

fn has_table(db: &Connection, name: &str) -> rusqlite::Result<bool> {
    Ok(!run(db, "SELECT 1 FROM sqlite_schema WHERE name = :name", "", &json!({ "name": name }))?.is_empty())
}

fn read_identity(db: &Connection) -> rusqlite::Result<Option<String>> {
    let found = run(db, queries::sql(&Query::Identity {}), "", &())?;
    Ok(found.first().and_then(|row| row["name"].as_str()).map(str::to_owned))
}

/// Runs the missing steps, in the caller's transaction. Returns `None` if there is no store, and none may be created.
fn open(db: &Connection, if_missing: IfMissing) -> rusqlite::Result<Option<String>> {
    let has_tables = has_table(db, "beamline_store_v1")?;
    if matches!(if_missing, IfMissing::Fail) && (!has_tables || read_identity(db)?.is_none()) {
        return Ok(None);
    }
    let mut done = u32::from(has_tables);
    if has_tables && has_table(db, "beamline_steps_v1")? {
        done = db.query_row("SELECT coalesce(max(number), 1) FROM beamline_steps_v1", [], |row| row.get(0))?;
    }
    for step in SQLITE_STEPS.iter().skip(done as usize) {
        db.execute_batch(step)?;
    }
    if let IfMissing::Create(identity) = if_missing {
        db.execute(
            "INSERT INTO beamline_store_v1 (identity) SELECT ?1 WHERE NOT EXISTS (SELECT 1 FROM beamline_store_v1)",
            [identity],
        )?;
    }
    read_identity(db)
}

impl Backend for File {
    fn open(&self, if_missing: IfMissing) -> StoreFuture<'_, String> {
        let access = if matches!(if_missing, IfMissing::Fail) { Access::Write } else { Access::Create };
        Box::pin(async move {
            self.transaction(access, |db| open(db, if_missing)).await?.ok_or(StoreError::new(Problem::Missing))
        })
    }

    fn take<'a>(&'a self, kind: &'static str, claims: &'a [Claim]) -> StoreFuture<'a, Vec<Fence>> {
        let claims = json!({ "claims": claims });
        Box::pin(async move {
            rows::<ask::Fences>(self.transaction(Access::Write, move |db| run(db, TAKE, kind, &claims)).await?.into())
        })
    }

    fn commit<'a>(&'a self, kind: &'static str, writes: &'a [ShardWrite]) -> StoreFuture<'a, Vec<Shard>> {
        let writes = writes.to_vec();
        Box::pin(self.transaction(Access::Write, move |db| {
            let mut owned = Vec::new();
            for write in writes {
                owned.extend(commit::apply(db, kind, &write)?.then_some(write.shard));
            }
            Ok(owned)
        }))
    }

    fn read<'a>(&'a self, questions: &'a [Question]) -> StoreFuture<'a, Vec<Value>> {
        let questions = questions.to_vec();
        Box::pin(
            self.transaction(Access::Read, move |db| questions.iter().map(|question| answer(db, question)).collect()),
        )
    }

    fn read_events(&self, kind: &'static str, range: EventRange) -> StoreFuture<'_, EventBatch> {
        Box::pin(self.transaction(Access::Read, move |db| events::read(db, kind, &range)))
    }

    fn expire(&self, since: Time, until: Time) -> StoreFuture<'_, Option<Time>> {
        Box::pin(self.transaction(Access::Write, move |db| {
            let mut has_more = false;
            for table in ["beamline_keys_v1", "beamline_events_v1"] {
                let expired =
                    format!("SELECT rowid FROM {table} WHERE expires BETWEEN ?1 AND ?2 ORDER BY expires LIMIT {LIST}");
                has_more |=
                    db.execute(&format!("DELETE FROM {table} WHERE rowid IN ({expired})"), [since.0, until.0])? == LIST;
            }
            Ok(has_more.then_some(since))
        }))
    }

    fn read_fields(&self, kind: &'static str) -> StoreFuture<'_, Option<String>> {
        Box::pin(async move { LeaseStore::read(self, &fields_name(kind)).await })
    }

    fn write_fields(&self, kind: &'static str, record: String) -> StoreFuture<'_, ()> {
        let sql = "REPLACE INTO beamline_leases_v1 (name, record) VALUES (:name, :record)";
        let values = json!({ "name": fields_name(kind), "record": record });
        Box::pin(self.transaction(Access::Write, move |db| run(db, sql, "", &values).map(drop)))
    }

    fn has_rows(&self, kind: &'static str) -> StoreFuture<'_, bool> {
        let sql = "SELECT 1 FROM beamline_states_v1 WHERE kind = :kind LIMIT 1";
        Box::pin(self.transaction(Access::Read, move |db| Ok(!run(db, sql, kind, &())?.is_empty())))
    }
}

impl LeaseStore for File {
    type Error = StoreError;

    async fn read(&self, name: &str) -> Result<Option<String>, StoreError> {
        let sql = "SELECT record FROM beamline_leases_v1 WHERE name = :name";
        let values = json!({ "name": name });
        let rows = self.transaction(Access::Read, move |db| run(db, sql, "", &values)).await?;
        Ok(rows.first().and_then(|row| row["record"].as_str()).map(str::to_owned))
    }

    async fn swap(&self, name: &str, old: Option<&str>, new: &str) -> Result<bool, StoreError> {
        let sql = match old {
            Some(_) => "UPDATE beamline_leases_v1 SET record = :new WHERE name = :name AND record = :old RETURNING 1",
            None => {
                "INSERT INTO beamline_leases_v1 (name, record) VALUES (:name, :new)
                ON CONFLICT DO NOTHING RETURNING 1"
            }
        };
        let values = json!({ "name": name, "old": old, "new": new });
        Ok(!self.transaction(Access::Write, move |db| run(db, sql, "", &values)).await?.is_empty())
    }
}

impl Renewer for File {
    fn renew<'a>(&'a self, name: &'a str, old: &'a str, new: &'a str) -> Renewed<'a> {
        let sql = "UPDATE beamline_leases_v1 SET record = replace(record, :old, :new)
            WHERE name = :name AND instr(record, :old) > 0 RETURNING 1";
        let values = json!({ "name": name, "old": old, "new": new });
        Box::pin(
            async move { Ok(!self.transaction(Access::Write, move |db| run(db, sql, "", &values)).await?.is_empty()) },
        )
    }
}

#[cfg(test)]
mod tests {
    use rusqlite::StatementStatus;

    use super::*;

    #[tokio::test]
    async fn load_without_alarms_does_not_run_their_query() {
        let count_steps = |db: &Connection| -> rusqlite::Result<i32> {
            open(db, IfMissing::Create("test".to_owned()))?;
            let question = Question { kind: "kind", query: Query::NextAlarms { id: "a".into(), since: Time::MIN } };
            assert_eq!(answer(db, &question)?, json!([]));
            Ok(db.prepare_cached(queries::sql(&question.query))?.get_status(StatementStatus::VmStep))
        };
        let file = File::new(":memory:").unwrap();
        assert_eq!(file.transaction(Access::Create, count_steps).await.unwrap(), 0);
    }

    #[cfg(feature = "contract")]
    #[tokio::test]
    async fn writes_to_tables_to_which_a_later_release_has_added_a_column() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("store.db");
        let location = path.to_str().unwrap();
        let db = Connection::open(&path).unwrap();
        db.execute_batch(&SQLITE_STEPS.concat()).unwrap();
        let rows = ["fences", "states", "events", "keys", "tasks"];
        for table in rows.into_iter().chain(["leases", "store"]) {
            db.execute_batch(&format!("ALTER TABLE beamline_{table}_v1 ADD COLUMN later text")).unwrap();
        }

        let clear = rows.map(|table| format!("DELETE FROM beamline_{table}_v1;")).concat();
        let clear = || db.execute_batch(&clear).unwrap();
        crate::store::contract::compare_with_memory(|| store(location).unwrap(), clear, 0..8).await.unwrap();
        let file = File::new(location).unwrap();
        assert!(file.swap("lease", None, "record").await.unwrap());
        file.write_fields("kind", "fields".to_owned()).await.unwrap();
        assert_eq!(file.read_fields("kind").await.unwrap().as_deref(), Some("fields"));
    }

    #[tokio::test]
    async fn query_of_a_load_is_compiled_once() {
        let count_compilations = |db: &Connection| -> rusqlite::Result<i32> {
            open(db, IfMissing::Create("test".to_owned()))?;
            let query = Query::NextAlarms { id: "a".into(), since: Time::MIN };
            for _ in 0..3 {
                run(db, queries::sql(&query), "kind", &query)?;
            }
            let statement = db.prepare_cached(queries::sql(&query))?;
            Ok(1 + statement.get_status(StatementStatus::RePrepare))
        };
        let file = File::new(":memory:").unwrap();
        assert_eq!(file.transaction(Access::Create, count_compilations).await.unwrap(), 1);
    }
}
