//! Helpers for tests that connect an in-process Rust node to a BEAM node, and the fixtures for stored entities.

pub(crate) mod database;
mod host;

use std::fs;
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::path::{Path, PathBuf};

use beamline::prelude::*;
use tokio::runtime::Runtime;
use tokio::sync::oneshot;
use tokio::time::timeout;

use whole_clusters::{Beam, DEADLINE};

pub(crate) use self::database::Database;
pub(crate) use self::host::{Host, start_node};

/// Runs `work` in a process on the Rust node and returns its result.
pub(crate) fn run_in_process<T, F, Fut>(runtime: &Runtime, node: &Node, work: F) -> T
where
    T: Send + 'static,
    F: FnOnce(Process) -> Fut,
    Fut: Future<Output = T> + Send + 'static,
{
    let (tx, rx) = oneshot::channel();
    node.spawn(|me| {
        let work = work(me);
        async move { drop(tx.send(work.await)) }
    });
    runtime
        .block_on(async { timeout(DEADLINE, rx).await })
        .expect("should not time out")
        .expect("the task should finish")
}

/// Returns the pid bound to `variable` on the BEAM node.
pub(crate) fn remote_pid(beam: &mut Beam, variable: &str, runtime: &Runtime, node: &Node) -> Pid {
    beam.eval(&format!(":persistent_term.put(:pid, {variable})"));
    let peer = beam.name().parse().expect("a name");
    runtime.block_on(node.call(&peer, ("persistent_term", "get"), (atom("pid"),))).expect("a pid")
}

/// The last release, whose programs must work next to today's.
const RELEASE: &str = "1502a50f";

/// Builds a program of the last release, unless that was done before. `program` is its path in the profile's folder.
///
/// `cargo xtask` sets `BEAMLINE_OLD_PROGRAMS`, which keeps the result for other checkouts.
pub(crate) fn build_released(cargo_arguments: &str, program: &str) -> PathBuf {
    let scratch = Path::new(env!("CARGO_TARGET_TMPDIR"));
    let cache = std::env::var_os("BEAMLINE_OLD_PROGRAMS").map_or_else(|| scratch.join("programs"), PathBuf::from);
    let cached = cache.join(RELEASE).join(program);
    fs::create_dir_all(cached.parent().expect("a folder")).expect("a folder");
    // A second test would unpack the sources again while the first compiles them.
    let lock = fs::File::create(cache.join(RELEASE).with_extension("lock")).expect("a lock file");
    lock.lock().expect("the lock");
    if cached.is_file() {
        return cached;
    }
    let folder = scratch.join(RELEASE);
    fs::create_dir_all(&folder).expect("a folder");
    let script = r#"git -C .. archive $1 | tar -x -C "$0" && cd "$0" && cargo build --target-dir target $2"#;
    let mut build = std::process::Command::new("sh");
    build.args(["-c", script]).arg(&folder).args([RELEASE, cargo_arguments]).current_dir(env!("CARGO_MANIFEST_DIR"));
    build.env("CARGO_PROFILE_DEV_DEBUG", "false").env("CARGO_INCREMENTAL", "0");
    assert!(build.status().expect("sh should run").success(), "the old program should build");
    let partial = cached.with_extension("partial");
    fs::copy(folder.join("target/debug").join(program), &partial).expect("a copy");
    fs::rename(partial, &cached).expect("the copy should be renamed");
    cached
}

/// Builds a program of one file with the library of the last release, and with Tokio.
pub(crate) fn build_with_release(source: &str) -> PathBuf {
    // The name keeps the cache from answering for another source.
    let name = format!("program_{:x}", BuildHasherDefault::<DefaultHasher>::new().hash_one(source));
    let examples = Path::new(env!("CARGO_TARGET_TMPDIR")).join(RELEASE).join("crates/service/examples");
    fs::create_dir_all(&examples).expect("a folder");
    fs::write(examples.join(&name).with_extension("rs"), source).expect("a file");
    build_released(&format!("--package beamline-service --example {name}"), &format!("examples/{name}"))
}

/// Puts a folder of the last release under `root`.
pub(crate) fn unpack_released(folder: &str, root: &Path) {
    let mut unpack = std::process::Command::new("sh");
    unpack.args(["-c", r#"git -C .. archive $1 $2 | tar -x -C "$0""#]).arg(root).args([RELEASE, folder]);
    assert!(unpack.current_dir(env!("CARGO_MANIFEST_DIR")).status().expect("sh should run").success());
}

/// Returns the bank of the last release.
pub(crate) fn old_bank() -> String {
    build_released("--package bank", "bank").display().to_string()
}

/// Returns whether the `PATH` has OpenSSL 3 or later, and otherwise records a skip. LibreSSL has other options.
pub(crate) fn has_openssl() -> bool {
    let version = test_support::output_of(std::process::Command::new("openssl").arg("version")).unwrap_or_default();
    let is_usable = version.starts_with("OpenSSL ") && !version.starts_with("OpenSSL 1.");
    if !is_usable {
        test_support::skip(std::thread::current().name().unwrap_or("a test"), "openssl (OpenSSL 3 or later)");
    }
    is_usable
}
