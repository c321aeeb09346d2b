//! The `calls` and `mixed` suites: single-caller latency, and throughput with many callers on one connection.

use crate::peer::{Program, Testbed};
use crate::results::ResultsSection;
use crate::rounds::{Measurements, Pairs, Row, Sample};
use crate::table::{Bound, Table, Targets, format_optional, rate};
use crate::{Error, Options, machine};

pub const BASELINE: &str = "tokio, multiplexed";
pub const BEAMLINE: &str = "Beamline `call`";
pub const SERVER: &str = "Beamline `call_server`";
const SEND: &str = "Beamline `send` echo";
pub const OTP: &str = "OTP `erpc`";
const RUST_TO_OTP: &str = "Beamline `call` to OTP";

const ROWS: [Row; 13] = [
    Row::new("raw std TCP", Program::Std, "echo"),
    Row::new(BASELINE, Program::Tokio, "echo"),
    Row::new(BEAMLINE, Program::Beamline, "erpc"),
    Row::new(SERVER, Program::Beamline, "gen_server"),
    Row::new(SEND, Program::Beamline, "send"),
    Row::new("OTP `!` echo", Program::Otp, "send"),
    Row::new("OTP `rpc`", Program::Otp, "rpc"),
    Row::new(OTP, Program::Otp, "erpc"),
    Row::new("OTP `gen_server`", Program::Otp, "gen_server"),
    Row::new("ractor_cluster", Program::Ractor, "echo"),
    Row::new("tonic", Program::Tonic, "echo"),
    ERL_RPC,
    ERL_RPC.quick_ack("erl_rpc to OTP, stall removed by `quickack 1`"),
];

const ERL_RPC: Row = Row::to("erl_rpc to OTP, as published: stalls", Program::ErlRpc, Program::Otp, "erpc");

const MIXED: [Row; 9] = [
    Row::new(BEAMLINE, Program::Beamline, "erpc"),
    Row::to(RUST_TO_OTP, Program::Beamline, Program::Otp, "erpc"),
    Row::to("Beamline `call_server` to OTP", Program::Beamline, Program::Otp, "gen_server"),
    Row::to("OTP `rpc` to Beamline", Program::Otp, Program::Beamline, "rpc"),
    Row::to("OTP `erpc` to Beamline", Program::Otp, Program::Beamline, "erpc"),
    Row::to("OTP `gen_server` to Beamline", Program::Otp, Program::Beamline, "gen_server"),
    Row::to("OTP `!` echo to Beamline", Program::Otp, Program::Beamline, "send"),
    Row::new(OTP, Program::Otp, "erpc"),
    Row::new("OTP `gen_server`", Program::Otp, "gen_server"),
];

/// Returns the CPU sets to measure on. The single-core run avoids core 0, where system work would interfere.
pub fn cpu_sets() -> Vec<(&'static str, &'static str)> {
    match machine::cores() {
        1 => vec![("one core", "0")],
        _ => vec![("one core", "1"), ("two cores", "0,1")],
    }
}

pub fn calls(testbed: &Testbed, options: &Options, results: &mut ResultsSection) -> Result<(), Error> {
    for (cpu_label, cores) in cpu_sets() {
        let mut pairs = Pairs::new(testbed, cores);
        for callers in &options.callers {
            let set = measure(&mut pairs, &ROWS, *callers, options, results, cpu_label);
            results.print_only(&targets(&set, *callers, cpu_label));
        }
    }
    Ok(())
}

pub fn mixed(testbed: &Testbed, options: &Options, results: &mut ResultsSection) -> Result<(), Error> {
    for (cpu_label, cores) in cpu_sets() {
        let mut pairs = Pairs::new(testbed, cores);
        for callers in [1, 64] {
            let set = measure(&mut pairs, &MIXED, callers, options, results, cpu_label);
            if callers == 1 && cpu_label == "one core" {
                let mut targets = Targets::new(set.noisy);
                let ratio = set.ratio(RUST_TO_OTP, OTP, |sample| sample.p50);
                targets.check("Rust to OTP, p50 vs OTP `erpc`", ratio, Bound::AtMost(0.875), Bound::AtMost(0.875));
                results.print_only(&targets.finish());
            }
        }
    }
    Ok(())
}

