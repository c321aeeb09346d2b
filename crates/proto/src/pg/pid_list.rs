//! The writable side of a list of processes, which can remove a member of a large group without a search.

use std::collections::{BTreeSet, HashMap};

use beamline_term::Pid;

use super::pids::{CHUNK_LEN, Pids};

#[derive(Debug, Default)]
pub(super) struct PidList {
    pids: Pids,
    /// Each entry with its position. The first removal from a list of several chunks builds it.
    index: Option<BTreeSet<(Pid, usize)>>,
    /// The number of entries that were searched or indexed.
    #[cfg(test)]
    visited: usize,
}

impl PidList {
    pub(super) fn pids(&self) -> &Pids {
        &self.pids
    }

    pub(super) fn extend(&mut self, pids: impl IntoIterator<Item = Pid>) {
        for pid in pids {
            if let Some(index) = &mut self.index {
                index.insert((pid.clone(), self.pids.len()));
            }
            self.pids.push(pid);
        }
    }

    /// Removes each pid up to its count in `leaving` times `repeats`, and returns the removed pids.
    pub(super) fn take(&mut self, leaving: &HashMap<&Pid, usize>, repeats: usize) -> Vec<Pid> {
        if leaving.len() > CHUNK_LEN.max(self.pids.len() / 8) {
            return self.take_in_one_pass(leaving, repeats);
        }
        // A peer's message can list far more pids than the group contains.
        let candidates: BTreeSet<&Pid> = if leaving.len() <= self.pids.len() {
            leaving.keys().copied().collect()
        } else {
            self.pids.iter().filter_map(|pid| Some(*leaving.get_key_value(pid)?.0)).collect()
        };
        let mut taken = Vec::new();
        for pid in candidates {
            taken.extend((0..leaving[pid].saturating_mul(repeats)).map_while(|_| self.take_one(pid)));
        }
        taken
    }

    /// Rebuilds the list. When many members leave together, that is cheaper than updating the index for each.
    fn take_in_one_pass(&mut self, leaving: &HashMap<&Pid, usize>, repeats: usize) -> Vec<Pid> {
        let before = std::mem::take(&mut self.pids);
        let mut taken = Vec::new();
        self.index = None;
        let mut counts: HashMap<&Pid, usize> = HashMap::new();
        for pid in before.iter() {
            let count = counts.entry(pid).or_default();
            if *count < leaving.get(pid).map_or(0, |limit| limit.saturating_mul(repeats)) {
                *count += 1;
                taken.push(pid.clone());
            } else {
                self.pids.push(pid.clone());
            }
        }
        taken.sort();
        taken
    }

    fn take_one(&mut self, pid: &Pid) -> Option<Pid> {
        #[cfg(test)]
        {
            self.visited += if self.index.is_some() { 1 } else { self.pids.len() };
        }
        if self.index.is_none() && self.pids.len() > CHUNK_LEN {
            self.index = Some(self.pids.iter().cloned().zip(0..).collect());
        }
        let Some(index) = &mut self.index else {
            let position = self.pids.iter().position(|member| member == pid)?;
            return self.pids.swap_remove(position);
        };
        let (_, position) = index.extract_if((pid.clone(), 0)..=(pid.clone(), usize::MAX), |_| true).next()?;
        if let Some((moved, _)) = index.take(&(self.pids.last()?.clone(), self.pids.len() - 1)) {
            index.insert((moved, position));
        }
        self.pids.swap_remove(position)
    }
}

#[cfg(test)]
mod tests {
    use beamline_term::{Creation, Origin, atom};
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn removing_all_members_one_by_one_takes_linear_work() {
        let origin = Origin::new(atom("a@b"), Creation::new(1));
        let mut pids = PidList::default();
        let members = (0..20_000).map(|id| Pid::at(&origin, id, 0));
        pids.extend(members.clone());
        for pid in members.rev() {
            assert_eq!(pids.take(&HashMap::from([(&pid, 1)]), 1), [pid]);
        }
        assert!(pids.pids().is_empty() && pids.visited <= 2 * 20_000, "{}", pids.visited);
    }

    proptest! {
        #[test]
        fn behaves_like_a_vec(steps in prop::collection::vec((any::<bool>(), prop::collection::vec(0..600_u32, 0..600)), 1..12)) {
            let origin = Origin::new(atom("a@b"), Creation::new(1));
            let mut pids = PidList::default();
            let mut model = Vec::new();
            let sorted = |pids: &mut Vec<Pid>| {
                pids.sort();
                pids.clone()
            };
            for (joins, ids) in steps {
                let changed: Vec<Pid> = ids.iter().map(|id| Pid::at(&origin, *id, 0)).collect();
                let before = pids.pids().clone();
                if joins {
                    pids.extend(changed.iter().cloned());
                    model.extend(changed);
                } else {
                    let mut leaving = HashMap::new();
                    for pid in changed.iter() { *leaving.entry(pid).or_default() += 1; }
                    let mut taken = Vec::new();
                    for pid in &changed {
                        taken.extend(model.iter().position(|member| member == pid).map(|position| model.swap_remove(position)));
                    }
                    prop_assert_eq!(sorted(&mut pids.take(&leaving, 1)), sorted(&mut taken));
                }
                prop_assert_eq!(sorted(&mut pids.pids().to_vec()), sorted(&mut model));
                prop_assert_eq!(pids.pids().len(), model.len());
                prop_assert!(pids.pids().is_compact());
                prop_assert_eq!(before.len(), before.iter().count(), "an earlier snapshot is unaffected");
            }
        }
    }
}
