//! Tests the library with the newest dependencies that its manifests and its Rust version allow, as a user's new project
//! gets them. It works on a copy of the sources, and must never change the checkout's lock file.

use std::path::Path;
use std::process::Command;
use std::{fs, io};

use crate::packages::LIBRARY;
use crate::report::{Report, Runner};
use crate::run::{cargo, output, root, succeeds, target_folder};
use crate::runner;
use crate::scope::Scope;

pub(super) fn check(report: &mut Report) {
    let folder = target_folder().join("newest");
    let source = folder.join("source");
    if let Err(error) = copy_sources(&source) {
        return report.failed.push(format!("cannot copy the sources to {}: {error}", source.display()));
    }
    // This prints what differs from our lock file.
    if !succeeds(cargo().current_dir(&source).arg("update")) {
        return report.check("newest dependencies (cargo update)", false);
    }
    let mut test = cargo();
    test.current_dir(source).env("CARGO_TARGET_DIR", folder.join("target"));
    test.args(["test", "--all-features", "--no-fail-fast"]);
    for package in LIBRARY {
        test.args(["--package", package]);
    }
    runner::run_tests(report, Runner::Cargo, &mut test, Scope::Long);
}

fn copy_sources(destination: &Path) -> io::Result<()> {
    let mut git = Command::new("git");
    git.current_dir(root()).args(["ls-files", "-z", "--cached", "--others", "--exclude-standard"]);
    let files = output(&mut git).ok_or(io::Error::other("this needs a git checkout"))?;
    if destination.exists() {
        fs::remove_dir_all(destination)?;
    }
    for file in files.split_terminator('\0') {
        let original = root().join(file);
        let copy = destination.join(file);
        fs::create_dir_all(copy.parent().unwrap_or(destination))?;
        if original.is_symlink() {
            std::os::unix::fs::symlink(original.read_link()?, copy)?;
        } else if original.is_file() && original.ends_with("Cargo.toml") {
            fs::write(copy, without_sqlx(&fs::read_to_string(original)?))?;
        } else if original.is_file() {
            fs::copy(original, copy)?;
        }
    }
    Ok(())
}

/// The library does not use sqlx, which would hold back SQLite for the whole workspace.
fn without_sqlx(manifest: &str) -> String {
    manifest.replace("sqlx.workspace = true", "")
}
