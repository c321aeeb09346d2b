//! Runs the tests of the bank's Elixir application: with stubs and no Rust, with the real bank, and with Phoenix.

use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::{env, fs};

use whole_clusters::{Epmd, Otp, path, skip};

/// Runs `mix test`. A script can stand in for Cargo, which would build the bank again with other features.
fn mix_test(otp: Otp, arguments: &[&str], has_cargo: bool, summary: &str) {
    let folder = tempfile::tempdir().expect("a folder");
    if has_cargo {
        let cargo = folder.path().join("cargo");
        let artifact = format!(r#"{{"reason":"","executable":{:?}}}"#, path("bank"));
        fs::write(&cargo, format!("#!/bin/sh\necho '{artifact}'\n")).expect("a file");
        fs::set_permissions(cargo, fs::Permissions::from_mode(0o755)).expect("a mode");
    }
    let all = env::var_os("PATH").unwrap_or_default();
    let others = env::split_paths(&all).filter(|bin| !bin.join("cargo").exists() || bin.join("mix").exists());
    let epmd = Epmd::beamline();
    let mut mix = otp.command("mix");
    mix.current_dir(Path::new(env!("CARGO_MANIFEST_DIR")).join("../apps/bank/teller")).arg("test").args(arguments);
    mix.env("PATH", env::join_paths([folder.path().to_owned()].into_iter().chain(others)).expect("a path"));
    mix.env("MIX_BUILD_PATH", folder.path()).env("ERL_EPMD_PORT", epmd.port().to_string());
    mix.envs(env::var_os("BEAMLINE_ELIXIR_LIBS").map(|libraries| ("ERL_LIBS", libraries)));
    let output = mix.output().expect("mix should run");
    let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
    assert!(output.status.success(), "{text}");
    assert!(text.contains(summary), "{text}");
}

#[test]
fn heavy_stubs_need_no_rust() {
    Otp::Host.run("heavy_stubs_need_no_rust", |otp| mix_test(otp, &["test/teller_test.exs"], false, "2 tests"));
}

#[test]
fn heavy_real_bank_runs_next_to_stubs() {
    Otp::Host.run("heavy_real_bank_runs_next_to_stubs", |otp| mix_test(otp, &["--include=rust"], true, "3 tests"));
}

#[test]
fn phoenix_answers_an_overload_with_503() {
    const NAME: &str = "phoenix_answers_an_overload_with_503";
    if env::var_os("BEAMLINE_ELIXIR_LIBS").is_none_or(|folder| !Path::new(&folder).join("phoenix").is_dir()) {
        return skip(NAME, "phoenix in BEAMLINE_ELIXIR_LIBS");
    }
    Otp::Host.run(NAME, |otp| mix_test(otp, &["phoenix/account_controller_test.exs"], false, "1 test"));
}
