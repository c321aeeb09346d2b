//! Installs Debian's packages for their programs alone. It must never start, stop, enable or disable a service.
//!
//! A package does those through a few helper programs, which `xtask/no_services` replaces for this one run of apt. Unlike
//! a `policy-rc.d`, that also covers the next boot, and an interrupted run leaves no setting to undo.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::process::Command;

use crate::run::{files, root, succeeds};

pub(crate) const PROGRAM: &str = "apt-get";

pub(crate) fn update() {
    succeeds(command().arg("update"));
}

/// Returns an error if the services that start at boot have changed all the same. A package that cannot be installed is
/// no error, because the tests that need it report that.
pub(crate) fn install(packages: &[String]) -> Result<(), String> {
    let before = boot_links(Path::new("/etc"));
    let helpers = root().join("xtask/no_services");
    let mut install = command();
    install.arg("--option").arg(format!("DPkg::Path={}:/usr/sbin:/usr/bin:/sbin:/bin", helpers.display()));
    // Some packages call `systemctl` themselves, and needrestart restarts the services whose libraries were upgraded.
    install.env("SYSTEMD_OFFLINE", "1").env("NEEDRESTART_SUSPEND", "1");
    succeeds(
        install.args(["install", "--yes", "--no-install-recommends", "--no-upgrade", "--no-remove"]).args(packages),
    );
    let after = boot_links(Path::new("/etc"));
    let changed: Vec<_> = after.symmetric_difference(&before).collect();
    if changed.is_empty() { Ok(()) } else { Err(format!("apt has changed which services start at boot: {changed:?}")) }
}

fn command() -> Command {
    let mut command = Command::new(PROGRAM);
    command.env("DEBIAN_FRONTEND", "noninteractive").arg("--quiet");
    command
}

/// Returns the links through which systemd and System V init start services.
fn boot_links(etc: &Path) -> BTreeSet<PathBuf> {
    let mut links = BTreeSet::new();
    for folder in files(&etc.join("systemd/system")) {
        if folder.extension().is_some_and(|extension| extension == "wants") {
            links.extend(files(&folder));
        }
    }
    for link in files(&etc.join("rc2.d")) {
        if link.file_name().is_some_and(|name| name.to_string_lossy().starts_with('S')) {
            links.insert(link);
        }
    }
    links
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    #[test]
    fn lists_only_enabled_services() {
        let etc = tempfile::tempdir().unwrap();
        let enabled = ["rc2.d/S01knot", "systemd/system/sockets.target.wants/epmd.socket"];
        for file in enabled.into_iter().chain(["rc2.d/K01ssh", "systemd/system/ssh.service.d/limits.conf"]) {
            let path = etc.path().join(file);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, "").unwrap();
        }
        assert_eq!(boot_links(etc.path()), enabled.map(|file| etc.path().join(file)).into());
    }
}
