//! The platforms that programs are distributed for, and what a machine needs to build for them.

use std::env::consts::{ARCH, OS};
use std::fmt;
use std::path::Path;
use std::process::Command;

use crate::run::{on_path, output};

/// An operating system and a processor architecture.
#[derive(Clone, Copy)]
pub(super) struct Platform {
    pub(super) triple: &'static str,
    os: &'static str,
    pub(super) arch: &'static str,
    /// The architecture's name in Debian.
    pub(super) debian: Option<&'static str>,
}

pub(super) const ALL: [Platform; 4] = [
    Platform { triple: "x86_64-unknown-linux-gnu", os: "linux", arch: "x86_64", debian: Some("amd64") },
    Platform { triple: "aarch64-unknown-linux-gnu", os: "linux", arch: "aarch64", debian: Some("arm64") },
    Platform { triple: "x86_64-apple-darwin", os: "macos", arch: "x86_64", debian: None },
    Platform { triple: "aarch64-apple-darwin", os: "macos", arch: "aarch64", debian: None },
];

impl Platform {
    pub(super) fn from_triple(triple: &str) -> Result<Platform, String> {
        ALL.into_iter().find(|platform| platform.triple == triple).ok_or_else(|| {
            format!("unknown target `{triple}`; use one of {}", ALL.map(|platform| platform.triple).join(", "))
        })
    }

    /// Returns the requested platforms or, if there are none, all that this machine can build for.
    pub(super) fn select(requested: &[Platform]) -> Result<Vec<Platform>, String> {
        let mut selected = Vec::new();
        for platform in if requested.is_empty() { &ALL } else { requested } {
            match platform.check_tools() {
                Ok(()) => selected.push(*platform),
                Err(reason) if requested.is_empty() => println!("Skipping {platform}: {reason}"),
                Err(reason) => return Err(format!("cannot build for {platform}: {reason}")),
            }
        }
        if selected.is_empty() { Err("cannot build for any platform on this machine".to_owned()) } else { Ok(selected) }
    }

    pub(super) fn is_host(self) -> bool {
        (self.os, self.arch) == (OS, ARCH)
    }

    pub(super) fn is_linux(self) -> bool {
        self.os == "linux"
    }

    /// Returns the variable and value that select a cross linker, unless it is unnecessary or already set.
    pub(super) fn cross_linker(self) -> Option<(String, String)> {
        let variable = format!("CARGO_TARGET_{}_LINKER", self.triple.to_uppercase().replace('-', "_"));
        let is_needed = self.is_linux() && !self.is_host() && std::env::var_os(&variable).is_none();
        is_needed.then(|| (variable, format!("{}-linux-gnu-gcc", self.arch)))
    }

    fn check_tools(self) -> Result<(), String> {
        if !self.is_linux() && self.os != OS {
            return Err("it needs Apple's SDK; run this command on a Mac".to_owned());
        }
        let library = output(Command::new("rustc").args(["--print=target-libdir", "--target", self.triple]));
        if !library.is_some_and(|folder| Path::new(folder.trim()).is_dir()) {
            return Err(format!("its standard library is missing; run `rustup target add {}`", self.triple));
        }
        match self.cross_linker() {
            Some((variable, linker)) if !on_path(&linker) => {
                Err(format!("{linker} is missing; install it, or name another linker in {variable}"))
            }
            _ => Ok(()),
        }
    }
}

impl fmt::Display for Platform {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}-{}", self.os, self.arch)
    }
}
