//! Optional test assets that are not in the repository. Tests that need a missing asset are skipped.
//!
//! Each asset is a folder in `BEAMLINE_TEST_ASSETS`, which defaults to `../shared`:
//!
//! - `kube`: the Kubernetes API server binaries, with scripts to start and stop them.
//! - `kubernetes`: scripts that run a full Kubernetes cluster.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use crate::run::{root, succeeds};
use crate::tools::CACHE;

/// The variable that points tests to the unpacked API server.
const KUBE_VARIABLE: &str = "BEAMLINE_KUBE";

/// The variable that points tests to the scripts for a full Kubernetes cluster.
const KUBERNETES_VARIABLE: &str = "BEAMLINE_KUBERNETES";

/// The other programs that the scripts need, and the Debian packages that provide them.
pub(crate) const PACKAGES: [(&str, &str); 6] = [
    ("etcd", "etcd-server"),
    ("kubectl", "kubernetes-client"),
    ("xz", "xz-utils"),
    ("curl", "curl"),
    ("jq", "jq"),
    ("openssl", "openssl"),
];

/// The programs that are stored compressed.
const PROGRAMS: [&str; 2] = ["kube-apiserver", "kube-controller-manager"];
const FILES: [&str; 4] = ["start.sh", "stop.sh", "setip.sh", "bootstrap.yaml"];

/// Returns the packages to install, which is an empty list if the `kube` asset is missing.
pub(crate) fn packages() -> &'static [(&'static str, &'static str)] {
    if kube_folder().is_some() { &PACKAGES } else { &[] }
}

/// Returns the environment variables that point tests to the available assets.
pub(crate) fn variables() -> Vec<(&'static str, PathBuf)> {
    let kube = Some(cache_path("kube")).filter(|path| is_complete(path));
    let paths = [(KUBE_VARIABLE, kube), (KUBERNETES_VARIABLE, folder("kubernetes", "start.sh"))];
    paths.into_iter().filter_map(|(variable, path)| Some((variable, path?))).collect()
}

/// Unpacks the API server, unless the cache is up to date.
pub(crate) fn unpack() {
    if let Some(folder) = kube_folder()
        && !(is_complete(&cache_path("kube"))
            && FILES.iter().all(|file| same_contents(&folder.join(file), &cache_path("kube").join(file))))
        && let Err(reason) = build(&cache_path("kube"), |staging| unpack_kube(&folder, staging))
    {
        println!("cannot set up the Kubernetes API server for tests: {reason}");
    }
}

/// Returns the named asset folder if it contains `file`.
fn folder(name: &str, file: &str) -> Option<PathBuf> {
    let assets = std::env::var_os("BEAMLINE_TEST_ASSETS").map_or_else(|| root().join("../shared"), PathBuf::from);
    let folder = assets.join(name);
    folder.join(file).is_file().then_some(folder)
}

fn kube_folder() -> Option<PathBuf> {
    folder("kube", FILES[0])
}

fn cache_path(name: &str) -> PathBuf {
    Path::new(CACHE).join(name)
}

fn is_complete(cache_path: &Path) -> bool {
    PROGRAMS.iter().all(|program| cache_path.join("bin").join(program).is_file())
        && FILES.iter().all(|file| cache_path.join(file).is_file())
}

fn same_contents(one: &Path, other: &Path) -> bool {
    matches!((fs::read(one), fs::read(other)), (Ok(one), Ok(other)) if one == other)
}

/// Builds in a staging folder and then renames it, so that the cache never holds a partial result.
fn build(cache_path: &Path, fill: impl FnOnce(&Path) -> Result<(), String>) -> Result<(), String> {
    let staging = cache_path.with_extension(std::process::id().to_string());
    let result = fill(&staging).and_then(|()| {
        let error = |error| format!("{}: {error}", cache_path.display());
        if cache_path.exists() {
            fs::remove_dir_all(cache_path).map_err(error)?;
        }
        fs::rename(&staging, cache_path).map_err(error)
    });
    if result.is_err() {
        let _ = fs::remove_dir_all(&staging);
    }
    result
}

fn unpack_kube(folder: &Path, staging: &Path) -> Result<(), String> {
    let error = |error| format!("{}: {error}", staging.display());
    fs::create_dir_all(staging.join("bin")).map_err(error)?;
    for file in FILES {
        fs::copy(folder.join(file), staging.join(file)).map_err(error)?;
    }
    for program in PROGRAMS {
        let packed = format!("{program}.xz");
        fs::copy(folder.join("bin").join(&packed), staging.join("bin").join(&packed)).map_err(error)?;
        // xz replaces the archive with the unpacked file and keeps the archive's permissions.
        let packed = staging.join("bin").join(packed);
        if !succeeds(Command::new("xz").args(["--decompress", "--force"]).arg(&packed)) {
            return Err(format!("xz cannot unpack {}", packed.display()));
        }
        let unpacked = staging.join("bin").join(program);
        if !succeeds(Command::new("chmod").arg("755").arg(&unpacked)) {
            return Err(format!("cannot make {} executable", unpacked.display()));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn partly_unpacked_folder_is_incomplete() {
        let folder = tempfile::tempdir().unwrap();
        fs::create_dir(folder.path().join("bin")).unwrap();
        for program in PROGRAMS {
            fs::write(folder.path().join("bin").join(program), "").unwrap();
        }
        assert!(!is_complete(folder.path()));
        for file in FILES {
            fs::write(folder.path().join(file), "").unwrap();
        }
        assert!(is_complete(folder.path()));
    }
}
