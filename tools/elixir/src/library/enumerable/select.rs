//! The `Enum` functions that select elements by index, count or predicate.

use std::sync::Arc;

use beamline_term::ExportFun;

use super::super::coroutine::{Each, Items, Once};
use super::super::operator::OrderedValue;
use super::super::support::{argument, collect_items, empty_error, out_of_bounds, range_length, resolve_index};
use super::{coroutine, each, keyed};
use crate::exception::Exception;
use crate::library::{Context, Task, ValueResult, natives};
use crate::value::{Data, Value};

fn count(cx: &Context<'_>, name: &str, arguments: &[Value]) -> Result<i64, Exception> {
    arguments.get(1).and_then(Value::as_integer).ok_or_else(|| cx.clause_error(&format!("Enum.{name}"), arguments))
}

/// Returns the index that splits off the first `count` elements, or the last ones if `count` is negative.
fn split_index(length: usize, count: i64) -> usize {
    if count >= 0 {
        usize::try_from(count).unwrap_or(usize::MAX).min(length)
    } else {
        length.saturating_sub(usize::try_from(count.unsigned_abs()).unwrap_or(usize::MAX))
    }
}

fn at(cx: &Context<'_>, arguments: &[Value]) -> Result<Option<Value>, Exception> {
    let Some(index) = arguments[1].as_integer() else {
        return Err(cx.clause_error("Enum.at", &[arguments[0].clone(), arguments[1].clone(), argument(arguments, 2)]));
    };
    let items = collect_items(cx, &arguments[0])?;
    Ok(resolve_index(index, items.len()).and_then(|index| items.get(index)).cloned())
}

/// Returns the start, end and step selected by the arguments of `Enum.slice/2` or `Enum.slice/3`.
pub(crate) fn slice_bounds(length: usize, arguments: &[Value]) -> Option<(usize, usize, usize)> {
    let length = length as i64;
    match arguments {
        [range] => {
            let (first, last, step) = range.as_range()?;
            let from_end = |index: i64| if index < 0 { index + length } else { index };
            let (first, last) = (from_end(first).max(0), from_end(last).min(length - 1));
            let step = usize::try_from(step.max(1)).ok()?;
            if first > last { Some((0, 0, 1)) } else { Some((first as usize, last as usize + 1, step)) }
        }
        [start, amount] => {
            let (start, amount) = (start.as_integer()?, amount.as_integer().filter(|amount| *amount >= 0)?);
            let start = if start < 0 { (start + length).max(0) } else { start.min(length) };
            Some((start as usize, start.saturating_add(amount).min(length) as usize, 1))
        }
        _ => None,
    }
}

fn slice(cx: &Context<'_>, arguments: &[Value]) -> ValueResult {
    let items = collect_items(cx, &arguments[0])?;
    let bounds = slice_bounds(items.len(), &arguments[1..]).ok_or_else(|| cx.clause_error("Enum.slice", arguments))?;
    let (start, end, step) = bounds;
    Ok(cx.heap.list(items.get(start..end).unwrap_or_default().iter().step_by(step).cloned().collect()))
}

fn split(cx: &Context<'_>, arguments: &[Value]) -> ValueResult {
    let mut first = collect_items(cx, &arguments[0])?;
    let at = split_index(first.len(), count(cx, "split", arguments)?);
    let second = first.split_off(at);
    Ok(cx.heap.pair(cx.heap.list(first), cx.heap.list(second)))
}

/// Returns the number of items before the first falsy result.
fn truthy_prefix_len(items: usize, results: &[Value]) -> usize {
    if results.last().is_some_and(|last| !last.is_truthy()) { items - 1 } else { items }
}

fn partition(cx: &Context<'_>, items: Vec<Value>, results: Vec<Value>) -> ValueResult {
    let (mut yes, mut no) = (Vec::new(), Vec::new());
    for (item, result) in items.into_iter().zip(results) {
        if result.is_truthy() { yes.push(item) } else { no.push(item) }
    }
    Ok(cx.heap.pair(cx.heap.list(yes), cx.heap.list(no)))
}

