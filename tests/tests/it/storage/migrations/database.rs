//! New databases, and what their catalogues say about the schema.

use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering::Relaxed};
use std::time::{Duration, SystemTime};

use beamline::ErrorChain;
use beamline::stored::Store;
use beamline_stored::internal::{IfMissing, POSTGRES_STEPS, SQLITE_STEPS, backend};
use whole_clusters::{Postgres, Program};

use crate::common::database::{Database, Route};

/// The tables of schema 1.
pub(super) const TABLES: [&str; 7] = ["store", "leases", "fences", "states", "events", "keys", "tasks"];

/// Returns a row if the server can compress with LZ4.
pub(super) const LZ4: &str =
    "SELECT 1 FROM pg_settings WHERE name = 'default_toast_compression' AND 'lz4' = ANY (enumvals)";

/// Returns one line for each object. A hash stands for the text of a function.
const POSTGRES_SCHEMA: &str = r"
    WITH ours AS (SELECT * FROM pg_class WHERE relname LIKE 'beamline%')
    SELECT concat_ws(' ', 'relation', relname, relkind, relpersistence, reloptions) FROM ours
    UNION ALL SELECT concat_ws(' ', 'column', relname, attnum, attname, format_type(atttypid, atttypmod),
            attcollation::regcollation, attnotnull, atthasdef)
        FROM ours JOIN pg_attribute ON attrelid = ours.oid WHERE attnum > 0
    UNION ALL SELECT pg_get_indexdef(oid) FROM ours WHERE relkind = 'i'
    UNION ALL SELECT concat_ws(' ', 'view', relname, translate(pg_get_viewdef(oid), E'\n', ' ')) FROM ours WHERE relkind = 'v'
    UNION ALL SELECT concat_ws(' ', 'constraint', conname, pg_get_constraintdef(oid)) FROM pg_constraint WHERE conname LIKE 'beamline%'
    UNION ALL SELECT concat_ws(' ', 'function', proname, md5(replace(pg_get_functiondef(oid), E'\r', '')))
        FROM pg_proc WHERE proname LIKE 'beamline%'
    ORDER BY 1";

const SQLITE_SCHEMA: &str = "SELECT replace(coalesce(sql, name), char(13), '') FROM sqlite_schema WHERE tbl_name LIKE 'beamline%' ORDER BY name";

pub(super) enum Engine {
    Postgres(Arc<Postgres>),
    Sqlite,
}

impl Engine {
    /// Starts a server with the users `app`, who owns the databases, and `guest`.
    pub(super) fn postgres(test: &str) -> Option<Engine> {
        let server = Postgres::start(test)?;
        server.execute(&["CREATE USER app PASSWORD 'hunter2'", "CREATE USER guest PASSWORD 'hunter2'"]);
        Some(Engine::Postgres(Arc::new(server)))
    }

    pub(super) fn server(&self) -> &Arc<Postgres> {
        let Engine::Postgres(server) = self else { panic!("SQLite has no server") };
        server
    }

    /// A prepared transaction stays open, with its locks, until the test ends it.
    pub(super) fn allow_prepared_transactions(&self) {
        self.server().execute(&["ALTER SYSTEM SET max_prepared_transactions = 2"]);
        self.server().stop();
        self.server().resume();
    }

