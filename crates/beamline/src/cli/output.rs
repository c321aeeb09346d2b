//! Writes command results to stdout.

use std::io::Write;

use serde::Serialize;

/// Writes a line to stdout.
pub(super) fn print(line: &str) {
    write(&format!("{line}\n"));
}

/// Writes a value to stdout as one line of JSON.
pub(super) fn print_json(value: &impl Serialize) {
    print(&serde_json::to_string(value).expect("output types serialise to JSON"));
}

/// Writes to stdout. A closed pipe (`| head`) is ignored. Any other error exits with status 1, so that truncated output
/// is not mistaken for success.
pub(super) fn write(text: &str) {
    let mut out = std::io::stdout().lock();
    match out.write_all(text.as_bytes()).and_then(|()| out.flush()) {
        Err(error) if error.kind() != std::io::ErrorKind::BrokenPipe => {
            eprintln!("cannot write to stdout: {error}");
            std::process::exit(1);
        }
        _ => {}
    }
}
