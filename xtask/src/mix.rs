//! The static checks of the Mix package in `elixir/beamline`, of the bank's Elixir application and of the tools' scripts.

use std::process::Command;

use crate::report::Report;
use crate::run::{low_priority, on_path, output, root, succeeds, target_folder};

const TELLER: &str = "apps/bank/teller";
const SCRIPTS: &str = "tools/scripts";

pub(crate) fn format(report: &mut Report) {
    let Some(version) = elixir_version() else {
        return report.skipped.push("mix format: needs elixir; run `apt install elixir` on Debian 12".to_owned());
    };
    if !version.starts_with("1.14.") {
        return report.skipped.push(
            "mix format: needs version 1.14 (later ones format types differently); get it with mise or asdf".to_owned(),
        );
    }
    report.check("format (mix format)", succeeds(in_package("mix").args(["format", "--check-formatted"])));
    for folder in [TELLER, SCRIPTS] {
        let mut mix = in_package("mix");
        mix.current_dir(root().join(folder)).args(["format", "--check-formatted"]);
        report.check(&format!("format (mix format in {folder})"), succeeds(&mut mix));
    }
}

pub(crate) fn dialyzer(report: &mut Report) {
    report.stage("Dialyzer");
    if elixir_version().is_none() || !on_path("dialyzer") {
        return report
            .skipped
            .push("Dialyzer: needs elixir and dialyzer; run `apt install elixir erlang-dialyzer`".to_owned());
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

/// A shim of asdf or mise is on the `PATH` even if no version is selected.
fn elixir_version() -> Option<String> {
    output(in_package("elixir").arg("--short-version"))
}

fn in_package(program: &str) -> Command {
    let mut command = low_priority(program);
    command.current_dir(root().join("elixir/beamline")).env("LC_ALL", "C.UTF-8");
    command
}
