//! The `memory` suite: the footprint of an idle node and of each idle connection. Background load does not affect it.

use std::fs;
use std::thread::sleep;
use std::time::{Duration, Instant};

use crate::peer::{Network, Program, Testbed};
use crate::results::ResultsSection;
use crate::table::{Table, format_number, format_optional};
use crate::{Error, Options};

/// Reads a numeric field from `/proc/ID/status`. Sizes are in kB.
fn status(id: u32, key: &str) -> Option<f64> {
    let text = fs::read_to_string(format!("/proc/{id}/status")).ok()?;
    let line = text.lines().find(|line| line.starts_with(key))?;
    line.split_whitespace().nth(1)?.parse().ok()
}

/// Returns the resident memory in kB, once it has been stable for a second.
pub fn stable_rss(id: u32) -> Option<f64> {
    let end = Instant::now() + Duration::from_secs(15);
    let (mut last, mut since) = (0.0, Instant::now());
    while Instant::now() < end && since.elapsed() < Duration::from_secs(1) {
        sleep(Duration::from_millis(100));
        let now = status(id, "VmRSS:")?;
        if now != last {
            (last, since) = (now, Instant::now());
        }
    }
    Some(last)
}

pub fn memory(testbed: &Testbed, options: &Options, results: &mut ResultsSection) -> Result<(), Error> {
    let count = if options.quick { 50 } else { 200 };
    let rivals = [
        ("Beamline", Program::Node),
        ("OTP", Program::Otp),
        ("tonic, server", Program::Tonic),
        ("ractor_cluster", Program::Ractor),
    ];
    let mut table = Table::new(&["idle, two cores", "RSS MB", "threads", "KB per idle connection"]);
    let mut ours = [None; 2];
    let mut otp = [None; 2];
    for (label, program) in rivals {
        if !testbed.has(program, Network::Loopback) {
            continue;
        }
        let node = testbed.start(program, &["serve"], None, Network::Loopback)?;
        let before = stable_rss(node.id());
        let threads = status(node.id(), "Threads:");
        let mut per_connection = None;
        // Connect hidden nodes from one Beamline process, so that both servers handle the same clients.
        if matches!(program, Program::Node | Program::Otp) {
            let arguments = ["many", &count.to_string(), &node.address];
            let many = testbed.start(Program::Beamline, &arguments, None, Network::Loopback)?;
            per_connection =
                stable_rss(node.id()).zip(before).map(|(after, before)| (after - before) / f64::from(count));
            drop(many);
        }
        match program {
            Program::Node => ours = [before, per_connection],
            Program::Otp => otp = [before, per_connection],
            _ => {}
        }
        let threads = threads.map_or_else(|| "–".to_owned(), |threads| format!("{threads:.0}"));
        table.row(&[
            label.to_owned(),
            format_optional(before.map(|kb| kb / 1024.0)),
            threads,
            per_connection.map_or("–".to_owned(), format_number),
        ]);
    }
    results.append(&format!("{count} idle connections.\n\n{}", table.finish()));
    let [node, connection] = [0, 1].map(|column| Some(otp[column]? / ours[column]?));
    results.check("OTP's idle node vs ours", node, 6.2);
    results.check("OTP's idle connection vs ours", connection, 3.1);
    Ok(())
}
