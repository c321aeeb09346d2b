//! Checks with `cargo-semver-checks` that the public API still has everything that it offered at the baseline.
//!
//! The tool would build each crate's dependencies separately, so this module gives it rustdoc's JSON instead. The same run of
//! rustdoc checks the documentation of every library.

use std::fs;
use std::io::Error;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::thread;

use crate::packages::WITH_TEST_FEATURES;
use crate::report::Report;
use crate::run::{background_cargo, cargo, low_priority, output, root, run_and_capture, succeeds, target_folder};
use crate::{checks, tools};

/// The commits whose API is promised, oldest first, with the crates that each made reachable through `beamline`. The tool
/// cannot follow a re-export from another crate, so each is checked by itself.
const BASELINES: [(&str, &[&str]); 7] = [
    (
        "621c334",
        &[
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
        ],
    ),
    ("3f16e63", &["beamline_entities", "beamline_flags", "beamline_presence", "beamline_service"]),
    ("d994f9c7", &["beamline_app", "beamline_methods", "beamline_stored"]),
    ("6bcbdaee", &[]),
    ("e65ff472", &[]),
    ("2d1a66b1", &[]),
    ("32ea49bd", &[]),
];

/// The paths that are now re-exports from another crate. The programs in `tests/compat` check them instead.
const MOVED: [&str; 4] =
    ["beamline::flags", "beamline_port::Sink", "strategy::service::ServiceError", "strategy::service::SslOptions"];

/// Writes JSON for the crates in `CRATES`, and runs the command in `OTHERS` for the rest. JSON is an unstable format, and
/// allowing that for cargo instead would rebuild every dependency.
const RUSTDOC: &str = r#"#!/bin/sh
JSON="-Zunstable-options --output-format=json --document-private-items --document-hidden-items"
for name in $CRATES; do
    case "$*" in *"--crate-name $name "*) RUSTC_BOOTSTRAP=1 exec rustdoc "$@" $JSON ;; esac
done
exec "$OTHERS" "$@"
"#;

/// The features that today's workspace adds to dependencies from which most others are built.
const ADDED_FEATURES: [(&str, &str); 4] =
    [("rustix", "time"), ("rustix", "use-libc-auxv"), ("serde", "rc"), ("serde_json", "float_roundtrip")];

/// Compares with the newest baseline. It has all items of the older ones, except those that were hidden in between.
pub(crate) fn check_newest(report: &mut Report) {
    check_from(report, BASELINES.len() - 1);
}

pub(crate) fn check_all(report: &mut Report) {
    check_from(report, 0);
}

fn check_from(report: &mut Report, first: usize) {
    report.stage("documentation of the libraries");
    let current = target_folder().join("semver/current");
    let mut doc = checks::cargo_doc();
    let described = describe(doc.env("OTHERS", "rustdoc"), &crates_of(BASELINES.len() - 1), &current);
    report.check("documentation and public API (cargo xtask semver)", described.is_ok());
    if let Err(error) = described {
        return println!("cannot build the documentation: {error}");
    }
    report.stage("public API");
    for (index, (commit, _)) in BASELINES.iter().enumerate().skip(first) {
        let crates = crates_of(index);
        // Each of these builds leaves a core idle at times.
        let installer = thread::spawn(tools::semver_checks);
        let baseline = describe_commit(commit, &crates);
        let Ok(Some(tool)) = installer.join() else { return report.check("public API (installing the tool)", false) };
        let Ok(baseline) = baseline.inspect_err(|error| println!("cannot build the API descriptions: {error}")) else {
            return report.check("public API (cargo xtask semver)", false);
        };
        for name in crates {
            let file = format!("{name}.json");
            let passes = is_compatible(&tool, &baseline.join(&file), &current.join(&file));
            report.check(&format!("public API of {name} at {commit} (cargo xtask semver)"), passes);
        }
    }
}

fn is_compatible(tool: &Path, baseline: &Path, current: &Path) -> bool {
    let mut command = low_priority(tool);
    command.args(["semver-checks", "--release-type=minor", "--color=never"]);
    command.arg("--baseline-rustdoc").arg(baseline);
    command.arg("--current-rustdoc").arg(current);
    let outcome = run_and_capture(&mut command);
    let findings = findings(&outcome.lines);
    outcome.success || (!findings.is_empty() && findings.iter().all(is_accepted))
}

