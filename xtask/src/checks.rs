//! Static checks: formatting, project rules, lints and documentation.

use crate::packages::{self, Packages};
use crate::report::Report;
use crate::run::{cargo, output, succeeds};
use crate::tidy;

/// Checks the formatting, the project's rules and the lints.
pub(crate) fn lints(report: &mut Report, packages: Packages) {
    ensure_components();

    report.stage("format");
    report.check("format (cargo fmt --check)", succeeds(cargo().args(["fmt", "--all", "--check"])));

    report.stage("tidy");
    report.check("tidy (cargo xtask tidy)", tidy::passes());

    report.stage("clippy");
    report.check("clippy", clippy(&[&["--all-targets"], packages.arguments().as_slice()].concat()));
    if packages == Packages::All {
        // With all features enabled, one feature can hide a dependency that another forgets to declare.
        let compiles = clippy(&["--package", "beamline", "--features", "tool,dashboard"]);
        report.check("build with only the features `tool` and `dashboard` (cargo clippy)", compiles);
    }
}

/// Builds the documentation with all features, and as a new user does, with none.
pub(crate) fn documentation(report: &mut Report) {
    report.stage("documentation");
    report.check("documentation (cargo doc)", rustdoc(&Packages::All.arguments()));
    let mut without_features = Vec::new();
    for package in packages::WITHOUT_FEATURES {
        without_features.extend(["--package", package]);
    }
    report.check("documentation without features (cargo doc -p beamline)", rustdoc(&without_features));
}

fn clippy(arguments: &[&str]) -> bool {
    succeeds(cargo().args(["clippy", "--quiet"]).args(arguments).args(["--", "-D", "warnings"]))
}

fn rustdoc(arguments: &[&str]) -> bool {
    succeeds(cargo().env("RUSTDOCFLAGS", "-D warnings").args(["doc", "--no-deps", "--quiet"]).args(arguments))
}

/// Installs clippy and rustfmt with rustup if the toolchain lacks them.
fn ensure_components() {
    for component in ["clippy", "rustfmt"] {
        let subcommand = if component == "clippy" { "clippy" } else { "fmt" };
        if output(cargo().args([subcommand, "--version"])).is_none() {
            succeeds(std::process::Command::new("rustup").args(["component", "add", component]));
        }
    }
}
