//! The `Enum` functions that join, zip, chunk and collect.

use super::super::coroutine::{Each, Items, Reduce};
use super::super::support::{argument, collect_items};
use super::super::text::to_string;
use super::{coroutine, each};
use crate::exception::Exception;
use crate::library::{Context, Task, ValueResult, natives};
use crate::value::{Data, Value};

/// Converts the items to strings and joins them with `joiner`.
fn join(cx: &Context<'_>, items: &[Value], joiner: Option<&Value>) -> ValueResult {
    let joiner = match joiner {
        None => Vec::new(),
        Some(joiner) => to_string(cx, joiner)?.as_bytes().unwrap_or_default().to_vec(),
    };
    let mut out = Vec::new();
    for (index, item) in items.iter().enumerate() {
        if index > 0 {
            out.extend_from_slice(&joiner);
        }
        out.extend_from_slice(to_string(cx, item)?.as_bytes().unwrap_or_default());
        cx.check_memory(out.len())?;
    }
    Ok(cx.heap.binary(out))
}

fn zipped(cx: &Context<'_>, sources: &[Value]) -> Result<Vec<Vec<Value>>, Exception> {
    let columns = sources.iter().map(|source| collect_items(cx, source)).collect::<Result<Vec<_>, _>>()?;
    let length = columns.iter().map(Vec::len).min().unwrap_or(0);
    Ok((0..length).map(|row| columns.iter().map(|column| column[row].clone()).collect()).collect())
}

fn zip(cx: &Context<'_>, sources: &[Value]) -> ValueResult {
    Ok(cx.heap.list(zipped(cx, sources)?.into_iter().map(|row| cx.heap.tuple(row)).collect()))
}

fn unzip(cx: &Context<'_>, source: &Value) -> ValueResult {
    let (mut left, mut right) = (Vec::new(), Vec::new());
    for item in collect_items(cx, source)? {
        let (one, two) = item.as_pair().ok_or_else(|| cx.clause_error("anonymous fn", std::slice::from_ref(&item)))?;
        left.push(one.clone());
        right.push(two.clone());
    }
    Ok(cx.heap.pair(cx.heap.list(left), cx.heap.list(right)))
}

fn chunk_every(cx: &Context<'_>, arguments: &[Value]) -> ValueResult {
    let items = collect_items(cx, &arguments[0])?;
    let step = arguments.get(2).or(arguments.get(1));
    let leftover = arguments.get(3).cloned().unwrap_or_else(Value::empty_list);
    let positive = |value: Option<&Value>| {
        value.and_then(Value::as_integer).and_then(|n| usize::try_from(n).ok()).filter(|n| *n > 0)
    };
    let (Some(size), Some(step)) = (positive(arguments.get(1)), positive(step)) else {
        let with_defaults =
            [arguments[0].clone(), argument(arguments, 1), step.cloned().unwrap_or(Value::NIL), leftover];
        return Err(cx.clause_error("Enum.chunk_every", &with_defaults));
    };
    let mut chunks = Vec::new();
    let mut start = 0;
    while start < items.len() {
        let end = start.saturating_add(size);
        cx.check_memory(size.min(items.len()) * crate::value::VALUE_SIZE)?;
        cx.spend(size.min(items.len()) / 8);
        match items.get(start..end) {
            Some(chunk) => chunks.push(cx.heap.list(chunk.to_vec())),
            None if leftover.is_atom("discard") => break,
            None => {
                let mut rest = items[start..].to_vec();
                let missing = end - items.len();
                rest.extend(collect_items(cx, &leftover)?.into_iter().take(missing));
                chunks.push(cx.heap.list(rest));
                break;
            }
        }
        if cx.spent.get() > cx.limits.steps {
            break;
        }
        start = start.saturating_add(step);
    }
    Ok(cx.heap.list(chunks))
}

/// Groups consecutive items that have the same key.
fn chunk_by(cx: &Context<'_>, items: Vec<Value>, keys: Vec<Value>) -> ValueResult {
    let mut chunks: Vec<(Value, Vec<Value>)> = Vec::new();
    for (item, key) in items.into_iter().zip(keys) {
        match chunks.last_mut() {
            Some((last, chunk)) if *last == key => chunk.push(item),
            _ => chunks.push((key, vec![item])),
        }
    }
    Ok(cx.heap.list(chunks.into_iter().map(|(_, chunk)| cx.heap.list(chunk)).collect()))
}

fn with_index(cx: &Context<'_>, items: Vec<Value>, offset: i64) -> Vec<Value> {
    let number = |(index, item)| cx.heap.pair(item, Value::integer(offset.saturating_add(index as i64)));
    items.into_iter().enumerate().map(number).collect()
}