fn crates_of(baseline: usize) -> Vec<&'static str> {
    BASELINES[..=baseline].iter().flat_map(|(_, crates)| crates.iter().copied()).collect()
}

/// Returns the folder with a commit's descriptions. They only change with the toolchain, so they are cached.
fn describe_commit(commit: &str, crates: &[&str]) -> std::io::Result<PathBuf> {
    let toolchain = output(cargo().arg("--version")).unwrap_or_default();
    let folder =
        tools::writable_cache().join(format!("api-{commit}-{}", toolchain.split(' ').nth(1).unwrap_or_default()));
    if crates.iter().all(|name| folder.join(format!("{name}.json")).is_file()) {
        return Ok(folder);
    }
    let source = target_folder().join("semver").join(commit);
    let archive = source.with_extension("tar");
    fs::create_dir_all(&source)?;
    run(Command::new("git").current_dir(root()).args(["archive", commit, "--output"]).arg(&archive))?;
    run(Command::new("tar").current_dir(&source).arg("-xf").arg(&archive))?;
    share_dependencies(&source.join("Cargo.toml"), commit)?;
    let mut doc = background_cargo();
    doc.current_dir(source).args(["doc", "--no-deps"]).env("RUSTDOCFLAGS", "--cap-lints=allow");
    describe(doc.env("OTHERS", "true"), crates, &folder)?;
    Ok(folder)
}

/// Gives an old workspace today's profile and features, so that it can use the dependencies that are already built.
fn share_dependencies(manifest: &Path, commit: &str) -> std::io::Result<()> {
    let text = fs::read_to_string(manifest)?;
    let (workspace, _) = text.split_once("[profile.").ok_or(Error::other("no profile"))?;
    // With the same version, Cargo would mistake one workspace's crates for the other's.
    let version = workspace.lines().find(|line| line.starts_with("version = ")).ok_or(Error::other("no version"))?;
    let marked = format!("\n{}+{commit}\"", version.trim_end_matches('"'));
    let today = fs::read_to_string(root().join("Cargo.toml"))?;
    let mut shared = workspace.replacen(&format!("\n{version}"), &marked, 1);
    for (name, feature) in ADDED_FEATURES {
        if let Some(line) = shared.lines().find(|line| line.starts_with(&format!("{name} = "))) {
            shared =
                shared.replacen(line, &line.replacen(" features = [", &format!(" features = [{feature:?}, "), 1), 1);
        }
    }
    for table in today.split("[profile.").filter(|table| table.starts_with("dev")) {
        shared.extend(["[profile.", table]);
    }
    fs::write(manifest, shared)
}

/// Runs a `cargo doc` command, and writes rustdoc's JSON for these crates into `folder`.
fn describe(doc: &mut Command, crates: &[&str], folder: &Path) -> std::io::Result<()> {
    fs::create_dir_all(folder)?;
    let rustdoc = target_folder().join("semver/rustdoc");
    fs::write(&rustdoc, RUSTDOC)?;
    fs::set_permissions(&rustdoc, fs::Permissions::from_mode(0o755))?;
    for name in crates {
        // Cargo skips rustdoc if this page is up to date, and we would then get no JSON.
        let _ = fs::remove_file(target_folder().join(format!("doc/{name}/index.html")));
    }
    doc.args(["--keep-going", "--workspace", "--all-features", "--lib", WITH_TEST_FEATURES]);
    run(doc.env("CRATES", crates.join(" ")).env("RUSTDOC", &rustdoc).env("CARGO_TARGET_DIR", target_folder()))?;
    for name in crates {
        let built = target_folder().join(format!("doc/{name}.json"));
        fs::copy(&built, folder.join(format!("{name}.json")))?;
        // A file that stayed could be taken for that of the next workspace.
        fs::remove_file(built)?;
    }
    Ok(())
}

fn run(command: &mut Command) -> std::io::Result<()> {
    if succeeds(command) {
        Ok(())
    } else {
        Err(Error::other(format!("{:?} failed", command.get_args().collect::<Vec<_>>().join(" ".as_ref()))))
    }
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
