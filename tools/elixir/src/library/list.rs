//! The `List` module.

use super::coroutine::{Items, Once, Reduce};
use super::support::{argument, collect_items, resolve_index};
use super::{Context, Task, ValueResult, natives, text, to_string};
use crate::exception::Exception;
use crate::value::{VALUE_SIZE, Value, compare_loosely};

fn list(cx: &Context<'_>, name: &str, arguments: &[Value]) -> Result<Vec<Value>, Exception> {
    arguments[0].to_items().ok_or_else(|| cx.clause_error(&format!("List.{name}"), arguments))
}

fn first_or_last(cx: &Context<'_>, name: &str, arguments: &[Value], last: bool) -> ValueResult {
    let full = [arguments[0].clone(), argument(arguments, 1)];
    let mut items = list(cx, name, &full)?;
    let item = if last { items.pop() } else { items.into_iter().next() };
    Ok(item.unwrap_or_else(|| argument(arguments, 1)))
}

fn flatten(cx: &Context<'_>, value: &Value, out: &mut Vec<Value>) -> Result<(), Exception> {
    let list = value.as_list().ok_or_else(|| cx.clause_error(":lists.flatten", std::slice::from_ref(value)))?;
    let mut iter = list.iter();
    for item in iter.by_ref() {
        if item.as_list().is_some() {
            flatten(cx, item, out)?;
        } else {
            out.push(item.clone());
        }
    }
    match iter.tail() {
        None => cx.check_memory(out.len().saturating_mul(VALUE_SIZE)),
        Some(tail) => Err(cx.clause_error(":lists.do_flatten", &[tail.clone(), Value::empty_list()])),
    }
}

fn index(cx: &Context<'_>, name: &str, arguments: &[Value]) -> Result<i64, Exception> {
    arguments[1].as_integer().ok_or_else(|| cx.clause_error(&format!("List.{name}"), arguments))
}

fn insert(cx: &Context<'_>, arguments: &[Value]) -> ValueResult {
    let mut items = list(cx, "insert_at", arguments)?;
    let at = index(cx, "insert_at", arguments)?;
    let length = items.len() as i64;
    let at = if at < 0 { (length + at + 1).max(0) } else { at.min(length) };
    items.insert(at as usize, arguments[2].clone());
    Ok(cx.heap.list(items))
}

/// Parses the zero-based tuple position that the `key*` functions take.
fn position(cx: &Context<'_>, value: &Value) -> Result<usize, Exception> {
    let _ = cx;
    value
        .as_integer()
        .and_then(|position| usize::try_from(position).ok())
        .ok_or_else(|| Exception::bad_argument(2, "out of range"))
}

fn find_by_key(cx: &Context<'_>, arguments: &[Value]) -> Result<(Vec<Value>, Option<usize>), Exception> {
    let items = arguments[0].to_items().ok_or_else(|| Exception::bad_argument(3, "not a list"))?;
    let at = position(cx, &arguments[2])?;
    let found = items.iter().position(|item| {
        let candidate = item.as_tuple().and_then(|tuple| tuple.get(at));
        candidate.is_some_and(|candidate| compare_loosely(candidate, &arguments[1]).is_eq())
    });
    Ok((items, found))
}

