//! A scope's group table, which keeps local and remote members separate.

use std::collections::HashMap;

use beamline_term::{Pid, Term};

use super::pids::Pids;

/// The members of a group, in no particular order. A process appears once for each time it joined.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Members {
    local: Pids,
    remote: Pids,
}

impl Members {
    /// Returns the members on this node.
    pub fn local(&self) -> &Pids {
        &self.local
    }

    /// Returns the members on other nodes.
    pub fn remote(&self) -> &Pids {
        &self.remote
    }

    /// Returns all members.
    pub fn iter(&self) -> impl Iterator<Item = &Pid> {
        self.local.iter().chain(self.remote.iter())
    }

    fn is_empty(&self) -> bool {
        self.local.is_empty() && self.remote.is_empty()
    }

    fn side(&mut self, is_local: bool) -> &mut Pids {
        if is_local { &mut self.local } else { &mut self.remote }
    }
}

#[derive(Debug, Default)]
pub(super) struct Table(HashMap<Term, Members>);

impl Table {
    pub(super) fn get(&self, group: &Term) -> Option<&Members> {
        self.0.get(group)
    }

    pub(super) fn groups(&self) -> impl Iterator<Item = &Term> {
        self.0.keys()
    }

    /// Returns the local members of each group, which a scope sends to its peers.
    pub(super) fn local(&self) -> Vec<(&Term, &Pids)> {
        let own = self.0.iter().map(|(group, members)| (group, members.local()));
        own.filter(|(_, pids)| !pids.is_empty()).collect()
    }

    pub(super) fn join<'a>(&mut self, group: &Term, pids: impl IntoIterator<Item = &'a Pid>, is_local: bool) {
        self.0.entry(group.clone()).or_default().side(is_local).extend(pids.into_iter().cloned());
    }

    /// Removes one membership for each of `pids`.
    pub(super) fn leave<'a>(&mut self, group: &Term, pids: impl IntoIterator<Item = &'a Pid>, is_local: bool) {
        let Some(members) = self.0.get_mut(group) else { return };
        members.side(is_local).take(&occurrences(pids), 1);
        if members.is_empty() {
            self.0.remove(group);
        }
    }
}

/// Counts the occurrences of each item.
pub(super) fn occurrences<T: Eq + std::hash::Hash>(items: impl IntoIterator<Item = T>) -> HashMap<T, usize> {
    let mut counts = HashMap::new();
    for item in items {
        *counts.entry(item).or_default() += 1;
    }
    counts
}
