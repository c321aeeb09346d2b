//! Builds the tests, and runs them with nextest or `cargo test`.
//!
//! A test that cannot run on this machine records that in the file named by `BEAMLINE_SKIP_LOG` (see CONTRIBUTING.md),
//! so nothing is skipped silently.

use std::fs;
use std::path::PathBuf;
use std::process::Command;
use std::thread;

use rustix::process::{Resource, getrlimit, setrlimit};

use crate::report::{Report, Runner};
use crate::run::{self, cargo, output, run_and_capture};
use crate::scope::{LONG, Scope};
use crate::{assets, epmds, tools};

/// The test binary whose tests must not run in parallel with each other.
const ALONE: &str = "alone";

/// Most tests spend their time waiting for other nodes.
const TESTS_PER_CORE: usize = 4;

/// Which tests run, and with which programs.
pub(crate) struct Selection<'a> {
    pub(crate) scope: Scope,
    pub(crate) filters: Vec<&'a str>,
    pub(crate) binaries: Binaries,
    /// The paths of programs that are not this machine's usual ones.
    pub(crate) variables: Vec<(&'static str, PathBuf)>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Binaries {
    All,
    OnlyAlone,
    WithoutAlone,
}

impl<'a> Selection<'a> {
    pub(crate) fn of(scope: Scope) -> Self {
        let binaries = if matches!(scope, Scope::Core | Scope::Quick) { Binaries::WithoutAlone } else { Binaries::All };
        Selection { scope, filters: scope.filters(), binaries, variables: Vec::new() }
    }

    /// Selects the tests whose path has one of these texts. A short text must not start hours of long tests.
    pub(crate) fn matching(texts: &[&'a str]) -> Self {
        let mut filters = texts.to_vec();
        if texts.iter().any(|text| text.contains(LONG.trim_start_matches(':'))) {
            filters.push("--include-ignored");
        } else {
            filters.extend(["--skip", LONG]);
        }
        Selection { filters, ..Selection::of(Scope::Extended) }
    }

    fn apply(&self, command: &mut Command) {
        command.args(self.scope.packages().arguments()).arg("--").args(&self.filters);
        command.envs(self.variables.iter().cloned());
    }
}

/// Builds the tests, and the binaries that cluster tests start.
pub(crate) fn build(report: &mut Report, scope: Scope) -> bool {
    report.stage("build");
    // Use one command. Binaries built without the tests would get different features and be compiled twice.
    let is_built = run::succeeds(cargo().arg("build").args(scope.targets()).args(scope.packages().arguments()));
    // A build is no test, so a stage whose tests were all skipped has no pass.
    if !is_built {
        report.failed.push("build".to_owned());
    }
    is_built
}

pub(crate) fn tests(report: &mut Report, selection: &Selection) {
    if output(cargo().args(["nextest", "--version"])).is_some() {
        nextest(report, selection);
    } else {
        cargo_tests(report, selection);
    }
}

fn nextest(report: &mut Report, selection: &Selection) {
    let scope = selection.scope;
    let mut command = cargo();
    // Without `--tests`, it would build every example.
    command.args(["nextest", "run", "--tests", "--no-fail-fast"]);
    command.args(["--color=never", "--status-level=pass", "--final-status-level=fail"]);
    let cores = thread::available_parallelism().map_or(1, usize::from);
    command.arg(format!("--test-threads={}", cores * if scope.is_first_tier() { TESTS_PER_CORE } else { 2 }));
    command.arg("-E").arg(match selection.binaries {
        Binaries::All => "all()".to_owned(),
        Binaries::OnlyAlone => format!("binary({ALONE})"),
        Binaries::WithoutAlone => format!("not binary({ALONE})"),
    });
    selection.apply(&mut command);
    run_tests(report, Runner::Nextest, &mut command, scope);
}

/// Runs the tests without nextest. The tests in `tests/tests/alone` need the whole machine, so they run one at a time.
fn cargo_tests(report: &mut Report, selection: &Selection) {
    let mut runs: Vec<(&[&str], &[&str])> = Vec::new();
    if selection.binaries != Binaries::OnlyAlone {
        runs.push((&["--lib", "--bins", "--test", "it", "--test", "hostile_memory"], &[]));
    }
    if selection.binaries != Binaries::WithoutAlone {
        runs.push((&["--test", ALONE], &["--test-threads=1"]));
    }
    for (targets, extra_arguments) in runs {
        let mut command = cargo();
        command.args(["test", "--no-fail-fast"]).args(targets);
        selection.apply(&mut command);
        command.args(extra_arguments);
        run_tests(report, Runner::Cargo, &mut command, selection.scope);
    }
}

pub(crate) fn doctests(report: &mut Report, scope: Scope) {
    report.stage("doctests");
    let mut command = cargo();
    command.args(["test", "--doc", "--no-fail-fast"]).args(scope.packages().arguments());
    run_tests(report, Runner::Cargo, &mut command, scope);
}

/// Runs a test command, and records its results, its skips and the epmds that it leaves behind.
pub(crate) fn run_tests(report: &mut Report, runner: Runner, command: &mut Command, scope: Scope) {
    prepare(command);
    // An idle scheduler that spins takes the CPU from other tests. Unlike `ERL_FLAGS`, Rust nodes do not read these.
    for release in 25..=29 {
        command.env(format!("ERL_OTP{release}_FLAGS"), "+sbwt none +sbwtdcpu none +sbwtdio none");
    }
    if matches!(scope, Scope::Core | Scope::Quick) {
        command.env("PROPTEST_CASES", "64");
    }
    let failed = report.failed.len();
    let earlier_epmds = epmds::running(&skip_log());
    let outcome = run_and_capture(command);
    outcome.lines.iter().for_each(|line| report.read_line(runner, line));
    if !outcome.success && report.failed.len() == failed {
        // The runner failed without naming a test.
        report.failed.push("a test binary crashed or did not compile (see above)".to_owned());
    }
    report.failed.extend(epmds::running(&skip_log()).difference(&earlier_epmds).cloned());
    report.read_skips(&fs::read_to_string(skip_log()).unwrap_or_default());
}

/// Gives a test command its assets and an empty skip log.
fn prepare(command: &mut Command) {
    // The previous run's entries must not be counted again.
    let _ = fs::remove_file(skip_log());
    allow_more_files();
    command.env("BEAMLINE_SKIP_LOG", skip_log()).envs(assets::variables());
    command.env("BEAMLINE_OLD_PROGRAMS", tools::writable_cache().join("programs"));
}

pub(crate) fn forbid_skips_in_ci(report: &mut Report) {
    if std::env::var("CI").is_ok_and(|value| value == "true" || value == "1") {
        report.forbid_skips(tools::installable);
    }
}

fn skip_log() -> PathBuf {
    run::target_folder().join("skipped.txt")
}

/// A shell on macOS allows 256 open files, and a test cluster can need more.
fn allow_more_files() {
    const WANTED: u64 = 10_240;
    let mut limit = getrlimit(Resource::Nofile);
    limit.current = limit.current.map(|current| current.max(WANTED).min(limit.maximum.unwrap_or(u64::MAX)));
    if let Err(error) = setrlimit(Resource::Nofile, limit) {
        println!("cannot raise the limit on open files: {error}");
    }
}
