//! `cargo xtask test`: runs the static checks, the build and all tests, then prints timings and totals.
//!
//! A test that cannot run on this machine records that in the file named by `BEAMLINE_SKIP_LOG` (see CONTRIBUTING.md),
//! so nothing is skipped silently.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode};
use std::thread;

use crate::assets;
use crate::checks;
use crate::fuzz;
use crate::image;
use crate::packages::Packages;
use crate::report::{Report, Runner};
use crate::run::{self, cargo, output, run_and_capture};
use crate::semver;
use crate::tools;

const USAGE: &str = "\
Check formatting, lints, documentation and project rules, then run the unit, property, golden,
real-peer and cluster tests and a few seconds of fuzzing.

When run as root on Debian, this also installs any missing tools. With CI=true, a test that is
skipped for a tool that apt can install counts as failed.

Usage: cargo xtask test [--core | --quick | --long]

  --core    Check and test only the crates in crates/, without installing anything
  --quick   Skip documentation, fuzzing, images, browsers, OTP 27 and 29, and tests that must run alone
  --long    Run only the tests that are too slow for every change, using the release images, and check
            the public API";

/// The set of tests to run.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Scope {
    Core,
    Quick,
    Full,
    Long,
}

/// The path fragment that marks a test as too slow for every run.
const LONG: &str = "::long_";
/// The test binary whose tests must not run in parallel with others.
const ALONE: &str = "alone";

impl Scope {
    fn packages(self) -> Packages {
        if self == Self::Core { Packages::Library } else { Packages::All }
    }

    /// Returns the path fragments that exclude a test from this run.
    fn excluded(self) -> &'static [&'static str] {
        match self {
            Self::Core => &[LONG, "otp27", "otp29"],
            Self::Quick => &[LONG, "otp27", "otp29", "browser::", "browser_notebook::"],
            Self::Full => &[LONG],
            Self::Long => &[],
        }
    }

    /// Returns the nextest filter expression for this run.
    fn filter(self) -> String {
        if self == Self::Long {
            return format!("test({LONG})");
        }
        let mut parts: Vec<String> = self.excluded().iter().map(|part| format!("test({part})")).collect();
        if self == Self::Quick {
            parts.push(format!("binary({ALONE})"));
        }
        format!("not ({})", parts.join(" or "))
    }
}

