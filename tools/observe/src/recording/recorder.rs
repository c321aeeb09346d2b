//! Appends frames to a ring of files, and deletes the oldest file to stay within the size limit.

use std::fs::{self, File, TryLockError};
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::time::Duration;

use super::{Frame, RecordingError, file_name, files};
use crate::sampler::Sampler;
use crate::top::top;

/// The size limit is divided between this many files.
const FILES: u64 = 16;
/// The size of the first files. They grow with the recording, so that there is a small one to delete if the disk fills early.
const FIRST_FILE_BYTES: u64 = 256 << 10;

const FIRST_SCAN_TIME: Duration = Duration::from_secs(5);

/// The writer of a recording. It has exclusive use of its directory until it is dropped.
#[derive(Debug)]
pub struct Recorder {
    directory: PathBuf,
    max_bytes: u64,
    /// The open file and the bytes that still fit into it.
    pub(super) current: Option<(File, u64)>,
    /// The operating system releases the lock even after `kill -9`.
    _lock: File,
}

impl Recorder {
    /// Creates `directory` if needed, and continues the recording in it. The files never exceed `max_bytes` in total.
    /// This fails if they already do, instead of deleting them.
    pub fn open(directory: &Path, max_bytes: u64) -> Result<Recorder, RecordingError> {
        let failed = |error| RecordingError::Write(directory.to_owned(), error);
        fs::create_dir_all(directory).map_err(failed)?;
        let lock = File::options().create(true).append(true).open(directory.join("beamline.lock")).map_err(failed)?;
        match lock.try_lock() {
            Ok(()) => {}
            Err(TryLockError::WouldBlock) => return Err(RecordingError::InUse(directory.to_owned())),
            Err(TryLockError::Error(error)) => return Err(failed(error)),
        }
        let recorder = Recorder { directory: directory.to_owned(), max_bytes, current: None, _lock: lock };
        match recorder.size().map_err(failed)? {
            size if size > max_bytes => Err(RecordingError::TooLarge(recorder.directory, size)),
            _ => Ok(recorder),
        }
    }

    /// Records a frame every `interval` until the future is dropped.
    ///
    /// Recording continues after a failed write, because a full disk can be part of the incident. `on_error` is called
    /// for the first failure in a row.
    pub async fn run(mut self, sampler: &Sampler, interval: Duration, on_error: impl Fn(RecordingError)) {
        sampler.settled().await;
        // The first frame needs processes too, but a large node must not hold it up.
        let _ = tokio::time::timeout(FIRST_SCAN_TIME, top(sampler)).await;
        let (mut first_event, mut is_failing) = (0, false);
        loop {
            let pause = tokio::time::sleep(interval);
            let (frame, next_event) = Frame::capture(sampler, first_event).await;
            let write = tokio::task::spawn_blocking(move || (self.append(&frame), self));
            let Ok((result, recorder)) = write.await else { return };
            self = recorder;
            let was_failing = std::mem::replace(&mut is_failing, result.is_err());
            match result {
                Ok(()) => first_event = next_event,
                Err(_) if was_failing => {}
                Err(error) => on_error(RecordingError::Write(self.directory.clone(), error)),
            }
            pause.await;
        }
    }

    /// Writes a frame to disk. After a failure or a restart it starts a new file, so no frame follows a torn line.
    pub(super) fn append(&mut self, frame: &Frame) -> io::Result<()> {
        let mut line = serde_json::to_vec(frame)?;
        line.push(b'\n');
        let length = line.len() as u64;
        if length > self.max_bytes {
            return Err(io::Error::other(format!("one frame takes {length} bytes, which exceeds the size limit")));
        }
        loop {
            match self.write(&line) {
                Err(error) if is_disk_full(&error) && self.delete_oldest()? => {}
                result => return result,
            }
        }
    }

    fn write(&mut self, line: &[u8]) -> io::Result<()> {
        let length = line.len() as u64;
        let (mut file, room) = match self.current.take() {
            Some((file, room)) if room >= length => (file, room),
            _ => {
                let room = length.max((self.size()? / FILES).max(FIRST_FILE_BYTES).min(self.max_bytes / FILES));
                (self.start_file(room)?, room)
            }
        };
        let before = file.metadata()?.len();
        // A torn line would take up the space that the next attempt needs.
        file.write_all(line).and_then(|()| file.sync_data()).inspect_err(|_| drop(file.set_len(before)))?;
        self.current = Some((file, room - length));
        Ok(())
    }

    fn size(&self) -> io::Result<u64> {
        files(&self.directory)?.iter().map(|(_, path)| Ok(fs::metadata(path)?.len())).sum()
    }

    /// Deletes the oldest file and returns `true`, unless only the newest two are left.
    fn delete_oldest(&self) -> io::Result<bool> {
        let mut files = files(&self.directory)?;
        files.retain(|(_, path)| fs::metadata(path).is_ok_and(|metadata| metadata.len() > 0));
        match files.as_slice() {
            [(_, oldest), _, _, ..] => fs::remove_file(oldest).map(|()| true),
            _ => Ok(false),
        }
    }

    /// Deletes the oldest files until `room` more bytes fit, and creates the next file.
    fn start_file(&self, room: u64) -> io::Result<File> {
        let files = files(&self.directory)?;
        let mut total = room;
        for (_, path) in files.iter().rev() {
            let size = fs::metadata(path)?.len();
            total = total.saturating_add(size);
            // Each attempt on a full disk leaves an empty file.
            if total > self.max_bytes || size == 0 {
                fs::remove_file(path)?;
            }
        }
        let number = files.last().map_or(1, |(number, _)| number.saturating_add(1));
        File::create_new(self.directory.join(file_name(number)))
    }
}

fn is_disk_full(error: &io::Error) -> bool {
    matches!(error.kind(), io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded)
}
