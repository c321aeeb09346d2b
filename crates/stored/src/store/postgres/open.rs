//! Brings a database's schema up to date, and reads the store's identity.

use std::ops::Range;
use std::sync::Arc;

use beamline_postgres::client::{Failure, Pool, Statement};
use serde::Deserialize;
use tokio_postgres::error::SqlState;
use tracing::{info, warn};

use super::neighbours::{Age, warn_about_others};
use super::{ATTEMPTS, query};
use crate::error::{Cause, Problem, StoreError};
use crate::store::{IfMissing, POSTGRES_STEPS, postgres_schema};

/// A backup of the tables alone has their number without the functions, so a step only counts if those exist too.
const INSPECT: &str = r"SELECT json_build_object(
    'encoding', current_setting('server_encoding'),
    'has_path', current_setting('search_path') <> '',
    'has_tables', to_regclass('beamline_store_v1') IS NOT NULL,
    'has_old_view', EXISTS (
        SELECT FROM unnest(ARRAY[to_regclass('beamline_states'), to_regclass('beamline_events')]) AS view
        WHERE view IS NOT NULL AND NOT EXISTS (SELECT FROM pg_attribute WHERE attrelid = view AND attname = 'data')
    ),
    'steps', CASE
        WHEN to_regclass('beamline_store_v1') IS NULL OR to_regproc('beamline_read_v1') IS NULL THEN 0
        WHEN to_regproc('beamline_commit_v2') IS NULL THEN 1
        ELSE least(
            coalesce(substring(obj_description(to_regclass('beamline_store_v1'), 'pg_class') FROM '^Beamline schema ([0-9]+)')::integer, 1),
            CASE WHEN to_regproc('beamline_checked_v3') IS NULL OR to_regproc('beamline_walk_v3') IS NULL THEN 2 END)
    END
)::text FROM server";

/// Under REPEATABLE READ, a statement that has waited for a restore finds no row. The empty text makes the pool ask again.
const READ_IDENTITY: &str = "SELECT coalesce((SELECT min(identity) FROM beamline_store_v1), '') FROM server";

#[derive(Deserialize)]
struct Schema {
    encoding: String,
    has_path: bool,
    has_tables: bool,
    /// Whether step 2 has yet to add its column to a view.
    has_old_view: bool,
    steps: usize,
}

pub(super) async fn open(pool: &Arc<Pool>, if_missing: IfMissing) -> Result<String, StoreError> {
    let schema: Schema = query(pool, || Statement::read(INSPECT)).await?;
    if !schema.has_path {
        return Err(StoreError::new(Problem::NoPath));
    }
    let found = if schema.has_tables { read_identity(pool).await? } else { None };
    let may_create = matches!(if_missing, IfMissing::Create(_));
    let identity = match (&found, if_missing) {
        (Some(identity), IfMissing::Fail) => identity.clone(),
        (None, IfMissing::Fail) => return Err(StoreError::new(Problem::Missing)),
        (_, IfMissing::Create(identity)) => {
            check_encoding(&schema.encoding, found.is_some())?;
            found.clone().unwrap_or(identity)
        }
    };
    if schema.has_tables {
        // Each step takes a lock, and then does nothing if another host has run it.
        for (done, step) in POSTGRES_STEPS.iter().enumerate().skip(schema.steps) {
            migrate(pool, step, done..done + 1).await?;
        }
    } else {
        migrate(pool, &postgres_schema(), 0..POSTGRES_STEPS.len()).await?;
    }
    if schema.has_old_view
        && schema.steps >= 2
        && let Err(failure) = pool.run(script(POSTGRES_STEPS[1])).await
    {
        warn!(
            "cannot add the column `data` to the views: {failure}; run `beamline stored schema postgres` as their owner"
        );
    }
    if may_create {
        warn_about_others(pool, if found.is_some() { Age::Existing } else { Age::New }).await;
    }
    if found.is_some() {
        return Ok(identity);
    }
    // The steps add no row, because a team may load their schema from a dump without rows.
    let identity = identity.replace(|character: char| !character.is_ascii_alphanumeric() && character != '-', "");
    let create = format!(
        "SELECT pg_advisory_xact_lock(hashtext('beamline_store_v1'));
        INSERT INTO beamline_store_v1 (identity) SELECT '{identity}' WHERE NOT EXISTS (TABLE beamline_store_v1)"
    );
    pool.run(script(&create)).await.map_err(describe)?;
    read_identity(pool).await?.ok_or(StoreError::new(Problem::Missing))
}

async fn read_identity(pool: &Arc<Pool>) -> Result<Option<String>, StoreError> {
    let identity = pool.run_repeating(ATTEMPTS, || Statement::read(READ_IDENTITY)).await?;
    Ok(Some(identity).filter(|identity| !identity.is_empty()))
}

fn check_encoding(encoding: &str, has_store: bool) -> Result<(), StoreError> {
    match encoding {
        "UTF8" => {}
        _ if has_store => warn!(
            "the store's database has the encoding {encoding}, so requests with other characters fail; dump it, and restore \
             it into a database with the encoding UTF8"
        ),
        _ => return Err(StoreError::new(Problem::Encoding(encoding.to_owned()))),
    }
    Ok(())
}

/// Runs a script that takes the schema from one number of steps to another.
async fn migrate(pool: &Arc<Pool>, text: &str, steps: Range<usize>) -> Result<(), StoreError> {
    match pool.run(script(text)).await {
        Ok(_) => info!("the store's schema is now at step {}", steps.end),
        Err(failure) if failure.code() == SqlState::INSUFFICIENT_PRIVILEGE.code() => {
            return Err(StoreError::new(Problem::MissingStep { done: steps.start, reason: failure.to_string() }));
        }
        Err(failure) => return Err(describe(failure)),
    }
    Ok(())
}

/// Under a stricter default, a script would not see what another host has done while it waited for the lock.
fn script(text: &str) -> Statement {
    Statement::script(format!("SET TRANSACTION ISOLATION LEVEL READ COMMITTED; {text}"))
}

/// A script times out while another migration has the lock, so it is worth another attempt.
fn describe(failure: Failure) -> StoreError {
    if [SqlState::QUERY_CANCELED.code(), SqlState::LOCK_NOT_AVAILABLE.code()].contains(&failure.code()) {
        return StoreError::with_cause(Cause::Outage, format!("another migration may still be running: {failure}"));
    }
    failure.into()
}