pub(crate) fn main(arguments: &[&str]) -> ExitCode {
    let scope = match arguments {
        [] => Scope::Full,
        ["--core"] => Scope::Core,
        ["--quick"] => Scope::Quick,
        ["--long"] => Scope::Long,
        ["--help" | "-h"] => {
            println!("{USAGE}");
            return ExitCode::SUCCESS;
        }
        _ => {
            eprintln!("{USAGE}");
            return ExitCode::from(2);
        }
    };
    let ci = std::env::var("CI").is_ok_and(|value| value == "true" || value == "1");
    let mut report = Report::default();

    // Installing is mostly waiting for the network and the disk, and only the tests need the tools.
    let installer = thread::spawn(move || {
        if scope != Scope::Core {
            tools::install(scope == Scope::Quick);
        }
    });
    match scope {
        Scope::Core | Scope::Quick => {
            checks::lints(&mut report, scope.packages());
            report.skipped.push("documentation: not part of this run".to_owned());
        }
        Scope::Full => {
            checks::lints(&mut report, scope.packages());
            checks::documentation(&mut report);
        }
        Scope::Long => semver::check(&mut report),
    }
    let is_built = build(&mut report, scope);
    report.stage("tools");
    if installer.join().is_err() {
        report.check("tool installation", false);
    }
    let fuzz_build = (scope == Scope::Full).then(|| thread::spawn(fuzz::build_when_idle));
    if is_built {
        tests(&mut report, scope);
    } else {
        report.check("test build", false);
    }
    if let Some(fuzz_build) = fuzz_build {
        report.stage("fuzzing");
        // If that build failed, the check repeats it and reports why.
        let _ = fuzz_build.join();
        fuzz::check(&mut report);
    }
    if ci && scope != Scope::Core {
        report.forbid_skips(tools::installable);
    }
    report.print();
    if report.failed.is_empty() { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}

/// Builds the tests, and the binaries and images that cluster tests start.
fn build(report: &mut Report, scope: Scope) -> bool {
    report.stage("build");
    // Use one command. Binaries built without the tests would get different features and be compiled twice.
    if !run::succeeds(cargo().args(["build", "--all-targets", "--quiet"]).args(scope.packages().arguments())) {
        return false;
    }
    if matches!(scope, Scope::Core | Scope::Quick) || !image::has_docker() {
        return true;
    }
    report.stage("images");
    let images = if scope == Scope::Long { image::build() } else { image::build_for_tests() };
    if let Err(error) = &images {
        println!("cannot build the images: {error}");
    }
    images.is_ok()
}

fn tests(report: &mut Report, scope: Scope) {
    let log = skip_log();
    report.stage("tests");
    if output(cargo().args(["nextest", "--version"])).is_some() {
        let mut command = cargo();
        command.args(["nextest", "run", "--no-fail-fast", "--no-tests=pass"]).args(scope.packages().arguments());
        command.args(["--color=never", "--status-level=all", "--final-status-level=fail", "-E", &scope.filter()]);
        // Most tests spend their time waiting for other nodes, so run two per core.
        let cores = thread::available_parallelism().map_or(1, usize::from);
        command.arg(format!("--test-threads={}", 2 * cores));
        run_tests(report, Runner::Nextest, &mut command, &log, scope);
    } else {
        cargo_tests(report, &log, scope);
    }
    if scope != Scope::Long {
        report.stage("doctests");
        let mut command = cargo();
        command.args(["test", "--doc", "--no-fail-fast"]).args(scope.packages().arguments());
        run_tests(report, Runner::Cargo, &mut command, &log, scope);
    }
    if !scope.excluded().is_empty() {
        report.skipped.push(format!("tests with {} in their path: not part of this run", scope.excluded().join(", ")));
    }
    report.read_skips(&fs::read_to_string(&log).unwrap_or_default());
}

/// Runs the tests without nextest. The tests in `tests/tests/alone` need the whole machine, so they run one at a time.
fn cargo_tests(report: &mut Report, log: &Path, scope: Scope) {
    let filters: Vec<&str> = match scope {
        Scope::Long => vec![LONG],
        _ => scope.excluded().iter().flat_map(|part| ["--skip", part]).collect(),
    };
    let mut runs: Vec<(&[&str], &[&str])> =
        vec![(&["--lib", "--bins", "--test", "it", "--test", "hostile_memory"], &[])];
    if matches!(scope, Scope::Full | Scope::Long) {
        runs.push((&["--test", ALONE], &["--test-threads=1"]));
    }
    for (targets, extra_arguments) in runs {
        let mut command = cargo();
        command.args(["test", "--no-fail-fast"]).args(scope.packages().arguments()).args(targets);
        command.arg("--").args(&filters).args(extra_arguments);
        run_tests(report, Runner::Cargo, &mut command, log, scope);
    }
}

fn run_tests(report: &mut Report, runner: Runner, command: &mut Command, log: &Path, scope: Scope) {
    command.env("BEAMLINE_SKIP_LOG", log).envs(assets::variables());
    if matches!(scope, Scope::Core | Scope::Quick) {
        command.env("PROPTEST_CASES", "64");
    }
    let failed = report.failed.len();
    let outcome = run_and_capture(command);
    outcome.lines.iter().for_each(|line| report.read_line(runner, line));
    if !outcome.success && report.failed.len() == failed {
        // The runner failed without naming a test.
        report.failed.push("a test binary crashed or did not compile (see above)".to_owned());
    }
}

fn skip_log() -> PathBuf {
    let folder = run::root().join("target");
    let log = folder.join("skipped.txt");
    // Remove the previous run's log, so that its entries are not counted again.
    let _ = fs::create_dir_all(folder);
    let _ = fs::remove_file(&log);
    log
}
