//! `cargo xtask platforms`: compiles for macOS and Windows from Linux. It links and runs nothing.

use std::env;
use std::path::Path;
use std::process::Command;

use crate::report::Report;
use crate::run::{low_priority, succeeds, target_folder};
use crate::tools;

const MACOS: &str = "aarch64-apple-darwin";
const WINDOWS: &str = "x86_64-pc-windows-msvc";

/// The features that have the library's system-specific code, and need no C compiler.
const FEATURES: &str = "--features=app,dns,port,stored,testing";

/// Checks the library for both systems.
pub(crate) fn check_library(report: &mut Report) {
    report.stage("library for macOS and Windows");
    let Some(mut cargo) = for_both_systems(Path::new("cargo")) else {
        return report.skipped.push(format!("library for macOS and Windows: {}", tools::NEEDS_MICROMAMBA));
    };
    cargo.args(["check", "--locked", "--package=beamline", FEATURES, "--target", MACOS, "--target", WINDOWS]);
    report.check("library for macOS and Windows (cargo xtask platforms)", succeeds(&mut cargo));
}

/// Checks every crate and test for macOS. Zig compiles their C dependencies.
pub(crate) fn check_workspace(report: &mut Report) {
    report.stage("workspace for macOS");
    let zig = tools::from_pypi("zig", &["cargo-zigbuild", "ziglang"]);
    let cargo = zig.as_ref().and_then(|bin| for_both_systems(&bin.join("cargo-zigbuild")));
    let Some((zig, mut cargo)) = zig.zip(cargo) else {
        return report.skipped.push(format!("workspace for macOS: {}, and Python with venv", tools::NEEDS_MICROMAMBA));
    };
    cargo.env("CARGO_ZIGBUILD_PYTHON_PATH", zig.join("python3"));
    cargo.args([
        "check",
        "--locked",
        "--keep-going",
        "--workspace",
        "--all-features",
        "--all-targets",
        "--target",
        MACOS,
    ]);
    report.check("workspace for macOS (cargo xtask platforms)", succeeds(&mut cargo));
}

fn for_both_systems(program: &Path) -> Option<Command> {
    with_toolchain("cross", &[&format!("rust-std-{MACOS}"), &format!("rust-std-{WINDOWS}")], program)
}

/// Returns a command that finds a Rust from conda-forge. That is installed under this name, with these further packages.
pub(crate) fn with_toolchain(name: &str, packages: &[&str], program: &Path) -> Option<Command> {
    let bin = tools::from_conda(name, "cargo", &[&["rust=1.96.0"], packages].concat())?;
    let path = env::var_os("PATH").unwrap_or_default();
    let mut command = low_priority(bin.join(program));
    command.env("CARGO", bin.join("cargo")).env("RUSTC", bin.join("rustc"));
    command.env("PATH", env::join_paths([bin].into_iter().chain(env::split_paths(&path))).ok()?);
    command.env("CARGO_TARGET_DIR", target_folder().join("platforms"));
    Some(command)
}
