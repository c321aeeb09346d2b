//! `cargo xtask package`: checks what a release publishes. It uploads nothing.

use crate::report::Report;
use crate::run::{cargo, low_priority, succeeds};
use crate::tools;

/// The workspace's packages that have `publish = false`.
const UNPUBLISHED: [&str; 14] = [
    "app_a",
    "app_b",
    "article",
    "bank",
    "chat",
    "cluster_tests",
    "compat",
    "examples",
    "pricing",
    "simulator",
    "test-support",
    "tls-records",
    "whole-clusters",
    "xtask",
];

pub(crate) fn check(report: &mut Report) {
    report.stage("packages");
    let mut package = cargo();
    package.args(["package", "--workspace", "--no-verify", "--allow-dirty", "--quiet"]);
    package.args(UNPUBLISHED.map(|name| format!("--exclude={name}")));
    report.check("packages (cargo package)", succeeds(&mut package));
    let Some(bin) = tools::from_conda("release", "cargo-deny", &["cargo-deny", "actionlint"]) else {
        return report.skipped.push("cargo-deny and actionlint: needs micromamba".to_owned());
    };
    let is_allowed = succeeds(low_priority(bin.join("cargo-deny")).args(["check", "licenses", "sources"]));
    report.check("licences and sources (cargo deny)", is_allowed);
    report.check("workflow (actionlint)", succeeds(&mut low_priority(bin.join("actionlint"))));
}
