//! `cargo xtask package`: checks what a release publishes. It uploads nothing.

use std::fs;

use crate::report::Report;
use crate::run::{cargo, low_priority, output, succeeds};
use crate::tools;

pub(crate) fn check(report: &mut Report) {
    report.stage("packages");
    let Some(published) = published_packages() else {
        return report.check("the list of packages (cargo tree)", false);
    };
    let mut package = cargo();
    package.args(["package", "--no-verify", "--allow-dirty", "--quiet"]);
    for name in published {
        if !name.starts_with("beamline") {
            report.failed.push(format!("`cargo publish` would include {name}; set `publish = false` in its manifest"));
        }
        package.arg(format!("--package={name}"));
    }
    report.check("packages (cargo package)", succeeds(&mut package));
    let Some(bin) = tools::from_conda("release", "cargo-deny", &["cargo-deny", "actionlint"]) else {
        return report.skipped.push(format!("cargo-deny and actionlint: {}", tools::NEEDS_MICROMAMBA));
    };
    let is_allowed = succeeds(low_priority(bin.join("cargo-deny")).args(["check", "licenses", "sources"]));
    report.check("licences and sources (cargo deny)", is_allowed);
    report.check("workflows (actionlint)", succeeds(&mut low_priority(bin.join("actionlint"))));
}

/// Returns the packages that `cargo publish --workspace` uploads. `cargo package --workspace` would also take the others.
fn published_packages() -> Option<Vec<String>> {
    let members = output(cargo().args(["tree", "--workspace", "--depth=0", "--prefix=none"]))?;
    let mut published = Vec::new();
    // Each line is `NAME VERSION (FOLDER)`.
    for line in members.lines().filter(|line| !line.is_empty()) {
        let (name, _) = line.split_once(' ')?;
        let folder = &line[line.find("(/")? + 1..line.rfind(')')?];
        let manifest = fs::read_to_string(format!("{folder}/Cargo.toml")).ok()?;
        if !manifest.lines().any(|line| line == "publish = false") {
            published.push(name.to_owned());
        }
    }
    Some(published)
}
