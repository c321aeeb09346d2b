//! Shortest round-trip float formatting, matching Erlang (`io_lib_format:fwrite_g`) and Elixir.

use std::fmt::{self, Write};

/// Every float of this magnitude or more is an integer. Erlang never pads these with zeros before the decimal point.
const MAX_EXACT_INTEGER: f64 = (1_u64 << 53) as f64;

/// Writes a float like Erlang, which uses an exponent when that is shorter.
pub(crate) fn write(out: &mut dyn Write, number: f64) -> fmt::Result {
    write_with(out, number, false)
}

/// Writes a float like Elixir, which uses an exponent from 1.0e16 upwards, and below 1 when that is shorter.
pub(crate) fn write_elixir(out: &mut dyn Write, number: f64) -> fmt::Result {
    write_with(out, number, number.abs() < 1.0e16)
}

fn write_with(out: &mut dyn Write, number: f64, plain: bool) -> fmt::Result {
    if number == 0.0 {
        return out.write_str(if number.is_sign_negative() { "-0.0" } else { "0.0" });
    }
    let text = format!("{:e}", number.abs());
    let (mantissa, exponent) = text.split_once('e').unwrap_or((&text, "0"));
    let exponent: i32 = exponent.parse().unwrap_or(0);
    let digits: String = mantissa.chars().filter(|digit| *digit != '.').collect();
    if number < 0.0 {
        out.write_str("-")?;
    }
    // The number of digits before the decimal point.
    let point = exponent + 1;
    let count = i32::try_from(digits.len()).unwrap_or(i32::MAX);
    let exponent_length = exponent.to_string().len() as i32 + 1 + if count == 1 { 2 } else { 1 };
    if point == 0 {
        write!(out, "0.{digits}")
    } else if point < 0 && 2 - point <= exponent_length {
        write!(out, "0.{}{digits}", "0".repeat(point.unsigned_abs() as usize))
    } else if point > 0 && point < count {
        let (whole, rest) = digits.split_at(point as usize);
        write!(out, "{whole}.{rest}")
    } else if point >= count && (plain || point - count + 2 <= exponent_length && number.abs() < MAX_EXACT_INTEGER) {
        write!(out, "{digits}{}.0", "0".repeat((point - count) as usize))
    } else {
        let (first, rest) = digits.split_at(1);
        write!(out, "{first}.{}e{exponent}", if rest.is_empty() { "0" } else { rest })
    }
}
