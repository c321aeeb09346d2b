//! Coroutines for higher-order built-in functions.
//!
//! Each one is a small state machine that yields the next function to call and is resumed with the result.

use super::{Context, ValueResult};
use crate::exception::Exception;
use crate::value::{Charge, VALUE_SIZE, Value};

/// A higher-order built-in function in progress.
pub(crate) trait Coroutine: Send {
    /// Advances by one step. `last` is the result of the previous call, or `None` on the first step.
    fn next(&mut self, cx: &Context<'_>, last: Option<Value>) -> Result<Step, Exception>;
}

pub(crate) enum Step {
    Call(Value, Vec<Value>),
    Done(Value),
}

/// An iterator over the elements of an enumerable.
pub(crate) enum Items {
    All(std::vec::IntoIter<Value>),
    Range { next: i64, step: i64, remaining: u64 },
}

impl Iterator for Items {
    type Item = Value;

    fn next(&mut self) -> Option<Value> {
        match self {
            Items::All(items) => items.next(),
            Items::Range { next, step, remaining } => {
                *remaining = remaining.checked_sub(1)?;
                let number = *next;
                *next = next.wrapping_add(*step);
                Some(Value::integer(number))
            }
        }
    }
}

type Finish = Box<dyn FnOnce(&Context<'_>, Vec<Value>, Vec<Value>) -> ValueResult + Send>;

/// A coroutine that calls a function with each item, until the truthiness of a result equals `stop`. `finish` then
/// builds the return value from the visited items and their results.
pub(crate) struct Each {
    items: Items,
    function: Value,
    pass: fn(&Context<'_>, Value) -> Vec<Value>,
    visited: Vec<Value>,
    results: Vec<Value>,
    /// Whether to accumulate items and results at all.
    keep: bool,
    /// Whether to accumulate the items as well as their results.
    keep_items: bool,
    stop: Option<bool>,
    finish: Option<Finish>,
    charge: Charge,
}

impl Each {
    pub(crate) fn new(
        cx: &Context<'_>,
        items: Items,
        function: Value,
        finish: impl FnOnce(&Context<'_>, Vec<Value>, Vec<Value>) -> ValueResult + Send + 'static,
    ) -> Each {
        Each {
            items,
            function,
            pass: |_, item| vec![item],
            visited: Vec::new(),
            results: Vec::new(),
            keep: true,
            keep_items: true,
            stop: None,
            finish: Some(Box::new(finish)),
            charge: cx.heap.charge(0),
        }
    }

    /// Stops at the first result whose truthiness equals `truthy`.
    pub(crate) fn until(mut self, truthy: bool) -> Each {
        self.stop = Some(truthy);
        self
    }

    /// Sets the function that converts an item to call arguments.
    pub(crate) fn pass(mut self, pass: fn(&Context<'_>, Value) -> Vec<Value>) -> Each {
        self.pass = pass;
        self
    }

    /// Keeps the results without the items.
    pub(crate) fn results_only(mut self) -> Each {
        self.keep_items = false;
        self
    }

    /// Keeps only the item that stops the iteration, and its result.
    pub(crate) fn discard_results(mut self) -> Each {
        self.keep = false;
        self
    }
}

impl Coroutine for Each {
    fn next(&mut self, cx: &Context<'_>, last: Option<Value>) -> Result<Step, Exception> {
        let mut stopped = false;
        if let Some(result) = last {
            stopped = self.stop == Some(result.is_truthy());
            if self.keep || stopped {
                self.charge.grow(if self.keep_items { 2 * VALUE_SIZE } else { VALUE_SIZE });
                self.results.push(result);
            } else {
                self.visited.clear();
            }
        }
        if !stopped && let Some(item) = self.items.next() {
            if !self.keep_items {
                self.visited.clear();
            }
            self.visited.push(item.clone());
            return Ok(Step::Call(self.function.clone(), (self.pass)(cx, item)));
        }
        let (visited, results) = (std::mem::take(&mut self.visited), std::mem::take(&mut self.results));
        match self.finish.take() {
            Some(finish) => finish(cx, visited, results).map(Step::Done),
            None => Ok(Step::Done(Value::NIL)),
        }
    }
}

/// A coroutine that folds a function over the items.
pub(crate) struct Reduce {
    pub(crate) items: Items,
    pub(crate) function: Value,
    pub(crate) accumulator: Value,
    /// The mapped items, if the function returns `{item, acc}` as in `Enum.map_reduce/3`.
    pub(crate) mapped: Option<Vec<Value>>,
    /// The intermediate accumulators, if they form the result as in `Enum.scan/3`.
    pub(crate) scanned: Option<Vec<Value>>,
    /// Whether the function returns `{:cont, acc}` or `{:halt, acc}`.
    pub(crate) haltable: bool,
    /// Whether each item is a tuple of arguments.
    pub(crate) spread: bool,
    pub(crate) charge: Charge,
}

impl Reduce {
    pub(crate) fn new(cx: &Context<'_>, items: Items, function: Value, accumulator: Value) -> Reduce {
        let charge = cx.heap.charge(0);
        Reduce { items, function, accumulator, mapped: None, scanned: None, haltable: false, spread: false, charge }
    }

    fn result(&mut self, cx: &Context<'_>) -> Value {
        let accumulator = self.accumulator.clone();
        if let Some(mapped) = self.mapped.take() {
            return cx.heap.pair(cx.heap.list(mapped), accumulator);
        }
        self.scanned.take().map_or(accumulator, |scanned| cx.heap.list(scanned))
    }
}

impl Coroutine for Reduce {
    fn next(&mut self, cx: &Context<'_>, last: Option<Value>) -> Result<Step, Exception> {
        if let Some(result) = last {
            if let Some(mapped) = &mut self.mapped {
                let Some((item, accumulator)) = result.as_pair() else {
                    return Err(Exception::error(
                        "MatchError",
                        format!("no match of right hand side value: {}", cx.show(&result)),
                    ));
                };
                mapped.push(item.clone());
                self.accumulator = accumulator.clone();
                self.charge.grow(VALUE_SIZE);
            } else if self.haltable {
                match result.as_pair() {
                    Some((tag, accumulator)) if tag.is_atom("cont") => self.accumulator = accumulator.clone(),
                    Some((tag, accumulator)) if tag.is_atom("halt") => return Ok(Step::Done(accumulator.clone())),
                    _ => {
                        let message = format!("no case clause matching: {}", cx.show(&result));
                        return Err(Exception::error("CaseClauseError", message));
                    }
                }
            } else {
                if let Some(scanned) = &mut self.scanned {
                    scanned.push(result.clone());
                    self.charge.grow(VALUE_SIZE);
                }
                self.accumulator = result;
            }
        }
        match self.items.next() {
            Some(item) => {
                let mut arguments = match item.as_tuple() {
                    Some(items) if self.spread => items.to_vec(),
                    _ => vec![item],
                };
                arguments.push(self.accumulator.clone());
                Ok(Step::Call(self.function.clone(), arguments))
            }
            None => Ok(Step::Done(self.result(cx))),
        }
    }
}

type Then = Box<dyn FnOnce(&Context<'_>, Value) -> ValueResult + Send>;

/// A coroutine that calls a function once and transforms its result.
pub(crate) struct Once {
    call: Option<(Value, Vec<Value>)>,
    then: Option<Then>,
}

impl Once {
    pub(crate) fn new(
        function: Value,
        arguments: Vec<Value>,
        then: impl FnOnce(&Context<'_>, Value) -> ValueResult + Send + 'static,
    ) -> Once {
        Once { call: Some((function, arguments)), then: Some(Box::new(then)) }
    }
}

impl Coroutine for Once {
    fn next(&mut self, cx: &Context<'_>, last: Option<Value>) -> Result<Step, Exception> {
        if let Some((function, arguments)) = self.call.take() {
            return Ok(Step::Call(function, arguments));
        }
        let last = last.unwrap_or(Value::NIL);
        match self.then.take() {
            Some(then) => then(cx, last).map(Step::Done),
            None => Ok(Step::Done(last)),
        }
    }
}
