//! `cargo xtask dist`: builds programs that run without a Rust toolchain, and lists their checksums.

mod archive;
pub(crate) mod draft;
mod platform;
mod trial;

use std::fs;
use std::path::{self, Path, PathBuf};
use std::process::{Command, ExitCode};

use self::platform::Platform;
use crate::image::{STATIC_FLAGS, io_error};
use crate::run::{cargo, on_path, output, root, succeeds, target_folder};

const USAGE: &str = "\
Build programs that run without Rust. They are written to target/packages, with a SHA256SUMS file.

Usage: cargo xtask dist [--manifest-path FILE] [--target TRIPLE]...

  --manifest-path FILE   Build this crate's programs as plain executables
                         [default: the beamline tool, as a tar file and a Debian package]
  --target TRIPLE        Build for this target, or fail [default: every target that can be built here]

If this machine can run the tool, it is unpacked again, and must start a node and answer a call.

Without --target, the command prints why it skips a platform. In a release script, name each target,
so that a missing tool is an error. To build for another platform, run `rustup target add` first.

  Platform       Target                     Cross-compiling also needs
  linux-x86_64   x86_64-unknown-linux-gnu   apt install crossbuild-essential-amd64
  linux-aarch64  aarch64-unknown-linux-gnu  apt install crossbuild-essential-arm64
  macos-x86_64   x86_64-apple-darwin        a Mac
  macos-aarch64  aarch64-apple-darwin       a Mac

Linux programs are linked statically, which needs glibc 2.36 or later on the build machine and replaces
your RUSTFLAGS. A static program that resolves host names needs Beamline's feature `dns`. macOS programs
use the system's libraries and are not notarised.";

const CHECKSUMS: &str = "SHA256SUMS";

#[derive(Default)]
struct Options {
    /// The manifest of a user's crate.
    manifest: Option<PathBuf>,
    platforms: Vec<Platform>,
}

pub(crate) fn main(arguments: &[&str]) -> ExitCode {
    if let ["--help" | "-h"] = arguments {
        println!("{USAGE}");
        return ExitCode::SUCCESS;
    }
    match parse(arguments).map(|options| run(&options, &target_folder())) {
        Ok(Ok(())) => ExitCode::SUCCESS,
        Ok(Err(error)) => {
            eprintln!("dist: {error}");
            ExitCode::FAILURE
        }
        Err(error) => {
            eprintln!("dist: {error}\n\n{USAGE}");
            ExitCode::from(2)
        }
    }
}

fn parse(arguments: &[&str]) -> Result<Options, String> {
    let mut options = Options::default();
    for option in arguments.chunks(2) {
        match option {
            ["--manifest-path", file] => {
                options.manifest = Some(path::absolute(file).map_err(|error| io_error(Path::new(file), &error))?);
            }
            ["--target", triple] => options.platforms.push(Platform::from_triple(triple)?),
            _ => return Err(format!("invalid arguments `{}`", option.join(" "))),
        }
    }
    Ok(options)
}

fn run(options: &Options, target: &Path) -> Result<(), String> {
    let is_tool = options.manifest.is_none();
    let manifest = options.manifest.clone().unwrap_or_else(tool_manifest);
    let version = version(&manifest)?;
    let (packages, staging) = (target.join("packages"), target.join("staging"));
    for platform in Platform::select(&options.platforms)? {
        println!("Building for {platform} ...");
        // Programs from an earlier build must not be packed again.
        let _ = fs::remove_dir_all(&staging);
        let mut install = install_command(&manifest, platform, is_tool);
        // Otherwise cargo advises adding the staging folder to the PATH.
        install.env("PATH", format!("{}:{}/bin", std::env::var("PATH").unwrap_or_default(), staging.display()));
        if !succeeds(install.arg("--target-dir").arg(target).arg("--root").arg(&staging)) {
            return Err(format!("the build for {platform} failed"));
        }
        for name in file_names(&staging.join("bin"))? {
            let program = staging.join("bin").join(&name);
            if is_tool {
                let archive = archive::pack(&program, &version, platform, &staging, &packages)?;
                if platform.is_host() {
                    trial::run(&archive, &version, &staging.join("trial"))?;
                }
            } else {
                copy(&program, &packages.join(format!("{name}-{version}-{platform}")))?;
            }
        }
    }
    print!("\nIn {}:\n{}", packages.display(), write_checksums(&packages)?);
    Ok(())
}

