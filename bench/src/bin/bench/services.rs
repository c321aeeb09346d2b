//! The `services` suite: calls between Rust and Elixir with a small and a realistic argument, and latency at a fixed rate.

use crate::calls::{BASELINE, BEAMLINE, OTP, cpu_sets, heading, measure};
use crate::one_way::two_cores;
use crate::peer::{Program, Testbed};
use crate::results::ResultsSection;
use crate::rounds::{Measurements, Pairs, Row, Sample};
use crate::table::{Bound, Table, Targets, format_optional, rate};
use crate::{Error, Options};

const RUST: &str = "Rust to Rust";
const TO_ELIXIR: &str = "Rust to Elixir";
const TO_RUST: &str = "Elixir to Rust";
const RUST_STRUCTS: &str = "Rust to Rust, 20 structs";
const TO_ELIXIR_STRUCTS: &str = "Rust to Elixir, 20 structs";
const TO_RUST_STRUCTS: &str = "Elixir to Rust, 20 structs";
const OTP_STRUCTS: &str = "OTP `erpc`, 20 structs";
const GENERATED: &str = "Elixir to Rust, generated";
const GENERATED_STRUCTS: &str = "Elixir to Rust, generated, 20 structs";
const GENERATED_DATES: &str = "Elixir to Rust, generated, 20 structs with `DateTime` and `Decimal`";
const OTP_DATES: &str = "OTP `erpc`, 20 structs with `DateTime` and `Decimal`";
const TO_ENTITY: &str = "Elixir to a Rust entity";
const TONIC_STRUCTS: &str = "tonic, 20 structs";

const ROWS: [Row; 16] = [
    Row::new(BASELINE, Program::Tokio, "echo"),
    Row::new(RUST, Program::Beamline, "service"),
    Row::new(BEAMLINE, Program::Beamline, "erpc"),
    Row::to(TO_ELIXIR, Program::Beamline, Program::Otp, "service"),
    Row::to(TO_RUST, Program::Otp, Program::Beamline, "service"),
    Row::new(OTP, Program::Otp, "erpc"),
    Row::to(GENERATED, Program::Otp, Program::Beamline, "generated"),
    Row::to(TO_ENTITY, Program::Otp, Program::Beamline, "generated_entity"),
    Row::new(RUST_STRUCTS, Program::Beamline, "service_users"),
    Row::to(TO_ELIXIR_STRUCTS, Program::Beamline, Program::Otp, "service_users"),
    Row::to(TO_RUST_STRUCTS, Program::Otp, Program::Beamline, "service_users"),
    Row::new(OTP_STRUCTS, Program::Otp, "erpc_users"),
    Row::to(GENERATED_STRUCTS, Program::Otp, Program::Beamline, "generated_users"),
    Row::new(TONIC_STRUCTS, Program::Tonic, "users"),
    Row::to(GENERATED_DATES, Program::Otp, Program::Beamline, "generated_orders"),
    Row::new(OTP_DATES, Program::Otp, "erpc_orders"),
];

/// Each row, and the one that it is compared with.
const COMPARISONS: [(&str, &str); 11] = [
    (GENERATED, OTP),
    (GENERATED_STRUCTS, OTP_STRUCTS),
    (GENERATED_DATES, OTP_DATES),
    (TO_ENTITY, OTP),
    (TO_RUST, OTP),
    (TO_ELIXIR, OTP),
    (RUST, OTP),
    (TO_RUST_STRUCTS, OTP_STRUCTS),
    (TO_ELIXIR_STRUCTS, OTP_STRUCTS),
    (RUST_STRUCTS, OTP_STRUCTS),
    (TONIC_STRUCTS, OTP_STRUCTS),
];

const PACED: [Row; 2] = [
    Row::new("alone", Program::Beamline, "service_paced"),
    Row::new("next to a stream of 64 KiB items", Program::Beamline, "service_flooded"),
];

pub fn services(testbed: &Testbed, options: &Options, results: &mut ResultsSection) -> Result<(), Error> {
    let mut labels = vec![String::new()];
    let mut sets = Vec::new();
    for (cpu_label, cores) in cpu_sets() {
        let mut pairs = Pairs::new(testbed, cores);
        for callers in [1, 64] {
            labels.push(format!("concurrency {callers}, {cpu_label}"));
            sets.push(measure(&mut pairs, &ROWS, callers, options, results, cpu_label));
        }
    }
    let mut table = Table::new(&labels.iter().map(String::as_str).collect::<Vec<_>>());
    for (row, other) in COMPARISONS {
        let ratios = sets.iter().map(|set| format_optional(set.ratio(row, other, Sample::rate)));
        table.row(&[vec![row.to_owned()], ratios.collect()].concat());
    }
    results.append(&format!("### Calls per second, as a multiple of `erpc` between BEAM nodes\n\n{}", table.finish()));
    let paced = measure_paced(testbed, options, results);
    if let [_, one_core, lone, many] = &sets[..] {
        results.print_only(&targets(one_core, lone, many, &paced));
    }
    Ok(())
}

fn measure_paced(testbed: &Testbed, options: &Options, results: &mut ResultsSection) -> Measurements {
    let mut pairs = Pairs::new(testbed, two_cores());
    let set = pairs.measure(&PACED, options, |row, limit| format!("calls {} 64 {limit}", row.kind));
    let mut table = Table::new(&["small calls from Rust to Rust", "calls/s", "p50 µs", "p99 µs", "p99 vs alone"]);
    for measured in &set.rows {
        let label = measured.row.label;
        table.row(&[
            label.to_owned(),
            measured.failed.clone().unwrap_or_else(|| rate(set.median(label, Sample::rate))),
            format_optional(set.median(label, |sample| sample.p50 / 1e3)),
            format_optional(set.median(label, |sample| sample.p99 / 1e3)),
            format_optional(set.ratio(label, PACED[0].label, |sample| sample.p99)),
        ]);
    }
    results.append(&format!("### At half of the peak rate, two cores\n\n{}\n\n{}", heading(&set), table.finish()));
    set
}

fn targets(one_core: &Measurements, lone: &Measurements, many: &Measurements, paced: &Measurements) -> String {
    let mut targets = Targets::new(many.noisy);
    let mut at_least =
        |label: &str, value, goal| targets.check(label, value, Bound::AtLeast(goal), Bound::AtLeast(goal));
    for (row, other, goal) in
        [(TO_RUST, OTP, 5.0), (TO_ELIXIR, OTP, 4.0), (RUST, BASELINE, 0.75), (GENERATED_STRUCTS, OTP_STRUCTS, 2.0)]
    {
        at_least(&format!("{row} vs {other}"), many.ratio(row, other, Sample::rate), goal);
    }
    for (row, other) in [(TO_RUST, OTP), (TO_ELIXIR, OTP), (GENERATED_STRUCTS, OTP_STRUCTS)] {
        at_least(&format!("a lone call, {row} vs {other}"), lone.ratio(row, other, Sample::rate), 1.0);
    }
    let rates = many.median(RUST, Sample::rate).zip(one_core.median(RUST, Sample::rate));
    at_least("two cores vs one", rates.map(|(two, one)| two / one), 1.0);
    let slowdown = paced.ratio(PACED[1].label, PACED[0].label, |sample| sample.p99);
    targets.check("p99 next to a stream vs alone", slowdown, Bound::AtMost(5.0), Bound::AtMost(5.0));
    targets.finish()
}
