//! The `services` suite: calls between Rust and Elixir with a small and a large argument, and latency at a fixed rate.

use crate::calls::{BASELINE, BEAMLINE, OTP, cpu_sets, heading, measure};
use crate::one_way::two_cores;
use crate::peer::{Program, Testbed};
use crate::results::ResultsSection;
use crate::rounds::{Measurements, Pairs, Row, Sample};
use crate::table::{Table, format_optional, rate};
use crate::{Error, Options};

const RUST: &str = "Rust to Rust";
const TO_ELIXIR: &str = "Rust to Elixir";
const TO_RUST: &str = "Elixir to Rust";
const RUST_MAPS: &str = "Rust to Rust, 20 maps";
const TO_ELIXIR_MAPS: &str = "Rust to Elixir, 20 maps";
const TO_RUST_MAPS: &str = "Elixir to Rust, 20 maps";
const OTP_MAPS: &str = "OTP `erpc`, 20 maps";
const GENERATED: &str = "Elixir to Rust, generated";
const GENERATED_MAPS: &str = "Elixir to Rust, generated, 20 maps";
const GENERATED_STRUCTS: &str = "Elixir to Rust, generated, 20 structs";
const OTP_STRUCTS: &str = "OTP `erpc`, 20 structs";
const GENERATED_ECTO: &str = "Elixir to Rust, generated, 20 Ecto rows";
const OTP_ECTO: &str = "OTP `erpc`, 20 Ecto rows";
const TO_ENTITY: &str = "Elixir to a Rust entity";
const TO_STORED: &str = "Elixir to a stored entity, a read";
const TONIC_MAPS: &str = "tonic, 20 maps";

const ROWS: [Row; 19] = [
    Row::new(BASELINE, Program::Tokio, "echo"),
    Row::new(RUST, Program::Beamline, "service"),
    Row::new(BEAMLINE, Program::Beamline, "erpc"),
    Row::to(TO_ELIXIR, Program::Beamline, Program::Otp, "service"),
    Row::to(TO_RUST, Program::Otp, Program::Beamline, "service"),
    Row::new(OTP, Program::Otp, "erpc"),
    Row::to(GENERATED, Program::Otp, Program::Beamline, "generated"),
    Row::to(TO_ENTITY, Program::Otp, Program::Beamline, "generated_entity"),
    Row::to(TO_STORED, Program::Otp, Program::Beamline, "generated_stored"),
    Row::new(RUST_MAPS, Program::Beamline, "service_users"),
    Row::to(TO_ELIXIR_MAPS, Program::Beamline, Program::Otp, "service_users"),
    Row::to(TO_RUST_MAPS, Program::Otp, Program::Beamline, "service_users"),
    Row::new(OTP_MAPS, Program::Otp, "erpc_users"),
    Row::to(GENERATED_MAPS, Program::Otp, Program::Beamline, "generated_users"),
    Row::new(TONIC_MAPS, Program::Tonic, "users"),
    Row::to(GENERATED_STRUCTS, Program::Otp, Program::Beamline, "generated_members"),
    Row::new(OTP_STRUCTS, Program::Otp, "erpc_members"),
    Row::to(GENERATED_ECTO, Program::Otp, Program::Beamline, "generated_orders"),
    Row::new(OTP_ECTO, Program::Otp, "erpc_orders"),
];

/// Each row, and the one that it is compared with.
const COMPARISONS: [(&str, &str); 13] = [
    (GENERATED, OTP),
    (GENERATED_MAPS, OTP_MAPS),
    (GENERATED_STRUCTS, OTP_STRUCTS),
    (GENERATED_ECTO, OTP_ECTO),
    (TO_ENTITY, OTP),
    (TO_STORED, OTP),
    (TO_RUST, OTP),
    (TO_ELIXIR, OTP),
    (RUST, OTP),
    (TO_RUST_MAPS, OTP_MAPS),
    (TO_ELIXIR_MAPS, OTP_MAPS),
    (RUST_MAPS, OTP_MAPS),
    (TONIC_MAPS, OTP_MAPS),
];

const PACED: [Row; 2] = [
    Row::new("alone", Program::Beamline, "service_paced"),
    Row::new("next to a stream of 64 KiB items", Program::Beamline, "service_flooded"),
];

/// The kind is the number of subscribers.
const FOLLOWED: [Row; 2] = [
    Row::to("no subscriber", Program::Otp, Program::Beamline, "0"),
    Row::to("5000 subscribers", Program::Otp, Program::Beamline, "5000"),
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
    measure_followed(testbed, options, results);
    let paced = measure_paced(testbed, options, results);
    results.compare("p99", &paced, [PACED[1].label, PACED[0].label], |sample| 1.0 / sample.p99, 0.41);
    if let [_, one_core, lone, many] = &sets[..] {
        check_floors(one_core, lone, many, results);
    }
    Ok(())
}

fn measure_followed(testbed: &Testbed, options: &Options, results: &mut ResultsSection) {
    let mut pairs = Pairs::new(testbed, two_cores());
    let set = pairs.measure(&FOLLOWED, options, |row, _| format!("deposits {} 100x", row.kind));
    let mut table = Table::new(&["deposits from Elixir, stored in memory", "events/s to all", "p50 µs", "p50 vs none"]);
    for measured in &set.rows {
        let label = measured.row.label;
        table.row(&[
            label.to_owned(),
            measured.failed.clone().unwrap_or_else(|| rate(set.median(label, Sample::rate))),
            format_optional(set.median(label, |sample| sample.p50 / 1e3)),
            format_optional(set.ratio(label, FOLLOWED[0].label, |sample| sample.p50)),
        ]);
    }
    results.append(&format!("### Subscribers on one VM, two cores\n\n{}\n\n{}", heading(&set), table.finish()));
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

fn check_floors(one_core: &Measurements, lone: &Measurements, many: &Measurements, results: &mut ResultsSection) {
    for (row, other, recorded) in [
        (GENERATED, OTP, 3.95),
        (GENERATED_MAPS, OTP_MAPS, 2.02),
        (GENERATED_STRUCTS, OTP_STRUCTS, 1.86),
        (GENERATED_ECTO, OTP_ECTO, 2.52),
        (TO_ENTITY, OTP, 1.67),
        (TO_RUST, OTP, 4.15),
        (TO_ELIXIR, OTP, 3.10),
        (RUST, BASELINE, 0.39),
    ] {
        results.compare("concurrency 64", many, [row, other], Sample::rate, recorded);
    }
    for (row, other, recorded) in [(TO_RUST, OTP, 1.19), (TO_ELIXIR, OTP, 1.15), (GENERATED_MAPS, OTP_MAPS, 1.13)] {
        results.compare("a lone call", lone, [row, other], Sample::rate, recorded);
    }
    let rates = many.median(RUST, Sample::rate).zip(one_core.median(RUST, Sample::rate));
    results.check("two cores vs one", rates.map(|(two, one)| two / one), 0.94);
}
