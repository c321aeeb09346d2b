//! Requests that wait for a table while an operator writes its rows again, and those that run during or between restores.

use beamline::Outcome;
use beamline::stored::{Store, StoreError};
use beamline_stored::internal::{Claim, IfMissing, Query, Question, Stamp, backend, contract};
use tokio::runtime::Runtime;
use whole_clusters::{DEADLINE, Postgres, wait_until};

use super::backups::Backup;
use super::servers::{self, MAIN, PASSWORD, USER, url};

const LEVELS: [&str; 3] = ["read committed", "repeatable read", "serializable"];

/// Each of these hides the rows of `THE_TABLE` from older snapshots.
pub(super) const REBUILDS: [&str; 4] = [
    "ALTER TABLE THE_TABLE ADD filler float DEFAULT random(); ALTER TABLE THE_TABLE DROP filler",
    "CREATE TABLE copied AS TABLE THE_TABLE; TRUNCATE THE_TABLE; INSERT INTO THE_TABLE TABLE copied; DROP TABLE copied",
    "CREATE TABLE copied (LIKE THE_TABLE INCLUDING ALL); INSERT INTO copied TABLE THE_TABLE;
    DROP TABLE THE_TABLE CASCADE; ALTER TABLE copied RENAME TO THE_TABLE",
    "CREATE TABLE copied (LIKE THE_TABLE INCLUDING ALL); COMMIT; BEGIN; INSERT INTO copied TABLE THE_TABLE;
    DROP TABLE THE_TABLE CASCADE; ALTER TABLE copied RENAME TO THE_TABLE",
];

const ADD_STATE: &str = "INSERT INTO beamline_states_v1 VALUES ('k', 'ada', 1, 'json', '1000', 0, 0, 0)";
const ADD_ALARM: &str =
    "INSERT INTO beamline_tasks_v1 VALUES ('k', 'ada', '', 'pay', 0, 1, 'd', 'm', '', NULL, NULL, 5, 0, NULL)";

/// A store without a host, so that it sends only the test's requests.
struct Client {
    store: Store,
    runtime: Runtime,
}

impl Client {
    fn open(port: u16) -> Outcome<Client> {
        let client = Client { store: Store::from_url(&url(&[port], MAIN))?, runtime: Runtime::new()? };
        client.runtime.block_on(backend(&client.store).open(IfMissing::Create("first".into())))?;
        Ok(client)
    }

    fn state(&self) -> Result<Option<String>, StoreError> {
        let questions = [Question { kind: "k", query: Query::State { id: "ada".into() } }];
        let answers = self.runtime.block_on(backend(&self.store).read(&questions))?;
        Ok(answers[0][0]["state"].as_str().map(str::to_owned))
    }

    fn take(&self) -> Result<Stamp, StoreError> {
        Ok(self.runtime.block_on(backend(&self.store).take("k", &[Claim { shard: 1, token: 1 }]))?[0].stamp)
    }

    /// Returns whether the commit has applied.
    fn remove_alarm(&self, old: Stamp) -> Result<bool, StoreError> {
        self.runtime.block_on(contract::cancel_alarm(&self.store, "k", (1, old), "ada", "pay"))
    }
}

/// Rebuilds a table, and commits that once `request`, or any other statement of the store, waits for it.
pub(super) fn during_rebuild<T>(server: &Postgres, rebuild: &str, table: &str, request: impl FnOnce() -> T) -> T {
    let wait = "DO $$ BEGIN
        PERFORM pg_advisory_xact_lock(1);
        WHILE NOT EXISTS (SELECT FROM pg_locks JOIN pg_stat_activity USING (pid) WHERE NOT granted AND usename = 'app') LOOP
            PERFORM pg_sleep(0.005), pg_stat_clear_snapshot();
        END LOOP;
    END $$";
    let rebuild = rebuild.replace("THE_TABLE", table);
    let settings = format!("SET ROLE app; SET statement_timeout = {}", DEADLINE.as_millis());
    std::thread::scope(|scope| {
        let operator = scope.spawn(|| server.execute(&[&settings, "BEGIN", &rebuild, wait, "COMMIT"]));
        wait_until("the table is rebuilt", DEADLINE, || {
            let locks = server.execute(&["SELECT pid FROM pg_locks WHERE locktype = 'advisory'"]);
            (!locks.is_empty() || operator.is_finished()).then_some(()).ok_or("not yet")
        });
        request()
    })
}

/// Returns the first answer. On a busy machine, the wait for the lock can time out.
fn first_answer<T>(request: impl Fn() -> Result<T, StoreError>) -> T {
    let mut answer = None;
    wait_until("the store answers", DEADLINE, || request().map(|value| answer = Some(value)));
    answer.expect("an answer")
}

pub(super) fn set_level(server: &Postgres, level: &str) {
    server.execute(&[&format!("ALTER USER app SET default_transaction_isolation = '{level}'")]);
}

