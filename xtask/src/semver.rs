//! Checks with `cargo-semver-checks` that the public API still has everything that it offered at the baseline.
//!
//! The tool would build each crate's dependencies separately, so this module gives it rustdoc's JSON instead.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::{Command, ExitCode};

use crate::report::Report;
use crate::run::{cargo, output, root, run_and_capture, succeeds, target_folder};

/// The commit whose API is promised.
const BASELINE: &str = "621c334";

/// The crates that users could reach through `beamline` at that commit. The tool cannot follow a re-export from another
/// crate, so each is checked by itself.
const CRATES: [&str; 16] = [
    "beamline",
    "beamline_cluster",
    "beamline_console",
    "beamline_doctor",
    "beamline_elixir",
    "beamline_livemd",
    "beamline_logs",
    "beamline_node",
    "beamline_observe",
    "beamline_port",
    "beamline_proto",
    "beamline_pubsub",
    "beamline_registry",
    "beamline_remsh",
    "beamline_term",
    "beamline_web",
];

/// The paths that are now re-exports from another crate. The programs in `tests/compat` check them instead.
const MOVED: [&str; 2] = ["beamline::flags", "beamline_port::Sink"];

/// JSON is an unstable format of rustdoc. Setting the variable for cargo instead would rebuild every dependency.
const RUSTDOC: &str = "#!/bin/sh\nRUSTC_BOOTSTRAP=1 exec rustdoc \"$@\"\n";
const RUSTDOC_FLAGS: &str =
    "-Zunstable-options --output-format=json --document-private-items --document-hidden-items --cap-lints=allow";

/// Runs `cargo xtask semver`.
pub(crate) fn main() -> ExitCode {
    let mut report = Report::default();
    check(&mut report);
    report.print();
    if report.failed.is_empty() { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}

pub(crate) fn check(report: &mut Report) {
    report.stage("semver");
    if output(cargo().args(["semver-checks", "--version"])).is_none() {
        report.skipped.push("public API: needs cargo-semver-checks (cargo install cargo-semver-checks)".to_owned());
        return;
    }
    let folder = target_folder().join("semver");
    if let Err(error) = document_both(&folder) {
        println!("cannot build the API descriptions: {error}");
        report.check("public API (cargo semver-checks)", false);
        return;
    }
    for name in CRATES {
        let mut command = cargo();
        command.args(["semver-checks", "--release-type=minor", "--color=never"]);
        command.arg("--baseline-rustdoc").arg(folder.join(format!("old_{name}.json")));
        command.arg("--current-rustdoc").arg(folder.join(format!("new_{name}.json")));
        let outcome = run_and_capture(&mut command);
        let findings = findings(&outcome.lines);
        let is_compatible = outcome.success || (!findings.is_empty() && findings.iter().all(is_accepted));
        report.check(&format!("public API of {name} (cargo semver-checks)"), is_compatible);
    }
}

fn document_both(folder: &Path) -> std::io::Result<()> {
    let baseline = folder.join("baseline");
    fs::create_dir_all(&baseline)?;
    let rustdoc = folder.join("rustdoc");
    fs::write(&rustdoc, RUSTDOC)?;
    fs::set_permissions(&rustdoc, fs::Permissions::from_mode(0o755))?;
    let archive = folder.join("baseline.tar");
    run(Command::new("git").current_dir(root()).args(["archive", BASELINE, "--output"]).arg(&archive))?;
    run(Command::new("tar").current_dir(&baseline).arg("-xf").arg(&archive))?;
    for (prefix, workspace) in [("old", baseline), ("new", root())] {
        let mut doc = cargo();
        doc.current_dir(workspace).args(["doc", "--workspace", "--all-features", "--no-deps", "--lib", "--quiet"]);
        run(doc.env("RUSTDOC", &rustdoc).env("RUSTDOCFLAGS", RUSTDOC_FLAGS).env("CARGO_TARGET_DIR", target_folder()))?;
        for name in CRATES {
            let built = target_folder().join(format!("doc/{name}.json"));
            fs::rename(built, folder.join(format!("{prefix}_{name}.json")))?;
        }
    }
    Ok(())
}

fn run(command: &mut Command) -> std::io::Result<()> {
    if succeeds(command) { Ok(()) } else { Err(std::io::Error::other(format!("{:?} failed", command.get_program()))) }
}

/// One item that failed a lint.
struct Finding<'a> {
    lint: &'a str,
    item: &'a str,
}

/// Reads the tool's report, in which each `--- failure LINT: ..` is followed by `Failed in:` and indented items.
fn findings(lines: &[String]) -> Vec<Finding<'_>> {
    let mut findings = Vec::new();
    let mut lint = None;
    for line in lines {
        if line.starts_with("--- ") {
            lint = line.strip_prefix("--- failure ").and_then(|rest| rest.split(':').next());
        } else if let Some(lint) = lint
            && let Some(item) = line.strip_prefix("  ").filter(|item| !item.starts_with(' '))
        {
            findings.push(Finding { lint, item });
        }
    }
    findings
}

/// Hidden and moved items still compile.
fn is_accepted(finding: &Finding<'_>) -> bool {
    // The tool counts a hidden trait as sealed.
    let is_hidden_trait = finding.lint == "trait_newly_sealed" && finding.item.contains("beamline_observe::");
    finding.lint.ends_with("doc_hidden") || is_hidden_trait || MOVED.iter().any(|path| finding.item.contains(path))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn accepts_only_hidden_and_moved_items() {
        let report = "--- failure struct_now_doc_hidden: pub struct is now #[doc(hidden)] ---\n\n\
                      Description:\n        ref: a link\n\nFailed in:\n  struct Execute in file a.rs:1\n\n\
                      --- failure struct_missing: pub struct removed or renamed ---\n\nFailed in:\n  \
                      struct beamline::flags::NodeFlags, previously in file b.rs:2\n  \
                      struct beamline::Error, previously in file c.rs:3\n     Summary 2 major checks failed";
        let lines: Vec<String> = report.lines().map(str::to_owned).collect();
        assert_eq!(findings(&lines).iter().map(is_accepted).collect::<Vec<_>>(), [true, true, false]);
    }
}
