//! The static checks of the Mix package in `elixir/beamline`, and of the bank's Elixir application.

use std::process::Command;

use crate::report::Report;
use crate::run::{low_priority, on_path, output, root, succeeds, target_folder};

const TELLER: &str = "apps/bank/teller";

pub(crate) fn format(report: &mut Report) {
    if !on_path("mix") {
        return report.skipped.push("mix format: needs elixir".to_owned());
    }
    if output(in_package("elixir").arg("--short-version")).is_some_and(|version| !version.starts_with("1.14.")) {
        return report.skipped.push("mix format: needs version 1.14 (later ones format types differently)".to_owned());
    }
    report.check("format (mix format)", succeeds(in_package("mix").args(["format", "--check-formatted"])));
    let mut teller = in_package("mix");
    teller.current_dir(root().join(TELLER)).args(["format", "--check-formatted"]);
    report.check(&format!("format (mix format in {TELLER})"), succeeds(&mut teller));
}

pub(crate) fn dialyzer(report: &mut Report) {
    report.stage("Dialyzer");
    if let Some(tool) = ["elixir", "dialyzer"].into_iter().find(|tool| !on_path(tool)) {
        return report.skipped.push(format!("Dialyzer: needs {tool}"));
    }
    let folder = target_folder().join("dialyzer");
    let script = root().join("xtask/dialyzer.exs");
    let compiles =
        |mix: &mut Command| succeeds(mix.args(["compile", "--warnings-as-errors"]).env("MIX_BUILD_PATH", &folder));
    let passes = compiles(&mut in_package("mix"))
        && compiles(in_package("mix").current_dir(root().join(TELLER)))
        && succeeds(in_package("elixir").arg(script).arg(&folder).arg(".dialyzer_baseline"));
    report.check("Dialyzer (cargo xtask dialyzer)", passes);
}

fn in_package(program: &str) -> Command {
    let mut command = low_priority(program);
    command.current_dir(root().join("elixir/beamline")).env("LC_ALL", "C.UTF-8");
    command
}
