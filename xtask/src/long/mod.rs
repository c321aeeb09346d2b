//! `cargo xtask test --long`: runs the slow tests and checks in named stages, and resumes after those that have passed.

mod arm;
mod newest;
mod progress;
mod stages;

use std::process::ExitCode;

use self::progress::Progress;
use self::stages::{STAGES, Stage};
use crate::report::Report;
use crate::run::{root, target_folder};
use crate::{runner, tools};

const USAGE: &str = "\
Run the slow tests and checks. Without a name, this runs each stage that has not yet passed on this
commit. A named stage always runs. A pass only counts while the checkout has no uncommitted changes.

Usage: cargo xtask test --long [STAGE...]
";

pub(crate) fn main(names: &[&str]) -> ExitCode {
    if let ["--help" | "-h"] = names {
        println!("{}", usage());
        return ExitCode::SUCCESS;
    }
    if let Some(unknown) = names.iter().find(|name| STAGES.iter().all(|stage| stage.name != **name)) {
        eprintln!("xtask: unknown stage `{unknown}`\n\n{}", usage());
        return ExitCode::from(2);
    }
    tools::announce_installation(false);
    Report::run(|report| {
        report.stage("tools");
        report.failed.extend(tools::install(false).err());
        tools::install_otp28();
        run_stages(report, &STAGES, names, &Progress::new(root(), target_folder().join("long")));
    })
}

fn usage() -> String {
    let mut text = USAGE.to_owned();
    for stage in &STAGES {
        text += &format!("\n  {:<21}{}", stage.name, stage.purpose);
    }
    text
}

fn run_stages(report: &mut Report, stages: &[Stage], names: &[&str], progress: &Progress) {
    for stage in stages.iter().filter(|stage| names.is_empty() || names.contains(&stage.name)) {
        report.stage(stage.name);
        let results = match progress.earlier_pass(stage.name) {
            Some(results) if names.is_empty() => {
                println!("It has passed on this commit. To repeat it: cargo xtask test --long {}", stage.name);
                results
            }
            _ => progress.record(stage.name, |results| {
                (stage.run)(results);
                runner::forbid_skips_in_ci(results);
            }),
        };
        // An interrupted run prints no summary.
        println!("Stage {}: {} passed, {} failed", stage.name, results.passed, results.failed.len());
        report.add(stage.name, results);
    }
}

#[cfg(test)]
mod tests;
