//! Reads notebook files and replaces them atomically, so that readers never see a partial write.

use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::time::SystemTime;

pub(super) const MAX_FILE_BYTES: u64 = 16 << 20;

/// An error from opening or writing a notebook file.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub(crate) enum FileError {
    /// The name is not a plain file name.
    #[error("invalid notebook name {name:?}: only letters, digits, spaces and - _ . are allowed")]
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

/// Atomically replaces a file's contents, keeping its permissions. If `expected` is given and the file no longer
/// matches it, leaves the file unchanged and returns `false`.
pub(super) fn replace(file: &Path, path: &str, text: &str, expected: Option<&str>) -> Result<bool, FileError> {
    let failed = |source| FileError::Io { operation: "write", path: path.to_owned(), source };
    let folder = file.parent().unwrap_or(Path::new("."));
    let (temporary, mut new) = create_temporary(folder, file).map_err(failed)?;
    let result = (|| {
        if let Ok(old) = std::fs::metadata(file) {
            new.set_permissions(old.permissions())?;
        }
        new.write_all(text.as_bytes())?;
        new.sync_all()?;
        // Check last, because another program could have changed the file during the write and sync.
        if expected.is_some_and(|expected| !std::fs::read(file).is_ok_and(|now| now == expected.as_bytes())) {
            return Ok(false);
        }
        std::fs::rename(&temporary, file).map(|()| true)
    })();
    if !matches!(result, Ok(true)) {
        let _ = std::fs::remove_file(&temporary);
    }
    result.map_err(failed)
}

/// Creates a temporary file in the same folder, so that the rename is atomic. Only the owner can read it, because the
/// notebook might be private.
fn create_temporary(folder: &Path, file: &Path) -> io::Result<(PathBuf, std::fs::File)> {
    let name = file.file_name().unwrap_or_default().to_string_lossy();
    let temporary = folder.join(format!(".{name}.{:016x}.tmp", rand::random::<u64>()));
    let mut options = std::fs::OpenOptions::new();
    options.write(true).create_new(true);
    #[cfg(unix)]
    std::os::unix::fs::OpenOptionsExt::mode(&mut options, 0o600);
    let new = options.open(&temporary)?;
    Ok((temporary, new))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    #[cfg(unix)]
    fn replace_keeps_permissions_and_removes_temporary_file() {
        use std::os::unix::fs::PermissionsExt;
        let folder = tempfile::tempdir().expect("a temporary folder");
        let file = folder.path().join("a.livemd");
        std::fs::write(&file, "old").expect("the file is written");
        std::fs::set_permissions(&file, std::fs::Permissions::from_mode(0o640)).expect("the permissions are set");
        assert!(replace(&file, "a.livemd", "new", Some("old")).expect("the file is replaced"));
        assert_eq!(read(&file, "a.livemd").expect("the file is readable").text, "new");
        assert_eq!(std::fs::metadata(&file).expect("the file exists").permissions().mode() & 0o777, 0o640);
        assert!(
            !replace(&file, "a.livemd", "newer", Some("old")).expect("the file is readable"),
            "the file no longer has the expected text"
        );
        assert_eq!(read(&file, "a.livemd").expect("the file is readable").text, "new");
        assert_eq!(std::fs::read_dir(folder.path()).expect("the folder is readable").count(), 1);
        let (_, new) = create_temporary(folder.path(), &file).expect("the file is created");
        assert_eq!(
            new.metadata().expect("the file exists").permissions().mode() & 0o777,
            0o600,
            "the temporary file must be private"
        );
    }

    #[test]
    fn rejects_non_utf8_oversized_and_missing_files() {
        let folder = tempfile::tempdir().expect("a temporary folder");
        let file = folder.path().join("a.livemd");
        std::fs::write(&file, [0xff, 0xfe]).expect("the file is written");
        assert!(matches!(read(&file, "a"), Err(FileError::NotUtf8 { .. })));
        let long = std::fs::File::create(&file).expect("the file is created");
        long.set_len(MAX_FILE_BYTES + 1).expect("the sparse file is extended");
        assert!(matches!(read(&file, "a"), Err(FileError::TooLarge { .. })));
        assert!(matches!(read(&folder.path().join("b"), "b"), Err(FileError::NotFound { .. })));
    }
}
