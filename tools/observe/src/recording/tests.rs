//! Tests the ring of files: its size limit, crashes and format versions.

use std::assert_matches;
use std::fs;

use super::*;

fn record(directory: &Path, times: std::ops::Range<u64>) {
    let mut recorder = Recorder::open(directory, 4000).unwrap();
    for at_ms in times {
        recorder.append(&Frame { version: VERSION, at_ms, ..Frame::default() }).unwrap();
        let size: u64 = files(directory).unwrap().iter().map(|(_, path)| fs::metadata(path).unwrap().len()).sum();
        assert!(size <= 4000, "{size}");
    }
}

#[test]
fn deletes_only_its_own_oldest_files() {
    let directory = tempfile::tempdir().unwrap();
    let other = directory.path().join("beamline-1.jsonl");
    fs::write(&other, "").unwrap();
    record(directory.path(), 0..80);
    let recording = Recording::open(directory.path()).unwrap();
    let first = recording.frame_at(0).unwrap().at_ms;
    assert!((20..40).contains(&first) && recording.times().eq(first..80) && other.exists(), "{first}");
}

#[test]
fn continues_after_a_torn_line() {
    let directory = tempfile::tempdir().unwrap();
    record(directory.path(), 0..2);
    let path = directory.path().join(file_name(1));
    let bytes = fs::read(&path).unwrap();
    fs::write(&path, &bytes[..bytes.len() - 9]).unwrap();
    // A child process that another test is forking can hold the old lock for a moment.
    fs::remove_file(directory.path().join("beamline.lock")).unwrap();
    record(directory.path(), 2..3);
    let recording = Recording::open(directory.path()).unwrap();
    assert_eq!([0, 1, 2].map(|at_ms| recording.frame_at(at_ms).unwrap().at_ms), [0, 0, 2]);
    assert_eq!(recording.damaged_lines(), 1);
}

#[test]
fn rejects_a_second_recorder_an_empty_directory_and_a_newer_format() {
    let directory = tempfile::tempdir().unwrap();
    let _first = Recorder::open(directory.path(), 4000).unwrap();
    assert_matches!(Recorder::open(directory.path(), 4000), Err(RecordingError::InUse(_)));
    assert_matches!(Recording::open(directory.path()), Err(RecordingError::Empty(_)));
    fs::write(directory.path().join(file_name(1)), r#"{"version":2}"#).unwrap();
    assert_matches!(Recording::open(directory.path()), Err(RecordingError::Version(_, 2)));
}

#[test]
fn refuses_a_limit_that_would_delete_frames() {
    let directory = tempfile::tempdir().unwrap();
    record(directory.path(), 0..20);
    fs::remove_file(directory.path().join("beamline.lock")).unwrap();
    let error = Recorder::open(directory.path(), 500).unwrap_err();
    assert!(error.to_string().contains("raise the limit"), "{error}");
    assert!(Recording::open(directory.path()).unwrap().times().eq(0..20));
}

#[test]
fn damaged_version_only_loses_its_frame() {
    let directory = tempfile::tempdir().unwrap();
    record(directory.path(), 0..20);
    for (_, path) in files(directory.path()).unwrap().iter().take(2) {
        let text = fs::read_to_string(path).unwrap();
        fs::write(path, text.replacen(r#""version":1"#, r#""version":7"#, 1)).unwrap();
    }
    let recording = Recording::open(directory.path()).unwrap();
    assert_eq!((recording.times().count(), recording.damaged_lines()), (18, 2));

    fs::write(directory.path().join(file_name(99)), "{\"version\":2}\n".repeat(2)).unwrap();
    assert_matches!(Recording::open(directory.path()), Err(RecordingError::Version(_, 2)));
}

#[cfg(target_os = "linux")]
#[test]
fn full_disk_costs_the_oldest_frames() {
    let directory = tempfile::tempdir().unwrap();
    record(directory.path(), 0..20);
    fs::remove_file(directory.path().join("beamline.lock")).unwrap();
    let mut recorder = Recorder::open(directory.path(), 4000).unwrap();
    recorder.current = Some((fs::File::create("/dev/full").unwrap(), 4000));
    recorder.append(&Frame { version: VERSION, at_ms: 20, ..Frame::default() }).unwrap();
    let recording = Recording::open(directory.path()).unwrap();
    let first = recording.frame_at(0).unwrap().at_ms;
    assert!((1..5).contains(&first) && recording.times().eq(first..21), "{first}");
}
