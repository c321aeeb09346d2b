//! `cargo xtask image`: builds the images in `deploy/Dockerfile` from locally built static binaries. It only needs
//! cargo and a Docker engine, not a registry or a builder image.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode, Stdio};

use crate::run::{cargo, output, root, succeeds, target_folder};

const USAGE: &str = "\
Build the app-a, app-b, bank, beamline and notebook images from deploy/Dockerfile, with static binaries.

Usage: cargo xtask image [--debug]

  --debug   Use the unoptimised binaries from `cargo build` and their shared libraries. This is
            faster to build, but the images are several times larger";

/// The Dockerfile targets, which are also the image names.
const IMAGES: [&str; 5] = ["beamline", "app-a", "app-b", "bank", "notebook"];
/// The binaries and their names in the build context. `beamline` is built twice, with different features.
const PROGRAMS: [(&str, &str); 5] = [
    ("beamline", "beamline"),
    ("app_a", "app_a"),
    ("app_b", "app_b"),
    ("bank", "bank"),
    ("beamline", "beamline-with-web"),
];

/// The crates that the profile optimises for speed. The `beamline` tool in an application image is rarely used, so all
/// of it is optimised for size.
const HOT_PATH_CRATES: [&str; 6] = ["beamline-node", "beamline-term", "beamline-proto", "bytes", "papaya", "tokio"];

/// The flags for static linking. Packing keeps the relocation table from taking up a megabyte.
pub(crate) const STATIC_FLAGS: [&str; 2] = ["-Ctarget-feature=+crt-static", "-Clink-arg=-Wl,-z,pack-relative-relocs"];

/// The base image for tests, which contains shared libraries.
const LIBRARIES_IMAGE: &str = "beamline-libraries";

/// Where Debian, Fedora, openSUSE and Alpine keep their trusted CAs. The images need them to verify a hosted database.
const CA_BUNDLES: [&str; 4] = [
    "/etc/ssl/certs/ca-certificates.crt",
    "/etc/pki/ca-trust/extracted/pem/tls-ca-bundle.pem",
    "/etc/ssl/ca-bundle.pem",
    "/etc/ssl/cert.pem",
];

pub(crate) fn main(arguments: &[&str]) -> ExitCode {
    let built = match arguments {
        [] | ["--debug"] if !cfg!(target_os = "linux") => {
            Err("this needs Linux; to build in Docker, run: docker compose -f deploy/compose.yaml build".to_owned())
        }
        [] => build(),
        ["--debug"] => build_debug(),
        ["--help" | "-h"] => {
            println!("{USAGE}");
            return ExitCode::SUCCESS;
        }
        _ => {
            eprintln!("{USAGE}");
            return ExitCode::from(2);
        }
    };
    match built {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("image: {error}");
            ExitCode::FAILURE
        }
    }
}

/// Returns whether a Docker engine is reachable that can run this machine's programs.
pub(crate) fn has_docker() -> bool {
    cfg!(target_os = "linux")
        && output(Command::new("docker").args(["info", "--format", "{{.ServerVersion}}"])).is_some()
}

/// Builds the small, static release images.
pub(crate) fn build() -> Result<(), String> {
    build_programs(&host_triple()?, &context())?;
    build_images("scratch")
}

/// Builds images with the debug binaries from `cargo build --workspace --all-features`.
pub(crate) fn build_debug() -> Result<(), String> {
    if !succeeds(cargo().args(["build", "--workspace", "--all-features"]).args(crate::packages::TARGETS)) {
        return Err("the build failed".to_owned());
    }
    build_for_tests()
}

/// Builds images like [`build_debug`], but from existing binaries. This takes a few seconds.
pub(crate) fn build_for_tests() -> Result<(), String> {
    let context = context();
    fs::create_dir_all(&context).map_err(|error| io_error(&context, &error))?;
    for (program, name) in PROGRAMS {
        // Most of a debug binary is debug information.
        let (from, to) = (target_folder().join("debug").join(program), context.join(name));
        if !succeeds(Command::new("strip").arg("-o").arg(&to).arg(&from)) {
            return Err(format!("cannot strip {}", from.display()));
        }
    }
    import_libraries(&context.join("beamline"))?;
    build_images(LIBRARIES_IMAGE)
}

/// Creates an image that has the program's shared libraries at their original paths.
fn import_libraries(program: &Path) -> Result<(), String> {
    let needed = output(Command::new("ldd").arg(program)).ok_or("cannot run ldd")?;
    let libraries = needed.split_whitespace().filter(|word| word.starts_with('/'));
    let mut tar = Command::new("tar");
    tar.args(["--create", "--dereference", "--absolute-names"]).args(libraries).stdout(Stdio::piped());
    let mut tar = tar.spawn().map_err(|error| format!("tar: {error}"))?;
    let mut import = Command::new("docker");
    import.args(["import", "-", LIBRARIES_IMAGE]).stdout(Stdio::null());
    let imported = tar
        .stdout
        .take()
        .is_some_and(|libraries| import.stdin(libraries).status().is_ok_and(|status| status.success()));
    if tar.wait().is_ok_and(|status| status.success()) && imported {
        Ok(())
    } else {
        Err("docker could not import the libraries".to_owned())
    }
}