fn tool_manifest() -> PathBuf {
    root().join("crates/beamline/Cargo.toml")
}

/// Returns a crate's version. This also creates its lock file if it has none.
fn version(manifest: &Path) -> Result<String, String> {
    let tree = output(cargo().args(["tree", "--depth=0", "--manifest-path"]).arg(manifest)).unwrap_or_default();
    let version = tree.split_whitespace().nth(1).and_then(|word| word.strip_prefix('v'));
    version.map(str::to_owned).ok_or_else(|| {
        format!("cannot read the crate {0}; run `cargo tree --manifest-path {0}` for the reason", manifest.display())
    })
}

/// Returns the build command. Unlike `cargo build`, `cargo install` collects a crate's programs in one folder.
fn install_command(manifest: &Path, platform: Platform, is_tool: bool) -> Command {
    let mut install = cargo();
    install.args(["install", "--locked", "--no-track", "--target", platform.triple]);
    install.arg("--path").arg(manifest.with_file_name("."));
    if is_tool {
        install.args(["--profile=image", "--features=cli"]);
    } else {
        install.env("CARGO_PROFILE_RELEASE_STRIP", "true");
    }
    if platform.is_linux() {
        install.env("CARGO_ENCODED_RUSTFLAGS", STATIC_FLAGS.join("\u{1f}")).envs(platform.cross_linker());
    }
    install
}

/// Writes and returns the checksums of all files in a folder, so that builds from several machines can be combined.
fn write_checksums(folder: &Path) -> Result<String, String> {
    let names = file_names(folder)?.into_iter().filter(|name| name != CHECKSUMS);
    let (program, options) = if on_path("sha256sum") { ("sha256sum", None) } else { ("shasum", Some("-a256")) };
    let sums = output(Command::new(program).args(options).args(names).current_dir(folder));
    let sums = sums.ok_or_else(|| format!("cannot compute the checksums in {}: {program} failed", folder.display()))?;
    fs::write(folder.join(CHECKSUMS), &sums).map_err(|error| io_error(folder, &error))?;
    Ok(sums)
}

fn file_names(folder: &Path) -> Result<Vec<String>, String> {
    let entries = fs::read_dir(folder).map_err(|error| io_error(folder, &error))?;
    let files = entries.flatten().filter(|entry| entry.path().is_file());
    let mut names: Vec<String> = files.map(|entry| entry.file_name().to_string_lossy().into_owned()).collect();
    names.sort();
    Ok(names)
}

/// Copies a file, and creates the folders that lead to the copy.
fn copy(from: &Path, to: &Path) -> Result<(), String> {
    let copied = to.parent().map_or(Ok(()), fs::create_dir_all).and_then(|()| fs::copy(from, to));
    copied.map(drop).map_err(|error| format!("cannot copy {} to {}: {error}", from.display(), to.display()))
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use std::env::consts::ARCH;

    use super::*;

    #[test]
    fn builds_a_static_program_with_its_checksum() {
        let folder = tempfile::tempdir().expect("a folder");
        let manifest = folder.path().join("Cargo.toml");
        fs::write(&manifest, "[package]\nname = 'tea'\nversion = '1.2.3'\nedition = '2024'\n").expect("a file");
        fs::create_dir(folder.path().join("src")).expect("a folder");
        let source = r#"fn main() { print!("{}", std::fs::read_to_string("/proc/self/maps").unwrap()) }"#;
        fs::write(folder.path().join("src/main.rs"), source).expect("a file");
        let host = Platform::from_triple(&format!("{ARCH}-unknown-linux-gnu")).expect("a platform");

        run(&Options { manifest: Some(manifest), platforms: vec![host] }, &folder.path().join("target"))
            .expect("a build");

        let (packages, name) = (folder.path().join("target/packages"), format!("tea-1.2.3-linux-{ARCH}"));
        let mapped = output(&mut Command::new(packages.join(&name))).expect("the program should run");
        assert!(mapped.contains(&name) && !mapped.contains("libc."), "{mapped}");
        let mut check = Command::new("sha256sum");
        check.args(["--check", CHECKSUMS]).env("LC_ALL", "C").current_dir(packages);
        assert_eq!(output(&mut check), Some(format!("{name}: OK\n")));
    }
}
