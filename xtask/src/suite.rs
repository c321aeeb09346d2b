//! `cargo xtask test`: runs the static checks, the build and all tests, then prints timings and totals.
//!
//! A test that cannot run on this machine records that in the file named by `BEAMLINE_SKIP_LOG` (see CONTRIBUTING.md),
//! so nothing is skipped silently.

use std::fs;
use std::path::PathBuf;
use std::process::{Command, ExitCode};
use std::thread;

use rustix::process::{Resource, getrlimit, setrlimit};

use crate::packages::{Packages, TARGETS};
use crate::report::{Report, Runner};
use crate::run::{self, cargo, output, run_and_capture};
use crate::scope::{Scope, WITH_POSTGRES};
use crate::{assets, checks, compile_fail, epmds, fuzz, image, manual, mix, platforms, release, semver, tools};

const USAGE: &str = "\
Check the formatting and the project rules, then run the workspace's tests, the old programs, and
the tests with this machine's Erlang, Elixir and PostgreSQL.

When run as root on Debian, this first installs Erlang, Elixir, PostgreSQL and the other missing
tools with apt. With CI=true, a test that is skipped for a tool that apt can install counts as failed.

Usage: cargo xtask test [--core | --quick | --extended | --long]

  --core       Lint and test only the crates in crates/, without installing anything
  --quick      Try fewer random cases, and skip the tests with fixed ports
  --extended   Run the second tier instead: clippy, rustdoc and its tests, Dialyzer, OTP 27 and 29,
               browsers, images, heavy tests, fuzzing, the public API, the compile errors, and the
               library for macOS and Windows
  --long       Run only the slow tests, with OTP 28 and the release images, and compare the public API
               with every earlier release; also test stored entities with PostgreSQL 13 and 18,
               compile for macOS and with fewer features, and package the crates";

/// The test binary whose tests must not run in parallel with each other.
const ALONE: &str = "alone";

/// Most tests spend their time waiting for other nodes.
const TESTS_PER_CORE: usize = 4;

/// The oldest and the newest version that stored entities support, each with the name of its stage.
const POSTGRES_VERSIONS: [(u8, &str); 2] = [(13, "tests with PostgreSQL 13"), (18, "tests with PostgreSQL 18")];

/// Which tests run, and with which server.
struct Selection {
    filters: Vec<&'static str>,
    /// The folder of PostgreSQL's programs, if they are not this machine's.
    postgres: Option<PathBuf>,
}

impl Selection {
    fn apply(&self, command: &mut Command) {
        command.arg("--").args(&self.filters);
        if let Some(programs) = &self.postgres {
            command.env("BEAMLINE_POSTGRES_BIN", programs);
        }
    }
}

