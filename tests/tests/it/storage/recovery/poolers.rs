//! A store needs neither cancel requests nor a timeline, since poolers and managed services may not offer them.

use std::assert_matches;
use std::fs;
use std::io::{self, Write};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use beamline_node::internal::lookup_service;
use beamline_postgres::client::{Database, Failure, Limits, Pool, Statement};
use beamline_util::ExternalError;
use test_support::{until, until_async, until_ok};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinHandle;
use whole_clusters::{DEADLINE, HOST, Postgres, Program, Proxy};

use super::servers::{self, MAIN, PASSWORD, USER, WAITING, url};

const SECOND: Duration = Duration::from_secs(1);

const ENDLESS: &str = "SELECT pg_sleep(3600)::text FROM server";
const BACKEND: &str = "SELECT pg_backend_pid()::text FROM server";
const INSERT: &str = ", added AS (INSERT INTO notes SELECT FROM server) SELECT '' FROM server";

const SLEEPING: &str = "pg_stat_activity WHERE wait_event = 'PgSleep'";

/// The length and the code that a cancel request starts with.
const CANCEL_START: [u8; 8] = [0, 0, 0, 16, 4, 210, 22, 46];

/// A proxy that accepts cancel requests, and keeps them.
struct CancelTrap {
    port: u16,
    requests: Mutex<Vec<Vec<u8>>>,
}

impl CancelTrap {
    async fn start(target: u16) -> Arc<CancelTrap> {
        let listener = TcpListener::bind((HOST, 0)).await.expect("a free port");
        let port = listener.local_addr().expect("an address").port();
        let trap = Arc::new(CancelTrap { port, requests: Mutex::default() });
        let shared = Arc::clone(&trap);
        tokio::spawn(async move {
            while let Ok((client, _)) = listener.accept().await {
                tokio::spawn(Arc::clone(&shared).serve(client, target));
            }
        });
        trap
    }

    async fn serve(self: Arc<Self>, mut client: TcpStream, target: u16) -> io::Result<()> {
        // PgBouncer refuses a first packet that arrives in parts.
        let mut start = Vec::with_capacity(1024);
        client.read_buf(&mut start).await?;
        if start.starts_with(&CANCEL_START) {
            self.requests.lock().expect("no panic").push(start);
            return Ok(());
        }
        let mut server = TcpStream::connect((HOST, target)).await?;
        server.write_all(&start).await?;
        tokio::io::copy_bidirectional(&mut client, &mut server).await.map(drop)
    }

    fn requests(&self) -> Vec<Vec<u8>> {
        self.requests.lock().expect("no panic").clone()
    }
}

fn pool(ports: &[u16], statement_time: Duration) -> Arc<Pool> {
    let database = Database::new(&url(ports, MAIN), lookup_service).expect("a valid URL");
    Pool::new(&database, Limits { connections: 2, statement_time, lock_time: DEADLINE })
}

fn send(pool: &Arc<Pool>, text: &'static str) -> JoinHandle<Result<String, Failure>> {
    let pool = Arc::clone(pool);
    tokio::spawn(async move { pool.run(Statement::write(text)).await })
}

/// Repeats a statement until it succeeds, and returns the id of its backend.
async fn wait_for_answer(pool: &Arc<Pool>) -> String {
    until_ok("the server answers", async || pool.run(Statement::write(BACKEND)).await).await
}

#[track_caller]
fn wait_for_count(server: &Postgres, rows: &str, count: usize) {
    servers::wait_for_row(server, MAIN, &format!("SELECT count(*) FROM {rows}"), &count.to_string());
}

#[track_caller]
fn assert_timed_out(outcome: &Result<String, Failure>) {
    assert_matches!(outcome, Err(Failure::NoAnswer(ExternalError::TimedOut { .. })));
}

fn start_small_pooler(server: &Postgres, test: &str, mode: &str, size: usize) -> Option<(Program, u16)> {
    let (pooler, port) = server.start_pooler(test, mode, USER, PASSWORD)?;
    let file = fs::OpenOptions::new().append(true).open(server.folder().join(format!("{mode}.ini")));
    file.and_then(|mut file| writeln!(file, "default_pool_size = {size}")).expect("the file should be written");
    pooler.signal("HUP");
    Some((pooler, port))
}

