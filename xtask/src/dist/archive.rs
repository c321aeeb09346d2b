//! Packs the `beamline` tool as a tar file and a Debian package.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use super::{Platform, copy};
use crate::image::io_error;
use crate::run::{cargo, on_path, output, root, succeeds};

const DOCUMENTS: [&str; 4] = ["README.md", "CHANGELOG.md", "LICENSE-APACHE", "LICENSE-MIT"];

/// The files under `share` in which shells look for completions.
const COMPLETIONS: [(&str, &str, &str); 3] = [
    ("bash", "bash-completion/completions", "beamline"),
    ("fish", "fish/vendor_completions.d", "beamline.fish"),
    ("zsh", "zsh/vendor-completions", "_beamline"),
];

/// Writes a platform's archives to `packages`, using `staging` for their contents. Returns the tar file.
pub(super) fn pack(
    program: &Path,
    version: &str,
    platform: Platform,
    staging: &Path,
    packages: &Path,
) -> Result<PathBuf, String> {
    fs::create_dir_all(packages).map_err(|error| io_error(packages, &error))?;
    let name = folder_name(version, platform);
    let archive = packages.join(format!("{name}.tar.gz"));
    let prefix = staging.join(&name);
    lay_out(program, platform, &prefix)?;
    let mut tar = Command::new("tar");
    let owner = if cfg!(target_os = "linux") { ["--owner=0", "--group=0"] } else { ["--uid=0", "--gid=0"] };
    // The tar of macOS would add sparse entries and `._` files, which other programs do not unpack as intended.
    tar.arg("-czf").arg(&archive).args(owner).arg("--format=ustar").env("COPYFILE_DISABLE", "1");
    run(tar.arg("-C").arg(staging).arg(name))?;

    let Some(architecture) = platform.debian else { return Ok(archive) };
    if !on_path("dpkg-deb") {
        println!("Skipping the Debian package: dpkg-deb is missing; install dpkg");
        return Ok(archive);
    }
    let tree = staging.join("debian");
    write(&tree.join("DEBIAN"), "control", &control_file(version, architecture))?;
    fs::rename(&prefix, tree.join("usr")).map_err(|error| io_error(&prefix, &error))?;
    reset_modes(&tree)?;
    let package = packages.join(debian_name(version, architecture));
    run(Command::new("dpkg-deb").args(["--root-owner-group", "-Zxz", "--build"]).arg(tree).arg(package))?;
    Ok(archive)
}

/// Returns the name of a tar file's only folder, which is also that of the file. mise finds the system and the processor in it.
/// For `cargo binstall`, the manifest of `beamline` has the same pattern.
pub(super) fn folder_name(version: &str, platform: Platform) -> String {
    format!("beamline-{version}-{platform}")
}

/// Returns the name of a Debian package's file. GitHub would rename one with the tilde of a pre-release.
pub(super) fn debian_name(version: &str, architecture: &str) -> String {
    format!("beamline_{version}_{architecture}.deb")
}

/// Copies the tool's files to their places under an installation prefix.
fn lay_out(program: &Path, platform: Platform, prefix: &Path) -> Result<(), String> {
    copy(program, &prefix.join("bin/beamline"))?;
    for document in DOCUMENTS {
        copy(&root().join(document), &prefix.join("share/doc/beamline").join(document))?;
    }
    run(native_tool(program, platform).args(["man", "--out"]).arg(prefix.join("share/man/man1")))?;
    for (shell, folder, file) in COMPLETIONS {
        let script = output(native_tool(program, platform).args(["completions", shell]));
        let script = script.ok_or_else(|| format!("cannot generate the completions for {shell}"))?;
        write(&prefix.join("share").join(folder), file, &script)?;
    }
    reset_modes(prefix)
}

/// Returns a command for the tool. A cross-compiled program cannot run here, so cargo builds another one.
fn native_tool(program: &Path, platform: Platform) -> Command {
    if platform.is_host() {
        return Command::new(program);
    }
    let mut tool = cargo();
    tool.args(["run", "--package=beamline", "--features=cli", "--"]);
    tool
}

fn write(folder: &Path, file: &str, text: &str) -> Result<(), String> {
    fs::create_dir_all(folder)
        .and_then(|()| fs::write(folder.join(file), text))
        .map_err(|error| io_error(folder, &error))
}

/// Keeps the builder's umask out of an archive.
fn reset_modes(folder: &Path) -> Result<(), String> {
    run(Command::new("chmod").args(["-R", "u=rwX,go=rX"]).arg(folder))
}

fn control_file(version: &str, architecture: &str) -> String {
    // In Debian, a tilde makes a pre-release sort before its release.
    let version = version.replace('-', "~");
    format!(
        "Package: beamline\n\
         Version: {version}\n\
         Architecture: {architecture}\n\
         Maintainer: The Beamline project\n\
         Section: admin\n\
         Priority: optional\n\
         Description: shell, doctor, dashboard and notebooks for Erlang, Elixir and Rust clusters\n"
    )
}

fn run(command: &mut Command) -> Result<(), String> {
    if succeeds(command) { Ok(()) } else { Err(format!("cannot pack the tool: {command:?} failed")) }
}

#[cfg(test)]
mod tests {
    use super::super::{platform, tool_manifest};
    use super::*;

    #[test]
    fn binstall_finds_the_program_of_each_platform() {
        let manifest = fs::read_to_string(tool_manifest()).unwrap();
        for platform in platform::ALL {
            let own_table = manifest.split_once(&format!("overrides.{}]", platform.triple));
            let table = own_table.map_or(manifest.as_str(), |(_, table)| table);
            let family = if platform.is_linux() { "linux" } else { "darwin" };
            let template = |key: &str| {
                let value = table.lines().find_map(|line| line.strip_prefix(key)).unwrap().trim_matches('"');
                let value = value.replace("{ target-family }", family).replace("{ target-arch }", platform.arch);
                value.replace("{ version }", "1.2.3")
            };
            let name = folder_name("1.2.3", platform);
            assert_eq!(template("pkg-url = "), format!("{{ repo }}/releases/download/v1.2.3/{name}.tar.gz"));
            assert_eq!(template("bin-dir = "), format!("{name}/bin/beamline"));
        }
    }
}
