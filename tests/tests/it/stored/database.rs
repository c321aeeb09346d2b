//! The three stores, as their owners see them.

use beamline::entities::Leases;
use beamline::stored::Store;
use beamline::stored::internal::{Memory, custom_store};
use rusqlite::types::Value;
use tempfile::TempDir;
use whole_clusters::{DEADLINE, HOST, Postgres, Program};

const TABLES: [&str; 6] = ["leases", "fences", "states", "events", "keys", "tasks"];

pub(crate) enum Database {
    Memory(Memory),
    Sqlite(TempDir),
    Postgres { server: Postgres, pooler: Option<(Program, u16)> },
}

impl Database {
    pub(crate) fn postgres(test: &str) -> Option<Database> {
        Some(Database::Postgres { server: start_postgres(test)?, pooler: None })
    }

    pub(crate) fn pooled(test: &str) -> Option<Database> {
        let server = start_postgres(test)?;
        Some(Database::Postgres { pooler: Some(server.start_pooler(test, "transaction", "app", "hunter2")?), server })
    }

    pub(crate) fn url(&self) -> String {
        match self {
            Database::Memory(_) => panic!("a store in memory has no URL"),
            Database::Sqlite(folder) => format!("sqlite:{}", folder.path().join("test.db").display()),
            Database::Postgres { pooler: Some((_, port)), .. } => {
                format!("postgres://app:hunter2@{HOST}:{port}/postgres")
            }
            Database::Postgres { server, .. } => {
                let ca = server.folder().join("certs/ca.crt");
                format!(
                    "postgres://app:hunter2@localhost:{}/postgres?sslmode=verify-full&sslrootcert={}",
                    server.port(),
                    ca.display()
                )
            }
        }
    }

    pub(crate) fn store(&self) -> Store {
        match self {
            Database::Memory(memory) => custom_store(memory.clone(), Leases::new(memory.clone())),
            _ => Store::from_url(&self.url()).expect("a valid URL"),
        }
    }

    /// Runs statements, and returns the first column of their rows. A store in memory has no SQL.
    pub(crate) fn sql(&self, statements: &str) -> Option<Vec<String>> {
        match self {
            Database::Memory(_) => None,
            Database::Postgres { server, .. } => {
                Some(server.execute(&[statements]).lines().map(str::to_owned).collect())
            }
            Database::Sqlite(folder) => Some(run_sqlite(folder, statements).expect("valid statements")),
        }
    }

    /// Returns a function that takes all tables back to this moment.
    pub(crate) fn back_up(&self) -> Box<dyn FnOnce() + '_> {
        if let Database::Memory(memory) = self {
            return Box::new(memory.back_up());
        }
        self.sql(
            &TABLES.map(|table| format!("CREATE TABLE old_{table} AS SELECT * FROM beamline_{table}_v1")).join(";"),
        );
        let restore = TABLES.map(|table| {
            format!("DELETE FROM beamline_{table}_v1; INSERT INTO beamline_{table}_v1 SELECT * FROM old_{table};")
        });
        Box::new(move || drop(self.sql(&format!("BEGIN; {} COMMIT", restore.concat()))))
    }
}

fn start_postgres(test: &str) -> Option<Postgres> {
    let server = Postgres::start(test)?;
    server.execute(&["CREATE USER app PASSWORD 'hunter2'", "GRANT CREATE ON SCHEMA public TO app"]);
    Some(server)
}

fn run_sqlite(folder: &TempDir, statements: &str) -> rusqlite::Result<Vec<String>> {
    let connection = rusqlite::Connection::open(folder.path().join("test.db"))?;
    // Hosts of d994f9c7 leave no gaps, so under load they can keep the lock among them for more than the default 5 s.
    connection.busy_timeout(DEADLINE)?;
    let mut lines = Vec::new();
    for statement in statements.split(';') {
        for value in connection.prepare(statement)?.query_map([], |row| row.get(0))? {
            lines.push(match value? {
                Value::Text(text) => text,
                Value::Integer(number) => number.to_string(),
                other => format!("{other:?}"),
            });
        }
    }
    Ok(lines)
}
