//! A map that takes one word until it is used, and stores its first entry without hashing. Most processes have no links
//! or monitors, or only the one to their caller.

use std::collections::HashMap;
use std::hash::{BuildHasher, Hash, RandomState};

use foldhash::SharedSeed;
use foldhash::fast::SeedableRandomState;

#[derive(Debug)]
pub(super) struct SmallMap<K, V>(Option<Box<Entries<K, V>>>);

#[derive(Debug)]
struct Entries<K, V> {
    first: Option<(K, V)>,
    rest: HashMap<K, V, SeedableRandomState>,
}

impl<K, V> Default for SmallMap<K, V> {
    fn default() -> SmallMap<K, V> {
        SmallMap(None)
    }
}

impl<K: Eq + Hash, V> SmallMap<K, V> {
    pub(super) fn get(&self, key: &K) -> Option<&V> {
        match self.0.as_deref()? {
            Entries { first: Some((first, value)), .. } if first == key => Some(value),
            Entries { rest, .. } => rest.get(key),
        }
    }

    pub(super) fn get_mut(&mut self, key: &K) -> Option<&mut V> {
        let Entries { first, rest } = self.0.as_deref_mut()?;
        match first {
            Some((first, value)) if first == key => Some(value),
            _ => rest.get_mut(key),
        }
    }

    pub(super) fn insert(&mut self, key: K, value: V) {
        let Entries { first, rest } = &mut **self.0.get_or_insert_with(Entries::new);
        match first {
            Some((first, slot)) if *first == key => *slot = value,
            None if !rest.contains_key(&key) => *first = Some((key, value)),
            _ => drop(rest.insert(key, value)),
        }
    }

    pub(super) fn remove(&mut self, key: &K) -> Option<V> {
        let entries = self.0.as_deref_mut()?;
        if let Some((_, value)) = entries.first.take_if(|(first, _)| first == key) {
            return Some(value);
        }
        let value = entries.rest.remove(key);
        entries.shrink();
        value
    }

    /// Removes and returns all entries that match `predicate`.
    pub(super) fn extract(&mut self, mut predicate: impl FnMut(&V) -> bool) -> Vec<(K, V)> {
        let Some(entries) = &mut self.0 else { return Vec::new() };
        let first = entries.first.take_if(|(_, value)| predicate(value));
        let taken = first.into_iter().chain(entries.rest.extract_if(|_, value| predicate(value))).collect();
        entries.shrink();
        taken
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = (&K, &V)> {
        self.0.iter().flat_map(|entries| entries.first.iter().map(|(key, value)| (key, value)).chain(&entries.rest))
    }

    pub(super) fn into_entries(self) -> impl Iterator<Item = (K, V)> {
        self.0.into_iter().flat_map(|entries| entries.first.into_iter().chain(entries.rest))
    }

    pub(super) fn len(&self) -> usize {
        self.0.as_ref().map_or(0, |entries| usize::from(entries.first.is_some()) + entries.rest.len())
    }
}

impl<K: Eq + Hash, V> Entries<K, V> {
    fn new() -> Box<Entries<K, V>> {
        // foldhash's own seeds depend on addresses, so a simulation could not replay the order of exit signals.
        let hasher = SeedableRandomState::with_seed(RandomState::new().hash_one(()), SharedSeed::global_fixed());
        Box::new(Entries { first: None, rest: HashMap::with_hasher(hasher) })
    }

    /// Frees unused capacity, so that a process does not keep its peak memory for the rest of its life.
    fn shrink(&mut self) {
        let length = self.rest.len();
        let capacity = self.rest.capacity();
        // This is rare enough that the cost of rehashing is amortised over the earlier removals.
        if capacity > MAX_IDLE_CAPACITY && length < capacity / 8 {
            self.rest.shrink_to(2 * length);
        }
    }
}

/// A busy server's monitors come and go in batches, which should not resize the table each time.
const MAX_IDLE_CAPACITY: usize = 512;

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn shrinks_after_removals() {
        let mut map = SmallMap::default();
        for key in 0..10_000 {
            map.insert(key, ());
        }
        for key in 5..10_000 {
            assert!(map.remove(&key).is_some());
        }
        assert_eq!(map.len(), 5);
        assert!(map.0.unwrap().rest.capacity() <= MAX_IDLE_CAPACITY);
    }

    proptest! {
        #[test]
        fn behaves_like_a_hash_map(steps in prop::collection::vec((0..4u8, 0..5u8), 0..60)) {
            let mut map = SmallMap::default();
            let mut model = HashMap::new();
            for (step, key) in steps {
                match step {
                    0 | 1 => {
                        map.insert(key, step);
                        model.insert(key, step);
                    }
                    2 => prop_assert_eq!(map.remove(&key), model.remove(&key)),
                    _ => {
                        let mut taken = map.extract(|value| *value == 1);
                        let mut expected: Vec<_> = model.extract_if(|_, value| *value == 1).collect();
                        taken.sort();
                        expected.sort();
                        prop_assert_eq!(taken, expected);
                    }
                }
                prop_assert_eq!(map.len(), model.len());
                prop_assert!((0..5).all(|key| map.get(&key) == model.get(&key)));
                prop_assert_eq!(map.iter().count(), model.len());
            }
        }
    }
}
