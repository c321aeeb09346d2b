//! `cargo xtask bench`: builds and runs the benchmarks, which are outside the workspace.

use std::path::PathBuf;
use std::process::{Command, ExitCode, Stdio};

use crate::packages::{Packages, TARGETS};
use crate::report::Report;
use crate::run::{ALLOCATOR_SETTINGS, background_cargo, cargo, succeeds, target_folder};
use crate::{assets, timed_tests};

const MANIFEST: &str = "bench/Cargo.toml";

/// The variable that names the program for the suite `commands`. If it is set, that program is not built.
const PROGRAM: &str = "BEAMLINE_PROGRAM";

/// The driver's exit code for invalid arguments.
const USAGE_ERROR: i32 = 2;

/// The tests that measure how long a client waits in a failover.
const FAILOVER: &str = "failover::long_waits::";

/// The driver's suites. If no suite is named, all of them run, followed by the other benchmarks.
const SUITES: [&str; 24] = [
    "services",
    "streams",
    "uploads",
    "values",
    "collections",
    "servers",
    "idle",
    "http",
    "commands",
    "calls",
    "mixed",
    "oneway",
    "tls",
    "connect",
    "memory",
    "mesh",
    "names",
    "processes",
    "entities",
    "methods",
    "pubsub",
    "costs",
    "structs",
    "build",
];

/// Runs `bench [SUITE...] [OPTIONS]`.
///
/// Each benchmark fails if it misses a floor. Unknown arguments, including `--help`, are passed to the benchmark driver.
pub(crate) fn main(rest: &[&str]) -> ExitCode {
    let success = match rest {
        [name @ ("terms" | "serde")] => terms(name),
        ["stored", parts @ ..] => standalone("stored", "stored", parts),
        ["gossip", sizes @ ..] => standalone("gossip", "stored", sizes),
        ["overload"] => standalone("overload", "stored", &[]),
        ["failover", filters @ ..] => passes(failover(filters)),
        ["flapping"] => passes(flapping("600")),
        ["flapping", seconds] => passes(flapping(seconds)),
        ["targets", filters @ ..] => passes(speed_targets(filters)),
        _ => build().is_some_and(|feature| suites(feature, rest)),
    };
    if success { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}

/// Builds all implementations under comparison, and returns the feature that selects them.
fn build() -> Option<&'static str> {
    // Skip an implementation whose C library does not build on this machine. The driver reports the omission.
    ["ractor", "network"].into_iter().find(|feature| {
        let mut build = cargo();
        build.args(["build", "--release", "--manifest-path", MANIFEST, "--bins", "--features", feature]);
        succeeds(&mut build)
    })
}

/// Checks that the benchmarks compile. This leaves out the rival on ractor, whose C library takes minutes to build.
pub(crate) fn check(report: &mut Report) {
    report.stage("the benchmarks' build");
    let arguments = ["check", "--locked", "--manifest-path", MANIFEST, "--bins", "--features", "network"];
    report.check("benchmarks (cargo check)", succeeds(background_cargo().args(arguments)));
}

/// Runs the driver. Unless the arguments select a part, the other benchmarks follow, also after a miss.
fn suites(feature: &str, arguments: &[&str]) -> bool {
    let mut driver = cargo();
    driver.args(["run", "--release", "--manifest-path", MANIFEST, "--bin", "bench", "--features", feature, "--"]);
    // The suite `build` measures the compiler as users run it.
    driver.args(arguments).env_remove(ALLOCATOR_SETTINGS).stdin(Stdio::null());
    let is_partial = arguments.iter().any(|word| *word == "--help" || SUITES.contains(word));
    if (!is_partial || arguments.contains(&"commands")) && std::env::var_os(PROGRAM).is_none() {
        let Some(program) = build_program() else { return false };
        driver.env(PROGRAM, program);
    }
    let Ok(status) = driver.status().inspect_err(|error| eprintln!("xtask: cannot run {driver:?}: {error}")) else {
        return false;
    };
    if is_partial || arguments.contains(&"--quick") || status.code() == Some(USAGE_ERROR) {
        return status.success();
    }
    let results = [
        ("the suites", status.success()),
        ("terms", terms("terms")),
        ("serde", terms("serde")),
        ("stored", standalone("stored", feature, &[])),
        ("gossip", standalone("gossip", feature, &[])),
        ("overload", standalone("overload", feature, &[])),
        ("failover", passes(failover(&[]))),
        ("targets", passes(speed_targets(&[]))),
    ];
    for (name, success) in results {
        println!("{name}: {}", if success { "passed" } else { "failed" });
    }
    results.iter().all(|(_, success)| *success)
}

