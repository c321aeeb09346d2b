//! The three stores, as their owners see them.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use beamline::entities::Leases;
use beamline::stored::Store;
use beamline_stored::internal::{Memory, custom_store};
use rusqlite::Connection;
use rusqlite::types::Value;
use tempfile::TempDir;
use whole_clusters::{DEADLINE, HOST, Postgres, Program};

const TABLES: [&str; 6] = ["leases", "fences", "states", "events", "keys", "tasks"];

pub(crate) enum Database {
    Memory(Memory),
    Sqlite(TempDir),
    /// Hosts connect as the user `app`, who owns the tables.
    Postgres {
        server: Arc<Postgres>,
        name: String,
        route: Route,
    },
}

/// How hosts reach a PostgreSQL server.
pub(crate) enum Route {
    /// The URL has no options.
    Direct,
    VerifiedTls,
    Pooler {
        _program: Program,
        port: u16,
    },
}

impl Database {
    pub(crate) fn memory() -> Database {
        Database::Memory(Memory::default())
    }

    pub(crate) fn sqlite() -> Database {
        Database::Sqlite(tempfile::tempdir().expect("a folder"))
    }

    pub(crate) fn postgres(test: &str) -> Option<Database> {
        let server = Postgres::start(test)?;
        server.create_app_user();
        Some(Database::on(server, Route::VerifiedTls))
    }

    pub(crate) fn pooled(test: &str) -> Option<Database> {
        let server = Postgres::start(test)?;
        server.create_app_user();
        let (_program, port) = server.start_pooler(test, "transaction", "app", "hunter2")?;
        Some(Database::on(server, Route::Pooler { _program, port }))
    }

    /// Returns the database that the server starts with.
    pub(crate) fn on(server: Postgres, route: Route) -> Database {
        Database::Postgres { server: Arc::new(server), name: "postgres".to_owned(), route }
    }

    pub(crate) fn server(&self) -> &Postgres {
        let Database::Postgres { server, .. } = self else { panic!("only PostgreSQL has a server") };
        server
    }

    pub(crate) fn file(&self) -> PathBuf {
        let Database::Sqlite(folder) = self else { panic!("only SQLite has a file") };
        folder.path().join("test.db")
    }

    pub(crate) fn url(&self) -> String {
        self.url_of("app")
    }

    pub(crate) fn url_of(&self, user: &str) -> String {
        let Database::Postgres { server, name, route } = self else {
            return format!("sqlite:{}", self.file().display());
        };
        let location = match route {
            Route::Direct => format!("{HOST}:{}/{name}", server.port()),
            Route::Pooler { port, .. } => format!("{HOST}:{port}/{name}"),
            Route::VerifiedTls => {
                let ca = server.folder().join("certs/ca.crt");
                format!("localhost:{}/{name}?sslmode=verify-full&sslrootcert={}", server.port(), ca.display())
            }
        };
        format!("postgres://{user}:hunter2@{location}")
    }

    pub(crate) fn store(&self) -> Store {
        match self {
            Database::Memory(memory) => custom_store(memory.clone(), Leases::new(memory.clone())),
            _ => Store::from_url(&self.url()).expect("a valid URL"),
        }
    }

    /// Runs statements as the administrator, and returns their rows. A store in memory has no SQL.
    pub(crate) fn sql(&self, statements: &str) -> Option<Vec<String>> {
        match self {
            Database::Memory(_) => None,
            Database::Postgres { server, name, .. } => {
                Some(server.execute_in(name, &[statements]).lines().map(str::to_owned).collect())
            }
            Database::Sqlite(_) => {
                let connection = connect(&self.file());
                let run = |statement| sqlite_rows(&connection, statement).expect("a valid statement");
                Some(statements.split(';').flat_map(run).collect())
            }
        }
    }

    /// Runs statements as the owner, the way that `psql` and `sqlite3` run a file: without a transaction around them.
    #[track_caller]
    pub(crate) fn run(&self, script: &str) {
        match self {
            Database::Memory(_) => panic!("a store in memory has no SQL"),
            Database::Postgres { server, .. } => {
                std::fs::write(server.folder().join("script.sql"), script).expect("the file should be written");
                make_readable(&server.folder().join("script.sql"));
                self.rows(r"\include script.sql");
            }
            Database::Sqlite(_) => connect(&self.file()).execute_batch(script).expect("valid statements"),
        }
    }

    /// Runs a query as the owner, and returns its rows with `|` between the columns.
    #[track_caller]
    pub(crate) fn rows(&self, query: &str) -> Vec<String> {
        match self {
            Database::Memory(_) => panic!("a store in memory has no SQL"),
            Database::Postgres { server, name, .. } => {
                let connect = format!(r"\connect {name}");
                let output = server.execute(&[r"\set QUIET on", &connect, r"\encoding UTF8", "SET ROLE app", query]);
                output.lines().map(str::to_owned).collect()
            }
            Database::Sqlite(_) => sqlite_rows(&connect(&self.file()), query).expect("a valid query"),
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

pub(crate) fn connect(file: &Path) -> Connection {
    let connection = Connection::open(file).expect("the file should open");
    // On a busy machine, hosts under load can keep the lock among them for more than the default 5 s.
    connection.busy_timeout(DEADLINE).expect("a valid timeout");
    connection
}

pub(crate) fn sqlite_rows(connection: &Connection, query: &str) -> rusqlite::Result<Vec<String>> {
    let mut statement = connection.prepare(query)?;
    let width = statement.column_count();
    let mut rows = statement.query([])?;
    let mut lines = Vec::new();
    while let Some(row) = rows.next()? {
        let mut columns = Vec::new();
        for index in 0..width {
            columns.push(match row.get(index)? {
                Value::Null => String::new(),
                Value::Text(text) => text,
                Value::Integer(number) => number.to_string(),
                other => format!("{other:?}"),
            });
        }
        lines.push(columns.join("|"));
    }
    Ok(lines)
}

/// Under root, the server's programs run as another user.
fn make_readable(file: &Path) {
    let mode = std::os::unix::fs::PermissionsExt::from_mode(0o644);
    std::fs::set_permissions(file, mode).expect("the mode should change");
}
