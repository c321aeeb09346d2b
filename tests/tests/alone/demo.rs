//! Runs `cargo xtask demo` without Erlang: the six nodes connect, and no process is left behind.

use std::fs;
use std::io::{BufRead, BufReader};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use whole_clusters::{DEADLINE, free_port, speed_target, wait_until};

/// Returns a command that runs the demo with a private epmd and only a shell on its PATH.
fn demo(path: &Path, epmd_port: u16) -> Command {
    fs::create_dir_all(path).expect("a folder");
    // The link may exist already.
    let _ = std::os::unix::fs::symlink("/bin/sh", path.join("sh"));
    let test = std::env::current_exe().expect("the path of this test");
    let program = test.ancestors().nth(2).expect("the profile folder").join("xtask");
    let mut command = Command::new(program);
    command.args(["demo", "--no-build"]).env("PATH", path).env("ERL_EPMD_PORT", epmd_port.to_string());
    command
}

fn folder(name: &str) -> PathBuf {
    Path::new(env!("CARGO_TARGET_TMPDIR")).join(name)
}

/// Returns the ids of the processes that use this epmd port.
fn demo_processes(epmd_port: u16) -> Vec<String> {
    test_support::processes_with(&format!("ERL_EPMD_PORT={epmd_port}"))
}

fn wait_for_cleanup(epmd_port: u16) {
    wait_until("no process is left", DEADLINE, || {
        let demo_processes = demo_processes(epmd_port);
        if demo_processes.is_empty() { Ok(()) } else { Err(demo_processes.join("\n")) }
    });
}

struct KillOnDrop(Child);

impl Drop for KillOnDrop {
    fn drop(&mut self) {
        // The test may have killed the process already.
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// Covers a normal exit and a kill in one test, because the demo's ports are fixed.
#[test]
fn runs_six_nodes_without_erlang_and_cleans_up() {
    let port = free_port();
    let output = demo(&folder("demo"), port).arg("--once").stdin(Stdio::null()).output().expect("the demo should run");
    let printed = String::from_utf8_lossy(&output.stdout).into_owned();
    assert!(output.status.success(), "{printed}\n{}", String::from_utf8_lossy(&output.stderr));
    let page = printed.lines().find(|line| line.starts_with("Hey from AppA")).expect("the page");
    let (greeting, list) = page.split_once(" Node.list: ").expect("the list");
    assert_eq!(greeting, "Hey from AppA :\"app_a1@127.0.0.1\"!");
    let mut names: Vec<&str> = list.trim_matches(['[', ']']).split(", ").collect();
    names.sort_unstable();
    let five = ["app_a2", "app_a3", "app_b1", "app_b2", "app_b3"].map(|name| format!(":\"{name}@127.0.0.1\""));
    assert_eq!(names, five);
    let (_, after) = printed.split_once("connected to the other five, ").expect("the time");
    let milliseconds: u64 = after.split(' ').next().and_then(|number| number.parse().ok()).expect("a number");
    speed_target("connecting six nodes", Duration::from_millis(milliseconds), Duration::from_millis(500));
    wait_for_cleanup(port);

    // No process is left even if the demo itself is killed.
    let mut running =
        KillOnDrop(demo(&folder("demo"), port).stdout(Stdio::piped()).spawn().expect("the demo should run"));
    let lines = BufReader::new(running.0.stdout.take().expect("a pipe")).lines();
    let is_ready = lines.map_while(Result::ok).any(|line| line.contains("Press Ctrl-C to stop the demo"));
    assert!(is_ready, "the demo exited early");
    assert!(demo_processes(port).len() >= 7, "{:?}", demo_processes(port));
    running.0.kill().expect("the process should be killed");
    wait_for_cleanup(port);
}

#[test]
fn reports_another_program_on_the_epmd_port() {
    let listener = std::net::TcpListener::bind(("127.0.0.1", 0)).expect("a port");
    let port = listener.local_addr().expect("an address").port();
    let output = demo(&folder("stranger"), port).output().expect("the demo should run");
    let printed = String::from_utf8_lossy(&output.stderr).into_owned();
    assert!(!output.status.success());
    assert!(printed.contains(&format!("port {port} is taken by a program that is not epmd")), "{printed}");
}

#[test]
fn runs_three_chat_nodes() {
    assert_three_nodes_run("chat");
}

#[test]
fn runs_three_bank_nodes() {
    assert_three_nodes_run("bank");
}

fn assert_three_nodes_run(example: &str) {
    let port = free_port();
    let mut command = demo(&folder("demo"), port);
    let home = tempfile::tempdir().expect("a folder");
    command.current_dir(&home);
    let output = command.args([example, "--once"]).env_remove("DATABASE_URL").output().expect("the demo should run");
    let printed = String::from_utf8_lossy(&output.stdout).into_owned();
    assert!(output.status.success(), "{printed}\n{}", String::from_utf8_lossy(&output.stderr));
    assert_eq!(printed.matches(" has PID ").count(), 3, "{printed}");
    wait_for_cleanup(port);
}
