//! `Enum.max`, `Enum.min` and their `_by` forms, with an optional comparator and a fallback for empty input.

use std::cmp::Ordering;

use crate::exception::Exception;
use crate::library::coroutine::{Coroutine, Items, Step};
use crate::library::sort::{module_as_sorter, names_a_module};
use crate::library::support::{empty_error, items};
use crate::library::{Context, Task};
use crate::value::{Value, compare_loosely};

/// Implements the function `name`, which looks for the first item whose key compares as `wanted` with the others.
pub(super) fn search(cx: &Context<'_>, name: &str, arguments: &[Value], wanted: Ordering) -> Result<Task, Exception> {
    let key = arguments.get(1).filter(|_| name.ends_with("_by")).cloned();
    let (sorter, fallback) = match &arguments[1 + usize::from(key.is_some())..] {
        [] => (None, None),
        [fallback] if fallback.arity() == Some(0) => (None, Some(fallback)),
        [sorter, fallback @ ..] if sorter.arity() == Some(2) => (Some(sorter.clone()), fallback.first()),
        [sorter, ..] if names_a_module(sorter) => return Err(module_as_sorter()),
        _ => return Err(cx.clause_error(name, arguments)),
    };
    let mut items = items(cx, &arguments[0])?;
    let Some(item) = items.next() else {
        return Ok(Task::Invoke(fallback.cloned().ok_or_else(empty_error)?, Vec::new()));
    };
    Ok(Task::Coroutine(Box::new(Search { items, key, sorter, wanted, item, compared_key: None, best: None })))
}

struct Search {
    items: Items,
    /// The function that computes an item's key.
    key: Option<Value>,
    /// The function that returns whether the best key so far wins against another one.
    sorter: Option<Value>,
    wanted: Ordering,
    /// The current item.
    item: Value,
    /// The current item's key, while the sorter runs.
    compared_key: Option<Value>,
    /// The best key so far, with its item.
    best: Option<(Value, Value)>,
}

impl Coroutine for Search {
    fn next(&mut self, cx: &Context<'_>, mut last: Option<Value>) -> Result<Step, Exception> {
        loop {
            cx.try_spend(1)?;
            let (key, best_wins) = match (self.compared_key.take(), last.take(), &self.key) {
                (Some(key), verdict, _) => (key, verdict.map(|verdict| verdict.is_truthy())),
                (None, Some(key), _) => (key, None),
                (None, None, Some(function)) => return Ok(Step::Call(function.clone(), vec![self.item.clone()])),
                (None, None, None) => (self.item.clone(), None),
            };
            let best_wins = match (best_wins, &self.best, &self.sorter) {
                (Some(verdict), ..) => verdict,
                (None, None, _) => false,
                (None, Some((best, _)), None) => compare_loosely(&key, best) != self.wanted,
                (None, Some((best, _)), Some(sorter)) => {
                    self.compared_key = Some(key.clone());
                    return Ok(Step::Call(sorter.clone(), vec![best.clone(), key]));
                }
            };
            if !best_wins {
                self.best = Some((key, self.item.clone()));
            }
            match self.items.next() {
                Some(item) => self.item = item,
                None => return self.best.take().map(|(_, item)| Step::Done(item)).ok_or_else(empty_error),
            }
        }
    }
}
