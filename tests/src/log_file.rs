//! Collects a program's output in a file.
//!
//! A pipe would need a thread that reads it, and a test could overtake that thread. In a file, a line is visible as
//! soon as the program has written it.

use std::fs::{self, File};
use std::os::unix::fs::FileExt;
use std::process::Stdio;

use crate::unique;

/// A file without a name, which disappears even if the test is killed.
pub(crate) struct LogFile(File);

impl LogFile {
    pub(crate) fn new() -> LogFile {
        let path = std::env::temp_dir().join(unique("beamline_log"));
        let file = File::options().read(true).append(true).create_new(true).open(&path).expect("a new file");
        fs::remove_file(path).expect("the file should be removed");
        LogFile(file)
    }

    /// Returns a stream that appends to the file.
    pub(crate) fn writer(&self) -> Stdio {
        self.0.try_clone().expect("a descriptor").into()
    }

    /// Returns everything that has been written.
    pub(crate) fn text(&self) -> String {
        let mut bytes = vec![0; self.0.metadata().expect("the file's size").len() as usize];
        self.0.read_exact_at(&mut bytes, 0).expect("the file should be readable");
        String::from_utf8_lossy(&bytes).into_owned()
    }

    /// Returns the complete lines. A program can write a line in several parts.
    pub(crate) fn lines(&self) -> String {
        let mut text = self.text().replace("\r\n", "\n");
        text.truncate(text.rfind('\n').map_or(0, |end| end + 1));
        text
    }
}
