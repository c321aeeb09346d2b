//! Deploys `deploy/bank`, and replaces every node under load. No request is retried, none may fail, and the balances must be exact.

use std::fs;
use std::path::{Path, PathBuf};
use std::sync::RwLock;
use std::sync::atomic::{AtomicBool, AtomicI64, AtomicUsize, Ordering::Relaxed};
use std::thread;
use std::time::{Duration, Instant};

use whole_clusters::{Compose, DEADLINE, Kubernetes, Postgres, Program, docker, wait_until};

use crate::pods::StopOnDrop;

const ACCOUNTS: usize = 101;
const CLIENTS: usize = 8;
const OPENING_BALANCE: i64 = 1_000_000;

/// This machine's end of its private link to the Kubernetes cluster.
const HOST_ADDRESS: &str = "10.243.0.1";

fn file(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../deploy/bank").join(name)
}

/// Makes transfers through `entry` while `restart` runs, and compares the database with the clients' books.
fn under_load(database: &Postgres, entry: &RwLock<(&str, u16)>, restart: impl FnOnce()) {
    let longest = AtomicUsize::new(0);
    let post = |route: String, body: String| {
        let entry = entry.read().expect("not poisoned");
        let started = Instant::now();
        let response = Program::request(*entry, &format!("POST /accounts/{route}"), &body, DEADLINE);
        longest.fetch_max(started.elapsed().as_millis() as usize, Relaxed);
        assert!(response.as_ref().is_ok_and(|(status, _)| status.contains(" 200 ")), "{route}: {response:?}");
    };
    for account in 0..ACCOUNTS {
        post(format!("{account}/deposits"), format!(r#"{{"cents": {OPENING_BALANCE}}}"#));
    }
    let books = [OPENING_BALANCE; ACCOUNTS].map(AtomicI64::new);
    let count = AtomicUsize::new(0);
    let stop = AtomicBool::new(false);
    let client = || {
        while !stop.load(Relaxed) {
            let number = count.fetch_add(1, Relaxed);
            let from = number % ACCOUNTS;
            let to = number / 7 % ACCOUNTS;
            let cents = (number % 97 + 1) as i64;
            let delay = number % 2 * 1500;
            post(format!("{from}/transfers"), format!(r#"{{"to": "{to}", "cents": {cents}, "after_ms": {delay}}}"#));
            books[from].fetch_sub(cents, Relaxed);
            books[to].fetch_add(cents, Relaxed);
            thread::sleep(Duration::from_millis(40));
        }
    };
    thread::scope(|scope| {
        let _stop = StopOnDrop(&stop);
        for _ in 0..CLIENTS {
            scope.spawn(client);
        }
        restart();
    });
    wait_until("all transfers arrive", DEADLINE, || {
        let left = database.execute(&["SELECT count(*) FROM beamline_tasks_v1"]);
        if left.trim() == "0" { Ok(()) } else { Err(left) }
    });
    let balances = database.execute(&["SELECT state ->> 'balance' FROM beamline_states ORDER BY id::integer"]);
    assert_eq!(balances.lines().collect::<Vec<_>>(), books.map(|balance| balance.into_inner().to_string()));
    println!("the balances are exact after {count:?} transfers, and the longest took {longest:?} ms");
    assert!(count.into_inner() > CLIENTS);
}

#[test]
#[ignore = "long"]
fn long_pods_roll_with_exact_balances() {
    const NAME: &str = "long_pods_roll_with_exact_balances";
    let Some(database) = Postgres::start(NAME) else { return };
    let Some(cluster) = Kubernetes::start(NAME, Some(30)) else { return };
    database.execute(&[
        "ALTER USER admin PASSWORD 'test'",
        &format!("ALTER SYSTEM SET listen_addresses = '{HOST_ADDRESS}'"),
    ]);
    database.stop();
    let access = "local all all trust\nhost all all 10.240.0.0/12 scram-sha-256\n";
    fs::write(database.folder().join("data/pg_hba.conf"), access).expect("a file");
    database.resume();

    cluster.import_images(&["bank"]);
    let url = format!("--from-literal=database-url=postgres://admin:test@{HOST_ADDRESS}:{}/postgres", database.port());
    cluster.kubectl(&["create", "secret", "generic", "bank", "--from-literal=cookie=test", &url]);
    cluster.kubectl(&["apply", "-f", &file("k8s/bank.yaml").to_string_lossy()]);
    let wait_for_rollout = || {
        cluster.kubectl(&["rollout", "status", "deployment/bank", "--timeout=240s"]);
        wait_until("the old pods are gone", DEADLINE, || match cluster.list("pods", "app=bank").len() {
            3 => Ok(()),
            count => Err(count),
        });
    };
    wait_for_rollout();
    let address = cluster.kubectl(&["get", "service", "bank", "--output", "jsonpath={.spec.clusterIP}"]);
    Program::wait_until_ready(&address, 80);
    under_load(&database, &RwLock::new((&address, 80)), || {
        for _ in 0..2 {
            cluster.kubectl(&["rollout", "restart", "deployment/bank"]);
            wait_for_rollout();
        }
    });
    cluster.kubectl(&["wait", "poddisruptionbudget/bank", "--for=jsonpath={.status.disruptionsAllowed}=1"]);
}

/// This machine's PostgreSQL stands in for the file's, so that no image is pulled.
#[test]
fn heavy_containers_roll_with_exact_balances() {
    const NAME: &str = "heavy_containers_roll_with_exact_balances";
    let Some(database) = Postgres::start(NAME) else { return };
    let folder = tempfile::tempdir().expect("a folder");
    let [copy, changes] = ["compose.yaml", "changes.yaml"].map(|name| folder.path().join(name));
    fs::copy(file("compose.yaml"), &copy).expect("a copy");
    fs::write(folder.path().join(".env"), "BANK_COOKIE=test\nBANK_PASSWORD=test\n").expect("a file");
    let change = serde_json::json!({
        "volumes": [format!("{}:/database", database.folder().display())],
        "environment": {"DATABASE_URL": format!("postgres://admin@localhost:{}/postgres?host=/database", database.port())},
    });
    fs::write(&changes, format!("services: {{bank1: {change}, bank2: {change}, bank3: {change}}}")).expect("a file");
    let Some(compose) = Compose::new(NAME, &[&copy, &changes]) else { return };
    compose.compose(&["up", "--detach", "--no-deps", "bank1", "bank2", "bank3"]);
    for port in 4001..=4003 {
        Program::wait_until_ready("127.0.0.1", port);
    }
    let entry = RwLock::new(("127.0.0.1", 4001));
    under_load(&database, &entry, || {
        for number in 1..=3 {
            // As a load balancer would, use a node that stays up.
            entry.write().expect("not poisoned").1 = 4001 + number % 3;
            compose.compose(&["restart", &format!("bank{number}")]);
            Program::wait_until_ready("127.0.0.1", 4000 + number);
        }
    });
    wait_until("a container is healthy", DEADLINE, || {
        let state = docker(&["inspect", "--format", "{{.State.Health.Status}}", &compose.container("bank1")]);
        if state.trim() == "healthy" { Ok(()) } else { Err(state) }
    });
}
