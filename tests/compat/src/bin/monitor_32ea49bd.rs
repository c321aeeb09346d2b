//! Opens the recording that the recorder of commit 32ea49bd wrote. That commit added nothing to the API.

use std::path::Path;

use beamline::Outcome;
use beamline::observe::recording::Recording;

const RECORDING: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../tests/it/incident/32ea49bd");

fn main() -> Outcome {
    let recording = Recording::open(Path::new(RECORDING))?;
    assert_eq!(recording.damaged_lines(), 0);
    let frame = recording.frame_at(recording.last_with_findings().ok_or("no frame has findings")?)?;
    assert_eq!(frame.nodes.len(), 2);
    let finding = frame.findings.first().ok_or("the frame has no finding")?;
    assert_eq!(finding.key, "failures Shop.Catalog.title/1");
    assert_eq!(finding.advice, "beamline logs shop@127.0.0.1 --level error");
    assert!(finding.is_error);
    Ok(())
}
