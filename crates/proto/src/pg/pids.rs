//! A copy-on-write list of a group's processes.
//!
//! The list is stored in shared chunks, so readers keep a stable snapshot, and a change to a large group copies little.

use std::sync::Arc;

use beamline_term::Pid;

/// The number of pids in every chunk except the last.
pub(super) const CHUNK_LEN: usize = 256;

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

    pub(super) fn push(&mut self, pid: Pid) {
        let chunks = Arc::make_mut(&mut self.chunks);
        match chunks.last_mut().filter(|chunk| chunk.len() < CHUNK_LEN) {
            Some(chunk) => Arc::make_mut(chunk).push(pid),
            None => chunks.push(Arc::new(vec![pid])),
        }
        self.count += 1;
    }

    /// Returns whether no chunk is empty and all but the last are full. Positions rely on this.
    #[cfg(test)]
    pub(super) fn is_compact(&self) -> bool {
        let is_full = |chunk: &Arc<Vec<Pid>>| chunk.len() == CHUNK_LEN;
        self.chunks.split_last().is_none_or(|(last, full)| !last.is_empty() && full.iter().all(is_full))
    }

    pub(super) fn last(&self) -> Option<&Pid> {
        self.chunks.last()?.last()
    }

    /// Removes an entry by moving the last one into its place.
    pub(super) fn swap_remove(&mut self, position: usize) -> Option<Pid> {
        let chunk = position / CHUNK_LEN;
        let position = position % CHUNK_LEN;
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
