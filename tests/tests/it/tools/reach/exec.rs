//! `--exec` with commands that give a shell on this machine, and count their runs.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::os::unix::process::ExitStatusExt;
use std::process::{Command, Stdio};
use std::time::Duration;

use tempfile::TempDir;
use whole_clusters::{DEADLINE, Epmd, Program, path, skip, unique, wait_until};

const COOKIE: &str = "hush hush\n";

struct Host {
    name: String,
    node: Program,
    epmd: Epmd,
    folder: TempDir,
}

impl Host {
    fn start() -> Host {
        let epmd = Epmd::beamline();
        let name = unique("shop");
        let node = Program::start("beamline", epmd.port(), &["node", "--name", &name, "--cookie", COOKIE], &[]);
        node.wait_for_log("is up on port");
        Host { name, node, epmd, folder: tempfile::tempdir().expect("a folder") }
    }

    /// Returns a command that counts its run in `$runs`, and goes on with `rest`.
    fn command(&self, rest: &str) -> String {
        format!("cd {}; echo $$ >> runs; runs=$(wc -l < runs); {rest}", self.folder.path().display())
    }

    /// Returns the process id of each run.
    fn runs(&self) -> Vec<String> {
        fs::read_to_string(self.folder.path().join("runs")).unwrap_or_default().lines().map(str::to_owned).collect()
    }

    #[track_caller]
    fn check(&self, arguments: &[&str], rest: &str, code: i32, expected: &str) {
        let output =
            Program::run("beamline", self.epmd.port(), &[arguments, &["--exec", &self.command(rest)]].concat());
        let text = String::from_utf8_lossy(&[output.stderr, output.stdout].concat()).into_owned();
        assert_eq!(output.status.code(), Some(code), "{text}");
        assert!(text.contains(expected) && !text.contains("hush") && !text.contains('\u{1b}'), "{text}");
    }
}

#[test]
fn one_call_takes_four_runs_despite_banners() {
    let host = Host::start();
    let banners = r"printf 'Welcome\nconnected'; printf '\033[1mConnecting\n' >&2; exec sh";
    host.check(&["rpc", "node()"], banners, 0, &format!(":\"{}\"", host.name));
    assert_eq!(host.runs().len(), 4);
}

