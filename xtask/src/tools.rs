//! Installs the programs that the tests use. Erlang, Elixir and epmd come from apt. Newer releases come from two Debian
//! chroots, created with debootstrap in `/var/cache/beamline`, and from conda-forge.

use std::fs;
use std::io::IsTerminal;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode};
use std::time::Duration;

use crate::run::{files, on_path, output, succeeds, target_folder};
use crate::{apt, assets};

/// How long a user has to read the notice before the installation starts.
const TIME_TO_CANCEL: Duration = Duration::from_secs(10);

/// Each required program and the Debian package that provides it.
const PACKAGES: [(&str, &str); 16] = [
    ("erl", "erlang-base"),
    ("epmd", "erlang-base"),
    ("erlc", "erlang-dev"),
    ("elixir", "elixir"),
    ("dialyzer", "erlang-dialyzer"),
    ("debootstrap", "debootstrap"),
    ("ip", "iproute2"),
    ("nft", "nftables"),
    ("dnsmasq", "dnsmasq-base"),
    ("knotd", "knot"),
    ("sqlite3", "sqlite3"),
    ("chromium", "chromium"),
    ("chromedriver", "chromium-driver"),
    ("Xvfb", "xvfb"),
    // For libFuzzer.
    ("g++", "g++"),
    // For the Java node.
    ("javac", "default-jdk-headless"),
];

/// The packages that the first tier of tests does not need.
const EXTENDED_PACKAGES: [&str; 7] =
    ["chromium", "chromium-driver", "debootstrap", "erlang-dialyzer", "erlang-observer", "g++", "xvfb"];

/// Each required library: its name in the skip log, its Debian package, and a path that the package installs.
const LIBRARIES: [(&str, &str, &str); 6] = [
    ("libei", "erlang-dev", "/usr/lib/libei.a"),
    ("jinterface", "erlang-jinterface", "/usr/share/java/OtpErlang.jar"),
    ("mnesia", "erlang-mnesia", "/usr/share/doc/erlang-mnesia"),
    ("observer", "erlang-observer", "/usr/share/doc/erlang-observer"),
    ("pgbouncer", "pgbouncer", "/usr/sbin/pgbouncer"),
    ("sshd", SSH_SERVER, "/usr/sbin/sshd"),
];

const OLDEST_POSTGRES: u32 = 13;

const SSH_SERVER: &str = "openssh-server";

/// While this file exists, Debian does not start the system's SSH service, even if the user finishes an interrupted
/// installation by hand. The tests start a private one.
const NO_SSH_SERVICE: &str = "/etc/ssh/sshd_not_to_be_run";

/// Each Debian release and the name that tests use for its Erlang version.
const CHROOTS: [(&str, &str); 2] = [("trixie", "otp27"), ("sid", "otp29")];

/// The packages that a chroot needs. debootstrap installs them in its last step.
const CHROOT_PACKAGES: &str = "erlang-base,erlang-crypto,erlang-parsetools,elixir";

/// The cache folder for chroots and other tools.
pub(crate) const CACHE: &str = "/var/cache/beamline";

/// The end of a skip's line, for a check that needs [`from_conda`].
pub(crate) const NEEDS_MICROMAMBA: &str = "needs micromamba; install it from conda-forge";

/// Installs packages from PyPI into a folder of the cache, unless it has the first one's program. Returns its `bin`.
pub(crate) fn from_pypi(name: &str, packages: &[&str]) -> Option<PathBuf> {
    let folder = writable_cache().join(name);
    let bin = folder.join("bin");
    let install = || {
        succeeds(Command::new("python3").args(["-m", "venv"]).arg(&folder))
            && succeeds(Command::new(bin.join("pip")).args(["install", "--quiet"]).args(packages))
    };
    if bin.join(packages.first()?).is_file() || install() {
        return Some(bin);
    }
    println!("cannot install {name}: it requires python3 with venv, and access to PyPI");
    // A partial installation could be mistaken for a complete one.
    let _ = fs::remove_dir_all(folder);
    None
}

/// Installs packages from conda-forge into a folder of the cache, unless it has the program. Returns its `bin`.
pub(crate) fn from_conda(name: &str, program: &str, packages: &[&str]) -> Option<PathBuf> {
    let folder = writable_cache().join(name);
    let mut micromamba = Command::new("micromamba");
    micromamba.args(["create", "--yes", "--quiet", "--channel=conda-forge", "--prefix"]).arg(&folder).args(packages);
    let bin = folder.join("bin");
    (bin.join(program).is_file() || succeeds(&mut micromamba)).then_some(bin)
}