/// Keeps the first item for each key.
fn unique(cx: &Context<'_>, pairs: Vec<(Value, Value)>) -> Value {
    let mut seen = std::collections::BTreeSet::new();
    cx.heap.list(
        pairs.into_iter().filter(|(key, _)| seen.insert(OrderedValue(key.clone()))).map(|(_, item)| item).collect(),
    )
}

fn deduplicated(cx: &Context<'_>, mut pairs: Vec<(Value, Value)>) -> Value {
    pairs.dedup_by(|later, kept| later.0 == kept.0);
    cx.heap.list(pairs.into_iter().map(|(_, item)| item).collect())
}

fn keyed_by_self(items: Vec<Value>) -> Vec<(Value, Value)> {
    items.into_iter().map(|item| (item.clone(), item)).collect()
}

fn drop_while(cx: &Context<'_>, arguments: Vec<Value>) -> Result<Task, Exception> {
    let all = collect_items(cx, &arguments[0])?;
    coroutine(
        each(cx, &arguments, move |cx, items, results| {
            Ok(cx.heap.list(all[truthy_prefix_len(items.len(), &results)..].to_vec()))
        })?
        .until(false),
    )
}

fn split_while(cx: &Context<'_>, arguments: Vec<Value>) -> Result<Task, Exception> {
    let mut all = collect_items(cx, &arguments[0])?;
    coroutine(
        each(cx, &arguments, move |cx, items, results| {
            let rest = all.split_off(truthy_prefix_len(items.len(), &results));
            Ok(cx.heap.pair(cx.heap.list(all), cx.heap.list(rest)))
        })?
        .until(false),
    )
}

fn map_every(cx: &Context<'_>, arguments: &[Value]) -> Result<Task, Exception> {
    let mut all = collect_items(cx, &arguments[0])?;
    let step = usize::try_from(count(cx, "map_every", arguments)?);
    let step = step.map_err(|_| cx.clause_error("Enum.map_every", arguments))?;
    if step == 0 {
        return Ok(Task::Done(cx.heap.list(all)));
    }
    let chosen: Vec<Value> = all.iter().step_by(step).cloned().collect();
    let finish = move |cx: &Context<'_>, _, results: Vec<Value>| {
        all.iter_mut().step_by(step).zip(results).for_each(|(item, result)| *item = result);
        Ok(cx.heap.list(all))
    };
    coroutine(Each::new(cx, Items::All(chosen.into_iter()), argument(arguments, 2), finish).results_only())
}

/// Implements `Enum.random/1` by asking the host for a random index.
fn random(cx: &Context<'_>, arguments: &[Value]) -> Result<Task, Exception> {
    let (range, all) = match arguments[0].as_range() {
        Some(range) => (Some(range), Vec::new()),
        None => (None, collect_items(cx, &arguments[0])?),
    };
    let length = range.map_or(all.len() as u64, |(first, last, step)| range_length(first, last, step));
    if length == 0 {
        return Err(empty_error());
    }
    let [module, function] = ["rand", "uniform"].map(beamline_term::Atom::from_static);
    let uniform = Value(Data::Export(Arc::new(ExportFun { module, function, arity: 1 })));
    let chosen = move |_: &Context<'_>, index: Value| {
        let index = index.as_integer().unwrap_or(1).max(1) - 1;
        Ok(match range {
            Some((first, _, step)) => Value::integer(first.wrapping_add(step.wrapping_mul(index))),
            None => all.get(index as usize).cloned().unwrap_or(Value::NIL),
        })
    };
    Ok(Task::Coroutine(Box::new(Once::new(uniform, vec![Value::big(length.into())], chosen))))
}

