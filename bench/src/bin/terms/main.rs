//! Compares term encoding and decoding in Beamline, OTP, eetf and erltf with a plain copy: `cargo xtask bench terms`.
//!
//! Each round measures every codec on every term. The table shows median times and the median of the per-round ratios,
//! which is least affected by background load. Allocations are counted separately. The program exits with 1 if Beamline
//! loses to a rival that it is required to beat.
//!
//! `terms ROUNDS` sets the number of rounds. `terms encode|decode NAME TIMES` runs only Beamline, for profiling.

mod allocations;
mod otp;
mod payloads;
mod report;
mod timing;

use std::hint::black_box;
use std::path::PathBuf;
use std::process::ExitCode;

use beamline_term::Term;
use beamline_term::codec::{Rope, encode};
use bytes::Bytes;

use otp::Otp;
use report::{Direction, Row};
use timing::measure;

struct Case {
    term: Term,
    bytes: Bytes,
    eetf: eetf::Term,
    erltf: erltf::OwnedTerm,
    file: Option<PathBuf>,
    encode: Row,
    decode: Row,
}

/// The binary size from which encoders use their zero-copy API, if they have one. Copying would dominate otherwise.
const ZERO_COPY_THRESHOLD: usize = 64 << 10;

impl Case {
    fn new(name: &'static str, term: Term) -> Case {
        let bytes = Bytes::from(term.encode());
        let eetf = eetf::Term::decode(&bytes[..]).expect("eetf decodes the term");
        let erltf = erltf::decode(&bytes).expect("erltf decodes the term");
        assert_eq!(Term::decode(&bytes).as_ref(), Ok(&term));
        let (encode, decode) = (Row::new(name, Direction::Encode), Row::new(name, Direction::Decode));
        Case { term, bytes, eetf, erltf, file: None, encode, decode }
    }

    fn is_large_binary(&self) -> bool {
        self.term.as_binary().is_some_and(|binary| binary.len() >= ZERO_COPY_THRESHOLD)
    }

    fn round(&mut self, otp: Option<&mut Otp>) {
        let capacity = self.bytes.len() + 64;
        let (mut out, mut rope) = (Vec::with_capacity(capacity), Rope::new());
        let ours = match self.is_large_binary() {
            true => measure(|| encode_by_reference(&mut rope, &self.term)),
            false => measure(|| encode_into(&mut out, &self.term)),
        };
        let eetf = measure(|| {
            out.clear();
            black_box(&self.eetf).encode(&mut out).expect("eetf encodes the term");
            black_box(&out);
        });
        let erltf = measure(|| drop(black_box(erltf::encode(black_box(&self.erltf)))));
        let copy = measure(|| {
            out.clear();
            out.extend_from_slice(black_box(&self.bytes));
            black_box(&out);
        });
        let decode = measure(|| decode(&self.bytes));
        let eetf_decode = measure(|| drop(black_box(eetf::Term::decode(black_box(&self.bytes[..])))));
        let erltf_decode = measure(|| drop(black_box(erltf::decode(black_box(&self.bytes)))));
        let operation = if self.is_large_binary() { "iovec" } else { "encode" };
        let (otp_encode, otp_decode) = match (otp, &self.file) {
            (Some(otp), Some(file)) => (Some(otp.measure(operation, file)), Some(otp.measure("decode", file))),
            _ => (None, None),
        };
        self.encode.record(ours, [otp_encode, Some(eetf), Some(erltf), Some(copy)]);
        self.decode.record(decode, [otp_decode, Some(eetf_decode), Some(erltf_decode), Some(copy)]);
    }

    fn count(&mut self) {
        let mut out = Vec::with_capacity(self.bytes.len() + 64);
        let mut rope = Rope::new();
        encode_by_reference(&mut rope, &self.term);
        self.encode.allocations = match self.is_large_binary() {
            true => allocations::count(|| encode_by_reference(&mut rope, &self.term)),
            false => allocations::count(|| encode_into(&mut out, &self.term)),
        };
        self.decode.allocations = allocations::count(|| decode(&self.bytes));
    }
}

fn encode_into(out: &mut Vec<u8>, term: &Term) {
    out.clear();
    encode::version(out);
    encode::term(out, black_box(term));
    black_box(out);
}

fn encode_by_reference(rope: &mut Rope, term: &Term) {
    rope.clear();
    encode::version(rope.buffer());
    rope.term(black_box(term));
    black_box(rope);
}

fn decode(bytes: &Bytes) {
    drop(black_box(Term::decode(black_box(bytes))));
}

/// Runs only Beamline, for profiling.
fn profile(direction: &str, name: &str, times: u32) -> ExitCode {
    let payloads = payloads::payloads();
    let Some((_, term)) = payloads.iter().find(|(label, _)| label.contains(name)) else {
        eprintln!("no such term: {name}");
        return ExitCode::from(2);
    };
    let bytes = Bytes::from(term.encode());
    let mut out = Vec::with_capacity(bytes.len() + 64);
    for _ in 0..times {
        match direction {
            "encode" => encode_into(&mut out, term),
            _ => decode(&bytes),
        }
    }
    ExitCode::SUCCESS
}

fn main() -> ExitCode {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let rounds = match arguments.iter().map(String::as_str).collect::<Vec<_>>()[..] {
        [] => 15,
        [rounds] => rounds.parse().unwrap_or(15),
        [direction, name, times] => return profile(direction, name, times.parse().unwrap_or(1000)),
        _ => return ExitCode::from(2),
    };
    let mut otp = Otp::start().inspect_err(|reason| println!("OTP is not measured: {reason}")).ok();
    let mut cases: Vec<Case> = payloads::payloads().into_iter().map(|(name, term)| Case::new(name, term)).collect();
    for (index, case) in cases.iter_mut().enumerate() {
        case.file = otp.as_ref().map(|otp| otp.file(index, &case.bytes));
        case.count();
    }
    for _ in 0..rounds {
        cases.iter_mut().for_each(|case| case.round(otp.as_mut()));
    }
    let rows: Vec<Row> = cases.into_iter().flat_map(|case| [case.encode, case.decode]).collect();
    if report::print(&rows) { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}
