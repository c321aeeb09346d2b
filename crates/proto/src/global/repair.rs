//! Restores names that a member has dropped even though their processes are alive.
//!
//! When a session gets out of step, OTP 26 and later drop everything that belongs to the other node. If they have
//! already learnt about that node from a third one, no new session starts and its names stay missing. This happens when
//! a node connects to many members at once.
//!
//! The affected node only sees a cancelled session, which is usually harmless. It therefore looks up its names on the
//! member, and resends all of them if any is missing.

use std::time::Duration;

use beamline_term::{Pid, Term};

use super::message::{self, Entry, Op};
use super::{GLOBAL, Global, LockId};
use crate::NodeName;

/// The number of names to look up. One is not enough, because names registered after the loss are present.
const SAMPLE_SIZE: usize = 64;

/// The delay before the check, which lets the member apply name changes from other nodes. A lookup can block for
/// seconds while the names are locked.
const CHECK_DELAY: Duration = Duration::from_millis(100);

impl Global {
    /// Records that either side cancelled a session.
    pub(super) fn session_cancelled(&mut self, node: &NodeName) {
        if self.up.contains(node) {
            self.cancelled.insert(node.clone(), None);
            self.schedule_name_check(node);
        }
    }

    /// Schedules a check of our names on a member, if a session with it was cancelled.
    pub(super) fn schedule_name_check(&mut self, node: &NodeName) {
        if let (true, Some(due)) = (self.known.contains_key(node), self.cancelled.get_mut(node)) {
            *due = Some(self.now + CHECK_DELAY);
        }
    }

    pub(super) fn names_deadline(&self) -> Option<Duration> {
        self.cancelled.values().flatten().min().copied()
    }

    /// Looks up our names on the members whose check is due.
    pub(super) fn tick_names(&mut self) {
        if self.names_deadline().is_none_or(|due| due > self.now) {
            return;
        }
        if self.locks.is_set(&Term::Atom(GLOBAL)) {
            for due in self.cancelled.values_mut().flatten() {
                *due = self.now + CHECK_DELAY;
            }
            return;
        }
        let own: Vec<Term> = self.own_names().map(|entry| entry.name).take(SAMPLE_SIZE).collect();
        let is_due = |due: &Option<Duration>| due.is_some_and(|due| due <= self.now);
        let due: Vec<NodeName> =
            self.cancelled.iter().filter(|(_, due)| is_due(due)).map(|(node, _)| node.clone()).collect();
        for node in due {
            self.cancelled.remove(&node);
            for name in &own {
                self.send(&node, message::whereis(name, &self.config.name_server, &node));
            }
        }
    }

    /// Handles a member's reply to a name lookup.
    pub(super) fn names_checked(&mut self, node: &NodeName, is_registered: bool) {
        if !is_registered && self.known.contains_key(node) {
            self.queue_name_resend(node.clone());
        }
    }

    /// Resends our names to a member. We must hold `lock` on that member.
    pub(super) fn resend_names(&mut self, node: &NodeName, lock: &LockId) {
        let names: Vec<Op> = self.own_names().map(Op::Insert).collect();
        let version = self.version_of(node);
        let message = message::new_nodes(&self.config.node, &names, &[], Vec::new(), version, lock);
        self.send(node, message);
    }

    fn own_names(&self) -> impl Iterator<Item = Entry> {
        let is_own = |pid: &Pid| pid.node() == self.config.node.as_atom();
        self.names.entries().filter(move |entry| is_own(&entry.pid))
    }
}
