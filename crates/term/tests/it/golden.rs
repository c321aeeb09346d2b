//! Golden tests against the output of `term_to_binary` on OTP 25, 27 and 29, and against inputs that those releases
//! reject. `golden/generate.escript` records the data.

use std::collections::HashSet;

use beamline_term::print::Erlang;
use beamline_term::{Limits, Term, codec::Decoder};
use bytes::Bytes;

struct Line<'a> {
    name: &'a str,
    bytes: Bytes,
    /// The encoding of the same term on OTP 26 and later, or `None` if Erlang rejects the input.
    canonical: Option<Bytes>,
    text: &'a str,
}

fn bytes(hex: &str) -> Bytes {
    let digit = |index: usize| u8::from_str_radix(&hex[index..index + 2], 16).expect("hexadecimal");
    (0..hex.len()).step_by(2).map(digit).collect()
}

fn lines(file: &str) -> Vec<Line<'_>> {
    let lines: Vec<Line<'_>> = file
        .lines()
        .map(|line| {
            let columns: Vec<&str> = line.splitn(4, '\t').collect();
            let [name, input, canonical, text] = columns[..] else { panic!("expected four columns: {line}") };
            let input = bytes(input);
            let canonical = match canonical {
                "refused" => None,
                "=" => Some(input.clone()),
                other => Some(bytes(other)),
            };
            Line { name, bytes: input, canonical, text }
        })
        .collect();
    assert!(lines.len() > 150, "the golden file is incomplete");
    lines
}

const FILES: [(u32, &str); 3] = [
    (25, include_str!("../golden/otp25.txt")),
    (27, include_str!("../golden/otp27.txt")),
    (29, include_str!("../golden/otp29.txt")),
];

#[test]
fn golden_terms_reencode_to_canonical_bytes() {
    for (otp, file) in FILES {
        for line in lines(file) {
            let Some(canonical) = &line.canonical else { continue };
            let context = format!("OTP {otp}, {} {:.200}", line.name, format!("{:02x?}", &line.bytes[..]));
            let term = Term::decode(&line.bytes).unwrap_or_else(|error| panic!("{context}: {error}"));
            match term {
                // Funs are opaque, so they keep their original encoding.
                Term::Fun(_) => assert_eq!(term.encode(), line.bytes[..], "{context}"),
                // OTP 25 uses the older encoding for port numbers below 2^28.
                Term::Port(_) if otp == 25 => assert_eq!(Term::decode(canonical), Ok(term), "{context}"),
                _ => {
                    assert_eq!(Term::decode(canonical).as_ref(), Ok(&term), "{context}");
                    assert_eq!(term.encode(), canonical[..], "{context}");
                }
            }
            let mut decoder = Decoder::new(&line.bytes);
            assert!(decoder.version().is_ok());
            if decoder.peek_tag() != Ok(beamline_term::codec::tag::COMPRESSED) {
                decoder.skip().unwrap_or_else(|error| panic!("{context}: {error}"));
                assert_eq!(decoder.finish(), Ok(()), "{context}");
            }
        }
    }
}

#[test]
fn formatting_matches_erlang() {
    for (otp, file) in FILES {
        for line in lines(file) {
            if line.text.is_empty() || line.canonical.is_none() {
                continue;
            }
            let term = Term::decode(&line.bytes).expect("a valid golden term");
            assert_eq!(Erlang::raw(&term).to_string(), line.text, "OTP {otp}, {}", line.name);
        }
    }
}

/// These lists are too large for the golden files. Erlang uses the string encoding for up to 65535 bytes.
#[test]
fn byte_lists_switch_encoding_at_the_same_length_as_erlang() {
    for (length, head) in [(65_535, &[131, 107, 0xff, 0xff, 7][..]), (65_536, &[131, 108, 0, 1, 0, 0, 97, 7, 97, 7])] {
        let list = Term::list(std::iter::repeat_n(Term::from(7), length));
        let bytes = Bytes::from(list.encode());
        assert_eq!(bytes[..head.len()], *head);
        assert_eq!(bytes.len(), if length > 65_535 { 7 + 2 * length } else { 4 + length });
        assert_eq!(Term::decode(&bytes), Ok(list));
    }
}

/// The golden files cover every tag, except those that no current BEAM reads or writes.
#[test]
fn every_tag_is_recorded() {
    let mut seen = HashSet::new();
    for line in FILES.iter().flat_map(|(_, file)| lines(file)) {
        seen.extend(line.bytes.get(1).copied());
    }
    let all = [67, 70, 77, 80, 82].into_iter().chain(88..=90).chain(97..=121);
    let missing: Vec<u8> = all.filter(|tag| !seen.contains(tag)).collect();
    assert!(missing.is_empty(), "no term begins with {missing:?}");
}

#[test]
fn rejects_input_that_erlang_rejects() {
    for (otp, file) in FILES {
        for line in lines(file).iter().filter(|line| line.canonical.is_none()) {
            let read = Term::decode(&line.bytes);
            assert!(read.is_err(), "OTP {otp} rejects {}, but it decoded as {read:?}", line.name);
        }
    }
}

#[test]
fn rejects_every_truncation() {
    for line in lines(FILES[2].1).iter().filter(|line| line.canonical.is_some() && line.bytes.len() < 400) {
        for end in 0..line.bytes.len() {
            assert!(Term::decode(&line.bytes.slice(..end)).is_err(), "{}: truncated to {end} bytes", line.name);
        }
    }
}

#[test]
fn rejects_compressed_terms_over_the_limit() {
    let bomb = lines(FILES[0].1).into_iter().rfind(|line| line.name == "compressed").expect("a compressed term");
    let mut limits = Limits::default();
    limits.inflated_bytes = 1000;
    let mut decoder = Decoder::with_limits(&bomb.bytes, limits);
    assert!(decoder.version().is_ok());
    assert!(decoder.term().is_err());
}
