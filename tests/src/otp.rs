//! Selects the Erlang installation for a test.

use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use crate::skip;

const CONDA_PROGRAMS: &str = "/var/cache/beamline/otp28/bin";

/// An Erlang and Elixir installation.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Otp {
    /// The installation on the PATH: OTP 25 on Debian 12.
    Host,
    /// OTP 27, in a Debian 13 chroot.
    Trixie,
    /// OTP 28 with Elixir 1.19, from conda-forge.
    Conda,
    /// OTP 29, in a Debian unstable chroot.
    Sid,
}

impl Otp {
    /// Runs a test with this installation, or records a skip if it is unavailable.
    pub fn run(self, name: &str, test: impl FnOnce(Self)) {
        if self.is_installed(name) {
            test(self);
        }
    }

    /// Returns whether this release can run. Otherwise it records a skip for the test `name`.
    pub fn is_installed(self, name: &str) -> bool {
        // Without its own programs, the PATH would lead to those of the host.
        let is_installed = self != Self::Conda || Path::new(CONDA_PROGRAMS).join("elixir").is_file();
        let version = self.command("erl").arg("-version").stdin(Stdio::null()).output();
        if is_installed && version.is_ok_and(|output| output.status.success()) {
            return true;
        }
        skip(name, self.tool());
        false
    }

    /// Returns a command that runs one of this installation's programs.
    pub fn command(self, program: &str) -> Command {
        let mut command = match self.chroot() {
            None => Command::new(program),
            Some(tree) => {
                // Use the full path, because this root-only tool is not on every user's PATH.
                let mut command = Command::new("/usr/sbin/chroot");
                command.arg(tree).arg(program);
                command
            }
        };
        // A chroot has no user home directories. Tests always pass the cookie explicitly.
        command.env("HOME", "/").env("LC_ALL", "C.UTF-8").env("PATH", self.search_path());
        command
    }

    /// Returns the `PATH` under which this installation's programs find each other.
    pub(crate) fn search_path(self) -> String {
        let path = std::env::var("PATH").unwrap_or_default();
        if self == Self::Conda { format!("{CONDA_PROGRAMS}:{path}") } else { path }
    }

    /// Returns the chroot directory, or `None` if the installation needs none.
    pub fn chroot(self) -> Option<&'static Path> {
        match self {
            Self::Host | Self::Conda => None,
            Self::Trixie => Some(Path::new("/var/cache/beamline/trixie")),
            Self::Sid => Some(Path::new("/var/cache/beamline/sid")),
        }
    }

    fn tool(self) -> &'static str {
        match self {
            Self::Host => "erl",
            Self::Trixie => "otp27 (the chroot that `cargo xtask tools` creates; requires root)",
            Self::Conda => "otp28 (which `cargo xtask tools` installs with micromamba)",
            Self::Sid => "otp29 (the chroot that `cargo xtask tools` creates; requires root)",
        }
    }
}

/// Returns the folder of compiled libraries that `BEAMLINE_ELIXIR_LIBS` names. Records a skip if it lacks `library`.
pub fn elixir_libraries(test: &str, library: &str) -> Option<PathBuf> {
    let folder = std::env::var_os("BEAMLINE_ELIXIR_LIBS").map(PathBuf::from);
    let folder = folder.filter(|folder| folder.join(library).join("ebin").is_dir());
    if folder.is_none() {
        skip(test, &format!("{library} (compiled, in the folder that BEAMLINE_ELIXIR_LIBS names)"));
    }
    folder
}
