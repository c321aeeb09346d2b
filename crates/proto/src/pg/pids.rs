//! A copy-on-write list of a group's processes.
//!
//! The list is stored in shared chunks, so readers keep a stable snapshot, and a change to a large group copies little.

use std::collections::HashMap;
use std::sync::Arc;

use beamline_term::Pid;

/// The number of pids in every chunk except the last.
const CHUNK_LEN: usize = 256;

/// The most pids to remove by searching for each one. Larger removals rebuild the list in a single pass.
const MAX_SEARCHES: usize = 8;

/// A list of processes in no particular order, with one entry per join. Cheap to clone.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Pids {
    chunks: Arc<Vec<Arc<Vec<Pid>>>>,
    count: usize,
}

impl Pids {
    /// Returns the number of entries.
    pub fn len(&self) -> usize {
        self.count
    }

    /// Returns true if the list is empty.
    pub fn is_empty(&self) -> bool {
        self.count == 0
    }

    /// Returns an iterator over the pids.
    pub fn iter(&self) -> impl Iterator<Item = &Pid> {
        self.chunks.iter().flat_map(|chunk| chunk.iter())
    }

    /// Copies the pids into a vector.
    pub fn to_vec(&self) -> Vec<Pid> {
        self.iter().cloned().collect()
    }

    pub(super) fn extend(&mut self, pids: impl IntoIterator<Item = Pid>) {
        let chunks = Arc::make_mut(&mut self.chunks);
        for pid in pids {
            match chunks.last_mut().filter(|chunk| chunk.len() < CHUNK_LEN) {
                Some(chunk) => Arc::make_mut(chunk).push(pid),
                None => chunks.push(Arc::new(vec![pid])),
            }
            self.count += 1;
        }
    }

    /// Removes each pid up to its count in `leaving` times `repeats`, and returns the removed pids.
    pub(super) fn take(&mut self, leaving: &HashMap<&Pid, usize>, repeats: usize) -> Vec<Pid> {
        let mut taken = Vec::new();
        if leaving.len() <= MAX_SEARCHES && leaving.values().all(|times| times.saturating_mul(repeats) <= MAX_SEARCHES)
        {
            for (pid, times) in leaving {
                taken.extend((0..times * repeats).map_while(|_| self.take_one(pid)));
            }
            return taken;
        }
        // A peer's message can list far more pids than the group contains.
        let mut removed: HashMap<&Pid, usize> = HashMap::new();
        let mut kept = Pids::default();
        for pid in self.iter() {
            let limit = leaving.get(pid).map_or(0, |times| times.saturating_mul(repeats));
            let so_far = removed.get(pid).copied().unwrap_or(0);
            if so_far < limit {
                removed.insert(pid, so_far + 1);
                taken.push(pid.clone());
            } else {
                kept.extend([pid.clone()]);
            }
        }
        *self = kept;
        taken
    }

    /// Removes one occurrence of `pid` by moving the last entry into its place.
    fn take_one(&mut self, pid: &Pid) -> Option<Pid> {
        let position = |chunk: &Arc<Vec<Pid>>| chunk.iter().position(|member| member == pid);
        let (chunk, position) = self.chunks.iter().enumerate().find_map(|(at, chunk)| Some((at, position(chunk)?)))?;
        let chunks = Arc::make_mut(&mut self.chunks);
        let end = chunks.last_mut()?;
        let last = Arc::make_mut(end).pop()?;
        if end.is_empty() {
            chunks.pop();
        }
        self.count -= 1;
        // The pid to remove might be the last entry itself.
        match chunks.get_mut(chunk).and_then(|chunk| Arc::make_mut(chunk).get_mut(position)) {
            Some(found) => Some(std::mem::replace(found, last)),
            None => Some(last),
        }
    }
}

impl<const N: usize> PartialEq<[Pid; N]> for &Pids {
    fn eq(&self, other: &[Pid; N]) -> bool {
        self.iter().eq(other)
    }
}

#[cfg(test)]
mod tests {
    use beamline_term::{Creation, Origin, atom};
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn behaves_like_a_vec(steps in prop::collection::vec((any::<bool>(), prop::collection::vec(0..600_u32, 0..300)), 1..12)) {
            let origin = Origin::new(atom("a@b"), Creation::new(1));
            let (mut pids, mut model) = (Pids::default(), Vec::new());
            let sorted = |pids: &mut Vec<Pid>| {
                pids.sort();
                pids.clone()
            };
            for (joins, ids) in steps {
                let changed: Vec<Pid> = ids.iter().map(|id| Pid::at(&origin, *id, 0)).collect();
                let before = pids.clone();
                if joins {
                    pids.extend(changed.iter().cloned());
                    model.extend(changed);
                } else {
                    let mut leaving = HashMap::new();
                    changed.iter().for_each(|pid| *leaving.entry(pid).or_default() += 1);
                    let mut taken = Vec::new();
                    for pid in &changed {
                        taken.extend(model.iter().position(|member| member == pid).map(|position| model.swap_remove(position)));
                    }
                    prop_assert_eq!(sorted(&mut pids.take(&leaving, 1)), sorted(&mut taken));
                }
                prop_assert_eq!(sorted(&mut pids.to_vec()), sorted(&mut model));
                prop_assert_eq!(pids.len(), model.len());
                let (last, full) = pids.chunks.split_last().map_or((0, &[][..]), |(last, full)| (last.len(), full));
                prop_assert!(full.iter().all(|chunk| chunk.len() == CHUNK_LEN) && (last > 0 || pids.is_empty()));
                prop_assert_eq!(before.len(), before.iter().count(), "an earlier snapshot is unaffected");
            }
        }
    }
}
