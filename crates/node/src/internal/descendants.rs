//! Kills a whole tree of processes. Killing its root is not enough, because a busy process that traps exits lives on.

use std::collections::BTreeSet;

use beamline_term::{Pid, atom};

use crate::node::Node;

/// The local processes that one process has spawned, directly or through others. Dropping this kills them.
pub struct Descendants {
    node: Node,
    root: Pid,
    known: BTreeSet<Pid>,
}

impl Descendants {
    /// Creates the guard. It never kills `root` itself.
    pub fn of(node: &Node, root: &Pid) -> Descendants {
        Descendants { node: node.weak(), root: root.clone(), known: BTreeSet::new() }
    }

    /// Remembers a descendant, which may have exited by the next search.
    pub fn add(&mut self, pid: &Pid) {
        self.known.insert(pid.clone());
    }

    /// Returns the living descendants. They are remembered, so that they are still found once their parents have exited.
    pub fn find(&mut self) -> Vec<Pid> {
        let mut living = Vec::new();
        // A parent comes before its children.
        for process in self.node.processes().table().in_order() {
            if process.parent == self.root || self.known.contains(&process.parent) {
                self.known.insert(process.pid.clone());
                living.extend(process.is_alive().then(|| process.pid.clone()));
            }
        }
        living
    }
}

impl Drop for Descendants {
    fn drop(&mut self) {
        // A supervisor on another thread can start a child until it is killed, which the second pass finds.
        for _ in 0..2 {
            for pid in self.find() {
                self.node.send_exit(&pid, atom("kill"));
            }
        }
    }
}
