//! Checks that the public API still has everything that the last release offered.

use crate::report::Report;
use crate::run::{cargo, output, succeeds};

/// The commit whose API is promised.
const BASELINE: &str = "621c334";

/// The crates that users could reach through `beamline` at that commit. The tool cannot follow a re-export from another
/// crate, so each is checked by itself.
const PACKAGES: [&str; 16] = [
    "beamline",
    "beamline-cluster",
    "beamline-console",
    "beamline-doctor",
    "beamline-elixir",
    "beamline-livemd",
    "beamline-logs",
    "beamline-node",
    "beamline-observe",
    "beamline-port",
    "beamline-proto",
    "beamline-pubsub",
    "beamline-registry",
    "beamline-remsh",
    "beamline-term",
    "beamline-web",
];

pub(crate) fn check(report: &mut Report) {
    report.stage("semver");
    if output(cargo().args(["semver-checks", "--version"])).is_none() {
        report.skipped.push("public API: needs cargo-semver-checks (cargo install cargo-semver-checks)".to_owned());
        return;
    }
    let mut command = cargo();
    command.args(["semver-checks", "--baseline-rev", BASELINE, "--release-type", "minor", "--all-features"]);
    for package in PACKAGES {
        command.args(["--package", package]);
    }
    report.check("public API (cargo semver-checks)", succeeds(&mut command));
}
