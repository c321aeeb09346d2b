//! A store finds a promoted standby while its primary is silent, and leaves a slow primary alone.
//!
//! No timeout ends within these tests, so only the search can end a wait.

use std::assert_matches;
use std::fs;
use std::process::Command;
use std::sync::Arc;
use std::time::Duration;

use beamline_node::internal::lookup_service;
use beamline_postgres::client::{Database, Failure, Limits, Pool, Statement};
use test_support::until;
use tokio::task::JoinHandle;
use whole_clusters::bank::BankHost;
use whole_clusters::{Epmd, HOST, Postgres, Program, Proxy, free_port, path, skip, unique};

use super::servers::{self, MAIN, PASSWORD, USER, url};

const HOUR: Duration = Duration::from_secs(3600);

/// Each server answers this with its own port.
const PORT: &str = "SELECT current_setting('port') FROM server";

type Request = JoinHandle<Result<String, Failure>>;

fn pool(ports: &[u16]) -> Arc<Pool> {
    let url = format!("{}&connect_timeout={}", url(ports, MAIN), HOUR.as_secs());
    let database = Database::new(&url, lookup_service).expect("a valid URL");
    Pool::new(&database, Limits { connections: 2, statement_time: HOUR, lock_time: HOUR })
}

fn send(pool: &Arc<Pool>, text: &'static str) -> Request {
    let pool = Arc::clone(pool);
    tokio::spawn(async move { pool.run(Statement::read(text)).await })
}

async fn result(request: Request) -> Result<String, Failure> {
    until("the request ends", || request.is_finished()).await;
    request.await.expect("no panic")
}

async fn assert_uses(pool: &Arc<Pool>, server: &Postgres) {
    assert_eq!(result(send(pool, PORT)).await.expect("an answer"), server.port().to_string());
}

#[tokio::test(flavor = "multi_thread")]
async fn heavy_requests_leave_a_frozen_primary_once_its_standby_is_promoted() {
    let test = "heavy_requests_leave_a_frozen_primary_once_its_standby_is_promoted";
    let Some(old) = servers::start(test) else { return };
    let new = old.start_standby();
    let [to_old, to_new] = [&old, &new].map(|server| Proxy::pausable(server.port()));
    let pool = pool(&[to_old.port(), to_new.port()]);
    assert_uses(&pool, &old).await;
    assert_eq!(to_new.connection_count(), 0);

    to_old.pause();
    // One takes the open connection, and the other starts a login.
    let requests = [send(&pool, PORT), send(&pool, PORT)];
    until("the standby is probed again and again", || to_new.connection_count() >= 2).await;
    assert!(!requests.iter().any(Request::is_finished), "a standby is no reason to give up");

    new.promote();
    let mut outcomes = Vec::new();
    for request in requests {
        outcomes.push(result(request).await.unwrap_or_else(|failure| failure.to_string()));
    }
    outcomes.sort();
    assert_eq!(outcomes, [new.port().to_string(), Failure::ServerChanged.to_string()]);
    to_old.resume();
    assert_uses(&pool, &new).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn heavy_request_leaves_a_silent_primary_behind_pgbouncer() {
    let test = "heavy_request_leaves_a_silent_primary_behind_pgbouncer";
    let Some(old) = servers::start(test) else { return };
    let new = old.start_standby();
    let Some((pooler, port)) = old.start_pooler(test, "transaction", USER, PASSWORD) else { return };
    let pool = pool(&[port]);
    let stuck = send(&pool, "SELECT pg_sleep(3600)::text FROM server");
    servers::wait_for_row(&old, MAIN, "SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'PgSleep'", "1");

    new.promote();
    old.redirect_pooler(&pooler, "transaction", &new);
    let outcome = result(stuck).await;
    assert_matches!(outcome, Err(Failure::ServerChanged));
    assert_uses(&pool, &new).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn heavy_slow_primary_gets_no_probe_and_is_not_left_for_another_server() {
    let test = "heavy_slow_primary_gets_no_probe_and_is_not_left_for_another_server";
    let Some((slow, other)) = servers::start(test).zip(servers::start(test)) else { return };
    slow.execute(&["ALTER SYSTEM SET log_connections = on", "ALTER SYSTEM SET log_line_prefix = '%u: '"]);
    slow.stop();
    slow.resume();
    let logins = || {
        let log = fs::read_to_string(slow.folder().join("log")).expect("the server's log");
        log.lines().filter(|line| line.starts_with("app: ") && line.contains("application_name=")).count()
    };
    let to_other = Proxy::pausable(other.port());
    let pool = pool(&[slow.port(), to_other.port()]);
    let request = send(&pool, "SELECT pg_sleep(3600)::text FROM server");
    // By then, the primary has been silent for so long that a new connection could go to the other server.
    until("the other server is probed again and again", || to_other.connection_count() >= 5).await;
    assert_eq!(logins(), 1);

    slow.execute(&["SELECT pg_cancel_backend(pid) FROM pg_stat_activity WHERE wait_event = 'PgSleep'"]);
    let outcome = result(request).await;
    assert_matches!(outcome, Err(Failure::Rejected { .. }));
    assert_uses(&pool, &slow).await;
}

#[test]
fn heavy_name_with_two_addresses_leads_to_the_primary() {
    let test = "heavy_name_with_two_addresses_leads_to_the_primary";
    if !Command::new("unshare").args(["--mount", "true"]).output().is_ok_and(|output| output.status.success()) {
        return skip(test, "root (mount namespaces)");
    }
    let Some(old) = servers::start(test) else { return };
    let new = old.start_standby();
    // The standby has the first address.
    let port = new.port();
    old.execute(&["ALTER SYSTEM SET listen_addresses = '127.0.0.2'", &format!("ALTER SYSTEM SET port = {port}")]);
    old.stop();
    old.resume();
    let names = old.folder().join("hosts");
    fs::write(&names, format!("{HOST} database.test\n127.0.0.2 database.test\n")).expect("a file");

    let epmd = Epmd::beamline();
    let http_port = free_port();
    let mut bank = Command::new("unshare");
    bank.args(["--mount", "sh", "-c", r#"mount --bind "$0" /etc/hosts && exec "$@""#]).arg(names).arg(path("bank"));
    // The standby receives nothing from the moved primary, and only a node without a cookie creates the tables again.
    bank.args(["--name", &unique("bank"), "--http-address", HOST]).env("HOME", old.folder());
    bank.env("DATABASE_URL", url(&[port], MAIN).replace(HOST, "database.test"));
    bank.env("ERL_EPMD_PORT", epmd.port().to_string()).env("PORT", http_port.to_string());
    let host = BankHost::local(Program::spawn(bank), http_port);
    assert_eq!(host.deposit("ada", "1", 1), 1);

    old.crash();
    new.promote();
    assert_eq!(host.deposit("bob", "1", 10), 10);
    assert_eq!(servers::balances(&new, MAIN), "bob=10");
}