natives! { "Enum";
    "at" 2..3 heavy => Pure |cx, arguments| Ok(at(cx, arguments)?.unwrap_or_else(|| argument(arguments, 2))),
    "fetch" 2 heavy => Pure |cx, arguments| Ok(at(cx, arguments)?.map_or(Value::ERROR, |item| cx.heap.ok(item))),
    "fetch!" 2 heavy => Pure |cx, arguments| at(cx, arguments)?.ok_or_else(out_of_bounds),
    "take" 2 heavy => Pure |cx, arguments| {
        let number = count(cx, "take", arguments)?;
        if let (Some((first, _, step)), true) = (arguments[0].as_range(), number >= 0) {
            // Only generate the requested part of a range, which may be huge.
            let items = super::items(cx, &arguments[0])?;
            let _ = (first, step);
            cx.check_memory(usize::try_from(number).unwrap_or(usize::MAX).saturating_mul(if number > 1_000_000 { 40 } else { 1 }))?;
            return Ok(cx.heap.list(items.take(usize::try_from(number).unwrap_or(usize::MAX)).collect()));
        }
        let mut items = collect_items(cx, &arguments[0])?;
        let at = split_index(items.len(), number);
        Ok(cx.heap.list(if number < 0 { items.split_off(at) } else { items.truncate(at); items }))
    },
    "drop" 2 heavy => Pure |cx, arguments| {
        let number = count(cx, "drop", arguments)?;
        let mut items = collect_items(cx, &arguments[0])?;
        let at = split_index(items.len(), number);
        Ok(cx.heap.list(if number < 0 { items.truncate(at); items } else { items.split_off(at) }))
    },
    "take_every" 2 heavy => Pure |cx, arguments| {
        let step = count(cx, "take_every", arguments)?;
        let items = collect_items(cx, &arguments[0])?;
        match usize::try_from(step) {
            Ok(0) => Ok(Value::empty_list()),
            Ok(step) => Ok(cx.heap.list(items.into_iter().step_by(step).collect())),
            Err(_) => Err(cx.clause_error("Enum.take_every", arguments)),
        }
    },
    "slice" 2..3 heavy => Pure slice,
    "split" 2 heavy => Pure split,
    "reverse" 1..2 heavy => Pure |cx, arguments| {
        let mut items = collect_items(cx, &arguments[0])?;
        items.reverse();
        let tail = arguments.get(1).map_or(Ok(Vec::new()), |tail| collect_items(cx, tail))?;
        items.extend(tail);
        Ok(cx.heap.list(items))
    },
    "uniq" 1 heavy => Pure |cx, arguments| Ok(unique(cx, keyed_by_self(collect_items(cx, &arguments[0])?))),
    "uniq_by" 2 heavy => Task |cx, arguments| keyed(cx, &arguments, |cx, pairs| Ok(unique(cx, pairs))),
    "dedup" 1 heavy => Pure |cx, arguments| Ok(deduplicated(cx, keyed_by_self(collect_items(cx, &arguments[0])?))),
    "dedup_by" 2 heavy => Task |cx, arguments| keyed(cx, &arguments, |cx, pairs| Ok(deduplicated(cx, pairs))),
    "take_while" 2 heavy => Task |cx, arguments| coroutine(each(cx, &arguments, |cx, mut items, results| {
        items.truncate(truthy_prefix_len(items.len(), &results));
        Ok(cx.heap.list(items))
    })?.until(false)),
    "drop_while" 2 heavy => Task drop_while,
    "split_while" 2 heavy => Task split_while,
    "split_with" 2 heavy => Task |cx, arguments| coroutine(each(cx, &arguments, partition)?),
    "partition" 2 heavy => Task |cx, arguments| coroutine(each(cx, &arguments, partition)?),
    "concat" 1..2 heavy => Pure |cx, arguments| {
        let sources = if arguments.len() == 2 { arguments.to_vec() } else { collect_items(cx, &arguments[0])? };
        let mut all = Vec::new();
        for source in &sources {
            all.extend(collect_items(cx, source)?);
        }
        Ok(cx.heap.list(all))
    },
    "map_every" 3 heavy => Task |cx, arguments| map_every(cx, &arguments),
    "random" 1 heavy => Task |cx, arguments| random(cx, &arguments),
}
