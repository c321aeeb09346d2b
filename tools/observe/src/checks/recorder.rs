//! Saves the evidence that this crate's tests collect, if `BEAMLINE_RECORD_EVIDENCE` names a file. `rules/tests` replays such files.

use std::io::Write;
use std::sync::Arc;

use crate::evidence::Source;
use crate::evidence::scan::retain_leaders;
use crate::rules::Observation;

pub(super) fn write(source: &Source, observation: &Observation) {
    let Some(path) = std::env::var_os("BEAMLINE_RECORD_EVIDENCE") else { return };
    let mut observation = observation.clone();
    // Few scans, and their first few leaders, keep the files small.
    if let Observation::Scan(scan) = &mut observation {
        if scan.number % 5 != 1 {
            return;
        }
        let scan = Arc::make_mut(scan);
        retain_leaders(&mut scan.processes, 2, |it| [it.memory, it.queue, it.rate.unwrap_or_default()]);
        retain_leaders(&mut scan.kinds, 2, |it| [it.count, it.memory, it.binaries, it.queue, it.rate]);
        retain_leaders(&mut scan.tables, 1, |it| [it.memory, u64::from(it.name == "rate_limits")]);
    }
    let line = (&source.name.as_str(), source.is_rust(), source.identity.schedulers, observation);
    let mut line = serde_json::to_vec(&line).expect("JSON");
    line.push(b'\n');
    let mut file = std::fs::File::options().create(true).append(true).open(path).expect("a writable file");
    file.write_all(&line).expect("room on the disk");
}