/// Builds every target of the Dockerfile on this base image.
fn build_images(base: &str) -> Result<(), String> {
    let context = context();
    add_files(&context)?;
    if !has_docker() {
        return Err(format!(
            "cannot reach a Docker engine (the build context is in {}); run `docker info` for details",
            context.display()
        ));
    }
    for image in IMAGES {
        let mut docker = Command::new("docker");
        // Every engine includes the classic builder, whereas BuildKit needs a plugin.
        docker.env("DOCKER_BUILDKIT", "0").args(["build", "--quiet", "--build-arg", &format!("BASE={base}")]);
        if !succeeds(docker.args(["--target", image, "--tag", image]).arg(&context)) {
            return Err(format!("docker could not build {image}"));
        }
    }
    println!("Images:");
    for image in IMAGES {
        let size = output(Command::new("docker").args(["image", "inspect", "--format", "{{.Size}}", image]));
        let bytes: u64 = size.and_then(|size| size.trim().parse().ok()).unwrap_or_default();
        println!("  {image:<10} {:>5.1} MB", bytes as f64 / 1e6);
    }
    println!("Start them all: docker compose -f deploy/compose.yaml up");
    Ok(())
}

/// Returns the Docker build context. It cannot be `target/image`, which cargo uses for the `image` profile.
fn context() -> PathBuf {
    root().join("target/deploy")
}

/// Returns the host's target triple. Passing it explicitly stops cargo from applying the static linking flags to build
/// scripts and proc macros.
fn host_triple() -> Result<String, String> {
    let version = output(Command::new("rustc").arg("-vV")).ok_or("cannot run rustc")?;
    let line = version.lines().find_map(|line| line.strip_prefix("host: "));
    line.map(str::to_owned).ok_or_else(|| "`rustc -vV` did not print a host triple".to_owned())
}

/// Builds the static binaries and copies them into the build context.
fn build_programs(target: &str, context: &Path) -> Result<(), String> {
    println!("Building static binaries ...");
    fs::create_dir_all(context).map_err(|error| io_error(context, &error))?;
    let built = target_folder().join(target).join("image");
    // Build the tool separately, with fewer features. In an application image it is only used to query nodes.
    let tool = ["-p", "beamline", "--no-default-features", "--features", "beamline/tool"].map(str::to_owned);
    let for_size = HOT_PATH_CRATES.map(|package| format!("--config=profile.image.package.{package}.opt-level='z'"));
    let tool = [&tool[..], &for_size].concat();
    // Build everything else together, so that shared dependencies are compiled once.
    let rest =
        ["-p", "app_a", "-p", "app_b", "-p", "bank", "-p", "beamline", "--features", "beamline/cli"].map(str::to_owned);
    let (tool_programs, rest_programs) = PROGRAMS.split_at(1);
    for (packages, programs) in [(&tool[..], tool_programs), (&rest, rest_programs)] {
        let mut build = cargo();
        build.args(["build", "--profile", "image", "--target", target]).args(packages);
        build.env("CARGO_ENCODED_RUSTFLAGS", STATIC_FLAGS.join("\u{1f}"));
        if !succeeds(&mut build) {
            return Err("the build failed".to_owned());
        }
        for (program, name) in programs {
            let from = built.join(program);
            fs::copy(&from, context.join(name)).map_err(|error| io_error(&from, &error))?;
        }
    }
    Ok(())
}

/// Adds the Dockerfile, user database, CA certificates and notebooks to the build context.
fn add_files(context: &Path) -> Result<(), String> {
    add_ca_bundle(context)?;
    let notebooks = context.join("deploy/notebooks");
    fs::create_dir_all(&notebooks).map_err(|error| io_error(&notebooks, &error))?;
    for file in ["deploy/passwd", "deploy/group", "deploy/notebooks/cluster.livemd"] {
        let from = root().join(file);
        fs::copy(&from, context.join(file)).map_err(|error| io_error(&from, &error))?;
    }
    let to = context.join("Dockerfile");
    fs::write(&to, dockerfile_without_builder()?).map_err(|error| io_error(&to, &error))
}

/// Returns the stages that assemble the images, with their files taken from the context. The classic builder would run
/// the stage `build` even if nothing used it.
fn dockerfile_without_builder() -> Result<String, String> {
    let path = root().join("deploy/Dockerfile");
    let text = fs::read_to_string(&path).map_err(|error| io_error(&path, &error))?;
    let start = text.find("FROM ${BASE}").ok_or("deploy/Dockerfile has no stage that starts from BASE")?;
    Ok(format!("ARG BASE\n{}", text[start..].replace("--from=build /out/", "")))
}

/// Adds the CAs that this machine trusts to the build context.
fn add_ca_bundle(context: &Path) -> Result<(), String> {
    let Some(from) = CA_BUNDLES.iter().map(Path::new).find(|path| path.is_file()) else {
        return Err(
            "this machine has no CA certificates for the images; install the package ca-certificates".to_owned()
        );
    };
    let to = context.join("ca-certificates.crt");
    // The bundle can be read-only, and so would its last copy be.
    let _ = fs::remove_file(&to);
    fs::copy(from, &to).map(drop).map_err(|error| io_error(from, &error))
}

/// Describes a failed file operation.
pub(crate) fn io_error(path: &Path, error: &std::io::Error) -> String {
    format!("{}: {error}", path.display())
}
