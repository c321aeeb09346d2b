//! Reads Elixir's `Decimal`, dates and times as the strings that they are in JSON, instead of as their private fields.

use serde::Deserialize;

use super::Deserializer;
use super::everyday::{Decimal, offset_text};
use super::short_text::ShortText;
use super::text::atom_text;
use crate::Term;
use crate::codec::{Decoder, tag};
use crate::elixir::{Date, DateTime, NaiveDateTime, Time};

/// The numbers of keys that those structs have.
const SIZES: [usize; 5] = [4, 5, 6, 9, 13];

/// A decimal that would need more zeros gets an exponent, so that a few bytes cannot become a long string.
const MAX_ZEROS: usize = 32;

/// Printing a number takes quadratic time, so a decimal with a longer coefficient stays a map.
const MAX_COEFFICIENT_BITS: u64 = 4096;

/// Consumes the next term if it is one of those structs, and valid.
pub(super) fn take(decoder: &mut Decoder<'_>) -> Option<String> {
    let start = decoder.position();
    let module = flat_struct(&mut decoder.fork_at(start))?;
    let mut ahead = decoder.fork_at(start);
    let input = Deserializer::new(&mut ahead);
    let text = match module.as_str() {
        "Elixir.Decimal" => decimal_text(&Decimal::deserialize(input).ok()?)?,
        "Elixir.Date" => ShortText::date(Date::deserialize(input).ok()?).as_str().to_owned(),
        "Elixir.Time" => time_text(Time::deserialize(input).ok()?),
        "Elixir.NaiveDateTime" => naive_text(NaiveDateTime::deserialize(input).ok()?),
        "Elixir.DateTime" => match DateTime::deserialize(input).ok()? {
            at if at.time_zone == "Etc/UTC" => naive_text(at.local) + "Z",
            at => naive_text(at.local) + &offset_text(&at),
        },
        _ => return None,
    };
    decoder.seek(ahead.position());
    Some(text)
}

/// Returns the module of a struct. It gives up at a nested map or list, so that a deep document is not scanned once for each level.
fn flat_struct(ahead: &mut Decoder<'_>) -> Option<String> {
    let size = ahead.map_header().ok().filter(|size| SIZES.contains(size))?;
    for _ in 0..size {
        if !is_atom(ahead) {
            return None;
        }
        if atom_text(ahead).ok()? == "__struct__" {
            return is_atom(ahead).then(|| atom_text(ahead).ok().map(Into::into))?;
        }
        if matches!(ahead.peek_tag().ok()?, tag::MAP | tag::LIST) {
            return None;
        }
        ahead.skip().ok()?;
    }
    None
}

fn is_atom(decoder: &Decoder<'_>) -> bool {
    matches!(decoder.peek_tag(), Ok(tag::SMALL_ATOM_UTF8 | tag::ATOM_UTF8 | tag::SMALL_ATOM | tag::ATOM))
}

/// Prints as many digits of the fraction as the time's precision has.
fn time_text(time: Time) -> String {
    let mut text = format!("{:02}:{:02}:{:02}", time.hour(), time.minute(), time.second());
    let precision = usize::from(time.microsecond().precision());
    if precision > 0 {
        let fraction = format!("{:06}", time.microsecond().value());
        text += &format!(".{fraction:.precision$}");
    }
    text
}

fn naive_text(at: NaiveDateTime) -> String {
    format!("{}T{}", ShortText::date(at.date).as_str(), time_text(at.time))
}

fn decimal_text(decimal: &Decimal) -> Option<String> {
    let sign = if decimal.sign < 0 { "-" } else { "" };
    let digits = match &decimal.coef {
        Term::Integer(number @ 0..) => number.to_string(),
        Term::BigInteger(number) if number.bits() <= MAX_COEFFICIENT_BITS => number.magnitude().to_string(),
        other if other.is_atom("inf") => return Some(format!("{sign}Infinity")),
        other if other.is_atom("NaN") => return Some(format!("{sign}NaN")),
        _ => return None,
    };
    let places = usize::from(decimal.exp.unsigned_abs());
    let zeros = if decimal.exp < 0 { places.saturating_sub(digits.len()) } else { places };
    if zeros > MAX_ZEROS {
        return Some(format!("{sign}{digits}E{:+}", decimal.exp));
    }
    if decimal.exp >= 0 {
        return Some(format!("{sign}{digits}{}", "0".repeat(places)));
    }
    let padded = format!("{digits:0>width$}", width = places + 1);
    let (whole, fraction) = padded.split_at(padded.len() - places);
    Some(format!("{sign}{whole}.{fraction}"))
}
