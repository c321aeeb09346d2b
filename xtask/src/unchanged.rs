//! Finds the test binaries that a change has not reached since the first tier last passed.
//!
//! It compares the binaries themselves, so it needs no knowledge of which code they use. A binary that can start the
//! workspace's programs must never be left out.

use std::fs;
use std::path::PathBuf;
use std::process::Command;

use crate::packages::Packages;
use crate::run::{cargo, output, root, target_folder};

/// The inputs of a run of the first tier.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Inputs {
    /// What any test can depend on: the files that are not Rust, the Erlang release, the settings, and this program.
    shared: String,
    /// A line for each test binary, with its nextest id, checksum and size.
    binaries: String,
}

impl Inputs {
    /// Returns `None` if git, nextest or `cksum` is missing.
    pub(crate) fn current() -> Option<Self> {
        let mut list = cargo();
        list.args(["nextest", "list", "--list-type=binaries-only", "--message-format=json"]);
        let list = output(list.args(Packages::All.arguments()))?;
        let mut binaries = String::new();
        for entry in list.split(r#""binary-id":""#).skip(1) {
            let (id, rest) = entry.split_once('"')?;
            let (path, _) = rest.split_once(r#""binary-path":""#)?.1.split_once('"')?;
            binaries += &format!("{id} {}", checksums([path.into()])?);
        }

        let mut git = Command::new("git");
        let files =
            output(git.current_dir(root()).args(["ls-files", "-z", "--cached", "--others", "--exclude-standard"]))?;
        let files = files.split('\0').filter(|file| !file.ends_with(".rs") || file.starts_with("xtask/"));
        let mut shared = checksums(files.map(|file| root().join(file)).filter(|file| file.is_file()))?;
        shared += &output(Command::new("elixir").arg("--version")).unwrap_or_default();
        for (name, value) in std::env::vars_os() {
            if name.to_string_lossy().starts_with("PROPTEST_") {
                shared += &format!("{name:?}={value:?}\n");
            }
        }
        Some(Self { shared, binaries })
    }

    /// Records that the tests have passed with these inputs.
    pub(crate) fn save(&self) {
        // Without the record, all tests run next time.
        let _ = fs::write(record(), format!("{}\0{}", self.shared, self.binaries));
    }

    /// Returns the ids of the binaries that need not run. It removes the record, so that all tests run after a failure.
    pub(crate) fn take_unchanged(&self) -> Vec<&str> {
        let passed = fs::read_to_string(record()).unwrap_or_default();
        let _ = fs::remove_file(record());
        let Some((shared, binaries)) = passed.split_once('\0') else { return Vec::new() };
        let Ok(lock_file) = fs::read_to_string(root().join("Cargo.lock")) else { return Vec::new() };
        self.unchanged_since(&Self { shared: shared.to_owned(), binaries: binaries.to_owned() }, &lock_file)
    }

    fn unchanged_since(&self, passed: &Self, lock_file: &str) -> Vec<&str> {
        // Someone who runs the tests again without a change wants to see them run.
        if self == passed || self.shared != passed.shared {
            return Vec::new();
        }
        let same = self.binaries.lines().filter(|line| passed.binaries.lines().any(|other| other == *line));
        same.filter_map(|line| line.split(' ').next()).filter(|id| starts_no_programs(id, lock_file)).collect()
    }
}

/// The library's and the tools' crates have no programs, and can only reach those of others through the harness.
fn starts_no_programs(id: &str, lock_file: &str) -> bool {
    let package = id.split("::").next().unwrap_or_default();
    let entry = lock_file.split("[[package]]").find(|entry| entry.contains(&format!("name = {package:?}")));
    package.starts_with("beamline-") && entry.is_some_and(|entry| !entry.contains("\"whole-clusters\""))
}

fn checksums(files: impl IntoIterator<Item = PathBuf>) -> Option<String> {
    output(Command::new("cksum").args(files))
}

fn record() -> PathBuf {
    target_folder().join("passed-inputs")
}

#[cfg(test)]
mod tests {
    use super::*;

    const LOCK_FILE: &str = include_str!("../../Cargo.lock");

    fn inputs(shared: &str, node: u32) -> Inputs {
        let others = ["beamline-term::it", "beamline::it", "beamline-web", "whole-clusters::it", "simulator::it"];
        let others = others.map(|id| format!("{id} 1 10\n")).concat();
        Inputs { shared: shared.to_owned(), binaries: format!("beamline-node {node} 10\n{others}") }
    }

    #[test]
    fn leaves_out_only_equal_binaries_that_start_no_programs() {
        assert_eq!(inputs("a", 2).unchanged_since(&inputs("a", 1), LOCK_FILE), ["beamline-term::it"]);
    }

    #[test]
    fn runs_everything_after_a_change_to_shared_inputs_or_to_nothing() {
        assert!(inputs("b", 2).unchanged_since(&inputs("a", 1), LOCK_FILE).is_empty());
        assert!(inputs("a", 1).unchanged_since(&inputs("a", 1), LOCK_FILE).is_empty());
    }
}
