//! The numbered steps that create and upgrade a database. Each is safe to run twice, and a released one never changes.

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
