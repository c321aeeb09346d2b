//! Keeps the core dump of a VM that has crashed, in `target/cores`.

use std::fs;
use std::path::Path;

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

/// Lets the programs that this process starts from now on write core dumps.
pub(crate) fn allow() {
    let maximum = getrlimit(Resource::Core).maximum;
    setrlimit(Resource::Core, Rlimit { current: maximum, maximum }).expect("a soft limit can rise to the hard one");
}

/// Moves a process's dump out of its working directory, where the next one would overwrite it.
pub(crate) fn keep(working_directory: &Path, pid: u32) {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("../target/cores");
    let kept = folder.join(format!("core.{pid}"));
    for name in [format!("core.{pid}"), "core".to_owned()] {
        let dump = working_directory.join(name);
        if dump.is_file() {
            let is_moved = fs::create_dir_all(&folder).and_then(|()| fs::rename(&dump, &kept)).is_ok();
            return eprintln!("the VM crashed, and its core dump is {}", if is_moved { kept } else { dump }.display());
        }
    }
    eprintln!("the VM with pid {pid} crashed; `sysctl kernel.core_pattern` shows where its core dump went");
}
