//! Applies one shard's part of a batch.

use rusqlite::{Connection, OptionalExtension, params};
use serde_json::json;

use super::run;
use crate::protocol::rows::{EntityWrite, EventRow, ShardWrite, StateRow, TaskStep};

const READ_STAMP: &str = "SELECT stamp FROM beamline_fences_v1 WHERE (kind, shard) = (?1, ?2)";
const WRITE_STAMP: &str = "UPDATE beamline_fences_v1 SET stamp = ?3 WHERE (kind, shard) = (?1, ?2)";

const FIND_MESSAGE: &str = "SELECT 1 FROM beamline_tasks_v1
    WHERE (kind, id, sender_kind, name, number) = (:kind, :id, :sender_kind, :name, :number) AND delivery_id = :delivery_id";

/// REPLACE would delete another entity that a user's unique index finds.
const PUT_STATE: &str = "INSERT INTO beamline_states_v1 (kind, id, version, encoding, state, last_event, last_tag, last_message)
    VALUES (?1, ?2, ?3, ?4, ?5, ?6, ?7, ?8)
    ON CONFLICT (kind, id) DO UPDATE SET (version, encoding, state, last_event, last_tag, last_message) = (?3, ?4, ?5, ?6, ?7, ?8)";

const PUT_EVENT: &str =
    "INSERT INTO beamline_events_v1 (kind, id, number, tag, previous_tag, name, encoding, event, created, expires)
    VALUES (?1, ?2, ?3, ?4, ?5, ?6, ?7, ?8, ?9, ?10)";

const PUT_KEY: &str = "REPLACE INTO beamline_keys_v1 (kind, id, key, request, reply, expires)
    VALUES (:kind, :id, :key, :request, :reply, :expires)";

const ERASE: [&str; 3] = [
    "DELETE FROM beamline_events_v1 WHERE rowid IN (SELECT rowid FROM beamline_events_v1 WHERE (kind, id) = (:kind, :id) LIMIT 5000)",
    "DELETE FROM beamline_keys_v1 WHERE rowid IN (SELECT rowid FROM beamline_keys_v1 WHERE (kind, id) = (:kind, :id) LIMIT 5000)",
    "DELETE FROM beamline_tasks_v1
    WHERE rowid IN (SELECT rowid FROM beamline_tasks_v1 WHERE (kind, id, sender_kind) = (:kind, :id, '') LIMIT 5000)",
];

/// Returns whether the shard has its new stamp.
pub(super) fn apply(db: &Connection, kind: &str, write: &ShardWrite) -> rusqlite::Result<bool> {
    let mut read_stamp = db.prepare_cached(READ_STAMP)?;
    let stamp = read_stamp.query_row((kind, write.shard), |row| Ok(row.get::<_, i64>(0).ok())).optional()?.flatten();
    if stamp != Some(write.old.0) {
        return Ok(stamp == Some(write.new.0));
    }
    for step in write.entities.iter().flat_map(|entity| &entity.steps) {
        let is_message = matches!(step, TaskStep::Finish { queue, .. } if !queue.is_alarm());
        if is_message && run(db, FIND_MESSAGE, kind, step)?.is_empty() {
            return Ok(false);
        }
    }
    db.prepare_cached(WRITE_STAMP)?.execute((kind, write.shard, write.new.0))?;
    for entity in &write.entities {
        apply_entity(db, kind, entity)?;
    }
    Ok(true)
}

fn apply_entity(db: &Connection, kind: &str, entity: &EntityWrite) -> rusqlite::Result<()> {
    if entity.erases {
        for sql in ERASE {
            run(db, sql, kind, &json!({ "id": entity.id }))?;
        }
    }
    if let Some(row) = &entity.state {
        put_state(db, kind, row)?;
    }
    if !entity.events.is_empty() {
        put_events(db, kind, &entity.events)?;
    }
    for row in &entity.keys {
        run(db, PUT_KEY, kind, row)?;
    }
    for step in &entity.steps {
        run(db, step_sql(step), kind, step)?;
    }
    Ok(())
}

fn put_state(db: &Connection, kind: &str, row: &StateRow) -> rusqlite::Result<()> {
    let StateRow { id, version, encoding, state, last_event, last_tag, last_message } = row;
    let last_event = last_event.cast_signed();
    let last_message = last_message.cast_signed();
    let values = params![kind, &**id, version, &**encoding, state.as_deref(), last_event, last_tag, last_message];
    db.prepare_cached(PUT_STATE)?.execute(values).map(drop)
}

fn put_events(db: &Connection, kind: &str, rows: &[EventRow]) -> rusqlite::Result<()> {
    let mut statement = db.prepare_cached(PUT_EVENT)?;
    for EventRow { id, number, tag, previous_tag, name, encoding, event, created, expires } in rows {
        let number = number.cast_signed();
        let expires = expires.map(|time| time.0);
        statement.execute(params![
            kind,
            &**id,
            number,
            tag,
            previous_tag,
            name,
            &**encoding,
            event,
            created.0,
            expires
        ])?;
    }
    Ok(())
}

fn step_sql(step: &TaskStep) -> &'static str {
    match step {
        TaskStep::Put(_) => {
            "REPLACE INTO beamline_tasks_v1 (kind, id, sender_kind, name, number, shard,
                delivery_id, method, request, on_refusal, trace, due, attempts, error)
            VALUES (:kind, :id, :sender_kind, :name, :number, :shard,
                :delivery_id, :method, :request, :on_refusal, :trace, :due, :attempts, :error)"
        }
        TaskStep::Finish { .. } | TaskStep::Cancel { .. } => {
            "DELETE FROM beamline_tasks_v1 WHERE (kind, id, sender_kind, name, number) = (:kind, :id, :sender_kind, :name, :number)"
        }
        TaskStep::CancelAlarms { .. } => "DELETE FROM beamline_tasks_v1 WHERE (kind, id, sender_kind) = (:kind, :id, '')",
        TaskStep::Block { .. } => {
            "UPDATE beamline_tasks_v1 SET due = NULL WHERE due NOT NULL AND attempts = 0 AND rowid IN (
                SELECT rowid FROM beamline_tasks_v1
                WHERE (kind, id, sender_kind, name) = (:kind, :id, :sender_kind, :name) AND number >= :number
                ORDER BY number LIMIT 1000)"
        }
        TaskStep::Unblock { .. } => {
            "UPDATE beamline_tasks_v1 SET due = :due WHERE attempts = 0 AND rowid = (
                SELECT rowid FROM beamline_tasks_v1 WHERE (kind, id, sender_kind, name) = (:kind, :id, :sender_kind, :name)
                ORDER BY number DESC LIMIT 1)"
        }
    }
}
