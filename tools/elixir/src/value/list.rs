//! Lists, stored as linked runs of elements.
//!
//! A literal or the result of `Enum.map` is a single run. `[head | tail]` prepends a one-element run without copying
//! the tail.

use std::sync::Arc;

use super::{Charge, Data, Size, VALUE_SIZE, Value};

/// A list that starts at an offset into a run. The empty list has no run.
#[derive(Clone, Default)]
pub(crate) struct List {
    run: Option<Arc<Run>>,
    start: usize,
}

struct Run {
    items: Vec<Value>,
    /// The rest of the list, or any other value if the list is improper.
    tail: Value,
    size: Size,
    _charge: Charge,
}

impl List {
    /// Creates a list. `items` must not be empty.
    pub(super) fn new(items: Vec<Value>, tail: Value, charge: Charge) -> List {
        let tail_size = tail.size();
        let items_size = Size::of(&items).nested(VALUE_SIZE);
        // A list tail does not add a level of nesting.
        let depth = if tail.as_list().is_some() {
            tail_size.depth.max(items_size.depth)
        } else {
            items_size.depth.max(tail_size.depth + 1)
        };
        let size = Size { depth, bytes: items_size.bytes.saturating_add(tail_size.bytes) };
        List { run: Some(Arc::new(Run { items, tail, size, _charge: charge })), start: 0 }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.run.is_none()
    }

    /// Returns the size of the whole run, even if this list is only a suffix of it.
    pub(crate) fn size(&self) -> Size {
        self.run.as_ref().map_or(Size { depth: 0, bytes: VALUE_SIZE }, |run| run.size)
    }

    /// Returns the head and tail.
    pub(crate) fn split_first(&self) -> Option<(&Value, Value)> {
        let run = self.run.as_ref()?;
        let head = run.items.get(self.start)?;
        let tail = if self.start + 1 < run.items.len() {
            Value(Data::List(List { run: Some(Arc::clone(run)), start: self.start + 1 }))
        } else {
            run.tail.clone()
        };
        Some((head, tail))
    }

    /// Iterates over the elements. An improper tail is available afterwards from [`Iter::tail`].
    pub(crate) fn iter(&self) -> Iter<'_> {
        Iter { list: Some(self), at: self.start, tail: None }
    }

    /// Returns the elements, or `None` for an improper list.
    pub(crate) fn to_vec(&self) -> Option<Vec<Value>> {
        let mut iter = self.iter();
        let items = iter.by_ref().cloned().collect();
        iter.tail().is_none().then_some(items)
    }

    /// Returns the length, or `None` for an improper list.
    pub(crate) fn len(&self) -> Option<usize> {
        let (mut list, mut length) = (self, 0);
        loop {
            let Some(run) = &list.run else {
                return Some(length);
            };
            length += run.items.len() - list.start;
            list = run.tail.as_list()?;
        }
    }

    /// Returns whether both lists start at the same element of the same run.
    pub(crate) fn is_same(&self, other: &List) -> bool {
        match (&self.run, &other.run) {
            (None, None) => true,
            (Some(one), Some(two)) => Arc::ptr_eq(one, two) && self.start == other.start,
            _ => false,
        }
    }
}

/// An iterator over a list's elements.
pub(crate) struct Iter<'a> {
    list: Option<&'a List>,
    at: usize,
    tail: Option<&'a Value>,
}

impl<'a> Iter<'a> {
    /// Returns the tail of an improper list, once the iterator is exhausted.
    pub(crate) fn tail(&self) -> Option<&'a Value> {
        self.tail
    }
}

impl<'a> Iterator for Iter<'a> {
    type Item = &'a Value;

    fn next(&mut self) -> Option<&'a Value> {
        loop {
            let run = self.list?.run.as_ref()?;
            if let Some(item) = run.items.get(self.at) {
                self.at += 1;
                return Some(item);
            }
            self.list = run.tail.as_list();
            match self.list {
                Some(list) => self.at = list.start,
                None => self.tail = Some(&run.tail),
            }
        }
    }
}

impl Drop for Run {
    /// Frees the chain of runs iteratively, so that a long list cannot overflow the stack.
    fn drop(&mut self) {
        let mut tail = std::mem::replace(&mut self.tail, Value::NIL);
        while let Data::List(List { run: Some(run), .. }) = tail.0 {
            match Arc::into_inner(run) {
                Some(mut run) => tail = std::mem::replace(&mut run.tail, Value::NIL),
                None => break,
            }
        }
    }
}
