//! The `Float` module.

use super::super::{Context, ValueResult, natives, to_string};
use crate::exception::Exception;
use crate::value::{Data, Value};

/// Rounds the float's exact value to the requested number of decimal places. Ties round away from zero.
fn rounded(cx: &Context<'_>, name: &str, arguments: &[Value], adjust: fn(f64) -> f64) -> ValueResult {
    let with_defaults = [arguments[0].clone(), arguments.get(1).cloned().unwrap_or(Value::integer(0))];
    let invalid = || cx.clause_error(&format!("Float.{name}"), &with_defaults);
    let number = match &with_defaults[0].0 {
        Data::Float(number) => *number,
        Data::Integer(_) | Data::Big(_) if name != "round" => return Err(invalid()),
        _ => return Err(invalid()),
    };
    let digits = with_defaults[1].as_integer().filter(|digits| (0..=15).contains(digits));
    let Some(digits) = digits else {
        return match with_defaults[1].as_integer() {
            Some(digits) => Err(Exception::argument(format!("precision {digits} is out of valid range of 0..15"))),
            None => Err(invalid()),
        };
    };
    if digits == 0 {
        return Ok(Value::float(adjust(number)));
    }
    if number.abs() >= 1.0e15 || number == 0.0 {
        return Ok(Value::float(number));
    }
    // The remaining digits of the exact decimal expansion determine the rounding direction.
    let exact = format!("{:.1100}", number.abs());
    let (whole, fraction) = exact.split_once('.').unwrap_or((&exact, ""));
    let (kept, rest) = fraction.split_at(digits as usize);
    let has_remainder = rest.bytes().any(|digit| digit != b'0');
    let negative = number < 0.0;
    let up = match name {
        "ceil" => has_remainder && !negative,
        "floor" => has_remainder && negative,
        _ => rest.as_bytes().first().is_some_and(|digit| *digit >= b'5'),
    };
    let mut scaled: beamline_term::BigInt = format!("{whole}{kept}").parse().unwrap_or_default();
    if up {
        scaled += 1;
    }
    let text = format!("{scaled:0>width$}", width = digits as usize + 1);
    let (whole, kept) = text.split_at(text.len() - digits as usize);
    let result: f64 = format!("{whole}.{kept}").parse().unwrap_or(number);
    Ok(Value::float(if negative { -result } else { result }))
}

/// Implements `Float.parse/1`.
fn parse(cx: &Context<'_>, arguments: &[Value]) -> ValueResult {
    let bytes = arguments[0].as_bytes().ok_or_else(|| cx.clause_error("Float.parse", arguments))?;
    let digits =
        |from: usize| bytes.get(from..).unwrap_or_default().iter().take_while(|digit| digit.is_ascii_digit()).count();
    let sign = usize::from(matches!(bytes.first(), Some(b'+' | b'-')));
    let whole = digits(sign);
    if whole == 0 {
        return Ok(Value::ERROR);
    }
    let mut end = sign + whole;
    if bytes.get(end) == Some(&b'.') && digits(end + 1) > 0 {
        end += 1 + digits(end + 1);
    }
    if matches!(bytes.get(end), Some(b'e' | b'E')) {
        let sign = usize::from(matches!(bytes.get(end + 1), Some(b'+' | b'-')));
        let exponent = digits(end + 1 + sign);
        if exponent > 0 {
            end += 1 + sign + exponent;
        }
    }
    let text = String::from_utf8_lossy(&bytes[..end]);
    match text.parse::<f64>().ok().filter(|number| number.is_finite()) {
        Some(number) => Ok(cx.heap.pair(Value::float(number), cx.heap.binary(&bytes[end..]))),
        None => Err(Exception::argument("the value is out of range for a float")),
    }
}

natives! { "Float";
    "round" 1..2 => Pure |cx, arguments| rounded(cx, "round", arguments, f64::round),
    "ceil" 1..2 => Pure |cx, arguments| rounded(cx, "ceil", arguments, f64::ceil),
    "floor" 1..2 => Pure |cx, arguments| rounded(cx, "floor", arguments, f64::floor),
    "to_string" 1 => Pure |cx, arguments| match &arguments[0].0 {
        Data::Float(_) => to_string(cx, &arguments[0]),
        _ => Err(Exception::bad_argument(1, "not a float")),
    },
    "parse" 1 heavy => Pure parse,
}
