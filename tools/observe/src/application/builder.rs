//! Builds a process tree within the limits on its size and depth.

use super::{Branch, MAX_TREE_SIZE};

pub(super) const MAX_DEPTH: usize = 64;

/// A tree under construction. Entries are identified by their index.
pub(super) struct TreeBuilder {
    entries: Vec<Entry>,
}

struct Entry {
    name: String,
    pid: Option<String>,
    depth: usize,
    children: Vec<usize>,
    omitted: usize,
}

impl TreeBuilder {
    /// The index of the root.
    pub(super) const ROOT: usize = 0;

    pub(super) fn new(name: String, pid: Option<String>) -> TreeBuilder {
        TreeBuilder { entries: vec![Entry { name, pid, depth: 0, children: Vec::new(), omitted: 0 }] }
    }

    /// Adds a child and returns its index. A child that does not fit is counted as omitted instead.
    pub(super) fn add(&mut self, parent: usize, name: String, pid: Option<String>) -> Option<usize> {
        if !self.has_room_below(parent) {
            self.omit(parent, 1);
            return None;
        }
        let index = self.entries.len();
        let depth = self.entries[parent].depth + 1;
        self.entries[parent].children.push(index);
        self.entries.push(Entry { name, pid, depth, children: Vec::new(), omitted: 0 });
        Some(index)
    }

    pub(super) fn has_room_below(&self, parent: usize) -> bool {
        self.entries.len() < MAX_TREE_SIZE && self.entries[parent].depth < MAX_DEPTH
    }

    /// Records that `count` children of an entry are not shown.
    pub(super) fn omit(&mut self, parent: usize, count: usize) {
        self.entries[parent].omitted += count;
    }

    pub(super) fn finish(&self) -> Branch {
        self.branch(TreeBuilder::ROOT)
    }

    fn branch(&self, index: usize) -> Branch {
        let Entry { name, pid, children, omitted, .. } = &self.entries[index];
        let mut below: Vec<Branch> = children.iter().map(|child| self.branch(*child)).collect();
        below.sort_by(|a, b| a.name.cmp(&b.name));
        Branch { name: name.clone(), pid: pid.clone(), below, more: *omitted }
    }
}
