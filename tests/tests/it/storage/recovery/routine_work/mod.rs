//! The bank's books stay exact while an operator works on its database.
//!
//! Each operation runs under load, and an audit follows before the next one, since a restore would remove the evidence.
//! `PROPTEST_RNG_SEED=7` repeats a run's operations and the clients' choices, but not their timing.

mod audit;
mod books;
mod clients;
mod operator;
mod provider;

use std::time::Instant;

use rand::SeedableRng;
use rand::rngs::StdRng;
use whole_clusters::bank::BankHost;
use whole_clusters::{DEADLINE, Epmd, free_port, unique, wait_until};

use self::clients::Clients;
use self::operator::Operator;
use self::provider::Provider;
use super::servers::{self, MAIN, PASSWORD, USER};

const HOSTS: u32 = 3;

enum Route {
    Direct,
    Pooled,
}

macro_rules! runs {
    ($($(#[$mark:meta])? $name:ident: $isolation:literal, $route:ident, $rounds:literal;)*) => {
        $(#[test]
        $(#[$mark])?
        fn $name() {
            run(concat!("recovery::routine_work::", stringify!($name)), $isolation, Route::$route, $rounds);
        })*
    };
}

runs! {
    heavy_books_are_exact_with_read_committed: "read committed", Direct, 1;
    heavy_books_are_exact_with_pooled_repeatable_read: "repeatable read", Pooled, 1;
    heavy_books_are_exact_with_serializable: "serializable", Direct, 1;
    #[ignore = "long"]
    long_books_are_exact_with_pooled_read_committed: "read committed", Pooled, 3;
    #[ignore = "long"]
    long_books_are_exact_with_repeatable_read: "repeatable read", Direct, 3;
    #[ignore = "long"]
    long_books_are_exact_with_pooled_serializable: "serializable", Pooled, 3;
}

/// Does each operation `rounds` times. `isolation` is the default of the bank's role.
fn run(test: &str, isolation: &str, route: Route, rounds: usize) {
    let seed = test_support::seed();
    let mut random = StdRng::seed_from_u64(seed);

    let Some(server) = servers::start(test) else { return };
    server.execute(&[&format!("ALTER ROLE {USER} SET default_transaction_isolation = '{isolation}'")]);
    let (_pooler, port) = match route {
        Route::Direct => (None, server.port()),
        Route::Pooled => match server.start_pooler(test, "transaction", USER, PASSWORD) {
            Some((pooler, port)) => (Some(pooler), port),
            None => return,
        },
    };
    let provider = Provider::start();
    let epmd = Epmd::beamline();
    let mut hosts = start_hosts(&epmd, &servers::url(&[port], MAIN), &provider);
    let clients = Clients::open_accounts(&hosts, &server);
    let mut operator = Operator::new(test, &server, &clients, StdRng::from_rng(&mut random));

    let started = Instant::now();
    for operation in operator.plan(rounds) {
        println!("{:.1?}: {operation:?}", started.elapsed());
        clients.run_during(&mut random, || operator.perform(operation));
        let faults = audit::faults(&server, &clients, &provider);
        assert!(faults.is_empty(), "after {operation:?}, with PROPTEST_RNG_SEED={seed}:\n{}", faults.join("\n"));
        for host in &mut hosts {
            host.program.assert_running();
        }
    }
    for host in &hosts {
        host.wait_until_ready();
    }
    println!("the books are exact after {} requests", clients.books().entries.len());
}

fn start_hosts(epmd: &Epmd, url: &str, provider: &Provider) -> Vec<BankHost> {
    let variables = [("LIBCLUSTER_STRATEGY", "local_epmd"), ("PAYOUT_URL", &provider.url)];
    let spawn = |_| BankHost::spawn_with(epmd, url, free_port(), &["--name", &unique("bank")], &variables);
    let hosts = Vec::from_iter((0..HOSTS).map(spawn));
    wait_until("each host has its share", 2 * DEADLINE, || {
        let shares = Vec::from_iter(hosts.iter().map(|host| host.metric("beamline_entity_shards", "account")));
        if shares.iter().all(|share| *share >= Some(256 / HOSTS)) { Ok(()) } else { Err(format!("{shares:?}")) }
    });
    hosts
}