#[tokio::test(flavor = "multi_thread")]
async fn slow_statement_ends_without_a_cancel_request() {
    let Some(server) = servers::start("slow_statement_ends_without_a_cancel_request") else { return };
    // This role can neither see nor end the backends of the one that logs in.
    server.execute(&["CREATE ROLE team ROLE app", "ALTER ROLE app SET role = team"]);
    let trap = CancelTrap::start(server.port()).await;
    let pool = pool(&[trap.port], SECOND);
    assert_timed_out(&pool.run(Statement::read(ENDLESS)).await);
    wait_for_count(&server, SLEEPING, 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn heavy_late_cancel_request_misses_the_next_statement() {
    let Some(server) = servers::start("heavy_late_cancel_request_misses_the_next_statement") else { return };
    let trap = CancelTrap::start(server.port()).await;
    let pool = pool(&[trap.port], 3 * SECOND);
    // It ends by itself, after its cancel request was sent.
    let _ = pool.run(Statement::read("SELECT pg_sleep(3.3)::text FROM server")).await;
    let next = send(&pool, ENDLESS);
    let late = trap.requests();
    until("the next statement ends", || {
        for request in &late {
            let socket = std::net::TcpStream::connect((HOST, server.port()));
            socket.and_then(|mut socket| socket.write_all(request)).expect("the server takes the request");
        }
        next.is_finished()
    })
    .await;
    assert_timed_out(&next.await.expect("no panic"));
}

#[tokio::test(flavor = "multi_thread")]
async fn heavy_slow_statement_ends_in_a_full_pooler_and_another_client_goes_on() {
    let test = "heavy_slow_statement_ends_in_a_full_pooler_and_another_client_goes_on";
    for mode in ["session", "transaction", "statement"] {
        let Some(server) = servers::start(test) else { return };
        let Some((_pooler, port)) = start_small_pooler(&server, test, mode, 2) else { return };
        let other = send(&pool(&[port], 3600 * SECOND), ENDLESS);
        wait_for_count(&server, SLEEPING, 1);
        let trap = CancelTrap::start(port).await;
        let pool = pool(&[trap.port], SECOND);
        for _ in 0..2 {
            assert_timed_out(&pool.run(Statement::read(ENDLESS)).await);
            assert_eq!(trap.requests().len(), 0, "a pooler could pass a cancel request on too late");
            wait_for_count(&server, SLEEPING, 1);
        }
        assert!(!other.is_finished(), "{:?}", other.await);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn heavy_waits_for_a_standby_do_not_pile_up_behind_a_full_pooler() {
    let test = "heavy_waits_for_a_standby_do_not_pile_up_behind_a_full_pooler";
    let Some(server) = servers::start(test) else { return };
    server.execute(&[
        "CREATE TABLE notes (); GRANT INSERT ON notes TO app",
        "ALTER SYSTEM SET synchronous_standby_names = 'absent'",
        "SELECT pg_reload_conf()",
    ]);
    let Some((_pooler, port)) = start_small_pooler(&server, test, "transaction", 1) else { return };
    let trap = CancelTrap::start(port).await;
    let pool = pool(&[trap.port], SECOND);
    for request in [(); 8].map(|()| send(&pool, INSERT)) {
        request.await.expect("no panic").expect_err("no standby has confirmed it");
        let waiting = server.execute(&[&format!("SELECT pid FROM {WAITING}")]).lines().count();
        assert!(waiting <= 3, "{waiting} backends wait, for two connections and one that is ending");
    }
    until_async("the error names the standby", async || {
        matches!(pool.run(Statement::write(INSERT)).await, Err(Failure::Unreplicated))
    })
    .await;
    wait_for_count(&server, WAITING, 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn heavy_statement_of_a_lost_connection_ends_once_logins_work_again() {
    let test = "heavy_statement_of_a_lost_connection_ends_once_logins_work_again";
    let Some(server) = servers::start(test) else { return };
    let proxy = Proxy::pausable(server.port());
    let pool = pool(&[proxy.port(), server.port()], DEADLINE);
    let request = send(&pool, ENDLESS);
    wait_for_count(&server, SLEEPING, 1);
    server.execute(&["ALTER ROLE app CONNECTION LIMIT 1"]);
    drop(proxy);
    request.await.expect("no panic").expect_err("its connection is lost");
    pool.run(Statement::read(BACKEND)).await.expect_err("the server has no room");
    server.execute(&["ALTER ROLE app CONNECTION LIMIT -1"]);
    wait_for_answer(&pool).await;
    wait_for_count(&server, SLEEPING, 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn heavy_backend_that_is_back_in_the_pooler_is_not_ended() {
    let test = "heavy_backend_that_is_back_in_the_pooler_is_not_ended";
    let Some(server) = servers::start(test) else { return };
    let Some((_pooler, port)) = start_small_pooler(&server, test, "transaction", 1) else { return };
    let proxy = Proxy::pausable(port);
    let host = pool(&[proxy.port(), server.port()], SECOND);
    let backend = wait_for_answer(&host).await;
    // The idle backend still shows the last statement of the connection that now times out.
    proxy.pause();
    assert_timed_out(&host.run(Statement::read(BACKEND)).await);
    wait_for_answer(&host).await;
    assert_eq!(wait_for_answer(&pool(&[port], DEADLINE)).await, backend);
}

#[tokio::test(flavor = "multi_thread")]
async fn heavy_timeline_of_neon_and_aurora_can_go_back() {
    for disguise in [
        "ALTER DATABASE postgres SET neon.timeline_id = 'b93d'",
        "CREATE FUNCTION aurora_version() RETURNS text LANGUAGE sql AS $$ SELECT '15.4.0' $$",
    ] {
        let Some(lower) = servers::start("heavy_timeline_of_neon_and_aurora_can_go_back") else { return };
        lower.execute(&[disguise]);
        let higher = lower.start_standby();
        higher.promote();
        let pool = pool(&[higher.port(), lower.port()], DEADLINE);
        wait_for_answer(&pool).await;
        higher.crash();
        wait_for_answer(&pool).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn server_with_an_unreadable_timeline_is_used() {
    let Some(server) = servers::start("server_with_an_unreadable_timeline_is_used") else { return };
    server.execute(&["ALTER ROLE app SET search_path = public, pg_catalog"]);
    for body in ["RAISE feature_not_supported", "RAISE object_not_in_prerequisite_state", "RETURN ''", "RETURN NULL"] {
        server.execute(&[&format!(
            "CREATE OR REPLACE FUNCTION public.pg_walfile_name(pg_lsn) RETURNS text LANGUAGE plpgsql AS $$ BEGIN {body}; END $$"
        )]);
        pool(&[server.port()], DEADLINE).run(Statement::write(BACKEND)).await.expect(body);
    }
}
