//! Selects the Erlang installation for a test, and asks it for its versions.
//!
//! Each test can be a process, so these queries must never start a VM.

use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::LazyLock;

use crate::{output_of, skip};

const CONDA_PROGRAMS: &str = "/var/cache/beamline/otp28/bin";

const OLDEST_RELEASE: u32 = 25;
const OLDEST_ELIXIR: [u32; 2] = [1, 14];

/// The real folders of the `elixir` and `erl` on the `PATH`. Those programs may be shims of asdf or mise, which stop
/// working when a test changes `HOME` or the working directory.
static HOST_PROGRAMS: LazyLock<Vec<PathBuf>> = LazyLock::new(|| {
    let erlang = root_of(Command::new("erl")).map(|root| root.join("bin"));
    elixir_programs().into_iter().chain(erlang).collect()
});

/// An Erlang and Elixir installation.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Otp {
    /// The installation on the PATH, which can be any supported release.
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

    /// Returns whether this installation can run Elixir. Otherwise it records a skip for the test `name`.
    pub fn is_installed(self, name: &str) -> bool {
        if !self.has_erlang(name) {
            return false;
        }
        let version = self.find_elixir_version().unwrap_or_default();
        let is_supported = version.split('.').map_while(|part| part.parse::<u32>().ok()).ge(OLDEST_ELIXIR);
        if !is_supported {
            skip(name, self.name().unwrap_or("elixir (1.14 or later)"));
        }
        is_supported
    }

    /// Like [`is_installed`](Self::is_installed), for a test that needs no Elixir.
    pub fn has_erlang(self, name: &str) -> bool {
        // Without its own programs, the PATH would lead to those of the host.
        let exists = self != Self::Conda || Path::new(CONDA_PROGRAMS).join("elixir").is_file();
        let is_supported = exists && self.find_release().is_some_and(|release| release >= OLDEST_RELEASE);
        if !is_supported {
            skip(name, self.name().unwrap_or("erl (OTP 25 or later)"));
        }
        is_supported
    }

    /// Returns the OTP release, such as 28.
    pub fn release(self) -> u32 {
        self.find_release().expect("Erlang is installed")
    }

    /// Returns Elixir's version, such as `1.19.5`.
    pub fn elixir_version(self) -> String {
        self.find_elixir_version().expect("Elixir is installed")
    }

    /// Returns Erlang's root folder, like `code:root_dir/0`.
    pub fn root(self) -> PathBuf {
        root_of(self.command("erl")).expect("Erlang is installed")
    }

    fn find_release(self) -> Option<u32> {
        let output = self.command("erl").arg("-version").stdin(Stdio::null()).output().ok()?;
        let text = String::from_utf8_lossy(&output.stderr);
        let (_, version) = text.split_once("emulator version ")?;
        let emulator: u32 = version.split('.').next()?.parse().ok()?;
        // OTP 25 has version 13 of the emulator, and each release raises both numbers.
        Some(emulator + 12)
    }

    fn find_elixir_version(self) -> Option<String> {
        output_of(self.command("elixir").arg("--short-version"))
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
    pub fn search_path(self) -> String {
        let mut folders = match self {
            Self::Host => HOST_PROGRAMS.iter().map(|folder| folder.display().to_string()).collect(),
            Self::Conda => vec![CONDA_PROGRAMS.to_owned()],
            Self::Trixie | Self::Sid => Vec::new(),
        };
        folders.extend(std::env::var("PATH").ok());
        folders.join(":")
    }

    /// Returns the chroot directory, or `None` if the installation needs none.
    pub fn chroot(self) -> Option<&'static Path> {
        match self {
            Self::Host | Self::Conda => None,
            Self::Trixie => Some(Path::new("/var/cache/beamline/trixie")),
            Self::Sid => Some(Path::new("/var/cache/beamline/sid")),
        }
    }

    /// Returns the name of an installation that `cargo xtask tools` creates.
    fn name(self) -> Option<&'static str> {
        match self {
            Self::Host => None,
            Self::Trixie => Some("otp27"),
            Self::Conda => Some("otp28"),
            Self::Sid => Some("otp29"),
        }
    }
}

/// `-emu_args_exit` prints the emulator's arguments, one per line.
fn root_of(mut erl: Command) -> Option<PathBuf> {
    let arguments = output_of(erl.arg("-emu_args_exit"))?;
    arguments.lines().skip_while(|argument| *argument != "-root").nth(1).map(PathBuf::from)
}

/// A dry run prints the command line for `erl`, which has `-pa FOLDER/../lib/`.
fn elixir_programs() -> Option<PathBuf> {
    let line = output_of(Command::new("elixir").args(["-e", "1"]).env("ELIXIR_CLI_DRY_RUN", "1"))?;
    let (_, libraries) = line.split_once(" -pa ")?;
    let (folder, _) = libraries.split_once("/../lib/")?;
    Some(folder.into())
}

/// Returns the folder of compiled libraries that `BEAMLINE_ELIXIR_LIBS` names. Records a skip if it lacks `library`.
pub fn elixir_libraries(test: &str, library: &str) -> Option<PathBuf> {
    let folder = std::env::var_os("BEAMLINE_ELIXIR_LIBS").map(PathBuf::from);
    let folder = folder.filter(|folder| folder.join(library).join("ebin").is_dir());
    if folder.is_none() {
        skip(test, &format!("{library} in BEAMLINE_ELIXIR_LIBS; see \"Elixir libraries\" in CONTRIBUTING.md"));
    }
    folder
}
