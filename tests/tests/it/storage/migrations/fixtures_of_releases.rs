//! Opens the stores that the banks of 0.1.6 and later have written. The README in each commit's folder has their history.

use beamline::prelude::*;
use serde::{Deserialize, Serialize};

use super::bank::{Bank, balance};
use super::database::Engine;
use super::fixtures_with_jobs::{assert_upgrade_keeps_everything, wait_for_rows};
use crate::common::Database;

for_each_engine!(
    upgrade_keeps_every_row_and_object,
    bank_goes_on_where_7551fb2e_was_killed,
    bank_goes_on_where_1502a50f_was_killed,
    fields_that_1502a50f_recorded_stop_a_rename,
);

/// The files in a commit's folder.
struct Fixture {
    postgres: &'static str,
    postgres_events: &'static str,
    sqlite: &'static [u8],
    sqlite_events: &'static str,
}

macro_rules! fixture {
    ($commit:literal) => {
        Fixture {
            postgres: include_str!(concat!($commit, "/postgres.sql")),
            postgres_events: include_str!(concat!($commit, "/postgres.events")),
            sqlite: include_bytes!(concat!($commit, "/bank.sqlite")),
            sqlite_events: include_str!(concat!($commit, "/sqlite.events")),
        }
    };
}

const OF_7551FB2E: Fixture = fixture!("7551fb2e");
const OF_1502A50F: Fixture = fixture!("1502a50f");

impl Fixture {
    fn restore(&self, engine: &Engine) -> Database {
        engine.restore(self.postgres, self.sqlite)
    }
}

fn upgrade_keeps_every_row_and_object(engine: &Engine) {
    for fixture in [OF_7551FB2E, OF_1502A50F] {
        assert_upgrade_keeps_everything(engine, &fixture.restore(engine));
    }
}

fn bank_goes_on_where_7551fb2e_was_killed(engine: &Engine) {
    assert_bank_goes_on(engine, &OF_7551FB2E);
}

fn bank_goes_on_where_1502a50f_was_killed(engine: &Engine) {
    assert_bank_goes_on(engine, &OF_1502A50F);
}

/// The bank's account, with another name for `balance`.
#[derive(Default, Deserialize, Serialize)]
struct Renamed {
    #[serde(default)]
    cents: u64,
}

#[beamline::entity(kind = "account", stored)]
impl Renamed {
    pub async fn cents(&self) -> u64 {
        self.cents
    }
}

fn fields_that_1502a50f_recorded_stop_a_rename(engine: &Engine) {
    let database = OF_1502A50F.restore(engine);
    let start = async {
        let node = beamline::testing::node().await.expect("a node");
        node.host::<Renamed>().store(database.store()).start().await.map(drop)
    };
    let error = tokio::runtime::Runtime::new().expect("a runtime").block_on(start).expect_err("a rename").to_string();
    assert!(error.contains("`balance`"), "{error}");
    assert!(error.contains("`cents`"), "{error}");
}

fn assert_bank_goes_on(engine: &Engine, fixture: &Fixture) {
    let database = fixture.restore(engine);
    database.set_age(Duration::from_secs(2 * 3600));

    let bank = Bank::spawn_program("examples/recorded_bank", &std::env::temp_dir(), &database.url()).ready();

    for (account, cents) in [("ada", 650), ("carol", 200), ("zo%C3%AB%20%22%E2%98%83%22", 100)] {
        bank.wait_for_balance(account, cents);
    }
    wait_for_rows(&database, "SELECT id FROM beamline_tasks_v1", &[]);
    assert_eq!(database.rows("SELECT event ->> 'cents' FROM beamline_events WHERE event ->> 'type' = 'paid'"), ["50"]);

    assert_eq!(bank.post("ada/deposits", "first", r#"{"cents": 1000}"#), balance(1000));
    let refusal = (422, r#"{"error":"too_little"}"#.to_owned());
    assert_eq!(bank.post("ada/transfers", "refused", r#"{"to": "carol", "cents": 901}"#), refusal);
    bank.wait_for_balance("ada", 650);

    let recorded = match engine {
        Engine::Postgres(_) => fixture.postgres_events,
        Engine::Sqlite => fixture.sqlite_events,
    };
    let lines: Vec<&str> = recorded.lines().filter(|line| !line.is_empty()).collect();
    assert_eq!(bank.events("ada", lines[0].trim_start_matches("id: "), 6), lines[2..]);
}
