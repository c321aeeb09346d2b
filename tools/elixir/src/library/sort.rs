//! Sorting. Custom comparators run on the machine, so they use a merge sort that can suspend at each comparison.

use std::cmp::Ordering;

use super::coroutine::{Coroutine, Step};
use super::{Context, Task};
use crate::exception::Exception;
use crate::value::{Charge, VALUE_SIZE, Value, compare_loosely};

/// The sort order for `Enum.sort/2` and related functions.
pub(crate) enum Order {
    Ascending,
    Descending,
    /// A comparator that returns a truthy value if its first argument can precede the second.
    By(Value),
}

impl Order {
    pub(crate) fn of(cx: &Context<'_>, argument: Option<&Value>) -> Result<Order, Exception> {
        match argument {
            None => Ok(Order::Ascending),
            Some(word) if word.is_atom("asc") => Ok(Order::Ascending),
            Some(word) if word.is_atom("desc") => Ok(Order::Descending),
            Some(function) if function.arity().is_some() => Ok(Order::By(function.clone())),
            Some(module) if names_a_module(module) => Err(module_as_sorter()),
            Some(other) => Err(cx.clause_error("Enum.to_sort_fun", std::slice::from_ref(other))),
        }
    }
}

/// Returns whether a sorter is a module with `compare/2`, as in `Date` or `{:desc, Date}`.
pub(crate) fn names_a_module(sorter: &Value) -> bool {
    let module = match sorter.as_tuple() {
        Some([_direction, module]) => module,
        _ => sorter,
    };
    module.as_atom().is_some_and(|name| name.as_str().starts_with("Elixir."))
}

pub(crate) fn module_as_sorter() -> Exception {
    Exception::argument(
        "a module as the sorter is not supported; compare keys instead, as in Enum.sort_by(dates, &{&1.year, &1.month, &1.day})",
    )
}

/// Sorts items by their keys.
pub(crate) fn sort(
    cx: &Context<'_>,
    mut pairs: Vec<(Value, Value)>,
    order: Order,
    finish: fn(&Context<'_>, Vec<Value>) -> Value,
) -> Task {
    let length = pairs.len();
    cx.spend(length * (length.max(2).ilog2() as usize));
    match order {
        Order::Ascending => pairs.sort_by(|one, two| compare_loosely(&one.0, &two.0)),
        // Swapping the operands, rather than reversing the result, keeps the sort stable.
        Order::Descending => pairs.sort_by(|one, two| compare_loosely(&two.0, &one.0)),
        Order::By(function) => {
            let charge = cx.heap.charge(length * 4 * VALUE_SIZE);
            return Task::Coroutine(Box::new(MergeSort::new(pairs, function, finish, charge)));
        }
    }
    Task::Done(finish(cx, pairs.into_iter().map(|(_, item)| item).collect()))
}

/// A bottom-up merge sort. Each pass merges runs of `width` elements into runs of twice that length.
struct MergeSort {
    from: Vec<(Value, Value)>,
    to: Vec<(Value, Value)>,
    width: usize,
    /// The unmerged parts of the current runs are `left..middle` and `right..end`.
    left: usize,
    right: usize,
    middle: usize,
    end: usize,
    function: Value,
    finish: fn(&Context<'_>, Vec<Value>) -> Value,
    _charge: Charge,
}

impl MergeSort {
    fn new(
        from: Vec<(Value, Value)>,
        function: Value,
        finish: fn(&Context<'_>, Vec<Value>) -> Value,
        charge: Charge,
    ) -> MergeSort {
        let mut merge = MergeSort {
            from,
            to: Vec::new(),
            width: 1,
            left: 0,
            right: 0,
            middle: 0,
            end: 0,
            function,
            finish,
            _charge: charge,
        };
        merge.begin(0);
        merge
    }

    /// Moves to the pair of runs that begins at `start`.
    fn begin(&mut self, start: usize) {
        self.left = start;
        self.middle = (start + self.width).min(self.from.len());
        self.right = self.middle;
        self.end = (start + 2 * self.width).min(self.from.len());
    }

    fn take_left(&mut self) {
        self.to.push(self.from[self.left].clone());
        self.left += 1;
    }

    fn take_right(&mut self) {
        self.to.push(self.from[self.right].clone());
        self.right += 1;
    }
}

impl Coroutine for MergeSort {
    fn next(&mut self, cx: &Context<'_>, last: Option<Value>) -> Result<Step, Exception> {
        if let Some(result) = last {
            if result.is_truthy() { self.take_left() } else { self.take_right() }
        }
        loop {
            if self.left < self.middle && self.right < self.end {
                let (one, two) = (self.from[self.left].0.clone(), self.from[self.right].0.clone());
                return Ok(Step::Call(self.function.clone(), vec![one, two]));
            }
            while self.left < self.middle {
                self.take_left();
            }
            while self.right < self.end {
                self.take_right();
            }
            if self.end < self.from.len() {
                self.begin(self.end);
                continue;
            }
            if self.width >= self.from.len() {
                let sorted = if self.to.len() == self.from.len() { &mut self.to } else { &mut self.from };
                let items = std::mem::take(sorted).into_iter().map(|(_, item)| item).collect();
                return Ok(Step::Done((self.finish)(cx, items)));
            }
            self.from = std::mem::take(&mut self.to);
            self.width *= 2;
            self.begin(0);
        }
    }
}

/// Returns the first item with the largest or smallest key.
pub(crate) fn extreme(pairs: &[(Value, Value)], wanted: Ordering) -> Option<&Value> {
    let mut pairs = pairs.iter();
    let mut best = pairs.next()?;
    for pair in pairs {
        if compare_loosely(&pair.0, &best.0) == wanted {
            best = pair;
        }
    }
    Some(&best.1)
}
