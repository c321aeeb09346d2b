//! The order in which a host's entities were last used, for stopping those that are idle or over the limit.
//!
//! A request only updates the time in its own slot. An entry here is corrected when it reaches the front.

use std::cmp::Ordering;
use std::collections::BinaryHeap;
use std::sync::{Arc, Weak};

use super::slot::Slot;

#[derive(Default)]
pub(super) struct Lru(BinaryHeap<Entry>);

struct Entry {
    last_used: u64,
    slot: Weak<Slot>,
}

impl Lru {
    /// Adds a slot that is not in the list. `live` is the number of slots that exist.
    pub(super) fn insert(&mut self, slot: &Arc<Slot>, last_used: u64, live: usize) {
        if self.0.len() > 2 * live + 64 {
            self.0.retain(|entry| entry.slot.strong_count() > 0);
        }
        self.0.push(Entry { last_used, slot: Arc::downgrade(slot) });
    }

    /// Removes the slot that has been unused for longest, if that is since `time` or earlier.
    pub(super) fn pop_unused_since(&mut self, time: u64) -> Option<Arc<Slot>> {
        while self.0.peek()?.last_used <= time {
            let entry = self.0.pop()?;
            let Some(slot) = entry.slot.upgrade() else { continue };
            let last_used = slot.state().last_used;
            if last_used == entry.last_used {
                return Some(slot);
            }
            self.0.push(Entry { last_used, ..entry });
        }
        None
    }
}

/// The oldest entry is the greatest.
impl Ord for Entry {
    fn cmp(&self, other: &Entry) -> Ordering {
        other.last_used.cmp(&self.last_used)
    }
}

impl PartialOrd for Entry {
    fn partial_cmp(&self, other: &Entry) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl PartialEq for Entry {
    fn eq(&self, other: &Entry) -> bool {
        self.last_used == other.last_used
    }
}

impl Eq for Entry {}
