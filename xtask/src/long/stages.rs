//! The stages of the long run. Each can also run alone.

use std::process::Command;

use super::{arm, newest};
use crate::report::{Report, Runner};
use crate::run::cargo;
use crate::runner::{self, Binaries, Selection};
use crate::scope::{Scope, WITH_POSTGRES};
use crate::{bench, checks, compile_fail, image, manual, platforms, release, tools};

pub(super) struct Stage {
    pub(super) name: &'static str,
    pub(super) purpose: &'static str,
    pub(super) run: fn(&mut Report),
}

/// Tests come first, starting with those that share the first tier's build.
pub(super) const STAGES: [Stage; 14] = [
    Stage { name: "tests", purpose: "The long tests that need no image, and OTP 28", run: tests },
    Stage { name: "postgres-13", purpose: "Stored entities on the oldest server", run: |report| postgres(report, 13) },
    Stage { name: "postgres-18", purpose: "Stored entities on the newest server", run: |report| postgres(report, 18) },
    Stage { name: "cargo-test", purpose: "A plain `cargo test`", run: cargo_test },
    Stage { name: "failover", purpose: "The failover times; needs a quiet machine", run: failover },
    Stage { name: "newest-dependencies", purpose: "The library's tests without our lock file", run: newest::check },
    Stage { name: "images", purpose: "The release images, on Docker and Kubernetes", run: images },
    Stage { name: "targets", purpose: "The tests' speed targets; needs a quiet machine", run: targets },
    Stage { name: "compile-fail", purpose: "The compile errors for common mistakes", run: compile_fail::check },
    Stage { name: "manual", purpose: "The manual's examples, with the features that they name", run: manual::check },
    Stage { name: "features", purpose: "The library with each feature alone", run: checks::fewer_features },
    Stage { name: "macos", purpose: "The workspace, compiled for macOS", run: platforms::check_workspace },
    Stage { name: "arm", purpose: "The codecs and a bank for Linux on Arm, emulated", run: arm::check },
    Stage { name: "package", purpose: "The crates' packages, licences and the workflows", run: release::check },
];

fn tests(report: &mut Report) {
    let mut selection = Selection { binaries: Binaries::WithoutAlone, ..Selection::of(Scope::Long) };
    selection.filters.extend(["--skip", arm::TESTS]);
    build_and_test(report, &selection);
}

fn postgres(report: &mut Report, version: u8) {
    let Some(programs) = tools::postgres(version) else {
        return report.skipped.push(format!("tests with PostgreSQL {version}: {}", tools::NEEDS_MICROMAMBA));
    };
    let filters = WITH_POSTGRES.into();
    let variables = vec![("BEAMLINE_POSTGRES_BIN", programs)];
    build_and_test(report, &Selection { filters, variables, ..Selection::of(Scope::Long) });
}

fn images(report: &mut Report) {
    if !image::has_docker() {
        let needs = "needs docker on Linux; install Docker with Compose, and join the group `docker`";
        return report.skipped.push(format!("release images: {needs}"));
    }
    match image::build() {
        Ok(()) => build_and_test(report, &Selection { binaries: Binaries::OnlyAlone, ..Selection::of(Scope::Long) }),
        Err(error) => report.failed.push(format!("cannot build the images: {error}")),
    }
}

fn build_and_test(report: &mut Report, selection: &Selection) {
    if runner::build(report, Scope::Long) {
        runner::tests(report, selection);
    }
}

/// Unlike nextest, it runs a package's tests in one process.
fn cargo_test(report: &mut Report) {
    runner::run_tests(report, Runner::Cargo, cargo().args(["test", "--no-fail-fast"]), Scope::Long);
}

fn failover(report: &mut Report) {
    benchmark(report, bench::failover(&[]));
}

fn targets(report: &mut Report) {
    benchmark(report, bench::speed_targets(&[]));
}

fn benchmark(report: &mut Report, tests: Option<Command>) {
    match tests {
        Some(mut tests) => runner::run_tests(report, Runner::Cargo, tests.arg("--show-output"), Scope::Long),
        None => report.check("build", false),
    }
}
