//! Stored entities and their databases.

/// Generates a test for each store from async functions that take a [`Database`](crate::common::Database).
macro_rules! for_each_store {
    ($($name:ident),* $(,)?) => {
        for_each_store!(@ memory, |_| Some(Database::memory()), $($name),*);
        for_each_store!(@ sqlite, |_| Some(Database::sqlite()), $($name),*);
        for_each_store!(@ postgres, Database::postgres, $($name),*);
        for_each_store!(@ heavy_pgbouncer, Database::pooled, $($name),*);
    };
    (@ $store:ident, $open:expr, $($name:ident),*) => {
        mod $store {
            use crate::common::Database;

            const OPEN: fn(&str) -> Option<Database> = $open;

            $(#[tokio::test(flavor = "multi_thread")]
            async fn $name() -> beamline::Outcome {
                let Some(database) = OPEN(concat!(stringify!($store), "::", stringify!($name))) else { return Ok(()) };
                super::$name(&database).await
            })*
        }
    };
}

mod database_urls;
mod failover;
mod fencing;
mod jobs;
mod migrations;
mod recovery;
mod stored;
mod strain;
mod values;
