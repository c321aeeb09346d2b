//! Creates files. An existing file is never replaced, and a failed write never leaves a partial file behind.

use std::fs::{self, OpenOptions};
use std::io::{self, Write};
use std::path::Path;

/// Creates a file with the default mode. Fails if the path exists, even as a symlink.
pub(crate) fn create(path: &Path, text: &str) -> io::Result<()> {
    write(OpenOptions::new(), path, text)
}

/// Like [`create`], but only the owner can read the file.
pub(crate) fn create_private(path: &Path, text: &str) -> io::Result<()> {
    let mut options = OpenOptions::new();
    #[cfg(unix)]
    std::os::unix::fs::OpenOptionsExt::mode(&mut options, 0o600);
    write(options, path, text)
}

fn write(mut options: OpenOptions, path: &Path, text: &str) -> io::Result<()> {
    let written = options.write(true).create_new(true).open(path)?.write_all(text.as_bytes());
    written.inspect_err(|_| drop(fs::remove_file(path)))
}
