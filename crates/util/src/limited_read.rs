//! Reads a whole file or stream, up to a size limit, so that the wrong file cannot use up the memory.

use std::fs::File;
use std::io::{self, Read};
use std::path::Path;

/// The limit for settings, certificates and secrets, in MiB.
pub const MAX_SETTINGS_MIB: u64 = 4;

/// The limit for notebooks, manifests and scripts, in MiB.
pub const MAX_DOCUMENT_MIB: u64 = 64;

/// The limit for the hosts file and `resolv.conf`, in MiB. A hosts file that blocks advertising can be very large.
pub const MAX_RESOLVER_FILE_MIB: u64 = 256;

/// Reads a file. One that is too large is rejected unread, unless it has no known size, like a pipe.
pub fn file(path: &Path, max_mib: u64) -> io::Result<Vec<u8>> {
    let file = File::open(path)?;
    check_size(file.metadata()?.len(), max_mib)?;
    stream(file, max_mib)
}

/// Reads a stream to its end, and fails as soon as it passes the limit.
pub fn stream(reader: impl Read, max_mib: u64) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    reader.take((max_mib << 20) + 1).read_to_end(&mut bytes)?;
    check_size(bytes.len() as u64, max_mib)?;
    Ok(bytes)
}

/// Converts what was read into text, byte for byte, for a format that prescribes UTF-8. Other files need `text::decode`.
pub fn utf8(bytes: Vec<u8>) -> io::Result<String> {
    let advice = "the file is not valid UTF-8; save it as UTF-8";
    String::from_utf8(bytes).map_err(|_| io::Error::new(io::ErrorKind::InvalidData, advice))
}

fn check_size(bytes: u64, max_mib: u64) -> io::Result<()> {
    if bytes > max_mib << 20 {
        return Err(io::Error::new(
            io::ErrorKind::FileTooLarge,
            format!("file too large (the limit is {max_mib} MiB)"),
        ));
    }
    Ok(())
}