/// Installs Debian's packages for a stage of the long run. Without apt and root, it does nothing.
pub(crate) fn from_apt(packages: &[&str]) -> Result<(), String> {
    if !can_install() {
        return Ok(());
    }
    println!("installing {}", packages.join(", "));
    apt::update();
    apt::install(&Vec::from_iter(packages.iter().map(|package| (*package).to_owned())))
}

/// Installs OTP 28 with Elixir 1.19, for the long tests.
pub(crate) fn install_otp28() {
    if !is_root() || from_conda("otp28", "elixir", &["erlang=28", "elixir=1.19"]).is_none() {
        println!("cannot install OTP 28 in {CACHE}: it requires micromamba and root");
    }
}

/// Installs a major version of PostgreSQL for the long tests, and returns the folder of its programs.
pub(crate) fn postgres(version: u8) -> Option<PathBuf> {
    from_conda(&format!("postgres{version}"), "initdb", &[&format!("postgresql={version}")])
}

/// Returns a folder for results that take long to compute. It outlives the checkout, unless the user has no home.
pub(crate) fn writable_cache() -> PathBuf {
    if is_root() {
        return CACHE.into();
    }
    let in_home = std::env::home_dir().map(|home| home.join(".cache/beamline-xtask"));
    in_home.filter(|folder| fs::create_dir_all(folder).is_ok()).unwrap_or_else(|| target_folder().join("cache"))
}

pub(crate) fn main() -> ExitCode {
    if let Err(error) = install(false) {
        println!("{error}");
        return ExitCode::FAILURE;
    }
    install_otp28();
    let missing = missing_packages(false);
    if missing.is_empty() && CHROOTS.iter().all(|(suite, _)| is_complete(&chroot(suite))) {
        println!("All tools are installed.");
        return ExitCode::SUCCESS;
    }
    println!("Some tools are missing. Tests that need them will be skipped.");
    ExitCode::FAILURE
}

/// Returns whether a missing tool could have been installed. `tool` is the text after "needs" in the skip log, and
/// starts with the name of a program or library, `otp27` or `otp29`.
pub(crate) fn installable(tool: &str) -> bool {
    let word = tool.split([' ', ',', ';', '(']).next().unwrap_or_default();
    let mut programs = PACKAGES.iter().chain(assets::packages());
    programs.any(|(program, _)| *program == word)
        || LIBRARIES.iter().any(|(name, ..)| *name == word)
        || CHROOTS.iter().any(|(_, name)| *name == word)
        || ["postgres", "pg_repack"].contains(&word)
}

/// Prints what [`install`] will install with apt. Call it before the build, whose output would bury the notice.
pub(crate) fn announce_installation(quick: bool) {
    let missing = missing_packages(quick);
    if missing.is_empty() || !can_install() {
        return;
    }
    println!(
        "You are root, so this command will install Erlang, Elixir, PostgreSQL and other tools, if they are missing:"
    );
    println!("  {} install {}", apt::PROGRAM, missing.join(" "));
    println!("Their services stay stopped and disabled.");
    if std::io::stdout().is_terminal() {
        println!(
            "To install nothing, press Ctrl-C within {} s, and run it as an ordinary user.",
            TIME_TO_CANCEL.as_secs()
        );
        std::thread::sleep(TIME_TO_CANCEL);
    }
}

fn can_install() -> bool {
    on_path(apt::PROGRAM) && is_root()
}

/// Installs missing tools, or with `quick` only those of the first tier. System packages require Debian and root.
pub(crate) fn install(quick: bool) -> Result<(), String> {
    if !quick && is_root() {
        from_pypi("kubernetes-validate", &["kubernetes-validate"]);
    }
    let installed = install_programs(quick);
    if !quick {
        assets::unpack();
    }
    installed
}