pub(crate) fn main(arguments: &[&str]) -> ExitCode {
    let scope = match arguments {
        [] => Scope::First,
        ["--core"] => Scope::Core,
        ["--quick"] => Scope::Quick,
        ["--extended"] => Scope::Extended,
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
    if scope != Scope::Core {
        tools::announce_installation(scope.is_first_tier());
    }
    Report::run(|report| {
        match scope {
            Scope::Extended => extended(report),
            _ => in_sequence(report, scope),
        }
        if scope != Scope::Core && is_ci() {
            report.forbid_skips(tools::installable);
        }
    })
}

fn is_ci() -> bool {
    std::env::var("CI").is_ok_and(|value| value == "true" || value == "1")
}

fn in_sequence(report: &mut Report, scope: Scope) {
    // Installing is mostly waiting for the network and the disk, and only the tests need the tools.
    let installer = thread::spawn(move || install(scope));
    let is_built = if scope == Scope::Long {
        semver::check_all(report);
        checks::fewer_features(report);
        manual::check(report);
        platforms::check_workspace(report);
        release::check(report);
        build(report, scope)
    } else {
        // After a small change, the build starts with one crate at a time.
        report.in_parallel(|report| build(report, scope), checks::style)
    };
    if scope == Scope::Core {
        checks::lints(report, Packages::Library);
    }
    if is_built && scope == Scope::Long {
        images(report, image::build);
    }
    report.stage("tools");
    report.failed.extend(installer.join().unwrap_or_else(|_| Err("tool installation".to_owned())).err());
    match scope {
        Scope::First | Scope::Quick => mix::format(report),
        Scope::Long => compile_fail::check(report),
        Scope::Core | Scope::Extended => {}
    }
    if is_built {
        tests(report, scope);
    }
    if is_built && scope == Scope::Long {
        other_postgres_versions(report);
    }
}

/// The static checks use the time during which the installation and the tests wait.
fn extended(report: &mut Report) {
    if !build(report, Scope::Extended) {
        return;
    }
    compile_fail::check(report);
    let installation = |report: &mut Report| {
        images(report, image::build_for_tests);
        report.stage("tools");
        report.failed.extend(install(Scope::Extended).err());
        mix::dialyzer(report);
    };
    report.in_parallel(installation, |report| {
        doctests(report, Scope::Extended);
        checks::lints(report, Packages::All);
    });
    // Cargo locks its build folder, so only checks with a folder of their own can run next to these.
    let in_build_folder = |report: &mut Report| {
        tests(report, Scope::Extended);
        checks::program_documentation(report);
        semver::check_newest(report);
    };
    report.in_parallel(in_build_folder, |report| {
        fuzz::check(report);
        platforms::check_library(report);
    });
}

fn install(scope: Scope) -> Result<(), String> {
    if scope != Scope::Core {
        tools::install(scope.is_first_tier())?;
    }
    if scope == Scope::Long {
        tools::install_otp28();
    }
    Ok(())
}

/// Builds the tests, and the binaries that cluster tests start.
fn build(report: &mut Report, scope: Scope) -> bool {
    report.stage("build");
    // Use one command. Binaries built without the tests would get different features and be compiled twice.
    let is_built = run::succeeds(cargo().arg("build").args(TARGETS).args(scope.packages().arguments()));
    report.check("build", is_built);
    is_built
}

fn images(report: &mut Report, build: fn() -> Result<(), String>) {
    if image::has_docker() {
        report.stage("images");
        report.check("images", build().inspect_err(|error| println!("cannot build the images: {error}")).is_ok());
    }
}

fn tests(report: &mut Report, scope: Scope) {
    report.stage("tests");
    selected_tests(report, scope, &Selection { filters: scope.filters(), postgres: None });
}

fn other_postgres_versions(report: &mut Report) {
    for (version, stage) in POSTGRES_VERSIONS {
        report.stage(stage);
        let Some(programs) = tools::postgres(version) else {
            report.skipped.push(format!("{stage}: needs micromamba"));
            continue;
        };
        // A test can fail with more than one version, so each failure names its own.
        let earlier = std::mem::take(&mut report.failed);
        selected_tests(report, Scope::Long, &Selection { filters: WITH_POSTGRES.into(), postgres: Some(programs) });
        for test in std::mem::replace(&mut report.failed, earlier) {
            report.failed.push(format!("{test}, with PostgreSQL {version}"));
        }
    }
}

fn selected_tests(report: &mut Report, scope: Scope, selection: &Selection) {
    // The previous run's entries must not be counted again.
    let _ = fs::remove_file(skip_log());
    allow_more_files();
    if output(cargo().args(["nextest", "--version"])).is_some() {
        nextest(report, scope, selection);
    } else {
        cargo_tests(report, scope, selection);
    }
    if scope == Scope::Core {
        doctests(report, scope);
    }
    report.read_skips(&fs::read_to_string(skip_log()).unwrap_or_default());
}

fn nextest(report: &mut Report, scope: Scope, selection: &Selection) {
    let mut command = cargo();
    command.args(["nextest", "run", "--no-fail-fast"]).args(scope.packages().arguments());
    command.args(["--color=never", "--status-level=pass", "--final-status-level=fail"]);
    let cores = thread::available_parallelism().map_or(1, usize::from);
    command.arg(format!("--test-threads={}", cores * if scope.is_first_tier() { TESTS_PER_CORE } else { 2 }));
    if scope == Scope::Quick {
        command.args(["-E", &format!("not binary({ALONE})")]);
    }
    selection.apply(&mut command);
    run_tests(report, Runner::Nextest, &mut command, scope);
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

fn doctests(report: &mut Report, scope: Scope) {
    report.stage("doctests");
    let mut command = cargo();
    command.args(["test", "--doc", "--no-fail-fast"]).args(scope.packages().arguments());
    run_tests(report, Runner::Cargo, &mut command, scope);
}

/// Runs the tests without nextest. The tests in `tests/tests/alone` need the whole machine, so they run one at a time.
fn cargo_tests(report: &mut Report, scope: Scope, selection: &Selection) {
    let mut runs: Vec<(&[&str], &[&str])> =
        vec![(&["--lib", "--bins", "--test", "it", "--test", "hostile_memory"], &[])];
    if !matches!(scope, Scope::Core | Scope::Quick) {
        runs.push((&["--test", ALONE], &["--test-threads=1"]));
    }
    for (targets, extra_arguments) in runs {
        let mut command = cargo();
        command.args(["test", "--no-fail-fast"]).args(scope.packages().arguments()).args(targets);
        selection.apply(&mut command);
        command.args(extra_arguments);
        run_tests(report, Runner::Cargo, &mut command, scope);
    }
}

fn run_tests(report: &mut Report, runner: Runner, command: &mut Command, scope: Scope) {
    command.env("BEAMLINE_SKIP_LOG", skip_log()).envs(assets::variables());
    // The default, ChaCha, is slow without optimisation.
    command.env("PROPTEST_RNG_ALGORITHM", "xs");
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
}

fn skip_log() -> PathBuf {
    run::target_folder().join("skipped.txt")
}
