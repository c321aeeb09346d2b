//! A simulated machine with a separate host name, hosts file and loopback network, for tests of node names and tests
//! that use epmd's default port.

use std::path::Path;
use std::process::{Command, Output, Stdio};

use crate::{Otp, path, skip};

/// Shell code that sets up the machine and then runs the test's script.
const SET_UP: &str = r#"/usr/sbin/ip link set lo up && hostname "$0" && mount --bind "$1" /etc/hosts && eval "$2""#;

/// Shell helpers. `until_true COMMAND...` retries a command until it succeeds, for up to 40 s.
const FUNCTIONS: &str = r#"
until_true() {
    tries=400
    until "$@" > /dev/null 2>&1; do
        tries=$((tries - 1))
        [ $tries -gt 0 ] || { echo "never succeeded: $*"; exit 1; }
        sleep 0.1
    done
}
"#;

/// Runs a shell script on a simulated machine with the given host name and `/etc/hosts`, and returns its stdout.
/// `$beamline` holds the path of the program. Any process that the script starts is killed when the script exits.
///
/// Records a skip and returns `None` if namespaces cannot be created.
pub fn run_on_machine(test: &str, host_name: &str, hosts: &str, script: &str) -> Option<String> {
    let namespaces = ["--net", "--uts", "--mount", "--pid", "--fork", "--mount-proc", "--kill-child"];
    let is_allowed = Command::new("unshare").args(namespaces).arg("true").stderr(Stdio::null()).status();
    if !is_allowed.is_ok_and(|status| status.success()) {
        skip(test, "root (namespaces)");
        return None;
    }
    if !test_support::has_programs(test, &["ip", "hostname"]) {
        return None;
    }
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("../target/machines");
    std::fs::create_dir_all(&folder).expect("a folder");
    let file = folder.join(format!("hosts-{test}"));
    std::fs::write(&file, hosts).expect("a hosts file");
    let mut command = Command::new("unshare");
    command.args(namespaces).args(["sh", "-c", SET_UP, host_name]).arg(&file).arg(format!("{FUNCTIONS}{script}"));
    command.env("beamline", path("beamline")).env("HOME", &folder).env("PATH", Otp::Host.search_path());
    for variable in ["BEAMLINE_COOKIE", "BEAMLINE_NODE", "ERL_EPMD_PORT"] {
        command.env_remove(variable);
    }
    let Output { stdout, stderr, .. } = command.stdin(Stdio::null()).output().expect("unshare should run");
    eprintln!("{}", String::from_utf8_lossy(&stderr));
    Some(String::from_utf8_lossy(&stdout).into_owned())
}
