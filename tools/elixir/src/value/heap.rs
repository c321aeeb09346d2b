//! Value constructors and memory accounting.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

use beamline_term::{Binary, BitString};

use super::{Bytes, Closure, Data, List, Map, Size, Tuple, VALUE_SIZE, Value};
use crate::code::Code;

/// The memory counter for one session's values. Clones share the counter.
#[derive(Debug, Clone, Default)]
pub(crate) struct Heap {
    live: Arc<AtomicUsize>,
}

/// A guard that counts bytes against the heap until it is dropped.
#[derive(Debug)]
pub(crate) struct Charge {
    live: Arc<AtomicUsize>,
    bytes: usize,
}

impl Charge {
    /// Adds `bytes` to the charge.
    pub(crate) fn grow(&mut self, bytes: usize) {
        self.bytes += bytes;
        self.live.fetch_add(bytes, Relaxed);
    }
}

impl Drop for Charge {
    fn drop(&mut self) {
        self.live.fetch_sub(self.bytes, Relaxed);
    }
}

/// The overhead of a shared allocation, in bytes.
const ALLOCATION_OVERHEAD: usize = 80;

impl Heap {
    /// Returns the total size of all live values in bytes.
    pub(crate) fn live(&self) -> usize {
        self.live.load(Relaxed)
    }

    pub(crate) fn charge(&self, bytes: usize) -> Charge {
        self.live.fetch_add(bytes, Relaxed);
        Charge { live: Arc::clone(&self.live), bytes }
    }

    pub(crate) fn tuple(&self, items: Vec<Value>) -> Value {
        let bytes = items.capacity() * VALUE_SIZE;
        let size = Size::of(&items).nested(VALUE_SIZE);
        Value(Data::Tuple(Arc::new(Tuple { size, _charge: self.charge(ALLOCATION_OVERHEAD + bytes), items })))
    }

    pub(crate) fn pair(&self, one: Value, two: Value) -> Value {
        self.tuple(vec![one, two])
    }

    /// Creates `{:ok, value}`.
    pub(crate) fn ok(&self, value: Value) -> Value {
        self.pair(Value::OK, value)
    }

    pub(crate) fn list(&self, items: Vec<Value>) -> Value {
        self.list_onto(items, Value::empty_list())
    }

    /// Prepends `items` to `tail`, which does not have to be a list.
    pub(crate) fn list_onto(&self, items: Vec<Value>, tail: Value) -> Value {
        if items.is_empty() {
            return tail;
        }
        let charge = self.charge(ALLOCATION_OVERHEAD + items.capacity() * VALUE_SIZE);
        Value(Data::List(List::new(items, tail, charge)))
    }

    /// Creates a map. For duplicate keys, the last value wins.
    pub(crate) fn map(&self, pairs: Vec<(Value, Value)>) -> Value {
        Value(Data::Map(self.raw_map(pairs)))
    }

    pub(crate) fn raw_map(&self, pairs: Vec<(Value, Value)>) -> Map {
        Map::new(pairs, |capacity| self.charge(ALLOCATION_OVERHEAD + capacity * 2 * VALUE_SIZE))
    }

    /// Creates a map from pairs that are already sorted by key and have no duplicate keys.
    pub(crate) fn sorted_map(&self, pairs: Vec<(Value, Value)>) -> Value {
        Value(Data::Map(Map::sorted(pairs, |capacity| self.charge(ALLOCATION_OVERHEAD + capacity * 2 * VALUE_SIZE))))
    }

    pub(crate) fn binary(&self, bytes: impl Into<Binary>) -> Value {
        let binary = bytes.into();
        let charge = (binary.len() > 22).then(|| Arc::new(self.charge(ALLOCATION_OVERHEAD + binary.len())));
        Value(Data::Binary(Bytes { binary, _charge: charge }))
    }

    pub(crate) fn bits(&self, bits: BitString) -> Value {
        match bits.last_bits() {
            8 => self.binary(bits.bytes()),
            _ => Value(Data::Bits(Arc::new(bits))),
        }
    }

    pub(crate) fn charlist(&self, text: &str) -> Value {
        self.list(text.chars().map(|next| Value::integer(i64::from(u32::from(next)))).collect())
    }

    pub(crate) fn closure(&self, code: Arc<Code>, captured: Vec<Value>) -> Value {
        let bytes = ALLOCATION_OVERHEAD + captured.capacity() * VALUE_SIZE;
        let size = Size::of(&captured).nested(VALUE_SIZE);
        Value(Data::Closure(Arc::new(Closure { code, captured, size, _charge: self.charge(bytes) })))
    }

    /// Creates `first..last//step`.
    pub(crate) fn range(&self, first: Value, last: Value, step: Value) -> Value {
        let atom = Value::static_atom;
        self.map(vec![
            (atom("__struct__"), atom("Elixir.Range")),
            (atom("first"), first),
            (atom("last"), last),
            (atom("step"), step),
        ])
    }

    /// Creates a `MapSet`.
    pub(crate) fn set(&self, items: Vec<Value>) -> Value {
        let atom = Value::static_atom;
        let inner = self.map(items.into_iter().map(|item| (item, Value::empty_list())).collect());
        self.map(vec![
            (atom("__struct__"), atom("Elixir.MapSet")),
            (atom("map"), inner),
            (atom("version"), Value::integer(2)),
        ])
    }
}
