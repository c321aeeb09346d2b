//! Finds the programs that tests start, and says how to get a missing one.

use std::env;
use std::path::PathBuf;
use std::process::{Command, Stdio};

use crate::skip;

/// Servers and network tools are here, and an ordinary user often lacks these folders on the `PATH`.
const SYSTEM_FOLDERS: [&str; 3] = ["/usr/local/sbin", "/usr/sbin", "/sbin"];

/// Returns the path of a program that is on the `PATH` or in an `sbin` folder.
pub fn find_program(name: &str) -> Option<PathBuf> {
    let path = env::var_os("PATH").unwrap_or_default();
    let folders = env::split_paths(&path).chain(SYSTEM_FOLDERS.map(PathBuf::from));
    folders.map(|folder| folder.join(name)).find(|program| program.is_file())
}

/// Returns whether [`find_program`] finds all of these. Otherwise it records a skip for `test`.
pub fn has_programs(test: &str, names: &[&str]) -> bool {
    let Some(missing) = names.iter().find(|name| find_program(name).is_none()) else { return true };
    skip(test, missing);
    false
}

/// Runs a command, and returns its trimmed stdout if it succeeds.
pub fn output_of(command: &mut Command) -> Option<String> {
    let output = command.stdin(Stdio::null()).output().ok()?;
    output.status.success().then(|| String::from_utf8_lossy(&output.stdout).trim().to_owned())
}

/// Returns a command that runs the shell's `kill`, because a minimal system has no program of that name.
pub fn kill_command() -> Command {
    let mut command = Command::new("/bin/sh");
    command.args(["-c", r#"kill "$@""#, "kill"]);
    command
}

/// Returns how to get the tool that `needs` starts with.
pub(crate) fn advice(needs: &str) -> Option<String> {
    let tool = needs.split([' ', ',']).next()?;
    let advice = match tool {
        "erl" | "epmd" => "run `apt install erlang-base` or `brew install erlang`, or use mise or asdf",
        "elixir" | "iex" => "run `apt install elixir` or `brew install elixir`, or use mise or asdf",
        "otp27" | "otp29" => "run `cargo xtask tools` and the tests as root on Debian",
        "otp28" => "install micromamba, and run `cargo xtask tools` as root",
        "postgres" => "run `apt install postgresql` or `brew install postgresql`, or put a server on the PATH",
        "pgbouncer" => "run `apt install pgbouncer` or `brew install pgbouncer`",
        "libei" => "run `apt install erlang-dev`, or use an Erlang that has erl_interface",
        "jinterface" => "run `apt install erlang-jinterface` for Debian's Erlang, or build Erlang with a JDK",
        "docker" => "install Docker with Compose, and join the group `docker`",
        "micromamba" => "install it from conda-forge",
        "kube-apiserver" | "kubernetes" => "see \"Optional test assets\" in CONTRIBUTING.md",
        "root" => "run the tests as root on Linux, and give a container `--privileged`",
        "/proc" | "loopback" => "run the tests on Linux",
        "network" => "connect this machine to a network",
        "xattr" => "set TMPDIR to a file system that has extended attributes",
        _ => return debian_packages(tool).map(|packages| format!("run `apt install {packages}`")),
    };
    Some(advice.to_owned())
}

fn debian_packages(tool: &str) -> Option<&str> {
    Some(match tool {
        "bash" | "containerd" | "curl" | "git" | "hostname" | "iptables" | "jq" | "openssl" | "runc" | "sqlite3" => {
            tool
        }
        "/usr/lib/cni/bridge" => "containernetworking-plugins",
        "Xvfb" => "xvfb",
        "cc" => "gcc",
        "chromium" => "chromium chromium-driver",
        "ctr" => "containerd",
        "dnsmasq" => "dnsmasq-base",
        "etcd" => "etcd-server",
        "ip" | "ss" => "iproute2",
        "javac" => "default-jdk-headless",
        "knotd" => "knot",
        "kubectl" => "kubernetes-client",
        "mnesia" => "erlang-mnesia",
        "nft" => "nftables",
        "observer" => "erlang-observer",
        "pg_repack" => "postgresql-VERSION-repack",
        "sshd" => "openssh-server",
        _ => return None,
    })
}
