//! Finds an installation of PostgreSQL that has a server.

use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::{env, fs};

use test_support::output_of;

/// The user that runs the server if the tests run as root, which PostgreSQL refuses.
const NOBODY: u32 = 65534;

const OLDEST_VERSION: u32 = 13;

/// Debian keeps a folder for each version here, and puts only the clients on the `PATH`.
const DEBIAN_VERSIONS: &str = "/usr/lib/postgresql";

/// Returns the folder that `BEAMLINE_POSTGRES_BIN` names, or else the first server on the `PATH`, or Debian's newest.
pub(crate) fn find() -> Option<PathBuf> {
    if let Some(programs) = env::var_os("BEAMLINE_POSTGRES_BIN") {
        return Some(programs.into());
    }
    let path = env::var_os("PATH").unwrap_or_default();
    let versions = fs::read_dir(DEBIAN_VERSIONS).into_iter().flatten().flatten();
    let mut debian = Vec::from_iter(versions.map(|version| version.path().join("bin")));
    debian.sort();
    env::split_paths(&path).chain(debian.into_iter().rev()).find_map(|folder| server_behind(&folder))
}

/// Returns the real folder of the `postgres` in this one, which may be a link or a shim of asdf or mise.
fn server_behind(folder: &Path) -> Option<PathBuf> {
    let linked = fs::canonicalize(folder.join("postgres")).ok()?.parent()?.to_owned();
    let reported = output_of(Command::new(folder.join("pg_config")).arg("--bindir")).map(PathBuf::from);
    reported.into_iter().chain([linked]).find(|programs| is_usable(programs))
}

fn is_usable(programs: &Path) -> bool {
    // This also fails if the server's user cannot enter the folder, as with an installation in root's home.
    let version = output_of(command(&programs.join("pg_ctl")).arg("--version")).unwrap_or_default();
    let major = version.split(|character: char| !character.is_ascii_digit()).find_map(|part| part.parse::<u32>().ok());
    let is_complete = ["postgres", "initdb", "psql"].iter().all(|name| programs.join(name).is_file());
    is_complete && major.is_some_and(|major| major >= OLDEST_VERSION)
}

/// Returns the user that runs the server, unless that is the user of the tests.
pub(crate) fn user() -> Option<u32> {
    rustix::process::geteuid().is_root().then_some(NOBODY)
}

/// Returns a command that runs as the server's user, and ignores the `PG` variables of the environment.
pub(crate) fn command(program: &Path) -> Command {
    let mut command = Command::new(program);
    // On macOS, the server does not start without a locale.
    command.current_dir("/").env_clear().env("LC_ALL", "C");
    if let Some(user) = user() {
        command.uid(user).gid(user);
    }
    command
}
