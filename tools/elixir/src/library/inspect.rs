//! `inspect/2` and its supported options.

use beamline_term::inspect::{Binaries, Charlists};
use beamline_term::{Atom, Inspect};

use super::Context;
use super::support::collect_items;
use crate::exception::Exception;
use crate::value::Value;

/// Implements `inspect/2`.
pub(super) fn inspected(cx: &Context<'_>, value: &Value, options: &Value) -> Result<String, Exception> {
    let term = value.to_printable_term();
    let mut inspect = Inspect::new(&term).like(cx.elixir);
    let (mut is_pretty, mut width) = (false, 80);
    for option in collect_items(cx, options)? {
        let Some((key, setting)) = option.as_pair() else {
            continue;
        };
        let number = setting.as_integer().and_then(|number| usize::try_from(number).ok());
        let number = if setting.is_atom("infinity") { Some(usize::MAX) } else { number };
        match (key.as_atom().map(Atom::as_str), number) {
            (Some("limit"), Some(limit)) => inspect = inspect.limit(limit),
            (Some("printable_limit"), Some(limit)) => inspect = inspect.printable_limit(limit),
            (Some("pretty"), _) => is_pretty = setting.is_truthy(),
            (Some("width"), Some(columns)) => width = columns,
            (Some("structs"), _) => inspect = inspect.structs(setting.is_truthy()),
            (Some("charlists"), _) if setting.is_atom("as_lists") => {
                inspect = inspect.charlists(Charlists::Lists);
            }
            (Some("binaries"), _) if setting.is_atom("as_binaries") => {
                inspect = inspect.binaries(Binaries::Binaries);
            }
            (Some("binaries"), _) if setting.is_atom("as_strings") => {
                inspect = inspect.binaries(Binaries::Strings);
            }
            (Some("base"), _) if value.is_integer() && radix(setting).is_some() => {
                let (prefix, radix) = radix(setting).unwrap_or_default();
                let digits = value.to_big().unwrap_or_default().to_str_radix(radix).to_uppercase();
                let (sign, digits) = digits.split_at(usize::from(digits.starts_with('-')));
                return Ok(format!("{sign}{prefix}{digits}"));
            }
            // `IO.inspect` prints the label, and the other settings are the defaults.
            (Some("label"), _) => {}
            (Some("charlists" | "binaries"), _) if setting.is_atom("infer") => {}
            (Some("base"), _) if setting.is_atom("decimal") => {}
            _ => {
                let option = cx.show(&cx.heap.list(vec![option.clone()]));
                return Err(Exception::argument(format!("unsupported option for inspect/2: {option}")));
            }
        }
    }
    if is_pretty {
        inspect = inspect.width(width);
    }
    cx.spend(value.size().bytes / 64);
    Ok(inspect.to_string())
}

/// Returns the prefix and radix for the `base:` option.
fn radix(base: &Value) -> Option<(&'static str, u32)> {
    match base.as_atom()?.as_str() {
        "hex" => Some(("0x", 16)),
        "octal" => Some(("0o", 8)),
        "binary" => Some(("0b", 2)),
        _ => None,
    }
}