pub fn measure(
    pairs: &mut Pairs<'_>,
    rows: &[Row],
    callers: usize,
    options: &Options,
    results: &mut ResultsSection,
    cpu_label: &str,
) -> Measurements {
    eprintln!("Concurrency {callers}, {cpu_label}");
    let set = pairs.measure(rows, options, |row, limit| format!("calls {} {callers} {limit}", row.kind));
    results.append(&format!("### Concurrency {callers}, {cpu_label}\n\n{}\n\n{}", heading(&set), table(&set)));
    set
}

/// Describes how many rounds the medians are based on.
pub fn heading(set: &Measurements) -> String {
    if set.noisy {
        format!(
            "**No quiet round** in {}: other processes kept the machine busy. Only the CPU time is reliable.",
            set.rounds
        )
    } else {
        format!("Medians of {} quiet rounds.", set.rounds)
    }
}

fn table(set: &Measurements) -> String {
    let mut table =
        Table::new(&["", "calls/s", "vs baseline", "p50 µs", "vs baseline", "p99 µs", "CPU µs per call, both ends"]);
    for measured in &set.rows {
        let label = measured.row.label;
        if let Some(failed) = &measured.failed {
            let dashes = vec!["–".to_owned(); 5];
            table.row(&[vec![label.to_owned()], dashes, vec![failed.clone()]].concat());
            continue;
        }
        table.row(&[
            label.to_owned(),
            rate(set.median(label, Sample::rate)),
            format_optional(set.ratio(label, BASELINE, Sample::rate)),
            format_optional(set.median(label, |sample| sample.p50 / 1e3)),
            format_optional(set.ratio(label, BASELINE, |sample| sample.p50)),
            format_optional(set.median(label, |sample| sample.p99 / 1e3)),
            format_optional(set.median(label, |sample| sample.cpu / sample.count * 1e6)),
        ]);
    }
    table.finish()
}

fn targets(set: &Measurements, callers: usize, cpu_label: &str) -> String {
    use Bound::{AtLeast, AtMost};
    let mut targets = Targets::new(set.noisy);
    if callers == 1 {
        if cpu_label == "one core" {
            let ratio = set.ratio(BEAMLINE, BASELINE, |sample| sample.p50);
            targets.check("p50 vs baseline", ratio, AtMost(1.3), AtMost(1.15));
        } else {
            targets.check("p50, µs", set.median(BEAMLINE, |sample| sample.p50 / 1e3), AtMost(62.0), AtMost(18.0));
        }
        return targets.finish();
    }
    let (required, goal) = if callers == 256 { (0.4, 0.65) } else { (0.5, 0.8) };
    let ratio = set.ratio(BEAMLINE, BASELINE, Sample::rate);
    targets.check("calls/s vs baseline", ratio, AtLeast(required), AtLeast(goal));
    if callers == 64 && cpu_label == "one core" {
        for (label, required, goal) in [(SERVER, 0.26, 0.5), (SEND, 0.45, 0.65)] {
            let ratio = set.ratio(label, BASELINE, Sample::rate);
            targets.check(&format!("{label} vs baseline"), ratio, AtLeast(required), AtLeast(goal));
        }
    }
    let vs_otp = set.ratio(BEAMLINE, "OTP `rpc`", Sample::rate);
    match callers {
        64 => targets.check("calls/s vs OTP `rpc`", vs_otp, AtLeast(2.5), AtLeast(3.5)),
        256 => targets.check("calls/s vs OTP `rpc`", vs_otp, AtLeast(4.0), AtLeast(7.0)),
        _ => {}
    }
    targets.finish()
}
