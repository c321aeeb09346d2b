//! Replaces the nodes of the last release with today's under load, and back.

use whole_clusters::{DEADLINE, Epmd, HOST, Postgres, Program, free_port, unique, wait_until};

use super::load::{Address, Load, check_ready};
use super::wait_for_shares;

#[test]
#[ignore = "long"]
fn long_upgrade_from_the_last_release_and_back_loses_nothing() {
    let old = crate::common::build_released("--package chat", "chat");
    let old = old.to_str().unwrap();
    roll(old, "");
    let Some(server) = Postgres::start("long_upgrade_from_the_last_release_and_back_loses_nothing") else { return };
    super::postgres::create_account(&server);
    roll(old, &super::postgres::url(&[server.port()]));
}

fn roll(old: &str, database_url: &str) {
    let epmd = Epmd::beamline();
    let names = [(); 3].map(|()| unique("chat"));
    let addresses: [Address; 3] = [(); 3].map(|()| (HOST.to_owned(), free_port()));
    let start = |program: &str, index: usize| {
        let port = addresses[index].1.to_string();
        let variables = [("LIBCLUSTER_STRATEGY", "local_epmd"), ("PORT", &port), ("DATABASE_URL", database_url)];
        let program = Program::start(program, epmd.port(), &["--name", &names[index], "--cookie", "c"], &variables);
        wait_until("the node is ready", DEADLINE, || check_ready(&addresses[index]));
        program
    };
    let mut programs = [0, 1, 2].map(|index| start(old, index));
    let load = Load::start(&addresses, DEADLINE);
    for release in ["chat", old] {
        for (index, program) in programs.iter_mut().enumerate() {
            wait_for_shares(&epmd, &names[0], 3);
            load.wait_for_progress();
            program.signal("TERM");
            program.wait_for_success();
            assert!(!program.log().contains("ERROR"), "{}", program.log());
            *program = start(release, index);
        }
    }
    assert_eq!(load.finish(&addresses[0]), [""; 0]);
}