fn install_programs(quick: bool) -> Result<(), String> {
    let missing = missing_packages(quick);
    let chroots: Vec<&str> =
        CHROOTS.iter().map(|(suite, _)| *suite).filter(|suite| !quick && !is_complete(&chroot(suite))).collect();
    if missing.is_empty() && chroots.is_empty() {
        println!("all required packages are installed");
        return Ok(());
    }
    println!("missing: {}", Vec::from_iter(missing.iter().map(String::as_str).chain(chroots.clone())).join(", "));
    if !can_install() {
        println!("cannot install them without apt and root, so tests that need them will be skipped");
        return Ok(());
    }
    if missing.iter().any(|package| package == SSH_SERVER) {
        println!("creating {NO_SSH_SERVICE}, so that this machine does not start to accept logins");
        if let Err(error) = fs::create_dir_all("/etc/ssh").and_then(|()| fs::write(NO_SSH_SERVICE, "")) {
            println!("cannot create it, so nothing is installed: {error}");
            return Ok(());
        }
    }
    let mut installed = Ok(());
    if !missing.is_empty() {
        apt::update();
        // Before the update, apt may not have known the version of PostgreSQL.
        installed = apt::install(&missing_packages(quick));
    }
    for suite in chroots {
        if let Err(reason) = create_chroot(suite) {
            println!("cannot create the {suite} chroot: {reason}");
        }
    }
    installed
}

fn missing_packages(quick: bool) -> Vec<String> {
    let assets = if quick { &[] } else { assets::packages() };
    let all = PACKAGES.iter().chain(assets);
    let mut packages: Vec<_> = all.filter(|(program, _)| !on_path(program)).map(|(_, package)| *package).collect();
    packages.extend(LIBRARIES.iter().filter(|(.., path)| !Path::new(path).exists()).map(|(_, package, _)| *package));
    if !has_postgres() {
        packages.push("postgresql");
    }
    packages.retain(|package| !quick || !EXTENDED_PACKAGES.contains(package));
    packages.sort_unstable();
    packages.dedup();
    let repack = if quick { None } else { missing_repack() };
    packages.into_iter().map(str::to_owned).chain(repack).collect()
}

/// Returns whether there is a server that the tests support. Debian keeps its programs out of the `PATH`.
fn has_postgres() -> bool {
    let debian = files(Path::new("/usr/lib/postgresql")).into_iter().map(|version| version.join("bin/postgres"));
    let mut servers = debian.chain([PathBuf::from("postgres")]);
    servers.any(|server| output(Command::new(server).arg("--version")).is_some_and(|text| is_supported_postgres(&text)))
}

fn is_supported_postgres(version: &str) -> bool {
    let major = version.split(|character: char| !character.is_ascii_digit()).find_map(|part| part.parse::<u32>().ok());
    major.is_some_and(|major| major >= OLDEST_POSTGRES)
}

/// Returns the package of `pg_repack` unless it is installed. Its name has the version of Debian's PostgreSQL.
fn missing_repack() -> Option<String> {
    let dependencies = output(Command::new("apt-cache").args(["depends", "postgresql"]))?;
    let version: u8 =
        dependencies.split_whitespace().find_map(|word| word.strip_prefix("postgresql-")?.parse().ok())?;
    let is_installed = Path::new(&format!("/usr/lib/postgresql/{version}/bin/pg_repack")).is_file();
    (!is_installed).then(|| format!("postgresql-{version}-repack"))
}

fn is_root() -> bool {
    output(Command::new("id").arg("-u")).is_some_and(|id| id.trim() == "0")
}

fn chroot(suite: &str) -> PathBuf {
    Path::new(CACHE).join(suite)
}

/// Returns whether debootstrap finished. An interrupted run leaves packages missing or unconfigured.
fn is_complete(chroot: &Path) -> bool {
    !chroot.join("debootstrap").exists()
        && ["usr/bin/erl", "usr/bin/epmd", "usr/bin/elixir"].iter().all(|program| {
            // Symlinks may only resolve inside the chroot, so do not follow them.
            fs::symlink_metadata(chroot.join(program)).is_ok()
        })
}

