//! Runs the README's program, and types the README's lines into `iex`. `cargo xtask tidy` keeps the program equal to its file.

use std::process::Command;

use whole_clusters::{DEADLINE, Epmd, Otp, Program, Terminal, path, wait_until};

const README: &str = include_str!("../../../README.md");

#[test]
fn program_prints_the_command_that_reaches_it() -> std::io::Result<()> {
    if !Otp::Host.is_installed("readme::program_prints_the_command_that_reaches_it") {
        return Ok(());
    }
    assert!(README.contains("<!-- from examples/readme/prices.rs -->"));
    let (_, session) = README.split_once("\n$ cargo run\n$ ").expect("the iex session");
    let mut lines = session.lines();
    let start_iex = lines.next().expect("the command");
    let (prompt, call) = lines.next().and_then(|line| line.split_once("1> ")).expect("the call");
    let result = lines.next().expect("the result");

    let epmd = Epmd::beamline();
    let home = tempfile::tempdir()?;
    let variables = [("HOME", home.path().display().to_string()), ("ERL_EPMD_PORT", epmd.port().to_string())];
    let mut command = Command::new(path("examples/prices"));
    command.env_clear().envs(variables.clone());
    let mut program = Program::spawn(command);
    let wait_for_log =
        |text| wait_until(text, DEADLINE, || if program.log().contains(text) { Ok(()) } else { Err(program.log()) });
    wait_for_log(start_iex);
    let variables = [&variables[..], &[("PATH", Otp::Host.search_path())]].concat();
    let mut iex = Terminal::start("sh", &["-c".to_owned(), format!("exec {start_iex}")], &variables);
    wait_for_log("node up");
    iex.assert_eval(&format!("{prompt}1> "), call, result);
    let observe = r#"is_list(:erpc.call(hd(Node.list()), :observer_backend, :sys_info, []))"#;
    iex.assert_eval(&format!("{prompt}2> "), observe, "true");
    assert!(!program.log().contains(&std::fs::read_to_string(home.path().join(".erlang.cookie"))?));

    program.signal("INT");
    program.wait_for_success();
    Ok(())
}

#[test]
fn program_joins_elixir_with_the_variables_of_a_release() {
    if !Otp::Host.is_installed("readme::program_joins_elixir_with_the_variables_of_a_release") {
        return;
    }
    let variables = [
        ("RELEASE_DISTRIBUTION", "name"),
        ("RELEASE_NODE", "prices@127.0.0.1"),
        ("RELEASE_COOKIE", "secret"),
        ("LIBCLUSTER_STRATEGY", "local_epmd"),
    ];
    let epmd = Epmd::beamline();
    let mut program = Program::start("examples/prices", epmd.port(), &[], &variables);
    let _iex = Terminal::remote(Otp::Host, "iex", epmd.port(), &["--name", "shop@127.0.0.1", "--cookie", "secret"]);
    wait_until("the program joins the Elixir node", DEADLINE, || {
        program.assert_running();
        let output = Program::run("beamline", epmd.port(), &["nodes", "shop@127.0.0.1", "--cookie", "secret"]);
        if output.stdout == b"prices@127.0.0.1\n" { Ok(()) } else { Err(format!("{output:?}")) }
    });
    assert!(!program.log().contains("secret"));
}
