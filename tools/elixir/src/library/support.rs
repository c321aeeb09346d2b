//! Shared helpers for enumerables, arguments and errors, plus the `Tuple`, `Atom` and `Module` modules.

use super::coroutine::Items;
use super::{Context, ValueResult, natives};
use crate::exception::Exception;
use crate::value::{VALUE_SIZE, Value, module_atom};

/// Returns an iterator over an enumerable. Ranges are iterated lazily.
pub(crate) fn items(cx: &Context<'_>, value: &Value) -> Result<Items, Exception> {
    if let Some((first, last, step)) = value.as_range() {
        let remaining = range_length(first, last, step);
        return Ok(Items::Range { next: first, step, remaining });
    }
    Ok(Items::All(collect_items(cx, value)?.into_iter()))
}

/// Returns the number of integers in a range.
pub(crate) fn range_length(first: i64, last: i64, step: i64) -> u64 {
    let distance = i128::from(last) - i128::from(first);
    let step = i128::from(step);
    if step == 0 || (distance != 0 && (distance > 0) != (step > 0)) {
        return 0;
    }
    u64::try_from(distance / step + 1).unwrap_or(u64::MAX)
}

/// Collects the elements of an enumerable.
pub(crate) fn collect_items(cx: &Context<'_>, value: &Value) -> Result<Vec<Value>, Exception> {
    if let Some(list) = value.as_list() {
        return list.to_vec().ok_or_else(|| cx.clause_error("Enumerable.List.reduce", std::slice::from_ref(value)));
    }
    if let Some((first, last, step)) = value.as_range() {
        let remaining = range_length(first, last, step);
        cx.check_memory(usize::try_from(remaining).unwrap_or(usize::MAX).saturating_mul(VALUE_SIZE))?;
        cx.spend(remaining as usize);
        return Ok(Items::Range { next: first, step, remaining }.collect());
    }
    match value.as_map() {
        Some(map) if value.struct_name() == Some("MapSet") => {
            let inner = map.get_field("map").and_then(Value::as_map);
            Ok(inner.map(|inner| inner.pairs().iter().map(|(key, _)| key.clone()).collect()).unwrap_or_default())
        }
        Some(map) if value.struct_name().is_none() => {
            Ok(map.pairs().iter().map(|(key, value)| cx.heap.pair(key.clone(), value.clone())).collect())
        }
        _ => Err(not_implemented(cx, "Enumerable", value)),
    }
}

/// Creates a `Protocol.UndefinedError`.
pub(crate) fn not_implemented(cx: &Context<'_>, protocol: &str, value: &Value) -> Exception {
    let kind = if value.struct_name().is_some() { " (a struct)" } else { "" };
    let message =
        format!("protocol {protocol} not implemented for {} of type {}{kind}", cx.show(value), value.type_name());
    Exception::error("Protocol.UndefinedError", message)
}

pub(crate) fn bad_map(cx: &Context<'_>, value: &Value) -> Exception {
    Exception::error("BadMapError", format!("expected a map, got: {}", cx.show(value)))
}

pub(crate) fn key_error(cx: &Context<'_>, key: &Value, container: &Value) -> Exception {
    Exception::error("KeyError", format!("key {} not found in: {}", cx.show(key), cx.show(container)))
}

pub(crate) fn empty_error() -> Exception {
    Exception::error("Enum.EmptyError", "empty error")
}

pub(crate) fn out_of_bounds() -> Exception {
    Exception::error("Enum.OutOfBoundsError", "out of bounds error")
}

/// Decodes a binary as UTF-8, substituting replacement characters for invalid bytes.
pub(crate) fn string(value: &Value) -> Option<std::borrow::Cow<'_, str>> {
    value.as_bytes().map(String::from_utf8_lossy)
}

/// Returns the argument at `index`, or `nil` if it was omitted.
pub(crate) fn argument(arguments: &[Value], index: usize) -> Value {
    arguments.get(index).cloned().unwrap_or(Value::NIL)
}

/// Resolves an index that counts from the end if negative. Returns `None` if it is out of bounds.
pub(crate) fn resolve_index(index: i64, length: usize) -> Option<usize> {
    let index = if index < 0 { index + length as i64 } else { index };
    usize::try_from(index).ok().filter(|index| *index < length)
}

pub(super) const TUPLE: &[super::Native] = tuple::FUNCTIONS;
pub(super) const ATOM: &[super::Native] = atom::FUNCTIONS;