/// Builds a chroot in a staging folder and then renames it, so that the cache never holds a partial chroot.
fn create_chroot(suite: &str) -> Result<(), String> {
    let mirror = mirror().ok_or("no Debian mirror found in the apt sources")?;
    let staging = Path::new(CACHE).join(format!("{suite}.{}", std::process::id()));
    let destination = chroot(suite);
    fs::create_dir_all(CACHE).map_err(|error| format!("{CACHE}: {error}"))?;
    println!("creating {} from {mirror} (this takes a few minutes)", destination.display());
    let mut command = Command::new("debootstrap");
    command.args(["--variant=minbase", &format!("--include={CHROOT_PACKAGES}"), suite]).arg(&staging).arg(&mirror);
    if let Some(proxy) = apt_setting("Acquire::http::Proxy") {
        command.env("http_proxy", proxy);
    }
    // On failure, only the end of the log is useful.
    let succeeded = succeeds(&mut command) && is_complete(&staging);
    if !succeeded {
        let log = fs::read_to_string(staging.join("debootstrap/debootstrap.log")).unwrap_or_default();
        let tail: Vec<&str> = log.lines().rev().take(5).collect();
        let tail: Vec<&str> = tail.into_iter().rev().collect();
        let _ = fs::remove_dir_all(&staging);
        return Err(format!("debootstrap failed\n{}", tail.join("\n")));
    }
    if destination.exists() {
        fs::remove_dir_all(&destination).map_err(|error| format!("{}: {error}", destination.display()))?;
    }
    fs::rename(&staging, &destination).map_err(|error| format!("{}: {error}", destination.display()))
}

fn apt_setting(name: &str) -> Option<String> {
    let text = output(Command::new("apt-config").args(["dump", name]))?;
    text.split('"').nth(1).filter(|value| !value.is_empty()).map(str::to_owned)
}

/// Returns the first Debian mirror in the apt sources.
fn mirror() -> Option<String> {
    let mut files = vec![PathBuf::from("/etc/apt/sources.list")];
    if let Ok(folder) = fs::read_dir("/etc/apt/sources.list.d") {
        files.extend(folder.flatten().map(|entry| entry.path()));
    }
    files.sort();
    files.iter().filter_map(|file| fs::read_to_string(file).ok()).find_map(|text| mirror_in(&text))
}

/// Finds a mirror in either source format: one-line entries or deb822 `URIs:` fields.
fn mirror_in(sources: &str) -> Option<String> {
    sources
        .lines()
        .map(str::trim)
        .filter(|line| line.starts_with("deb ") || line.starts_with("URIs:"))
        .flat_map(str::split_whitespace)
        .map(|word| word.trim_end_matches('/'))
        .find(|word| word.starts_with("http") && word.ends_with("/debian") && !word.contains("security"))
        .map(str::to_owned)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn finds_mirror_in_both_source_formats() {
        let new = "Types: deb\n# http://snapshot.debian.org/archive/debian/2025\n\
                   URIs: http://deb.debian.org/debian\nSuites: bookworm\n";
        assert_eq!(mirror_in(new).as_deref(), Some("http://deb.debian.org/debian"));
        let old = "deb [signed-by=/x] https://packages.cloud.google.com/apt cloud main\n\
                   deb http://ftp.at.debian.org/debian/ bookworm main\n";
        assert_eq!(mirror_in(old).as_deref(), Some("http://ftp.at.debian.org/debian"));
        assert_eq!(mirror_in("deb http://security.debian.org/debian-security x main"), None);
    }

    #[test]
    fn recognises_installable_tools() {
        assert!(installable("erl"));
        assert!(installable("otp29 (sid tree)"));
        assert!(installable("jinterface"));
        assert!(installable("Xvfb (Debian's xvfb)"));
        assert!(installable("observer (Debian's erlang-observer)"));
        assert!(installable("pg_repack for one of its operations"));
        assert!(!installable("docker"));
    }

    #[test]
    fn old_postgres_counts_as_missing() {
        assert!(is_supported_postgres("postgres (PostgreSQL) 13.4 (Debian 13.4-1)"));
        assert!(is_supported_postgres("postgres (PostgreSQL) 18beta1"));
        assert!(!is_supported_postgres("postgres (PostgreSQL) 12.22 (Ubuntu 12.22-0ubuntu0.20.04.4)"));
    }

    #[test]
    fn partly_built_chroot_is_incomplete() {
        let folder = tempfile::tempdir().unwrap();
        assert!(!is_complete(folder.path()));
        fs::create_dir_all(folder.path().join("usr/bin")).unwrap();
        for program in ["erl", "epmd", "elixir"] {
            fs::write(folder.path().join("usr/bin").join(program), "").unwrap();
        }
        assert!(is_complete(folder.path()));
        fs::create_dir(folder.path().join("debootstrap")).unwrap();
        assert!(!is_complete(folder.path()));
    }
}
