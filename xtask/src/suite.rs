//! `cargo xtask test`: runs the static checks, the build and all tests, then prints timings and totals.

use std::process::ExitCode;
use std::thread;

use crate::packages::Packages;
use crate::report::Report;
use crate::runner::{self, Selection};
use crate::scope::Scope;
use crate::{bench, book, checks, compile_fail, documented, fuzz, image, long, mix, platforms, tools};

const USAGE: &str = "\
Check the formatting and the project rules, then run the workspace's tests, and the tests
with this machine's Erlang, Elixir and PostgreSQL.

When run as root on Debian, this first installs Erlang, Elixir, PostgreSQL and the other missing
tools with apt. It neither starts nor enables their services. With CI=true, a test that is skipped
for a tool that apt can install counts as failed.

Usage: cargo xtask test [--core | --quick | --extended | --long [STAGE...] | FILTER...]

  FILTER       Build, and run only the tests that have this text in their path. That leaves the
               long tests out, unless a filter has `long_` in it.
  --core       Lint and test only the crates in crates/, without installing anything
  --quick      Try fewer random cases, and skip the tests with fixed ports
  --extended   Run the second tier instead: clippy, rustdoc and its tests, Dialyzer, OTP 27 and 29,
               browsers, images, heavy tests, the examples, fuzzing, the last release's docs, the
               compile errors, the book, the feature `tool`, the benchmarks' build, and the library
               for macOS and Windows
  --long       Run the slow tests and checks instead, stage by stage; see `--long --help`";

pub(crate) fn main(arguments: &[&str]) -> ExitCode {
    let scope = match arguments {
        [] => Scope::First,
        ["--core"] => return Report::run(core),
        ["--quick"] => Scope::Quick,
        ["--extended"] => Scope::Extended,
        ["--long", stages @ ..] => return long::main(stages),
        ["--help" | "-h"] => {
            println!("{USAGE}");
            return ExitCode::SUCCESS;
        }
        filters if !filters.iter().any(|filter| filter.starts_with('-')) => {
            return Report::run(|report| matching_tests(report, filters));
        }
        _ => {
            eprintln!("{USAGE}");
            return ExitCode::from(2);
        }
    };
    tools::announce_installation(scope.is_first_tier());
    Report::run(|report| {
        match scope {
            Scope::Extended => extended(report),
            _ => first_tier(report, scope),
        }
        runner::forbid_skips_in_ci(report);
    })
}

/// Installs nothing and runs no static check, so that a second run takes seconds.
fn matching_tests(report: &mut Report, filters: &[&str]) {
    let selection = Selection::matching(filters);
    if !runner::build(report, selection.scope) {
        return;
    }
    report.stage("tests");
    runner::tests(report, &selection);
    if report.passed == 0 && report.failed.is_empty() && report.skipped.is_empty() {
        report.failed.push(format!("no test has `{}` in its path", filters.join("` or `")));
    }
}

fn core(report: &mut Report) {
    let is_built = report.in_parallel(|report| runner::build(report, Scope::Core), checks::style);
    checks::lints(report, Packages::Library);
    if is_built {
        tests(report, Scope::Core);
        runner::doctests(report, Scope::Core);
    }
}

fn first_tier(report: &mut Report, scope: Scope) {
    // Installing is mostly waiting for the network and the disk, and only the tests need the tools.
    let installer = thread::spawn(|| tools::install(true));
    // After a small change, the build starts with one crate at a time.
    let is_built = report.in_parallel(|report| runner::build(report, scope), checks::style);
    report.stage("tools");
    report.failed.extend(installer.join().unwrap_or_else(|_| Err("tool installation".to_owned())).err());
    mix::format(report);
    if is_built {
        tests(report, scope);
    }
}

/// The static checks use the time during which the installation and the tests wait.
fn extended(report: &mut Report) {
    if !runner::build(report, Scope::Extended) {
        return;
    }
    compile_fail::check(report);
    checks::long_tests_are_ignored(report);
    book::check(report);
    let installation = |report: &mut Report| {
        images(report);
        report.stage("tools");
        report.failed.extend(tools::install(false).err());
        mix::dialyzer(report);
    };
    report.in_parallel(installation, |report| {
        runner::doctests(report, Scope::Extended);
        checks::lints(report, Packages::All);
        checks::small_tool(report);
    });
    // Cargo locks its build folder, so only checks with a folder of their own can run next to these.
    let in_build_folder = |report: &mut Report| {
        tests(report, Scope::Extended);
        documented::check(report);
        checks::documentation(report);
    };
    report.in_parallel(in_build_folder, |report| {
        fuzz::check(report);
        bench::check(report);
        platforms::check_library(report);
    });
}

fn images(report: &mut Report) {
    if image::has_docker() {
        report.stage("images");
        let built = image::build_for_tests().inspect_err(|error| println!("cannot build the images: {error}"));
        report.check("images", built.is_ok());
    }
}

fn tests(report: &mut Report, scope: Scope) {
    report.stage("tests");
    runner::tests(report, &Selection::of(scope));
}