/// Builds the `beamline` program for release, and returns its path.
fn build_program() -> Option<PathBuf> {
    let build = ["build", "--release", "--package", "beamline", "--features", "cli", "--bin", "beamline"];
    succeeds(cargo().args(build)).then(|| target_folder().join("release/beamline"))
}

/// Runs a benchmark that has no driver. Pass the feature of the last build, or Cargo compiles Beamline again.
fn standalone(name: &str, feature: &str, parts: &[&str]) -> bool {
    let arguments = ["run", "--release", "--manifest-path", MANIFEST, "--bin", name, "--features", feature, "--"];
    succeeds(cargo().args(arguments).args(parts))
}

fn passes(tests: Option<Command>) -> bool {
    tests.is_some_and(|mut tests| succeeds(tests.args(["--quiet", "--nocapture"]).envs(assets::variables())))
}

/// Returns a command that measures all rows of the table, or those whose tests start with these names.
pub(crate) fn failover(rows: &[&str]) -> Option<Command> {
    let rows = if rows.is_empty() { &[""] } else { rows };
    let mut test = test_optimised_bank()?;
    test.args(rows.iter().map(|row| format!("{FAILOVER}{row}")));
    Some(test)
}

fn flapping(seconds: &str) -> Option<Command> {
    let mut test = test_optimised_bank()?;
    test.arg("failover::long_flapping::").env("BEAMLINE_FLAPPING_SECONDS", seconds);
    Some(test)
}

/// Builds the bank for release, and returns a command that runs cluster tests with it. The caller adds their filters.
fn test_optimised_bank() -> Option<Command> {
    let release = ["build", "--release", "--package", "bank", "--bins", "--example", "failover_bank"];
    if !succeeds(cargo().args(release)) || !build_workspace() {
        return None;
    }
    let mut test = cargo();
    test.args(["test", "--test", "it"]).args(Packages::All.arguments());
    test.args(["--", "--test-threads=1", "--include-ignored"]).env("BEAMLINE_BENCHMARK", "1");
    // The tests resolve this from the folder of their own profile.
    test.env("BEAMLINE_BANK_FOLDER", "../release");
    Some(test)
}

/// Builds the tests, and the programs that they start.
fn build_workspace() -> bool {
    succeeds(cargo().arg("build").args(TARGETS).args(Packages::All.arguments()))
}

fn terms(name: &str) -> bool {
    succeeds(cargo().args(["run", "--profile", "terms", "--manifest-path", MANIFEST, "--bin", name]))
}

/// Returns a command that runs the tests of each file with a speed target, one at a time, and enforces the targets.
pub(crate) fn speed_targets(filters: &[&str]) -> Option<Command> {
    if !build_workspace() {
        return None;
    }
    let names = timed_tests::list().inspect_err(|error| eprintln!("xtask: {error}")).ok()?;
    let mut test = cargo();
    test.args(["test", "--tests", "--no-fail-fast"]).args(Packages::All.arguments());
    test.args(["--", "--test-threads=1", "--include-ignored"]).args(filters);
    test.args(["otp27", "otp28", "otp29"].iter().flat_map(|release| ["--skip", release]));
    // These need an optimised bank.
    test.args(["--skip", FAILOVER]);
    test.args(names).env("BEAMLINE_BENCHMARK", "1");
    Some(test)
}
