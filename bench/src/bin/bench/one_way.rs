//! The `oneway` and `connect` suites: message throughput without replies, and the time to establish a connection.

use crate::calls::heading;
use crate::peer::{Program, Testbed};
use crate::results::ResultsSection;
use crate::rounds::{Measurements, Pairs, Row, Sample};
use crate::table::{Bound, Table, Targets, format_optional, rate};
use crate::{Error, Options};

const BEAMLINE: &str = "Beamline";
const OTP: &str = "OTP";
const RAW: &str = "raw, one write each";
const RACTOR: &str = "ractor_cluster";
const ERL_DIST: &str = "erl_dist to OTP";

const ROWS: [Row; 6] = [
    Row::new(RAW, Program::Std, ""),
    Row::new(BEAMLINE, Program::Beamline, ""),
    Row::new(OTP, Program::Otp, ""),
    Row::to("Beamline to OTP", Program::Beamline, Program::Otp, ""),
    Row::new(RACTOR, Program::Ractor, ""),
    Row::to(ERL_DIST, Program::ErlDist, Program::Otp, ""),
];

const CONNECTS: [Row; 7] = [
    Row::new("raw connect and one round trip", Program::Std, ""),
    Row::new(BEAMLINE, Program::Beamline, ""),
    Row::to("Beamline to OTP", Program::Beamline, Program::Otp, ""),
    Row::to("OTP to Beamline", Program::Otp, Program::Beamline, ""),
    Row::new(OTP, Program::Otp, ""),
    Row::to(ERL_DIST, Program::ErlDist, Program::Otp, ""),
    Row::to(ERL_DIST, Program::ErlDist, Program::Otp, "").quick_ack("erl_dist to OTP, `quickack 1`"),
];

pub fn one_way(testbed: &Testbed, options: &Options, results: &mut ResultsSection) -> Result<(), Error> {
    let sizes: &[usize] = if options.quick { &[16, 65_536] } else { &[16, 256, 4096, 65_536, 1 << 20] };
    let mut pairs = Pairs::new(testbed, two_cores());
    for size in sizes {
        eprintln!("messages of {size} bytes");
        let set = pairs.measure(&ROWS, options, |_, limit| format!("oneway {size} {limit}"));
        let mut table = Table::new(&["", "messages/s", "GB/s", "vs raw", "vs OTP", "CPU µs per message, both ends"]);
        for measured in &set.rows {
            let label = measured.row.label;
            let cpu = |sample: &Sample| sample.cpu / sample.count * 1e6;
            table.row(&[
                label.to_owned(),
                measured.failed.clone().unwrap_or_else(|| rate(set.median(label, Sample::rate))),
                format_optional(set.median(label, |sample| sample.rate() * *size as f64 / 1e9)),
                format_optional(set.ratio(label, RAW, Sample::rate)),
                format_optional(set.ratio(label, OTP, Sample::rate)),
                format_optional(set.median(label, cpu)),
            ]);
        }
        results.append(&format!("### {size} bytes, two cores\n\n{}\n\n{}", heading(&set), table.finish()));
        results.print_only(&targets(&set, *size));
    }
    Ok(())
}

fn targets(set: &Measurements, size: usize) -> String {
    use Bound::AtLeast;
    let mut targets = Targets::new(set.noisy);
    let rate = set.median(BEAMLINE, Sample::rate);
    let over_otp = set.ratio(BEAMLINE, OTP, Sample::rate);
    match size {
        16 => targets.check("million messages/s", rate.map(|rate| rate / 1e6), AtLeast(1.2), AtLeast(3.0)),
        256 => targets.check("million messages/s", rate.map(|rate| rate / 1e6), AtLeast(1.0), AtLeast(2.0)),
        4096 => targets.check("GB/s", rate.map(|rate| rate * 4096.0 / 1e9), AtLeast(1.2), AtLeast(2.0)),
        65_536 => targets.check("vs OTP", over_otp, AtLeast(0.9), AtLeast(1.1)),
        _ => {
            let over_raw = set.ratio(BEAMLINE, RAW, Sample::rate);
            targets.check("vs OTP", over_otp, AtLeast(0.75), AtLeast(1.0));
            targets.check("vs raw", over_raw, AtLeast(0.5), AtLeast(1.0));
        }
    }
    targets.finish()
}

/// The pauses between connections, in milliseconds. After 50 ms the CPU and its caches are cold, which makes every
/// rival twice as slow. The targets assume that a raw connection takes 0.11 ms, as it does after 5 ms.
const PAUSES: [u64; 2] = [50, WARM];
const WARM: u64 = 5;

pub fn connect(testbed: &Testbed, options: &Options, results: &mut ResultsSection) -> Result<(), Error> {
    for pause in PAUSES {
        eprintln!("after {pause} ms");
        connect_after(pause, testbed, options, results)?;
    }
    Ok(())
}

fn connect_after(pause: u64, testbed: &Testbed, options: &Options, results: &mut ResultsSection) -> Result<(), Error> {
    let mut pairs = Pairs::new(testbed, two_cores());
    let count = if options.quick { 5 } else { 750 / pause };
    let set = pairs.measure(&CONNECTS, options, |_, limit| {
        // The warm-up only needs one connection.
        format!("connect {} {pause}ms", if limit == "50ms" { 1 } else { count })
    });
    let mut table = Table::new(&["", "p50 ms", "p99 ms", "p50 vs raw"]);
    for measured in &set.rows {
        let label = measured.row.label;
        let p50 = format_optional(set.median(label, |sample| sample.p50 / 1e6));
        let p99 = format_optional(set.median(label, |sample| sample.p99 / 1e6));
        let to_raw = format_optional(set.ratio(label, CONNECTS[0].label, |sample| sample.p50));
        table.row(&[label.to_owned(), measured.failed.clone().unwrap_or(p50), p99, to_raw]);
    }
    results.append(&format!(
        "### After a pause of {pause} ms\n\nEach round connects {count} times. {}\n\n{}",
        heading(&set),
        table.finish()
    ));
    let mut targets = Targets::new(set.noisy);
    if pause == WARM {
        let millis = set.median(BEAMLINE, |sample| sample.p50 / 1e6);
        targets.check("p50 in ms", millis, Bound::AtMost(0.45), Bound::AtMost(0.35));
    }
    let over_raw = set.ratio(BEAMLINE, CONNECTS[0].label, |sample| sample.p50);
    targets.check("p50 vs raw", over_raw, Bound::AtMost(4.1), Bound::AtMost(3.2));
    results.print_only(&targets.finish());
    Ok(())
}

pub fn two_cores() -> &'static str {
    if crate::machine::cores() == 1 { "0" } else { "0,1" }
}
