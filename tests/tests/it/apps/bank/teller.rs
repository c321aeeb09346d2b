//! Runs the tests of the bank's Elixir application: with stubs and no Rust, with the real bank, and with Phoenix.

use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::{env, fs};

use whole_clusters::{Epmd, HOST, Otp, Postgres, elixir_libraries, path};

use crate::common::Database;

/// Runs `mix test`. A script can stand in for Cargo, which would build the bank again with other features.
fn mix_test(otp: Otp, arguments: &[&str], has_cargo: bool, tests: usize) {
    mix_test_on(otp, None, arguments, has_cargo, tests);
}

fn mix_test_on(otp: Otp, database_url: Option<String>, arguments: &[&str], has_cargo: bool, tests: usize) -> String {
    let folder = tempfile::tempdir().expect("a folder");
    if has_cargo {
        let cargo = folder.path().join("cargo");
        let artifact = format!(r#"{{"reason":"","executable":{:?}}}"#, path("bank"));
        fs::write(&cargo, format!("#!/bin/sh\necho '{artifact}'\n")).expect("a file");
        fs::set_permissions(cargo, fs::Permissions::from_mode(0o755)).expect("a mode");
    }
    let all = otp.search_path();
    let others = env::split_paths(&all)
        .filter(|bin| !bin.join("cargo").exists() || bin.join("mix").exists() || bin.join("sh").exists());
    let epmd = Epmd::beamline();
    let mut mix = otp.command("mix");
    mix.current_dir(Path::new(env!("CARGO_MANIFEST_DIR")).join("../apps/bank/teller")).arg("test").args(arguments);
    mix.env("PATH", env::join_paths([folder.path().to_owned()].into_iter().chain(others)).expect("a path"));
    mix.env("MIX_BUILD_PATH", folder.path()).env("ERL_EPMD_PORT", epmd.port().to_string());
    mix.envs(env::var_os("BEAMLINE_ELIXIR_LIBS").map(|libraries| ("ERL_LIBS", libraries)));
    mix.env("DATABASE_URL", database_url.unwrap_or_default());
    let output = mix.output().expect("mix should run");
    let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
    assert!(output.status.success(), "{text}");
    // Elixir 1.20 changed the wording.
    let summaries = [format!("{tests} test"), format!("Result: {tests} passed")];
    assert!(summaries.iter().any(|summary| text.contains(summary)), "{text}");
    text
}

#[test]
fn heavy_stubs_need_no_rust() {
    Otp::Host.run("heavy_stubs_need_no_rust", |otp| mix_test(otp, &["test/teller_test.exs"], false, 2));
}

#[test]
fn heavy_real_bank_runs_next_to_stubs_on_its_own_store() {
    Otp::Host.run("heavy_real_bank_runs_next_to_stubs_on_its_own_store", |otp| {
        let application = Database::sqlite();
        let output = mix_test_on(otp, Some(application.url()), &["--include=rust"], true, 3);
        assert!(!output.contains("DATABASE_URL") && !application.file().exists(), "{output}");
    });
}

#[test]
fn heavy_real_bank_breaks_no_other_file_and_inherits_no_store() {
    Otp::Host.run("heavy_real_bank_breaks_no_other_file_and_inherits_no_store", |otp| {
        let application = Database::sqlite();
        let files = ["inheriting_test.exs", "slow_test.exs"]
            .map(|file| format!("{}/tests/it/apps/bank/{file}", env!("CARGO_MANIFEST_DIR")));
        let output = mix_test_on(otp, Some(application.url()), &[&files[0], &files[1]], true, 2);
        assert!(!application.file().exists(), "{output}");
    });
}

#[test]
fn phoenix_answers_an_overload_with_503() {
    const NAME: &str = "phoenix_answers_an_overload_with_503";
    if elixir_libraries(NAME, "phoenix").is_none() {
        return;
    }
    Otp::Host.run(NAME, |otp| mix_test(otp, &["phoenix/account_controller_test.exs"], false, 1));
}

#[test]
fn tutorial_release_accepts_the_socket_of_its_page() {
    const NAME: &str = "tutorial_release_accepts_the_socket_of_its_page";
    if ["phoenix_live_view", "bandit"].iter().any(|library| elixir_libraries(NAME, library).is_none()) {
        return;
    }
    Otp::Host.run(NAME, |otp| mix_test(otp, &["phoenix/release_test.exs"], false, 2));
}

#[test]
fn heavy_ecto_migrates_sends_and_queries() {
    const NAME: &str = "heavy_ecto_migrates_sends_and_queries";
    if ["ecto_sql", "phoenix_live_view"].iter().any(|library| elixir_libraries(NAME, library).is_none()) {
        return;
    }
    let Some(server) = Postgres::start(NAME) else { return };
    server.execute(&["CREATE USER teller PASSWORD 'hunter2'", "CREATE DATABASE teller OWNER teller"]);
    let url = format!("postgres://teller:hunter2@{HOST}:{}/teller", server.port());
    Otp::Host.run(NAME, |otp| drop(mix_test_on(otp, Some(url.clone()), &["phoenix/ecto_test.exs"], true, 3)));
}

#[test]
fn heavy_dev_node_uses_the_store_of_its_repo() {
    const NAME: &str = "heavy_dev_node_uses_the_store_of_its_repo";
    if elixir_libraries(NAME, "ecto_sql").is_none() {
        return;
    }
    let Some(server) = Postgres::start(NAME) else { return };
    server.execute(&[
        "CREATE USER teller NOINHERIT PASSWORD 'hunter2'",
        "CREATE ROLE shop ROLE teller",
        "CREATE DATABASE teller OWNER shop",
    ]);
    let url = format!("postgres://teller@{HOST}:{}/teller", server.port());
    Otp::Host.run(NAME, |otp| drop(mix_test_on(otp, Some(url.clone()), &["phoenix/dev_test.exs"], true, 1)));
}
