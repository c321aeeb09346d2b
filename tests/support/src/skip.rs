//! Reports a test that lacks a tool, so that it does not pass in silence.

use std::fs::OpenOptions;
use std::io::Write;

use crate::programs::advice;

/// Records that a test could not run, in the file named by `BEAMLINE_SKIP_LOG`, or else on stderr. `cargo xtask test` builds
/// its list of skipped tests from that file.
///
/// `needs` starts with the name of the tool. The record adds how to get it, from the table in `programs.rs`.
pub fn skip(test: &str, needs: &str) {
    let line = match advice(needs) {
        Some(advice) => format!("skipped: {test}: needs {needs}; {advice}\n"),
        None => format!("skipped: {test}: needs {needs}\n"),
    };
    let Some(path) = std::env::var_os("BEAMLINE_SKIP_LOG") else {
        // `cargo test` would hide what `eprint!` writes, because the test passes.
        let _ = std::io::stderr().write_all(line.as_bytes());
        return;
    };
    let file = OpenOptions::new().create(true).append(true).open(path);
    file.and_then(|mut file| file.write_all(line.as_bytes())).expect("the skip log should be written");
}
