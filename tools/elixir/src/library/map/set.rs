//! The `MapSet` module.

use super::super::coroutine::Each;
use super::super::operator::member;
use super::super::support::collect_items;
use super::super::{Context, Task, ValueResult, natives};
use crate::exception::Exception;
use crate::value::Value;

fn elements(cx: &Context<'_>, name: &str, arguments: &[Value], index: usize) -> Result<Vec<Value>, Exception> {
    match arguments[index].struct_name() {
        Some("MapSet") => collect_items(cx, &arguments[index]),
        _ => Err(cx.clause_error(&format!("MapSet.{name}"), arguments)),
    }
}

fn contains(cx: &Context<'_>, set: &Value, element: &Value) -> bool {
    member(cx, element, set).is_ok_and(|found| found.is_truthy())
}

/// Returns the intersection of two sets if `wanted` is true, and their difference otherwise.
fn select(cx: &Context<'_>, name: &str, arguments: &[Value], wanted: bool) -> ValueResult {
    elements(cx, name, arguments, 1)?;
    let left = elements(cx, name, arguments, 0)?;
    Ok(cx.heap.set(left.into_iter().filter(|element| contains(cx, &arguments[1], element) == wanted).collect()))
}

natives! { "MapSet";
    "new" 0..2 heavy => Task |cx, arguments| match arguments.as_slice() {
        [] => Ok(Task::Done(cx.heap.set(Vec::new()))),
        [source] => Ok(Task::Done(cx.heap.set(collect_items(cx, source)?))),
        _ => {
            let items = super::super::support::items(cx, &arguments[0])?;
            let each = Each::new(cx, items, arguments[1].clone(), |cx, _, results| Ok(cx.heap.set(results)));
            Ok(Task::Coroutine(Box::new(each)))
        }
    },
    "put" 2 heavy => Pure |cx, arguments| {
        let mut all = elements(cx, "put", arguments, 0)?;
        all.push(arguments[1].clone());
        Ok(cx.heap.set(all))
    },
    "delete" 2 heavy => Pure |cx, arguments| {
        let mut all = elements(cx, "delete", arguments, 0)?;
        all.retain(|element| element != &arguments[1]);
        Ok(cx.heap.set(all))
    },
    "member?" 2 => Pure |cx, arguments| match arguments[0].struct_name() {
        Some("MapSet") => member(cx, &arguments[1], &arguments[0]),
        _ => Err(cx.clause_error("MapSet.member?", arguments)),
    },
    "size" 1 heavy => Pure |cx, arguments| Ok(Value::count(elements(cx, "size", arguments, 0)?.len())),
    "to_list" 1 heavy => Pure |cx, arguments| Ok(cx.heap.list(elements(cx, "to_list", arguments, 0)?)),
    "union" 2 heavy => Pure |cx, arguments| {
        let mut all = elements(cx, "union", arguments, 0)?;
        all.extend(elements(cx, "union", arguments, 1)?);
        Ok(cx.heap.set(all))
    },
    "intersection" 2 heavy => Pure |cx, arguments| select(cx, "intersection", arguments, true),
    "difference" 2 heavy => Pure |cx, arguments| select(cx, "difference", arguments, false),
    "subset?" 2 heavy => Pure |cx, arguments| {
        let left = elements(cx, "subset?", arguments, 0)?;
        elements(cx, "subset?", arguments, 1)?;
        Ok(Value::bool(left.iter().all(|element| contains(cx, &arguments[1], element))))
    },
    "disjoint?" 2 heavy => Pure |cx, arguments| {
        let left = elements(cx, "disjoint?", arguments, 0)?;
        elements(cx, "disjoint?", arguments, 1)?;
        Ok(Value::bool(!left.iter().any(|element| contains(cx, &arguments[1], element))))
    },
    "equal?" 2 heavy => Pure |_, arguments| Ok(Value::bool(arguments[0] == arguments[1])),
}
