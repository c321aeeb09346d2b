//! Reads the settings and credentials of strategies, up to a size limit.

use std::io;

use beamline_util::limited_read;
use beamline_util::limited_read::MAX_SETTINGS_MIB;

#[cfg(feature = "consul")]
pub(super) fn read_text(path: &std::path::Path) -> io::Result<String> {
    limited_read::file(path, MAX_SETTINGS_MIB).and_then(|bytes| beamline_util::text::decode(&bytes).exact())
}

/// Reads a file on a blocking thread.
pub(super) async fn load(path: &str) -> io::Result<Vec<u8>> {
    let path = path.to_owned();
    beamline_util::threads::spawn_blocking(move || limited_read::file(path.as_ref(), MAX_SETTINGS_MIB)).await?
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn reads_up_to_the_limit() {
        let file = tempfile::NamedTempFile::new().unwrap();
        for (size, error) in [(4 << 20, None), ((4 << 20) + 1, Some(io::ErrorKind::FileTooLarge))] {
            std::fs::write(file.path(), " ".repeat(size)).unwrap();
            #[cfg(feature = "consul")]
            assert_eq!(read_text(file.path()).err().map(|error| error.kind()), error);
            assert_eq!(load(file.path().to_str().unwrap()).await.err().map(|error| error.kind()), error);
        }
    }
}
