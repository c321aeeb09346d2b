//! Compares SQLite and PostgreSQL with the store in memory, on generated histories.

use std::ops::Range;

use beamline::Outcome;
use beamline_stored::internal::contract;

use super::Database;

async fn compare_with_memory(database: Option<Database>, seeds: Range<u64>) -> Outcome {
    let Some(database) = database else { return Ok(()) };
    let clear = ["fences", "states", "events", "keys", "tasks"].map(|table| format!("DELETE FROM beamline_{table}_v1"));
    contract::compare_with_memory(|| database.store(), || drop(database.sql(&clear.join(";"))), seeds).await?;
    Ok(())
}

#[tokio::test]
async fn sqlite_agrees_with_memory() -> Outcome {
    compare_with_memory(Some(Database::sqlite()), 0..8).await
}

#[tokio::test]
async fn postgres_agrees_with_memory() -> Outcome {
    compare_with_memory(Database::postgres("postgres_agrees_with_memory"), 0..8).await
}

/// Some questions have another form there.
#[tokio::test]
async fn heavy_postgres_behind_pgbouncer_agrees_with_memory() -> Outcome {
    compare_with_memory(Database::pooled("heavy_postgres_behind_pgbouncer_agrees_with_memory"), 0..8).await
}

#[tokio::test]
#[ignore = "long"]
async fn long_stores_agree_on_more_histories() -> Outcome {
    compare_with_memory(Some(Database::sqlite()), 8..72).await?;
    compare_with_memory(Database::postgres("long_stores_agree_on_more_histories"), 8..72).await
}
