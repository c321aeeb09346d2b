//! A map that stores its first entry inline, because most processes only have one link or monitor: the one to their
//! caller.

use std::collections::HashMap;
use std::hash::Hash;

#[derive(Debug)]
pub(super) struct SmallMap<K, V> {
    first: Option<(K, V)>,
    rest: HashMap<K, V>,
}

impl<K, V> Default for SmallMap<K, V> {
    fn default() -> SmallMap<K, V> {
        SmallMap { first: None, rest: HashMap::new() }
    }
}

impl<K: Eq + Hash, V> SmallMap<K, V> {
    pub(super) fn get(&self, key: &K) -> Option<&V> {
        match &self.first {
            Some((first, value)) if first == key => Some(value),
            _ => self.rest.get(key),
        }
    }

    pub(super) fn get_mut(&mut self, key: &K) -> Option<&mut V> {
        match &mut self.first {
            Some((first, value)) if first == key => Some(value),
            _ => self.rest.get_mut(key),
        }
    }

    pub(super) fn insert(&mut self, key: K, value: V) {
        if let Some(slot) = self.get_mut(&key) {
            *slot = value;
        } else if self.first.is_none() {
            self.first = Some((key, value));
        } else {
            self.rest.insert(key, value);
        }
    }

    pub(super) fn remove(&mut self, key: &K) -> Option<V> {
        match &self.first {
            Some((first, _)) if first == key => self.first.take().map(|(_, value)| value),
            _ => {
                let value = self.rest.remove(key);
                self.shrink();
                value
            }
        }
    }

    /// Frees unused capacity, so that a process does not keep its peak memory for the rest of its life.
    fn shrink(&mut self) {
        let (length, capacity) = (self.rest.len(), self.rest.capacity());
        // This is rare enough that the cost of rehashing is amortised over the earlier removals.
        if capacity > 64 && length < capacity / 8 {
            self.rest.shrink_to(2 * length);
        }
    }

    /// Removes and returns all entries that match `predicate`.
    pub(super) fn extract(&mut self, mut predicate: impl FnMut(&V) -> bool) -> Vec<(K, V)> {
        let first = self.first.take_if(|(_, value)| predicate(value));
        let taken = first.into_iter().chain(self.rest.extract_if(|_, value| predicate(value))).collect();
        self.shrink();
        taken
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = (&K, &V)> {
        self.first.iter().map(|(key, value)| (key, value)).chain(&self.rest)
    }

    pub(super) fn len(&self) -> usize {
        usize::from(self.first.is_some()) + self.rest.len()
    }
}

impl<K, V> IntoIterator for SmallMap<K, V> {
    type Item = (K, V);
    type IntoIter = std::iter::Chain<std::option::IntoIter<(K, V)>, std::collections::hash_map::IntoIter<K, V>>;

    fn into_iter(self) -> Self::IntoIter {
        self.first.into_iter().chain(self.rest)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn shrinks_after_removals() {
        let mut map = SmallMap::default();
        (0..10_000).for_each(|key| map.insert(key, ()));
        (5..10_000).for_each(|key| assert!(map.remove(&key).is_some()));
        assert!(map.len() == 5 && map.rest.capacity() <= 64, "{}", map.rest.capacity());
    }

    proptest! {
        #[test]
        fn behaves_like_a_hash_map(steps in prop::collection::vec((0..4u8, 0..5u8), 0..60)) {
            let (mut map, mut model) = (SmallMap::default(), HashMap::new());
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
