//! Lines that start with an operator, and so continue the previous line.

use whole_clusters::{Beam, Epmd, Otp, Program, Terminal, for_each_otp, unique};

use super::{piped, remsh, shell};

const PROBE: &str = r#"|> IO.inspect(label: "got")"#;
const SKIPPED: &str = "** (RuntimeError) skipping evaluation of expression because pipeline has failed";

for_each_otp!(
    elixir_node_follows_iex,
    remote_shell_follows_iex,
    real_iex_skips_on_a_rust_node;
    long:
    interrupted_line_is_not_continued_on_an_elixir_node,
    killed_evaluation_is_not_continued,
    table_is_that_of_iex,
);

/// Gives all rows of the table to one session, and compares what each row's last line got.
#[track_caller]
fn check_table(session: impl FnOnce(&str) -> String) {
    let rows = include_str!("continuations.txt").lines().filter(|row| !row.starts_with('#'));
    let rows = Vec::from_iter(rows.map(|row| row.split_once(" ⇒ ").expect("two columns")));
    let mut input = String::new();
    for (entries, _) in &rows {
        input.push_str(&format!("{}\n{PROBE}\nIO.puts(\"end of \" <> \"row\")\n", entries.replace(" ¶ ", "\n")));
    }
    let printed = session(&input);
    let parts = Vec::from_iter(printed.split("end of row"));
    assert_eq!(parts.len(), rows.len() + 1, "{printed}");
    let mut differences = String::new();
    for ((entries, expected), part) in rows.iter().zip(parts) {
        let got = part.split_once("got: ").and_then(|(_, rest)| rest.lines().next()).unwrap_or("skipped");
        if got != *expected {
            differences.push_str(&format!("{entries} ⇒ {got}, and not {expected}\n"));
        }
    }
    assert!(differences.is_empty(), "{differences}");
}

/// Earlier releases of IEx go on after a failure.
fn table_is_that_of_iex(otp: Otp) {
    let minor: u32 = otp.elixir_version().split('.').nth(1).and_then(|minor| minor.parse().ok()).expect("a version");
    let mut iex = otp.command("iex");
    iex.args(["--dot-iex", ""]);
    if minor >= 19 {
        check_table(|lines| piped(iex, &format!("{lines}System.halt()\n")));
    } else {
        let printed = piped(iex, &format!("[1, 2]\nraise \"no\"\n{PROBE}\nSystem.halt()\n"));
        assert!(printed.contains("got: [1, 2]"), "{printed}");
    }
}

fn elixir_node_follows_iex(otp: Otp) {
    let epmd = Epmd::erlang(otp);
    let beam = Beam::start(otp, &unique("elixir"), epmd.port(), "c");
    check_table(|lines| shell(&epmd, beam.name(), lines));
}

#[test]
fn rust_node_follows_iex() {
    let epmd = Epmd::beamline();
    let name = unique("app_a");
    let _node = Program::app(epmd.port(), "app_a", &name);
    check_table(|lines| shell(&epmd, &name, lines));
}

fn remote_shell_follows_iex(otp: Otp) {
    let epmd = Epmd::erlang(otp);
    let name = unique("app_a");
    let _node = Program::app(epmd.port(), "app_a", &name);
    let mut client = Beam::start(otp, &unique("visitor"), epmd.port(), "c");
    check_table(|lines| remsh(&mut client, &name, lines));
}

fn real_iex_skips_on_a_rust_node(otp: Otp) {
    let epmd = Epmd::erlang(otp);
    let name = unique("app_a");
    let _node = Program::app(epmd.port(), "app_a", &name);
    let arguments = ["--name", &unique("visitor"), "--cookie", "c", "--remsh", &name];
    let mut iex = Terminal::remote(otp, "iex", epmd.port(), &arguments);
    let prompt = |counter: usize| format!("iex({name}){counter}> ");
    iex.assert_eval(&prompt(1), "[1, 2]", "[1, 2]");
    iex.assert_eval(&prompt(2), "|> Enum.reverse()", "[2, 1]");
    iex.assert_eval(&prompt(3), "|> Enum.each(&throw/1)", "** (throw) 2");
    iex.assert_eval(&prompt(4), "|> Enum.sum()", SKIPPED);
    iex.assert_eval(&prompt(5), "|> Enum.sum()", SKIPPED);
    iex.assert_eval(&prompt(6), "send(self(), :sent); flush()", ":sent");
}

fn killed_evaluation_is_not_continued(otp: Otp) {
    let epmd = Epmd::erlang(otp);
    let beam = Beam::start(otp, &unique("elixir"), epmd.port(), "c");
    let printed = shell(&epmd, beam.name(), &format!("[1, 2]\nProcess.exit(self(), :kill)\n{PROBE}\n"));
    assert!(printed.trim_end().ends_with(SKIPPED), "{printed}");
}

fn interrupt_a_pipeline(epmd: &Epmd, name: &str) {
    let mut shell = Terminal::beamline(epmd.port(), &["shell", name, "--cookie", "c"]);
    let prompt = |counter: usize| format!("iex({name}){counter}> ");
    shell.assert_eval(&prompt(1), "[1, 2]", "[1, 2]");
    shell.assert_eval(&prompt(2), "|> tap(fn _ -> IO.puts(:waits); Process.sleep(:infinity) end)", "waits");
    shell.press("\u{3}");
    shell.assert_eval(&prompt(3), "|> Enum.sum()", SKIPPED);
    // The variables and the history outlive the interruption.
    shell.assert_eval(&prompt(4), "v(1)", "[1, 2]");
    shell.assert_eval(&prompt(5), "|> Enum.sum()", "3");
}

fn interrupted_line_is_not_continued_on_an_elixir_node(otp: Otp) {
    let epmd = Epmd::erlang(otp);
    let beam = Beam::start(otp, &unique("elixir"), epmd.port(), "c");
    interrupt_a_pipeline(&epmd, beam.name());
}

#[test]
fn interrupted_line_is_not_continued_on_a_rust_node() {
    let epmd = Epmd::beamline();
    let name = unique("app_a");
    let _node = Program::app(epmd.port(), "app_a", &name);
    interrupt_a_pipeline(&epmd, &name);
}

/// The shell outlives a Rust node, because it evaluates the code itself.
#[test]
fn line_that_lost_its_connection_is_not_continued() {
    let epmd = Epmd::beamline();
    let name = unique("app_a");
    let mut node = Program::app(epmd.port(), "app_a", &name);
    let mut shell = Terminal::beamline(epmd.port(), &["shell", &name, "--cookie", "c"]);
    let prompt = |counter: usize| format!("iex({name}){counter}> ");
    shell.assert_eval(&prompt(1), "[1, 2]", "[1, 2]");
    node.kill();
    shell.wait_for(&prompt(2));
    shell.press("|> Enum.filter(fn _ -> AppA.hello() end)\r");
    shell.assert_eval(&prompt(3), "|> Enum.sum()", SKIPPED);
}
