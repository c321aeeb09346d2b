//! Overlapping faults under load. The sleeps are how long a fault lasts.

use std::path::Path;
use std::process::Command;
use std::thread::sleep;
use std::time::Duration;

use whole_clusters::{DEADLINE, Epmd, HOST, Network, Program, Proxy, free_port, skip, unique, wait_until};

use super::load::Load;
use super::start;
use crate::stored::Database;

const BEYOND_LEASE: Duration = Duration::from_secs(5);

/// Delays some commits after their writes, for longer than a client waits.
const SLOW_COMMITS: &str = "
    CREATE FUNCTION dawdle() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN PERFORM pg_sleep(12); RETURN NULL; END $$;
    CREATE SEQUENCE writes;
    GRANT USAGE ON writes TO app;
    CREATE CONSTRAINT TRIGGER dawdle AFTER UPDATE ON beamline_states_v1 INITIALLY DEFERRED
    FOR EACH ROW WHEN (nextval('writes') IN (10, 20)) EXECUTE FUNCTION dawdle()";

#[test]
fn long_balances_are_exact_with_postgres() {
    let test = "long_balances_are_exact_with_postgres";
    let Some((network, database)) = Network::new(test, 91, 3).zip(Database::postgres(test)) else { return };
    let Database::Postgres { server, .. } = &database else { unreachable!() };
    let proxy = Proxy::on(&network.address(254), server.port());
    let url = format!("postgres://app:hunter2@{}:{}/postgres", network.address(254), proxy.port());
    let start = |index: usize, release: &str| {
        let name = format!("bank@{}", network.address(index + 1));
        let variables = [("LIBCLUSTER_STRATEGY", "gossip"), ("DATABASE_URL", &url)];
        Program::start_on(
            (&network, index + 1),
            release,
            &["--name", &name, "--cookie", "c", "--lease-time", "3s"],
            &variables,
        )
    };
    let mut nodes = [0, 1, 2].map(|index| start(index, "bank"));
    let replace = |nodes: &mut [Program], index: usize, release| {
        Program::wait_until_ready(&network.address(index + 1), 4000);
        nodes[index].signal("TERM");
        nodes[index].wait_for_success();
        nodes[index] = start(index, release);
    };
    let load = Load::start(&[1, 2, 3].map(|host| format!("{}:4000", network.address(host))));
    load.wait_for_progress();

    println!("delayed commits, while one host is paused and another is killed");
    database.sql(SLOW_COMMITS);
    sleep(Duration::from_secs(1));
    nodes[0].signal("STOP");
    nodes[1].kill();
    sleep(BEYOND_LEASE);
    nodes[0].signal("CONT");
    nodes[1] = start(1, "examples/next_bank");
    load.wait_for_progress();

    println!("a deployment, with a partition and a restart of the database");
    replace(&mut nodes, 0, "examples/next_bank");
    Program::wait_until_ready(&network.address(1), 4000);
    load.wait_for_progress();
    network.cut(&[3]);
    server.stop();
    server.resume();
    sleep(BEYOND_LEASE);
    network.heal(&[3]);
    replace(&mut nodes, 2, "examples/next_bank");
    load.wait_for_progress();

    println!("its rollback, with a broken link and resets");
    replace(&mut nodes, 0, "bank");
    Program::wait_until_ready(&network.address(1), 4000);
    network.set_link_broken(2, 3, true);
    for (host, other) in [(1, 254), (1, 2), (2, 254), (3, 254), (1, 3)] {
        network.disconnect(host, other);
        sleep(BEYOND_LEASE / 5);
    }
    network.set_link_broken(2, 3, false);
    replace(&mut nodes, 1, "bank");
    load.wait_for_progress();

    println!("all nodes are killed");
    drop(nodes);
    let _nodes = [0, 1, 2].map(|index| start(index, "bank"));
    load.wait_for_progress();
    load.finish(&database);
    let audited = database.sql("SELECT count(*) FROM beamline_events WHERE event ->> 'type' = 'audited'");
    assert_eq!(database.sql("SELECT sum((state ->> 'audited')::int) FROM beamline_states"), audited);
}

/// A small file system.
struct Disk<'a>(&'a Path);

impl Drop for Disk<'_> {
    fn drop(&mut self) {
        let _ = Command::new("umount").arg("--lazy").arg(self.0).status();
    }
}

#[test]
fn heavy_balances_are_exact_with_sqlite() {
    let database = Database::Sqlite(tempfile::tempdir().expect("a folder"));
    let Database::Sqlite(folder) = &database else { unreachable!() };
    let mounted = Command::new("mount").args(["-t", "tmpfs", "-o", "size=64m", "bank"]).arg(folder.path()).status();
    if !mounted.is_ok_and(|status| status.success()) {
        return skip("heavy_balances_are_exact_with_sqlite", "root (mount)");
    }
    let _disk = Disk(folder.path());
    let epmd = Epmd::beamline();
    let ports = [(); 3].map(|()| free_port());
    let start = |port| start(&epmd, &database, &unique("bank"), port);
    let mut nodes = ports.map(start);
    let load = Load::start(&ports.map(|port| format!("{HOST}:{port}")));
    load.wait_for_progress();
    nodes[0].kill();

    let ballast = folder.path().join("ballast");
    std::fs::write(&ballast, vec![1; 64 << 20]).expect_err("the disk is full");
    wait_until("a write fails", DEADLINE, || {
        nodes.iter().any(|node| node.log().contains("disk is full")).then_some(()).ok_or("none")
    });
    nodes[1].kill();
    std::fs::remove_file(ballast).expect("the ballast exists");
    load.wait_for_progress();

    drop(nodes);
    let _nodes = ports.map(start);
    load.wait_for_progress();
    load.finish(&database);
    assert_eq!(database.sql("PRAGMA integrity_check"), Some(vec!["ok".to_owned()]));
}
