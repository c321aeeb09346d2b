//! String conversion (`to_string/1`, chardata and iodata) and substring search.

use beamline_term::Term;
use beamline_term::print::Erlang;

use super::support::not_implemented;
use super::{Context, ValueResult};
use crate::exception::Exception;
use crate::value::{Data, Value};

/// Implements `to_string/1`.
pub(crate) fn to_string(cx: &Context<'_>, value: &Value) -> ValueResult {
    Ok(match &value.0 {
        Data::Binary(_) => value.clone(),
        Data::Atom(atom) if *atom == *"nil" => cx.text(""),
        Data::Atom(atom) => cx.text(atom.as_str()),
        Data::Integer(_) | Data::Big(_) => cx.text(cx.show(value)),
        // This differs from `inspect`: 1.0e6 becomes "1.0e6".
        Data::Float(number) => cx.text(Erlang::new(&Term::Float(*number)).to_string()),
        Data::List(_) => {
            let mut bytes = Vec::new();
            if !chardata(cx, value, &mut bytes)? {
                let message = format!(
                    "cannot convert the given list to a string.\n\nTo be converted to a string, a list must either be empty or \
                     only\ncontain the following elements:\n\n  * strings\n  * integers representing Unicode code points\n  \
                     * a list containing one of these three elements\n\nPlease check the given list or call inspect/1 to get \
                     the list representation, got:\n\n{}\n",
                    cx.show(value)
                );
                return Err(Exception::argument(message));
            }
            cx.heap.binary(bytes)
        }
        Data::Map(_) if matches!(value.struct_name(), Some("Date" | "Time" | "NaiveDateTime" | "DateTime")) => {
            // Extract the string from the inspected form, which is a sigil or `#DateTime<..>`.
            let shown = cx.show(value);
            match shown.split_once(['[', '<']) {
                Some((_, rest)) => cx.text(rest.trim_end_matches([']', '>'])),
                None => return Err(not_implemented(cx, "String.Chars", value)),
            }
        }
        // Any `String.Chars` implementation is on the node that defines the struct.
        Data::Map(_) if !matches!(value.struct_name(), None | Some("Range" | "MapSet")) => {
            let message = format!("converting this struct to a string is not supported: {}", cx.show(value));
            return Err(Exception::argument(message));
        }
        _ => return Err(not_implemented(cx, "String.Chars", value)),
    })
}

/// Appends chardata to `out`. Returns `false` if `value` is not valid chardata.
pub(crate) fn chardata(cx: &Context<'_>, value: &Value, out: &mut Vec<u8>) -> Result<bool, Exception> {
    write_nested(cx, value, out, |number, out| {
        let character = u32::try_from(number).ok().and_then(char::from_u32);
        character.map(|character| out.extend_from_slice(character.encode_utf8(&mut [0; 4]).as_bytes())).is_some()
    })
}

/// Appends iodata to `out`. Returns `false` if `value` is not valid iodata.
pub(crate) fn iodata(cx: &Context<'_>, value: &Value, out: &mut Vec<u8>) -> Result<bool, Exception> {
    write_nested(cx, value, out, |number, out| u8::try_from(number).map(|byte| out.push(byte)).is_ok())
}

fn write_nested(
    cx: &Context<'_>,
    value: &Value,
    out: &mut Vec<u8>,
    number: fn(i64, &mut Vec<u8>) -> bool,
) -> Result<bool, Exception> {
    match &value.0 {
        Data::Binary(bytes) => {
            out.extend_from_slice(&bytes.binary);
            cx.check_memory(out.len())?;
            Ok(true)
        }
        Data::List(list) => {
            let mut iter = list.iter();
            for item in iter.by_ref() {
                let written = match &item.0 {
                    Data::Integer(code) => number(*code, out),
                    Data::List(_) | Data::Binary(_) => write_nested(cx, item, out, number)?,
                    _ => false,
                };
                if !written {
                    return Ok(false);
                }
            }
            match iter.tail() {
                None => Ok(true),
                Some(tail) if tail.as_bytes().is_some() => write_nested(cx, tail, out, number),
                Some(_) => Ok(false),
            }
        }
        _ => Ok(false),
    }
}

/// Implements `to_charlist/1`.
pub(crate) fn charlist(cx: &Context<'_>, value: &Value) -> ValueResult {
    if value.as_list().is_some() {
        return Ok(value.clone());
    }
    let text = to_string(cx, value).map_err(|_| not_implemented(cx, "List.Chars", value))?;
    match std::str::from_utf8(text.as_bytes().unwrap_or_default()) {
        Ok(text) => {
            cx.check_memory(text.len().saturating_mul(crate::value::VALUE_SIZE))?;
            Ok(cx.heap.charlist(text))
        }
        Err(error) => {
            let rest = &text.as_bytes().unwrap_or_default()[error.valid_up_to()..];
            let rest = cx.show(&cx.heap.binary(rest));
            Err(Exception::error("UnicodeConversionError", format!("invalid encoding starting at {rest}")))
        }
    }
}

/// Returns whether `text` contains `part`. Neither has to be UTF-8, and an empty `part` always matches.
pub(crate) fn contains(cx: &Context<'_>, text: &[u8], part: &[u8]) -> Result<bool, Exception> {
    cx.try_spend(text.len() / 64)?;
    Ok(memchr::memmem::find(text, part).is_some())
}
