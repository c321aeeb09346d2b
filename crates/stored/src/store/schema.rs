//! The numbered steps that create and upgrade a database. Each is safe to run twice, and a released one never changes.
//!
//! - A step is a numbered file for each database. `elixir/beamline/priv/migrations` has a copy for
//!   `Beamline.Migration`, which a test compares. A released step never changes the tables or functions that it
//!   creates.
//! - PostgreSQL's step is one statement that is safe to run twice, and takes no lock that a commit waits for. Its
//!   number is the comment on `beamline_store_v1`, so a restore brings back the number of the restored tables.
//! - A step changes nobody's access. A new object takes the owner and the rights of its predecessor. `CREATE OR
//!   REPLACE` resets settings and options, so start from the present definition.
//! - Restoring an older backup brings its functions back, and leaves newer objects alone. So a fix that hosts rely on
//!   needs a new function, and a new table would keep rows from after the backup.
//! - Nothing may depend on an older table, as a view or a foreign key would: `pg_restore --clean` of an older backup
//!   must be able to drop it.
//! - An insert names its columns. Hosts of 0.1.7 insert by position in SQLite, so its tables get no new columns while that
//!   release is supported.
//!
//! Hosts of earlier releases keep running on a newer schema, so a step only adds. The tables, the functions and the
//! requests in `protocol/wire` end in a version; add another version next to one instead of changing it.

/// PostgreSQL's steps, starting with number 1. Each is one statement, and so one transaction.
pub const POSTGRES_STEPS: [&str; 3] = [
    include_str!("../../migrations/postgres/001_tables.sql"),
    include_str!("../../migrations/postgres/002_named_queries.sql"),
    include_str!("../../migrations/postgres/003_checked_answers.sql"),
];

/// SQLite's steps, starting with number 1.
pub const SQLITE_STEPS: [&str; 2] = [
    include_str!("../../migrations/sqlite/001_tables.sql"),
    include_str!("../../migrations/sqlite/002_schema_number.sql"),
];

/// Returns one statement that runs all of PostgreSQL's steps. If that creates the store, it revokes the default privileges on
/// the views and the outbox. A step could not do so, because it cannot tell a new store from one whose owner has granted them.
///
/// `elixir/beamline/priv` has a copy of the file.
pub fn postgres_schema() -> String {
    include_str!("../../migrations/postgres/new_store.sql").replace("-- STEPS", &POSTGRES_STEPS.join("\n"))
}