natives! { "List";
    "first" 1..2 heavy => Pure |cx, arguments| first_or_last(cx, "first", arguments, false),
    "last" 1..2 heavy => Pure |cx, arguments| first_or_last(cx, "last", arguments, true),
    "flatten" 1..2 heavy => Pure |cx, arguments| {
        let mut out = Vec::new();
        flatten(cx, &arguments[0], &mut out)?;
        if let Some(tail) = arguments.get(1) {
            out.extend(collect_items(cx, tail)?);
        }
        Ok(cx.heap.list(out))
    },
    "delete" 2 heavy => Pure |cx, arguments| {
        let mut items = list(cx, "delete", arguments)?;
        if let Some(at) = items.iter().position(|item| item == &arguments[1]) {
            items.remove(at);
        }
        Ok(cx.heap.list(items))
    },
    "delete_at" 2 heavy => Pure |cx, arguments| {
        let mut items = list(cx, "delete_at", arguments)?;
        if let Some(at) = resolve_index(index(cx, "delete_at", arguments)?, items.len()) {
            items.remove(at);
        }
        Ok(cx.heap.list(items))
    },
    "pop_at" 2..3 heavy => Pure |cx, arguments| {
        let mut items = list(cx, "pop_at", arguments)?;
        let popped = resolve_index(index(cx, "pop_at", arguments)?, items.len()).map(|at| items.remove(at));
        Ok(cx.heap.pair(popped.unwrap_or_else(|| argument(arguments, 2)), cx.heap.list(items)))
    },
    "insert_at" 3 heavy => Pure insert,
    "replace_at" 3 heavy => Pure |cx, arguments| {
        let mut items = list(cx, "replace_at", arguments)?;
        if let Some(at) = resolve_index(index(cx, "replace_at", arguments)?, items.len()) {
            items[at] = arguments[2].clone();
        }
        Ok(cx.heap.list(items))
    },
    "update_at" 3 heavy => Task |cx, arguments| {
        let mut items = list(cx, "update_at", &arguments)?;
        let Some(at) = resolve_index(index(cx, "update_at", &arguments)?, items.len()) else {
            return Ok(Task::Done(arguments[0].clone()));
        };
        let old = items[at].clone();
        Ok(Task::Coroutine(Box::new(Once::new(arguments[2].clone(), vec![old], move |cx, new| {
            items[at] = new;
            Ok(cx.heap.list(items))
        }))))
    },
    "duplicate" 2 => Pure |cx, arguments| {
        let count = arguments[1].as_integer().and_then(|count| usize::try_from(count).ok());
        let count = count.ok_or_else(|| cx.clause_error("List.duplicate", arguments))?;
        cx.check_memory(count.saturating_mul(arguments[0].size().bytes.max(VALUE_SIZE)))?;
        cx.spend(count);
        Ok(cx.heap.list(vec![arguments[0].clone(); count]))
    },
    "wrap" 1 => Pure |cx, arguments| match &arguments[0] {
        nil if nil.is_nil() => Ok(Value::empty_list()),
        list if list.as_list().is_some() => Ok(list.clone()),
        other => Ok(cx.heap.list(vec![other.clone()])),
    },
    "to_tuple" 1 heavy => Pure |cx, arguments| {
        Ok(cx.heap.tuple(arguments[0].to_items().ok_or_else(|| Exception::bad_argument(1, "not a list"))?))
    },
    "to_string" 1 heavy => Pure |cx, arguments| match arguments[0].as_list() {
        Some(_) => to_string(cx, &arguments[0]),
        None => Err(cx.clause_error("List.to_string", arguments)),
    },
    "to_charlist" 1 heavy => Pure |cx, arguments| {
        let text = to_string(cx, &arguments[0])?;
        super::charlist(cx, &text)
    },
    "to_integer" 1..2 heavy => Pure |cx, arguments| {
        let mut bytes = Vec::new();
        if arguments[0].as_list().is_none() || !text::chardata(cx, &arguments[0], &mut bytes)? {
            return Err(Exception::bad_argument(1, "not a list"));
        }
        let mut full = vec![cx.heap.binary(bytes)];
        full.extend(arguments.get(1).cloned());
        super::string::parse_integer(cx, &full, 1)
    },
    "to_atom" 1 heavy => Pure |cx, arguments| {
        let mut bytes = Vec::new();
        let written = arguments[0].as_list().is_some() && text::chardata(cx, &arguments[0], &mut bytes)?;
        let text = String::from_utf8(bytes).ok().filter(|_| written);
        let atom = text.and_then(|text| beamline_term::Atom::new(&text).ok());
        atom.map(Value::atom).ok_or_else(|| Exception::bad_argument(1, "not a list of characters"))
    },
    "zip" 1 heavy => Task |cx, arguments| {
        let columns = list(cx, "zip", &arguments)?.into_iter().map(|column| match column.as_tuple() {
            Some(items) => Ok(cx.heap.list(items.to_vec())),
            None if column.as_list().is_some() => Ok(column),
            None => Err(cx.clause_error("List.to_list", &[column])),
        });
        let columns = cx.heap.list(columns.collect::<Result<_, _>>()?);
        let [module, function] = ["Elixir.Enum", "zip"].map(beamline_term::Atom::from_static);
        Ok(Task::Dispatch(module, function, vec![columns]))
    },
    "foldl" 3 heavy => Task |cx, arguments| {
        let items = Items::All(list(cx, "foldl", &arguments)?.into_iter());
        Ok(Task::Coroutine(Box::new(Reduce::new(cx, items, argument(&arguments, 2), argument(&arguments, 1)))))
    },
    "foldr" 3 heavy => Task |cx, arguments| {
        let mut items = list(cx, "foldr", &arguments)?;
        items.reverse();
        let items = Items::All(items.into_iter());
        Ok(Task::Coroutine(Box::new(Reduce::new(cx, items, argument(&arguments, 2), argument(&arguments, 1)))))
    },
    "keyfind" 3..4 heavy => Pure |cx, arguments| {
        let (mut items, found) = find_by_key(cx, arguments)?;
        Ok(found.map_or_else(|| argument(arguments, 3), |at| items.swap_remove(at)))
    },
    "keymember?" 3 heavy => Pure |cx, arguments| Ok(Value::bool(find_by_key(cx, arguments)?.1.is_some())),
    "keydelete" 3 heavy => Pure |cx, arguments| {
        let (mut items, found) = find_by_key(cx, arguments)?;
        if let Some(at) = found {
            items.remove(at);
        }
        Ok(cx.heap.list(items))
    },
    "keystore" 4 heavy => Pure |cx, arguments| {
        let (mut items, found) = find_by_key(cx, arguments)?;
        match found {
            Some(at) => items[at] = arguments[3].clone(),
            None => items.push(arguments[3].clone()),
        }
        Ok(cx.heap.list(items))
    },
    "keysort" 2 heavy => Pure |cx, arguments| {
        let at = position(cx, &arguments[1])?;
        let mut items = list(cx, "keysort", arguments)?;
        if items.iter().any(|item| item.as_tuple().is_none_or(|tuple| tuple.len() <= at)) {
            return Err(Exception::bad_argument(2, "not a list of tuples with that element"));
        }
        let key = |item: &Value| item.as_tuple().and_then(|tuple| tuple.get(at)).cloned().unwrap_or(Value::NIL);
        items.sort_by(|one, two| compare_loosely(&key(one), &key(two)));
        Ok(cx.heap.list(items))
    },
    "starts_with?" 2 heavy => Pure |cx, arguments| {
        let (items, prefix) = (list(cx, "starts_with?", arguments)?, collect_items(cx, &arguments[1])?);
        Ok(Value::bool(items.starts_with(&prefix)))
    },
    "improper?" 1 heavy => Pure |cx, arguments| match arguments[0].as_list() {
        Some(list) => Ok(Value::bool(list.len().is_none())),
        None => Err(cx.clause_error("List.improper?", arguments)),
    },
    "ascii_printable?" 1..2 heavy => Pure |cx, arguments| {
        let items = list(cx, "ascii_printable?", arguments)?;
        let printable = |item: &Value| item.as_integer().is_some_and(|code| matches!(code, 7..=13 | 27 | 32..=126));
        Ok(Value::bool(items.iter().all(printable)))
    },
}