mod tuple {
    use super::*;

    fn elements(arguments: &[Value]) -> Result<&[Value], Exception> {
        arguments.first().and_then(Value::as_tuple).ok_or_else(|| Exception::bad_argument(1, "not a tuple"))
    }

    fn index(arguments: &[Value], length: usize, position: usize) -> Result<usize, Exception> {
        let index = arguments.get(1).and_then(Value::as_integer).and_then(|index| usize::try_from(index).ok());
        index.filter(|index| *index < length).ok_or_else(|| Exception::bad_argument(position, "out of range"))
    }

    natives! { "Tuple";
        "to_list" 1 heavy => Pure |cx, arguments| Ok(cx.heap.list(elements(arguments)?.to_vec())),
        "append" 2 heavy => Pure |cx, arguments| {
            let mut items = elements(arguments)?.to_vec();
            items.push(argument(arguments, 1));
            Ok(cx.heap.tuple(items))
        },
        "insert_at" 3 heavy => Pure |cx, arguments| {
            let mut items = elements(arguments)?.to_vec();
            items.insert(index(arguments, items.len() + 1, 1)?, argument(arguments, 2));
            Ok(cx.heap.tuple(items))
        },
        "delete_at" 2 heavy => Pure |cx, arguments| {
            let mut items = elements(arguments)?.to_vec();
            items.remove(index(arguments, items.len(), 1)?);
            Ok(cx.heap.tuple(items))
        },
        "duplicate" 2 => Pure |cx, arguments| {
            let size = arguments[1].as_integer().and_then(|size| usize::try_from(size).ok());
            let size = size.ok_or_else(|| Exception::bad_argument(1, "out of range"))?;
            cx.check_memory(size.saturating_mul(VALUE_SIZE.max(arguments[0].size().bytes)))?;
            cx.spend(size);
            Ok(cx.heap.tuple(vec![arguments[0].clone(); size]))
        },
        "sum" 1 heavy => Pure |cx, arguments| {
            elements(arguments)?.iter().try_fold(Value::integer(0), |sum, item| crate::library::operator::add(cx, &sum, item))
        },
        "product" 1 heavy => Pure |cx, arguments| {
            elements(arguments)?.iter().try_fold(Value::integer(1), |product, item| crate::library::operator::multiply(cx, &product, item))
        },
    }
}

mod atom {
    use super::*;

    fn text(arguments: &[Value]) -> Result<&str, Exception> {
        let atom = arguments.first().and_then(Value::as_atom);
        atom.map(beamline_term::Atom::as_str).ok_or_else(|| Exception::bad_argument(1, "not an atom"))
    }

    /// Implements `Module.concat/1..2` by joining the parts without their `Elixir.` prefixes.
    fn concat(parts: &[Value]) -> ValueResult {
        let mut name = String::new();
        for part in parts {
            let bytes = part.as_bytes().map(String::from_utf8_lossy);
            let text = part.as_atom().map(|atom| atom.as_str().into()).or(bytes).unwrap_or_default();
            let text = text.strip_prefix("Elixir.").unwrap_or(&text);
            if !text.is_empty() && text != "nil" {
                name.push_str(if name.is_empty() { "" } else { "." });
                name.push_str(text);
            }
        }
        module_atom(&name).map(Value::atom).ok_or_else(|| Exception::bad_argument(1, "not a valid module name"))
    }

    natives! { "Atom";
        "to_string" 1 => Pure |cx, arguments| Ok(cx.text(text(arguments)?)),
        "to_charlist" 1 => Pure |cx, arguments| Ok(cx.heap.charlist(text(arguments)?)),
    }

    pub(crate) const MODULE: &[crate::library::Native] = module::FUNCTIONS;

    mod module {
        use super::*;
        natives! { "Module";
            "concat" 1..2 => Pure |cx, arguments| match arguments {
                [list] => concat(&collect_items(cx, list)?),
                parts => concat(parts),
            },
            "split" 1 => Pure |cx, arguments| {
                let name = text(arguments)?;
                let parts = name.strip_prefix("Elixir.").ok_or_else(|| {
                    Exception::argument(format!("expected an Elixir module, got: {}", cx.show(&arguments[0])))
                })?;
                Ok(cx.heap.list(parts.split('.').map(|part| cx.text(part)).collect()))
            },
        }
    }
}

pub(super) const MODULE: &[super::Native] = atom::MODULE;
