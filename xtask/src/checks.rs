//! Static checks: formatting, project rules, lints and documentation.

use crate::packages::{self, Packages};
use crate::report::Report;
use crate::run::{background_cargo, cargo, output, succeeds};
use crate::tidy;

/// Checks the formatting of the Rust code, and the project's rules.
pub(crate) fn style(report: &mut Report) {
    ensure_components();
    report.stage("format and tidy");
    report.check("format (cargo fmt --check)", succeeds(cargo().args(["fmt", "--all", "--check"])));
    report.check("tidy (cargo xtask tidy)", tidy::passes());
}

/// Runs clippy with warnings as errors.
pub(crate) fn lints(report: &mut Report, packages: Packages) {
    ensure_components();
    report.stage("clippy");
    report.check("clippy", clippy(&[&["--all-targets"], packages.arguments().as_slice()].concat()));
}

/// With all features enabled, one feature can hide a dependency that another forgets to declare, or a broken link.
/// This is slow, because each set of features compiles the dependencies again.
pub(crate) fn fewer_features(report: &mut Report) {
    report.stage("fewer features");
    let compiles = clippy(&["--package", "beamline", "--features", "tool,dashboard"]);
    report.check("build with only the features `tool` and `dashboard` (cargo clippy)", compiles);
    let mut without_features = Vec::new();
    for package in packages::WITHOUT_FEATURES {
        without_features.extend(["--package", package]);
    }
    report.check("documentation without features (cargo doc -p beamline)", rustdoc(&without_features));
}

/// Builds the documentation with all features.
pub(crate) fn documentation(report: &mut Report) {
    report.stage("documentation");
    // The library and the program `beamline` write the same files, so they take turns.
    for targets in ["--bins", "--lib"] {
        // With an example, the dependencies have the features that clippy has already checked them with.
        let arguments = [Packages::All.arguments().as_slice(), &[targets, "--example", "render_chart"]].concat();
        report.check(&format!("documentation (cargo doc {targets})"), rustdoc(&arguments));
    }
}

fn clippy(arguments: &[&str]) -> bool {
    succeeds(background_cargo().arg("clippy").args(arguments).args(["--", "-D", "warnings"]))
}

fn rustdoc(arguments: &[&str]) -> bool {
    succeeds(background_cargo().env("RUSTDOCFLAGS", "-D warnings").args(["doc", "--no-deps"]).args(arguments))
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