    pub(super) fn steps(&self) -> &'static [&'static str] {
        match self {
            Engine::Postgres(_) => &POSTGRES_STEPS,
            Engine::Sqlite => &SQLITE_STEPS,
        }
    }

    pub(super) fn last_step(&self) -> usize {
        self.steps().len()
    }

    /// Returns the SQL of step 1.
    pub(super) fn first_step(&self) -> &'static str {
        self.steps()[0]
    }

    /// Returns the name that `beamline stored schema` takes.
    pub(super) fn name(&self) -> &'static str {
        match self {
            Engine::Postgres(_) => "postgres",
            Engine::Sqlite => "sqlite",
        }
    }

    /// Returns the output of `beamline stored schema`.
    #[track_caller]
    pub(super) fn printed_steps(&self, after: usize) -> String {
        let output = Program::run("beamline", 1, &["stored", "schema", self.name(), "--after", &after.to_string()]);
        assert!(output.status.success(), "{output:?}");
        String::from_utf8(output.stdout).expect("text")
    }

    pub(super) fn empty(&self) -> Database {
        match self {
            Engine::Postgres(_) => self.with_encoding("UTF8"),
            Engine::Sqlite => Database::sqlite(),
        }
    }

    pub(super) fn with_encoding(&self, encoding: &str) -> Database {
        static COUNT: AtomicU32 = AtomicU32::new(0);
        let name = format!("test{}", COUNT.fetch_add(1, Relaxed));
        let server = self.server();
        server.execute(&[
            &format!("CREATE DATABASE {name} OWNER app TEMPLATE template0 ENCODING '{encoding}' LOCALE 'C'"),
            &format!(r"\connect {name}"),
            // Before version 15, everyone has this right.
            "REVOKE CREATE ON SCHEMA public FROM PUBLIC; GRANT CREATE ON SCHEMA public TO app",
        ]);
        Database::Postgres { server: Arc::clone(server), name, route: Route::Direct }
    }

    /// Returns a copy of the store that commit d994f9c7 has written.
    pub(super) fn fixture(&self) -> Database {
        self.restore(include_str!("d994f9c7/postgres.sql"), include_bytes!("d994f9c7/bank.sqlite"))
    }

    /// Returns a copy of the store that commit 6bcbdaee has written.
    pub(super) fn fixture_with_jobs(&self) -> Database {
        self.restore(include_str!("6bcbdaee/postgres.sql"), include_bytes!("6bcbdaee/bank.sqlite"))
    }

    /// Returns a new database with the contents of PostgreSQL's dump, or of SQLite's file.
    pub(super) fn restore(&self, dump: &str, file: &[u8]) -> Database {
        let database = self.empty();
        match self {
            // Step 2 leaves this setting out on such a server.
            Engine::Postgres(_) if database.rows(LZ4).is_empty() => {
                database.run(&dump.replace("SET default_toast_compression TO 'lz4'", ""));
            }
            Engine::Postgres(_) => database.run(dump),
            Engine::Sqlite => std::fs::write(database.file(), file).expect("a copy"),
        }
        database
    }

    /// Returns the schema that a host gives to an empty database.
    pub(super) fn current_schema(&self) -> Vec<String> {
        let database = self.empty();
        open(&database.url()).expect("the store should open");
        database.schema()
    }
}

impl Database {
    /// Moves the times of a fixture's keys and tasks, as if its node had been killed this long ago.
    pub(super) fn set_age(&self, age: Duration) {
        let killed = (SystemTime::UNIX_EPOCH.elapsed().expect("a time after 1970") - age).as_millis();
        let shift = format!("({killed} - (SELECT max(created) FROM beamline_events_v1))");
        self.run(&format!(
            "UPDATE beamline_keys_v1 SET expires = expires + {shift}; UPDATE beamline_tasks_v1 SET due = due + {shift}"
        ));
    }

    /// Leaves what `pg_dump --table 'beamline*'` saves: the tables and the views with their comments, but no function.
    pub(super) fn drop_functions(&self) {
        self.run(r"SELECT 'DROP VIEW ' || oid::regclass FROM pg_class WHERE relname = 'outbox_to_beamline_v1' \gexec");
        self.run(r"SELECT 'DROP FUNCTION ' || oid::regprocedure FROM pg_proc WHERE proname LIKE 'beamline%' \gexec");
        assert_eq!(self.rows("SELECT count(*) FROM pg_proc WHERE proname LIKE 'beamline%'"), ["0"]);
    }

    pub(super) fn schema(&self) -> Vec<String> {
        self.rows(if matches!(self, Database::Sqlite(_)) { SQLITE_SCHEMA } else { POSTGRES_SCHEMA })
    }

    /// Returns the number that the steps have recorded.
    pub(super) fn number(&self) -> usize {
        let rows = self.rows(match self {
            Database::Postgres { .. } => {
                "SELECT substring(obj_description('beamline_store_v1'::regclass) FROM '^Beamline schema (.*)')"
            }
            _ => "SELECT max(number) FROM beamline_steps_v1",
        });
        rows[0].parse().expect("a number")
    }

    /// Returns all rows of the tables of schema 1.
    pub(super) fn contents(&self) -> Vec<String> {
        let queries = TABLES.map(|table| format!("SELECT * FROM beamline_{table}_v1"));
        let mut rows: Vec<String> = queries.iter().flat_map(|query| self.rows(query)).collect();
        rows.sort();
        rows
    }
}

/// Does to a database what a host does at its start, and returns the store's identity or the error.
pub(super) fn open(url: &str) -> Result<String, String> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().expect("a runtime");
    let store = Store::from_url(url).expect("a valid URL");
    let identity = whole_clusters::unique("store").replace(['_', '@', '.'], "-");
    runtime.block_on(backend(&store).open(IfMissing::Create(identity))).map_err(|error| ErrorChain(&error).to_string())
}
