//! What differs between Linux and macOS.

use std::net::TcpListener;
use std::process::Command;

use crate::skip;

/// Returns whether all of 127.0.0.0/8 is local, as on Linux. Otherwise it records a skip for the running test.
pub fn has_loopback_range() -> bool {
    let has_range = TcpListener::bind("127.0.0.254:0").is_ok();
    if !has_range {
        skip(std::thread::current().name().unwrap_or("a test"), "loopback addresses other than 127.0.0.1");
    }
    has_range
}

/// Returns the resident memory of a running process.
pub fn resident_kib(pid: u32) -> u64 {
    let size = if cfg!(target_os = "linux") {
        let status = std::fs::read_to_string(format!("/proc/{pid}/status")).expect("the process runs");
        status.lines().find_map(|line| line.strip_prefix("VmRSS:")).expect("VmRSS").replace("kB", "")
    } else {
        ps(&["-o", "rss=", "-p", &pid.to_string()])
    };
    size.trim().parse().expect("a size")
}

/// Returns the ids of the processes that have this word as an argument, or as `NAME=value` in their environment.
pub fn processes_with(word: &str) -> Vec<String> {
    if !cfg!(target_os = "linux") {
        let all = ps(&["-AEww", "-o", "pid=", "-o", "command="]);
        let lines = all.lines().filter(|line| line.split(' ').any(|found| found == word));
        return lines.filter_map(|line| line.split_whitespace().next()).map(str::to_owned).collect();
    }
    let mut ids = Vec::new();
    for process in std::fs::read_dir("/proc").expect("/proc").flatten() {
        let words = ["cmdline", "environ"].map(|name| std::fs::read(process.path().join(name)).unwrap_or_default());
        if words.concat().split(|byte| *byte == 0).any(|found| found == word.as_bytes()) {
            ids.push(process.file_name().to_string_lossy().into_owned());
        }
    }
    ids
}

fn ps(arguments: &[&str]) -> String {
    String::from_utf8_lossy(&Command::new("ps").args(arguments).output().expect("ps should run").stdout).into_owned()
}
