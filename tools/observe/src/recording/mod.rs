//! A flight recorder: [`Recorder`] saves the state of a cluster in a bounded ring of files, and [`Recording`] reads it.
//!
//! Each line of a file is one [`Frame`] in JSON, with the format version. Lines are independent and files are only
//! appended to, so a crash can damage at most the last line.

mod frame;
mod reader;
mod recorder;
#[cfg(test)]
mod tests;

use std::io;
use std::path::{Path, PathBuf};

pub use frame::{Frame, RecordedEvent, RecordedNode};
pub use reader::Recording;
pub use recorder::Recorder;

/// The format version. Readers ignore unknown keys, so adding one does not need a new version.
const VERSION: u32 = 1;

/// An error from writing or reading a recording.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum RecordingError {
    /// This directory could not be written.
    #[error("cannot record to {}", .0.display())]
    Write(PathBuf, #[source] io::Error),
    /// Another recorder uses this directory.
    #[error("cannot record to {}: another recorder is using it; choose a different directory", .0.display())]
    InUse(PathBuf),
    /// This directory or file could not be read.
    #[error("cannot read the recording at {}", .0.display())]
    Read(PathBuf, #[source] io::Error),
    /// This directory has no readable frame.
    #[error("cannot replay {}: it has no readable frames; pass a directory that `beamline record` wrote", .0.display())]
    Empty(PathBuf),
    /// This file has an unsupported format version.
    #[error("cannot replay {}: it has format version {}, not {VERSION}; upgrade Beamline", .0.display(), .1)]
    Version(PathBuf, u32),
    /// The recording in this directory has this many bytes, which is more than the size limit.
    #[error(
        "cannot record to {}: its recording of {} MiB would lose frames; raise the limit, or choose a different directory",
        .0.display(),
        .1.div_ceil(1 << 20)
    )]
    TooLarge(PathBuf, u64),
}

fn file_name(number: u64) -> String {
    format!("beamline-{number:08}.jsonl")
}

/// Returns the numbers and paths of a recording's files, oldest first. Other files are never touched.
fn files(directory: &Path) -> io::Result<Vec<(u64, PathBuf)>> {
    let mut files = Vec::new();
    for entry in std::fs::read_dir(directory)? {
        let entry = entry?;
        let name = entry.file_name().to_string_lossy().into_owned();
        let number = name.trim_matches(|character: char| !character.is_ascii_digit()).parse().ok();
        files.extend(number.filter(|number| file_name(*number) == name).map(|number| (number, entry.path())));
    }
    files.sort();
    Ok(files)
}
