//! Reads, creates and saves notebook files.

use std::io::{self, Write};
use std::path::Path;
use std::time::SystemTime;

use super::replace::replace;

pub(super) const MAX_FILE_BYTES: u64 = 16 << 20;
/// The longest file name that common file systems allow.
pub(super) const MAX_NAME_BYTES: usize = 255;

/// An error from opening or writing a notebook file.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub(crate) enum FileError {
    /// The name is not a plain file name.
    #[error(
        "invalid notebook name {name:?}: only letters, digits, spaces and - _ . are allowed, up to {MAX_NAME_BYTES} bytes"
    )]
    InvalidName { name: String },
    /// The path does not exist or is outside the notebook folder.
    #[error("{path} was not found in the notebook folder")]
    NotFound { path: String },
    #[error("{path} already exists")]
    AlreadyExists { path: String },
    #[error("cannot open {path}: its size of {bytes} bytes exceeds the limit of {MAX_FILE_BYTES}")]
    TooLarge { path: String, bytes: u64 },
    #[error("cannot open {path}: the file is not valid UTF-8")]
    NotUtf8 { path: String },
    #[error("cannot open the notebook: the limit of {count} open notebooks has been reached")]
    TooManyOpen { count: usize },
    #[error("cannot write {path}: the file is read-only for this user")]
    ReadOnly { path: String },
    #[error("cannot {operation} {path}")]
    Io { operation: &'static str, path: String, source: io::Error },
}

/// The contents of a notebook file.
#[derive(Debug)]
pub(super) struct FileContents {
    pub(super) text: String,
}

/// A file's modification time and size, used to detect changes.
pub(super) type FileStamp = (SystemTime, u64);

/// Returns the file's modification time and size, if available.
pub(super) fn stamp(file: &Path) -> Option<FileStamp> {
    let metadata = std::fs::metadata(file).ok()?;
    Some((metadata.modified().ok()?, metadata.len()))
}

/// Reads a notebook. `path` is the name to use in errors.
pub(super) fn read(file: &Path, path: &str) -> Result<FileContents, FileError> {
    let failed = |source: io::Error| match source.kind() {
        io::ErrorKind::NotFound => FileError::NotFound { path: path.to_owned() },
        _ => FileError::Io { operation: "read", path: path.to_owned(), source },
    };
    let bytes = std::fs::metadata(file).map_err(failed)?.len();
    if bytes > MAX_FILE_BYTES {
        return Err(FileError::TooLarge { path: path.to_owned(), bytes });
    }
    let text = String::from_utf8(std::fs::read(file).map_err(failed)?);
    Ok(FileContents { text: text.map_err(|_| FileError::NotUtf8 { path: path.to_owned() })? })
}

/// Writes a new file. If the write fails, no partial file is left behind.
pub(super) fn create(file: &Path, text: &str) -> io::Result<()> {
    let mut new = std::fs::File::create_new(file)?;
    new.write_all(text.as_bytes()).and_then(|()| new.sync_all()).inspect_err(|_| drop(std::fs::remove_file(file)))
}

/// Saves a notebook with [`replace`]. `path` is the name to use in errors.
pub(super) fn save(file: &Path, path: &str, text: &str, expected: Option<&str>) -> Result<bool, FileError> {
    replace(file, text, expected).map_err(|source| match source.kind() {
        io::ErrorKind::PermissionDenied | io::ErrorKind::ReadOnlyFilesystem => {
            FileError::ReadOnly { path: path.to_owned() }
        }
        _ => FileError::Io { operation: "write", path: path.to_owned(), source },
    })
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use super::*;

    #[test]
    fn rejects_non_utf8_oversized_and_missing_files() {
        let folder = tempfile::tempdir().expect("a temporary folder");
        let file = folder.path().join("a.livemd");
        std::fs::write(&file, [0xff, 0xfe]).expect("the file is written");
        assert_matches!(read(&file, "a"), Err(FileError::NotUtf8 { .. }));
        let long = std::fs::File::create(&file).expect("the file is created");
        long.set_len(MAX_FILE_BYTES + 1).expect("the sparse file is extended");
        assert_matches!(read(&file, "a"), Err(FileError::TooLarge { .. }));
        assert_matches!(read(&folder.path().join("b"), "b"), Err(FileError::NotFound { .. }));
    }
}
