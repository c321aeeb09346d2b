//! The saved states of one shard, by id and by the time of their last use.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::Bytes;

/// What a state counts as, in addition to its id and its bytes.
const OVERHEAD: usize = 200;

#[derive(Default)]
pub(super) struct SavedStates {
    entries: BTreeMap<Arc<str>, Entry>,
    order: BTreeSet<(u64, Arc<str>)>,
    /// The entities that must start without a request.
    with_timers: BTreeSet<Arc<str>>,
    size: usize,
}

struct Entry {
    state: Bytes,
    last_used: u64,
}

impl SavedStates {
    pub(super) fn len(&self) -> usize {
        self.entries.len()
    }

    /// Returns about how many bytes they take.
    pub(super) fn size(&self) -> usize {
        self.size
    }

    pub(super) fn get(&self, id: &str) -> Option<&Bytes> {
        self.entries.get(id).map(|entry| &entry.state)
    }

    /// Returns them in the order of their ids.
    pub(super) fn iter(&self) -> impl Iterator<Item = (&Arc<str>, &Bytes)> {
        self.entries.iter().map(|(id, entry)| (id, &entry.state))
    }

    /// Returns the times of last use with their ids, the earliest first.
    pub(super) fn by_age(&self) -> impl Iterator<Item = &(u64, Arc<str>)> {
        self.order.iter()
    }

    pub(super) fn with_timers(&self) -> impl Iterator<Item = &Arc<str>> {
        self.with_timers.iter()
    }

    pub(super) fn insert(&mut self, id: Arc<str>, state: Bytes, last_used: u64, has_timers: bool) {
        self.remove(&id);
        self.size += OVERHEAD + id.len() + state.len();
        self.order.insert((last_used, Arc::clone(&id)));
        self.with_timers.extend(has_timers.then(|| Arc::clone(&id)));
        self.entries.insert(id, Entry { state, last_used });
    }

    pub(super) fn remove(&mut self, id: &str) -> Option<Bytes> {
        let (id, Entry { state, last_used }) = self.entries.remove_entry(id)?;
        self.size -= OVERHEAD + id.len() + state.len();
        self.with_timers.remove(&id);
        self.order.remove(&(last_used, id));
        Some(state)
    }

    /// Removes the chosen states among those that were last used at `time` or earlier, and returns their ids.
    pub(super) fn remove_unused_since(&mut self, time: u64, is_chosen: impl Fn(&str) -> bool) -> Vec<Arc<str>> {
        let unused = self.by_age().take_while(|(last_used, _)| *last_used <= time);
        let ids = Vec::from_iter(unused.filter(|(_, id)| is_chosen(id)).map(|(_, id)| Arc::clone(id)));
        for id in &ids {
            self.remove(id);
        }
        ids
    }

    pub(super) fn remove_equal(&mut self, other: &[u8]) {
        for id in Vec::from_iter(self.iter().filter(|(_, state)| **state == *other).map(|(id, _)| Arc::clone(id))) {
            self.remove(&id);
        }
    }
}