#[test]
fn failures_name_their_cause_and_a_command_to_paste() {
    let host = Host::start();
    host.check(&["ping"], "echo 'no such app' >&2", 69, "ended without giving a shell: no such app");
    host.check(&["ping"], "sh </dev/null", 69, "passes on its standard input");
    host.check(&["ping"], r#"exec python3 -c 'import pty; pty.spawn("sh")'"#, 2, "allocates a terminal");
    let pasteable = format!("run: beamline doctor --exec '{}' {}", host.command("exec sh"), host.name);
    host.check(&["ping", "--cookie", "wrong"], "exec sh", 77, &pasteable);
}

#[test]
fn runs_that_arrive_at_another_replica_are_repeated() {
    if !Command::new("unshare").args(["-Urn", "true"]).status().is_ok_and(|status| status.success()) {
        return skip("reach::exec::runs_that_arrive_at_another_replica_are_repeated", "user namespaces");
    }
    let host = Host::start();
    let arguments = ["rpc", "node()", "--cookie", COOKIE];
    host.check(&arguments, "[ $((runs % 3)) = 1 ] && exec sh; exec unshare -Urn sh", 0, &host.name);
    let all = ["rpc", "@all", "1", "--cookie", COOKIE];
    fs::remove_file(host.folder.path().join("runs")).unwrap();
    host.check(&all, "[ $((runs % 2)) = 1 ] && exec sh; exec unshare -Urn sh", 69, "skipped");
    fs::remove_file(host.folder.path().join("runs")).unwrap();
    host.check(&arguments, "[ $runs -le 2 ] && exec sh; exec unshare -Urn sh", 69, "no longer arrives at");
}

#[test]
fn idle_tool_runs_nothing_and_a_killed_one_leaves_nothing() {
    let host = Host::start();
    let mut logs =
        Program::start("beamline", host.epmd.port(), &["logs", "-f", "--exec", &host.command("exec sh")], &[]);
    logs.wait_for_log("listening");
    let runs = host.runs();
    std::thread::sleep(Duration::from_secs(5));
    assert_eq!(host.runs(), runs);
    let mut logging_in =
        Program::start("beamline", host.epmd.port(), &["ping", "--exec", &host.command("exec sleep 600")], &[]);
    wait_until("its login hangs", DEADLINE, || if host.runs() == runs { Err("it has not begun") } else { Ok(()) });
    let runs = host.runs();
    logs.kill();
    logging_in.kill();
    host.node.wait_for_log("is down");
    wait_until_ended(&runs);
}

#[track_caller]
fn wait_until_ended(runs: &[String]) {
    wait_until("every run has ended", DEADLINE, || {
        let states = runs.iter().filter_map(|id| fs::read_to_string(format!("/proc/{id}/stat")).ok());
        let living = Vec::from_iter(states.filter(|state| !state.contains(") Z ")));
        if living.is_empty() { Ok(()) } else { Err(living.concat()) }
    });
}

/// Each command kills the tool as soon as it starts. Both share one CPU, and under the batch policy the tool does not preempt
/// its child, so it dies before it returns from starting the command.
#[test]
fn tool_that_is_killed_as_its_command_starts_leaves_nothing() {
    let Ok(status) = fs::read_to_string("/proc/self/status") else {
        return skip("reach::exec::tool_that_is_killed_as_its_command_starts_leaves_nothing", "/proc");
    };
    let allowed = status.lines().find_map(|line| line.strip_prefix("Cpus_allowed_list:")).unwrap();
    let cpu = allowed.trim().split([',', '-']).next().unwrap();
    let host = Host::start();
    let folder = host.folder.path().display();
    let kill = format!("echo $$ >> {folder}/runs; kill -9 $PPID; exec sleep 600");
    let later = format!("if [ -e {folder}/first ]; then {kill}; fi; : > {folder}/first; exec sh");
    for command in [&kill, &later].repeat(5) {
        let _ = fs::remove_file(host.folder.path().join("first"));
        let mut tool = Command::new("chrt");
        tool.args(["--batch", "0", "taskset", "--cpu-list", cpu]).arg(path("beamline"));
        tool.args(["ping", "--exec", command]).env("ERL_EPMD_PORT", host.epmd.port().to_string());
        assert_eq!(tool.stdin(Stdio::null()).status().unwrap().signal(), Some(9));
    }
    assert_eq!(host.runs().len(), 10);
    wait_until_ended(&host.runs());
}

#[test]
fn killed_tool_ends_the_descendants_of_a_login() {
    let host = Host::start();
    let login = host.command("sh -c 'sleep 600 & echo $! >> runs; wait'; :");
    let mut tool = Program::start("beamline", host.epmd.port(), &["ping", "--exec", &login], &[]);
    wait_until("its login hangs", DEADLINE, || if host.runs().len() == 2 { Ok(()) } else { Err("it has not begun") });
    tool.kill();
    wait_until_ended(&host.runs());
}

/// Neither `docker ps` nor `ssh -G` reads its input, so only a guard ends them.
#[test]
fn killed_tool_ends_a_docker_or_ssh_that_hangs() {
    for (program, way_in) in [("docker", "--docker=shop"), ("ssh", "--ssh=127.0.0.1")] {
        let host = Host::start();
        let mock = host.folder.path().join(program);
        fs::write(&mock, format!("#!/bin/sh\n{}\n", host.command("exec sleep 600"))).unwrap();
        fs::set_permissions(&mock, fs::Permissions::from_mode(0o755)).unwrap();
        let search_path = format!("{}:{}", host.folder.path().display(), std::env::var("PATH").unwrap());
        let variables = [("PATH", search_path.as_str()), ("DOCKER_HOST", "")];
        let mut tool = Program::start("beamline", host.epmd.port(), &["ping", way_in], &variables);
        wait_until("it hangs", DEADLINE, || if host.runs().is_empty() { Err(tool.log()) } else { Ok(()) });
        tool.kill();
        wait_until_ended(&host.runs());
    }
}