/// Collects items into a map, list, set or binary.
pub(crate) fn into(cx: &Context<'_>, items: Vec<Value>, target: &Value) -> ValueResult {
    match &target.0 {
        Data::List(_) => {
            let mut all = collect_items(cx, target)?;
            all.extend(items);
            Ok(cx.heap.list(all))
        }
        Data::Map(_) if target.struct_name() == Some("MapSet") => {
            let mut all = collect_items(cx, target)?;
            all.extend(items);
            Ok(cx.heap.set(all))
        }
        Data::Map(map) if target.struct_name().is_none() => {
            let mut pairs = map.pairs().to_vec();
            for item in items {
                let (key, value) = item.as_pair().ok_or_else(|| Exception::argument("argument error"))?;
                pairs.push((key.clone(), value.clone()));
            }
            Ok(cx.heap.map(pairs))
        }
        Data::Binary(bytes) => {
            let mut out = bytes.binary.to_vec();
            for item in items {
                let part = item
                    .as_bytes()
                    .ok_or_else(|| Exception::argument("collecting into a binary requires a bitstring"))?;
                out.extend_from_slice(part);
                cx.check_memory(out.len())?;
            }
            Ok(cx.heap.binary(out))
        }
        _ => Err(super::super::support::not_implemented(cx, "Collectable", target)),
    }
}

fn map_then(
    cx: &Context<'_>,
    source: &Value,
    function: &Value,
    finish: impl FnOnce(&Context<'_>, Vec<Value>) -> ValueResult + Send + 'static,
) -> Result<Task, Exception> {
    let items = super::items(cx, source)?;
    coroutine(Each::new(cx, items, function.clone(), move |cx, _, results| finish(cx, results)))
}

natives! { "Enum";
    "join" 1..2 heavy => Pure |cx, arguments| join(cx, &collect_items(cx, &arguments[0])?, arguments.get(1)),
    "map_join" 2..3 heavy => Task |cx, arguments| {
        let (joiner, function) = if arguments.len() == 3 { (Some(argument(&arguments, 1)), 2) } else { (None, 1) };
        map_then(cx, &arguments[0], &arguments[function], move |cx, results| join(cx, &results, joiner.as_ref()))
    },
    "intersperse" 2 heavy => Pure |cx, arguments| {
        let mut all = Vec::new();
        for (index, item) in collect_items(cx, &arguments[0])?.into_iter().enumerate() {
            if index > 0 {
                all.push(arguments[1].clone());
            }
            all.push(item);
        }
        Ok(cx.heap.list(all))
    },
    "zip" 1..2 heavy => Pure |cx, arguments| match arguments {
        [sources] => zip(cx, &collect_items(cx, sources)?),
        sources => zip(cx, sources),
    },
    "zip_with" 3 heavy => Task |cx, arguments| {
        let rows = zipped(cx, &arguments[..2])?.into_iter().map(|row| cx.heap.tuple(row)).collect::<Vec<_>>();
        let each = Each::new(cx, Items::All(rows.into_iter()), argument(&arguments, 2), |cx, _, results| Ok(cx.heap.list(results)));
        coroutine(each.pass(|_, row| row.as_tuple().map(<[Value]>::to_vec).unwrap_or_default()))
    },
    "zip_reduce" 3..4 heavy => Task |cx, arguments| {
        let (rows, spread) = match arguments.as_slice() {
            [left, right, _, _] => (zipped(cx, &[left.clone(), right.clone()])?, true),
            _ => (zipped(cx, &collect_items(cx, &arguments[0])?)?, false),
        };
        let rows = rows.into_iter().map(|row| if spread { cx.heap.tuple(row) } else { cx.heap.list(row) });
        let rows = Items::All(rows.collect::<Vec<_>>().into_iter());
        let (accumulator, function) = (argument(&arguments, arguments.len() - 2), argument(&arguments, arguments.len() - 1));
        Ok(Task::Coroutine(Box::new(Reduce { spread, ..Reduce::new(cx, rows, function, accumulator) })))
    },
    "unzip" 1 heavy => Pure |cx, arguments| unzip(cx, &arguments[0]),
    "with_index" 1..2 heavy => Task |cx, arguments| {
        let items = collect_items(cx, &arguments[0])?;
        match arguments.get(1) {
            None => Ok(Task::Done(cx.heap.list(with_index(cx, items, 0)))),
            Some(offset) if offset.as_integer().is_some() => {
                Ok(Task::Done(cx.heap.list(with_index(cx, items, offset.as_integer().unwrap_or(0)))))
            }
            Some(function) => {
                let pairs = with_index(cx, items, 0);
                let each = Each::new(cx, Items::All(pairs.into_iter()), function.clone(), |cx, _, results| Ok(cx.heap.list(results)));
                coroutine(each.pass(|_, pair| pair.as_tuple().map(<[Value]>::to_vec).unwrap_or_default()))
            }
        }
    },
    "chunk_every" 2..4 heavy => Pure chunk_every,
    "chunk_by" 2 heavy => Task |cx, arguments| coroutine(each(cx, &arguments, chunk_by)?),
    "into" 2..3 heavy => Task |cx, arguments| match arguments.as_slice() {
        [source, target] => Ok(Task::Done(into(cx, collect_items(cx, source)?, target)?)),
        _ => {
            let target = argument(&arguments, 1);
            map_then(cx, &arguments[0], &arguments[2], move |cx, results| into(cx, results, &target))
        }
    },
}
