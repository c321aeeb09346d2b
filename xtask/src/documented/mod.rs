//! `cargo xtask documented`: checks that what the user docs of the last release showed still works.
//!
//! [`programs`] type-checks that release's Rust code, and [`flags`] looks for its commands and flags. Whatever fails must be in
//! `exceptions.txt`. Names that only stand in prose, in tables or in blocks marked `ignore` are promised too, but not checked.

mod flags;
mod programs;

use std::collections::BTreeMap;
use std::fs;
use std::io::Error;
use std::path::Path;
use std::process::Command;

use crate::packages::{Packages, TARGETS};
use crate::report::Report;
use crate::run::{cargo, output, root, succeeds, target_folder};

/// The commit of the last release.
const RELEASE: &str = "1502a50f";

const EXCEPTIONS: &str = "xtask/src/documented/exceptions.txt";

/// The programs and flags that do not work, each with its error.
type Failures = BTreeMap<String, String>;

/// A page of the release's manual.
struct Page {
    path: String,
    text: String,
}

pub(crate) fn check(report: &mut Report) {
    report.stage("the docs of the last release");
    match find_failures() {
        Ok(failures) => {
            let read = |file: &str| fs::read_to_string(root().join(file)).unwrap_or_default();
            let violations = violations(&failures, &read(EXCEPTIONS), &read("CHANGELOG.md"));
            for violation in &violations {
                println!("{violation}");
            }
            report.check("the docs of the last release (cargo xtask documented)", violations.is_empty());
        }
        Err(error) => report.failed.push(format!("cannot check the docs of {RELEASE}: {error}")),
    }
}

fn find_failures() -> Result<Failures, Error> {
    // This is the build of the tests, so the check itself compiles no library.
    let mut build = cargo();
    build.args(["build", "--message-format=json"]).args(TARGETS).args(Packages::All.arguments());
    let artefacts = output(&mut build).ok_or(Error::other("the workspace does not build"))?;
    let folder = target_folder().join("documented");
    let files = unpack(&folder)?;
    let mut pages = Vec::new();
    for path in files.iter().filter(|path| path.ends_with(".md") && !path.contains("/internals/")) {
        pages.push(Page { path: path.clone(), text: fs::read_to_string(folder.join(path))? });
    }
    let mut failures = programs::failures(&folder, &files, &pages, &artefacts)?;
    failures.extend(flags::failures(&pages, &target_folder().join("debug/beamline"))?);
    Ok(failures)
}

/// Writes the release's docs and programs to a folder, and returns their paths.
fn unpack(folder: &Path) -> Result<Vec<String>, Error> {
    let _ = fs::remove_dir_all(folder);
    fs::create_dir_all(folder)?;
    let archive = folder.join("release.tar");
    let mut git = Command::new("git");
    git.current_dir(root()).args(["archive", "--output"]).arg(&archive);
    if !succeeds(git.args([RELEASE, "README.md", "docs", "examples", "apps/bank/src"])) {
        return Err(Error::other("git cannot read that commit; fetch the whole history"));
    }
    let tar = |action: &str| output(Command::new("tar").current_dir(folder).arg(action).arg(&archive));
    let list = tar("-xf").and_then(|_| tar("-tf")).ok_or(Error::other("tar cannot unpack it"))?;
    Ok(list.lines().map(str::to_owned).collect())
}

/// Compares the failures with the list of exceptions, and that list with the changelog.
fn violations(failures: &Failures, exceptions: &str, changelog: &str) -> Vec<String> {
    let newest_release = changelog.split("\n## ").nth(1).unwrap_or_default();
    let steps = newest_release.split("\n### ").find(|section| section.starts_with("Action needed")).unwrap_or_default();
    let steps = Vec::from_iter(steps.split_whitespace()).join(" ");
    let mut unexpected = failures.clone();
    let mut violations = Vec::new();
    for line in exceptions.lines().map(str::trim).filter(|line| !line.is_empty() && !line.starts_with('#')) {
        let (name, words) = line.split_once(" => ").unwrap_or((line, ""));
        if unexpected.remove(name).is_none() {
            violations.push(format!("{name} does not fail; remove it from {EXCEPTIONS}"));
        } else if words.is_empty() || !steps.contains(words) {
            violations.push(format!("{name} has no upgrade step; quote one from CHANGELOG.md in {EXCEPTIONS}"));
        }
    }
    for (name, error) in unexpected {
        violations.push(format!("{name} is broken; make it work, or add it to {EXCEPTIONS}\n{error}"));
    }
    violations
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_failure_needs_an_exception_and_each_exception_a_failure_and_a_step() {
        let changelog = "# Changelog\n\n## 2\n\n### Action needed\n\n- Derive\n  serde.\n\n### Added\n\n- A flag\n\n\
                         ## 1\n\n### Action needed\n\n- An old step\n";
        let failures = Failures::from([("a.md:1".to_owned(), "an error".to_owned())]);
        for (exceptions, expected) in [
            ("# a comment\n\na.md:1 => Derive serde", None),
            ("", Some("a.md:1 is broken")),
            ("a.md:1", Some("a.md:1 has no upgrade step")),
            ("a.md:1 => A flag", Some("a.md:1 has no upgrade step")),
            ("a.md:1 => An old step", Some("a.md:1 has no upgrade step")),
            ("a.md:1 => Derive serde\nb.md:1 => Derive serde", Some("b.md:1 does not fail")),
        ] {
            let violations = violations(&failures, exceptions, changelog);
            let found = Vec::from_iter(violations.iter().filter_map(|text| text.split(';').next()));
            assert_eq!(found, expected.as_slice(), "{exceptions}");
        }
    }
}