#[test]
fn heavy_requests_see_the_rows_of_a_rebuilt_table() -> Outcome {
    let test = "heavy_requests_see_the_rows_of_a_rebuilt_table";
    let Some(server) = servers::start(test) else { return Ok(()) };
    Client::open(server.port())?;
    server.execute(&[ADD_STATE]);
    for level in LEVELS {
        set_level(&server, level);
        let Some((_pooler, pooler_port)) = server.start_pooler(test, "transaction", USER, PASSWORD) else {
            return Ok(());
        };
        for port in [server.port(), pooler_port] {
            let client = Client::open(port)?;
            for rebuild in REBUILDS {
                println!("{level}, port {port}: {rebuild}");
                let state = during_rebuild(&server, rebuild, "beamline_states_v1", || first_answer(|| client.state()));
                assert_eq!(state.as_deref(), Some("1000"));
                for table in ["beamline_tasks_v1", "beamline_fences_v1"] {
                    server.execute(&[ADD_ALARM]);
                    let stamp = client.take()?;
                    assert!(during_rebuild(&server, rebuild, table, || first_answer(|| client.remove_alarm(stamp))));
                    assert_eq!(server.execute(&["TABLE beamline_tasks_v1"]), "", "the alarm would run again");
                }
            }
        }
    }
    Ok(())
}

#[test]
fn isolation_is_only_relaxed_on_a_backend_that_nobody_shares() -> Outcome {
    let test = "isolation_is_only_relaxed_on_a_backend_that_nobody_shares";
    let Some(server) = servers::start(test) else { return Ok(()) };
    set_level(&server, "serializable");
    let Some((_pooler, pooler_port)) = server.start_pooler(test, "transaction", USER, PASSWORD) else { return Ok(()) };
    Client::open(server.port())?;
    server.execute(&["ALTER TABLE beamline_fences_v1 ADD level text DEFAULT current_setting('transaction_isolation')"]);
    for (port, level) in [(server.port(), "read committed"), (pooler_port, "serializable")] {
        server.execute(&["DELETE FROM beamline_fences_v1"]);
        Client::open(port)?.take()?;
        assert_eq!(server.execute(&["SELECT level FROM beamline_fences_v1"]).trim(), level);
    }
    Ok(())
}

#[test]
fn functions_of_older_hosts_fail_or_see_the_rows_of_a_rebuilt_table() -> Outcome {
    let test = "functions_of_older_hosts_fail_or_see_the_rows_of_a_rebuilt_table";
    let Some(server) = servers::start(test) else { return Ok(()) };
    Client::open(server.port())?;
    server.execute(&[ADD_STATE]);
    for level in LEVELS {
        set_level(&server, level);
        for call in ["beamline_state_v2('k', 'ada')", r#"beamline_read_v1('k', '[{"query": "state", "id": "ada"}]')"#] {
            let mut psql = servers::shell(&server, r#"psql -XAt -c "SELECT $CALL" "$URL" 2>&1"#);
            psql.env("CALL", call).env("URL", url(&[server.port()], MAIN));
            let output = during_rebuild(&server, REBUILDS[0], "beamline_states_v1", || psql.output())?;
            let output = String::from_utf8(output.stdout)?;
            let expected = if level == "read committed" { "1000" } else { "is being rebuilt" };
            assert!(output.contains(expected), "{call} under {level}: {output}");
            assert!(String::from_utf8(psql.output()?.stdout)?.contains("1000"), "the next attempt works");
        }
    }
    Ok(())
}

#[test]
fn requests_fail_while_a_restore_fills_the_tables_one_by_one() -> Outcome {
    let Some(server) = servers::start("requests_fail_while_a_restore_fills_the_tables_one_by_one") else {
        return Ok(());
    };
    let client = Client::open(server.port())?;
    server.execute(&[ADD_STATE]);
    let stamp = client.take()?;
    let folder = tempfile::tempdir()?;
    let run = |script: &str| {
        servers::succeed(servers::shell(&server, script).current_dir(&folder).env("URL", url(&[server.port()], MAIN)));
    };
    run(r#"pg_dump -Fc -f dump "$URL""#);

    println!("in parallel, where any table can come last");
    run(r#"pg_restore --clean --section=pre-data -d "$URL" dump"#);
    run(r#"pg_restore --data-only -t beamline_store_v1 -t beamline_fences_v1 -d "$URL" dump"#);
    client.state().expect_err("the states are still missing");
    client.remove_alarm(stamp).expect_err("the tasks are still missing");
    run(r#"pg_restore --clean --if-exists -d "$URL" dump"#);
    assert_eq!(client.state()?.as_deref(), Some("1000"));

    println!("only the rows");
    server.execute(&["TRUNCATE beamline_store_v1, beamline_fences_v1, beamline_states_v1"]);
    client.state().expect_err("the states are still missing");
    run(r#"pg_restore --data-only -d "$URL" dump"#);
    assert_eq!(client.state()?.as_deref(), Some("1000"));
    Ok(())
}

/// The second backup has the stamp that the host knows.
#[test]
fn state_from_one_backup_is_not_committed_on_top_of_the_next() -> Outcome {
    let Some(server) = servers::start("state_from_one_backup_is_not_committed_on_top_of_the_next") else {
        return Ok(());
    };
    let client = Client::open(server.port())?;
    let wrong = Backup::of(&server, MAIN);
    server.execute(&[ADD_STATE]);
    let stamp = client.take()?;
    assert_eq!(client.state()?.as_deref(), Some("1000"));
    let right = Backup::of(&server, MAIN);

    wrong.restore(MAIN);
    assert_eq!(client.state()?, None);
    right.restore(MAIN);
    assert!(!client.remove_alarm(stamp)?);

    assert_eq!(client.state()?.as_deref(), Some("1000"));
    assert!(client.remove_alarm(client.take()?)?);
    Ok(())
}
