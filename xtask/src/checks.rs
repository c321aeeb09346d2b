//! Static checks: formatting, project rules, lints and documentation.

use crate::report::Report;
use crate::run::{cargo, output, succeeds};
use crate::tidy;

/// Runs every check and records the results in the report.
pub(crate) fn all(report: &mut Report, quick: bool) {
    ensure_components();

    report.stage("format");
    report.check("format (cargo fmt --check)", succeeds(cargo().args(["fmt", "--all", "--check"])));

    report.stage("tidy");
    report.check("tidy (cargo xtask tidy)", tidy::passes());

    report.stage("clippy");
    let clippy = succeeds(
        cargo()
            .args(["clippy", "--workspace", "--all-targets", "--all-features", "--quiet"])
            .args(["--", "-D", "warnings"]),
    );
    report.check("clippy", clippy);
    // With all features enabled, one feature can hide a dependency that another forgets to declare.
    let tool_only = ["clippy", "-p", "beamline", "--no-default-features", "--features", "tool", "--quiet"];
    let compiles = succeeds(cargo().args(tool_only).args(["--", "-D", "warnings"]));
    report.check("build with only the `tool` feature (cargo clippy)", compiles);

    if quick {
        report.skipped.push("documentation: skipped by --quick".to_owned());
        return;
    }
    report.stage("documentation");
    let docs = succeeds(cargo().env("RUSTDOCFLAGS", "-D warnings").args([
        "doc",
        "--workspace",
        "--no-deps",
        "--all-features",
        "--quiet",
    ]));
    report.check("documentation (cargo doc)", docs);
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
